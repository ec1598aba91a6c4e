//! Decodes a test config as ClusterLoader2 does: keys are case-insensitive. Unknown keys are ignored but recorded.

use kperf_formats::go_duration;
use kperf_sdk::Failure;
use serde_json::{Map, Value};
use workload::manifest::documents;

/// Paths of unknown keys, such as `steps[2].phases[0].tuningset2`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnknownKeys(pub Vec<String>);

/// The fields of one object, looked up case-insensitively. [`Fields::finish`] records unread fields as unknown keys.
#[derive(Debug)]
pub struct Fields<'a> {
    path: String,
    entries: Vec<(&'a str, &'a Value)>,
    /// Keys that were looked up, whether present or not.
    requested_keys: Vec<String>,
    /// Keys of nested objects that were not read.
    nested_unknown: UnknownKeys,
    is_params: bool,
}

/// Returns an invalid-config failure for the field at `path` in the test config.
pub fn invalid(path: &str, message: impl std::fmt::Display) -> Failure {
    let location = if path.is_empty() { "top level" } else { path };
    Failure::invalid_config("testConfig", format!("test config, {location}: {message}"))
        .hint("path", path)
}

/// Prefixes a failure's message with the file name and the line number in the rendered text.
pub fn with_location(failure: Failure, file: &str, text: &str) -> Failure {
    // In messages, a step's name follows its number: `steps[0] (Start).measurements[0]`.
    let path = failure.find_hint("path").unwrap_or_default().to_owned();
    let (step, rest) = path.split_once(" (").unwrap_or((path.as_str(), ""));
    let rest = rest.split_once(").").map_or("", |(_, rest)| rest);
    let line = yaml::locate(text, &format!("{step}.{rest}"));
    let line = line.map(|(line, _)| format!(" line {line}:"));
    Failure {
        message: format!("{file}:{} {}", line.unwrap_or_default(), failure.message),
        ..failure
    }
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}

/// Converts a scalar to a string. Numbers and booleans are accepted because templates often omit the quotes.
fn scalar_to_string(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(flag) => Some(flag.to_string()),
        _ => None,
    }
}

impl<'a> Fields<'a> {
    /// Fails unless `value` is an object.
    pub fn new(value: &'a Value, path: impl Into<String>) -> Result<Self, Failure> {
        let path = path.into();
        match value {
            Value::Object(map) => Ok(Self::from_map(map, path)),
            other => Err(invalid(
                &path,
                format!("expected an object, found {}", type_name(other)),
            )),
        }
    }

    pub fn from_map(map: &'a Map<String, Value>, path: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            entries: map
                .iter()
                .map(|(key, value)| (key.as_str(), value))
                .collect(),
            requested_keys: Vec::new(),
            nested_unknown: UnknownKeys::default(),
            is_params: false,
        }
    }

    /// Wraps the parameters of a measurement. ClusterLoader2 looks them up in a map, so different rules apply: keys are
    /// case-sensitive, fractions are truncated where an integer is expected, and a negative duration expires
    /// immediately.
    pub fn from_params(map: &'a Map<String, Value>, path: impl Into<String>) -> Self {
        Self {
            is_params: true,
            ..Self::from_map(map, path)
        }
    }

    /// Disables the rules of [`Self::from_params`], for parameters that ClusterLoader2 decodes like the rest of a test
    /// config.
    pub fn decode_as_config(&mut self) {
        self.is_params = false;
    }

    /// Returns the full path of a field, for error messages.
    pub fn field_path(&self, key: &str) -> String {
        if self.path.is_empty() {
            key.to_owned()
        } else {
            format!("{}.{key}", self.path)
        }
    }

    /// Finds a key, preferring an exact match to a case-insensitive match.
    fn position(&self, key: &str) -> Option<usize> {
        let names = || self.entries.iter().map(|(name, _)| *name);
        let matches_ignoring_case = |name: &str| !self.is_params && name.eq_ignore_ascii_case(key);
        let exact = names().position(|name| name == key);
        exact.or_else(|| names().position(matches_ignoring_case))
    }

    /// True if [`Self::take`] would return a value.
    pub fn has(&self, key: &str) -> bool {
        let entry = self.position(key).and_then(|index| self.entries.get(index));
        entry.is_some_and(|(_, value)| !value.is_null())
    }

    /// Removes a field and returns its value. `null` counts as absent.
    pub fn take(&mut self, key: &str) -> Option<&'a Value> {
        self.requested_keys.push(key.to_owned());
        let index = self.position(key)?;
        let (_, value) = self.entries.swap_remove(index);
        (!value.is_null()).then_some(value)
    }

    /// Removes a field and converts its value. Returns `None` if the field is absent.
    fn take_as<T>(
        &mut self,
        key: &str,
        expected: &str,
        convert: impl Fn(&Value) -> Option<T>,
    ) -> Result<Option<T>, Failure> {
        let Some(value) = self.take(key) else {
            return Ok(None);
        };
        match convert(value) {
            Some(converted) => Ok(Some(converted)),
            None => Err(invalid(
                &self.field_path(key),
                format!("expected {expected}, found {value}"),
            )),
        }
    }

    pub fn string(&mut self, key: &str) -> Result<Option<String>, Failure> {
        self.take_as(key, "a string", scalar_to_string)
    }

    /// Reads a required field with `read`, which is another method of this type.
    pub fn required<T>(
        &mut self,
        key: &str,
        read: fn(&mut Self, &str) -> Result<Option<T>, Failure>,
    ) -> Result<T, Failure> {
        read(self, key)?.ok_or_else(|| invalid(&self.field_path(key), "is required"))
    }

    /// Reads a required number that must be greater than 0.
    pub fn required_positive<T: Copy + Default + PartialOrd>(
        &mut self,
        key: &str,
        read: fn(&mut Self, &str) -> Result<Option<T>, Failure>,
    ) -> Result<T, Failure> {
        let number = read(self, key)?.filter(|number| *number > T::default());
        number.ok_or_else(|| {
            invalid(
                &self.field_path(key),
                "is required and must be greater than 0",
            )
        })
    }

    /// Reads a required rate, in actions per second.
    pub fn rate(&mut self, key: &str) -> Result<f64, Failure> {
        self.required_positive(key, Self::number)
    }

    /// Parses a string field as a YAML document. Returns null if the field is absent or empty.
    pub fn yaml(&mut self, key: &str) -> Result<Value, Failure> {
        let text = self.string(key)?.unwrap_or_default();
        let documents = documents(&text).map_err(|error| invalid(&self.field_path(key), error))?;
        Ok(documents.into_iter().next().unwrap_or_default())
    }

    /// Reads a required, non-empty string.
    pub fn required_string(&mut self, key: &str) -> Result<String, Failure> {
        match self.string(key)? {
            Some(text) if !text.is_empty() => Ok(text),
            _ => Err(invalid(&self.field_path(key), "is required")),
        }
    }

    /// Reads a non-negative integer. Accepts `10.0`, which templates produce when they divide.
    pub fn count(&mut self, key: &str) -> Result<Option<u32>, Failure> {
        let is_params = self.is_params;
        self.take_as(key, "a non-negative integer", |value| {
            if let Some(number) = value.as_u64() {
                return u32::try_from(number).ok();
            }
            let number = match value {
                Value::String(text) => text.parse().ok()?,
                other if is_params => other.as_f64()?.trunc(),
                other => other.as_f64()?,
            };
            let is_valid = number.fract() == 0.0 && (0.0..=f64::from(u32::MAX)).contains(&number);
            is_valid.then_some(number as u32)
        })
    }

    pub fn number(&mut self, key: &str) -> Result<Option<f64>, Failure> {
        self.validated_number(key, "a number", |_| true)
    }

    /// Reads a non-negative number. Defaults to 0.
    pub fn non_negative(&mut self, key: &str) -> Result<f64, Failure> {
        let number = self.validated_number(key, "a non-negative number", |number| number >= 0.0)?;
        Ok(number.unwrap_or(0.0))
    }

    fn validated_number(
        &mut self,
        key: &str,
        expected: &str,
        is_valid: fn(f64) -> bool,
    ) -> Result<Option<f64>, Failure> {
        self.take_as(key, expected, |value| {
            let number = match value {
                Value::String(text) => text.parse().ok()?,
                other => other.as_f64()?,
            };
            (number.is_finite() && is_valid(number)).then_some(number)
        })
    }

    /// Marks the remaining fields as read, because they have no effect here. A key that differs from a requested key
    /// only in case is a typo and remains unread.
    pub fn ignore_remaining(&mut self) {
        self.entries.retain(|(name, _)| {
            self.requested_keys
                .iter()
                .any(|key| key.eq_ignore_ascii_case(name))
        });
    }

    pub fn boolean(&mut self, key: &str) -> Result<Option<bool>, Failure> {
        self.take_as(key, "true or false", |value| match value {
            Value::String(text) => match &**text {
                "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
                "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
                _ => None,
            },
            other => other.as_bool(),
        })
    }

    /// Reads a Go duration string and returns nanoseconds.
    pub fn duration_ns(&mut self, key: &str) -> Result<Option<u64>, Failure> {
        // A negative duration in parameters expires immediately. It becomes 1 ns, because a timeout of 0 can mean no
        // timeout.
        let if_negative = self.is_params.then_some(1);
        self.take_as(
            key,
            "a non-negative duration such as 1m30s or 500ms",
            |value| {
                u64::try_from(go_duration::parse(value.as_str()?).ok()?)
                    .ok()
                    .or(if_negative)
            },
        )
    }

    /// Reads an object. Defaults to empty.
    pub fn object(&mut self, key: &str) -> Result<Map<String, Value>, Failure> {
        Ok(self
            .take_as(key, "an object", |value| value.as_object().cloned())?
            .unwrap_or_default())
    }

    /// Reads template variables. Defaults to empty.
    pub fn variables(&mut self, key: &str) -> Result<Map<String, Value>, Failure> {
        let mut variables = self.object(key)?;
        variables.values_mut().for_each(yaml::numbers_to_floats);
        Ok(variables)
    }

    /// Reads a list. Defaults to empty.
    pub fn list(&mut self, key: &str) -> Result<&'a [Value], Failure> {
        match self.take(key) {
            None => Ok(&[]),
            Some(Value::Array(list)) => Ok(list),
            Some(other) => Err(invalid(
                &self.field_path(key),
                format!("expected a list, found {}", type_name(other)),
            )),
        }
    }

    /// Reads a list of strings. Defaults to empty.
    pub fn strings(&mut self, key: &str) -> Result<Vec<String>, Failure> {
        let path = self.field_path(key);
        self.list(key)?
            .iter()
            .map(|value| {
                let message = || {
                    format!(
                        "expected only strings in the list, found {}",
                        type_name(value)
                    )
                };
                scalar_to_string(value).ok_or_else(|| invalid(&path, message()))
            })
            .collect()
    }

    /// Collects the unread fields of a nested object, which [`Self::finish`] then reports as unknown.
    pub fn finish_nested(&mut self, nested: Fields<'_>) {
        nested.finish(&mut self.nested_unknown);
    }

    /// Adds the fields that were not read to `unknown`.
    pub fn finish(mut self, unknown: &mut UnknownKeys) {
        unknown.0.append(&mut self.nested_unknown.0);
        for (key, value) in &self.entries {
            if !value.is_null() {
                unknown.0.push(self.field_path(key));
            }
        }
    }
}

#[cfg(test)]
mod tests;
