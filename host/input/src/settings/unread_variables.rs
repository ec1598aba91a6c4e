//! Finds the variables that a setting changes, and that nothing reads.
//!
//! A *setting* is an override such as `--set name=value`. A *literal manifest* is an entry of `setup` with `literal: true`,
//! in which no variables are substituted.

use std::{collections::BTreeMap, path::PathBuf};

use kperf_text::file::{self, Kind};
use kperf_variables::{local_names, used_in};
use serde_json::{Map, Value};

use super::{InputFile, Origin, Settings};
use crate::{
    plugins::{file_access::parent_dir, opened_files::OpenedFiles},
    request_config,
    warning::Warning,
};

impl Settings {
    /// Returns a warning for each such variable, by its name. Call this after the run's files were opened, because plugins
    /// render their templates themselves. An experiment checks its varied variables itself.
    pub fn unread_variables(&self, opened: &OpenedFiles) -> BTreeMap<String, Warning> {
        let declared = &self.file.declared;
        let mut unread: BTreeMap<&str, &Origin> = (self.assignments.iter())
            .filter_map(|assignment| Some((assignment.variable()?, &assignment.origin)))
            .filter(|(name, origin)| declared.contains_key(*name) && !origin.is_varied())
            .collect();
        if unread.is_empty() {
            return BTreeMap::new();
        }
        let substituted = SubstitutedParts::new(&self.file);
        // The first scan decides which variables are unread, from the files as the run uses them.
        let mut texts = substituted.texts(declared, opened);
        while !unread.is_empty()
            && let Some(text) = texts.next()
        {
            let used = used_in(&text, declared);
            unread.retain(|name, _| !used.contains(*name));
        }
        // The second scan only selects the wording. It includes the values that settings have replaced, and so shows whether
        // the file used a variable before the overrides.
        let replaced = (self.assignments.iter()).map(|assignment| assignment.replaced.clone());
        let written = Value::from_iter(replaced.chain([substituted.content.clone()])).to_string();
        let used_as_written = used_in(&written, declared);
        let warning = |(name, origin): (&str, &Origin)| {
            let reason = if used_as_written.contains(name) {
                format!("every value that uses `${name}` is overridden")
            } else if substituted.has_literal_manifests {
                format!("no file of the run uses `${name}` outside `literal` manifests")
            } else {
                format!("no file of the run uses `${name}`")
            };
            let setting = origin.describe(name);
            (
                name.to_owned(),
                origin.without_effect(format!("{setting} has no effect: {reason}")),
            )
        };
        unread.into_iter().map(warning).collect()
    }
}

/// The parts of a run's files in which the variables of its file are substituted.
struct SubstitutedParts {
    /// The run's file without its literal manifests.
    content: Value,
    has_literal_manifests: bool,
    /// The files and directories that are used only as literal manifests.
    literal_paths: Vec<PathBuf>,
}

impl SubstitutedParts {
    fn new(file: &InputFile) -> Self {
        let mut content = Value::clone(&file.content);
        let text = content.to_string();
        let (mut has_literal_manifests, mut literal_paths) = (false, Vec::new());
        for pointer in ["/setup", "/loadProfile/setup"] {
            let entries = content.pointer_mut(pointer).and_then(Value::as_array_mut);
            for entry in entries
                .into_iter()
                .flatten()
                .filter(|entry| entry["literal"] == true)
            {
                has_literal_manifests = true;
                entry["manifest"] = Value::Null;
                // If the path occurs anywhere else in the run's file, it may be a template there, so it is still scanned.
                let is_only_use = |path: &&str| text.matches(path).count() == 1;
                let path = entry["file"].as_str().filter(is_only_use);
                let path = path.map(|path| parent_dir(&file.path).join(path));
                literal_paths.extend(path.and_then(|path| path.canonicalize().ok()));
            }
        }
        Self {
            content,
            has_literal_manifests,
            literal_paths,
        }
    }

    /// Returns the texts that may use variables: the run's file, then each opened file. Reads the files only on demand.
    fn texts(
        &self,
        declared: &Map<String, Value>,
        opened: &OpenedFiles,
    ) -> impl Iterator<Item = String> {
        let mut content = self.content.clone();
        // A request's own variables and captures take precedence over the variables of the file. So each request is
        // replaced by a list of its references to the file's variables.
        request_config::for_each("", &mut content, &mut |_, config| {
            let text = config.to_string();
            let mut used = used_in(&text, declared);
            for name in local_names(config) {
                used.remove(name);
            }
            *config = used
                .into_iter()
                .map(|name| format!("${{{name}}}"))
                .collect();
        });
        let is_template = |path: &PathBuf| {
            let canonical = path.canonicalize().unwrap_or_default();
            // A literal path may be a directory, so it is matched as a prefix.
            let is_inside = |literal: &PathBuf| canonical.starts_with(literal);
            path.is_file() && !self.literal_paths.iter().any(is_inside)
        };
        let templates = (opened.paths().into_iter())
            .filter(is_template)
            .filter_map(|path| file::read(&path, Kind::CONFIGURATION).ok());
        [content.to_string()].into_iter().chain(templates)
    }
}
