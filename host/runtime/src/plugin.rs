//! [`Plugin`]: a compiled and linked plugin, and the resolution of its configuration.

use std::{fmt, sync::Arc};

use kperf_text::one_line;
use serde_json::Value;
use wasmtime::Engine;

use crate::{
    config_schema::{ConfigError, ConfigProblem, Schema},
    error::{Phase, PluginError},
    inspect::{Inspection, World},
    instance_state::LinkedComponent,
    limited_subprocess::SubprocessRunner,
    limits::Limits,
    manifest::PluginManifest,
    wasmtime_errors::PluginIdentity,
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trust {
    Builtin,
    ThirdParty,
}

/// A loaded plugin. Instantiating it is cheap and can be done on any thread.
pub struct Plugin {
    pub(crate) identity: PluginIdentity,
    pub(crate) manifest: PluginManifest,
    pub(crate) trust: Trust,
    pub(crate) schema: Schema,
    /// Validates configurations against a third-party schema in a child process; `None` = validate in this process.
    pub(crate) subprocess_runner: Option<SubprocessRunner>,
    pub(crate) engine: Engine,
    pub(crate) limits: Arc<Limits>,
    pub(crate) sync_component: LinkedComponent,
    pub(crate) async_component: Option<LinkedComponent>,
}

impl fmt::Debug for Plugin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Plugin")
            .field("manifest", &self.manifest)
            .field("inspection", &self.identity.inspection)
            .finish_non_exhaustive()
    }
}

impl Plugin {
    #[must_use]
    pub fn manifest(&self) -> &PluginManifest {
        &self.manifest
    }

    /// Only a plugin that was loaded from this binary is trusted. Trust decides permissions, limits and the compiler; any
    /// other difference between plugins must follow from their manifests.
    #[must_use]
    pub fn is_trusted(&self) -> bool {
        self.trust == Trust::Builtin
    }

    #[must_use]
    pub fn inspection(&self) -> &Inspection {
        &self.identity.inspection
    }

    /// SHA-256 of the component, in lower-case hexadecimal digits.
    #[must_use]
    pub fn sha256(&self) -> &str {
        &self.identity.inspection.sha256
    }

    #[must_use]
    pub fn world(&self) -> World {
        self.identity.world
    }

    #[must_use]
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Creates an error that names this plugin.
    #[must_use]
    pub fn error(&self, phase: Phase, code: &'static str, message: String) -> PluginError {
        self.identity.error(phase, code, message)
    }

    /// The default from the schema, or an empty object. Required values may be missing.
    #[must_use]
    pub fn default_config(&self) -> Value {
        self.schema.default_config()
    }

    /// Fails if the plugin's schema is invalid. In that case [`Plugin::resolve_config`] also fails, for every configuration.
    pub fn check_schema(&self) -> Result<(), PluginError> {
        let config = self.default_config();
        let problems = match self.subprocess_runner {
            Some(_) => self.validate_config(&config),
            // `self.schema` skips the metaschema for a built-in plugin, so check an untrusted copy.
            None => Schema::new(self.schema.document().clone()).validate(&config),
        };
        problems.map(|_| ()).map_err(|reason| {
            self.identity
                .error(Phase::Describe, "invalid-schema", one_line(&reason, 300))
        })
    }

    fn validate_config(&self, config: &Value) -> Result<Vec<ConfigProblem>, String> {
        match &self.subprocess_runner {
            Some(runner) => {
                self.schema
                    .validate_in_subprocess(config, runner, self.limits.check_config)
            }
            None => self.schema.validate(config),
        }
    }

    /// Applies [`normalise_integers`], except to free-form values: templates distinguish floats from integers.
    fn normalise_config(&self, config: Value) -> Value {
        let properties = &self.manifest.config_schema["properties"];
        let is_free_form = |key: &str| properties[key]["additionalProperties"] == true;
        let Value::Object(object) = config else {
            return normalise_integers(config);
        };
        object
            .into_iter()
            .map(|(key, value)| match is_free_form(&key) {
                true => (key, value),
                false => (key, normalise_integers(value)),
            })
            .collect()
    }

    /// Validates the user's configuration, or the default configuration if there is none, and fills in defaults.
    pub fn resolve_config(&self, config: Option<Value>) -> Result<Value, ConfigError> {
        let is_default = config.is_none();
        let mut config = config.unwrap_or_else(|| self.schema.default_config());
        self.schema.add_required_defaults(&mut config);
        let mut problems = self.validate_config(&config).unwrap_or_else(|message| {
            vec![ConfigProblem {
                pointer: String::new(),
                message,
            }]
        });
        if problems.is_empty() {
            self.schema.add_defaults(&mut config);
            return Ok(self.normalise_config(config));
        }
        if is_default && let Some(first) = problems.first_mut() {
            first.message.push_str(" (no configuration was given)");
        }
        Err(ConfigError {
            plugin: self.manifest.name.clone(),
            version: self.manifest.version.clone(),
            problems,
        })
    }
}

/// Converts numbers such as `1.0` to integers. JSON Schema accepts them as integers, but not every language can parse
/// them as such.
fn normalise_integers(mut config: Value) -> Value {
    const MAX_EXACT_INTEGER: f64 = 9e15;
    match &mut config {
        Value::Number(number) if number.is_f64() => {
            let value = number.as_f64().unwrap_or_default();
            if value.fract() == 0.0 && value.abs() < MAX_EXACT_INTEGER {
                return Value::from(value as i64);
            }
        }
        Value::Array(items) => {
            for item in items {
                *item = normalise_integers(item.take());
            }
        }
        Value::Object(object) => {
            for value in object.values_mut() {
                *value = normalise_integers(value.take());
            }
        }
        _ => {}
    }
    config
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::normalise_integers;

    #[test]
    fn converts_integral_floats_to_integers() {
        let config = json!({"a": 1.0, "b": [2.5, {"c": -3.0}], "d": 1e300});
        let expected = json!({"a": 1, "b": [2.5, {"c": -3}], "d": 1e300});
        assert_eq!(normalise_integers(config), expected);
    }
}
