//! Validates a plugin's configuration against its JSON Schema.

mod defaults;

use std::{error::Error, fmt, sync::OnceLock};

use boon::{
    CompileError, Compiler, Draft, ErrorKind, InstanceToken, SchemaIndex, Schemas, Type, Types,
    UrlLoader, ValidationError,
};
use kperf_text::one_line;
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value, json};

pub use self::defaults::is_required;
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

/// The library requires a URL for each schema.
const SCHEMA_URL: &str = "kperf:///schema";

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
    fn new(schema: &Value) -> Result<Self, String> {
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
            .add_resource(SCHEMA_URL, schema.clone())
            .map_err(describe_error)?;
        let index = compiler
            .compile(SCHEMA_URL, &mut schemas)
            .map_err(describe_error)?;
        Ok(Self { schemas, index })
    }
}

pub(crate) struct Schema {
    document: Value,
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
            validator: OnceLock::new(),
        }
    }

    pub(crate) fn document(&self) -> &Value {
        &self.document
    }

    fn validator(&self) -> Result<&Validator, String> {
        self.validator
            .get_or_init(|| Validator::new(&self.document))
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
        // Send at most 100 problems; more would not help the user.
        let problems: Vec<_> = Self::new(document)
            .validate(&config)?
            .into_iter()
            .take(100)
            .map(|problem| json!([problem.pointer, one_line(&problem.message, 2000)]))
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

    /// Adds the problem that an error describes, or the problems of its causes if they are more precise.
    fn collect_problems(&self, error: &ValidationError<'_, '_>, problems: &mut Vec<ConfigProblem>) {
        let pointer = instance_pointer(error);
        let mut push_for_key = |key: &str, message: String| {
            problems.push(ConfigProblem {
                pointer: format!("{pointer}/{}", escape(key)),
                message,
            });
        };
        match &error.kind {
            ErrorKind::AdditionalProperties { got } => {
                let known = self.known_keys(error.schema_url);
                for key in got {
                    push_for_key(key, unknown_key_message(key, &known));
                }
            }
            ErrorKind::Required { want } => {
                for key in want {
                    push_for_key(key, "is required".to_owned());
                }
            }
            ErrorKind::FalseSchema => problems.push(ConfigProblem {
                pointer,
                message: "unknown key".to_owned(),
            }),
            // The library reports only the key itself, not its pointer.
            ErrorKind::PropertyName { prop } => {
                let rules: Vec<String> = error
                    .causes
                    .iter()
                    .map(|cause| error_message(&cause.kind))
                    .collect();
                problems.push(ConfigProblem {
                    pointer,
                    message: format!(
                        "the key `{prop}` is not allowed: it {}",
                        rules.join(" and ")
                    ),
                });
            }
            ErrorKind::Group
            | ErrorKind::Schema { .. }
            | ErrorKind::Reference { .. }
            | ErrorKind::AllOf => {
                for cause in &error.causes {
                    self.collect_problems(cause, problems);
                }
            }
            kind => {
                let schema = self.subschema(error.schema_url);
                let choices = match kind {
                    ErrorKind::AnyOf
                    | ErrorKind::OneOf(None)
                    | ErrorKind::Enum { .. }
                    | ErrorKind::Const { .. } => schema
                        .map(|schema| choices(&self.document, schema))
                        .unwrap_or_default(),
                    _ => Vec::new(),
                };
                if !choices.is_empty() {
                    let message = format!("must be one of {}", choices.join(", "));
                    problems.push(ConfigProblem { pointer, message });
                } else if let Some(alternative_problems) = self.closest_alternative_problems(error)
                {
                    problems.extend(alternative_problems);
                } else {
                    let expected = schema
                        .filter(|_| matches!(kind, ErrorKind::Type { .. }))
                        .and_then(describe_expected_value);
                    let message = expected.unwrap_or_else(|| error_message(kind));
                    problems.push(ConfigProblem { pointer, message });
                }
            }
        }
    }

    /// Explains a value that matches none of several alternatives. If exactly one alternative has the value's type,
    /// returns the problems of that alternative. If none has, returns a single problem that lists the expected types.
    /// Otherwise returns `None`.
    fn closest_alternative_problems(
        &self,
        error: &ValidationError<'_, '_>,
    ) -> Option<Vec<ConfigProblem>> {
        let depth = error.instance_location.tokens.len();
        let mut expected_types = Vec::new();
        let mut candidates = Vec::new();
        for alternative in &error.causes {
            let mut inner = alternative;
            while let [only] = inner.causes.as_slice() {
                inner = only;
            }
            match &inner.kind {
                ErrorKind::Type { want, .. } if inner.instance_location.tokens.len() == depth => {
                    expected_types.push(types(*want));
                }
                _ => candidates.push(alternative),
            }
        }
        let mut problems = Vec::new();
        match candidates.as_slice() {
            [] if !expected_types.is_empty() => problems.push(ConfigProblem {
                pointer: instance_pointer(error),
                message: format!("must be {}", expected_types.join(" or ")),
            }),
            [only] => self.collect_problems(only, &mut problems),
            _ => return None,
        }
        Some(problems)
    }

    /// Resolves a schema URL reported by the library. Its fragment is a JSON pointer.
    fn subschema(&self, url: &str) -> Option<&Value> {
        let (_, fragment) = url.split_once('#')?;
        let path = percent_decode_str(fragment).decode_utf8().ok()?;
        self.document.pointer(&path)
    }

    fn known_keys(&self, url: &str) -> Vec<&str> {
        self.subschema(url)
            .and_then(|object| object.get("properties"))
            .and_then(Value::as_object)
            .map(|properties| properties.keys().map(String::as_str).collect())
            .unwrap_or_default()
    }
}

fn instance_pointer(error: &ValidationError<'_, '_>) -> String {
    error
        .instance_location
        .tokens
        .iter()
        .map(|token| match token {
            InstanceToken::Prop(key) => format!("/{}", escape(key)),
            InstanceToken::Item(index) => format!("/{index}"),
        })
        .collect()
}

/// Describes a value more precisely than by its type: by its title and example, or by the keys of an object.
fn describe_expected_value(schema: &Value) -> Option<String> {
    let title = schema.get("title").and_then(Value::as_str);
    if let Some((title, example)) = title.zip(schema.pointer("/examples/0")) {
        return Some(format!(
            "expected {title} such as `{}`",
            display_value(example)
        ));
    }
    let properties = schema.get("properties")?.as_object()?;
    let keys: Vec<&str> = properties.keys().map(String::as_str).collect();
    (schema.get("type")? == "object" && !keys.is_empty())
        .then(|| format!("must be an object; its keys are {}", keys.join(", ")))
}

fn error_message(kind: &ErrorKind<'_, '_>) -> String {
    match kind {
        ErrorKind::Type { want, .. } => format!("must be {}", types(*want)),
        ErrorKind::Minimum { want, .. } => format!("must be at least {want}"),
        ErrorKind::Maximum { want, .. } => format!("must be at most {want}"),
        ErrorKind::ExclusiveMinimum { want, .. } => format!("must be greater than {want}"),
        ErrorKind::ExclusiveMaximum { want, .. } => format!("must be less than {want}"),
        ErrorKind::MultipleOf { want, .. } => format!("must be a multiple of {want}"),
        ErrorKind::MinLength { want, .. } => format!(
            "must have at least {}",
            kperf_text::count(*want, "character")
        ),
        ErrorKind::MaxLength { want, .. } => format!(
            "must have at most {}",
            kperf_text::count(*want, "character")
        ),
        ErrorKind::MinItems { want, .. } => {
            format!("must have at least {}", kperf_text::count(*want, "item"))
        }
        ErrorKind::MaxItems { want, .. } => {
            format!("must have at most {}", kperf_text::count(*want, "item"))
        }
        ErrorKind::MinProperties { want, .. } => {
            format!("must have at least {}", kperf_text::count(*want, "key"))
        }
        ErrorKind::MaxProperties { want, .. } => {
            format!("must have at most {}", kperf_text::count(*want, "key"))
        }
        ErrorKind::UniqueItems { .. } => "must not contain duplicate items".to_owned(),
        ErrorKind::Pattern { want, .. } => format!("must match the regular expression {want}"),
        ErrorKind::Format { want, .. } => format!("is not a valid {want}"),
        ErrorKind::ContentEncoding { want, .. } | ErrorKind::ContentMediaType { want, .. } => {
            format!("is not valid {want}")
        }
        ErrorKind::Dependency { prop, missing }
        | ErrorKind::DependentRequired { prop, missing } => {
            format!("requires {} when {prop} is set", missing.join(", "))
        }
        ErrorKind::OneOf(Some(_)) => {
            "matches several alternatives, but must match exactly one".to_owned()
        }
        ErrorKind::AnyOf | ErrorKind::OneOf(None) => {
            "does not match any alternative that the schema allows".to_owned()
        }
        ErrorKind::Contains | ErrorKind::MinContains { .. } => {
            "has too few items that match the schema's `contains` rule".to_owned()
        }
        _ => "is not allowed".to_owned(),
    }
}

fn types(types: Types) -> String {
    let names = types.iter().map(|json_type| match json_type {
        Type::Null => "null",
        Type::Boolean => "a boolean",
        Type::Number => "a number",
        Type::Integer => "an integer",
        Type::String => "a string",
        Type::Array => "an array",
        Type::Object => "an object",
    });
    names.collect::<Vec<_>>().join(" or ")
}

/// Returns the allowed values as a user would write them, if the schema enumerates them.
///
/// Rust enums become `enum`, or `oneOf` with a `const` and a description for each value; optional enums become `anyOf`
/// of a reference and `null`. Null is omitted, as it means that no value is set.
#[must_use]
pub fn choices(document: &Value, schema: &Value) -> Vec<String> {
    // Limit the number of steps: references may be circular, or branch exponentially.
    let mut steps_left = 1000;
    let mut values = Vec::new();
    if collect_choices(document, schema, &mut steps_left, &mut values) {
        values
    } else {
        Vec::new()
    }
}

/// Appends the enumerated values to `allowed`. Returns true if the schema allows no other values.
fn collect_choices(
    document: &Value,
    schema: &Value,
    steps_left: &mut u32,
    allowed: &mut Vec<String>,
) -> bool {
    let Some(left) = steps_left.checked_sub(1) else {
        return false;
    };
    *steps_left = left;
    let branches = |key: &str| schema.get(key).and_then(Value::as_array);
    if let Some(value) = schema.get("const") {
        allowed.push(display_value(value));
        true
    } else if let Some(values) = branches("enum") {
        allowed.extend(
            values
                .iter()
                .filter(|value| !value.is_null())
                .map(display_value),
        );
        true
    } else if let Some(branches) = branches("oneOf").or_else(|| branches("anyOf")) {
        branches
            .iter()
            .all(|branch| collect_choices(document, branch, steps_left, allowed))
    } else if let Some(reference) = schema.get("$ref").and_then(Value::as_str) {
        reference
            .strip_prefix('#')
            .and_then(|pointer| document.pointer(pointer))
            .is_some_and(|schema| collect_choices(document, schema, steps_left, allowed))
    } else {
        schema.get("type").and_then(Value::as_str) == Some("null")
    }
}

/// Formats a string without quotes, and any other value as JSON.
fn display_value(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

fn unknown_key_message(key: &str, known: &[&str]) -> String {
    if let Some(known) = crate::key_for_synonym(key, known) {
        return format!("unknown key, did you mean `{known}`?");
    }
    let nearest = known
        .iter()
        .map(|known| (strsim::damerau_levenshtein(key, known), known))
        .min();
    match nearest {
        Some((distance, known)) if distance <= 2.max(key.len() / 3) => {
            format!("unknown key, did you mean `{known}`?")
        }
        _ if known.is_empty() => "unknown key; this object accepts no keys".to_owned(),
        _ => format!("unknown key; expected one of {}", known.join(", ")),
    }
}

/// Escapes a key for a JSON pointer (RFC 6901, section 3).
fn escape(key: &str) -> String {
    key.replace('~', "~0").replace('/', "~1")
}

#[cfg(test)]
mod tests;
