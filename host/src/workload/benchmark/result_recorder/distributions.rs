//! Records the latency distributions of a benchmark, and the objects that have no sample in them.

use kperf_formats::missing_samples::{
    self, Creations, MissingSamples, RelatedCreations, TrackedResource,
};
use kperf_report as report;
use kperf_results::report_builder::{self, MeasuredPhase};

use super::{MAX_ENTRIES, MAX_NAME_BYTES, Recorder, RecorderState, truncate, truncate_labels};

/// Across all distributions.
const MAX_VALUES: usize = 20_000_000;
/// Benchmarks tolerate objects that already exist.
const ALREADY_EXISTS: &str = "http/409";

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

    /// Completes the plugin's description of the next distribution with that of a tracker.
    pub(crate) fn describe_missing_samples(&self, observed: MissingSamples) {
        let next = &mut self.state.lock().next_missing_samples;
        let Some(missing) = next else {
            *next = Some(observed);
            return;
        };
        missing.max_untimed_ns = observed.max_untimed_ns;
        missing.start_delay = observed.start_delay;
        if missing.unfinished == 0 && missing.pending.is_empty() {
            (missing.unfinished, missing.pending) = (observed.unfinished, observed.pending);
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
}

impl RecorderState {
    /// Stores the description of a new distribution, unless the distribution is complete and exact.
    fn add_missing_samples(&mut self, mut missing: MissingSamples, latency: &report::Distribution) {
        if let Some(tracked) = missing.tracked.take() {
            let existing = latency.times.count.saturating_add(latency.missing);
            let RelatedCreations { known, possible } = count_creations(&self.phases, &tracked);
            missing.possibly_failed = possible.possibly_absent_objects(existing);
            if tracked.is_filtered {
                missing.possibly_failed += known.possibly_absent_objects(existing);
            } else {
                missing.failed = known.absent_objects(existing);
            }
        }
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

    pub(super) fn missing_samples_document(&self) -> Option<report::Document> {
        let descriptions = Some(&self.missing_samples).filter(|all| !all.is_empty())?;
        Some(report::Document {
            name: missing_samples::DOCUMENT.to_owned(),
            labels: report::Labels::new(),
            text: serde_json::to_string(descriptions).ok()?,
        })
    }
}

/// Counts the creations of the objects of a distribution, and of their owners.
fn count_creations(phases: &[MeasuredPhase], tracked: &TrackedResource) -> RelatedCreations {
    let requests = phases
        .iter()
        .map(|phase| &phase.report)
        .filter(|phase| phase.is_bulk() && phase.start_unix_us >= tracked.since_unix_us)
        .flat_map(|phase| &phase.series);
    let mut related = RelatedCreations::default();
    for series in requests {
        let (group, plural) = match Vec::from_iter(series.name.split('/'))[..] {
            ["POST ", "api", .., plural] => ("", plural),
            ["POST ", "apis", group, .., plural] => (group, plural),
            _ => continue,
        };
        let tolerated = series.errors.get(ALREADY_EXISTS).copied().unwrap_or(0);
        let (succeeded, failed) = (series.succeeded, series.failed.saturating_sub(tolerated));
        related.add(
            group,
            plural,
            &tracked.plural,
            Creations { succeeded, failed },
        );
    }
    related
}
