//! Reads typed values from a YAML mapping. Strict about key names and types, but accepts the YAML 1.1 forms that kperf
//! accepts.

use std::time::Duration;

use kperf_process::terminal::did_you_mean::closest_match;
use kperf_runtime::key_for_synonym;
use serde_json::Value;

use super::{Document, Problem, source_map, to_json};
use crate::{
    duration::{parse_duration, parse_seconds_or_duration},
    keys::{Key, Type, key_names},
    units::parse_rate,
    yaml_value::{Mapping, Yaml},
};

/// Reads values from mappings and collects problems.
pub(crate) struct FieldReader<'a> {
    pub document: &'a Document,
    pub lenient: bool,
    pub problems: Vec<Problem>,
    pub warnings: Vec<Problem>,
}

impl<'a> FieldReader<'a> {
    pub(crate) fn new(document: &'a Document, lenient: bool) -> Self {
        Self {
            document,
            lenient,
            problems: Vec::new(),
            warnings: document.warnings.clone(),
        }
    }

    /// Converts a value to JSON. Records a problem and returns `None` if JSON cannot represent the value.
    pub(crate) fn json(&mut self, path: &str, value: &Yaml) -> Option<Value> {
        let json = to_json(path, value);
        json.map_err(|(path, message)| self.add_problem(&path, message))
            .ok()
    }
    pub(crate) fn add_problem(&mut self, path: &str, message: impl Into<String>) {
        self.problems.push(self.document.problem(path, message));
    }

    /// Reports unknown keys, and integers outside their range. Returns whether all keys are known.
    pub(crate) fn check_keys(&mut self, path: &str, map: &Mapping, keys: &[Key]) -> bool {
        for key in keys {
            if let Type::Range(min, max) = key.value_type
                && let Some(value) = map.get(key.name).and_then(to_integer)
                && !(min..=max).contains(&value)
            {
                let message = format!("must be between {min} and {max}, not {value}");
                self.add_problem(&source_map::key_path(path, key.name), message);
            }
        }
        self.check_key_names(path, map, &key_names(keys))
    }

    /// Reports unknown keys. Returns whether all keys are known.
    pub(crate) fn check_key_names(&mut self, path: &str, map: &Mapping, known: &[&str]) -> bool {
        let mut all_known = true;
        for key in map.keys() {
            let name = key.scalar_text().unwrap_or_default();
            if known.contains(&name.as_str()) {
                continue;
            }
            all_known = false;
            let suggestion = key_for_synonym(&name, known)
                .or_else(|| closest_match(&name, known.iter().copied()));
            let hint = suggestion.map_or_else(
                || format!("expected one of: {}", known.join(", ")),
                |suggestion| format!("did you mean `{suggestion}`?"),
            );
            let path = source_map::key_path(path, &name);
            if self.lenient {
                let warning = self
                    .document
                    .problem(&path, format!("unknown key, ignored; {hint}"));
                self.warnings.push(warning);
            } else {
                self.add_problem(&path, format!("unknown key; {hint}"));
            }
        }
        all_known
    }

    /// Records that the value of a key is not of the `expected` form.
    fn reject<T>(&mut self, path: &str, value: &Yaml, expected: &str) -> Option<T> {
        let hint = self.document.undefined_variable_hint(path);
        let (actual, hint) = (describe_value(value), hint.unwrap_or_default());
        self.add_problem(path, format!("must be {expected}, not {actual}{hint}"));
        None
    }

    /// Reads a string. As in kperf, an unquoted number or boolean is read as its source text.
    pub(crate) fn string(&mut self, path: &str, map: &Mapping, key: &str) -> Option<String> {
        self.text(&source_map::key_path(path, key), get_non_null(map, key)?)
    }

    /// Like [`Self::string`], for the value at `path`.
    pub(crate) fn text(&mut self, path: &str, value: &Yaml) -> Option<String> {
        match value {
            Yaml::String(text) => Some(text.clone()),
            Yaml::Number(_) | Yaml::NonFinite(_) | Yaml::Bool(_) => {
                let source_text = self.document.plain_text(path).map(str::to_owned);
                source_text.or_else(|| value.scalar_text())
            }
            other => self.reject(path, other, "a string"),
        }
    }

    pub(crate) fn string_list(&mut self, path: &str, value: Option<&Yaml>) -> Vec<String> {
        let Some(value) = value else {
            return Vec::new();
        };
        match to_string_list(value) {
            Some(texts) if !texts.is_empty() => texts,
            _ => {
                self.add_problem(path, "must be a non-empty list of strings");
                Vec::new()
            }
        }
    }

    pub(crate) fn integer(&mut self, path: &str, map: &Mapping, key: &str) -> Option<i64> {
        let value = get_non_null(map, key)?;
        let path = source_map::key_path(path, key);
        to_integer(value).or_else(|| self.reject(&path, value, "an integer"))
    }

    /// Reads a key of type [`Type::Range`]. [`Self::check_keys`] reports a value outside the range.
    pub(crate) fn bounded_integer<T: TryFrom<i64>>(
        &mut self,
        path: &str,
        map: &Mapping,
        key: &str,
    ) -> Option<T> {
        self.integer(path, map, key)?.try_into().ok()
    }

    /// Reads a number per second, or a rate with a unit such as `600/m`.
    pub(crate) fn rate(&mut self, path: &str, map: &Mapping, key: &str) -> Option<f64> {
        let value = get_non_null(map, key)?;
        let rate = match value {
            Yaml::Number(number) => number.as_f64(),
            Yaml::String(text) => parse_rate(text).ok(),
            _ => None,
        };
        let path = source_map::key_path(path, key);
        rate.filter(|rate| rate.is_finite())
            .or_else(|| self.reject(&path, value, "a rate such as 100, 100/s or 600/m"))
    }

    /// Reads a number of seconds, or a duration with a unit such as `1m30s`.
    pub(crate) fn duration(&mut self, path: &str, map: &Mapping, key: &str) -> Option<Duration> {
        let value = get_non_null(map, key)?;
        let duration = match value {
            Yaml::Number(number) => parse_seconds_or_duration(&number.to_string()).ok(),
            Yaml::String(text) => parse_duration(text).ok(),
            _ => None,
        };
        let expected =
            "a number of seconds or a duration such as 500ms or 1m30s, from 0 to 100 years";
        duration.or_else(|| self.reject(&source_map::key_path(path, key), value, expected))
    }

    pub(crate) fn boolean(&mut self, path: &str, map: &Mapping, key: &str) -> Option<bool> {
        let value = get_non_null(map, key)?;
        let path = source_map::key_path(path, key);
        // kperf reads YAML 1.1, in which these words are booleans too.
        let source_text = self.document.plain_text(&path).map(str::to_ascii_lowercase);
        match (value, source_text.as_deref()) {
            (Yaml::Bool(value), _) => Some(*value),
            (Yaml::String(_), Some("yes" | "on" | "y")) => Some(true),
            (Yaml::String(_), Some("no" | "off" | "n")) => Some(false),
            _ => self.reject(&path, value, "true or false"),
        }
    }
}

/// Returns the value of `key`, treating null as missing.
pub(crate) fn get_non_null<'a>(map: &'a Mapping, key: &str) -> Option<&'a Yaml> {
    map.get(key).filter(|value| !value.is_null())
}

/// Returns `None` unless the value is a list of strings.
fn to_string_list(value: &Yaml) -> Option<Vec<String>> {
    value
        .as_sequence()?
        .iter()
        .map(|item| item.as_str().map(str::to_owned))
        .collect()
}

fn to_integer(value: &Yaml) -> Option<i64> {
    let Yaml::Number(number) = value else {
        return None;
    };
    number.as_i64().or_else(|| {
        // 1e3 is an integer too. Floats are not exact beyond 2^53.
        let float = number.as_f64()?;
        (float.fract() == 0.0 && float.abs() < 9_007_199_254_740_992.0).then_some(float as i64)
    })
}

fn describe_value(value: &Yaml) -> String {
    match value {
        Yaml::Null => "null".into(),
        Yaml::Bool(value) => value.to_string(),
        Yaml::Number(number) => number.to_string(),
        Yaml::NonFinite(number) => number.to_string(),
        Yaml::String(text) => format!("the string {:?}", text.chars().take(40).collect::<String>()),
        Yaml::Sequence(_) => "a list".into(),
        Yaml::Mapping(_) => "a mapping".into(),
        Yaml::Tagged(tag, _) => format!("a value tagged {tag}"),
    }
}
