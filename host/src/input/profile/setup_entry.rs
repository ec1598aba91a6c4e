//! Parses `setup`: the objects that are created before the load and deleted after it.

use std::time::Duration;

use serde_json::{Value, json};
use serde_yaml::{Mapping, Value as Yaml};

use super::{
    source_map,
    yaml_fields::{FieldReader, get_non_null},
};

/// The keys of an entry of `setup`.
pub const SETUP_KEYS: &[&str] = &["file", "manifest", "count", "payload", "rate", "wait"];
pub const MAX_SETUP_COUNT: u64 = 1_000_000;
/// The request size limit of API servers.
pub const MAX_SETUP_PAYLOAD_BYTES: u64 = 3 << 20;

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
    pub(super) fn setup(&mut self, profile: &Yaml) -> Vec<SetupEntry> {
        let top = profile.as_mapping();
        match top.and_then(|top| get_non_null(top, "setup")) {
            None => Vec::new(),
            Some(Yaml::Sequence(items)) => items
                .iter()
                .enumerate()
                .filter_map(|(index, item)| {
                    self.setup_entry(&source_map::item_path("setup", index), item)
                })
                .collect(),
            Some(_) => {
                let message = "must be a list of entries such as `{file: widget.yaml}`";
                self.add_problem("setup", message);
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
        let count = self.integer_up_to(path, map, "count", MAX_SETUP_COUNT);
        let payload = self.integer_up_to(path, map, "payload", MAX_SETUP_PAYLOAD_BYTES);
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

    fn integer_up_to(&mut self, path: &str, map: &Mapping, key: &str, max: u64) -> Option<u64> {
        let value = self.integer(path, map, key)?;
        let in_range = u64::try_from(value).ok().filter(|value| *value <= max);
        if in_range.is_none() {
            let message = format!("must be between 0 and {max}, not {value}");
            self.add_problem(&source_map::key_path(path, key), message);
        }
        in_range
    }
}
