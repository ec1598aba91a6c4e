//! Records the results that a benchmark reports while it runs. The host stores them, so none are lost if the benchmark
//! fails later.

mod judge;

use std::{sync::Arc, time::Duration};

use kperf_load::result::Ended;
use kperf_report::{self as report, Severity};
use kperf_results::measured::{self, MeasuredPhase, Results};
use kperf_runtime::benchmark::Second;
use parking_lot::Mutex;
use serde_json::Value;

/// Applies separately to metrics, distributions, findings and phases.
const MOST: usize = 10_000;
/// Longer texts are truncated.
const TEXT_BYTES: usize = 16 << 10;
/// Longer names and labels are truncated.
const WORD_BYTES: usize = 256;
/// Per entry.
const MOST_LABELS: usize = 32;
/// Across all distributions.
const MOST_VALUES: usize = 20_000_000;
/// Across all object tables.
const MOST_ROWS: usize = 1_000_000;
const DOCUMENT_BYTES: usize = 4 << 20;
/// Below the 1000 files that an exporter may write.
const MOST_DOCUMENTS: usize = 900;
const ALL_DOCUMENTS_BYTES: usize = 256 << 20;
/// Maximum number of per-second records, across all loads.
const MOST_SECONDS: usize = 1_000_000;

fn cut(mut text: String, bytes: usize) -> String {
    text.truncate(text.floor_char_boundary(bytes));
    text
}

fn cut_labels(labels: impl IntoIterator<Item = (String, String)>) -> report::Labels {
    let labels = labels.into_iter().take(MOST_LABELS);
    report::labels(labels.map(|(name, text)| (cut(name, WORD_BYTES), cut(text, WORD_BYTES))))
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LoadUse {
    pub(crate) profile: Value,
    pub(crate) runners: u32,
}

impl LoadUse {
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
pub(crate) struct RunnersUse {
    pub(crate) load: String,
    /// `cluster` or `local`.
    pub(crate) place: &'static str,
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
    pub(crate) loads: Vec<LoadUse>,
    /// Ordered by end time.
    pub(crate) runners: Vec<RunnersUse>,
}

impl RunInfo {
    /// Appends the facts as strings. The host's facts are not replaced: a benchmark's fact with the same name is
    /// renamed to `benchmark/<name>`.
    pub(crate) fn add_to(&self, environment: &mut Vec<(String, String)>) {
        let own = environment.len();
        for (name, value) in &self.facts {
            let text = match value {
                Value::String(text) => text.clone(),
                other => other.to_string(),
            };
            let is_taken = environment.iter().take(own).any(|(key, _)| key == name);
            environment.push((fact_name(name, is_taken), text));
        }
    }
}

pub(super) fn fact_name(name: &str, is_taken: bool) -> String {
    if is_taken {
        format!("benchmark/{name}")
    } else {
        name.to_owned()
    }
}

#[derive(Default)]
pub(crate) struct Reported(Mutex<Collected>);

#[derive(Default)]
struct Collected {
    results: Results,
    phases: Vec<MeasuredPhase>,
    told: RunInfo,
    values: usize,
    rows: usize,
    /// Per-second records, each with the name of its phase.
    seconds: Vec<(Arc<str>, Second)>,
    left_out: u64,
    /// The name of the loads whose load generator self-check counts for the result. `None` means all loads.
    concluded_from: Option<String>,
}

impl Collected {
    fn take_if(&mut self, fits: bool) -> bool {
        if !fits {
            self.left_out += 1;
        }
        fits
    }

    fn take_if_room(&mut self, length: impl Fn(&Results) -> usize) -> bool {
        let fits = length(&self.results) < MOST;
        self.take_if(fits)
    }
}

impl Reported {
    pub(crate) fn metric(
        &self,
        name: String,
        value: f64,
        unit: String,
        labels: impl IntoIterator<Item = (String, String)>,
    ) {
        let mut kept = self.0.lock();
        if kept.take_if_room(|results| results.metrics.len()) {
            kept.results.metrics.push(report::Metric {
                name: cut(name, WORD_BYTES).replace('-', "_"),
                value,
                unit: cut(unit, WORD_BYTES),
                labels: cut_labels(labels),
            });
        }
    }

    /// Returns the number of objects that have no latency in a distribution. The benchmark reports this number
    /// beforehand, as a metric such as `pods_without_times` with the same labels and with the distribution's name as
    /// `transition`.
    pub(crate) fn without_times(&self, distribution: &str, labels: &[(String, String)]) -> u64 {
        let transition = ("transition".to_owned(), distribution.to_owned());
        let labels = cut_labels(labels.iter().cloned().chain([transition]));
        let kept = self.0.lock();
        let mut metrics = kept.results.metrics.iter().rev();
        let found =
            metrics.find(|one| one.name.ends_with("_without_times") && one.labels == labels);
        found.map_or(0, |one| one.value as u64)
    }

    pub(crate) fn distribution(
        &self,
        name: String,
        labels: impl IntoIterator<Item = (String, String)>,
        values_ns: Vec<u64>,
        missing: u64,
    ) -> report::Distribution {
        let count = values_ns.len();
        let (name, labels) = (cut(name, WORD_BYTES), cut_labels(labels));
        let distribution = measured::distribution(name, labels, values_ns, missing);
        let mut kept = self.0.lock();
        let fits = kept.values + count <= MOST_VALUES && kept.results.distributions.len() < MOST;
        if kept.take_if(fits) {
            kept.values += count;
            kept.results.distributions.push(distribution.clone());
        }
        distribution
    }

    pub(crate) fn objects(&self, table: report::ObjectTable) {
        let mut kept = self.0.lock();
        let rows = kept.rows + table.names.len();
        if kept.take_if(rows <= MOST_ROWS) {
            kept.rows = rows;
            kept.results.objects.push(table);
        }
    }

    /// An oversized document is dropped instead of being truncated.
    pub(crate) fn document(
        &self,
        name: String,
        labels: impl IntoIterator<Item = (String, String)>,
        text: String,
    ) {
        let mut kept = self.0.lock();
        let documents = &kept.results.documents;
        let bytes: usize = documents.iter().map(|one| one.text.len()).sum();
        let fits = text.len() <= DOCUMENT_BYTES.min(ALL_DOCUMENTS_BYTES - bytes)
            && documents.len() < MOST_DOCUMENTS;
        if kept.take_if(fits) {
            kept.results.documents.push(report::Document {
                name: cut(name, WORD_BYTES),
                labels: cut_labels(labels),
                text,
            });
        }
    }

    pub(crate) fn finding(&self, severity: Severity, code: &str, message: String) {
        let mut kept = self.0.lock();
        if kept.take_if_room(|results| results.findings.len()) {
            kept.results.findings.push(finding(severity, code, message));
        }
    }

    /// Adds a host finding about the end of the run. It is never dropped because of a limit.
    pub(crate) fn conclusion(&self, severity: Severity, code: &str, message: String) {
        let finding = finding(severity, code, message);
        self.0.lock().results.findings.push(finding);
    }

    /// The findings that were added after [`Self::take`].
    pub(crate) fn take_findings(&self) -> Vec<report::Finding> {
        std::mem::take(&mut self.0.lock().results.findings)
    }

    pub(crate) fn phase(&self, mut phase: MeasuredPhase) {
        phase.report.name = cut(phase.report.name, WORD_BYTES);
        let mut kept = self.0.lock();
        let fits = kept.phases.len() < MOST;
        if kept.take_if(fits) {
            kept.phases.push(phase);
        }
    }

    pub(crate) fn describe(&self, text: String) {
        self.0.lock().told.description = cut(text, TEXT_BYTES);
    }

    /// Adds a fact, or replaces the fact with the same name. A value that is not valid JSON is stored as a string.
    pub(crate) fn fact(&self, name: String, value: String) {
        let (name, value) = (cut(name, WORD_BYTES), cut(value, TEXT_BYTES));
        let value = serde_json::from_str(&value).unwrap_or(Value::String(value));
        let mut kept = self.0.lock();
        let known = kept.told.facts.iter().position(|(known, _)| *known == name);
        match known.and_then(|at| kept.told.facts.get_mut(at)) {
            Some((_, known)) => *known = value,
            None => {
                let fits = kept.told.facts.len() < MOST_LABELS;
                if kept.take_if(fits) {
                    kept.told.facts.push((name, value));
                }
            }
        }
    }

    pub(crate) fn load(&self, load: LoadUse) {
        let mut kept = self.0.lock();
        let fits = kept.told.loads.len() < MOST;
        if kept.take_if(fits) {
            kept.told.loads.push(load);
        }
    }

    pub(crate) fn runners(&self, runners: RunnersUse) {
        let mut kept = self.0.lock();
        let fits = kept.told.runners.len() < MOST;
        if kept.take_if(fits) {
            kept.told.runners.push(runners);
        }
    }

    pub(crate) fn second(&self, phase: &Arc<str>, second: Second) {
        let mut kept = self.0.lock();
        if kept.seconds.len() < MOST_SECONDS {
            kept.seconds.push((Arc::clone(phase), second));
        }
    }

    pub(crate) fn seconds(&self, part: &str) -> Vec<Second> {
        let kept = self.0.lock();
        let of_part = kept.seconds.iter().filter(|(phase, _)| **phase == *part);
        of_part.map(|(_, second)| *second).collect()
    }

    pub(crate) fn conclude_from(&self, part: String) {
        self.0.lock().concluded_from = Some(part);
    }

    /// Returns one part of the run: the phases with that name, and the results whose `part` label has that value.
    pub(crate) fn part(&self, part: &str) -> (Vec<MeasuredPhase>, Results) {
        let kept = self.0.lock();
        let phases = kept.phases.iter().filter(|one| one.report.name == part);
        let is_of_part =
            |labels: &report::Labels| labels.get("part").is_some_and(|label| label == part);
        let metrics = kept.results.metrics.iter();
        let distributions = kept.results.distributions.iter();
        let results = Results {
            metrics: metrics
                .filter(|one| is_of_part(&one.labels))
                .cloned()
                .collect(),
            distributions: distributions
                .filter(|one| is_of_part(&one.labels))
                .cloned()
                .collect(),
            ..Results::default()
        };
        (phases.cloned().collect(), results)
    }

    pub(crate) fn take(
        &self,
        length: Duration,
        ended: Ended,
    ) -> (Vec<MeasuredPhase>, Results, RunInfo) {
        let mut kept = std::mem::take(&mut *self.0.lock());
        if kept.left_out > 0 {
            kept.results.findings.push(report::Finding::warning(
                "report/left-out",
                format!(
                    "the benchmark exceeded the size limits of the report; dropped {}",
                    kperf_text::count_as(kept.left_out, "entry", "entries")
                ),
            ));
        }
        if let Some(part) = &kept.concluded_from {
            let others = kept
                .phases
                .iter_mut()
                .filter(|one| one.report.name != *part);
            others.for_each(MeasuredPhase::forgive);
        }
        kept.results.length = Some(length);
        kept.results.ended = Some(ended);
        kept.phases.sort_by_key(|phase| phase.report.start_unix_us);
        (kept.phases, kept.results, kept.told)
    }
}

fn finding(severity: Severity, code: &str, message: String) -> report::Finding {
    report::Finding::with_severity(
        severity,
        &cut(code.to_owned(), WORD_BYTES),
        cut(message, TEXT_BYTES),
    )
}

#[cfg(test)]
mod tests;
