//! Describes a benchmark's configuration and input files in the report, so that `compare` can detect differences.
//!
//! Any text may be a secret, so only numbers, booleans and durations are stored as they are.

use std::collections::BTreeSet;

use kperf_cluster::api::chunked_payload::sha256;
use kperf_formats::go_duration;
use kperf_input::{overrides::key_aliases, variables::fingerprint};
use kperf_results::compare::SETTING_PREFIX;
use parking_lot::Mutex;
use serde_json::Value;

#[derive(Default)]
pub(super) struct Settings {
    file_digests: Mutex<BTreeSet<String>>,
}

impl Settings {
    /// Records a file that the benchmark has read.
    pub(super) fn add_file(&self, text: &str) {
        self.file_digests.lock().insert(sha256(text.as_bytes()));
    }

    /// Returns one fact for each top-level key of `config`, and one for all files. An alias is recorded under its standard key.
    pub(super) fn to_facts(
        &self,
        config: &Value,
        schema: &Value,
        run_id: &str,
    ) -> Vec<(String, String)> {
        let digests: String = self.file_digests.lock().iter().cloned().collect();
        let files = if digests.is_empty() {
            "none".to_owned()
        } else {
            fingerprint(&digests)
        };
        config
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(_, value)| !value.is_null())
            .filter_map(|(key, value)| {
                let key = match key_aliases(schema).find(|(alias, _)| alias == key) {
                    // The alias only has its default.
                    Some((_, standard)) if !config[standard].is_null() => return None,
                    Some((_, standard)) => standard,
                    None => key,
                };
                Some((key, describe(value, run_id)))
            })
            .chain([("input_files", files)])
            .map(|(key, value)| (format!("{SETTING_PREFIX}{key}"), value))
            .collect()
    }
}

fn describe(value: &Value, run_id: &str) -> String {
    match value {
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::String(text) if go_duration::parse(text).is_ok() => text.clone(),
        _ => {
            let mut value = value.clone();
            value.sort_all_objects();
            fingerprint(&value.to_string().replace(run_id, "$run"))
        }
    }
}
