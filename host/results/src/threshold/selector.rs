//! Selects the values in a report that a threshold refers to.

use kperf_engine::phase_result::counter;
use kperf_report::{Counts, Distribution, Labels, Metric, Report, Series};
use run_result::{is_benchmark, rates::measured, workflow::NAME_LABEL};

use super::{
    Measurement,
    load_metric_names::{is_series_counter, status_of},
};
use crate::{component_metrics::component_of, names::metric};

/// The labels that select a series by its name. The Prometheus metrics of a run have the label `series`.
pub(super) const SERIES_LABELS: [&str; 2] = [NAME_LABEL, "series"];

/// Selects series, distributions or metrics by name and labels; all labels must match. An empty selector selects the
/// total of all requests.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Selector {
    pub(super) name: Option<String>,
    pub(super) labels: Vec<(String, String)>,
}

impl Selector {
    /// The series with exactly this name, or the overall series if the selector is empty.
    pub(super) fn series<'a>(&self, report: &'a Report) -> Vec<&'a Series> {
        if *self == Self::default() {
            return vec![&report.overall];
        }
        report
            .series
            .iter()
            .filter(|series| self.matches_series(&series.name, &series.labels))
            .collect()
    }

    /// The series that the labels alone select, for a selector whose name is that of a counter.
    pub(super) fn labelled_series<'a>(&self, report: &'a Report) -> Vec<&'a Series> {
        let labels = self.labels.clone();
        Self { name: None, labels }.series(report)
    }

    pub(super) fn matches_series(&self, name: &str, labels: &Labels) -> bool {
        self.name.as_ref().is_none_or(|wanted| wanted == name)
            && self.labels.iter().all(|(key, expected)| {
                label_value(labels, key) == expected
                    || (SERIES_LABELS.contains(&key.as_str()) && expected == name)
            })
    }

    pub(super) fn distributions<'a>(
        &self,
        report: &'a Report,
    ) -> impl Iterator<Item = &'a Distribution> {
        report.distributions.iter().filter(|distribution| {
            self.matches_name(&distribution.name) && self.has_labels(&distribution.labels)
        })
    }

    /// The matching metrics of the run or, if there are none, those of its phases. Excludes observed components.
    pub(super) fn metrics(&self, report: &Report) -> Vec<Measurement> {
        // The duration of a long-running request is no latency.
        let is_skipped = |metric: &Metric| {
            metric.name == metric::SERVER_LATENCY
                && matches!(metric.label("verb"), Some("WATCH" | "CONNECT"))
                && self.labels.iter().all(|(key, _)| key != "verb")
        };
        let matching = |metrics: &[Metric]| -> Vec<Measurement> {
            metrics
                .iter()
                .filter(|metric| self.matches_metric(metric) && !is_skipped(metric))
                .filter(|metric| component_of(metric, metrics).is_none())
                .map(|metric| Measurement::from_metric(metric, report))
                .collect()
        };
        let run_metrics = matching(&report.metrics);
        if !run_metrics.is_empty() {
            return run_metrics;
        }
        let mut measurements = Vec::new();
        for (index, phase) in measured::phases(&report.phases).enumerate() {
            let mut values = matching(&phase.metrics);
            // A gap between responses may continue from the previous phase. For the first phase, that one is outside the
            // threshold's scope.
            if index > 0
                && self.matches_name(metric::LONGEST_GAP.as_str())
                && let ([gap], Some(continued)) =
                    (&mut *values, phase.metric(metric::CONTINUED_GAP))
            {
                *gap = Measurement::new(gap.value().max(continued), "seconds");
            }
            measurements.extend(values);
        }
        measurements
    }

    /// A counter of the whole run or, if the selector has labels, the sum over the matching series.
    pub(super) fn counter(&self, report: &Report) -> Option<Measurement> {
        if self.is_observed_server_event(report) {
            return Some(Measurement::count(0));
        }
        let name = self.name.as_deref().filter(|_| !report.phases.is_empty())?;
        if !self.labels.is_empty() || status_of(name).is_some() {
            let series = self.labelled_series(report).into_iter();
            let counts: Option<Vec<u64>> =
                series.map(|series| self.series_counter(series)).collect();
            return counts?
                .into_iter()
                .reduce(u64::saturating_add)
                .map(Measurement::count);
        }
        let totals = [
            ("sent", report.overall.sent),
            ("succeeded", report.overall.succeeded),
            ("failed", report.overall.failed),
        ];
        if let Some((_, value)) = totals.into_iter().find(|(name, _)| self.matches_name(name)) {
            return Some(Measurement::count(value));
        }
        let sum = self
            .sum(measured::phases(&report.phases).map(|phase| &phase.counters))
            .or_else(|| self.sum([&report.overall.counters]));
        sum.or_else(|| self.is_omitted_zero(report).then_some(0))
            .map(Measurement::count)
    }

    fn series_counter(&self, series: &Series) -> Option<u64> {
        let name = self
            .name
            .as_deref()
            .filter(|name| is_series_counter(name))?;
        let count = self.sum([&series.counters]).unwrap_or(0);
        let Some(status) = status_of(name) else {
            return Some(match name {
                "sent" => series.sent,
                "succeeded" => series.succeeded,
                "failed" => series.failed,
                _ => count,
            });
        };
        // Successes are counted by status only for requests with `expect`. The others may have any 2xx status.
        let by_status = series
            .counters
            .iter()
            .filter(|(name, _)| status_of(name).is_some());
        let counted = by_status
            .map(|(_, count)| *count)
            .fold(0, u64::saturating_add);
        if (200..300).contains(&status) && counted < series.succeeded {
            return None;
        }
        let failed = series.errors.get(&format!("http/{status}"));
        let retried = series.counters.get(counter::retried(status));
        Some((failed.into_iter().chain(retried).copied()).fold(count, u64::saturating_add))
    }

    /// Reports omit some counters if they are 0. Returns true for such a counter if the run would have counted it.
    fn is_omitted_zero(&self, report: &Report) -> bool {
        let has_load = report.phases.iter().any(|phase| !phase.is_bulk());
        [
            (counter::LATE, true),
            (counter::DROPPED, true),
            (counter::FOLLOW_UP_STEPS, has_load),
            (counter::WATCH_EVENTS, has_load),
            (counter::WATCHES_ENDED, has_load),
            (counter::CONNECTION_ERRORS, has_load),
            (counter::SLOW_FAILURES, has_load),
            (counter::UNKNOWN_FIELD_WRITES, true),
            (counter::CREDENTIAL_WAITS, has_load),
            (
                counter::UNCOMPRESSED_BYTES,
                has_load && report.overall.received_bytes == 0,
            ),
            (metric::API_RETRIES.as_str(), is_benchmark(report)),
        ]
        .into_iter()
        .any(|(name, is_counted)| is_counted && self.matches_name(name))
    }

    fn sum<'a>(&self, counters: impl IntoIterator<Item = &'a Counts>) -> Option<u64> {
        counters
            .into_iter()
            .flatten()
            .filter(|(name, _)| self.matches_name(name))
            .map(|(_, count)| *count)
            .reduce(u64::saturating_add)
    }

    pub(super) fn matches_metric(&self, metric: &Metric) -> bool {
        self.matches_name(&metric.name) && self.has_labels(&metric.labels)
    }

    pub(super) fn matches_name(&self, name: &str) -> bool {
        self.name
            .as_ref()
            .is_some_and(|wanted| names_match(wanted, name))
    }

    pub(super) fn has_labels(&self, labels: &Labels) -> bool {
        self.labels
            .iter()
            .all(|(name, expected)| label_value(labels, name) == expected)
    }
}

/// A missing label has the empty value.
pub(super) fn label_value<'a>(labels: &'a Labels, name: &str) -> &'a str {
    let label = labels.iter().find(|(key, _)| names_match(key, name));
    label.map_or("", |(_, value)| value)
}

/// Compares names, treating `-` and `_` as equal, because formats differ in which they use.
pub(super) fn names_match(a: &str, b: &str) -> bool {
    let normalise = |c| if c == '_' { '-' } else { c };
    a.chars().map(normalise).eq(b.chars().map(normalise))
}
