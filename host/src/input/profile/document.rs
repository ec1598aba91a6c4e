//! Parses YAML and records the source position of each value.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::de::DeserializeOwned;
use serde_json::{Map, Number, Value};
use serde_yaml::Value as Yaml;
use yaml::Malformed;

use super::{
    locate::{self, Located, Node, Position, Twice},
    problem::{Problem, ProfileError},
};

/// Parsed YAML values and their source positions.
#[derive(Clone, Debug)]
pub(super) struct Document {
    pub(super) file: PathBuf,
    pub(super) value: Yaml,
    pub(super) warnings: Vec<Problem>,
    root: Option<Arc<Node>>,
}

impl Document {
    /// With `lenient`, the last of duplicate keys wins, as in kperf.
    pub(super) fn parse(text: &str, file: &Path, lenient: bool) -> Result<Self, ProfileError> {
        let in_file = |problem: Problem| Problem {
            file: Some(file.to_owned()),
            ..problem
        };
        let (value, located) = read_merged(text, lenient).map_err(in_file)?;
        let warnings = located.twice.iter();
        let warnings = warnings.map(|twice| in_file(given_twice(twice, "the last value is used")));
        Ok(Self {
            file: file.to_owned(),
            value,
            warnings: warnings.collect(),
            root: located.root,
        })
    }

    /// Returns the value of `key` as a document. Positions still refer to the whole file.
    pub(super) fn below(&self, key: &str) -> Option<Self> {
        Some(Self {
            file: self.file.clone(),
            value: self.value.get(key)?.clone(),
            warnings: Vec::new(),
            root: self.root.as_ref().and_then(|root| root.child(key)),
        })
    }

    pub(super) fn position(&self, path: &str) -> Option<Position> {
        self.root.as_ref()?.find(path).map(|found| found.0)
    }

    pub(super) fn is_list(&self, path: &str) -> bool {
        self.root
            .as_ref()
            .and_then(|root| root.find(path))
            .is_some_and(|(_, node)| node.is_list())
    }

    /// The source text of an unquoted scalar.
    pub(super) fn plain_text(&self, path: &str) -> Option<&str> {
        self.root.as_ref()?.find(path)?.1.plain_text()
    }

    /// Creates a problem at `path`. If the path does not exist, the position is that of its nearest existing ancestor.
    pub(super) fn problem(&self, path: &str, message: impl Into<String>) -> Problem {
        let mut nearest = Some(path);
        let mut position = None;
        while let Some(at) = nearest {
            position = self.position(at);
            if position.is_some() {
                break;
            }
            nearest = locate::parent(at);
        }
        Problem {
            file: Some(self.file.clone()),
            position,
            path: path.to_owned(),
            message: message.into(),
        }
    }
}

/// Finds the position of each value. Call this before parsing any user input: it rejects deep nesting and exponential
/// alias expansion, which would exhaust time or memory in the parser.
fn located(text: &str) -> Result<Located, Problem> {
    locate::locate(text).map_err(|refused| {
        let odd_blank = yaml::odd_blank(text, refused.at.0);
        malformed(odd_blank.unwrap_or(Malformed {
            at: Some(refused.at),
            why: refused.why,
        }))
    })
}

/// Parses YAML with source positions, and applies merge keys (`<<`).
fn read_merged(text: &str, lenient: bool) -> Result<(Yaml, Located), Problem> {
    let text = text.trim_start_matches('\u{feff}');
    let located = located(text)?;
    // kperf merges duplicate mappings into a mapping that the user did not write, so reject them even in lenient mode.
    let mut refused = located.twice.iter();
    if let Some(twice) = refused.find(|twice| !lenient || twice.are_maps) {
        return Err(given_twice(twice, "remove one of them"));
    }
    let no_values = |error: serde_yaml::Error| Problem::of_flags("", error.to_string());
    let mut value: Yaml = if located.twice.is_empty() {
        parsed(text)?
    } else {
        // A JSON value keeps the last of duplicate keys; a YAML value would reject them.
        let last: Value = parsed(text)?;
        serde_yaml::to_value(last).map_err(no_values)?
    };
    value.apply_merge().map_err(no_values)?;
    Ok((value, located))
}

fn given_twice(twice: &Twice, so: &str) -> Problem {
    let message = format!(
        "duplicate key, first defined on line {}; {so}",
        twice.first_line
    );
    Problem {
        position: Some(twice.at),
        ..Problem::of_flags(&twice.path, message)
    }
}

/// Deserialises YAML 1.2, in which `0600` and `yes` are strings.
fn parsed<T: DeserializeOwned>(text: &str) -> Result<T, Problem> {
    let error = match serde_yaml::from_str(text) {
        Ok(value) => return Ok(value),
        Err(error) => error,
    };
    // JSON escapes characters beyond U+FFFF as surrogate pairs; Python writes emoji that way.
    if let Ok(value) = serde_json::from_str(text) {
        return Ok(value);
    }
    let said = error.to_string();
    let why = said.rfind(" at line ").and_then(|end| said.get(..end));
    Err(malformed(Malformed {
        at: error.location().map(|at| (at.line(), at.column())),
        why: why.unwrap_or(&said).to_owned(),
    }))
}

/// Parses YAML or JSON.
pub fn from_yaml<T: DeserializeOwned>(text: &str) -> Result<T, ProfileError> {
    let text = text.trim_start_matches('\u{feff}');
    located(text)?;
    Ok(parsed(text)?)
}

/// Parses YAML into a JSON value, for configurations.
pub fn yaml_value(text: &str) -> Result<Value, ProfileError> {
    let (value, _) = read_merged(text, false)?;
    to_json("", &value).map_err(|(path, message)| Problem::of_flags(&path, message).into())
}

/// Converts a YAML value to JSON. On failure, returns the path of the value that JSON cannot represent, and the reason.
pub(super) fn to_json(path: &str, value: &Yaml) -> Result<Value, (String, String)> {
    Ok(match value {
        Yaml::Null => Value::Null,
        Yaml::Bool(value) => Value::Bool(*value),
        Yaml::String(text) => Value::String(text.clone()),
        Yaml::Number(number) => {
            let json = if let Some(value) = number.as_u64() {
                Some(Number::from(value))
            } else if let Some(value) = number.as_i64() {
                Some(Number::from(value))
            } else {
                number.as_f64().and_then(Number::from_f64)
            };
            Value::Number(json.ok_or((path.to_owned(), "must be a finite number".to_owned()))?)
        }
        Yaml::Sequence(items) => Value::Array(
            items
                .iter()
                .enumerate()
                .map(|(index, value)| to_json(&locate::item(path, index), value))
                .collect::<Result<_, _>>()?,
        ),
        Yaml::Mapping(entries) => {
            let mut object = Map::new();
            for (key, value) in entries {
                let Yaml::String(key) = key else {
                    return Err((
                        path.to_owned(),
                        "has a key that is not a string; put the key in quotes".to_owned(),
                    ));
                };
                object.insert(key.clone(), to_json(&locate::child(path, key), value)?);
            }
            Value::Object(object)
        }
        Yaml::Tagged(tagged) => {
            return Err((
                path.to_owned(),
                format!("has the tag {}; tags are not supported", tagged.tag),
            ));
        }
    })
}

fn malformed(text: Malformed) -> Problem {
    Problem {
        position: text.at,
        ..Problem::of_flags("", text.why)
    }
}
