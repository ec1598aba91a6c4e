//! Finds the problems of a run that deserve a warning: errors, stalls, a busy server, and the report's findings.

use kperf_sdk::report::{Report, Severity};
use run_result::{ThresholdRow, named, names::metric, relevant_findings};

use crate::{
    stalls,
    status::Status,
    tiles::attempted,
    units::{format_count, format_number, format_percent, format_seconds},
};

pub(crate) struct Warning {
    pub(crate) status: Status,
    pub(crate) text: String,
}

impl Warning {
    fn new(status: Status, text: String) -> Self {
        Self { status, text }
    }
}

/// Minimum error ratio at which the summary lists an error class.
const MIN_ERROR_RATIO: f64 = 0.001;
/// CPU utilisation at which an API server is reported as busy.
const HIGH_CPU_UTILISATION: f64 = 0.85;
/// Latency is reported as long-tailed if p99 exceeds p50 by this factor.
const LONG_TAIL_FACTOR: f64 = 20.0;
const MAX_ERROR_CLASSES: usize = 5;

/// Returns the problems of the run, the errors first.
pub(crate) fn of_run(report: &Report) -> Vec<Warning> {
    let mut warnings = request_errors(report);
    warnings.extend(apf_rejection_warning(report));
    warnings.extend(stall_warning(report));
    warnings.extend(cpu_warnings(report));
    // Phases with different loads have different latencies, which is not a long tail.
    let latency = &report.overall.response_time;
    if let (Some(p50), Some(p99)) = (latency.quantile_ns(0.5), latency.quantile_ns(0.99))
        && report.phases.len() <= 1
        && p99 as f64 > p50 as f64 * LONG_TAIL_FACTOR
    {
        let text = format!(
            "High tail latency: p99 {}, p50 {}",
            format_seconds(p99 as f64 / 1e9),
            format_seconds(p50 as f64 / 1e9)
        );
        warnings.push(Warning::new(Status::Warning, text));
    }
    let findings = relevant_findings(report).filter(|finding| {
        let is_shown_elsewhere =
            finding.message == report.answer.message || ThresholdRow::covers(finding, report);
        finding.severity() != Some(Severity::Info) && !is_shown_elsewhere
    });
    warnings.extend(findings.map(|finding| {
        let status = if finding.is_error() {
            Status::Fail
        } else {
            Status::Warning
        };
        Warning::new(status, finding.message.clone())
    }));
    let messages = run_result::server_messages(report);
    warnings.extend(messages.map(|message| Warning::new(Status::Warning, message.to_owned())));
    warnings.sort_by_key(|warning| warning.status);
    warnings
}

/// Lists the most frequent error classes, and counts the requests in the other classes.
fn request_errors(report: &Report) -> Vec<Warning> {
    let total = attempted(&report.overall).max(1) as f64;
    let mut errors: Vec<(&String, &u64)> = report.overall.errors.iter().collect();
    errors.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    let (mut warnings, mut unlisted) = (Vec::new(), 0_u64);
    for (class, count) in errors {
        let ratio = *count as f64 / total;
        if ratio >= MIN_ERROR_RATIO && warnings.len() < MAX_ERROR_CLASSES {
            let (percent, class) = (format_percent(ratio), describe_error_class(class));
            let text = format!("{percent} of requests failed with {class}");
            warnings.push(Warning::new(Status::Fail, text));
        } else {
            unlisted = unlisted.saturating_add(*count);
        }
    }
    if unlisted > 0 {
        let requests = kperf_text::count(format_count(unlisted), "request");
        let text = format!("{requests} failed with rare errors, which the JSON report lists");
        warnings.push(Warning::new(Status::Warning, text));
    }
    warnings
}

/// Describes an error class, adding the meaning of well-known HTTP status codes.
fn describe_error_class(class: &str) -> String {
    let meaning = match class {
        "http/429" => "Too Many Requests: throttled by the server",
        "http/403" => "Forbidden: denied by RBAC or by admission",
        "http/401" => "Unauthorized: the credentials were rejected",
        "http/404" => "Not Found",
        "http/409" => "Conflict",
        "http/503" => "Service Unavailable",
        "http/504" => "Gateway Timeout",
        _ => return class.to_owned(),
    };
    format!("{} ({meaning})", class.trim_start_matches("http/"))
}

/// Reports the longest stall and the number of stalls.
fn stall_warning(report: &Report) -> Option<Warning> {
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
    Some(Warning::new(Status::Fail, text))
}

/// Reports the API Priority and Fairness (APF) rejection counter with the highest value, and its priority level.
fn apf_rejection_warning(report: &Report) -> Option<Warning> {
    let rejected = named(report, metric::SERVER_REJECTED)
        .filter(|metric| metric.value > 0.0)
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
    Some(Warning::new(Status::Fail, text))
}

fn cpu_warnings(report: &Report) -> Vec<Warning> {
    named(report, metric::SERVER_CORES_USED)
        .filter_map(|metric| {
            let instance = metric.label("instance")?;
            let cores = named(report, metric::SERVER_CORES)
                .find(|cores| cores.label("instance") == Some(instance))?
                .value;
            (metric.value >= cores * HIGH_CPU_UTILISATION).then(|| {
                let text = format!(
                    "High CPU usage on API server {instance}: {} of {} CPU cores used",
                    format_number(metric.value),
                    format_number(cores)
                );
                Warning::new(Status::Warning, text)
            })
        })
        .collect()
}
