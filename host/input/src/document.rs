//! Parses YAML and records the source position of each value.
//!
//! Parsing can lose the *source text* of an unquoted scalar: `1.30` becomes the number 1.3, which is written as `1.3`.
//! That is wrong for a version or a label value, so the parsers keep the text where they can. Elsewhere, warnings report the
//! *changed digits*.
//!
//! | input | parser | keeps the source text |
//! | --- | --- | --- |
//! | a profile, or another file with requests | `Document::parse`, `yaml_to_json` | in requests and awaited values |
//! | the configuration of the `request` generator | `request_to_json` | in that request |
//! | the configuration of another plugin | `Document::parse_plain`, `config_to_json` | no |
//! | the file of another tool | `Document::read_with_rules` | no |
//! | text for a Rust type | `from_yaml` | as the type determines |

mod diagnostic;
mod field_reader;
mod inline_manifests;
mod request_scalars;
pub(super) mod source_map;
mod unquoted_variables;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Context as _;
use kperf_process::terminal::did_you_mean::closest_match;
use kperf_text::file::{self, Kind};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use yaml::{Content, DuplicateKey, Entry, Node, Position, Rules, ScalarValue, YamlError};

pub use self::diagnostic::{KeyError, Problem, ProfileError};
pub(super) use self::field_reader::{FieldReader, get_non_null};
use crate::yaml_value::{NonFinite, Yaml};

/// Parsed YAML values and their source positions.
#[derive(Clone, Debug)]
pub struct Document {
    pub(super) file: PathBuf,
    pub(super) value: Yaml,
    pub(super) warnings: Vec<Problem>,
    /// By variable, a suffix for the problems of the values that refer to the variable.
    pub(super) variable_hints: BTreeMap<String, String>,
    /// True if a plugin has built the text. Its file and its positions then mean nothing to the user, so problems omit them.
    pub(super) is_generated: bool,
    root: Option<Arc<Node>>,
}

impl Document {
    /// Keeps the source text of the scalars in requests. With `lenient`, the last of duplicate keys wins, as in kperf.
    pub(super) fn parse(text: &str, file: &Path, lenient: bool) -> Result<Self, ProfileError> {
        Self::parse_with(text, file, lenient, request_scalars::keep_text)
    }

    /// Like [`Self::parse`], but does not keep the source text in requests. Use it for values that are stored, or in which
    /// the key `requests` may have any meaning.
    pub(super) fn parse_plain(
        text: &str,
        file: &Path,
        lenient: bool,
    ) -> Result<Self, ProfileError> {
        Self::parse_with(text, file, lenient, |_| {})
    }

    fn parse_with(
        text: &str,
        file: &Path,
        lenient: bool,
        keep_source_text: fn(&mut Node),
    ) -> Result<Self, ProfileError> {
        let in_file = |problem: Problem| Problem {
            file: Some(file.to_owned()),
            ..problem
        };
        let (mut root, duplicates) = load(text).map_err(in_file)?;
        let mut warnings = Vec::new();
        for duplicate in &duplicates {
            let problem = |hint| in_file(duplicate_key_problem(duplicate, hint));
            // kperf merges duplicate mappings into a mapping that the user did not write, so reject them even in lenient mode.
            if !lenient || duplicate.are_maps {
                return Err(problem("remove one of them").into());
            }
            warnings.push(problem("the last value is used"));
        }
        if let Some(root) = &mut root {
            inline_manifests::resolve_typed_fields(root);
            keep_names_of_levels(root);
            keep_source_text(root);
        }
        let value = root.as_ref().map(|root| node_to_yaml(root, lenient));
        let document = Self {
            file: file.to_owned(),
            value: value.unwrap_or_default(),
            warnings,
            variable_hints: BTreeMap::new(),
            is_generated: false,
            root: root.map(Arc::new),
        };
        if let Some(path) = unquoted_variables::find_split_call("", &document.value) {
            let problem = document.problem(&path, unquoted_variables::SPLIT_CALL);
            return Err(problem.into());
        }
        Ok(document)
    }

    /// Reads the first document of a file by the rules of another tool. Duplicate keys are errors.
    pub(super) fn read_with_rules(path: &Path, rules: Rules) -> anyhow::Result<Self> {
        let text = file::read(path, Kind::CONFIGURATION)?;
        let file_name = || path.display().to_string();
        if let Some(duplicate) = yaml::find_duplicate_key(&text) {
            return Err(duplicate).with_context(file_name);
        }
        let root = Node::parse_first(&text, rules).with_context(file_name)?;
        let value = root.to_json().with_context(file_name)?;
        Ok(Self {
            root: Some(Arc::new(root)),
            ..Self::from_json(&value, path)
        })
    }

    /// Creates a document without source positions.
    pub(super) fn from_json(value: &Value, file: &Path) -> Self {
        Self {
            file: file.to_owned(),
            value: value.into(),
            warnings: Vec::new(),
            variable_hints: BTreeMap::new(),
            is_generated: false,
            root: None,
        }
    }

    /// Returns the value of `key` as a document. Positions still refer to the whole file. `moved_keys` may have been moved
    /// into the value from the top level.
    pub(super) fn subdocument<'a>(
        &self,
        key: &str,
        moved_keys: impl Iterator<Item = &'a str>,
    ) -> Option<Self> {
        let mut root = self.find_node(key).map(|(_, node)| node.clone());
        if let Some(Content::Map(entries)) = root.as_mut().map(|root| &mut root.content) {
            entries.extend(moved_keys.filter_map(|key| self.root.as_ref()?.entry(key).cloned()));
        }
        Some(Self {
            file: self.file.clone(),
            value: self.value.get(key)?.clone(),
            warnings: Vec::new(),
            variable_hints: self.variable_hints.clone(),
            is_generated: self.is_generated,
            root: root.map(Arc::new),
        })
    }

    /// Returns a suffix for an error about the value at `path`, if the value refers to an undefined variable.
    pub fn undefined_variable_hint(&self, path: &str) -> Option<String> {
        let text = source_map::find_value(&self.value, path)?.as_str()?;
        let variables = self.value.get("variables").and_then(Yaml::as_mapping);
        let declared: Vec<&str> = variables
            .into_iter()
            .flatten()
            .filter_map(|(name, _)| name.as_str())
            .collect();
        let name = kperf_variables::used_in(text, &Map::new())
            .into_iter()
            .find(|name| !declared.contains(name))?;
        Some(match closest_match(name, declared) {
            Some(closest) => format!("; undefined variable `{name}`; did you mean `{closest}`?"),
            None => format!("; undefined variable `{name}`; add it to `variables`"),
        })
    }

    pub fn position(&self, path: &str) -> Option<Position> {
        self.find_node(path).map(|(position, _)| position)
    }

    pub(super) fn is_list(&self, path: &str) -> bool {
        source_map::find_value(&self.value, path).is_some_and(Yaml::is_sequence)
    }

    /// The source text of an unquoted scalar, unless its value was replaced.
    pub(super) fn plain_text(&self, path: &str) -> Option<&str> {
        let Content::Scalar(scalar) = &self.find_node(path)?.1.content else {
            return None;
        };
        let value = source_map::find_value(&self.value, path)?;
        let is_unchanged = *value == scalar_to_yaml(&scalar.resolved, &scalar.text);
        (scalar.is_plain && is_unchanged).then_some(&scalar.text)
    }

    /// Returns a warning if the value at `path` is missing in the file, and nothing has replaced it.
    pub(super) fn empty_value_warning(&self, path: &str) -> Option<Problem> {
        let message =
            r#"an empty value is `null`; write "" for an empty string, or `null` to confirm"#;
        // The parser gives a missing value this text.
        (self.plain_text(path) == Some("~")).then(|| self.problem(path, message))
    }

    /// Checks the variables in the mapping at `parent`. Within a text, an empty variable becomes the word `null`.
    pub fn variable_warnings(&self, parent: &str) -> Vec<Problem> {
        let variables = match parent {
            "" => &self.value,
            key => &self.value[key],
        };
        let mut warnings = Vec::new();
        for (name, value) in variables.as_mapping().into_iter().flatten() {
            let path = source_map::key_path(parent, name.as_str().unwrap_or_default());
            warnings.extend(self.empty_value_warning(&path));
            warnings.extend(self.changed_digits(&path, value));
        }
        warnings
    }

    /// Warns about each top-level number whose digits change, for a reader that receives only parsed values. Ignores the
    /// numbers inside lists and mappings, which `changed_digits` checks.
    pub fn changed_digit_warnings(&self) -> Vec<Problem> {
        let message = "the value is parsed as a number, and is written with other digits (1.30 becomes 1.3); \
                       write the shortest form of a number, or put text in quotes";
        let entries = self.value.as_mapping().into_iter().flatten();
        entries
            .filter(|(_, value)| value.is_number())
            .filter_map(|(name, _)| {
                let path = source_map::key_path("", name.as_str()?);
                find_changed_number(self.find_node(&path)?.1).map(|_| self.problem(&path, message))
            })
            .collect()
    }

    /// Warns about the first number inside a list or mapping whose digits change, unless an override has replaced the
    /// container. The message does not quote the value, which may be a secret.
    pub(super) fn changed_digits(&self, path: &str, container: &Yaml) -> Option<Problem> {
        if !container.is_sequence() && !container.is_mapping() {
            return None;
        }
        let (_, node) = self.find_node(path)?;
        let number = find_changed_number(node)?;
        let is_overridden = node_to_yaml(node, false) != *container;
        if is_overridden {
            return None;
        }
        let message = "inside a list or mapping, a number is written with other digits (1.30 becomes 1.3); \
                       write the shortest form of a number, or put text in quotes";
        Some(Problem {
            position: Some(number.position),
            ..self.problem(path, message)
        })
    }

    /// Whether the file has a boolean at `path`, even if an override has replaced it.
    pub(super) fn is_written_as_boolean(&self, path: &str) -> bool {
        self.find_node(path).is_some_and(|(_, node)| {
            matches!(&node.content, Content::Scalar(scalar) if matches!(scalar.resolved, ScalarValue::Bool(_)))
        })
    }

    /// Adds the source text of the scalar at `path`, if there is one, to its `parsed` value.
    pub(super) fn keep_text(&self, path: &str, parsed: Value) -> Value {
        match self.find_node(path).map(|(_, node)| &node.content) {
            Some(Content::Scalar(scalar)) => kperf_variables::with_text(parsed, &scalar.text),
            _ => parsed,
        }
    }

    fn find_node(&self, path: &str) -> Option<(Position, &Node)> {
        source_map::find_node(self.root.as_ref()?, path)
    }

    pub(super) fn to_json(&self) -> Result<Value, Problem> {
        to_json("", &self.value).map_err(|(path, message)| self.problem(&path, message))
    }

    /// Replaces the values. All keys keep their positions, and unchanged scalars keep their source text.
    pub(super) fn update(&mut self, value: &Value) {
        self.value = value.into();
    }

    /// Creates a problem at `path`. If the path does not exist, the position is that of its nearest existing ancestor.
    pub fn problem(&self, path: &str, message: impl Into<String>) -> Problem {
        let mut nearest = Some(path);
        let mut position = None;
        while let Some(ancestor) = nearest {
            position = self.position(ancestor);
            if position.is_some() {
                break;
            }
            nearest = source_map::parent_path(ancestor);
        }
        let mut message = message.into();
        if let Some(Content::Scalar(scalar)) = self.find_node(path).map(|(_, node)| &node.content) {
            let names = kperf_variables::used_in(&scalar.text, &Map::new()).into_iter();
            message.extend(names.filter_map(|name| self.variable_hints.get(name).cloned()));
        }
        Problem {
            file: (!self.is_generated).then(|| self.file.clone()),
            position: position.filter(|_| !self.is_generated),
            path: path.to_owned(),
            message,
        }
    }
}

/// Returns the first number at or below `node` that is written differently after parsing, such as `1.30`.
fn find_changed_number(node: &Node) -> Option<&Node> {
    match &node.content {
        Content::Scalar(scalar) => {
            matches!(&scalar.resolved, ScalarValue::Number(number) if number.to_string() != scalar.text).then_some(node)
        }
        Content::List(items) => items.iter().find_map(find_changed_number),
        Content::Map(entries) => entries.iter().find_map(|entry| find_changed_number(&entry.value)),
    }
}

/// Makes the names of an experiment's named values strings, because they are often versions such as `1.10`.
fn keep_names_of_levels(root: &mut Node) {
    fn entries(node: &mut Node) -> &mut [Entry] {
        match &mut node.content {
            Content::Map(entries) => entries,
            _ => &mut [],
        }
    }
    let vary = ["experiment", "vary"]
        .into_iter()
        .try_fold(root, |node, key| {
            let entry = entries(node).iter_mut().find(|entry| entry.key == key)?;
            Some(&mut entry.value)
        });
    for factor in vary.into_iter().flat_map(entries) {
        for level in entries(&mut factor.value) {
            level.resolved_key = ScalarValue::String;
        }
    }
}

fn load(text: &str) -> Result<(Option<Node>, Vec<DuplicateKey>), Problem> {
    let text = text.trim_start_matches('\u{feff}');
    yaml::parse_document(text).map_err(|mut error| {
        if let Some(position) = error.position
            && let Some(hint) = unquoted_variables::explain_syntax_error(text, position)
        {
            hint.clone_into(&mut error.message);
        }
        syntax_problem(error)
    })
}

/// With `lenient`, every key is a string, as in kperf.
fn node_to_yaml(node: &Node, lenient: bool) -> Yaml {
    let convert = |child| node_to_yaml(child, lenient);
    let value = match &node.content {
        Content::Scalar(scalar) => scalar_to_yaml(&scalar.resolved, &scalar.text),
        Content::List(items) => Yaml::Sequence(items.iter().map(convert).collect()),
        Content::Map(entries) => {
            let entries = entries.iter().map(|entry| {
                let key = match lenient {
                    true => entry.key.as_str().into(),
                    false => scalar_to_yaml(&entry.resolved_key, &entry.key),
                };
                (key, convert(&entry.value))
            });
            Yaml::Mapping(entries.collect())
        }
    };
    match node.local_tag.clone() {
        Some(tag) => Yaml::Tagged(tag, Box::new(value)),
        None => value,
    }
}

fn scalar_to_yaml(resolved: &ScalarValue, text: &str) -> Yaml {
    match resolved {
        ScalarValue::Null => Yaml::Null,
        ScalarValue::Bool(value) => Yaml::Bool(*value),
        ScalarValue::Number(number) => Yaml::Number(number.clone()),
        ScalarValue::NonFinite(number) => Yaml::NonFinite(NonFinite(*number)),
        ScalarValue::String => text.into(),
    }
}

fn duplicate_key_problem(duplicate: &DuplicateKey, hint: &str) -> Problem {
    let line = duplicate.previous_line;
    let message = format!("duplicate key, first defined on line {line}; {hint}");
    let parent = source_map::join_segments(&duplicate.parent);
    Problem {
        position: Some(duplicate.position),
        ..Problem::without_file(&source_map::key_path(&parent, &duplicate.key), message)
    }
}

/// Deserialises YAML or JSON into a type that determines the meaning of empty and unquoted values.
pub fn from_yaml<T: DeserializeOwned>(text: &str) -> Result<T, ProfileError> {
    let (root, duplicates) = load(text)?;
    if let Some(duplicate) = duplicates.first() {
        return Err(duplicate_key_problem(duplicate, "remove one of them").into());
    }
    let root = root.unwrap_or_default();
    serde_path_to_error::deserialize(&root).map_err(|error| {
        let path = error.path().to_string();
        let YamlError { position, message } = error.into_inner();
        let problem = Problem::without_file(path.trim_start_matches('.'), message);
        Problem {
            position,
            ..problem
        }
        .into()
    })
}

/// Parses YAML into a JSON value. The requests of a profile keep the text of their scalars.
pub fn yaml_to_json(text: &str) -> Result<Value, ProfileError> {
    into_json(Document::parse(text, Path::new(""), false))
}

/// Parses the configuration of a plugin into a JSON value.
pub fn config_to_json(text: &str) -> Result<Value, ProfileError> {
    into_json(Document::parse_plain(text, Path::new(""), false))
}

/// Parses the configuration of the `request` generator, which keeps the text of its scalars as in a profile.
pub fn request_to_json(text: &str) -> Result<Value, ProfileError> {
    let keep_text = request_scalars::keep_text_in_request;
    into_json(Document::parse_with(text, Path::new(""), false, keep_text))
}

fn into_json(document: Result<Document, ProfileError>) -> Result<Value, ProfileError> {
    document
        .and_then(|document| Ok(document.to_json()?))
        .map_err(|mut error| {
            for problem in &mut error.problems {
                problem.file = None;
            }
            error
        })
}

/// Converts a YAML value to JSON. On failure, returns the path of the value that JSON cannot represent, and the reason.
pub(super) fn to_json(path: &str, value: &Yaml) -> Result<Value, (String, String)> {
    Ok(match value {
        Yaml::Null => Value::Null,
        Yaml::Bool(value) => Value::Bool(*value),
        Yaml::String(text) => Value::String(text.clone()),
        Yaml::Number(number) => Value::Number(number.clone()),
        Yaml::NonFinite(_) => return Err((path.to_owned(), "must be a finite number".to_owned())),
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
        Yaml::Tagged(tag, _) => {
            return Err((
                path.to_owned(),
                format!("has the YAML tag {tag}; tags are not supported"),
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

#[cfg(test)]
mod tests;
