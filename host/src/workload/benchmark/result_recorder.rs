//! Records the results that a benchmark reports while it runs. The host stores them, so none are lost if the benchmark
//! fails later.

mod failed_creations;

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use kperf_engine::{phase_result::EndReason, request::redaction::redact_output};
use kperf_formats::{
    finding_subjects::{NEXT_SUBJECT, Subjects},
    missing_samples::{self, MissingSamples},
    report_names::{EVALUATED_THRESHOLD_DOCUMENT, PENDING_THRESHOLD_DOCUMENT},
};
use kperf_report::{self as report, Severity};
use kperf_results::{
    names::{code, metric},
    report_builder::{self, ExtraResults, MeasuredPhase},
};
use kperf_runtime::benchmark::Second;
use parking_lot::Mutex;
use serde_json::Value;

use super::pause_detector::{self, PauseDetector};

/// Applies separately to metrics, distributions, findings and phases.
const MAX_ENTRIES: usize = 10_000;
/// Longer texts are truncated.
const MAX_TEXT_BYTES: usize = 16 << 10;
/// Longer names and labels are truncated.
const MAX_NAME_BYTES: usize = 256;
/// Per entry.
const MAX_LABELS: usize = 32;
/// Across all distributions.
const MAX_VALUES: usize = 20_000_000;
/// Across all object tables.
const MAX_ROWS: usize = 1_000_000;
/// For the missing samples of one distribution.
const MAX_DESCRIPTION_BYTES: usize = 64 << 10;
const MAX_DOCUMENT_BYTES: usize = 4 << 20;
/// Below the 1000 files that an exporter may write.
const MAX_DOCUMENTS: usize = 900;
const MAX_TOTAL_DOCUMENT_BYTES: usize = 256 << 20;
/// Maximum number of per-second records, across all loads.
const MAX_SECONDS: usize = 1_000_000;

fn truncate(mut text: String, max_bytes: usize) -> String {
    text.truncate(text.floor_char_boundary(max_bytes));
    text
}

fn truncate_labels(labels: impl IntoIterator<Item = (String, String)>) -> report::Labels {
    let labels = labels.into_iter().take(MAX_LABELS);
    report::labels(labels.map(|(name, text)| {
        (
            truncate(name, MAX_NAME_BYTES),
            truncate(text, MAX_NAME_BYTES),
        )
    }))
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LoadInfo {
    pub(crate) profile: Value,
    pub(crate) runners: u32,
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
    pub(crate) load: String,
    /// `cluster` or `local`.
    pub(crate) placement: &'static str,
    pub(crate) count: u32,
    /// The number of runners that delivered a report.
    pub(crate) reported: usize,
    /// The time between the first and the last runner's start.
    pub(crate) start_skew_seconds: Option<f64>,
}

/// Information about the run in the report, other than measurements.
#[derive(Debug, Default)]
pub(crate) struct RunInfo {
    pub(crate) description: String,
    pub(crate) facts: Vec<(String, Value)>,
    /// Ordered by start time.
    pub(crate) loads: Vec<LoadInfo>,
    /// Ordered by end time.
    pub(crate) runners: Vec<RunnerGroupInfo>,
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

pub(super) fn fact_name(name: &str, is_taken: bool) -> String {
    if is_taken {
        format!("benchmark/{name}")
    } else {
        name.to_owned()
    }
}

#[derive(Default)]
pub(crate) struct Recorder {
    state: Mutex<RecorderState>,
    pub(super) pauses: Arc<PauseDetector>,
}

#[derive(Default)]
struct RecorderState {
    results: ExtraResults,
    phases: Vec<MeasuredPhase>,
    /// The phases that runners have ended. Their reports arrive at the end of the load.
    expected_phases: BTreeSet<String>,
    run_info: RunInfo,
    subjects: Subjects,
    /// The subject of the plugin's next finding.
    next_subject: Option<String>,
    missing_samples: Vec<MissingSamples>,
    /// The description of the next distribution.
    next_missing_samples: Option<MissingSamples>,
    /// The subjects of the plugin's own thresholds that it has not evaluated yet.
    pending_thresholds: BTreeSet<String>,
    /// The name of the plugin's next bulk, if that bulk is set-up or cleanup.
    unmeasured_bulk: Option<String>,
    values: usize,
    rows: usize,
    /// Per-second records, each with the name of its phase.
    seconds: Vec<(Arc<str>, Second)>,
    dropped: u64,
    /// The name of the loads whose load generator self-check counts for the result. `None` means all loads.
    deciding_part: Option<String>,
}

impl RecorderState {
    fn admit(&mut self, fits: bool) -> bool {
        if !fits {
            self.dropped += 1;
        }
        fits
    }

    /// Stores the description of a new distribution, if the distribution lacks any object.
    fn add_missing_samples(&mut self, mut missing: MissingSamples, latency: &report::Distribution) {
        if let Some(tracked) = missing.tracked.take() {
            let existing = latency.times.count.saturating_add(latency.missing);
            let creations = failed_creations::count(&self.phases, &tracked);
            let absent = creations.absent_objects(existing);
            if tracked.is_filtered {
                // Successful creations of other objects lower the estimate.
                missing.possibly_failed = absent.max(creations.failed);
            } else {
                missing.failed = absent;
            }
        }
        if latency.missing > 0 || missing.failed > 0 || missing.possibly_failed > 0 {
            missing.distribution.clone_from(&latency.name);
            missing.labels.clone_from(&latency.labels);
            self.missing_samples.push(missing);
        }
    }

    fn missing_samples_document(&self) -> Option<report::Document> {
        let descriptions = Some(&self.missing_samples).filter(|all| !all.is_empty())?;
        Some(report::Document {
            name: missing_samples::DOCUMENT.to_owned(),
            labels: report::Labels::new(),
            text: serde_json::to_string(descriptions).ok()?,
        })
    }

    fn admit_entry(&mut self, length: impl Fn(&ExtraResults) -> usize) -> bool {
        let fits = length(&self.results) < MAX_ENTRIES;
        self.admit(fits)
    }

    /// An oversized document is dropped instead of being truncated.
    fn add_document(&mut self, name: String, labels: report::Labels, text: String) {
        let documents = &self.results.documents;
        let bytes: usize = documents.iter().map(|document| document.text.len()).sum();
        let fits = text.len() <= MAX_DOCUMENT_BYTES.min(MAX_TOTAL_DOCUMENT_BYTES - bytes)
            && documents.len() < MAX_DOCUMENTS;
        if self.admit(fits) {
            let name = truncate(name, MAX_NAME_BYTES);
            let document = report::Document { name, labels, text };
            self.results.documents.push(document);
        }
    }
}

impl Recorder {
    pub(crate) fn add_metric(
        &self,
        name: String,
        value: f64,
        unit: String,
        labels: impl IntoIterator<Item = (String, String)>,
    ) {
        let mut state = self.state.lock();
        if state.admit_entry(|results| results.metrics.len()) {
            state.results.metrics.push(report::Metric {
                name: truncate(name, MAX_NAME_BYTES).replace('-', "_"),
                value,
                unit: truncate(unit, MAX_NAME_BYTES),
                labels: truncate_labels(labels),
            });
        }
    }

    /// Returns the number of objects that have no latency in a distribution. The benchmark reports this number
    /// beforehand, as a metric such as `pods_without_times` with the same labels and with the distribution's name as
    /// `transition`.
    pub(crate) fn missing_samples(&self, distribution: &str, labels: &[(String, String)]) -> u64 {
        let transition = ("transition".to_owned(), distribution.to_owned());
        let labels = truncate_labels(labels.iter().cloned().chain([transition]));
        let state = self.state.lock();
        let mut metrics = state.results.metrics.iter().rev();
        let latest = metrics
            .find(|metric| metric.name.ends_with("_without_times") && metric.labels == labels);
        latest.map_or(0, |metric| metric.value as u64)
    }

    /// Completes the plugin's description of the next distribution with that of a tracker.
    pub(crate) fn describe_missing_samples(&self, observed: MissingSamples) {
        let next = &mut self.state.lock().next_missing_samples;
        match next {
            None => *next = Some(observed),
            Some(missing) if missing.unfinished == 0 && missing.pending.is_empty() => {
                (missing.unfinished, missing.pending) = (observed.unfinished, observed.pending);
            }
            Some(_) => {}
        }
    }

    pub(crate) fn add_distribution(
        &self,
        name: String,
        labels: impl IntoIterator<Item = (String, String)>,
        values_ns: Vec<u64>,
        missing: u64,
    ) -> report::Distribution {
        let count = values_ns.len();
        let (name, labels) = (truncate(name, MAX_NAME_BYTES), truncate_labels(labels));
        let distribution = report_builder::distribution(name, labels, values_ns, missing);
        let mut state = self.state.lock();
        let fits =
            state.values + count <= MAX_VALUES && state.results.distributions.len() < MAX_ENTRIES;
        let description = state.next_missing_samples.take();
        if state.admit(fits) {
            if let Some(description) = description {
                state.add_missing_samples(description, &distribution);
            }
            state.values += count;
            state.results.distributions.push(distribution.clone());
        }
        distribution
    }

    pub(crate) fn add_object_table(&self, table: report::ObjectTable) {
        let mut state = self.state.lock();
        let rows = state.rows + table.names.len();
        if state.admit(rows <= MAX_ROWS) {
            state.rows = rows;
            state.results.objects.push(table);
        }
    }

    /// Some documents are messages to the host, which the report does not include.
    pub(crate) fn add_document(
        &self,
        name: String,
        labels: impl IntoIterator<Item = (String, String)>,
        text: String,
    ) {
        let mut state = self.state.lock();
        let subject = |text| truncate(text, MAX_TEXT_BYTES);
        match &*name {
            missing_samples::NEXT_DISTRIBUTION => {
                let fits = state.admit(text.len() <= MAX_DESCRIPTION_BYTES);
                state.next_missing_samples =
                    fits.then(|| serde_json::from_str(&text).ok()).flatten();
            }
            NEXT_SUBJECT => state.next_subject = Some(subject(text)),
            PENDING_THRESHOLD_DOCUMENT => {
                let fits = state.pending_thresholds.len() < MAX_ENTRIES;
                if state.admit(fits) {
                    state.pending_thresholds.insert(subject(text));
                }
            }
            EVALUATED_THRESHOLD_DOCUMENT => {
                state.pending_thresholds.remove(&subject(text));
            }
            _ => state.add_document(name, truncate_labels(labels), text),
        }
    }

    pub(crate) fn add_finding(&self, severity: Severity, code: &str, message: String) {
        let mut state = self.state.lock();
        if state.admit_entry(|results| results.findings.len()) {
            state
                .results
                .findings
                .push(truncated_finding(severity, code, message));
        }
    }

    pub(crate) fn add_finding_once(&self, severity: Severity, code: &str, message: &str) {
        let is_same = |finding: &report::Finding| finding.code == code;
        if !self.state.lock().results.findings.iter().any(is_same) {
            self.add_finding(severity, code, message.to_owned());
        }
    }

    pub(crate) fn add_plugin_finding(&self, severity: Severity, code: &str, message: String) {
        let mut state = self.state.lock();
        let subject = state.next_subject.take();
        if state.admit_entry(|results| results.findings.len()) {
            let finding = truncated_finding(severity, code, message);
            if let Some(subject) = subject {
                // The key must equal the message in the final report.
                let message = redact_output(&finding.message);
                state.subjects.insert(message, subject);
            }
            state.results.findings.push(finding);
        }
    }

    /// Lists the thresholds that the plugin has announced, but not evaluated.
    pub(crate) fn report_pending_thresholds(&self) {
        let pending = std::mem::take(&mut self.state.lock().pending_thresholds);
        for subject in pending {
            let message = format!("the benchmark ended without evaluating `{subject}`");
            self.state.lock().next_subject = Some(subject);
            self.add_plugin_finding(Severity::Warning, code::THRESHOLD_NOT_EVALUATED, message);
        }
    }

    /// Adds a host finding about the end of the run. It is never dropped because of a limit.
    pub(crate) fn add_final_finding(&self, severity: Severity, code: &str, message: String) {
        let finding = truncated_finding(severity, code, message);
        self.state.lock().results.findings.push(finding);
    }

    pub(crate) fn add_phase(&self, mut phase: MeasuredPhase) {
        phase.report.name = truncate(phase.report.name, MAX_NAME_BYTES);
        let mut state = self.state.lock();
        let fits = state.phases.len() < MAX_ENTRIES;
        if state.admit(fits) {
            state.phases.push(phase);
        }
    }

    pub(crate) fn set_unmeasured_bulk(&self, name: String) {
        self.state.lock().unmeasured_bulk = Some(name);
    }

    /// Returns whether the plugin has marked the bulk that is starting as set-up or cleanup.
    pub(crate) fn take_unmeasured_bulk(&self, name: &str) -> bool {
        self.state.lock().unmeasured_bulk.take().as_deref() == Some(name)
    }

    /// Reads the phases in the order in which they ended.
    pub(crate) fn with_phases<T>(&self, read: impl FnOnce(&[MeasuredPhase]) -> T) -> T {
        read(&self.state.lock().phases)
    }

    pub(crate) fn expect_phase(&self, name: &str) {
        self.state.lock().expected_phases.insert(name.to_owned());
    }

    pub(crate) fn expects_phase(&self, name: &str) -> bool {
        self.state.lock().expected_phases.contains(name)
    }

    pub(crate) fn set_description(&self, text: String) {
        self.state.lock().run_info.description = truncate(text, MAX_TEXT_BYTES);
    }

    /// Adds a fact, or replaces the fact with the same name. A value that is not valid JSON is stored as a string.
    pub(crate) fn set_fact(&self, name: String, value: String) {
        let (name, value) = (
            truncate(name, MAX_NAME_BYTES),
            truncate(value, MAX_TEXT_BYTES),
        );
        let value = serde_json::from_str(&value).unwrap_or(Value::String(value));
        let mut state = self.state.lock();
        let existing = state
            .run_info
            .facts
            .iter()
            .position(|(existing, _)| *existing == name);
        match existing.and_then(|index| state.run_info.facts.get_mut(index)) {
            Some((_, existing)) => *existing = value,
            None => {
                let fits = state.run_info.facts.len() < MAX_LABELS;
                if state.admit(fits) {
                    state.run_info.facts.push((name, value));
                }
            }
        }
    }

    pub(crate) fn add_load(&self, load: LoadInfo) {
        let mut state = self.state.lock();
        let fits = state.run_info.loads.len() < MAX_ENTRIES;
        if state.admit(fits) {
            state.run_info.loads.push(load);
        }
    }

    pub(crate) fn add_runner_group(&self, group: RunnerGroupInfo) {
        let mut state = self.state.lock();
        let fits = state.run_info.runners.len() < MAX_ENTRIES;
        if state.admit(fits) {
            state.run_info.runners.push(group);
        }
    }

    pub(crate) fn add_second(&self, phase: &Arc<str>, second: Second) {
        let mut state = self.state.lock();
        if state.seconds.len() < MAX_SECONDS {
            state.seconds.push((Arc::clone(phase), second));
        }
    }

    pub(crate) fn seconds(&self, part: &str) -> Vec<Second> {
        let state = self.state.lock();
        let matching = state.seconds.iter().filter(|(phase, _)| **phase == *part);
        matching.map(|(_, second)| *second).collect()
    }

    /// Returns the phases of bulks and runner groups.
    pub(crate) fn phases_without_intervals(&self) -> Vec<report::Phase> {
        let state = self.state.lock();
        let with_intervals: BTreeSet<&str> =
            state.seconds.iter().map(|(phase, _)| &**phase).collect();
        let phases = state.phases.iter().map(|phase| &phase.report);
        phases
            .filter(|phase| !with_intervals.contains(&*phase.name))
            .cloned()
            .collect()
    }

    /// Marks the measurements of a part as usable, whatever the load generator's self-check found.
    pub(crate) fn accept_measurements(&self, part: &str) {
        let mut state = self.state.lock();
        let phases = state
            .phases
            .iter_mut()
            .filter(|phase| phase.report.name == part);
        phases.for_each(MeasuredPhase::downgrade_self_check);
    }

    pub(crate) fn set_deciding_part(&self, part: String) {
        self.state.lock().deciding_part = Some(part);
    }

    /// Returns one part of the run: the phases with that name, and the results whose `part` label has that value.
    pub(crate) fn part(&self, part: &str) -> (Vec<MeasuredPhase>, ExtraResults) {
        let state = self.state.lock();
        let phases = state
            .phases
            .iter()
            .filter(|phase| phase.report.name == part);
        let belongs_to_part =
            |labels: &report::Labels| labels.get("part").is_some_and(|label| label == part);
        let metrics = state.results.metrics.iter();
        let distributions = state.results.distributions.iter();
        let results = ExtraResults {
            metrics: metrics
                .filter(|metric| belongs_to_part(&metric.labels))
                .cloned()
                .collect(),
            distributions: distributions
                .filter(|distribution| belongs_to_part(&distribution.labels))
                .cloned()
                .collect(),
            documents: Vec::from_iter(state.missing_samples_document()),
            ..ExtraResults::default()
        };
        let mut phases: Vec<MeasuredPhase> = phases.cloned().collect();
        self.add_pauses(&mut phases);
        (phases, results)
    }

    /// Records the pauses of this process as the send lag of the bulk operations. The objects of a bulk are timed until
    /// long after its end.
    fn add_pauses(&self, phases: &mut [MeasuredPhase]) {
        for phase in phases.iter_mut().filter(|phase| !phase.is_load()) {
            let start = UNIX_EPOCH + Duration::from_micros(phase.report.start_unix_us);
            let pause = self.pauses.max_since(start).as_secs_f64();
            let lag = report::Metric::new(metric::SEND_LAG_MAX, pause, "seconds");
            phase.report.metrics.push(lag);
        }
    }

    pub(crate) fn take(
        &self,
        length: Duration,
        ended: EndReason,
    ) -> (Vec<MeasuredPhase>, ExtraResults, RunInfo) {
        let mut state = std::mem::take(&mut *self.state.lock());
        if state.dropped > 0 {
            state.results.findings.push(report::Finding::warning(
                code::REPORT_LEFT_OUT,
                format!(
                    "the benchmark's results exceed the size limits of the report; dropped {}",
                    kperf_text::count_as(state.dropped, "report entry", "report entries")
                ),
            ));
        }
        self.add_pauses(&mut state.phases);
        pause_detector::warn_about_pause(&mut state.phases);
        if let Some(part) = &state.deciding_part {
            let others = state
                .phases
                .iter_mut()
                .filter(|phase| phase.report.name != *part);
            others.for_each(MeasuredPhase::discard_self_check);
        }
        let document = state.missing_samples_document();
        state.results.documents.extend(document);
        state.results.add_subjects(state.subjects);
        state.results.length = Some(length);
        state.results.ended = Some(ended);
        state.phases.sort_by_key(|phase| phase.report.start_unix_us);
        (state.phases, state.results, state.run_info)
    }
}

fn truncated_finding(severity: Severity, code: &str, message: String) -> report::Finding {
    report::Finding::with_severity(
        severity,
        &truncate(code.to_owned(), MAX_NAME_BYTES),
        truncate(message, MAX_TEXT_BYTES),
    )
}

#[cfg(test)]
mod tests;
