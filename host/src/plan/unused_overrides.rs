//! Reports the values of `--set`, of `--variables` and of an experiment that do not reach the run.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use kperf_text::file::{self, Kind};
use kperf_variables::used_in;
use serde_json::{Map, Value};

use super::{Resolver, RunRequest, Warning, generator_config};
use crate::{
    input::{format_detection::has_top_level_key, overrides::Override, profile::Profile},
    plugins::opened_files,
};

/// An input file before its variables are substituted. Empty if the file declares none.
struct WrittenFile {
    content: Value,
    variables: Map<String, Value>,
}

impl WrittenFile {
    fn read(path: Option<&Path>) -> Self {
        // A pipe cannot be read again.
        let content = path
            .filter(|path| path.is_file() && has_top_level_key(path, "variables"))
            .and_then(|path| generator_config::read_file(path).ok())
            .unwrap_or_default();
        Self {
            variables: content["variables"]
                .as_object()
                .cloned()
                .unwrap_or_default(),
            content,
        }
    }

    /// Returns the name of the declared variable that an override sets.
    fn variable<'a>(&self, item: &'a Override) -> Option<&'a str> {
        let name = item.path.get(usize::from(item.key() == "variables"))?;
        self.variables.contains_key(name).then_some(name.as_str())
    }

    /// Returns the content without the values that the overrides replace.
    fn remaining_content(&self, overrides: &[Override]) -> Value {
        let mut content = self.content.clone();
        for item in overrides {
            let parent = self.variable(item).map_or("", |_| "/variables");
            let pointer = format!("{parent}/{}", item.name().replace('.', "/"));
            if let Some(value) = content.pointer_mut(&pointer) {
                *value = Value::Null;
            }
        }
        content
    }

    /// Returns the variables to which the value of a key refers, directly or through other variables.
    fn variables_of(&self, key: &str) -> BTreeSet<String> {
        let pointer = format!("/{}", key.replace('.', "/"));
        let mut pending = Vec::from_iter(self.content.pointer(&pointer));
        let mut names = BTreeSet::new();
        while let Some(value) = pending.pop() {
            let text = value.to_string();
            for name in used_in(&text, &self.variables) {
                if names.insert(name.to_owned()) {
                    pending.extend(self.variables.get(name));
                }
            }
        }
        names
    }

    /// Returns a warning for each override that sets `key`, to which `winner` gives another value.
    fn hidden<'a>(
        &self,
        overrides: impl IntoIterator<Item = &'a Override>,
        key: &str,
        winner: &str,
    ) -> Vec<Warning> {
        let variables = self.variables_of(key);
        let sets_key = |item: &&Override| match self.variable(item) {
            Some(name) => variables.contains(name),
            None => key == item.name() || is_below(key, item),
        };
        let warning = |item: &Override| Warning::Hidden {
            name: item.name(),
            origin: item.source().to_owned(),
            key: key.to_owned(),
            winner: winner.to_owned(),
        };
        overrides
            .into_iter()
            .filter(sets_key)
            .map(warning)
            .collect()
    }
}

fn is_below(key: &str, item: &Override) -> bool {
    key.starts_with(&format!("{}.", item.name()))
}

impl Resolver<'_> {
    /// Each of `keys` comes with the flag that gives it another value.
    pub(super) fn warn_about_hidden_keys(&mut self, file: Option<&Path>, keys: &[(String, &str)]) {
        let overrides = self.request.parameters.reread();
        if overrides.is_empty() || keys.is_empty() {
            return;
        }
        let written = WrittenFile::read(file);
        for (key, winner) in keys {
            for warning in written.hidden(&overrides, key, winner) {
                (self.warn)(warning);
            }
        }
    }

    pub(super) fn warn_about_load_flags(&mut self, profile: &Profile) {
        let request = self.request;
        self.warn_about_hidden_keys(request.input.file(), &profile.keys_replaced_by_flags());
    }

    /// Some flags stand for a key of a plugin's configuration, and follow the values of `--set`.
    pub(super) fn warn_about_key_flags(&mut self, file: Option<&Path>, load_flags: &[Override]) {
        let given = self.request.parameters.reread();
        let overrides: Vec<&Override> = given.iter().chain(load_flags).collect();
        if overrides.len() < 2 {
            return;
        }
        let written = WrittenFile::read(file);
        for (index, winner) in overrides.iter().enumerate() {
            let key = winner.name();
            // `--set` is meant to override `--variables`.
            let is_load_flag = index >= given.len();
            let earlier = overrides.iter().take(index).copied().filter(|item| {
                item.source() != winner.source()
                    && (is_load_flag || item.source() != "--variables")
                    && item.text() != winner.text()
                    && !is_below(&key, item)
            });
            for warning in written.hidden(earlier, &key, winner.source()) {
                (self.warn)(warning);
            }
        }
    }
}

/// Returns a warning for each variable that `--set` or `--variables` sets and no file uses. Call this after the run's
/// files were opened.
pub(super) fn unused_variables(request: &RunRequest, path: Option<&Path>) -> Vec<String> {
    let overrides = request.parameters.reread();
    // The commands of an experiment get the variables in their environment.
    if overrides.is_empty() || request.is_in_experiment {
        return Vec::new();
    }
    let written = WrittenFile::read(path);
    let mut unused: BTreeMap<&str, &str> = overrides
        .iter()
        .filter_map(|item| Some((written.variable(item)?, item.source())))
        .collect();
    // A benchmark opens the files of its loads only when it runs, and a plugin's key may have the name of a variable.
    let opens_files_later =
        written.content.get("version").is_none() && has_key(&written.content, "file");
    unused.retain(|name, _| !opens_files_later && written.content.get(*name).is_none());
    let mut texts = [written.remaining_content(&overrides).to_string()]
        .into_iter()
        .chain(overrides.iter().map(Override::text))
        .chain(
            opened_files::paths()
                .into_iter()
                .filter(|path| path.is_file())
                .filter_map(|path| file::read(&path, Kind::CONFIGURATION).ok()),
        );
    while !unused.is_empty()
        && let Some(text) = texts.next()
    {
        let used = used_in(&text, &written.variables);
        unused.retain(|name, _| !used.contains(*name));
    }
    let content = written.content.to_string();
    let used_as_written = used_in(&content, &written.variables);
    let warning = |(name, source): (&str, &str)| {
        let reason = match used_as_written.contains(name) {
            true => format!("every value that uses `${name}` is overridden"),
            false => format!("no file of the run uses `${name}`"),
        };
        match source {
            "--variables" => format!("`{name}` of --variables has no effect: {reason}"),
            _ => format!("--set {name} has no effect: {reason}"),
        }
    };
    unused.into_iter().map(warning).collect()
}

fn has_key(value: &Value, key: &str) -> bool {
    match value {
        Value::Object(entries) => {
            entries.contains_key(key) || entries.values().any(|value| has_key(value, key))
        }
        Value::Array(items) => items.iter().any(|value| has_key(value, key)),
        _ => false,
    }
}
