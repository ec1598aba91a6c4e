//! Summarises a run: its result, its thresholds and any warnings.

use kperf_sdk::report::{Outcome, Report, Severity};

use crate::{
    stalls,
    units::{capitalise, format_against_threshold, format_number, format_percent, format_seconds},
};

/// Status of a message, which determines its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Success,
    Failure,
    Warning,
    Neutral,
}

impl Status {
    pub(crate) fn css_class(self) -> &'static str {
        match self {
            Self::Success => "good",
            Self::Failure => "bad",
            Self::Warning => "doubtful",
            Self::Neutral => "neutral",
        }
    }
}

/// A line of the summary and its status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatusMessage {
    pub(crate) status: Status,
    pub(crate) text: String,
}

fn status_message(status: Status, text: impl Into<String>) -> StatusMessage {
    StatusMessage {
        status,
        text: text.into(),
    }
}

/// Minimum error ratio at which the summary lists an error class.
const MIN_ERROR_RATIO: f64 = 0.001;
/// CPU utilisation at which an API server is reported as busy.
const HIGH_CPU_UTILISATION: f64 = 0.85;
/// Latency is reported as long-tailed if p99 exceeds p50 by this factor.
const LONG_TAIL_FACTOR: f64 = 20.0;
/// Maximum number of error classes listed, and separately of findings.
const MAX_LISTED: usize = 5;

/// Returns the overall result as one line. A comparison with inconclusive metrics is not shown as a success.
pub(crate) fn headline(report: &Report, is_single_run: bool) -> StatusMessage {
    let has_inconclusive_metrics = || {
        report
            .findings
            .iter()
            .any(|finding| finding.code == "not-measured")
    };
    let status = match report.answer.outcome() {
        Some(Outcome::Passed) if !is_single_run && has_inconclusive_metrics() => Status::Warning,
        Some(Outcome::Passed) => Status::Success,
        Some(Outcome::Completed) if report.answer.message.is_empty() => Status::Neutral,
        Some(Outcome::Completed | Outcome::Inconclusive | Outcome::Interrupted) => Status::Warning,
        _ => Status::Failure,
    };
    let text = match &*report.answer.message {
        "" => request_summary(report),
        message => message.to_owned(),
    };
    status_message(status, capitalise(&text))
}

/// Formats the request count and latency: `10 000 requests: p50 1.2 ms, p99 4 ms`.
fn request_summary(report: &Report) -> String {
    let latency = &report.overall.response_time;
    let percentile = |q| {
        latency
            .quantile_ns(q)
            .map(|ns| format_seconds(ns as f64 / 1e9))
    };
    let sent = format_number(report.overall.sent as f64);
    match (percentile(0.5), percentile(0.99)) {
        (Some(p50), Some(p99)) => {
            let noun = if report.overall.sent == 1 {
                "request"
            } else {
                "requests"
            };
            format!("{sent} {noun}: p50 {p50}, p99 {p99}")
        }
        _ => "Run finished".to_owned(),
    }
}

/// Returns a message for each threshold, failed thresholds first.
pub(crate) fn thresholds(report: &Report) -> Vec<StatusMessage> {
    let mut thresholds: Vec<_> = report.thresholds.iter().collect();
    thresholds.sort_by_key(|threshold| threshold.passed);
    let messages = thresholds.into_iter().map(|threshold| {
        let measured = threshold
            .measured
            .map(|value| format_against_threshold(value, threshold.limit, &threshold.unit))
            .unwrap_or_else(|| "no samples".to_owned());
        let status = if threshold.passed {
            Status::Success
        } else {
            Status::Failure
        };
        let reason = match &*threshold.reason {
            "" => String::new(),
            reason => format!(", but {reason}"),
        };
        status_message(
            status,
            format!("{}: {measured}{reason}", threshold.expression),
        )
    });
    messages.collect()
}

/// Returns warnings about errors, server stalls, a busy server or a saturated load generator.
pub(crate) fn warnings(report: &Report) -> Vec<StatusMessage> {
    let mut warnings = Vec::new();
    let sent = report.overall.sent.max(1) as f64;
    let mut errors: Vec<(&String, &u64)> = report.overall.errors.iter().collect();
    errors.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    for (class, count) in errors.into_iter().take(MAX_LISTED) {
        let ratio = *count as f64 / sent;
        if ratio >= MIN_ERROR_RATIO {
            let text = format!(
                "{} of requests failed with {}",
                format_percent(ratio),
                describe_error_class(class)
            );
            warnings.push(status_message(Status::Failure, text));
        }
    }
    warnings.extend(apf_rejection_warning(report));
    warnings.extend(stall_warning(report));
    warnings.extend(cpu_warnings(report));
    let latency = &report.overall.response_time;
    if let (Some(p50), Some(p99)) = (latency.quantile_ns(0.5), latency.quantile_ns(0.99))
        && p99 as f64 > p50 as f64 * LONG_TAIL_FACTOR
    {
        let text = format!(
            "High tail latency: p99 {}, p50 {}",
            format_seconds(p99 as f64 / 1e9),
            format_seconds(p50 as f64 / 1e9)
        );
        warnings.push(status_message(Status::Warning, text));
    }
    let findings: Vec<StatusMessage> = report
        .findings
        .iter()
        .filter(|finding| {
            let is_duplicate =
                finding.message == report.answer.message || finding.code == "target/failures";
            finding.severity() != Some(Severity::Info) && !is_duplicate
        })
        .take(MAX_LISTED)
        .map(|finding| {
            let status = if finding.is_error() {
                Status::Failure
            } else {
                Status::Warning
            };
            status_message(status, finding.message.clone())
        })
        .collect();
    warnings.extend(findings);
    warnings
}

/// Describes an error class, adding the meaning of well-known HTTP status codes.
fn describe_error_class(class: &str) -> String {
    let meaning = match class {
        "http/429" => "Too Many Requests: throttled by the server",
        "http/403" => "Forbidden: the user lacks a permission",
        "http/401" => "Unauthorized: the credentials were rejected",
        "http/404" => "Not Found",
        "http/503" => "Service Unavailable",
        "http/504" => "Gateway Timeout",
        _ => return class.to_owned(),
    };
    format!("{} ({meaning})", class.trim_start_matches("http/"))
}

/// Reports the longest stall and the number of stalls.
fn stall_warning(report: &Report) -> Option<StatusMessage> {
    let stalls = stalls::detect(report);
    let mut by_duration = stalls.clone();
    by_duration.sort_by(|a, b| b.seconds().total_cmp(&a.seconds()));
    let worst = by_duration.first()?;
    let suffix = match stalls.len() {
        1 => String::new(),
        count => format!(" (the longest of {count} stalls)"),
    };
    let text = format!(
        "The server stalled from {:.0} s to {:.0} s{suffix}",
        worst.start, worst.end
    );
    Some(status_message(Status::Failure, text))
}

/// Reports the API Priority and Fairness (APF) rejection counter with the highest value, and its priority level.
fn apf_rejection_warning(report: &Report) -> Option<StatusMessage> {
    let rejected = report
        .metrics
        .iter()
        .filter(|metric| metric.name == "server_rejected" && metric.value > 0.0)
        .max_by(|a, b| a.value.total_cmp(&b.value))?;
    let level = rejected.labels.get("priority_level")?;
    let text = format!(
        "API Priority and Fairness rejected {} {} at priority level {level}: the level's seats (concurrency limit) were exhausted",
        format_number(rejected.value),
        if rejected.value == 1.0 {
            "request"
        } else {
            "requests"
        }
    );
    Some(status_message(Status::Failure, text))
}

fn cpu_warnings(report: &Report) -> Vec<StatusMessage> {
    let instance_metric = |name: &str, instance: &str| {
        let found = report
            .metrics
            .iter()
            .find(|metric| metric.name == name && metric.label("instance") == Some(instance));
        found.map(|metric| metric.value)
    };
    let cores_used = report
        .metrics
        .iter()
        .filter(|metric| metric.name == "server_cores_used");
    cores_used
        .filter_map(|metric| {
            let instance = metric.labels.get("instance")?;
            let cores = instance_metric("server_cores", instance)?;
            (metric.value >= cores * HIGH_CPU_UTILISATION).then(|| {
                let text = format!(
                    "High CPU usage on API server {instance}: {} of {} CPU cores used",
                    format_number(metric.value),
                    format_number(cores)
                );
                status_message(Status::Warning, text)
            })
        })
        .collect()
}
