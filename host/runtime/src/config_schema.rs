//! Validates a plugin's configuration against its JSON Schema.

mod defaults;
mod problems;

use std::{error::Error, fmt, sync::OnceLock};

use boon::{CompileError, Compiler, Draft, SchemaIndex, Schemas, UrlLoader};
use kperf_text::one_line;
use serde_json::{Map, Value, json};

pub use self::{
    defaults::is_required,
    problems::{choices, unknown_key_message},
};
use crate::limited_subprocess::{ProcessLimits, SubprocessError, SubprocessRunner, Task};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    pub plugin: String,
    pub version: String,
    /// Contains at least one problem.
    pub problems: Vec<ConfigProblem>,
}

/// A problem in a configuration. The message never contains the value, which may be secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigProblem {
    /// JSON pointer to the value. If a key is unknown or missing, the pointer to the key.
    pub pointer: String,
    /// A sentence without a final period, as more text may follow.
    pub message: String,
}

impl fmt::Display for ConfigProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.pointer.is_empty() {
            write!(f, "{}", self.message)
        } else {
            write!(f, "`{}`: {}", self.pointer, self.message)
        }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "invalid configuration of plugin {} {}: ",
            self.plugin, self.version
        )?;
        for (i, problem) in self.problems.iter().enumerate() {
            let separator = if i == 0 { "" } else { "; " };
            write!(f, "{separator}{problem}")?;
        }
        Ok(())
    }
}

impl std::error::Error for ConfigError {}

/// Maximum number of problems that a child process returns; more would not help the user.
const MAX_PROBLEMS: usize = 100;
const MAX_MESSAGE_BYTES: usize = 2000;

/// The validation library, boon, requires a URL for each schema.
const SCHEMA_URL: &str = "kperf:///schema";
/// The library skips the metaschema for a schema whose URL has the host `json-schema.org`. Compiling the metaschema would
/// take an eighth of the CPU time of a short run. Nothing is fetched from this URL.
const TRUSTED_SCHEMA_URL: &str = "kperf://json-schema.org/schema";

struct NoLoader;

impl UrlLoader for NoLoader {
    fn load(&self, url: &str) -> Result<Value, Box<dyn Error>> {
        Err(format!("{url}: external schema references are not supported").into())
    }
}

struct Validator {
    schemas: Schemas,
    index: SchemaIndex,
}

impl Validator {
    fn new(schema: &Value, url: &str) -> Result<Self, String> {
        let mut compiler = Compiler::new();
        compiler.set_default_draft(Draft::V2020_12);
        compiler.enable_format_assertions();
        compiler.use_loader(Box::new(NoLoader));
        let mut schemas = Schemas::new();
        let describe_error = |error| {
            match error {
            // The library reports an invalid regular expression in the schema as an internal bug.
            CompileError::Bug(_) => {
                "the plugin's schema contains an unsupported regular expression, for example one with look-around".to_owned()
            }
            error => format!("the plugin's schema is not a valid JSON Schema: {error:#}"),
        }
        };
        compiler
            .add_resource(url, schema.clone())
            .map_err(describe_error)?;
        let index = compiler
            .compile(url, &mut schemas)
            .map_err(describe_error)?;
        Ok(Self { schemas, index })
    }
}

pub(crate) struct Schema {
    document: Value,
    url: &'static str,
    /// Compiled when it is first needed.
    validator: OnceLock<Result<Validator, String>>,
}

impl Schema {
    /// Parses `plugin-info.config-schema`. An empty string means that the plugin has no configuration.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let document = if text.trim().is_empty() {
            json!({"type": "object", "additionalProperties": false})
        } else {
            serde_json::from_str::<Value>(text).map_err(|error| format!("invalid JSON: {error}"))?
        };
        if !document.is_object() {
            return Err("not a JSON object".to_owned());
        }
        Ok(Self::new(document))
    }

    pub(crate) fn new(document: Value) -> Self {
        Self {
            document,
            url: SCHEMA_URL,
            validator: OnceLock::new(),
        }
    }

    /// For the schema of a built-in plugin, which is known to be valid.
    pub(crate) fn trusted(document: Value) -> Self {
        Self {
            url: TRUSTED_SCHEMA_URL,
            ..Self::new(document)
        }
    }

    pub(crate) fn document(&self) -> &Value {
        &self.document
    }

    fn validator(&self) -> Result<&Validator, String> {
        self.validator
            .get_or_init(|| Validator::new(&self.document, self.url))
            .as_ref()
            .map_err(Clone::clone)
    }

    pub(crate) fn default_config(&self) -> Value {
        self.document
            .get("default")
            .cloned()
            .unwrap_or_else(|| Value::Object(Map::new()))
    }

    /// Fills in the defaults of omitted keys that are also required. Call it before the validation.
    pub(crate) fn add_required_defaults(&self, config: &mut Value) {
        defaults::add_required_defaults(&self.document, config);
    }

    /// Fills in the defaults of omitted keys. Otherwise they would apply only in plugins whose language reads the
    /// schema.
    pub(crate) fn add_defaults(&self, config: &mut Value) {
        self.add_defaults_from(&self.document, config);
    }

    fn add_defaults_from(&self, schema: &Value, value: &mut Value) {
        let reference = schema.get("$ref").and_then(Value::as_str);
        let resolved = reference
            .and_then(|reference| self.document.pointer(reference.strip_prefix('#')?))
            .unwrap_or(schema);
        let properties = resolved.get("properties").and_then(Value::as_object);
        let (Some(properties), Some(object)) = (properties, value.as_object_mut()) else {
            return;
        };
        for (key, schema) in properties {
            if let Some(child) = object.get_mut(key) {
                self.add_defaults_from(schema, child);
            } else if let Some(default) = schema.get("default")
                // Null means that there is no value.
                && !default.is_null()
                && !is_default_replaced(schema, object)
            {
                object.insert(key.clone(), default.clone());
            }
        }
    }

    /// Runs [`Self::validate`] in a child process, because validation time is unbounded even with a small schema.
    pub(crate) fn validate_in_subprocess(
        &self,
        config: &Value,
        runner: &SubprocessRunner,
        limits: ProcessLimits,
    ) -> Result<Vec<ConfigProblem>, String> {
        // Two JSON values in a row, which `run_validation_task` reads as a stream.
        let input = format!("{}{config}", self.document);
        let output = runner
            .run(Task::CheckConfig, input.as_bytes(), limits)
            .map_err(|error| match error {
                SubprocessError::InvalidInput(reason) | SubprocessError::Failed(reason) => reason,
                SubprocessError::LimitExceeded(usage) => {
                    format!(
                        "validation against the plugin's schema exceeded a resource limit: it used {usage}"
                    )
                }
            })?;
        let problems: Vec<(String, String)> =
            serde_json::from_slice(&output).map_err(|error| error.to_string())?;
        Ok(problems
            .into_iter()
            .map(|(pointer, message)| ConfigProblem { pointer, message })
            .collect())
    }

    /// The part of [`Self::validate_in_subprocess`] that runs in the child process.
    pub(crate) fn run_validation_task(input: &[u8]) -> Result<Vec<u8>, String> {
        let mut values = serde_json::Deserializer::from_slice(input).into_iter::<Value>();
        let mut next = || match values.next() {
            Some(value) => value.map_err(|error| error.to_string()),
            None => Err("unexpected end of input".to_owned()),
        };
        let (document, config) = (next()?, next()?);
        let problems: Vec<_> = Self::new(document)
            .validate(&config)?
            .into_iter()
            .take(MAX_PROBLEMS)
            .map(|problem| {
                json!([
                    problem.pointer,
                    one_line(&problem.message, MAX_MESSAGE_BYTES)
                ])
            })
            .collect();
        Ok(Value::Array(problems).to_string().into_bytes())
    }

    /// Returns all problems in a configuration; empty if it is valid.
    pub(crate) fn validate(&self, config: &Value) -> Result<Vec<ConfigProblem>, String> {
        let Validator { schemas, index } = self.validator()?;
        let mut problems = Vec::new();
        if let Err(error) = schemas.validate(config, *index) {
            self.collect_problems(&error, &mut problems);
        }
        Ok(problems)
    }
}

/// True if `object` sets a key that the property's `x-default-unless` lists. The property's default then does not apply.
fn is_default_replaced(property: &Value, object: &serde_json::Map<String, Value>) -> bool {
    let keys = property["x-default-unless"]
        .as_array()
        .into_iter()
        .flatten();
    keys.filter_map(|key| object.get(key.as_str()?))
        .any(|value| !value.is_null())
}

#[cfg(test)]
mod tests;
