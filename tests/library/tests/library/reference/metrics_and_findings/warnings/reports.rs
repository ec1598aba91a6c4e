//! A healthy report, and the changes that the situations of warnings make to it.

use kperf_engine::phase_result::counter;
use kperf_report::{
    ConditionKind, CriterionStatus, Distribution, EndState, LoadGeneratorStatus, Metric, Phase,
    REVISION, Report, SCHEMA, Series, counts, labels,
};
use kperf_results::report_builder;

const REQUESTS: u64 = 1000;
const LENGTH_NS: u64 = 10_000_000_000;
/// The fraction of the work that a planted fault affects is one tenth.
const AFFECTED: u64 = REQUESTS / 10;

fn metric(name: &str, value: f64, unit: &str, pairs: &[(&str, &str)]) -> Metric {
    Metric {
        labels: labels(pairs.iter().copied()),
        ..Metric::new(name, value, unit)
    }
}

/// One sample takes 1 ms, and the others take `latency_ms`.
fn distribution(name: &str, latency_ms: f64) -> Distribution {
    let mut values = vec![(latency_ms * 1e6) as u64; REQUESTS as usize];
    values[0] = 1_000_000;
    report_builder::distribution(name.to_owned(), labels([("name", "a")]), values, 0)
}

/// A load of 100 req/s for 10 s, in which all requests succeed.
pub(super) fn load(latency_ms: f64) -> Report {
    let times = distribution("", latency_ms).times;
    let series = Series {
        name: "get".to_owned(),
        sent: REQUESTS,
        succeeded: REQUESTS,
        response_time: times.clone(),
        service_time: times,
        ..Series::default()
    };
    let phase = Phase {
        name: "load".to_owned(),
        length_ns: LENGTH_NS,
        ended: EndState::Completed.to_string(),
        settings: labels([("rate", "100")]),
        counters: counts([(counter::SCHEDULED, REQUESTS), (counter::SENT, REQUESTS)]),
        metrics: Vec::from(
            ["send_lag_p50", "send_lag_p99", "send_lag_max"]
                .map(|name| Metric::new(name, 1e-4, "seconds")),
        ),
        overall: series.clone(),
        series: vec![series.clone()],
        ..Phase::default()
    };
    Report {
        schema: SCHEMA.to_owned(),
        revision: REVISION,
        length_ns: LENGTH_NS,
        ended: EndState::Completed.to_string(),
        verdict: LoadGeneratorStatus::Ok.to_string(),
        overall: series.clone(),
        series: vec![series],
        phases: vec![phase],
        ..Report::default()
    }
}

/// A load with a latency of 100 ms, and healthy metrics of every other kind.
pub(super) fn healthy() -> Report {
    let (server, component) = (("instance", "a"), ("component", "a"));
    let peak = [component, ("statistic", "max")];
    Report {
        metrics: vec![
            metric("server_answered", 1000.0, "requests", &[server]),
            metric("server_requests", 1000.0, "requests", &[("verb", "GET")]),
            metric("component_instances", 1.0, "count", &[component]),
            metric("component_memory", 1e6, "bytes", &peak),
            metric("creation_rate", 100.0, "objects-per-second", &[]),
            metric("incident_recovery", 2.0, "seconds", &[("load", "a")]),
            metric("query_result", 1.0, "count", &[]),
        ],
        distributions: Vec::from(
            ["pod_startup", "watch_delivery"].map(|name| distribution(name, 100.0)),
        ),
        ..load(100.0)
    }
}

fn edit_series(report: &mut Report, edit: impl Fn(&mut Series)) {
    let phase = &mut report.phases[0];
    let all = [&mut report.overall, &mut phase.overall].into_iter();
    all.chain(&mut report.series)
        .chain(&mut phase.series)
        .for_each(edit);
}

/// The warning records the fact on which the result depends.
pub(super) fn nothing_else(_: &mut Report) {}

pub(super) fn fail_requests(report: &mut Report, class: &str, failed: u64) {
    edit_series(report, |series| {
        (series.succeeded, series.failed) = (REQUESTS - failed, failed);
        series.errors = counts([(class, failed)]);
    });
}

pub(super) fn fail_some_requests(report: &mut Report, class: &str) {
    fail_requests(report, class, AFFECTED);
}

pub(super) fn fail_all_requests(report: &mut Report, class: &str) {
    fail_requests(report, class, REQUESTS);
}

pub(super) fn drop_requests(report: &mut Report) {
    let counters = &mut report.phases[0].counters;
    counters.insert(counter::DROPPED.to_owned(), AFFECTED);
}

pub(super) fn send_late(report: &mut Report) {
    for lag in &mut report.phases[0].metrics {
        lag.value = 0.04;
    }
}

pub(super) fn wait_for_streams(report: &mut Report) {
    let phase = &mut report.phases[0];
    phase.settings = labels([("rate", "0")]);
    phase
        .metrics
        .push(Metric::new("stream_wait_p99", 0.09, "seconds"));
    let times = distribution("", 10.0).times;
    edit_series(report, |series| series.service_time = times.clone());
}

pub(super) fn wait_for_credentials(report: &mut Report) {
    let wait = Metric::new("credential_wait_max", 0.09, "seconds");
    report.phases[0].metrics.push(wait);
    let times = distribution("", 10.0).times;
    edit_series(report, |series| {
        series.service_time = times.clone();
        series.counters = counts([(counter::CREDENTIAL_WAITS, REQUESTS)]);
    });
}

/// A benchmark records a pause of the process as the send lag of a bulk operation.
pub(super) fn pause_benchmark(report: &mut Report) {
    report.phases.push(Phase {
        name: "create".to_owned(),
        ended: EndState::Completed.to_string(),
        settings: labels([("kind", "bulk")]),
        metrics: vec![Metric::new("send_lag_max", 0.5, "seconds")],
        ..Phase::default()
    });
}

/// Adds a workflow in which some iterations have failed, or else have not finished.
pub(super) fn add_workflow(report: &mut Report, has_failures: bool) {
    let count = |name, count: u64| metric(name, count as f64, "count", &[("name", "a")]);
    let counts = [
        count("workflow_started", REQUESTS),
        count("workflow_succeeded", REQUESTS - AFFECTED),
        count("workflow_failed", if has_failures { AFFECTED } else { 0 }),
    ];
    report.metrics.extend(counts.clone());
    report.phases[0].metrics.extend(counts);
}

/// Some objects and some watch events have no latency.
pub(super) fn miss_samples(report: &mut Report) {
    for distribution in &mut report.distributions {
        distribution.missing = AFFECTED;
    }
}

/// Only the load was measured.
pub(super) fn remove_metrics(report: &mut Report) {
    report.metrics.clear();
    report.distributions.clear();
}

/// Marks all metrics as lower bounds.
pub(super) fn bound_metrics(report: &mut Report) {
    for metric in &mut report.metrics {
        (metric.labels).insert("bound".to_owned(), "at-least".to_owned());
    }
}

pub(super) fn restart_server(report: &mut Report) {
    let restart = metric("server_restarted", 1.0, "count", &[("instance", "a")]);
    report.metrics.push(restart);
}

pub(super) fn miss_server(report: &mut Report) {
    let share = Metric::new("server_unscraped_share", 0.5, "ratio");
    report.metrics.push(share);
}

pub(super) fn abort(report: &mut Report) {
    report.ended = EndState::Interrupted.to_string();
    report.facts.record(ConditionKind::Aborted);
}

pub(super) fn time_out(report: &mut Report) {
    report.ended = EndState::Interrupted.to_string();
    report.facts.record(ConditionKind::TimedOut);
}

pub(super) fn leave_benchmark_inconclusive(report: &mut Report) {
    report.facts.benchmark_result = Some(CriterionStatus::Inconclusive.to_string());
}
