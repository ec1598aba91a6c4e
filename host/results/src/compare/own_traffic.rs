//! Distinguishes the server-side latencies of a run's own requests from those of the server's background traffic.
//!
//! The server's metrics do not identify clients, so they are matched with the classes of the report's series.
//! A series without a class, and an APF priority level, is matched by its request count.
//!
//! A comparison omits the latencies of background traffic, because each further row widens all confidence intervals. Background
//! requests of the same type as the run's remain in a row.

use std::collections::BTreeMap;

use kperf_formats::report_names::MetricName;
use kperf_report::{ConditionKind, Metric, Report};
use run_result::rates::measured;

use crate::{
    lower_bound::has_unscraped_server,
    names::metric,
    series_class::{Access, SeriesClass, StoredClasses, canonical_verb},
};

/// A server-side metric that counts less than this fraction of the matching requests has another source. For example,
/// cached reads do not cause the few etcd reads of their resource.
const MIN_COUNT_RATIO: f64 = 0.05;
/// A priority level belongs to a load if it served at least this fraction of the load's request count.
const MIN_PRIORITY_LEVEL_RATIO: f64 = 0.5;
/// A series without a class can be of a request type that counts at least this fraction of its requests.
const MIN_NAMED_SERIES_RATIO: f64 = 0.5;
/// The conditions under which the server's CPU time covers other requests than the report.
const OTHER_REQUESTS: [ConditionKind; 3] = [
    ConditionKind::ScrapesCoverOtherGroups,
    ConditionKind::ScrapesCoverUnmeasuredWork,
    ConditionKind::ServerRestarted,
];

/// The requests that a run sent.
pub(crate) struct OwnTraffic<'a> {
    report: &'a Report,
    by_type: BTreeMap<SeriesClass, f64>,
    /// The number of requests in series without a class.
    unclassified: f64,
}

impl<'a> OwnTraffic<'a> {
    pub(crate) fn from_report(report: &'a Report) -> Self {
        let (mut by_type, mut unclassified) = (BTreeMap::new(), 0.0);
        let classes = StoredClasses::from_report(report);
        for series in measured::phases(&report.phases).flat_map(|phase| &phase.series) {
            match classes.request_type(&series.name) {
                Some(request) => *by_type.entry(request).or_default() += series.sent as f64,
                None => unclassified += series.sent as f64,
            }
        }
        Self {
            report,
            by_type,
            unclassified,
        }
    }

    /// Divides the server's CPU time by the run's requests. The server's own count is unsuitable: it includes cheap
    /// background requests, and cannot tell streaming lists from watches.
    pub(crate) fn server_cpu_per_request(&self) -> Option<f64> {
        self.per_request(self.metrics(metric::SERVER_CPU).map(|cpu| cpu.value).sum())
    }

    /// Several API servers may report the same etcd, so their values are not summed.
    pub(super) fn etcd_cpu_per_request(&self) -> Option<f64> {
        let cores = self.max(metric::SERVER_ETCD_CORES_USED)?;
        self.per_request(cores * self.max(metric::SERVER_OBSERVED_TIME)?)
    }

    fn per_request(&self, seconds: f64) -> Option<f64> {
        let covers_other_requests = OTHER_REQUESTS
            .into_iter()
            .any(|kind| self.report.facts.has(kind))
            || has_unscraped_server(self.report);
        // Merged runs have each scraped the same server, possibly at the same time.
        let may_overlap = self
            .metrics(metric::SERVER_CPU)
            .any(|cpu| cpu.label("runner").is_some());
        let sent = self.by_type.values().sum::<f64>() + self.unclassified;
        (sent > 0.0 && !covers_other_requests && !may_overlap).then(|| seconds / sent)
    }

    /// Omits the series without a class, which may explain any metric.
    pub(super) fn classified(&self) -> Self {
        Self {
            report: self.report,
            by_type: self.by_type.clone(),
            unclassified: 0.0,
        }
    }

    /// Returns true if the run's requests contribute to this server-side latency.
    pub(super) fn includes(&self, latency: &Metric) -> bool {
        let label = |name| latency.label(name).unwrap_or_default();
        match &MetricName(&latency.name) {
            metric::SERVER_LATENCY => self.explains(metric::SERVER_REQUESTS, latency, |request| {
                request.verb == canonical_verb(label("verb"))
                    && request.resource == label("resource")
            }),
            metric::SERVER_ETCD_LATENCY => {
                self.explains(metric::SERVER_ETCD_REQUESTS, latency, |request| {
                    request.resource.split('/').next() == Some(label("type"))
                        && uses_etcd_operation(request, label("operation"))
                })
            }
            metric::SERVER_QUEUE_WAIT => self.uses_priority_level(label("priority_level")),
            _ => false,
        }
    }

    /// Returns true if the run sent requests that can have caused `latency`. `counter` names the metric with its count.
    fn explains(
        &self,
        counter: &str,
        latency: &Metric,
        is_match: impl Fn(&SeriesClass) -> bool,
    ) -> bool {
        let count = self.metrics(counter).find(|count| {
            let mut labels = count.labels.iter();
            labels.all(|(name, value)| latency.labels.get(name) == Some(value))
        });
        let count = count.map_or(0.0, |count| count.value);
        let matching = self.by_type.iter().filter(|(request, _)| is_match(request));
        let classified: f64 = matching.map(|(_, sent)| sent).sum();
        [classified, self.unclassified]
            .into_iter()
            .any(|sent| sent > 0.0 && count >= sent * MIN_COUNT_RATIO)
    }

    fn uses_priority_level(&self, level: &str) -> bool {
        let loads = self.report.phases.iter().filter(|phase| !phase.is_bulk());
        let smallest_load = loads.map(|load| load.overall.sent).min();
        let total = self.by_type.values().sum::<f64>() + self.unclassified;
        let sent = smallest_load.map_or(total, |sent| sent as f64);
        self.priority_level_requests(level)
            .is_some_and(|served| sent > 0.0 && served >= sent * MIN_PRIORITY_LEVEL_RATIO)
    }

    /// Derives the number of requests in a priority level from its queue length and mean wait, by Little's law.
    fn priority_level_requests(&self, level: &str) -> Option<f64> {
        let is_level = |metric: &&Metric| metric.label("priority_level") == Some(level);
        let length = self.metrics(metric::SERVER_QUEUE_LENGTH).find(is_level)?;
        let mean_wait = self
            .metrics(metric::SERVER_QUEUE_WAIT)
            .filter(|wait| wait.label("quantile") == Some("mean"))
            .filter(|wait| wait.label("executed") == Some("true"))
            .find(is_level)?;
        Some(length.value * self.max(metric::SERVER_OBSERVED_TIME)? / mean_wait.value)
    }

    fn max(&self, name: &str) -> Option<f64> {
        self.metrics(name)
            .map(|metric| metric.value)
            .reduce(f64::max)
    }

    fn metrics(&self, name: &str) -> impl Iterator<Item = &'a Metric> {
        let metrics = self.report.metrics.iter();
        metrics.filter(move |metric| metric.name == name)
    }
}

fn uses_etcd_operation(request: &SeriesClass, operation: &str) -> bool {
    let (verb, is_write) = (request.verb.as_str(), request.access == Access::Write);
    // A POST to a subresource, such as a binding or an eviction, modifies an existing object.
    let is_create = verb == "POST" && !request.resource.contains('/');
    match operation {
        "create" => is_write && verb != "DELETE",
        "update" | "updateGet" => is_write && !is_create,
        "delete" | "deleteGet" => is_write && !is_create && !matches!(verb, "PUT" | "PATCH"),
        // Modifications read the object first, and consistent lists read the current revision.
        "get" => !is_create,
        "getCurrentResourceVersion" => matches!(verb, "GET" | "LIST" | "WATCH" | "DELETE"),
        _ => matches!(verb, "LIST" | "WATCH" | "DELETE"),
    }
}

/// Returns true if the run sent the type of request that the server counted in `requests`.
pub(crate) fn is_own_request_type(report: &Report, requests: &Metric) -> bool {
    let verb = canonical_verb(requests.label("verb").unwrap_or_default());
    let resource = requests.label("resource").unwrap_or_default();
    let classes = StoredClasses::from_report(report);
    measured::phases(&report.phases)
        .flat_map(|phase| &phase.series)
        .any(|series| match classes.get(&series.name) {
            Some(request) => request.verb == verb && request.resource == resource,
            None => {
                verb != "WATCH" && requests.value >= series.sent as f64 * MIN_NAMED_SERIES_RATIO
            }
        })
}

#[cfg(test)]
mod tests;
