//! `APIResponsivenessPrometheus`: API call latency, from Prometheus if one is configured, otherwise from the API
//! servers' histograms.

pub mod histograms;

use kperf_formats::go_duration;
use kperf_sdk::benchmark::{prelude::*, prometheus::Sample};
use workload::label;

use self::histograms::{
    ApiCall, ApiCallStats, ApiCallThresholds, PrometheusResults, WATCH_LIST, stats_from_histograms,
};
use super::prometheus::{label_value, run_query, window_since};
use crate::summary_files;
use crate::test_config::decode::Fields;
use crate::{
    execute::{Execution, StepError},
    names::{code, metric},
};

/// PromQL label matchers that exclude watches and other streaming requests.
const NON_STREAMING_FILTER: &str =
    r#"verb!="WATCH", subresource!~"log|exec|portforward|attach|proxy""#;
/// PromQL label matchers for requests that met the Kubernetes latency SLO. Prometheus 2 stores `le="1"` and Prometheus
/// 3 stores `le="1.0"`; a window that spans an upgrade contains both.
const WITHIN_SLO_FILTERS: [&str; 3] = [
    r#"verb!~"WATCH|LIST", subresource!="proxy", le=~"1|1[.]0""#,
    r#"scope!="cluster", verb="LIST", le=~"5|5[.]0""#,
    r#"scope="cluster", verb="LIST", le=~"30|30[.]0""#,
];
/// The API server latency histograms (since 1.26, since 1.23, and older), each with ClusterLoader2's recording rule.
const HISTOGRAMS: [(&str, &str); 3] = [
    (
        "apiserver_request_sli_duration_seconds",
        "apiserver:apiserver_request_sli_latency_1m:histogram_quantile",
    ),
    (
        "apiserver_request_slo_duration_seconds",
        "apiserver:apiserver_request_slo_latency_1m:histogram_quantile",
    ),
    (
        "apiserver_request_duration_seconds",
        "apiserver:apiserver_request_latency_1m:histogram_quantile",
    ),
];

/// Histogram of the duration of a watch's initial list.
const WATCH_LIST_HISTOGRAM: &str = "apiserver_watch_list_duration_seconds";

/// Warning shown before a run without Prometheus.
pub(super) const FALLBACK_NOTE: &str = "APIResponsivenessPrometheus is evaluated from the API servers' histograms over the whole measurement, \
     as with useSimpleLatencyQuery; evaluating WatchList latency requires --prometheus URL";

/// Maximum number of API calls listed in a finding.
const MAX_LISTED: usize = 5;

#[derive(Clone, Debug)]
pub enum Task {
    Start,
    Gather(ApiCallThresholds),
}

/// The start time and the initial scrape of the API servers' histograms, or the scrape error.
pub(crate) struct State {
    start_ns: u64,
    reading: Result<servers::Reading, Failure>,
}

impl Task {
    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let thresholds = ApiCallThresholds::read(fields)?;
        Ok(match action {
            "start" => Some(Self::Start),
            "gather" => Some(Self::Gather(thresholds)),
            _ => None,
        })
    }

    pub(super) fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        match self {
            // Unreadable metrics do not stop the test here: `gather` handles the error.
            Self::Start => {
                let state = State {
                    start_ns: run::now_ns(),
                    reading: servers::Reading::start(),
                };
                execution.state.api_calls.set(state);
                Ok(())
            }
            Self::Gather(thresholds) => execution.gather_api_calls(identifier, thresholds),
        }
    }
}

impl Execution<'_> {
    fn gather_api_calls(
        &mut self,
        identifier: &str,
        thresholds: &ApiCallThresholds,
    ) -> Result<(), StepError> {
        let has_prometheus = self.has_prometheus()?;
        let state = self.state.api_calls.get()?;
        let from_prometheus = match has_prometheus {
            true => query_prometheus(state.start_ns, thresholds.use_simple_query)?,
            false => Vec::new(),
        };
        let result = if from_prometheus.is_empty() {
            let reading = state.reading.as_ref().map_err(Failure::clone);
            let histograms = reading.and_then(|reading| reading.answered());
            histograms.map(|histograms| stats_from_histograms(&histograms))
        } else {
            Ok(from_prometheus)
        };
        let stats = match result {
            Ok(stats) if stats.is_empty() => {
                return Err(StepError::Failed(
                    "the API server's metrics recorded no requests during the measurement"
                        .to_owned(),
                ));
            }
            Ok(stats) => stats,
            Err(failure) if failure.code == "interrupted" => return Err(StepError::Abort(failure)),
            Err(failure) if thresholds.are_enforced => {
                let reason = failure.message;
                let message = format!("cannot evaluate the API call latency thresholds: {reason}");
                return Err(StepError::Failed(message));
            }
            Err(failure) => {
                let message = format!("{identifier} is not measured: {}", failure.message);
                workload::warn_not_measured(identifier, &message);
                self.is_skipped = true;
                return Ok(());
            }
        };
        self.report_document(
            &thresholds.summary_name,
            &summary_files::api_calls_summary(&stats),
        );
        for call_stats in &stats {
            self.report_api_call(&thresholds.summary_name, call_stats);
        }
        let slowest: Vec<String> = stats.iter().take(MAX_LISTED).map(describe_p99).collect();
        let message = format!("{identifier}: slowest calls: {}", slowest.join(", "));
        findings::info(code::SLOWEST_CALLS, &message);
        for (call, _) in &thresholds.custom {
            if !stats.iter().any(|call_stats| call_stats.call == *call) {
                let message = format!("{identifier}: customThresholds: no requests matched {call}");
                findings::warning(code::UNUSED_THRESHOLD, &message);
            }
        }
        for call_stats in stats
            .iter()
            .filter(|call_stats| !thresholds.is_met_by(call_stats))
        {
            let threshold = go_duration::format(thresholds.threshold_ns(&call_stats.call));
            let message = format!(
                "{}, which exceeds the threshold of {threshold}",
                describe_p99(call_stats)
            );
            self.report_violation(code::THRESHOLD_EXCEEDED, message, thresholds.are_enforced);
        }
        Ok(())
    }

    fn report_api_call(&self, summary: &str, stats: &ApiCallStats) {
        let labels = [
            label("measurement", summary),
            label("test", &self.shared.test.name),
            label("resource", &stats.call.resource),
            label("subresource", &stats.call.subresource),
            label("verb", &stats.call.verb),
            label("scope", &stats.call.scope),
        ];
        run::report_metric(metric::API_CALLS, stats.count as f64, "requests", &labels);
        run::report_metric(
            metric::API_CALLS_SLOW,
            stats.slow as f64,
            "requests",
            &labels,
        );
        for (quantile, ns) in ["0.5", "0.9", "0.99"].into_iter().zip(stats.percentiles_ns) {
            let labels = [&labels[..], &[label("quantile", quantile)]].concat();
            run::report_metric(
                metric::API_CALL_LATENCY,
                ns as f64 / 1e9,
                "seconds",
                &labels,
            );
        }
    }
}

/// Runs ClusterLoader2's queries. The result is empty if Prometheus has no API server data.
fn query_prometheus(start_ns: u64, use_simple_query: bool) -> Result<Vec<ApiCallStats>, StepError> {
    let window = window_since(start_ns);
    for (histogram, rule) in HISTOGRAMS {
        let mut results = PrometheusResults::default();
        if !use_simple_query {
            // The rule has a five-minute window. Skip the first five minutes, which would include time before the test.
            let seconds = run::now_ns().saturating_sub(start_ns) / 1_000_000_000;
            let seconds = seconds.saturating_sub(300).max(60);
            for sample in run_query(&format!(
                "quantile_over_time(0.99, {rule}{{{NON_STREAMING_FILTER}}}[{seconds}s])"
            ))? {
                results.set_latency(
                    &api_call_from_labels(&sample),
                    &label_value(&sample, "quantile"),
                    sample.value,
                );
            }
        }
        // Without ClusterLoader2's recording rules, query the histogram directly.
        if results.is_empty() {
            for quantile in ["0.5", "0.9", "0.99"] {
                let samples = run_query(&format!(
                    "histogram_quantile({quantile}, sum(rate({histogram}_bucket{{{NON_STREAMING_FILTER}}}[{window}])) by (resource, \
                     subresource, verb, scope, le))"
                ))?;
                for sample in samples {
                    results.set_latency(&api_call_from_labels(&sample), quantile, sample.value);
                }
            }
        }
        if results.is_empty() {
            continue;
        }
        let sum = |series: &str| {
            run_query(&format!(
                "sum(increase({histogram}_{series}[{window}])) by (resource, subresource, scope, verb)"
            ))
        };
        for sample in sum(&format!("count{{{NON_STREAMING_FILTER}}}"))? {
            results.count(&api_call_from_labels(&sample), sample.value);
        }
        for filter in WITHIN_SLO_FILTERS {
            for sample in sum(&format!("bucket{{{filter}}}"))? {
                results.set_within_slo(&api_call_from_labels(&sample), sample.value);
            }
        }
        add_watch_lists(&mut results, &window, use_simple_query)?;
        return Ok(results.finish());
    }
    Ok(Vec::new())
}

/// Adds watch-lists. As in ClusterLoader2, they have latencies only with `useSimpleLatencyQuery`.
fn add_watch_lists(
    results: &mut PrometheusResults,
    window: &str,
    use_simple_query: bool,
) -> Result<(), StepError> {
    let call = |sample: &Sample| ApiCall {
        verb: WATCH_LIST.to_owned(),
        ..api_call_from_labels(sample)
    };
    let quantiles = ["0.5", "0.9", "0.99"]
        .into_iter()
        .filter(|_| use_simple_query);
    for quantile in quantiles {
        let samples = run_query(&format!(
            "histogram_quantile({quantile}, sum(rate({WATCH_LIST_HISTOGRAM}_bucket[{window}])) by (resource, scope, le))"
        ))?;
        // The quantile is NaN if the window contains no watch-lists.
        for sample in samples.iter().filter(|sample| sample.value.is_finite()) {
            results.set_latency(&call(sample), quantile, sample.value);
        }
    }
    let counts = run_query(&format!(
        "sum(increase({WATCH_LIST_HISTOGRAM}_count[{window}])) by (resource, scope) > 0"
    ))?;
    for sample in &counts {
        results.count(&call(sample), sample.value);
    }
    Ok(())
}

fn api_call_from_labels(sample: &Sample) -> ApiCall {
    ApiCall {
        resource: label_value(sample, "resource"),
        subresource: label_value(sample, "subresource"),
        verb: label_value(sample, "verb"),
        scope: label_value(sample, "scope"),
    }
}

fn describe_p99(stats: &ApiCallStats) -> String {
    let [.., p99_ns] = stats.percentiles_ns;
    format!(
        "p99 latency of {} is {}",
        stats.call,
        go_duration::format(p99_ns)
    )
}
