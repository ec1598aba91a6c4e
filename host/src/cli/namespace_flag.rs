//! `--namespace`, for the commands that can work inside an existing namespace.

use clap::Args;
use kperf_cluster::api::is_namespace_name;

#[derive(Clone, Debug, Args)]
pub struct NamespaceArgs {
    /// Run in this existing namespace instead of creating one.
    ///
    /// The namespace is the value of `$namespace`. It is never deleted; only the run's own objects are. Needs no
    /// permission outside the namespace.
    #[arg(long, value_name = "NAME", value_parser = parse_namespace, help_heading = "Target")]
    pub namespace: Option<String>,
}

impl NamespaceArgs {
    /// Returns `--set` values that make a generator use the namespace, if its schema has such a key.
    pub(super) fn generator_sets(
        &self,
        schema: &serde_json::Value,
        sets: &[String],
    ) -> Vec<String> {
        let applies = self.namespace.is_some() && schema["properties"]["namespace"].is_object();
        let default = applies.then(|| "namespace=$namespace".to_owned());
        default.into_iter().chain(sets.iter().cloned()).collect()
    }
}

pub(super) fn parse_namespace(text: &str) -> Result<String, &'static str> {
    if is_namespace_name(text) {
        Ok(text.to_owned())
    } else {
        Err(
            "a namespace name has 1 to 63 lower-case letters, digits and '-', and starts and ends with a letter or digit",
        )
    }
}
