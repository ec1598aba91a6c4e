//! Translates the validation library's errors into messages for users.

use boon::{ErrorKind, InstanceToken, Type, Types, ValidationError};
use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::{ConfigProblem, Schema};

impl Schema {
    /// Adds the problem that an error describes, or the problems of its causes if they are more precise.
    pub(super) fn collect_problems(
        &self,
        error: &ValidationError<'_, '_>,
        problems: &mut Vec<ConfigProblem>,
    ) {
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

/// Suggests the closest of the `known` keys, or else lists them.
#[must_use]
pub fn unknown_key_message(key: &str, known: &[&str]) -> String {
    if let Some(known) = crate::key_for_synonym(key, known) {
        return format!("unknown key, did you mean `{known}`?");
    }
    let nearest = known
        .iter()
        .map(|known| (strsim::damerau_levenshtein(key, known), known))
        .min();
    // Two edits turn a short key into an unrelated key, such as `rate` into `name`.
    let max_distance = if key.len() <= 4 {
        1
    } else {
        2.max(key.len() / 3)
    };
    match nearest {
        Some((distance, known)) if distance <= max_distance => {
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
