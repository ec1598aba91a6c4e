//! The client's side of a latency breakdown: the requests that were sent, and their times.

use std::collections::BTreeMap;

use kperf_cluster::server_metrics::RequestKey;
use kperf_engine::phase_result::counter;
use kperf_report::{Histogram, Phase, Series};
use kperf_results::{
    response_counts::ResponseCounts, series_aggregation::sum_by_name, workflow_results,
};
use run_result::workflow::Workflow;

use super::server_time::is_timed;

/// Sums over the requests whose duration the client measures. Counts are fractional, because an
/// interval may lie partly outside a window.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ClientTotals {
    pub(super) requests: f64,
    /// See [`ResponseCounts::rejected`].
    pub(super) rejected: f64,
    /// See [`ResponseCounts::forbidden`].
    pub(super) forbidden: f64,
    /// Each page of a list is a request to the server.
    pub(super) extra_pages: f64,
    /// Includes connection errors. The server may not have timed these requests.
    pub(super) timeouts: f64,
    pub(super) service_seconds: f64,
    /// Response time minus service time.
    pub(super) waiting_seconds: f64,
}

impl ClientTotals {
    pub fn from_series(series: &Series) -> Self {
        let count = |name| series.counters.get(name).copied().unwrap_or(0) as f64;
        let seconds = |times: &Histogram| times.mean_ns * times.count as f64 / 1e9;
        let failed_seconds = count(counter::FAILED_SERVICE_US) / 1e6;
        let counts = ResponseCounts::from_series(series);
        let (response, service) = (&series.response_time, &series.service_time);
        Self {
            requests: counts.timed as f64,
            rejected: counts.rejected as f64,
            forbidden: counts.forbidden as f64,
            extra_pages: count(counter::EXTRA_PAGES),
            timeouts: response.count.saturating_sub(series.succeeded) as f64
                + count(counter::CONNECTION_ERRORS)
                - count(counter::SLOW_FAILURES),
            service_seconds: seconds(service) + failed_seconds,
            waiting_seconds: (seconds(response) - seconds(service)).max(0.0),
        }
    }

    /// Returns the number of requests that did not reach a handler, given that the server timed `served` requests. The server
    /// does not time a 403 from the authoriser, but it does time one from admission. Responses with 403 therefore count only
    /// up to the number of requests that `served` lacks.
    pub(super) fn unhandled(&self, served: f64) -> f64 {
        let uncounted = self.requests + self.extra_pages - self.rejected - served;
        self.rejected + uncounted.min(self.forbidden).max(0.0)
    }

    pub fn add_scaled(&mut self, other: &Self, factor: f64) {
        self.requests += other.requests * factor;
        self.rejected += other.rejected * factor;
        self.forbidden += other.forbidden * factor;
        self.extra_pages += other.extra_pages * factor;
        self.timeouts += other.timeouts * factor;
        self.service_seconds += other.service_seconds * factor;
        self.waiting_seconds += other.waiting_seconds * factor;
    }
}

/// The finished phases to diagnose.
#[derive(Debug, Default)]
pub struct Load<'a> {
    pub(super) phases: Vec<&'a Phase>,
    /// Each series with the labels under which the server counts it, if it has such labels.
    pub(super) series: Vec<(Option<RequestKey>, Series)>,
    /// Samples of the server's messages, by error key.
    pub(super) error_messages: BTreeMap<&'a str, Vec<&'a str>>,
}

impl<'a> Load<'a> {
    pub fn new(
        phases: impl IntoIterator<Item = &'a Phase>,
        classify: impl Fn(&str) -> Option<RequestKey>,
    ) -> Self {
        let phases: Vec<_> = phases.into_iter().collect();
        let series = sum_by_name(phases.iter().flat_map(|phase| &phase.series)).into_iter();
        let series = series.map(|series| (classify(&series.name), series));
        Self {
            phases,
            series: series.collect(),
            ..Self::default()
        }
    }

    pub fn with_error_messages(
        mut self,
        messages: impl IntoIterator<Item = &'a (String, String)>,
    ) -> Self {
        for (key, message) in messages {
            self.error_messages.entry(key).or_default().push(message);
        }
        self
    }

    /// Splits the load into the series whose latency the server measures.
    pub(super) fn by_series(&self) -> impl Iterator<Item = (&Series, Self)> {
        let measured = self
            .series
            .iter()
            .filter(|(key, _)| key.as_ref().is_some_and(is_timed));
        measured.map(|(key, series)| {
            let load = Self {
                phases: self.phases.clone(),
                series: vec![(key.clone(), series.clone())],
                ..Self::default()
            };
            (series, load)
        })
    }

    pub fn totals_by_type(&self) -> BTreeMap<RequestKey, ClientTotals> {
        let mut totals = BTreeMap::<_, ClientTotals>::new();
        for (key, series) in &self.series {
            if let Some(key) = key {
                let sum = totals.entry(key.clone()).or_default();
                sum.add_scaled(&ClientTotals::from_series(series), 1.0);
            }
        }
        totals
    }

    /// Counts the requests that admission may apply to, which are all but the reads.
    pub(crate) fn count_writes(&self) -> u64 {
        let is_read = |key: &RequestKey| matches!(&*key.verb, "GET" | "LIST" | "WATCH");
        (self.series.iter())
            .filter(|(key, _)| !key.as_ref().is_some_and(is_read))
            .map(|(_, series)| series.sent)
            .fold(0, u64::saturating_add)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &RequestKey> {
        self.series.iter().filter_map(|(key, _)| key.as_ref())
    }

    pub(super) fn has_fewer_connections_than(&self, count: usize) -> bool {
        let mut settings = self
            .phases
            .iter()
            .filter_map(|phase| phase.setting("conns"));
        settings.any(|conns| conns.parse().is_ok_and(|conns: usize| conns < count))
    }

    pub(super) fn has_closed_loop_with_fewer_clients_than(&self, count: usize) -> bool {
        let closed_loops = (self.phases.iter()).filter(|phase| phase.setting("rate") == Some("0"));
        let mut settings = closed_loops.filter_map(|phase| phase.setting("clients"));
        settings.any(|clients| clients.parse().is_ok_and(|clients: usize| clients < count))
    }

    pub(super) fn counter(&self, name: &str) -> f64 {
        let counts = self.phases.iter().map(|phase| phase.counter(name) as f64);
        counts.sum()
    }

    /// Estimates the requests that were never sent. A dropped iteration stands for the mean number of requests in an
    /// iteration.
    pub(super) fn never_sent(&self) -> f64 {
        let requests = self.phases.iter().map(|phase| {
            let steps =
                phase.overall.sent as f64 / workflow_results::iterations(phase).max(1) as f64;
            phase.counter(counter::DROPPED) as f64 * steps.max(1.0)
        });
        requests.sum()
    }

    pub(super) fn seconds(&self) -> f64 {
        let lengths = self.phases.iter().map(|phase| phase.length_ns as f64 / 1e9);
        lengths.sum()
    }

    pub(super) fn offered_rate(&self) -> f64 {
        (self.counter(counter::SENT) + self.never_sent()) / self.seconds()
    }

    pub(super) fn unsuccessful_iterations(&self) -> u64 {
        let metrics = self.phases.iter().flat_map(|phase| &phase.metrics);
        Workflow::from_metrics(metrics)
            .iter()
            .map(|workflow| workflow.failed() + workflow.unfinished())
            .sum()
    }

    pub(super) fn errors(&self, is_match: impl Fn(&str) -> bool) -> u64 {
        let errors = self.series.iter().flat_map(|(_, series)| &series.errors);
        let matching = errors.filter(|(key, _)| is_match(key));
        matching.map(|(_, count)| count).sum()
    }

    /// Returns the highest value of a phase metric, over all phases and labels.
    pub(super) fn max_metric(&self, name: &str) -> Option<f64> {
        let metrics = self.phases.iter().flat_map(|phase| &phase.metrics);
        let matching = metrics.filter(|metric| metric.name == name);
        matching.map(|metric| metric.value).reduce(f64::max)
    }
}
