//! Records the facts, loads and runner groups of a benchmark.

use std::sync::atomic::Ordering::Relaxed;

use serde_json::Value;

use super::{MAX_LABELS, MAX_NAME_BYTES, MAX_TEXT_BYTES, Recorder, truncate};

/// The fact with which a plugin identifies its rendered templates.
const RENDERED_DIGEST_FACT: &str = "renderedDigest";
/// The fact with which a plugin reports that its file turns the cleanup off.
const KEEP_OBJECTS_FACT: &str = "keepObjects";

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LoadInfo {
    pub profile: Value,
    pub runners: u32,
}

impl LoadInfo {
    /// Stores a JSON profile as an object and a YAML profile as text.
    pub(crate) fn new(profile: &str, runners: u32) -> Self {
        Self {
            profile: serde_json::from_str(profile).unwrap_or_else(|_| profile.into()),
            runners,
        }
    }
}

/// The runner group of a load.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RunnerGroupInfo {
    pub load: String,
    /// `cluster` or `local`.
    pub placement: &'static str,
    pub count: u32,
    /// The number of runners that delivered a report.
    pub reported: usize,
    /// The time between the first and the last runner's start.
    pub(crate) start_skew_seconds: Option<f64>,
}

/// Information about the run in the report, other than measurements.
#[derive(Debug, Default)]
pub(crate) struct RunInfo {
    pub description: String,
    pub facts: Vec<(String, Value)>,
    /// Ordered by start time.
    pub loads: Vec<LoadInfo>,
    /// Ordered by end time.
    pub runners: Vec<RunnerGroupInfo>,
}

impl RunInfo {
    /// Appends the facts as strings. The host's facts are not replaced: a benchmark's fact with the same name is
    /// renamed to `benchmark/<name>`.
    pub(crate) fn add_to(&self, environment: &mut Vec<(String, String)>) {
        let host_fact_count = environment.len();
        for (name, value) in &self.facts {
            let text = match value {
                Value::String(text) => text.clone(),
                other => other.to_string(),
            };
            let is_taken = OPTIONAL_HOST_FACTS.contains(&name.as_str())
                || environment
                    .iter()
                    .take(host_fact_count)
                    .any(|(key, _)| key == name);
            environment.push((fact_name(name, is_taken), text));
        }
    }
}

/// Facts that the host sets only for some runs. Their absence has a meaning too, so a benchmark may never set them.
const OPTIONAL_HOST_FACTS: [&str; 5] = [
    kperf_report::SIMULATOR_KEY,
    kperf_results::terminal_summary::UNOPTIMISED_KEY,
    "grants",
    kperf_results::compare::VERSION_KEY,
    kperf_results::compare::FEATURE_GATES_KEY,
];

pub(crate) fn fact_name(name: &str, is_taken: bool) -> String {
    if is_taken {
        format!("benchmark/{name}")
    } else {
        name.to_owned()
    }
}

impl Recorder {
    pub(crate) fn set_description(&self, text: String) {
        self.state.lock().run_info.description = truncate(text, MAX_TEXT_BYTES);
    }

    /// Adds a fact, or replaces the fact with the same name. A value that is not valid JSON is stored as a string.
    pub(crate) fn set_fact(&self, name: String, value: String) {
        let name = truncate(name, MAX_NAME_BYTES);
        let value = truncate(value, MAX_TEXT_BYTES);
        let value = serde_json::from_str(&value).unwrap_or(Value::String(value));
        let mut state = self.state.lock();
        if name == RENDERED_DIGEST_FACT {
            state.rendered_digest = Some(value);
            return;
        }
        if name == KEEP_OBJECTS_FACT {
            self.keeps_objects.store(value == true, Relaxed);
            return;
        }
        let facts = &mut state.run_info.facts;
        let fits = facts.len() < MAX_LABELS;
        if let Some((_, existing)) = facts.iter_mut().find(|(other, _)| *other == name) {
            *existing = value;
        } else if state.admit(fits) {
            state.run_info.facts.push((name, value));
        }
    }

    pub(crate) fn keeps_objects(&self) -> bool {
        self.keeps_objects.load(Relaxed)
    }

    pub(crate) fn rendered_digest(&self) -> Option<Value> {
        self.state.lock().rendered_digest.clone()
    }

    pub(crate) fn add_load(&self, load: LoadInfo) {
        let mut state = self.state.lock();
        if state.admit_entry(|state| state.run_info.loads.len()) {
            state.run_info.loads.push(load);
        }
    }

    pub(crate) fn add_runner_group(&self, group: RunnerGroupInfo) {
        let mut state = self.state.lock();
        if state.admit_entry(|state| state.run_info.runners.len()) {
            state.run_info.runners.push(group);
        }
    }
}
