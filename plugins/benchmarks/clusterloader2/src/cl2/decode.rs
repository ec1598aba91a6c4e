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
    asked: Vec<String>,
    /// Keys of nested objects that were not read.
    nested_unknown: UnknownKeys,
    is_params: bool,
}

/// Returns an invalid-config failure for the field at `path` in the test config.
pub fn invalid(path: &str, message: impl std::fmt::Display) -> Failure {
    let shown = if path.is_empty() { "top level" } else { path };
    Failure::invalid_config("testConfig", format!("test config, {shown}: {message}"))
        .hint("path", path)
}

/// Prefixes a failure's message with the file name and the line number in the rendered text.
pub fn placed(failure: Failure, file: &str, text: &str) -> Failure {
    // In messages, a step's name follows its number: `steps[0] (Start).measurements[0]`.
    let path = failure.find_hint("path").unwrap_or_default().to_owned();
    let (step, rest) = path.split_once(" (").unwrap_or((path.as_str(), ""));
    let rest = rest.split_once(").").map_or("", |(_, rest)| rest);
    let line = yaml::place(text, &format!("{step}.{rest}"));
    let line = line.map(|(line, _)| format!(" line {line}:"));
    Failure {
        message: format!("{file}:{} {}", line.unwrap_or_default(), failure.message),
        ..failure
    }
}

fn kind_of(value: &Value) -> &'static str {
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
fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(flag) => Some(flag.to_string()),
        _ => None,
    }
}

impl<'a> Fields<'a> {
    /// Fails unless `value` is an object.
    pub fn of(value: &'a Value, path: impl Into<String>) -> Result<Self, Failure> {
        let path = path.into();
        match value {
            Value::Object(map) => Ok(Self::of_map(map, path)),
            other => Err(invalid(
                &path,
                format!("expected an object, found {}", kind_of(other)),
            )),
        }
    }

    pub fn of_map(map: &'a Map<String, Value>, path: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            entries: map
                .iter()
                .map(|(key, value)| (key.as_str(), value))
                .collect(),
            asked: Vec::new(),
            nested_unknown: UnknownKeys::default(),
            is_params: false,
        }
    }

    /// Wraps the parameters of a measurement. ClusterLoader2 looks them up in a map, so different rules apply: keys are
    /// case-sensitive, fractions are truncated where an integer is expected, and a negative duration expires
    /// immediately.
    pub fn of_params(map: &'a Map<String, Value>, path: impl Into<String>) -> Self {
        Self {
            is_params: true,
            ..Self::of_map(map, path)
        }
    }

    /// Disables the rules of [`Self::from_params`], for parameters that ClusterLoader2 decodes like the rest of a test
    /// config.
    pub fn decode_as_config(&mut self) {
        self.is_params = false;
    }

    /// Returns the full path of a field, for error messages.
    pub fn path_of(&self, key: &str) -> String {
        if self.path.is_empty() {
            key.to_owned()
        } else {
            format!("{}.{key}", self.path)
        }
    }

    /// Finds a key, preferring an exact match to a case-insensitive match.
    fn position(&self, key: &str) -> Option<usize> {
        let names = || self.entries.iter().map(|(name, _)| *name);
        let is_alike = |name: &str| !self.is_params && name.eq_ignore_ascii_case(key);
        let exact = names().position(|name| name == key);
        exact.or_else(|| names().position(is_alike))
    }

    /// True if [`Self::take`] would return a value.
    pub fn has(&self, key: &str) -> bool {
        let entry = self.position(key).and_then(|at| self.entries.get(at));
        entry.is_some_and(|(_, value)| !value.is_null())
    }

    /// Removes a field and returns its value. `null` counts as absent.
    pub fn take(&mut self, key: &str) -> Option<&'a Value> {
        self.asked.push(key.to_owned());
        let at = self.position(key)?;
        let (_, value) = self.entries.swap_remove(at);
        (!value.is_null()).then_some(value)
    }

    /// Removes a field and converts its value. Returns `None` if the field is absent.
    fn converted<T>(
        &mut self,
        key: &str,
        needed: &str,
        convert: impl Fn(&Value) -> Option<T>,
    ) -> Result<Option<T>, Failure> {
        let Some(value) = self.take(key) else {
            return Ok(None);
        };
        match convert(value) {
            Some(converted) => Ok(Some(converted)),
            None => Err(invalid(
                &self.path_of(key),
                format!("expected {needed}, found {value}"),
            )),
        }
    }

    pub fn string(&mut self, key: &str) -> Result<Option<String>, Failure> {
        self.converted(key, "a string", text_of)
    }

    /// Reads a required field with `read`, which is another method of this type.
    pub fn required<T>(
        &mut self,
        key: &str,
        read: fn(&mut Self, &str) -> Result<Option<T>, Failure>,
    ) -> Result<T, Failure> {
        read(self, key)?.ok_or_else(|| invalid(&self.path_of(key), "is required"))
    }

    /// Reads a required number that must be greater than 0.
    pub fn above_zero<T: Copy + Default + PartialOrd>(
        &mut self,
        key: &str,
        read: fn(&mut Self, &str) -> Result<Option<T>, Failure>,
    ) -> Result<T, Failure> {
        let number = read(self, key)?.filter(|number| *number > T::default());
        number.ok_or_else(|| invalid(&self.path_of(key), "is required and must be greater than 0"))
    }

    /// Reads a required rate, in actions per second.
    pub fn rate(&mut self, key: &str) -> Result<f64, Failure> {
        self.above_zero(key, Self::number)
    }

    /// Parses a string field as a YAML document. Returns null if the field is absent or empty.
    pub fn yaml(&mut self, key: &str) -> Result<Value, Failure> {
        let text = self.string(key)?.unwrap_or_default();
        let documents = documents(&text).map_err(|why| invalid(&self.path_of(key), why))?;
        Ok(documents.into_iter().next().unwrap_or_default())
    }

    /// Reads a required, non-empty string.
    pub fn required_string(&mut self, key: &str) -> Result<String, Failure> {
        match self.string(key)? {
            Some(text) if !text.is_empty() => Ok(text),
            _ => Err(invalid(&self.path_of(key), "is required")),
        }
    }

    /// Reads a non-negative integer. Accepts `10.0`, which templates produce when they divide.
    pub fn count(&mut self, key: &str) -> Result<Option<u32>, Failure> {
        let is_params = self.is_params;
        self.converted(key, "a non-negative integer", |value| {
            if let Some(number) = value.as_u64() {
                return u32::try_from(number).ok();
            }
            let number = match value {
                Value::String(text) => text.parse().ok()?,
                other if is_params => other.as_f64()?.trunc(),
                other => other.as_f64()?,
            };
            let whole = number.fract() == 0.0 && (0.0..=f64::from(u32::MAX)).contains(&number);
            whole.then_some(number as u32)
        })
    }

    pub fn number(&mut self, key: &str) -> Result<Option<f64>, Failure> {
        self.number_that(key, "a number", |_| true)
    }

    /// Reads a non-negative number. Defaults to 0.
    pub fn positive_or_zero(&mut self, key: &str) -> Result<f64, Failure> {
        let number = self.number_that(key, "a non-negative number", |number| number >= 0.0)?;
        Ok(number.unwrap_or(0.0))
    }

    fn number_that(
        &mut self,
        key: &str,
        needed: &str,
        fits: fn(f64) -> bool,
    ) -> Result<Option<f64>, Failure> {
        self.converted(key, needed, |value| {
            let number = match value {
                Value::String(text) => text.parse().ok()?,
                other => other.as_f64()?,
            };
            (number.is_finite() && fits(number)).then_some(number)
        })
    }

    /// Marks the remaining fields as read, because they have no effect here. A key that differs from a requested key
    /// only in case is a typo and remains unread.
    pub fn ignore_rest(&mut self) {
        self.entries
            .retain(|(name, _)| self.asked.iter().any(|key| key.eq_ignore_ascii_case(name)));
    }

    pub fn boolean(&mut self, key: &str) -> Result<Option<bool>, Failure> {
        self.converted(key, "true or false", |value| match value {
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
        self.converted(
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
            .converted(key, "an object", |value| value.as_object().cloned())?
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
                &self.path_of(key),
                format!("expected a list, found {}", kind_of(other)),
            )),
        }
    }

    /// Reads a list of strings. Defaults to empty.
    pub fn strings(&mut self, key: &str) -> Result<Vec<String>, Failure> {
        let path = self.path_of(key);
        self.list(key)?
            .iter()
            .map(|value| {
                let message = || {
                    format!(
                        "expected only strings in the list, found {}",
                        kind_of(value)
                    )
                };
                text_of(value).ok_or_else(|| invalid(&path, message()))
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
                unknown.0.push(self.path_of(key));
            }
        }
    }
}

#[cfg(test)]
mod tests;
