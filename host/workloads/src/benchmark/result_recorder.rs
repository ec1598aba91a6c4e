//! Records the results that a benchmark reports while it runs. The host stores them, so none are lost if the benchmark
//! fails later.

mod distributions;
mod phases;
mod run_info;
mod slowest_objects;
mod thresholds;

use std::{collections::BTreeSet, sync::Arc, sync::atomic::AtomicBool, time::Duration};

use kperf_engine::phase_result::EndReason;
use kperf_formats::{finding_subjects::NEXT_SUBJECT, missing_samples::MissingSamples};
use kperf_report::{self as report, ConditionKind, Facts, Severity};
use kperf_results::{
    facts,
    names::code,
    report_builder::{ExtraResults, MeasuredPhase, subjects_document},
};
use kperf_runtime::benchmark::Second;
use parking_lot::Mutex;
use run_result::{latency_by_arrival::LatencyByArrival, time_series::Timeline};

pub(super) use self::run_info::{LoadInfo, RunInfo, RunnerGroupInfo, fact_name};
use self::slowest_objects::SlowestObjects;
use super::pause_detector::PauseDetector;

/// Applies separately to metrics, distributions, findings and phases.
const MAX_ENTRIES: usize = 10_000;
/// Longer texts are truncated.
const MAX_TEXT_BYTES: usize = 16 << 10;
/// Longer names and labels are truncated.
const MAX_NAME_BYTES: usize = 256;
/// Per entry.
const MAX_LABELS: usize = 32;
/// Across all object tables.
const MAX_ROWS: usize = 1_000_000;
/// A plugin must not replace the documents of the host, such as the validated descriptors.
const HOST_DOCUMENT_PREFIX: &str = "kperf-host.io/";
const MAX_DOCUMENT_BYTES: usize = 4 << 20;
/// Below the 1000 files that an exporter may write.
const MAX_DOCUMENTS: usize = 900;
const MAX_TOTAL_DOCUMENT_BYTES: usize = 256 << 20;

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

#[derive(Default)]
pub(crate) struct Recorder {
    state: Mutex<RecorderState>,
    /// Outlasts [`Self::take`].
    keeps_objects: AtomicBool,
    pub(super) pauses: Arc<PauseDetector>,
}

#[derive(Default)]
struct RecorderState {
    results: ExtraResults,
    phases: Vec<MeasuredPhase>,
    /// The phases that runners have ended. Their reports arrive at the end of the load.
    expected_phases: BTreeSet<String>,
    run_info: RunInfo,
    /// No part of the report, because the digest allows guessing the secrets in the templates.
    rendered_digest: Option<serde_json::Value>,
    /// The subject of the plugin's next finding.
    next_subject: Option<String>,
    missing_samples: Vec<MissingSamples>,
    latencies_by_arrival: Vec<LatencyByArrival>,
    slowest_objects: SlowestObjects,
    /// The subjects of the plugin's own thresholds that it has not evaluated yet.
    pending_thresholds: BTreeSet<String>,
    /// The message of the first of the plugin's own thresholds that has failed.
    failed_threshold: Option<String>,
    /// Likewise, of the first that has neither passed nor failed. Both outlast the limit on findings.
    unevaluated_threshold: Option<String>,
    /// The plugin has reported that its failure is only an inconclusive result.
    is_inconclusive: bool,
    /// The single values in all distributions.
    values: usize,
    /// The rows in all object tables.
    rows: usize,
    /// Per-second records, each with the name of its phase.
    seconds: Vec<(Arc<str>, Second)>,
    /// The entries that exceeded a limit.
    dropped: u64,
    /// The name of the loads whose load generator self-check counts for the result. `None` means all loads.
    deciding_part: Option<String>,
}

impl RecorderState {
    /// Returns `fits`, and counts the entry as dropped if it is false.
    fn admit(&mut self, fits: bool) -> bool {
        if !fits {
            self.dropped += 1;
        }
        fits
    }

    /// A threshold may apply to a measurement, so a dropped measurement affects the result.
    fn admit_measurement(&mut self, fits: bool) -> bool {
        if !fits {
            self.results
                .facts
                .record(ConditionKind::MeasurementsOmitted);
        }
        self.admit(fits)
    }

    fn admit_entry(&mut self, length: impl Fn(&Self) -> usize) -> bool {
        self.admit(length(self) < MAX_ENTRIES)
    }

    fn add_finding(&mut self, mut finding: report::Finding, subject: Option<String>) {
        if finding.code == code::THRESHOLD_NOT_EVALUATED {
            self.unevaluated_threshold
                .get_or_insert(finding.message.clone());
        }
        if self.admit_entry(|state| state.results.findings.len()) {
            finding.subject = subject.map(|subject| truncate(subject, MAX_TEXT_BYTES));
            let thresholds = &mut self.results.facts.benchmark_thresholds;
            thresholds.extend(run_result::benchmark_threshold::from_finding(&finding));
            self.results.findings.push(finding);
        }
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
        let fits = state.results.metrics.len() < MAX_ENTRIES;
        if state.admit_measurement(fits) {
            state.results.metrics.push(report::Metric {
                name: truncate(name, MAX_NAME_BYTES).replace('-', "_"),
                value,
                unit: truncate(unit, MAX_NAME_BYTES),
                labels: truncate_labels(labels),
            });
        }
    }

    pub(crate) fn add_object_table(&self, table: report::ObjectTable) {
        let mut state = self.state.lock();
        let rows = state.rows + table.names.len();
        if state.admit(rows <= MAX_ROWS) {
            state.rows = rows;
            state.results.objects.push(table);
        }
    }

    pub(crate) fn add_document(
        &self,
        name: String,
        labels: impl IntoIterator<Item = (String, String)>,
        text: String,
    ) {
        let mut state = self.state.lock();
        match &*name {
            // Up to `kperf:benchmark` 0.1.7, a plugin passes the subject of its next finding as a document.
            NEXT_SUBJECT => state.next_subject = Some(text),
            reserved if reserved.starts_with(HOST_DOCUMENT_PREFIX) => {}
            _ => state.add_document(name, truncate_labels(labels), text),
        }
    }

    pub(crate) fn timeline(&self) -> Timeline {
        let state = self.state.lock();
        let mut timeline = Timeline::default();
        for part in (state.results.documents.iter()).filter_map(Timeline::from_document) {
            timeline.append(part);
        }
        timeline
    }

    pub(crate) fn add_finding(&self, severity: Severity, code: &str, message: String) {
        let finding = truncated_finding(severity, code, message);
        self.state.lock().add_finding(finding, None);
    }

    /// Does nothing and returns false if the run has a finding with the same code already.
    pub(crate) fn add_finding_once(&self, severity: Severity, code: &str, message: &str) -> bool {
        let is_same = |finding: &report::Finding| finding.code == code;
        let mut state = self.state.lock();
        let is_new = !state.results.findings.iter().any(is_same);
        if is_new {
            state.add_finding(truncated_finding(severity, code, message.to_owned()), None);
        }
        is_new
    }

    /// Does nothing if the run has the same finding already.
    pub(crate) fn add_distinct_finding(&self, severity: Severity, code: &str, message: String) {
        let finding = truncated_finding(severity, code, message);
        let mut state = self.state.lock();
        if !state.results.findings.contains(&finding) {
            state.add_finding(finding, None);
        }
    }

    pub(crate) fn add_plugin_finding(
        &self,
        subject: Option<String>,
        severity: Severity,
        code: &str,
        message: String,
    ) {
        let mut state = self.state.lock();
        let subject = subject.or(state.next_subject.take());
        let finding = truncated_finding(severity, code, message);
        // The plugin interface has no other way to report these facts.
        state.is_inconclusive |= finding.code == code::INCONCLUSIVE;
        if state.results.findings.len() < MAX_ENTRIES {
            facts::record_self_check(&mut state.results.facts, &finding.code, severity);
        }
        state.add_finding(finding, subject);
    }

    /// Returns whether the plugin has reported that its failure is only an inconclusive result.
    pub(super) fn is_inconclusive(&self) -> bool {
        self.state.lock().is_inconclusive
    }

    pub(super) fn record(&self, kind: ConditionKind) {
        self.update_facts(|facts| facts.record(kind));
    }

    pub(crate) fn update_facts(&self, update: impl FnOnce(&mut Facts)) {
        update(&mut self.state.lock().results.facts);
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let state = self.state.lock();
        (state.results.findings.iter())
            .filter(|finding| finding.severity() == Some(Severity::Warning))
            .map(|finding| finding.message.clone())
            .collect()
    }

    /// Adds a host finding about the end of the run. It is never dropped because of a limit.
    pub(crate) fn add_final_finding(&self, severity: Severity, code: &str, message: String) {
        let finding = truncated_finding(severity, code, message);
        self.state.lock().results.findings.push(finding);
    }

    pub(super) fn take(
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
        self.pauses.warn_about_pause(&mut state.phases);
        if let Some(part) = &state.deciding_part {
            phases::discard_other_self_checks(&mut state.phases, part);
        }
        let documents = [
            state.missing_samples_document(),
            state.latency_by_arrival_document(),
            state.slowest_objects.to_document(),
            subjects_document(&state.results.findings),
        ];
        state
            .results
            .documents
            .extend(documents.into_iter().flatten());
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
