//! Load profiles: what the user asked for.
//!
//! Input: a YAML file in kperf's format, its older spellings and our `plugin:` entries included. Output:
//! a [`Profile`] with the file as it is written, then a [`Resolved`] with flags and kperf's defaults applied. Every problem
//! names file, line, column and key, and all of them are reported at once.
//!
//! The structure of the file and the rules about whole specs are checked here. The fields of a request are checked by its
//! plugin; [`Profile::key_errors`] finds the lines for the plugin's errors.

mod document;
mod fields;
mod group;
mod kind;
mod locate;
mod parse;
mod problem;
mod resolve;
mod write;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use document::Document;
pub use document::{from_yaml, yaml_value};
pub use group::{GroupFile, group, read_group};
use http::HeaderValue;
use jiff::SignedDuration;
use kperf_cluster::access::grant::Grant;
use kperf_text::file::{self, Kind};
pub use problem::{KeyError, Problem, ProfileError};
pub use resolve::{MAX_CLIENTS, MAX_CONNS, Resolved};
use serde_json::Value;

use crate::plugins::{files::Files, lock::Lock};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentType {
    Json,
    Protobuf,
    Cbor,
    Yaml,
    /// Rows and columns, as `kubectl get` asks for them.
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

    /// The word in a profile.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Protobuf => "protobuf",
            Self::Cbor => "cbor",
            Self::Yaml => "yaml",
            Self::Table => "table",
        }
    }

    /// The `accept` header.
    pub fn accept(self) -> HeaderValue {
        HeaderValue::from_static(match self {
            Self::Json => "application/json, */*",
            Self::Protobuf => "application/vnd.kubernetes.protobuf, */*",
            // Without `*/*`: a server that lacks the format would answer in JSON, and that would be measured.
            Self::Cbor => "application/cbor",
            Self::Yaml => "application/yaml",
            Self::Table => "application/json;as=Table;v=v1;g=meta.k8s.io",
        })
    }
}

/// A load profile as written.
#[derive(Clone, Debug)]
pub struct Profile {
    /// Free text, or empty.
    pub description: String,
    /// Limits, as written: `response p99 < 1s`. kperf's profiles have none.
    pub thresholds: Vec<String>,
    /// What plugins that do not come with kperf-host may ask of the server. kperf's profiles have none.
    pub grants: Vec<Grant>,
    /// How long to send as the first spec says before anything counts: connections, caches and windows are then warm. kperf's
    /// profiles have none.
    pub warm_up: Option<Duration>,
    /// At least one.
    pub specs: Vec<Spec>,
    /// Flags of the command line: what they say counts instead of what the only spec says.
    pub flags: Spec,
    /// Files that its plugins may read; none = those beside the profile.
    pub files: Option<Files>,
    /// Has the line of each key; none for a profile made from flags.
    document: Option<Document>,
}

/// One load, as written. Missing fields are none; zeros are kept, as kperf takes some of them as missing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Spec {
    /// Name of its phase; none = `load` and its number.
    pub name: Option<String>,
    /// The user in whose name its requests are sent, as with `kubectl --as`.
    pub user: Option<String>,
    /// Requests per second; 0 = closed loop.
    pub rate: Option<f64>,
    /// Requests in all.
    pub total: Option<i64>,
    /// How long to send; whole seconds in a file.
    pub duration: Option<SignedDuration>,
    pub conns: Option<i64>,
    pub client: Option<i64>,
    pub content_type: Option<ContentType>,
    pub disable_http2: Option<bool>,
    /// How often a 429 or 5xx with Retry-After is tried again.
    pub max_retries: Option<i64>,
    /// The mix; at least one entry has shares.
    pub entries: Vec<Entry>,
    /// Its place in the profile: `specs[0]`.
    pub path: String,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// Weight among the entries of the spec; 0 = never.
    pub shares: u32,
    /// The generator that makes the requests.
    pub plugin: PluginRef,
    /// The plugin's configuration; none = not given.
    pub config: Option<Value>,
    /// Its place in the profile: `specs[0].requests[2]`.
    pub path: String,
    /// The place of its configuration: `specs[0].requests[2].staleList`.
    config_path: String,
    /// Keys of the configuration that were written with an older name: pairs of the name of today and the older one.
    renamed: Vec<(&'static str, &'static str)>,
    /// kperf's name for the kind of request; none for a `plugin:` entry.
    kind: Option<&'static str>,
    /// The plugin as written.
    written: String,
}

impl Entry {
    /// The plugin as the profile names it.
    pub fn written(&self) -> &str {
        &self.written
    }

    /// True if a lock file may pin its plugin: plugins that come with kperf-host need no lock.
    pub fn is_locked(&self) -> bool {
        !matches!(self.plugin, PluginRef::Bundled(_))
    }
}

/// A plugin as a profile names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PluginRef {
    /// One that comes with kperf-host, or any name from the command line.
    Bundled(String),
    /// A component file, relative to the working directory like the path of the profile. It may end in the digest that the file
    /// must have.
    Path(PathBuf),
    /// A component in a registry.
    Reference(String),
}

impl PluginRef {
    /// For [`crate::plugins::Plugins::load`].
    pub fn name(&self) -> String {
        match self {
            Self::Bundled(name) | Self::Reference(name) => name.clone(),
            Self::Path(path) => path.display().to_string(),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Read {
    pub profile: Profile,
    /// Unknown keys that were ignored.
    pub warnings: Vec<Problem>,
}

pub fn read(path: &Path, lenient: bool) -> Result<Read, ProfileError> {
    parse(&file::read(path, Kind::PROFILE)?, path, lenient)
}

/// Reads a profile from its text. `file` is for messages, and plugin paths are relative to it. With `lenient`, unknown keys are
/// ignored with a warning.
pub fn parse(text: &str, file: &Path, lenient: bool) -> Result<Read, ProfileError> {
    parse::profile(Document::parse(text, file, lenient)?, lenient)
}

impl Profile {
    /// The profile for `--plugin NAME`: one spec with one entry. All other settings come from flags.
    pub fn of_plugin(name: &str, config: Option<Value>) -> Self {
        let entry = Entry {
            shares: 1,
            plugin: PluginRef::Bundled(name.to_owned()),
            config,
            path: String::new(),
            config_path: String::new(),
            renamed: Vec::new(),
            kind: None,
            written: name.to_owned(),
        };
        Self {
            description: String::new(),
            thresholds: Vec::new(),
            grants: Vec::new(),
            warm_up: None,
            specs: vec![Spec {
                entries: vec![entry],
                ..Spec::default()
            }],
            flags: Spec::default(),
            files: None,
            document: None,
        }
    }

    /// Gives plugins other names where `name` has one, as [`Profile::to_yaml`] writes them.
    pub fn rename_plugins(&mut self, name: impl Fn(&Entry) -> Option<String>) {
        for entry in self.specs.iter_mut().flat_map(|spec| &mut spec.entries) {
            if let Some(name) = name(entry) {
                entry.written = name;
                // If a file replaces a plugin of kperf's, the entry names that file.
                entry.kind = None;
            }
        }
    }

    /// Files that its plugins may read.
    pub fn files(&self) -> Files {
        let beside = self.document.as_ref().map(|document| &*document.file);
        let beside = || Files::new(None, beside, true);
        self.files.clone().unwrap_or_else(beside)
    }

    /// The lock file beside the profile, which pins its plugins; empty if there is none.
    pub fn lock(&self) -> anyhow::Result<Lock> {
        match &self.document {
            // Profiles of benchmarks and in ConfigMaps have a name, but there is no such file.
            Some(document) if document.file.is_file() => Lock::beside(&document.file),
            _ => Ok(Lock::default()),
        }
    }

    /// True if this was read from a file.
    pub fn is_from_file(&self) -> bool {
        self.document.is_some()
    }

    /// Line and column, both from 1, of a key or list element: `specs[0].requests[2].staleList.limit`.
    pub fn position(&self, path: &str) -> Option<(usize, usize)> {
        self.document.as_ref()?.position(path)
    }

    /// For example `profile.yaml:12:9: specs[0].requests[2]`.
    pub fn place(&self, path: &str) -> String {
        self.problem(path, "").place()
    }

    /// A problem at a path. If there is no such path, the line is that of its nearest part that exists.
    pub fn problem(&self, path: &str, message: impl Into<String>) -> Problem {
        match &self.document {
            Some(document) => document.problem(path, message),
            None => Problem::of_flags(path, message),
        }
    }

    /// The errors of a plugin about the configuration of an entry, with file, line and key.
    pub fn key_errors(
        &self,
        entry: &Entry,
        errors: impl IntoIterator<Item = KeyError>,
    ) -> ProfileError {
        let problems = errors
            .into_iter()
            .map(|error| {
                let path = self.path_of(entry, &error.pointer);
                self.problem(&path, error.message)
            })
            .collect();
        ProfileError::new(problems)
    }

    /// Converts a JSON pointer into an entry's configuration to a path in the document.
    fn path_of(&self, entry: &Entry, pointer: &str) -> String {
        let mut path = entry.config_path.clone();
        for (depth, token) in pointer.split('/').skip(1).enumerate() {
            let token = token.replace("~1", "/").replace("~0", "~");
            let written = entry
                .renamed
                .iter()
                .find(|(now, _)| depth == 0 && *now == token)
                .map_or(token.as_str(), |(_, then)| then);
            let index = written.parse().ok().filter(|_| {
                self.document
                    .as_ref()
                    .is_none_or(|document| document.is_list(&path))
            });
            path = match index {
                Some(index) => locate::item(&path, index),
                None => locate::child(&path, written),
            };
        }
        path
    }
}
