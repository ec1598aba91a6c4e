//! Parses YAML and records the source position of each value.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::de::DeserializeOwned;
use serde_json::{Map, Number, Value};
use serde_yaml::Value as Yaml;
use yaml::YamlError;

use super::{
    diagnostic::{Problem, ProfileError},
    source_map::{self, DuplicateKey, Node, Position, SourceMap},
    unquoted_variables,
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
        let (value, positions) = parse_and_merge(text, lenient).map_err(in_file)?;
        let warnings = positions
            .duplicates
            .iter()
            .map(|duplicate| in_file(duplicate_key_problem(duplicate, "the last value is used")));
        Ok(Self {
            file: file.to_owned(),
            value,
            warnings: warnings.collect(),
            root: positions.root,
        })
    }

    /// Returns the value of `key` as a document. Positions still refer to the whole file.
    pub(super) fn subdocument(&self, key: &str) -> Option<Self> {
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
        while let Some(ancestor) = nearest {
            position = self.position(ancestor);
            if position.is_some() {
                break;
            }
            nearest = source_map::parent_path(ancestor);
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
fn scan_positions(text: &str) -> Result<SourceMap, Problem> {
    source_map::scan(text).map_err(|error| {
        let odd_blank = yaml::find_invalid_whitespace(text, error.position.0);
        let hint = unquoted_variables::explain_syntax_error(text, error.position);
        syntax_problem(odd_blank.unwrap_or(YamlError {
            position: Some(error.position),
            message: hint.map_or(error.reason, str::to_owned),
        }))
    })
}

/// Parses YAML with source positions, and applies merge keys (`<<`).
fn parse_and_merge(text: &str, lenient: bool) -> Result<(Yaml, SourceMap), Problem> {
    let text = text.trim_start_matches('\u{feff}');
    let positions = scan_positions(text)?;
    // kperf merges duplicate mappings into a mapping that the user did not write, so reject them even in lenient mode.
    let mut duplicates = positions.duplicates.iter();
    if let Some(duplicate) = duplicates.find(|duplicate| !lenient || duplicate.are_maps) {
        return Err(duplicate_key_problem(duplicate, "remove one of them"));
    }
    let to_problem = |error: serde_yaml::Error| Problem::without_file("", error.to_string());
    let mut value: Yaml = if positions.duplicates.is_empty() {
        deserialize(text)?
    } else {
        // A JSON value keeps the last of duplicate keys; a YAML value would reject them.
        let last: Value = deserialize(text)?;
        serde_yaml::to_value(last).map_err(to_problem)?
    };
    value.apply_merge().map_err(to_problem)?;
    if let Some(path) = unquoted_variables::find_split_call("", &value) {
        let found = positions.root.as_ref().and_then(|root| root.find(&path));
        return Err(Problem {
            position: found.map(|(position, _)| position),
            ..Problem::without_file(&path, unquoted_variables::SPLIT_CALL)
        });
    }
    Ok((value, positions))
}

fn duplicate_key_problem(duplicate: &DuplicateKey, hint: &str) -> Problem {
    let message = format!(
        "duplicate key, first defined on line {}; {hint}",
        duplicate.first_line
    );
    Problem {
        position: Some(duplicate.position),
        ..Problem::without_file(&duplicate.path, message)
    }
}

/// Deserialises YAML 1.2, in which `0600` and `yes` are strings.
fn deserialize<T: DeserializeOwned>(text: &str) -> Result<T, Problem> {
    let error = match serde_yaml::from_str(text) {
        Ok(value) => return Ok(value),
        Err(error) => error,
    };
    // JSON escapes characters beyond U+FFFF as surrogate pairs; Python writes emoji that way.
    if let Ok(value) = serde_json::from_str(text) {
        return Ok(value);
    }
    let message = error.to_string();
    let reason = message
        .rfind(" at line ")
        .and_then(|end| message.get(..end));
    Err(syntax_problem(YamlError {
        position: error
            .location()
            .map(|location| (location.line(), location.column())),
        message: reason.unwrap_or(&message).to_owned(),
    }))
}

/// Parses YAML or JSON.
pub fn from_yaml<T: DeserializeOwned>(text: &str) -> Result<T, ProfileError> {
    let text = text.trim_start_matches('\u{feff}');
    scan_positions(text)?;
    Ok(deserialize(text)?)
}

/// Parses YAML into a JSON value, for configurations.
pub fn yaml_to_json(text: &str) -> Result<Value, ProfileError> {
    let (value, _) = parse_and_merge(text, false)?;
    to_json("", &value).map_err(|(path, message)| Problem::without_file(&path, message).into())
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
                .map(|(index, value)| to_json(&source_map::item_path(path, index), value))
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
                object.insert(
                    key.clone(),
                    to_json(&source_map::key_path(path, key), value)?,
                );
            }
            Value::Object(object)
        }
        Yaml::Tagged(tagged) => {
            return Err((
                path.to_owned(),
                format!("has the YAML tag {}; tags are not supported", tagged.tag),
            ));
        }
    })
}

fn syntax_problem(error: YamlError) -> Problem {
    Problem {
        position: error.position,
        ..Problem::without_file("", error.message)
    }
}
