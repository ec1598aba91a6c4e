//! The Kubernetes API call latency SLOs as a preset, and the distribution that it evaluates.
//!
//! SIG Scalability defines the SLOs in `sig-scalability/slos/api_call_latency.md` of kubernetes/community: p99 of at most
//! 1 s for each kind of call on a single object, and of at most 30 s for each kind of list.

use std::collections::BTreeMap;

use kperf_engine::histogram::TimeHistogram;
use kperf_report::{Distribution, Finding, Histogram, Labels, Report, Series};
use run_result::{expected_statuses, rates::measured};

use super::{Operator, Options, Selector, Statistic, Subject, ThresholdSpec, Unit, parse::quote};
use crate::{
    histogram,
    names::{code, metric},
    series_aggregation::SeriesSum,
};

pub const API_SLOS_PRESET: &str = "kubernetes-api-slos";
pub(super) const NO_CALLS: &str = "the report has no API calls that the SLOs cover; calls are classified only if the run itself has this preset";

const SINGLE_OBJECT_SECONDS: f64 = 1.0;
const LIST_SECONDS: f64 = 30.0;
const MAX_LISTED_SERIES: usize = 3;

/// The objects that a request addresses, ordered from fewest to most.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum Scope {
    Resource,
    Namespace,
    Cluster,
}

impl Scope {
    fn as_str(self) -> &'static str {
        match self {
            Self::Resource => "resource",
            Self::Namespace => "namespace",
            Self::Cluster => "cluster",
        }
    }
}

/// A kind of API call that has an SLO.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ApiCall {
    pub verb: String,
    /// With its group and subresource, such as `deployments.apps/scale`.
    pub resource: String,
    pub scope: Scope,
}

impl ApiCall {
    pub(super) fn labels(&self) -> Labels {
        kperf_report::labels([
            ("verb", self.verb.clone()),
            ("resource", self.resource.clone()),
            ("scope", self.scope.as_str().to_owned()),
        ])
    }

    /// The latencies of the calls that the server served. The others of the `total` calls are `missing`.
    pub(super) fn distribution(&self, calls: Series, total: u64) -> Distribution {
        let rejected = expected_statuses(&calls)
            .filter(|(status, _)| matches!(status, 429 | 500..))
            .map(|(_, count)| count)
            .fold(0, u64::saturating_add);
        let times = match rejected {
            0 => calls.response_time,
            // A histogram does not show which samples are rejections. Removing the fastest never understates a percentile.
            _ => histogram::histogram(&without_fastest(&calls.response_time, rejected)),
        };
        Distribution {
            name: metric::API_CALL_LATENCY.to_string(),
            labels: self.labels(),
            missing: total.saturating_sub(times.count),
            times,
        }
    }
}

/// The number of samples of `calls` that are timeouts. A report does not show which series make up a kind of call, so
/// this counts the samples that equal a timeout of any series. The timeouts of a series are its slowest samples.
pub(super) fn count_timeouts(calls: &Distribution, report: &Report) -> u64 {
    let mut timeouts = TimeHistogram::default();
    for series in measured::series(report).filter(|series| series.failed > 0) {
        let times = &series.response_time;
        let responses = series
            .succeeded
            .max(times.count.saturating_sub(series.failed));
        timeouts.add(&without_fastest(times, responses));
    }
    let timeouts: BTreeMap<u64, u64> = timeouts
        .counts()
        .map(|(bucket, count)| (bucket.highest(), count))
        .collect();
    let samples = histogram::decode(&calls.times).unwrap_or_default();
    samples
        .counts()
        .filter_map(|(bucket, count)| Some(count.min(*timeouts.get(&bucket.highest())?)))
        .sum()
}

fn without_fastest(times: &Histogram, mut excess: u64) -> TimeHistogram {
    let buckets = histogram::decode(times).unwrap_or_default();
    let remaining = buckets.counts().map(|(bucket, count)| {
        let removed = count.min(excess);
        excess -= removed;
        (bucket, count - removed)
    });
    TimeHistogram::from_counts(remaining)
}

/// What the requests of a series are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SeriesKind {
    ApiCall(ApiCall),
    /// A held watch stays in flight although the server has responded.
    Watch {
        is_held: bool,
    },
    /// Requests without an SLO, or of several kinds.
    Other,
}

/// Adds the distribution `api_call_latency` to the report, and a finding for the series that it does not cover.
pub fn add_api_calls(report: &mut Report, kind_of: &dyn Fn(&str) -> SeriesKind) {
    let mut calls: BTreeMap<ApiCall, SeriesSum> = BTreeMap::new();
    let mut uncovered = Vec::new();
    for series in measured::series(report).filter(|series| series.sent > 0) {
        match kind_of(&series.name) {
            SeriesKind::ApiCall(call) => calls.entry(call).or_default().add(series),
            SeriesKind::Watch { .. } => {}
            SeriesKind::Other => uncovered.push(series.name.as_str()),
        }
    }
    if !uncovered.is_empty() {
        let count = kperf_text::count(uncovered.len(), "request type");
        uncovered.truncate(MAX_LISTED_SERIES);
        let message = format!(
            "the API call latency SLOs do not cover {count}, such as `{}`: only lists and single-object calls with one \
             verb and resource per request type are evaluated; set thresholds on `response{{name=\"NAME\"}}` for the others",
            uncovered.join("`, `")
        );
        report
            .findings
            .push(Finding::warning(code::THRESHOLD_SLO_COVERAGE, message));
    }
    report
        .distributions
        .extend(calls.into_iter().map(|(call, sum)| {
            let sum = sum.finish();
            let sent = sum.sent;
            call.distribution(sum, sent)
        }));
}

impl ThresholdSpec {
    pub(super) fn api_slos(expression: &str) -> Self {
        Self {
            expression: expression.to_owned(),
            subject: Subject::Named(Selector {
                name: Some(metric::API_CALL_LATENCY.to_string()),
                labels: Vec::new(),
            }),
            statistic: Statistic::Quantile(0.99),
            operator: Operator::AtMost,
            limit: SINGLE_OBJECT_SECONDS,
            unit: Unit::Seconds,
            options: Options::default(),
            load: None,
            is_preset: true,
            location: None,
            column: None,
        }
    }

    /// True if the run must classify its requests, and call [`add_api_calls`].
    pub fn needs_api_calls(&self) -> bool {
        self.is_on(metric::API_CALL_LATENCY) && self.has_statistic()
    }

    /// Replaces a preset with one threshold for each kind of call in the report. Without any call the preset remains,
    /// and has no samples.
    pub fn expand(&self, report: &Report) -> Vec<Self> {
        let report = &*self.scope(report);
        let calls = self
            .selector()
            .distributions(report)
            .filter(|_| self.is_preset);
        let specs: Vec<Self> = calls.map(|call| self.for_call(&call.labels)).collect();
        if specs.is_empty() {
            vec![self.clone()]
        } else {
            specs
        }
    }

    /// The threshold that a preset sets for the calls with these labels. Any other threshold is returned unchanged.
    pub(super) fn for_call(&self, labels: &Labels) -> Self {
        if !self.is_preset {
            return self.clone();
        }
        let value = |key: &str| labels.get(key).cloned().unwrap_or_default();
        let is_single_object = value("scope") == Scope::Resource.as_str();
        let limit = if is_single_object {
            SINGLE_OBJECT_SECONDS
        } else {
            LIST_SECONDS
        };
        // Only a list has more than one possible scope.
        let keys = ["verb", "resource", "scope"].into_iter();
        let keys = keys.filter(|key| *key != "scope" || !is_single_object);
        let labels: Vec<(String, String)> = keys.map(|key| (key.to_owned(), value(key))).collect();
        let matchers: Vec<String> = labels
            .iter()
            .map(|(key, value)| format!("{key}={}", quote(value)))
            .collect();
        Self {
            expression: format!(
                "{}{{{}}} p99 <= {limit}s{}{}",
                metric::API_CALL_LATENCY,
                matchers.join(","),
                self.options,
                self.load_suffix()
            ),
            subject: Subject::Named(Selector {
                name: Some(metric::API_CALL_LATENCY.to_string()),
                labels,
            }),
            limit,
            is_preset: false,
            ..self.clone()
        }
    }
}
