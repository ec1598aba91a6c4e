//! A disruption that creates objects.

use kperf_sdk::benchmark::prelude::*;
use kperf_variables::{ObjectValues, Variables, derive_seed};

/// The request size limit of API servers.
const MAX_PAYLOAD_BYTES: usize = 3 << 20;
/// As for the objects of `setup`.
const MAX_OBJECT_MIB: u64 = 16;

#[derive(Clone, Debug)]
pub(crate) struct Objects {
    /// The manifest of the first object.
    pub(crate) manifest: Value,
    /// If unset: as many objects as the rate allows during the incident.
    count: Option<u64>,
    /// Objects per second. `None` means as fast as the server accepts them.
    pub(crate) rate: Option<f64>,
    payload_bytes: usize,
    /// Makes `$random` and `$unique` differ between entries.
    seed: u64,
    /// The entry as written. Each object is rendered from it.
    template: Value,
    variables: Variables,
    /// Set if the objects are namespaced, and the manifest names no namespace.
    default_namespace: Option<String>,
}

/// Objects that are created from one manifest.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ObjectFields {
    /// A Kubernetes manifest with `apiVersion`, `kind` and `metadata.name`. Use `$index` to give each object its own
    /// name.
    #[serde(rename = "manifest")]
    #[schemars(with = "serde_json::Map<String, Value>")]
    _manifest: serde::de::IgnoredAny,
    /// Number of objects. Defaults to 1 or, with a `rate`, to as many as the rate allows during the
    /// incident.
    count: Option<u64>,
    /// Objects created per second, or a rate with a unit (`600/m`). By default, or with 0, there is no rate limit.
    #[schemars(range(min = 0), extend("type" = ["number", "string", "null"]))]
    rate: Option<f64>,
    /// Length in bytes of the text that replaces `$payload`.
    #[serde(default)]
    #[schemars(range(max = MAX_PAYLOAD_BYTES))]
    payload: u64,
}

impl Objects {
    /// `fields` is `template` with its variables substituted, and without a `name`.
    pub(crate) fn new(
        key: &str,
        fields: Value,
        template: &Value,
        variables: &Variables,
    ) -> Result<Self, Failure> {
        let invalid = |field: &str, message: String| {
            Failure::invalid_config(format!("{key}.{field}"), message)
        };
        let fields: ObjectFields = crate::config::deserialize_at(key, fields)?;
        let payload_bytes = usize::try_from(fields.payload).unwrap_or(usize::MAX);
        if payload_bytes > MAX_PAYLOAD_BYTES {
            let message = format!(
                "must be at most {MAX_PAYLOAD_BYTES} bytes (3 MiB), the API server's request size limit"
            );
            return Err(invalid("payload", message));
        }
        if variables.rendered_size(template, payload_bytes) > MAX_OBJECT_MIB << 20 {
            let message = format!(
                "the object exceeds the limit of {MAX_OBJECT_MIB} MiB; reduce its `$padding`"
            );
            return Err(invalid("manifest", message));
        }
        if fields.rate.is_some_and(|rate| rate < 0.0) {
            let message = "must be a positive number of objects per second, or 0 for no rate limit";
            return Err(invalid("rate", message.to_owned()));
        }
        let mut objects = Self {
            manifest: Value::Null,
            count: fields.count,
            rate: fields.rate.filter(|rate| *rate > 0.0),
            payload_bytes,
            seed: derive_seed(0, key),
            template: template.clone(),
            variables: variables.clone(),
            default_namespace: None,
        };
        objects.manifest = objects.render(0);
        let is_missing = |pointer: &str| {
            let text = objects.manifest.pointer(pointer).and_then(Value::as_str);
            text.is_none_or(str::is_empty)
        };
        if is_missing("/apiVersion")
            || is_missing("/kind")
            || is_missing("/metadata/name") && is_missing("/metadata/generateName")
        {
            let message = "must have `apiVersion`, `kind` and `metadata.name`";
            return Err(invalid("manifest", message.to_owned()));
        }
        Ok(objects)
    }

    /// Renders the manifest of the object with the given index.
    pub(crate) fn render(&self, index: u64) -> Value {
        let object = ObjectValues {
            index,
            payload_bytes: self.payload_bytes,
            seed: self.seed,
        };
        // The variables of the entry were checked when the file was read.
        let entry = self.variables.substitute(&self.template, Some(object));
        let manifest = entry.map(|mut entry| entry.get_mut("manifest").map(Value::take));
        let mut manifest = manifest.ok().flatten().unwrap_or_default();
        let metadata = manifest.get_mut("metadata").and_then(Value::as_object_mut);
        if let Some((metadata, namespace)) = metadata.zip(self.default_namespace.as_deref()) {
            metadata.insert("namespace".to_owned(), namespace.into());
        }
        manifest
    }

    /// Places namespaced objects without a namespace in `namespace`, as `setup` does.
    pub(crate) fn set_default_namespace(&mut self, namespace: &str) {
        let text = |pointer| {
            let text = self.manifest.pointer(pointer).and_then(Value::as_str);
            text.unwrap_or_default()
        };
        let kind = Kind::new(text("/apiVersion"), text("/kind"));
        // The creation reports an unknown kind.
        let is_namespaced = || cluster::discover(&kind).is_ok_and(|resource| resource.namespaced);
        if text("/metadata/namespace").is_empty() && is_namespaced() {
            self.default_namespace = Some(namespace.to_owned());
            self.manifest = self.render(0);
        }
    }

    /// Returns the number of objects. `seconds` is the duration of the incident.
    pub(crate) fn count(&self, seconds: u64) -> u64 {
        let by_rate = || self.rate.map(|rate| (rate * seconds as f64).ceil() as u64);
        self.count.or_else(by_rate).unwrap_or(1)
    }

    pub(crate) fn bytes(&self, seconds: u64) -> u64 {
        let object_bytes = self.manifest.to_string().len() as u64;
        self.count(seconds).saturating_mul(object_bytes)
    }

    /// Returns true if all objects would have the same name and namespace.
    pub(crate) fn has_duplicate_names(&self, seconds: u64) -> bool {
        let second = self.render(1);
        let is_same = |key: &str| self.manifest["metadata"][key] == second["metadata"][key];
        self.count(seconds) > 1
            && second["metadata"]["name"].is_string()
            && is_same("name")
            && is_same("namespace")
    }
}
