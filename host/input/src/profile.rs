//! Load profiles.
//!
//! The input is a YAML file in kperf's format, including its legacy key names and our `plugin:` entries. Parsing yields
//! a [`Profile`], which holds the file as written. Applying flags and kperf's defaults yields a [`ResolvedProfile`].
//! All problems are reported at once, each with its file, line, column and key.
//!
//! This module validates the structure of the file and the rules for whole specs. Each plugin validates the fields of
//! its requests; [`Profile::key_errors`] maps the plugin's errors to lines.

mod auto_conns;
mod count_or_auto;
mod flags_and_defaults;
mod parse;
mod request_entry;
mod request_kind;
mod run_scope;
mod runner_group_spec;
mod serialize;
mod stages;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

pub use auto_conns::auto_conns;
pub use count_or_auto::CountOrAuto;
pub use flags_and_defaults::{
    Connections, MAX_AUTO_CLIENTS, MAX_CLIENTS, MAX_CONNS, ResolvedProfile,
};
use http::HeaderValue;
use jiff::SignedDuration;
use kperf_engine::config::{ArrivalProcess, Stage};
use kperf_formats::status_pattern::StatusPattern;
use kperf_results::threshold::ThresholdSpec;
use kperf_text::file::{self, Kind};
pub use parse::{PROFILE_KEYS, SPEC_KEYS};
pub use request_entry::{PLUGIN_KEYS, WORKFLOW_KEYS, request_keys};
pub use request_kind::{REQUEST_KINDS, RequestKind};
pub use run_scope::RunScope;
pub use runner_group_spec::{GROUP_KEYS, GroupFile, MAX_RUNNERS, parse_group, read_group};
use serde_json::Value;
pub use stages::{MAX_STAGES, STAGE_KEYS, arrivals_name};

pub use super::document::{KeyError, Problem, ProfileError, from_yaml, yaml_to_json};
use super::{
    common_keys::{COMMON_KEYS, CommonKeys},
    document::{Document, source_map},
    keys::key_names,
    overrides::Overrides,
    variables,
};
use crate::plugins::{PluginLoader, file_access::FileAccess, lockfile::Lock};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentType {
    Json,
    Protobuf,
    Cbor,
    Yaml,
    /// The server-side table format that `kubectl get` requests.
    Table,
}

impl ContentType {
    pub const ALL: [Self; 5] = [
        Self::Json,
        Self::Protobuf,
        Self::Cbor,
        Self::Yaml,
        Self::Table,
    ];
    /// In the order of the variants.
    const NAMES: [&str; 5] = ["json", "protobuf", "cbor", "yaml", "table"];

    /// The value of `contentType` in a profile.
    pub fn as_str(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// The `accept` header.
    pub fn accept(self) -> HeaderValue {
        HeaderValue::from_static(match self {
            Self::Json => "application/json, */*",
            Self::Protobuf => "application/vnd.kubernetes.protobuf, */*",
            // No `*/*`: a server that does not support the format would respond in JSON, and the run would measure
            // JSON.
            Self::Cbor => "application/cbor",
            Self::Yaml => "application/yaml",
            Self::Table => "application/json;as=Table;v=v1;g=meta.k8s.io",
        })
    }
}

/// How the specs of a profile run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PhaseOrder {
    /// `specs`, or `loads` with a single entry.
    Sequential,
    /// Several `loads`.
    Concurrent,
}

impl PhaseOrder {
    /// The key of the list in a profile.
    pub fn key(self) -> &'static str {
        match self {
            Self::Sequential => "specs",
            Self::Concurrent => "loads",
        }
    }
}

/// A load profile as written.
#[derive(Clone, Debug)]
pub struct Profile {
    /// Free text, or empty.
    pub description: String,
    /// Not part of kperf's format.
    pub common: CommonKeys,
    /// How long to send the load of the first spec before measuring starts, to warm up connections, caches and flow
    /// control windows. Not part of kperf's format.
    pub warm_up: Option<Duration>,
    /// Whether the run deletes the objects that the load created outside its namespace. Not part of kperf's format.
    pub cleanup: Option<bool>,
    /// The run ID and, if the run does not create it, the namespace. Set by the command that runs the profile.
    pub scope: RunScope,
    /// The entries of `specs` or `loads`. Never empty.
    pub specs: Vec<LoadSpec>,
    pub order: PhaseOrder,
    /// Values from command-line flags. They override the spec, and are only allowed if there is a single spec.
    pub flags: LoadSpec,
    /// Whether one of kperf's commands runs the profile. A spec with only kperf's keys then defaults to one client, even
    /// with a rate, and only the first spec has defaults.
    pub has_kperf_defaults: bool,
    /// The files that plugins may read. `None` means the files in the profile's directory.
    pub files: Option<FileAccess>,
    /// The file with the plugin's configuration, for a profile built from flags.
    pub config_file: Option<std::path::PathBuf>,
    /// The source positions of keys. `None` for a profile built from flags.
    document: Option<Document>,
}

/// One element of a profile's `specs`, as written. Missing fields are `None`. Zeros are preserved, because kperf treats
/// some of them as missing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LoadSpec {
    /// The phase name. Defaults to `load`, with a number if there are several specs.
    pub name: Option<String>,
    /// The user to impersonate, as with `kubectl --as`.
    pub user: Option<String>,
    /// Requests per second; 0 = closed loop. With `stages`, the rate at the start.
    pub rate: Option<f64>,
    /// Linear ramps of the rate. Not part of kperf's format.
    pub stages: Vec<Stage>,
    /// Not part of kperf's format.
    pub arrivals: Option<ArrivalProcess>,
    /// Total number of requests.
    pub total: Option<i64>,
    /// How long to send requests. Files give it in whole seconds.
    pub duration: Option<SignedDuration>,
    pub conns: Option<CountOrAuto>,
    pub client: Option<CountOrAuto>,
    pub content_type: Option<ContentType>,
    pub disable_http2: Option<bool>,
    /// Maximum number of retries after a 429 or 5xx response with Retry-After.
    pub max_retries: Option<i64>,
    /// The request mix. At least one entry has non-zero shares.
    pub entries: Vec<RequestSpec>,
    /// As written. The profile's common keys have these thresholds too, each restricted to the phase.
    pub thresholds: Vec<ThresholdSpec>,
    /// The key path in the profile, such as `specs[0]`.
    pub path: String,
}

impl LoadSpec {
    /// Returns the name of the phase, if this is the spec at `index` of `count` specs.
    fn phase_name(&self, index: usize, count: usize) -> String {
        self.name.clone().unwrap_or_else(|| match count {
            1 => "load".to_owned(),
            _ => format!("load-{}", index + 1),
        })
    }

    /// Returns the name by which `--set` addresses a key of the spec, such as `specs.0.rate`.
    pub fn setting_name(&self, key: &str) -> String {
        format!("{}.{key}", self.path.replace('[', ".").replace(']', ""))
    }

    /// Returns whether the spec has `stages` or `arrivals`.
    pub fn shapes_arrivals(&self) -> bool {
        !self.stages.is_empty() || self.arrivals.is_some()
    }

    /// Returns whether the spec has keys that exempt it from kperf's defaults for clients, connections and later specs.
    fn extends_kperf(&self) -> bool {
        self.shapes_arrivals()
            || self.uses_iteration_keys()
            || [self.client, self.conns].contains(&Some(CountOrAuto::Auto))
    }

    /// Returns whether an entry has `request` or `steps`. kperf cannot read such a spec.
    fn uses_iteration_keys(&self) -> bool {
        self.entries.iter().any(|entry| entry.form.is_iteration())
    }
}

/// The key with which an entry of `requests` selects its generator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EntryForm {
    Request,
    Steps,
    /// One of kperf's request kinds.
    Kind(&'static RequestKind),
    Plugin,
}

impl EntryForm {
    fn key(self) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Steps => "steps",
            Self::Kind(kind) => kind.key,
            Self::Plugin => "plugin",
        }
    }

    fn is_iteration(self) -> bool {
        matches!(self, Self::Request | Self::Steps)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct RequestSpec {
    /// Weight relative to the other entries of the spec. An entry with 0 shares is never sent.
    pub shares: u32,
    /// Whether the profile omits `shares`.
    has_default_shares: bool,
    /// The generator plugin that produces the requests.
    pub plugin: PluginRef,
    /// The plugin's configuration, if any.
    pub config: Option<Value>,
    /// Replaces the name that the generator gives its series.
    pub name: Option<String>,
    /// The statuses that count as successes. If empty, the generator decides.
    pub expect: Vec<StatusPattern>,
    /// The key path in the profile, such as `specs[0].requests[2]`.
    pub path: String,
    /// The key path of the configuration, such as `specs[0].requests[2].staleList`.
    config_path: String,
    /// Configuration keys that were written with a legacy name, as pairs of current name and legacy name.
    legacy_keys: Vec<(&'static str, &'static str)>,
    form: EntryForm,
    /// The plugin name as written.
    written_name: String,
}

impl RequestSpec {
    /// An entry with one share, and without a configuration or a location.
    fn new(form: EntryForm, plugin: &str) -> Self {
        Self {
            shares: 1,
            has_default_shares: false,
            plugin: PluginRef::Name(plugin.to_owned()),
            config: None,
            name: None,
            expect: Vec::new(),
            path: String::new(),
            config_path: String::new(),
            legacy_keys: Vec::new(),
            form,
            written_name: plugin.to_owned(),
        }
    }

    /// The plugin name as written in the profile.
    pub fn written_name(&self) -> &str {
        &self.written_name
    }

    /// Returns whether a lock file can pin the plugin. Built-in plugins need no lock.
    pub fn is_lockable(&self, loader: &PluginLoader) -> bool {
        match &self.plugin {
            PluginRef::Name(name) => loader.installed().contains(name),
            PluginRef::Path(_) | PluginRef::Reference(_) => true,
        }
    }
}

/// A reference to a plugin in a profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PluginRef {
    /// A built-in or installed plugin, or any name from the command line.
    Name(String),
    /// A component file. Like the path of the profile, the path is relative to the working directory. It may end in the
    /// expected digest.
    Path(PathBuf),
    /// A component in a registry.
    Reference(String),
}

impl PluginRef {
    /// The name to pass to [`crate::plugins::Plugins::load`].
    pub fn name(&self) -> String {
        match self {
            Self::Name(name) | Self::Reference(name) => name.clone(),
            Self::Path(path) => path.display().to_string(),
        }
    }
}

#[derive(Clone, Debug)]
pub struct ParsedProfile {
    pub profile: Profile,
    /// Unknown keys that were ignored.
    pub warnings: Vec<Problem>,
}

pub fn read(
    path: &Path,
    lenient: bool,
    overrides: &Overrides,
) -> Result<ParsedProfile, ProfileError> {
    parse_with_overrides(&file::read(path, Kind::PROFILE)?, path, lenient, overrides)
}

/// Parses a profile. `file` is used in messages and as the base of plugin paths. With `lenient`, unknown keys cause a
/// warning instead of an error.
pub fn parse(text: &str, file: &Path, lenient: bool) -> Result<ParsedProfile, ProfileError> {
    parse_with_overrides(text, file, lenient, &Overrides::default())
}

/// Parses a profile that a plugin has built. Paths in the profile are relative to `file`, which need not exist.
pub fn parse_generated(text: &str, file: &Path) -> Result<ParsedProfile, ProfileError> {
    let mut document = Document::parse(text, file, false)?;
    document.is_generated = true;
    parse_document(document, false, &Overrides::default())
}

fn parse_with_overrides(
    text: &str,
    file: &Path,
    lenient: bool,
    overrides: &Overrides,
) -> Result<ParsedProfile, ProfileError> {
    parse_document(Document::parse(text, file, lenient)?, lenient, overrides)
}

fn parse_document(
    mut document: Document,
    lenient: bool,
    overrides: &Overrides,
) -> Result<ParsedProfile, ProfileError> {
    let keys = key_names(&[PROFILE_KEYS, COMMON_KEYS].concat());
    let variables = variables::resolve_load(&mut document, overrides, keys)?;
    parse::from_document(document, variables, lenient)
}

impl Profile {
    /// The profile for `--plugin NAME`: one spec with one entry. All other settings come from flags.
    pub fn for_plugin(name: &str, config: Option<Value>) -> Self {
        let entry = RequestSpec {
            config,
            ..RequestSpec::new(EntryForm::Plugin, name)
        };
        Self {
            description: String::new(),
            common: CommonKeys::default(),
            warm_up: None,
            cleanup: None,
            scope: RunScope::default(),
            specs: vec![LoadSpec {
                entries: vec![entry],
                ..LoadSpec::default()
            }],
            order: PhaseOrder::Sequential,
            flags: LoadSpec::default(),
            has_kperf_defaults: false,
            files: None,
            config_file: None,
            document: None,
        }
    }

    /// Renames each plugin for which `new_name` returns a name. Affects the output of [`Profile::to_yaml`].
    pub fn rename_plugins(&mut self, new_name: impl Fn(&RequestSpec) -> Option<String>) {
        for entry in self.specs.iter_mut().flat_map(|spec| &mut spec.entries) {
            if let Some(name) = new_name(entry) {
                entry.written_name = name;
                // If a file replaces one of kperf's request kinds, the entry must name that file.
                entry.form = EntryForm::Plugin;
            }
        }
    }

    /// The files that plugins may read.
    pub fn files(&self, loader: &PluginLoader) -> FileAccess {
        let profile_path = self.document.as_ref().map(|document| &*document.file);
        let default_files = || FileAccess::new(loader, None, profile_path);
        self.files.clone().unwrap_or_else(default_files)
    }

    /// Applies `--files`.
    pub fn set_files_directory(&mut self, loader: &PluginLoader, directory: Option<&Path>) {
        let profile_path = self.document.as_ref().map(|document| &*document.file);
        self.files = Some(FileAccess::new(loader, directory, profile_path));
    }

    /// Reads the lock file next to the profile, which pins its plugins. Returns an empty lock if there is no such file.
    pub fn lock(&self) -> anyhow::Result<Lock> {
        match &self.document {
            // Profiles from benchmarks and ConfigMaps have a file name, but no file on disk.
            Some(document) if document.file.is_file() => Lock::next_to(&document.file),
            _ => Ok(Lock::default()),
        }
    }

    /// Returns whether the profile was read from a file.
    pub fn is_from_file(&self) -> bool {
        self.document.is_some()
    }

    /// The 1-based line and column of a key or list element, such as `specs[0].requests[2].staleList.limit`.
    pub fn position(&self, path: &str) -> Option<(usize, usize)> {
        self.document.as_ref()?.position(path)
    }

    /// Formats the location of a key for messages, such as `profile.yaml:12:9: specs[0].requests[2]`.
    pub fn location(&self, path: &str) -> String {
        self.problem(path, "").location()
    }

    /// Creates a problem at `path`. If the path does not exist, the position is that of its nearest existing ancestor.
    pub fn problem(&self, path: &str, message: impl Into<String>) -> Problem {
        self.common.problem(path, message)
    }

    /// Adds file, line and key to a plugin's errors about the configuration of an entry.
    pub fn key_errors(
        &self,
        entry: &RequestSpec,
        errors: impl IntoIterator<Item = KeyError>,
    ) -> ProfileError {
        let problems = errors
            .into_iter()
            .map(|error| {
                let path = self.pointer_to_path(entry, &error.pointer);
                self.problem(&path, error.message)
            })
            .collect();
        ProfileError::new(problems)
    }

    /// Converts a JSON pointer into an entry's configuration to a path in the document.
    fn pointer_to_path(&self, entry: &RequestSpec, pointer: &str) -> String {
        let mut path = entry.config_path.clone();
        for (depth, token) in pointer.split('/').skip(1).enumerate() {
            let token = token.replace("~1", "/").replace("~0", "~");
            let key = entry
                .legacy_keys
                .iter()
                .find(|(current, _)| depth == 0 && *current == token)
                .map_or(token.as_str(), |(_, legacy)| legacy);
            let index = key.parse().ok().filter(|_| {
                self.document
                    .as_ref()
                    .is_none_or(|document| document.is_list(&path))
            });
            path = match index {
                Some(index) => source_map::item_path(&path, index),
                None => source_map::key_path(&path, key),
            };
        }
        path
    }
}
