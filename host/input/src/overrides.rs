//! Values that override those of a file: `--set`, `--variables`, and the flags that stand for a key.
//!
//! The *text* of a scalar is its spelling, such as `1.30`, and its parsed value is the number 1.3. An override keeps both
//! until the type of its field is known.

mod likely_mistakes;
pub mod load_flags;

use std::{collections::BTreeSet, path::PathBuf};

use anyhow::{Context as _, bail, ensure};
use kperf_text::flag;
use kperf_variables::{Variables, into_parsed, referenced_value, to_text, with_text, written_text};
use serde_json::{Map, Value};
use yaml::Rules;

use super::{
    document::{Document, Problem, ProfileError, source_map::key_path},
    duration::parse_duration,
    field_types,
    profile::CountOrAuto,
    settings::{Origin, Settings},
    units::{parse_percent, parse_rate},
    variables::check_growth,
};

/// `--set` and `--variables` as written. The format of the run's file determines how the variable files are parsed.
#[derive(Clone, Debug, Default)]
pub struct Parameters {
    pub sets: Overrides,
    pub variable_files: Vec<PathBuf>,
    /// The variables that the files of `--observe` declare.
    pub observe_variables: BTreeSet<String>,
    /// `--lenient`
    pub is_lenient: bool,
}

impl Parameters {
    /// Returns the overrides for a file with the common key `variables`.
    pub fn to_overrides(&self) -> anyhow::Result<Overrides> {
        let variables = Overrides::read(&self.variable_files, Rules::Core)?
            .0
            .into_iter()
            .map(|item| item.below("variables"));
        let mut overrides = Vec::from_iter(variables.chain(self.sets.0.iter().cloned()));
        for item in &mut overrides {
            item.is_declared_elsewhere = self.observe_variables.contains(&item.name());
            item.is_optional = self.is_lenient || item.origin.is_shared();
        }
        Ok(Overrides(overrides))
    }

    /// Like [`Self::to_overrides`], for checks that follow it, and so have no errors to report.
    pub fn reread(&self) -> Vec<Override> {
        self.to_overrides().unwrap_or_default().0
    }

    /// Returns the warnings about the values in the files of `--variables`.
    pub fn variable_warnings(&self) -> Vec<Problem> {
        (self.variable_files.iter())
            .filter_map(|path| Document::read_with_rules(path, Rules::Core).ok())
            .flat_map(|document| document.variable_warnings(""))
            .collect()
    }

    /// Returns the further warnings for the templates of another tool, which reads the files with `rules`.
    pub fn changed_digit_warnings(&self, rules: Rules) -> Vec<Problem> {
        (self.variable_files.iter())
            .filter_map(|path| Document::read_with_rules(path, rules).ok())
            .flat_map(|document| document.changed_digit_warnings())
            .collect()
    }
}

/// Later overrides take precedence.
#[derive(Clone, Debug, Default)]
pub struct Overrides(pub Vec<Override>);

#[derive(Clone, Debug, PartialEq)]
pub struct Override {
    /// Never empty.
    pub path: Vec<String>,
    value: OverrideValue,
    pub origin: Origin,
    /// The prefix of error messages, such as the flag with its value.
    pub location: String,
    /// Whether the override sets a variable of another file of the run.
    pub(super) is_declared_elsewhere: bool,
    /// Whether a variable that the file does not know is only a warning.
    pub(super) is_optional: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum OverrideValue {
    /// As typed. The type depends on the declaration of the key.
    Text(String),
    /// May have the text of a scalar too; see [`with_text`].
    Json(Value),
    /// Items or entries to add to a list or mapping.
    Addition(Value),
    /// Refers to variables, whose values depend on the variant of an experiment.
    Template(Value),
}

/// Removes the prefix `variables.` from a path.
pub fn unqualified(path: &str) -> &str {
    path.strip_prefix("variables.").unwrap_or(path)
}

impl Override {
    /// Parses `a.b=VALUE`, the value of `--set`.
    pub fn parse(setting: &str) -> anyhow::Result<Self> {
        let (path, text) = setting.split_once('=').context("expected KEY=VALUE")?;
        ensure!(
            !path.split('.').any(str::is_empty),
            "the setting has an empty key"
        );
        Ok(Self::typed(path, text.to_owned(), Origin::Set).at(flag("--set", setting)))
    }

    /// The declaration of the key determines the type of `text`.
    pub fn typed(path: &str, text: String, origin: Origin) -> Self {
        Self {
            value: OverrideValue::Text(text),
            ..Self::new(path, Value::Null, origin)
        }
    }

    /// Dots separate the keys of `path`.
    pub fn new(path: &str, value: impl Into<Value>, origin: Origin) -> Self {
        Self {
            path: path.split('.').map(str::to_owned).collect(),
            value: OverrideValue::Json(value.into()),
            location: origin.to_string(),
            origin,
            is_declared_elsewhere: false,
            is_optional: false,
        }
    }

    #[must_use]
    pub fn at(mut self, location: impl Into<String>) -> Self {
        self.location = location.into();
        self
    }

    /// Returns an override of the same origin with another path and value.
    #[must_use]
    pub fn with_value(&self, path: &str, value: impl Into<Value>) -> Self {
        Self::new(path, value, self.origin.clone()).at(&self.location)
    }

    /// Extends a list or mapping instead of replacing it.
    pub fn addition(path: &str, value: impl Into<Value>, origin: Origin) -> Self {
        Self {
            value: OverrideValue::Addition(value.into()),
            ..Self::new(path, Value::Null, origin)
        }
    }

    pub fn template(path: &str, value: Value) -> Self {
        Self {
            value: OverrideValue::Template(value),
            ..Self::new(path, Value::Null, Origin::Experiment)
        }
    }

    pub fn is_template(&self) -> bool {
        matches!(self.value, OverrideValue::Template(_))
    }

    /// Substitutes the variables of a template.
    pub fn render(&mut self, values: &Map<String, Value>) -> anyhow::Result<()> {
        if let OverrideValue::Template(template) = &self.value {
            check_growth(template, values).map_err(anyhow::Error::msg)?;
            let referenced = template
                .as_str()
                .and_then(|text| referenced_value(text, values));
            let substitute = || Variables::declared(values.clone()).substitute_declared(template);
            self.value = match referenced.cloned().unwrap_or_else(substitute) {
                value if value.is_string() || written_text(&value).is_some() => {
                    OverrideValue::Json(value)
                }
                value => OverrideValue::Text(value.to_string()),
            };
        }
        Ok(())
    }

    /// The top-level key.
    pub fn key(&self) -> &str {
        self.path.first().map_or("", String::as_str)
    }

    /// The path with dots. A variable has the same name with and without the prefix `variables.`.
    pub fn name(&self) -> String {
        unqualified(&self.path.join(".")).to_owned()
    }

    pub fn text(&self) -> String {
        match &self.value {
            OverrideValue::Text(text) => text.clone(),
            OverrideValue::Json(value)
            | OverrideValue::Addition(value)
            | OverrideValue::Template(value) => to_text(value.clone()),
        }
    }

    /// The text of a scalar, unless quotes have made it a string.
    pub fn unquoted_text(&self) -> Option<&str> {
        match &self.value {
            OverrideValue::Text(text) => {
                Some(text.as_str()).filter(|text| !text.starts_with(['"', '[', '{']))
            }
            OverrideValue::Json(value) => written_text(value),
            OverrideValue::Addition(_) | OverrideValue::Template(_) => None,
        }
    }

    /// Adds the typed text to `parsed`, the result of [`Self::value`].
    pub fn keep_text(&self, parsed: Value) -> Value {
        match self.unquoted_text() {
            Some("null") if self.origin.is_varied() => kperf_variables::null_with_text(),
            Some(text) => with_text(parsed, text),
            None => parsed,
        }
    }

    /// Moves the override below the key path `prefix`.
    #[must_use]
    pub fn below(mut self, prefix: &str) -> Self {
        self.path.splice(..0, prefix.split('.').map(str::to_owned));
        self
    }

    /// Splits a `--set` with several assignments, as kube-burner accepts: `global.gc=false,jobs.0.qps=5`.
    pub fn split_assignments(self) -> Vec<Self> {
        let OverrideValue::Text(text) = &self.value else {
            return vec![self];
        };
        let is_plain = |key: &String| {
            key.chars()
                .all(|c| c.is_ascii_alphanumeric() || "_-".contains(c))
        };
        let is_nested = |part: &Self| part.path.len() > 1 && part.path.iter().all(is_plain);
        let parts: Option<Vec<Self>> = format!("{}={text}", self.path.join("."))
            .split(',')
            .map(|part| Self::parse(part).ok().filter(is_nested))
            .collect();
        parts.unwrap_or_else(|| vec![self])
    }

    /// Returns the value for a configuration. Unquoted text gets the type of its field, if that type is known.
    pub fn value(&self, config: &Value, schema: &Value) -> Value {
        let parsed = match &self.value {
            OverrideValue::Text(text) => self.parse_text(text, config, schema),
            // A number such as `1.30` from a file would lose its digits.
            OverrideValue::Json(value)
                if written_text(value).is_some()
                    && into_parsed(value.clone()).is_f64()
                    && self.replaced_text(config, schema).is_some() =>
            {
                self.text().into()
            }
            OverrideValue::Json(value)
            | OverrideValue::Addition(value)
            | OverrideValue::Template(value) => into_parsed(value.clone()),
        };
        let path = Vec::from_iter(self.path.iter().map(String::as_str));
        // A check compares strings with the text, and other values with the parsed value.
        if let [.., "requests", _, "steps", _, "check", _, condition] = path[..]
            && condition != "exists"
        {
            return self.keep_text(parsed);
        }
        let field = self
            .unquoted_text()
            .and_then(|_| field_types::find(schema, config, &self.path));
        field
            .and_then(|field| field.convert(&self.keep_text(parsed.clone())))
            .unwrap_or(parsed)
    }

    /// Returns the string that this override replaces, if `schema` has no declaration and the string is no quantity.
    fn replaced_text<'a>(&self, config: &'a Value, schema: &Value) -> Option<&'a str> {
        let current = field_types::value_at(config, &self.path);
        let is_undeclared = field_types::declared_types(schema, &self.path).is_empty();
        (current?.as_str()).filter(|text| is_undeclared && is_plain_text(text))
    }

    /// Parses text as JSON if possible. Digits that replace a string are a string.
    fn parse_text(&self, text: &str, config: &Value, schema: &Value) -> Value {
        let replaced = self.replaced_text(config, schema);
        match serde_json::from_str(text) {
            // An empty string is also the placeholder of a required count.
            Ok(number @ Value::Number(_)) if replaced == Some("") && number.is_u64() => number,
            Ok(Value::Number(_)) if replaced.is_some() => text.into(),
            parsed => parsed.unwrap_or_else(|_| text.into()),
        }
    }

    /// If the top-level key has an alias, uses the spelling that `config` has.
    fn respell(&self, config: &Value, schema: &Value) -> Self {
        let mut item = self.clone();
        let other = key_aliases(schema)
            .flat_map(|(alias, key)| [(alias, key), (key, alias)])
            .find(|(typed, other)| *typed == self.key() && !config[other].is_null());
        if let Some((key, (_, other))) = item.path.first_mut().zip(other) {
            other.clone_into(key);
        }
        item
    }

    /// Writes `value` at the path of this override, or adds it to the value there, and records the change.
    fn assign(
        &self,
        config: &mut Value,
        value: Value,
        settings: &mut Settings,
    ) -> anyhow::Result<()> {
        // Find the value at the path, and create missing mappings on the way.
        let mut current = config;
        let mut parent = "the configuration".to_owned();
        for key in &self.path {
            if current.is_null() {
                *current = Map::new().into();
            }
            if let Some((list, index)) =
                split_index(key).filter(|(list, _)| current[list].is_array())
            {
                bail!("write the index of a list after a dot: `{list}.{index}` instead of `{key}`");
            }
            current = match (current, key.parse::<usize>()) {
                (Value::Object(entries), _) => entries.entry(key).or_insert(Value::Null),
                (Value::Array(items), Ok(index)) => items
                    .get_mut(index)
                    .with_context(|| format!("{parent} has no item `{index}`"))?,
                _ => bail!(
                    "cannot set `{}`: {parent} is not a mapping",
                    self.path.join(".")
                ),
            };
            parent = format!("`{key}`");
        }
        let is_addition = matches!(self.value, OverrideValue::Addition(_)) && !current.is_null();
        let mut record = |path, value: &Value, replaced| {
            settings.record(self.origin.clone(), path, value.clone(), replaced);
        };
        match (current, value) {
            (current, value) if !is_addition => {
                record(self.path.clone(), &value, current.take());
                *current = value;
            }
            (Value::Array(items), Value::Array(added)) => items.extend(added),
            (Value::Object(entries), Value::Object(added)) => {
                for (key, value) in added {
                    let replaced = entries.insert(key.clone(), value.clone());
                    record(
                        [&self.path[..], &[key]].concat(),
                        &value,
                        replaced.unwrap_or_default(),
                    );
                }
            }
            // Validation reports the configured value, which has the wrong type.
            _ => {}
        }
        Ok(())
    }
}

impl Overrides {
    /// Parses the values of `--set`.
    pub fn parse(settings: &[String]) -> anyhow::Result<Self> {
        let parse =
            |setting: &String| Override::parse(setting).with_context(|| flag("--set", setting));
        settings
            .iter()
            .map(parse)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Reads the files of `--variables`.
    pub fn read(files: &[PathBuf], rules: Rules) -> anyhow::Result<Self> {
        let mut overrides = Vec::new();
        for path in files {
            let location = flag("--variables", path.display());
            let document = Document::read_with_rules(path, rules)?;
            let mut content = document.to_json().map_err(ProfileError::from)?;
            if rules == Rules::Kubernetes {
                yaml::numbers_to_floats(&mut content);
            }
            let variables = match content {
                Value::Null => continue,
                Value::Object(variables) => variables,
                _ => bail!("{location}: expected a mapping of `NAME: value` entries"),
            };
            for (name, value) in variables {
                let value = document.keep_text(&key_path("", &name), value);
                overrides.push(Override::new(&name, value, Origin::VariableFile).at(&location));
            }
        }
        Ok(Self(overrides))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Applies the overrides to a mapping. `schema` is null if there is none.
    pub fn apply(&self, config: Value, schema: &Value) -> anyhow::Result<Value> {
        self.apply_and_record(config, schema, &mut Settings::default())
    }

    /// Like [`Self::apply`], for the configuration of a run.
    pub fn apply_and_record(
        &self,
        mut config: Value,
        schema: &Value,
        settings: &mut Settings,
    ) -> anyhow::Result<Value> {
        // An empty file is an empty configuration.
        if config.is_null() {
            config = Map::new().into();
        }
        // An earlier override does not declare a type.
        let values: Vec<Value> = self
            .0
            .iter()
            .map(|item| item.value(&config, schema))
            .collect();
        for (item, value) in self.0.iter().zip(values) {
            item.respell(&config, schema)
                .assign(&mut config, value, settings)
                .with_context(|| item.location.clone())?;
        }
        Ok(config)
    }
}

/// Returns each top-level key of a schema that is an alias, with the key that it stands for.
pub fn key_aliases(schema: &Value) -> impl Iterator<Item = (&str, &str)> {
    let properties = schema["properties"].as_object().into_iter().flatten();
    properties
        .filter_map(|(alias, property)| Some((alias.as_str(), property["x-alias-of"].as_str()?)))
}

/// Splits Helm's `containers[0]`.
fn split_index(key: &str) -> Option<(&str, usize)> {
    let (list, index) = key.strip_suffix(']')?.split_once('[')?;
    Some((list, index.parse().ok()?))
}

/// Returns false for a string that stands for a number: `20s`, `600/m`, `5%`, `auto` or `$rate`.
fn is_plain_text(text: &str) -> bool {
    let is_amount =
        parse_duration(text).is_ok() || parse_rate(text).is_ok() || parse_percent(text).is_ok();
    let has_unit = is_amount && text.parse::<f64>().is_err();
    !has_unit && text != CountOrAuto::AUTO && !text.starts_with('$')
}

#[cfg(test)]
mod tests;
