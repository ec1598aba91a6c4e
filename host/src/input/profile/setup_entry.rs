//! Parses `setup`: the objects that are created before the load and deleted after it.

use std::time::Duration;

use serde_json::{Value, json};
use serde_yaml::{Mapping, Value as Yaml};

use super::{
    source_map,
    yaml_fields::{FieldReader, get_non_null},
};
use crate::input::keys::{Key, keys};

/// The keys of an entry of `setup`.
pub const SETUP_KEYS: &[Key] = keys! {
    /// A YAML or JSON file with one or more manifests, relative to the profile.
    "file": String, one_of();
    /// A manifest. Without `metadata.namespace`, a namespaced object is created in the run's namespace.
    "manifest": Map(&Any), one_of();
    /// Number of copies of each manifest. Use `$index` to give each copy its own name.
    "count": Range(0, 1_000_000), default("1");
    /// Length in bytes of the text that replaces `$payload`.
    "payload": Range(0, MAX_PAYLOAD_BYTES), default("0");
    /// Objects created per second. 0 means no rate limit.
    "rate": Rate, default("0");
    /// Instead of `file` or `manifest`: how long to wait, for example until an admission policy takes effect.
    "wait": Duration, one_of();
};
/// The request size limit of API servers.
const MAX_PAYLOAD_BYTES: i64 = 3 << 20;

#[derive(Clone, Debug, PartialEq)]
pub enum SetupEntry {
    Objects(SetupObjects),
    Wait(Duration),
}

#[derive(Clone, Debug, PartialEq)]
pub struct SetupObjects {
    pub source: ManifestSource,
    /// Number of copies of each manifest.
    pub count: u64,
    /// The length of `$payload`.
    pub payload_bytes: u64,
    /// Objects per second; 0 = no rate limit.
    pub rate_per_sec: f64,
    /// The key path of the source, such as `setup[1].file`.
    pub path: String,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ManifestSource {
    /// A file with one or more documents, relative to the profile.
    File(String),
    Inline(Value),
}

impl SetupEntry {
    /// The entry in normal form.
    pub(super) fn to_json(&self) -> Value {
        let objects = match self {
            Self::Wait(duration) => return json!({"wait": duration.as_secs_f64()}),
            Self::Objects(objects) => objects,
        };
        let (key, source) = match &objects.source {
            ManifestSource::File(path) => ("file", json!(path)),
            ManifestSource::Inline(manifest) => ("manifest", manifest.clone()),
        };
        json!({key: source, "count": objects.count, "payload": objects.payload_bytes, "rate": objects.rate_per_sec})
    }
}

impl FieldReader<'_> {
    pub(in crate::input) fn setup(&mut self, top: &Mapping, key: &str) -> Vec<SetupEntry> {
        match get_non_null(top, key) {
            None => Vec::new(),
            Some(Yaml::Sequence(items)) => items
                .iter()
                .enumerate()
                .filter_map(|(index, item)| {
                    self.setup_entry(&source_map::item_path(key, index), item)
                })
                .collect(),
            Some(_) => {
                let message = "must be a list of entries such as `{file: widget.yaml}`";
                self.add_problem(key, message);
                Vec::new()
            }
        }
    }

    fn setup_entry(&mut self, path: &str, item: &Yaml) -> Option<SetupEntry> {
        const EXPECTED: &str =
            "must be a mapping with exactly one of `file`, `manifest` and `wait`";
        let Yaml::Mapping(map) = item else {
            self.add_problem(path, EXPECTED);
            return None;
        };
        let all_known = self.check_keys(path, map, SETUP_KEYS);
        let keys = ["file", "manifest", "wait"];
        let (key, source) = match keys.map(|key| get_non_null(map, key)) {
            [Some(_), None, None] => {
                let file = self.string(path, map, "file");
                ("file", file.map(ManifestSource::File))
            }
            [None, Some(manifest), None] => {
                let manifest = self.json(&source_map::key_path(path, "manifest"), manifest);
                ("manifest", manifest.map(ManifestSource::Inline))
            }
            [None, None, Some(_)] => return self.setup_wait(path, map),
            // A misspelt key was already reported.
            [None, None, None] if !all_known && !self.lenient => return None,
            _ => {
                self.add_problem(path, EXPECTED);
                return None;
            }
        };
        let count = self.bounded_integer(path, map, "count");
        let payload = self.bounded_integer(path, map, "payload");
        let rate_per_sec = self.rate(path, map, "rate").unwrap_or(0.0);
        if rate_per_sec != 0.0 && rate_per_sec < 0.001 {
            let message = "must be at least 0.001 objects per second, or 0 for no rate limit";
            self.add_problem(&source_map::key_path(path, "rate"), message);
        }
        Some(SetupEntry::Objects(SetupObjects {
            source: source?,
            count: count.unwrap_or(1),
            payload_bytes: payload.unwrap_or(0),
            rate_per_sec,
            path: source_map::key_path(path, key),
        }))
    }

    fn setup_wait(&mut self, path: &str, map: &Mapping) -> Option<SetupEntry> {
        for key in ["count", "payload", "rate"] {
            if get_non_null(map, key).is_some() {
                let message = "is only valid with `file` or `manifest`";
                self.add_problem(&source_map::key_path(path, key), message);
            }
        }
        self.duration(path, map, "wait").map(SetupEntry::Wait)
    }
}
