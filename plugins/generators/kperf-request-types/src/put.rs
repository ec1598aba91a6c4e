//! kperf's `put`: replaces random ConfigMaps `<name>-0` to `<name>-<keySpaceSize - 1>`, each time with a new payload.
//!
//! The ConfigMaps must already exist. The new body has no labels, so any existing labels are removed.

use kperf_sdk::generator::prelude::*;
use kube_requests::{KeySpace, Resource, base_query};

/// Which ConfigMaps to replace.
#[derive(Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields
)]
#[schemars(extend("x-predictable" = true, "x-grants" = ["update:configmaps@{namespace}"]))]
pub(crate) struct Config {
    /// API group: empty or `core`, which are equivalent here.
    #[serde(default)]
    #[schemars(extend("enum" = ["", "core"]))]
    group: String,
    /// API version: `v1`.
    #[schemars(extend("enum" = ["v1"]))]
    version: String,
    /// Resource to replace; only `configmaps` is supported.
    #[schemars(extend("enum" = ["configmaps"]))]
    resource: String,
    /// Namespace of the ConfigMaps.
    #[serde(default)]
    namespace: String,
    /// ConfigMaps are named `<name>-<number>`.
    #[schemars(length(min = 1))]
    name: String,
    /// Number of ConfigMaps.
    #[schemars(range(min = 1))]
    key_space_size: i64,
    /// Size in bytes of the random payload in `data.payload`. Required.
    #[serde(default)]
    #[schemars(range(min = 1))]
    payload_size: Option<i64>,
    /// Deprecated alias of `payloadSize`.
    #[serde(default)]
    #[schemars(range(min = 1), extend("deprecated" = true))]
    value_size: Option<i64>,
}

pub(crate) struct Put {
    template: TemplateId,
    keys: KeySpace,
    payload_bytes: usize,
    /// The body before the key, and between the key and the payload. [`BODY_END`] follows the payload.
    before: String,
    between: String,
}

const BODY_END: &str = "\"}}";

impl Config {
    fn payload_bytes(&self) -> Result<usize, Failure> {
        let (key, size) = match (self.payload_size, self.value_size) {
            (Some(size), Some(alias_size)) if size != alias_size => {
                let message = "payloadSize and its deprecated alias valueSize are set to different values; remove valueSize";
                return Err(Failure::invalid_config("valueSize", message));
            }
            (None, Some(size)) => ("valueSize", size),
            (size, _) => ("payloadSize", size.unwrap_or(0)),
        };
        match usize::try_from(size) {
            Ok(size) if size > 0 => Ok(size),
            _ => Err(Failure::invalid_config(key, "payloadSize must > 0")),
        }
    }
}

impl Generator for Put {
    type Config = Config;

    fn default_config() -> Option<Value> {
        Some(json!({
            "version": "v1",
            "resource": "configmaps",
            "namespace": "ns-0",
            "name": "cm",
            "keySpaceSize": 100,
            "payloadSize": 1024
        }))
    }

    fn open(
        context: &OpenContext,
        config: Config,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        Resource::new(&config.group, &config.version, &config.resource)?;
        for (key, value, allowed) in [
            ("group", &config.group, ["", "core"]),
            ("version", &config.version, ["v1", "v1"]),
            ("resource", &config.resource, ["configmaps", "configmaps"]),
        ] {
            if !allowed.contains(&value.as_str()) {
                let message = format!(
                    "put currently only supports core/v1 configmaps, got group={} version={} resource={}",
                    config.group, config.version, config.resource
                );
                return Err(Failure::invalid_config(key, message));
            }
        }
        if config.name.is_empty() {
            return Err(Failure::invalid_config("name", "name pattern is required"));
        }
        let configmaps = Resource::new("", "v1", "configmaps")?;
        let keys = KeySpace::new(
            context,
            &configmaps.path(&config.namespace),
            &config.name,
            config.key_space_size,
            &base_query(context),
        )?;
        let payload_bytes = config.payload_bytes()?;
        if config.namespace.is_empty() {
            kperf_sdk::warn!(
                "put: `namespace` is not set, so the API server will reject the requests"
            );
        }
        let name = escape_json(&config.name);
        let namespace = escape_json(&config.namespace);
        Ok(Self {
            template: templates.add(keys.template("PUT")),
            keys,
            payload_bytes,
            before: format!(
                r#"{{"kind":"ConfigMap","apiVersion":"v1","metadata":{{"name":"{name}-"#
            ),
            between: format!(r#"","namespace":"{namespace}"}},"data":{{"payload":""#),
        })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        while batch.has_room() {
            let key = self.keys.choose();
            let request = batch.request(self.template).path(self.keys.path(key));
            let payload = self.keys.random().alphanumeric(self.payload_bytes);
            request.body((&self.before, key, &self.between, payload, BODY_END));
        }
        Ok(())
    }
}

/// Escapes text for use inside a JSON string.
fn escape_json(text: &str) -> String {
    let quoted = Value::from(text).to_string();
    let inside = quoted
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    inside.unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests;
