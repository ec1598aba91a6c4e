//! Records the latency distributions of a benchmark, and the objects that have no sample in them.

use kperf_formats::missing_samples::{self, MissingSamples};
use kperf_report as report;
use kperf_results::report_builder;
use run_result::latency_by_arrival::{self, LatencyByArrival};

use super::{MAX_ENTRIES, MAX_NAME_BYTES, Recorder, RecorderState, truncate, truncate_labels};

/// Across all distributions.
const MAX_VALUES: usize = 20_000_000;
/// Each has up to 20 KiB.
const MAX_LATENCIES_BY_ARRIVAL: usize = 2000;

impl Recorder {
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

    /// Returns the name and the labels that a distribution has in the report.
    pub(crate) fn stored_identity(
        name: String,
        labels: impl IntoIterator<Item = (String, String)>,
    ) -> (String, report::Labels) {
        (truncate(name, MAX_NAME_BYTES), truncate_labels(labels))
    }

    pub(crate) fn add_distribution(
        &self,
        name: String,
        labels: impl IntoIterator<Item = (String, String)>,
        values_ns: Vec<u64>,
        missing: u64,
    ) {
        let count = values_ns.len();
        let (name, labels) = Self::stored_identity(name, labels);
        self.store_distribution(
            report_builder::distribution(name, labels, values_ns, missing),
            count,
            None,
        );
    }

    /// `count` is the number of single values from which the distribution was built.
    pub(crate) fn store_distribution(
        &self,
        distribution: report::Distribution,
        count: usize,
        description: Option<MissingSamples>,
    ) {
        let mut state = self.state.lock();
        let fits =
            state.values + count <= MAX_VALUES && state.results.distributions.len() < MAX_ENTRIES;
        if state.admit_measurement(fits) {
            if let Some(description) = description {
                state.add_missing_samples(description, &distribution);
            }
            state.values += count;
            state.results.distributions.push(distribution);
        }
    }

    pub(crate) fn add_latency_by_arrival(&self, latency: LatencyByArrival) {
        let mut state = self.state.lock();
        let fits = state.latencies_by_arrival.len() < MAX_LATENCIES_BY_ARRIVAL;
        if !latency.periods.is_empty() && state.admit(fits) {
            state.latencies_by_arrival.push(latency);
        }
    }
}

impl RecorderState {
    /// Stores the description of a new distribution, unless the distribution is complete and exact.
    fn add_missing_samples(&mut self, mut missing: MissingSamples, latency: &report::Distribution) {
        if latency.missing == 0 {
            // Without a bound, this description would void those of the other runs of a merged report.
            missing.max_untimed_ns = Some(0);
        }
        let absent = [missing.failed, missing.possibly_failed, missing.uncreated];
        if latency.missing > 0 || absent != [0; 3] || missing.start_delay.is_some() {
            missing.distribution.clone_from(&latency.name);
            missing.labels.clone_from(&latency.labels);
            self.missing_samples.push(missing);
        }
    }

    pub(super) fn latency_by_arrival_document(&self) -> Option<report::Document> {
        let latencies = Some(&self.latencies_by_arrival).filter(|all| !all.is_empty())?;
        Some(report::Document {
            name: latency_by_arrival::DOCUMENT_NAME.to_owned(),
            labels: report::Labels::new(),
            text: serde_json::to_string(latencies).ok()?,
        })
    }

    pub(super) fn missing_samples_document(&self) -> Option<report::Document> {
        let descriptions = Some(&self.missing_samples).filter(|all| !all.is_empty())?;
        Some(report::Document {
            name: missing_samples::DOCUMENT.to_owned(),
            labels: report::Labels::new(),
            text: serde_json::to_string(descriptions).ok()?,
        })
    }
}
