//! `SchedulingMetrics` and `PrometheusSchedulingMetrics`: scheduler latencies from Prometheus.

use kperf_sdk::benchmark::run;
use serde_json::json;
use workload::label;

use super::latency_percentiles::{query_quantiles, report_quantiles};
use super::run_query;
use crate::summary_files::{LatencyMetric, SchedulingMetrics};
use crate::{
    execute::{Execution, StepError},
    names::metric,
};

/// The scheduler's histograms.
pub(crate) const E2E: &str = "scheduler_pod_scheduling_sli_duration_seconds";
pub(crate) const ALGORITHM: &str = "scheduler_scheduling_algorithm_duration_seconds";
pub(crate) const PREEMPTION: &str = "scheduler_scheduling_algorithm_preemption_evaluation_seconds";
pub(crate) const EXTENSION_POINT: &str = "scheduler_framework_extension_point_duration_seconds";
/// PromQL label matchers for the requests that bind a pod to a node.
const BINDINGS: &str = r#"verb="POST", resource="pods", subresource="binding", code="201""#;
/// Extension points that ClusterLoader2 reports, even if they were never called.
pub(crate) const EXTENSION_POINTS: [&str; 11] = [
    "PreFilter",
    "Filter",
    "PostFilter",
    "PreScore",
    "Score",
    "PreBind",
    "Bind",
    "PostBind",
    "Reserve",
    "Unreserve",
    "Permit",
];

/// Queries and reports the scheduler latencies. Returns false if Prometheus has no data.
pub(in crate::measurements) fn gather_latencies(
    method: &str,
    identifier: &str,
    window: &str,
    execution: &Execution<'_>,
) -> Result<bool, StepError> {
    let overall_quantiles = |histogram: &str| -> Result<Option<LatencyMetric>, StepError> {
        Ok(query_quantiles(histogram, "", "", window)?
            .into_values()
            .next())
    };
    let (Some(e2e), Some(algorithm)) = (overall_quantiles(E2E)?, overall_quantiles(ALGORITHM)?)
    else {
        let message = format!(
            "{method} {identifier}: Prometheus has no scheduler metrics for the last {window}; check that it scrapes \
             the scheduler"
        );
        workload::warn_not_measured(method, &message);
        return Ok(false);
    };
    let mut by_point = query_quantiles(EXTENSION_POINT, "", "extension_point", window)?;
    by_point.retain(|point, _| EXTENSION_POINTS.contains(&&**point));
    for point in EXTENSION_POINTS {
        by_point.entry(point.to_owned()).or_default();
    }
    let summary = SchedulingMetrics {
        framework_extension_point_duration: by_point,
        // Most tests preempt no pods, so this histogram is often empty.
        preemption_evaluation_latency: overall_quantiles(PREEMPTION)?.unwrap_or_default(),
        e2e_scheduling_latency: e2e,
        scheduling_latency: algorithm,
    };
    report(method, &summary, identifier, execution);
    Ok(true)
}

pub(crate) fn report(
    method: &str,
    summary: &SchedulingMetrics,
    identifier: &str,
    execution: &Execution<'_>,
) {
    let (e2e, algorithm) = (&summary.e2e_scheduling_latency, &summary.scheduling_latency);
    report_quantiles(metric::SCHEDULING_E2E, e2e, identifier, execution);
    report_quantiles(
        metric::SCHEDULING_ALGORITHM,
        algorithm,
        identifier,
        execution,
    );
    let name = match method {
        "SchedulingMetrics" => method.to_owned(),
        _ => format!("{identifier}_{method}"),
    };
    execution.report_document(&name, summary);
}

/// Reports the peak scheduling throughput. Returns a violation if it is below `min_throughput` pods per second.
pub(super) fn evaluate_throughput(
    min_throughput: f64,
    identifier: &str,
    window: &str,
    execution: &Execution<'_>,
) -> Result<Vec<String>, StepError> {
    let samples = run_query(&format!(
        "max_over_time(sum(irate(apiserver_request_total{{{BINDINGS}}}[1m]))[{window}:5s])"
    ))?;
    let Some(peak) = samples.first().map(|sample| sample.value) else {
        let message = format!("Prometheus has no data on scheduled pods for the last {window}");
        return Err(StepError::Failed(message));
    };
    let labels = [
        label("measurement", identifier),
        label("test", &execution.shared.test.name),
        label("value", "max"),
    ];
    run::report_metric(
        metric::SCHEDULING_THROUGHPUT,
        peak,
        "objects-per-second",
        &labels,
    );
    execution.report_document("SchedulingThroughputPrometheus", &json!({ "max": peak }));
    let violation = format!(
        "peak scheduling throughput is {peak} pods/s, which is below the threshold of {min_throughput} pods/s"
    );
    Ok((peak < min_throughput)
        .then_some(violation)
        .into_iter()
        .collect())
}
