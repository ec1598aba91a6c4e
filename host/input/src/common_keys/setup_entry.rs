//! Parses `setup`: the objects that are created before the load and deleted after it, and the programs that run meanwhile.

pub mod port_references;
mod program;
mod state;
mod written_entry;

use std::time::Duration;

use object_state::State;
use serde_json::{Value, json};

pub use self::program::{PprofSpec, ProgramReadiness, ProgramSpec};
use self::{state::STATE_KEYS, written_entry::WrittenEntry};
use super::observe::PROFILES;
use crate::{
    document::{FieldReader, get_non_null, source_map},
    keys::{Key, keys},
    variables::ResolvedVariables,
    yaml_value::{Mapping, Yaml},
};

/// The keys of an entry of `setup`.
pub const SETUP_KEYS: &[Key] = keys! {
    /// A YAML or JSON file with manifests, or a directory of such files. The path is relative to this file.
    "file": String, one_of();
    /// A manifest. Without `metadata.namespace`, a namespaced object is created in the run's namespace.
    "manifest": Map(&Any), one_of();
    /// Number of copies of each manifest. Use `$index` to give each copy its own name.
    "count": Range(0, 1_000_000), default("1");
    /// Length in bytes of the text that replaces `$payload`.
    "payload": Range(0, MAX_PAYLOAD_BYTES), default("0");
    /// Objects created per second. 0 means no rate limit.
    "rate": Rate, default("0");
    /// Creates the manifests as written, without substituting variables. Use it for the install manifests of other projects.
    "literal": Boolean, default("false");
    /// Waits until the entry's objects or its program are ready. `true` uses the usual status of each kind. All states
    /// of a list must hold.
    "ready": AnyOf(&[Boolean, Mapping(STATE_KEYS), Mapping(program::READY_KEYS), NonEmptyList(&Mapping(STATE_KEYS))]);
    /// How long to wait for `ready`.
    "timeout": Duration, default("2m");
    /// Instead of `file` or `manifest`: how long to wait, for example until an admission policy takes effect.
    "wait": Duration, one_of();
    /// A local program and its arguments, without a shell. It runs until the end of the cleanup, and requires `--allow`.
    /// `$kubeconfig` is the path of the program's kubeconfig.
    "start": NonEmptyList(&String), one_of();
    /// With `start`: the component's name in the report. Defaults to the program's variable, or else its file name.
    "name": String;
    /// With `start`: further environment variables. `KUBECONFIG` and `TMPDIR` are always set.
    "env": Map(&String);
    /// With `start`: the URL of the program's Prometheus metrics, on loopback.
    "metrics": String;
    /// With `start`: the Go profiles to save. A list uses the port of `metrics`.
    "pprof": AnyOf(&[Mapping(program::PPROF_KEYS), List(&Enum(PROFILES))]);
    /// With `start`: the port to which the webhooks of the set-up are redirected. Requires `--control-plane`.
    "webhooks": AnyOf(&[Integer, String]);
    /// With `start`: the service account as which the program runs, given as `NAMESPACE/NAME`.
    "serviceAccount": String;
    /// With `start`: the time in the measured period at which the program is killed and started again.
    "restartAt": Duration;
};
const OBJECT_KEYS: [&str; 4] = ["count", "payload", "rate", "literal"];
const PROGRAM_KEYS: [&str; 7] = [
    "name",
    "env",
    "metrics",
    "pprof",
    "webhooks",
    "serviceAccount",
    "restartAt",
];
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);
/// The request size limit of API servers.
const MAX_PAYLOAD_BYTES: i64 = 3 << 20;

#[derive(Clone, Debug, PartialEq)]
pub enum SetupEntry {
    Objects(Box<SetupObjects>),
    Wait(Duration),
    Program(Box<ProgramSpec>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct SetupObjects {
    pub source: ManifestSource,
    /// Number of copies of each manifest.
    pub count: u64,
    /// The length of `$payload`.
    pub payload_bytes: Option<u64>,
    /// Objects per second; 0 = no rate limit.
    pub rate_per_sec: f64,
    /// The key path of the source, such as `setup[1].file`.
    pub path: String,
    pub is_literal: bool,
    /// What to wait for after the creation, and the timeout.
    pub ready: Option<(Readiness, Duration)>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Readiness {
    ByKind,
    State(State),
}

#[derive(Clone, Debug, PartialEq)]
pub enum ManifestSource {
    /// A file or a directory.
    File(String),
    Inline(Value),
}

impl SetupEntry {
    pub fn program(&self) -> Option<&ProgramSpec> {
        match self {
            Self::Program(program) => Some(program),
            Self::Objects(_) | Self::Wait(_) => None,
        }
    }

    /// The entry in normal form.
    pub fn to_json(&self) -> Value {
        let objects = match self {
            Self::Wait(duration) => return json!({"wait": duration.as_secs_f64()}),
            Self::Program(program) => return program.to_json(),
            Self::Objects(objects) => objects,
        };
        let (key, source) = match &objects.source {
            ManifestSource::File(path) => ("file", json!(path)),
            ManifestSource::Inline(manifest) => ("manifest", manifest.clone()),
        };
        let mut entry = json!({key: source, "count": objects.count, "payload": objects.payload_bytes.unwrap_or(0), "rate": objects.rate_per_sec});
        if objects.is_literal {
            entry["literal"] = true.into();
        }
        if let Some((readiness, timeout)) = &objects.ready {
            entry["timeout"] = timeout.as_secs_f64().into();
            entry["ready"] = match readiness {
                Readiness::ByKind => true.into(),
                Readiness::State(state) => state.to_json(),
            };
        }
        entry
    }
}

impl FieldReader<'_> {
    pub(crate) fn setup(
        &mut self,
        top: &Mapping,
        variables: &ResolvedVariables,
    ) -> Vec<SetupEntry> {
        let key = "setup";
        let Some(list) = get_non_null(top, key) else {
            return Vec::new();
        };
        if !list.is_sequence() {
            let message = "must be a list of entries such as `{file: widget.yaml}`";
            self.add_problem(key, message);
        }
        let mut entries: Vec<SetupEntry> = Vec::new();
        for (index, item) in list.as_sequence().into_iter().flatten().enumerate() {
            let path = source_map::item_path(key, index);
            let entry = self.setup_entry(&path, item, &WrittenEntry::new(variables, index));
            if let Some(SetupEntry::Program(program)) = &entry {
                for earlier in entries.iter().filter_map(SetupEntry::program) {
                    self.check_distinct(&path, program, earlier);
                }
            }
            entries.extend(entry);
        }
        entries
    }

    fn check_distinct(&mut self, path: &str, program: &ProgramSpec, earlier: &ProgramSpec) {
        let name = &earlier.name;
        if program.name == *name {
            let message = format!("another program is named `{name}`; set a different `name`");
            self.add_problem(path, message);
        }
        if program.restart_at.is_some() && earlier.restart_at.is_some() {
            let message =
                format!("`{name}` is already restarted; only one program can have this key");
            self.add_problem(&source_map::key_path(path, "restartAt"), message);
        }
        if program.webhooks.is_some() && earlier.webhooks.is_some() {
            let message = format!(
                "the webhooks are already redirected to `{name}`; only one program can have this key"
            );
            self.add_problem(&source_map::key_path(path, "webhooks"), message);
        }
    }

    fn setup_entry(
        &mut self,
        path: &str,
        item: &Yaml,
        written: &WrittenEntry<'_>,
    ) -> Option<SetupEntry> {
        const EXPECTED: &str =
            "must be a mapping with exactly one of `file`, `manifest`, `wait` and `start`";
        let Yaml::Mapping(map) = item else {
            self.add_problem(path, EXPECTED);
            return None;
        };
        let all_known = self.check_keys(path, map, SETUP_KEYS);
        if get_non_null(map, "start").is_none() {
            self.reject_keys(path, map, &PROGRAM_KEYS, "`start`");
        }
        let keys = ["file", "manifest", "wait", "start"];
        let (key, source) = match keys.map(|key| get_non_null(map, key)) {
            [Some(_), None, None, None] => {
                let file = self.string(path, map, "file");
                ("file", file.map(ManifestSource::File))
            }
            [None, Some(manifest), None, None] => {
                let manifest = self.json(&source_map::key_path(path, "manifest"), manifest);
                ("manifest", manifest.map(ManifestSource::Inline))
            }
            [None, None, Some(_), None] => return self.setup_wait(path, map),
            [None, None, None, Some(_)] => {
                self.reject_keys(path, map, &OBJECT_KEYS, "`file` or `manifest`");
                let program = self.program(path, map, written)?;
                return Some(SetupEntry::Program(Box::new(program)));
            }
            // A misspelt key was already reported.
            [None, None, None, None] if !all_known && !self.lenient => return None,
            _ => {
                self.add_problem(path, EXPECTED);
                return None;
            }
        };
        let count = self.bounded_integer(path, map, "count");
        let payload_bytes = self.bounded_integer(path, map, "payload");
        let rate_per_sec = self.rate(path, map, "rate").unwrap_or(0.0);
        if rate_per_sec != 0.0 && rate_per_sec < 0.001 {
            let message = "must be at least 0.001 objects per second, or 0 for no rate limit";
            self.add_problem(&source_map::key_path(path, "rate"), message);
        }
        Some(SetupEntry::Objects(Box::new(SetupObjects {
            is_literal: self.boolean(path, map, "literal").unwrap_or(false),
            ready: self.setup_ready(path, map),
            source: source?,
            count: count.unwrap_or(1),
            payload_bytes,
            rate_per_sec,
            path: source_map::key_path(path, key),
        })))
    }

    fn setup_ready(&mut self, path: &str, map: &Mapping) -> Option<(Readiness, Duration)> {
        let timeout = self.duration(path, map, "timeout");
        let readiness = match get_non_null(map, "ready") {
            Some(ready @ (Yaml::Mapping(_) | Yaml::Sequence(_))) => self
                .state(&source_map::key_path(path, "ready"), ready)
                .map(Readiness::State),
            None if timeout.is_some() => {
                self.add_problem(&source_map::key_path(path, "timeout"), "requires `ready`");
                None
            }
            None => None,
            Some(_) => {
                let is_enabled = self.boolean(path, map, "ready");
                if is_enabled.is_none()
                    && let Some(problem) = self.problems.last_mut()
                {
                    problem.message.push_str(
                        "; to wait for a condition, use a mapping such as `{condition: Ready}`",
                    );
                }
                is_enabled?.then_some(Readiness::ByKind)
            }
        };
        Some((readiness?, timeout.unwrap_or(DEFAULT_TIMEOUT)))
    }

    fn setup_wait(&mut self, path: &str, map: &Mapping) -> Option<SetupEntry> {
        self.reject_keys(path, map, &OBJECT_KEYS, "`file` or `manifest`");
        self.reject_keys(
            path,
            map,
            &["ready", "timeout"],
            "`file`, `manifest` or `start`",
        );
        self.duration(path, map, "wait").map(SetupEntry::Wait)
    }

    /// Reports each of the keys that is set, although the entry lacks `required`.
    fn reject_keys(&mut self, path: &str, map: &Mapping, keys: &[&str], required: &str) {
        for key in keys.iter().filter(|key| get_non_null(map, key).is_some()) {
            let message = format!("is only valid with {required}");
            self.add_problem(&source_map::key_path(path, key), message);
        }
    }
}
