//! Reports the values of `--set`, of `--variables` and of an experiment that do not reach the run.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use kperf_text::file::{self, Kind};
use kperf_variables::{local_names, used_in};
use serde_json::{Map, Value};

use super::{Resolver, RunRequest, Warning, generator_config};
use crate::{
    input::{
        format_detection::has_top_level_key, overrides::Override, profile::Profile, request_config,
    },
    plugins::{file_access::parent_dir, opened_files},
};

/// An input file before its variables are substituted. Empty if the file declares none.
struct WrittenFile {
    content: Value,
    variables: Map<String, Value>,
    has_literal_manifests: bool,
}

impl WrittenFile {
    fn read(path: Option<&Path>) -> Self {
        let may_have_variables = |path: &&Path| {
            file::can_reread(path) && (!path.is_file() || has_top_level_key(path, "variables"))
        };
        let content = path
            .filter(may_have_variables)
            .and_then(|path| generator_config::read_file(path).ok())
            .unwrap_or_default();
        Self {
            variables: content["variables"]
                .as_object()
                .cloned()
                .unwrap_or_default(),
            content,
            has_literal_manifests: false,
        }
    }

    /// Removes the inline manifests in which nothing is substituted. Returns the files that are used only in that way.
    fn remove_literal_manifests(&mut self, directory: &Path) -> Vec<PathBuf> {
        let text = self.content.to_string();
        let mut files = Vec::new();
        for pointer in ["/setup", "/loadProfile/setup"] {
            let entries = self
                .content
                .pointer_mut(pointer)
                .and_then(Value::as_array_mut);
            for entry in entries.into_iter().flatten() {
                if entry["literal"] != true {
                    continue;
                }
                self.has_literal_manifests = true;
                entry["manifest"] = Value::Null;
                let is_only_use = |file: &&str| text.matches(file).count() == 1;
                let file = entry["file"].as_str().filter(is_only_use);
                files.extend(file.and_then(|file| directory.join(file).canonicalize().ok()));
            }
        }
        files
    }

    /// Returns the name of the declared variable that an override sets.
    fn variable<'a>(&self, item: &'a Override) -> Option<&'a str> {
        let name = item.path.get(usize::from(item.key() == "variables"))?;
        self.variables.contains_key(name).then_some(name.as_str())
    }

    /// Returns the content without the values that the overrides replace, for finding the variables that it uses.
    fn remaining_content(&self, overrides: &[Override]) -> Value {
        let mut content = self.content.clone();
        for item in overrides {
            let parent = self.variable(item).map_or("", |_| "/variables");
            let pointer = format!("{parent}/{}", item.name().replace('.', "/"));
            if let Some(value) = content.pointer_mut(&pointer) {
                *value = Value::Null;
            }
        }
        // A request's own variables and captures take precedence over the variables of the file.
        request_config::for_each("", &mut content, &mut |_, config| {
            let text = config.to_string();
            let mut used = used_in(&text, &self.variables);
            for name in local_names(config) {
                used.remove(name);
            }
            *config = used
                .into_iter()
                .map(|name| format!("${{{name}}}"))
                .collect();
        });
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

/// Returns a warning for each variable that `--set` or `--variables` sets and no file uses, by the variable's name. Call
/// this after the run's files were opened.
pub fn unused_variables(request: &RunRequest, path: Option<&Path>) -> BTreeMap<String, String> {
    let overrides = request.parameters.reread();
    if overrides.is_empty() {
        return BTreeMap::new();
    }
    let mut written = WrittenFile::read(path);
    let directory = path.map(parent_dir);
    let literal_files = written.remove_literal_manifests(&directory.unwrap_or_default());
    // A plugin's key may have the name of a variable.
    let mut unused: BTreeMap<&str, &str> = overrides
        .iter()
        .filter_map(|item| Some((written.variable(item)?, item.source())))
        .filter(|(name, _)| written.content.get(*name).is_none())
        .collect();
    let is_template = |path: &PathBuf| {
        let canonical = path.canonicalize().unwrap_or_default();
        path.is_file() && !literal_files.iter().any(|file| canonical.starts_with(file))
    };
    let mut texts = [written.remaining_content(&overrides).to_string()]
        .into_iter()
        .chain(overrides.iter().map(Override::text))
        .chain(
            opened_files::paths()
                .into_iter()
                .filter(is_template)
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
        let reason = if used_as_written.contains(name) {
            format!("every value that uses `${name}` is overridden")
        } else if written.has_literal_manifests {
            format!("no file of the run uses `${name}` outside `literal` manifests")
        } else {
            format!("no file of the run uses `${name}`")
        };
        let message = match source {
            "--variables" => format!("`{name}` of --variables has no effect: {reason}"),
            _ => format!("--set {name} has no effect: {reason}"),
        };
        (name.to_owned(), message)
    };
    unused.into_iter().map(warning).collect()
}
