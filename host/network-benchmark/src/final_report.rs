//! Concludes a local or cluster network benchmark: builds the report and determines the exit code.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::phase_result::EndReason;
use kperf_network as net;
use kperf_process::{exit_code::Exit, shutdown::Shutdown};
use kperf_report::{self as report, Severity};
use kperf_results::{
    names::{code, metric},
    overall_result::{self, ConclusionInputs},
    report_builder::{self, ExtraResults, RunMetadata},
    threshold,
};
use kperf_text::Amount;

use super::PassCriteria;

/// The key in the report's environment that names the image of the workers.
pub const WORKER_IMAGE_KEY: &str = "worker_image";

#[derive(Debug)]
pub struct Conclusion {
    pub summary: report::Report,
    /// The report for the terminal summary, which explains each tolerance in its row instead of in a finding.
    pub displayed: report::Report,
    /// The exit code, provided that all outputs are delivered.
    pub exit: Exit,
}

/// Evaluates a run and builds its report. Each tolerance becomes one threshold per pair, as a ratio to the reference:
/// `pod within 10% of host` passes at 0.9 and above.
pub fn conclude(
    facts: &RunMetadata,
    run: &net::NetworkRun,
    criteria: &PassCriteria,
    has_leftovers: bool,
    shutdown: &Shutdown,
) -> Conclusion {
    let mut results = collect_results(facts, run);
    let checks: Vec<net::ToleranceCheck> = criteria
        .tolerances
        .iter()
        .flat_map(|tolerance| tolerance.evaluate(run))
        .collect();
    results
        .findings
        .extend(checks.iter().filter_map(to_finding));
    let mut summary = report_builder::build(facts, &[], results);
    let main_metric = ("main_metric".to_owned(), run.main_metric.clone());
    summary.environment.extend([main_metric]);
    summary.thresholds = threshold::evaluate(&summary, &criteria.thresholds);
    summary.thresholds.extend(
        checks
            .iter()
            .map(|check| to_threshold(check, criteria.fail_on_inconclusive)),
    );
    let lacks_samples = run.tasks.is_empty()
        || run
            .tasks
            .iter()
            .any(|task| task.state != net::TaskState::Done || task.error.is_some());
    let is_incomplete = lacks_samples && run.end != net::RunEnd::Stopped;
    let mut samples = summary
        .metrics
        .iter()
        .filter(|metric| metric.name == metric::NETWORK_SAMPLES);
    let incomplete_reason = if run.tasks.is_empty() || samples.any(|metric| metric.value < 1.0) {
        "some worker pairs could not be measured"
    } else {
        "some samples are missing, but each worker pair was measured"
    };
    let missing_program = run.tasks.iter().find_map(net::TaskRecord::missing_program);
    let inputs = ConclusionInputs {
        missing: match missing_program {
            Some(error) => Some(explain_missing_program(error, &summary)),
            None => is_incomplete.then(|| incomplete_reason.to_owned()),
        },
        has_leftovers,
        ..ConclusionInputs::default()
    };
    let exit = kperf_run::conclude(&mut summary, &inputs, shutdown);
    let mut displayed = explain_tolerances(summary.clone(), &checks);
    // The result names the missing program, which the findings would repeat for every pair.
    let not_installed = format!("network/{}", net::ToolError::NOT_INSTALLED);
    displayed
        .findings
        .retain(|finding| finding.code != not_installed);
    Conclusion {
        displayed,
        summary,
        exit,
    }
}

fn explain_missing_program(error: &net::ToolError, report: &report::Report) -> String {
    let next_step = match report.environment.get(WORKER_IMAGE_KEY) {
        Some(image) => format!(
            "the image {image} lacks this program, so pass a --worker-image that has it (the release image \
             kperf-host-worker has iperf3, qperf and fortio)"
        ),
        None => "install the program on every worker".to_owned(),
    };
    format!("{}; {next_step}", error.message)
}

/// Moves the explanation of each tolerance from the findings to the row of its threshold, for the terminal summary.
fn explain_tolerances(
    mut report: report::Report,
    checks: &[net::ToleranceCheck],
) -> report::Report {
    if overall_result::is_decided_by_thresholds(&report) {
        report.answer.message.clear();
    }
    // The tolerances are the last thresholds.
    for (threshold, check) in report.thresholds.iter_mut().rev().zip(checks.iter().rev()) {
        threshold.reason = describe_outcome(check);
    }
    let repeated: Vec<report::Finding> = checks.iter().filter_map(to_finding).collect();
    report
        .findings
        .retain(|finding| !repeated.contains(finding));
    report
}

/// Names the tolerance, with the pair and the parameters for which it was evaluated.
fn title(check: &net::ToleranceCheck) -> String {
    let mut title = check.tolerance.clone();
    if !check.client.is_empty() {
        title.push_str(&format!(": {} → {}", check.client, check.server));
    }
    if !check.variant.is_empty() {
        title.push_str(&format!(", {}", check.variant));
    }
    title
}

fn describe_outcome(check: &net::ToleranceCheck) -> String {
    match &check.outcome {
        net::ToleranceOutcome::NotMeasured { reason } => format!("not measured: {reason}"),
        net::ToleranceOutcome::Compared {
            mean,
            reference,
            unit,
            difference,
            ..
        } => {
            let change = check.measured_ratio().map_or_else(
                || "relative change undefined".to_owned(),
                |ratio| format!("{:+.1} %", (ratio - 1.0) * 100.0),
            );
            let confidence = match difference.ci95 {
                None => "; no confidence interval with a single sample".to_owned(),
                Some(half_width) => format!(
                    "; {} from the limit{}",
                    Amount::with_interval(difference.value.abs(), Some(half_width), unit),
                    if difference.is_significant() == Some(true) {
                        ""
                    } else {
                        ": uncertain, increase --samples"
                    }
                ),
            };
            format!(
                "{} vs {} ({change}){confidence}",
                Amount::new(*mean, unit),
                Amount::new(*reference, unit),
            )
        }
    }
}

fn to_threshold(check: &net::ToleranceCheck, fail_on_inconclusive: bool) -> report::Threshold {
    let is_inconclusive = fail_on_inconclusive && check.is_inconclusive();
    report::Threshold {
        expression: title(check),
        measured: check.measured_ratio().filter(|_| !is_inconclusive),
        limit: check.threshold,
        unit: "ratio".to_owned(),
        cause: None,
        implicit: false,
        passed: check.passed() && !is_inconclusive,
        reason: if is_inconclusive {
            describe_outcome(check)
        } else {
            String::new()
        },
    }
}

/// Returns a finding if a tolerance was not measured.
fn to_finding(check: &net::ToleranceCheck) -> Option<report::Finding> {
    matches!(check.outcome, net::ToleranceOutcome::NotMeasured { .. }).then(|| {
        let message = format!("{}: {}", title(check), describe_outcome(check));
        report::Finding::error(code::NETWORK_TOLERANCE_NOT_MEASURED, message)
    })
}

/// The time from the start of the run to the end of its last task.
fn run_duration(facts: &RunMetadata, run: &net::NetworkRun) -> Option<Duration> {
    let last = run.tasks.iter().filter_map(|task| task.ended_unix_ms).max();
    match last {
        Some(ms) => (std::time::UNIX_EPOCH + Duration::from_millis(ms))
            .duration_since(facts.start)
            .ok(),
        None => facts.start.elapsed().ok(),
    }
}

/// Converts a run to results. Sample means become `network_…` metrics with the labels of their pair. Failures become
/// findings and `network_error` metrics.
fn collect_results(facts: &RunMetadata, run: &net::NetworkRun) -> ExtraResults {
    let mut results = ExtraResults {
        ended: Some(match run.end {
            net::RunEnd::Complete => EndReason::Completed,
            net::RunEnd::Deadline | net::RunEnd::Stopped => EndReason::Interrupted,
        }),
        length: run_duration(facts, run),
        metrics: mean_metrics(run),
        ..ExtraResults::default()
    };
    add_sample_counts(run, &mut results);
    results.findings.extend(cancellation_finding(run));
    if run.restored_tasks > 0 {
        let message = format!(
            "{} of {} samples were not measured now, but come from the journal of an earlier run; to measure them again, use an empty --state directory",
            run.restored_tasks,
            run.tasks.len()
        );
        results
            .findings
            .push(report::Finding::warning(code::NETWORK_RESUMED, message));
    }
    for worker in &run.lost {
        results.findings.push(report::Finding::error(
            code::NETWORK_WORKER_LOST,
            format!("worker {worker} disconnected and did not reconnect"),
        ));
    }
    results
}

fn cancellation_finding(run: &net::NetworkRun) -> Option<report::Finding> {
    let cancelled = || run.tasks.iter().filter(|task| task.is_cancelled());
    let reason = &cancelled().next()?.error.as_ref()?.message;
    let (count, total) = (cancelled().count(), run.tasks.len());
    Some(report::Finding::with_severity(
        Severity::Warning,
        code::NETWORK_CANCELLED,
        format!("{count} of {total} samples cancelled: {reason}"),
    ))
}

fn mean_metrics(run: &net::NetworkRun) -> Vec<report::Metric> {
    let mut metrics = Vec::new();
    for summary in run.summaries() {
        let mut labels = pair_labels(
            run,
            &summary.client,
            &summary.server,
            &summary.path,
            &summary.variant,
        );
        for (key, value) in &summary.labels {
            let key = if labels.contains_key(key) {
                format!("tool_{key}")
            } else {
                key.clone()
            };
            labels.insert(key, value.clone());
        }
        let name = format!("network_{}", summary.metric);
        metrics.push(metric(&name, summary.estimate.mean, &summary.unit, &labels));
        if let Some(half_width) = summary.estimate.ci95 {
            metrics.push(metric(
                &format!("{name}_ci95"),
                half_width,
                &summary.unit,
                &labels,
            ));
        }
    }
    metrics
}

fn metric(name: &str, value: f64, unit: &str, labels: &report::Labels) -> report::Metric {
    report::Metric {
        labels: labels.clone(),
        ..report::Metric::new(name, value, unit)
    }
}

/// Adds the sample counts and the first error of each pair. A cancelled sample has neither succeeded nor failed.
fn add_sample_counts(run: &net::NetworkRun, results: &mut ExtraResults) {
    let mut pairs: BTreeMap<_, PairStats<'_>> = BTreeMap::new();
    for task in &run.tasks {
        let key = &task.key;
        let key = (&key.client, &key.server, &key.path, &key.variant);
        let stats = pairs.entry(key).or_default();
        if task.is_cancelled() {
            stats.cancelled += 1;
            continue;
        }
        stats.finished += 1;
        if task.state == net::TaskState::Done && task.error.is_none() {
            stats.succeeded += 1;
        }
        stats.error = stats.error.or(task.error.as_ref());
    }
    for ((client, server, path, variant), stats) in pairs {
        let mut labels = pair_labels(run, client, server, path, variant);
        let metrics = &mut results.metrics;
        metrics.push(metric(
            metric::NETWORK_SAMPLES,
            stats.succeeded.into(),
            "count",
            &labels,
        ));
        if stats.finished > 0 {
            let is_success = f64::from(u8::from(stats.succeeded == stats.finished));
            metrics.push(metric(metric::NETWORK_SUCCESS, is_success, "", &labels));
        }
        if stats.cancelled > 0 {
            let cancelled = stats.cancelled.into();
            metrics.push(metric(
                metric::NETWORK_CANCELLED_SAMPLES,
                cancelled,
                "count",
                &labels,
            ));
        }
        let Some(error) = stats.error else { continue };
        labels.insert("class".to_owned(), error.class.clone());
        results
            .metrics
            .push(metric(metric::NETWORK_ERROR, 1.0, "", &labels));
        results.findings.push(report::Finding::error(
            &format!("network/{}", error.class),
            format!(
                "{client} → {server}{}: {}: {}",
                format_path_and_variant(path, variant),
                error.class,
                error.message
            ),
        ));
    }
}

/// Counts the tasks of one pair, for one path and one set of parameters.
#[derive(Default)]
struct PairStats<'a> {
    finished: u32,
    cancelled: u32,
    succeeded: u32,
    error: Option<&'a net::ToolError>,
}

/// Formats a path and its parameters for messages. Either may be empty.
fn format_path_and_variant(path: &str, variant: &str) -> String {
    let mut text = String::new();
    if !path.is_empty() {
        text.push_str(&format!(" by {path}"));
    }
    if !variant.is_empty() {
        text.push_str(&format!(", {variant}"));
    }
    text
}

/// Returns the labels that the metrics of network-tools use, without the addresses. The path is called `traffic_path`,
/// because some tools have their own `path` label.
fn pair_labels(
    run: &net::NetworkRun,
    client: &str,
    server: &str,
    path: &str,
    variant: &str,
) -> report::Labels {
    let host_and_zone = |name: &str| {
        run.worker(name)
            .map_or(("", ""), |worker| (&*worker.hostname, &*worker.zone))
    };
    let (client_host, client_zone) = host_and_zone(client);
    let (server_host, server_zone) = host_and_zone(server);
    let placement = run.placement(client, server);
    // An unknown placement has no label, rather than `false`.
    let same_node = placement.map_or("", |placement| match placement {
        net::Placement::SameNode => "true",
        _ => "false",
    });
    let labels = [
        ("benchmark", &*run.benchmark),
        ("client_worker", client),
        ("client_host", client_host),
        ("client_zone", client_zone),
        ("server_worker", server),
        ("server_host", server_host),
        ("server_zone", server_zone),
        ("same_node", same_node),
        ("placement", placement.map_or("", net::Placement::label)),
        ("traffic_path", path),
        ("variant", variant),
    ];
    report::labels(labels.into_iter().filter(|(_, text)| !text.is_empty()))
}

#[cfg(test)]
mod tests;
