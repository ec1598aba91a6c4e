//! Reads typed values from a YAML mapping. Strict about key names and types, but accepts the YAML 1.1 forms that kperf
//! accepts.

use serde_json::Value;
use serde_yaml::{Mapping, Value as Yaml};

use super::{
    document::{Document, to_json},
    locate,
    problem::Problem,
};
use crate::terminal::closest::closest;

/// Reads values from mappings and collects problems.
pub(super) struct Reader<'a> {
    pub(super) document: &'a Document,
    pub(super) lenient: bool,
    pub(super) problems: Vec<Problem>,
    pub(super) warnings: Vec<Problem>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(document: &'a Document, lenient: bool) -> Self {
        Self {
            document,
            lenient,
            problems: Vec::new(),
            warnings: document.warnings.clone(),
        }
    }

    /// Converts a value to JSON. Records a problem and returns `None` if JSON cannot represent the value.
    pub(super) fn json(&mut self, path: &str, value: &Yaml) -> Option<Value> {
        let json = to_json(path, value);
        json.map_err(|(path, message)| self.problem(&path, message))
            .ok()
    }
    pub(super) fn problem(&mut self, path: &str, message: impl Into<String>) {
        self.problems.push(self.document.problem(path, message));
    }

    /// Reports unknown keys. Returns whether all keys are known.
    pub(super) fn known_keys(&mut self, path: &str, map: &Mapping, known: &[&str]) -> bool {
        let mut all_known = true;
        for key in map.keys() {
            let name = match key {
                Yaml::String(name) => name.clone(),
                other => serde_yaml::to_string(other)
                    .unwrap_or_default()
                    .trim()
                    .to_owned(),
            };
            if known.contains(&name.as_str()) {
                continue;
            }
            all_known = false;
            let meant = closest(&name, known.iter().copied()).map_or_else(
                || format!("expected one of: {}", known.join(", ")),
                |meant| format!("did you mean `{meant}`?"),
            );
            let path = locate::child(path, &name);
            if self.lenient {
                let warning = self
                    .document
                    .problem(&path, format!("unknown key, ignored; {meant}"));
                self.warnings.push(warning);
            } else {
                self.problem(&path, format!("unknown key; {meant}"));
            }
        }
        all_known
    }

    /// Reads a string. As in kperf, an unquoted number or boolean is read as its source text.
    pub(super) fn text(&mut self, path: &str, map: &Mapping, key: &str) -> Option<String> {
        let value = given(map, key)?;
        let path = locate::child(path, key);
        match value {
            Yaml::String(text) => Some(text.clone()),
            Yaml::Number(_) | Yaml::Bool(_) => {
                let written = self.document.plain_text(&path).map(str::to_owned);
                written.or_else(|| {
                    serde_yaml::to_string(value)
                        .ok()
                        .map(|text| text.trim().to_owned())
                })
            }
            other => {
                self.problem(&path, format!("must be a string, not {}", what(other)));
                None
            }
        }
    }

    pub(super) fn whole(&mut self, path: &str, map: &Mapping, key: &str) -> Option<i64> {
        let value = given(map, key)?;
        let path = locate::child(path, key);
        let whole = match value {
            Yaml::Number(number) => number.as_i64().or_else(|| {
                // 1e3 is an integer too. Floats are not exact beyond 2^53.
                let float = number.as_f64()?;
                (float.fract() == 0.0 && float.abs() < 9_007_199_254_740_992.0)
                    .then_some(float as i64)
            }),
            _ => None,
        };
        if whole.is_none() {
            self.problem(&path, format!("must be an integer, not {}", what(value)));
        }
        whole
    }

    pub(super) fn number(&mut self, path: &str, map: &Mapping, key: &str) -> Option<f64> {
        let value = given(map, key)?;
        let number = match value {
            Yaml::Number(number) => number.as_f64().filter(|number| number.is_finite()),
            _ => None,
        };
        if number.is_none() {
            self.problem(
                &locate::child(path, key),
                format!("must be a finite number, not {}", what(value)),
            );
        }
        number
    }

    pub(super) fn boolean(&mut self, path: &str, map: &Mapping, key: &str) -> Option<bool> {
        let value = given(map, key)?;
        let path = locate::child(path, key);
        // kperf reads YAML 1.1, in which these words are booleans too.
        let words = self.document.plain_text(&path).map(str::to_ascii_lowercase);
        match (value, words.as_deref()) {
            (Yaml::Bool(value), _) => Some(*value),
            (Yaml::String(_), Some("yes" | "on" | "y")) => Some(true),
            (Yaml::String(_), Some("no" | "off" | "n")) => Some(false),
            _ => {
                self.problem(&path, format!("must be true or false, not {}", what(value)));
                None
            }
        }
    }
}

/// Returns the value of `key`, treating null as missing.
pub(super) fn given<'a>(map: &'a Mapping, key: &str) -> Option<&'a Yaml> {
    map.get(key).filter(|value| !value.is_null())
}

/// Returns `None` unless the value is a list of strings.
pub(super) fn as_texts(value: &Yaml) -> Option<Vec<String>> {
    let items = value.as_sequence()?.iter();
    items.map(|item| item.as_str().map(str::to_owned)).collect()
}

fn what(value: &Yaml) -> String {
    match value {
        Yaml::Null => "null".into(),
        Yaml::Bool(value) => value.to_string(),
        Yaml::Number(number) => number.to_string(),
        Yaml::String(text) => format!("the string {:?}", text.chars().take(40).collect::<String>()),
        Yaml::Sequence(_) => "a list".into(),
        Yaml::Mapping(_) => "a mapping".into(),
        Yaml::Tagged(tagged) => format!("a value tagged {}", tagged.tag),
    }
}
