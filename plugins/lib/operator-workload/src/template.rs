//! Manifests and patches with variables, which are rendered once for each object.
//!
//! A *class* is a group of objects in the operator file that share a manifest.

use kperf_sdk::benchmark::prelude::*;
use kperf_variables::{ObjectValues, Variables, derive_seed};
use serde_json::Map;
use workload::manifest;

use crate::names::code;

/// The maximum size of a rendered object. The host has the same limit for the objects of `setup`.
/// kube-apiserver accepts 3 MiB by default.
const MAX_OBJECT_MIB: u64 = 16;
/// How the fields of a spec begin that make the object itself expire. Other TTLs are those of caches, tokens or DNS records.
const TTL_FIELD_PREFIXES: [&str; 3] = ["ttlSecondsAfter", "ttlAfter", "ttlStrategy"];
/// The labels and annotations that make an object expire. Others that end in `/ttl`, such as that of external-dns, do not.
const TTL_METADATA_KEYS: [&str; 3] = ["ttl", "janitor/ttl", "cleanup.kyverno.io/ttl"];

/// The values that all templates of a class share.
pub(crate) struct Renderer<'a> {
    pub(crate) variables: Variables,
    pub(crate) seed: u64,
    /// Returns the place of one of the class's keys in the file.
    pub(crate) key: &'a dyn Fn(&str) -> String,
}

#[derive(Clone, Debug)]
pub(crate) struct Template {
    /// The key in the operator file, for errors.
    key: String,
    source: Value,
    variables: Variables,
    seed: u64,
    /// The namespace for a manifest that has none. Unset until the kind is known to be namespaced.
    default_namespace: Option<String>,
}

impl Template {
    pub(crate) fn new(key: &str, source: Value, renderer: &Renderer<'_>) -> Result<Self, Failure> {
        let template = Self {
            key: (renderer.key)(key),
            source,
            variables: renderer.variables.clone(),
            seed: derive_seed(renderer.seed, key),
            default_namespace: None,
        };
        if template.variables.rendered_size(&template.source, 0) > MAX_OBJECT_MIB << 20 {
            return Err(template.invalid(format!(
                "the object exceeds the limit of {MAX_OBJECT_MIB} MiB; reduce its `$padding`"
            )));
        }
        template.render(0)?;
        Ok(template)
    }

    /// Reads the manifest of the measured objects from the keys `manifest` (`content`) and `file`.
    ///
    /// The user sets one of the keys. Both are set if the host has already read the file into `manifest`.
    pub(crate) fn load(
        content: Option<&Map<String, Value>>,
        file: Option<&str>,
        renderer: &Renderer<'_>,
    ) -> Result<Self, Failure> {
        let template = match (content, file) {
            (Some(inline), None) => Self::new("manifest", inline.clone().into(), renderer)?,
            (Some(read_by_host), Some(_)) => {
                Self::new("file", read_by_host.clone().into(), renderer)?
            }
            // The host does not read the file if the user writes the configuration of `search` directly.
            (None, Some(file)) => {
                let invalid = |message| Failure::invalid_config((renderer.key)("file"), message);
                let text = run::read_file(file).map_err(|failure| invalid(failure.message))?;
                let document = manifest::parse_single(&text)
                    .map_err(|reason| invalid(format!("{file} {reason}")))?;
                Self::new("file", document, renderer)?
            }
            (None, None) => {
                return Err(Failure::invalid_config(
                    (renderer.key)("manifest"),
                    "set either `manifest` or `file`",
                ));
            }
        };
        let first = template.render(0)?;
        manifest::check(&first).map_err(|reason| template.invalid(reason))?;
        if !has_generated_name(&first) && identity(&first) == identity(&template.render(1)?) {
            return Err(template.invalid(
                "all objects would have the same name; put `$index` into `metadata.name`",
            ));
        }
        Ok(template)
    }

    pub(crate) fn render(&self, index: u64) -> Result<Value, Failure> {
        let object = ObjectValues {
            index,
            payload_bytes: 0,
            seed: self.seed,
        };
        let rendered = self.variables.substitute_manifest(&self.source, object);
        let mut rendered = rendered.map_err(|message| self.invalid(message))?;
        if let Some(namespace) = &self.default_namespace {
            manifest::default_namespace(&mut rendered, namespace);
        }
        Ok(rendered)
    }

    /// Rejects an unknown kind, and makes `namespace` the default of a namespaced kind. `namespace` is empty if the run
    /// has none.
    pub(crate) fn resolve_kind(
        &mut self,
        namespace: &str,
        is_dry_run: bool,
    ) -> Result<(), Failure> {
        let is_namespaced = discover_namespaced(&self.key, &self.kind(), is_dry_run)?;
        self.default_namespace =
            (is_namespaced && !namespace.is_empty()).then(|| namespace.to_owned());
        Ok(())
    }

    pub(crate) fn kind(&self) -> Kind {
        (&manifest::Kind::from_manifest(&self.render(0).unwrap_or_default())).into()
    }

    /// Returns the namespace of all objects, or `None` if they have none or it depends on the object.
    pub(crate) fn namespace(&self) -> Option<String> {
        let source = json!([self.source["metadata"]["namespace"]]);
        // Without an object, only the per-object variables such as `$index` remain unsubstituted.
        let substituted = self.variables.substitute(&source, None).ok()?;
        let is_per_object = substituted.to_string().contains('$');
        let (namespace, _) = identity(&self.render(0).ok()?);
        (!is_per_object && !namespace.is_empty()).then_some(namespace)
    }

    pub(crate) fn invalid(&self, message: impl Into<String>) -> Failure {
        Failure::invalid_config(&self.key, message)
    }
}

/// True if a label, an annotation, or a field in the first two levels of the spec makes the object expire.
pub(crate) fn has_ttl(manifest: &Value) -> bool {
    let (metadata, spec) = (&manifest["metadata"], &manifest["spec"]);
    let is_marked = TTL_METADATA_KEYS
        .into_iter()
        .any(|key| !metadata["labels"][key].is_null() || !metadata["annotations"][key].is_null());
    let is_ttl_field = |key: &str| {
        TTL_FIELD_PREFIXES
            .iter()
            .any(|prefix| key.starts_with(prefix))
    };
    let sections = spec.as_object().into_iter().flat_map(Map::values);
    let mut fields = sections
        .chain([spec])
        .filter_map(Value::as_object)
        .flatten();
    is_marked || fields.any(|(key, value)| is_ttl_field(key) && !value.is_null())
}

/// True if the server chooses the object's name.
pub(crate) fn has_generated_name(manifest: &Value) -> bool {
    let metadata = &manifest["metadata"];
    metadata["name"].as_str().is_none_or(str::is_empty) && metadata["generateName"].is_string()
}

/// Returns the namespace and the name of a manifest. For a generated name, it returns the prefix.
pub(crate) fn identity(manifest: &Value) -> (String, String) {
    let text = |key: &str| {
        manifest["metadata"][key]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    let name = match has_generated_name(manifest) {
        true => "generateName",
        false => "name",
    };
    (text("namespace"), text(name))
}

/// Returns whether the kind is namespaced. An unknown kind is an error at `key`.
pub(crate) fn discover_namespaced(
    key: &str,
    kind: &Kind,
    is_dry_run: bool,
) -> Result<bool, Failure> {
    match cluster::discover(kind) {
        Ok(resource) => Ok(resource.namespaced),
        Err(failure) if failure.code != "no-such-kind" => Err(failure),
        // A dry run may target the simulator, which lacks the custom resources of the real cluster.
        Err(failure) if is_dry_run => {
            findings::warning(code::DRY_RUN, &format!("{key}: {}", failure.message));
            Ok(true)
        }
        Err(failure) => Err(Failure::invalid_config(
            key,
            format!(
                "{}; install the operator, or add its CRD to `setup`",
                failure.message
            ),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognises_only_the_ttl_of_the_object_itself() {
        for manifest in [
            json!({"spec": {"ttlSecondsAfterFinished": 0}}),
            json!({"spec": {"runPolicy": {"ttlSecondsAfterFinished": 60}}}),
            json!({"spec": {"ttlStrategy": {"secondsAfterCompletion": 5}}}),
            json!({"metadata": {"labels": {"cleanup.kyverno.io/ttl": "2m"}}}),
            json!({"metadata": {"annotations": {"ttl": "yes"}}}),
        ] {
            assert!(has_ttl(&manifest), "{manifest}");
        }
        for manifest in [
            json!({"spec": {"ttl": 300}}),
            json!({"spec": {"cacheTTL": "5m", "token": {"ttlSeconds": 60}}}),
            json!({"spec": {"ttlSecondsAfterFinished": null}}),
            json!({"metadata": {"annotations": {"external-dns.alpha.kubernetes.io/ttl": "60"}}}),
        ] {
            assert!(!has_ttl(&manifest), "{manifest}");
        }
    }
}
