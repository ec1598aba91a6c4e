//! Reads `observe` and the values of `--observe`. Errors never quote a URL, which may contain credentials.

mod address;
mod control_plane;
mod entry;

use std::{collections::BTreeSet, path::Path};

use kperf_cluster::observe::ComponentSpec;
use kperf_results::threshold::ThresholdSpec;
use kperf_text::file::{self, Kind};
use kperf_variables::used_in;
use serde_json::{Value, json};

pub(super) use self::control_plane::{CONTROL_PLANE, CONTROL_PLANE_KEYS};
pub(super) use self::{
    address::parse_object,
    entry::{PROFILES, parse_name, parse_profile},
};
pub use self::{address::substitute_run_scope, entry::OBSERVE_KEYS};
use super::{COMMON_KEYS, CommonKeys};
use crate::{
    document::{
        Document, FieldReader, Problem, ProfileError,
        source_map::{item_path, key_path},
    },
    overrides::{Override, Overrides},
    plugins::{PluginLoader, file_access::FileAccess},
    variables,
    warning::Warning,
};

const MAX_COMPONENTS: usize = 32;
const FLAG: &str = "--observe";
const FLAG_SYNTAX: &str = "expected control-plane, NAME=URL, NAME=pods:NAMESPACE/SELECTOR, NAME=service:NAMESPACE/NAME:PORT, \
    NAME=pod:NAMESPACE/NAME:PORT, a YAML mapping in braces, or a file";

/// The components of a run, from all of its files and flags.
#[derive(Default)]
pub struct Components {
    pub specs: Vec<ComponentSpec>,
    /// For each token that a file sends to a URL: the value of `--allow-token`, and the error without that flag.
    pub external_tokens: Vec<(String, Problem)>,
    /// The thresholds in the files of `--observe`.
    pub thresholds: Vec<ThresholdSpec>,
    pub warnings: Vec<Warning>,
}

/// Reads one entry of `observe` that a plugin provides. The entry may refer to one of the `local` processes.
pub fn read_component(
    entry: &Value,
    files: &FileAccess,
    local: Vec<ComponentSpec>,
) -> Result<Components, ProfileError> {
    let document = Document::from_json(entry, Path::new("component"));
    let mut components = Components::with_local(local);
    components.add_entry(&document, files)?;
    Ok(components)
}

impl Components {
    /// Starts with the processes that the run starts itself. An entry without an address adds to one of them.
    pub fn with_local(specs: Vec<ComponentSpec>) -> Self {
        Self {
            specs,
            ..Self::default()
        }
    }

    /// Reads a document that is a list of entries, or has the key `observe`.
    pub fn add_list(
        &mut self,
        document: &Document,
        files: &FileAccess,
        lenient: bool,
    ) -> Result<(), ProfileError> {
        let (path, list) = match document.value.get("observe") {
            Some(list) => ("observe", list),
            None => ("", &document.value),
        };
        let Some(items) = list.as_sequence() else {
            return Err(document
                .problem(
                    path,
                    "must be a list of components such as `control-plane` or `{name: etcd, url: URL}`",
                )
                .into());
        };
        let mut reader = FieldReader::new(document, lenient);
        reader.warnings.clear();
        for (index, item) in items.iter().enumerate() {
            reader.component(&item_path(path, index), item, files, self);
        }
        self.finish(reader)
    }

    /// Reads a value of `--observe`. `directory` is the value of `--files`, and `main` has the keys of the workload's file.
    pub fn add_flag(
        &mut self,
        text: &str,
        directory: Option<&Path>,
        overrides: &[Override],
        main: &CommonKeys,
        loader: &PluginLoader,
    ) -> Result<(), ProfileError> {
        let path = Path::new(text);
        let document = if text.trim_start().starts_with('{') {
            Document::parse(text, Path::new(FLAG), false)?
        } else if text == CONTROL_PLANE && !path.is_file() {
            Document::from_json(&json!(text), Path::new(FLAG))
        } else if path.exists() || !text.contains(['=', ':']) {
            let document = Document::parse(&file::read(path, Kind::CONFIGURATION)?, path, false)?;
            return self.add_file(
                document,
                &FileAccess::new(loader, directory, Some(path)),
                overrides,
                main,
            );
        } else {
            let entry =
                expand_shorthand(text).ok_or_else(|| Problem::without_file(FLAG, FLAG_SYNTAX))?;
            Document::from_json(&entry, Path::new(FLAG))
        };
        // A token that the command line sends needs no `--allow-token`, so the tokens of this entry are removed again.
        let tokens_of_files = self.external_tokens.len();
        self.add_entry(&document, &FileAccess::new(loader, directory, None))?;
        self.external_tokens.truncate(tokens_of_files);
        Ok(())
    }

    /// Returns the variables of the files among the values of `--observe`. [`Self::add_flag`] reports an invalid file.
    pub fn declared_variables(flags: &[String]) -> BTreeSet<String> {
        let declared = |path: &Path| {
            let text = file::read(path, Kind::CONFIGURATION).ok()?;
            let document = Document::parse(&text, path, false).ok()?;
            let names = document.value["variables"].as_mapping()?.keys();
            Some(Vec::from_iter(
                names.filter_map(|name| Some(name.as_str()?.to_owned())),
            ))
        };
        let paths = flags.iter().map(Path::new);
        paths.filter_map(declared).flatten().collect()
    }

    /// Reads the file of `--observe`.
    fn add_file(
        &mut self,
        mut document: Document,
        files: &FileAccess,
        overrides: &[Override],
        main: &CommonKeys,
    ) -> Result<(), ProfileError> {
        let overrides = self.select_overrides(&document, overrides, main);
        // An error in the variables is only a warning, because the components may not use them.
        if let Err(error) = variables::resolve_load(&mut document, &overrides, Vec::new()) {
            self.warnings
                .extend(error.problems.into_iter().map(Warning::AtKey));
        }
        self.add_list(&document, files, false)?;
        let Some(top) = document.value.as_mapping() else {
            return Ok(());
        };
        let keys = Vec::from_iter(top.keys().filter_map(|key| key.as_str()));
        let has_workload = keys.iter().copied().any(is_workload_key);
        let mut reader = FieldReader::new(&document, false);
        for key in keys {
            let message = match key {
                "observe" | "variables" => continue,
                // These thresholds may name loads and metrics that this run does not have.
                "thresholds" if has_workload => {
                    "has no effect: the thresholds belong to the workload of this file; to apply them, move them and `observe` to a separate file"
                }
                "thresholds" => {
                    self.thresholds.extend(reader.thresholds("", top));
                    continue;
                }
                _ => {
                    "has no effect: --observe reads only the keys `observe`, `thresholds` and `variables` of a file"
                }
            };
            self.warnings
                .push(Warning::IgnoredKey(document.problem(key, message)));
        }
        self.finish(reader)
    }

    /// Returns the overrides of the variables that only this file declares, and warns about its other overridden variables.
    fn select_overrides(
        &mut self,
        document: &Document,
        overrides: &[Override],
        main: &CommonKeys,
    ) -> Overrides {
        let text = document.to_json().unwrap_or_default().to_string();
        let mut selected = Vec::new();
        for item in overrides {
            let (name, source) = (item.name(), &item.origin);
            if document.value["variables"].get(&name).is_none() {
                continue;
            }
            let path = key_path("variables", &name);
            let is_in_main_file = main
                .document
                .as_ref()
                .is_some_and(|file| file.position(&path).is_some());
            let warning = if !main.variables.contains_key(&name) {
                Warning::General(format!(
                    "keeps its value, because {source} sets `{name}` only for the workload's plugin or templates; edit this file instead"
                ))
            } else if is_in_main_file {
                Warning::General(format!(
                    "keeps its value, because {source} sets `{name}` of the workload; to set this variable, give it another name"
                ))
            } else if used_in(&text, &main.variables).contains(name.as_str()) {
                selected.push(item.clone());
                continue;
            } else {
                source.without_effect(format!(
                    "{source} has no effect on this variable, because nothing refers to `${name}`"
                ))
            };
            let problem = document.problem(&path, warning.to_string());
            self.warnings.push(warning.with_problem(problem));
        }
        Overrides(selected)
    }

    fn add_entry(&mut self, document: &Document, files: &FileAccess) -> Result<(), ProfileError> {
        let mut reader = FieldReader::new(document, false);
        reader.component("", &document.value, files, self);
        self.finish(reader)
    }

    fn finish(&mut self, mut reader: FieldReader<'_>) -> Result<(), ProfileError> {
        if self.specs.iter().filter(|spec| spec.has_usage()).count() > MAX_COMPONENTS {
            reader.add_problem(
                "",
                format!("a run can observe at most {MAX_COMPONENTS} components"),
            );
        }
        if !reader.problems.is_empty() {
            return Err(ProfileError::new(reader.problems));
        }
        self.warnings
            .extend(reader.warnings.into_iter().map(Warning::AtKey));
        Ok(())
    }
}

fn is_workload_key(key: &str) -> bool {
    !matches!(key, "version" | "description") && COMMON_KEYS.iter().all(|common| common.name != key)
}

fn expand_shorthand(text: &str) -> Option<Value> {
    let (name, address) = text.split_once('=')?;
    match address.split_once(':')? {
        ("http" | "https", _) => Some(json!({"name": name, "url": address})),
        (key @ ("service" | "pod"), object) => Some(json!({"name": name, key: object})),
        ("pods", pods) => {
            let (namespace, selector) = pods.split_once('/').unwrap_or((pods, ""));
            Some(json!({"name": name, "pods": {"namespace": namespace, "selector": selector}}))
        }
        _ => None,
    }
}
