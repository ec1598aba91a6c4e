//! Summarises a run: its result, its thresholds and any warnings.

use kperf_sdk::report::{Outcome, Report, Severity};

use crate::{
    pauses,
    units::{beside, capital, number, percent, time},
};

/// Status of a message, which determines its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    Good,
    Bad,
    Doubtful,
    Neutral,
}

impl Mark {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Bad => "bad",
            Self::Doubtful => "doubtful",
            Self::Neutral => "neutral",
        }
    }
}

/// A line of the summary and its status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct News {
    pub(crate) mark: Mark,
    pub(crate) text: String,
}

fn news(mark: Mark, text: impl Into<String>) -> News {
    News {
        mark,
        text: text.into(),
    }
}

/// Minimum error ratio at which the summary lists an error class.
const MANY_FAILED: f64 = 0.001;
/// CPU utilisation at which an API server is reported as busy.
const BUSY_SERVER: f64 = 0.85;
/// Latency is reported as long-tailed if p99 exceeds p50 by this factor.
const LONG_TAIL: f64 = 20.0;
/// Maximum number of error classes listed, and separately of findings.
const MOST: usize = 5;

/// Returns the overall result as one line. A comparison with inconclusive metrics is not shown as a success.
pub(crate) fn headline(report: &Report, is_run: bool) -> News {
    let is_open = || report.findings.iter().any(|one| one.code == "not-measured");
    let mark = match report.answer.outcome() {
        Some(Outcome::Passed) if !is_run && is_open() => Mark::Doubtful,
        Some(Outcome::Passed) => Mark::Good,
        Some(Outcome::Completed) if report.answer.message.is_empty() => Mark::Neutral,
        Some(Outcome::Completed | Outcome::Inconclusive | Outcome::Interrupted) => Mark::Doubtful,
        _ => Mark::Bad,
    };
    let text = match &*report.answer.message {
        "" => requests(report),
        message => message.to_owned(),
    };
    news(mark, capital(&text))
}

/// Formats the request count and latency: `10 000 requests: p50 1.2 ms, p99 4 ms`.
fn requests(report: &Report) -> String {
    let times = &report.overall.response_time;
    let within = |q| times.quantile_ns(q).map(|ns| time(ns as f64 / 1e9));
    let sent = number(report.overall.sent as f64);
    match (within(0.5), within(0.99)) {
        (Some(half), Some(most)) => {
            let noun = if report.overall.sent == 1 {
                "request"
            } else {
                "requests"
            };
            format!("{sent} {noun}: p50 {half}, p99 {most}")
        }
        _ => "Run finished".to_owned(),
    }
}

/// Returns a message for each threshold, failed thresholds first.
pub(crate) fn limits(report: &Report) -> Vec<News> {
    let mut limits: Vec<_> = report.thresholds.iter().collect();
    limits.sort_by_key(|one| one.passed);
    let shown = limits.into_iter().map(|one| {
        let measured = one
            .measured
            .map(|value| beside(value, one.limit, &one.unit));
        let measured = measured.unwrap_or_else(|| "no samples".to_owned());
        let mark = if one.passed { Mark::Good } else { Mark::Bad };
        let reason = match &*one.reason {
            "" => String::new(),
            reason => format!(", but {reason}"),
        };
        news(mark, format!("{}: {measured}{reason}", one.expression))
    });
    shown.collect()
}

/// Returns warnings about errors, server stalls, a busy server or a saturated load generator.
pub(crate) fn notable(report: &Report) -> Vec<News> {
    let mut all = Vec::new();
    let sent = report.overall.sent.max(1) as f64;
    let mut errors: Vec<(&String, &u64)> = report.overall.errors.iter().collect();
    errors.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    for (class, count) in errors.into_iter().take(MOST) {
        let share = *count as f64 / sent;
        if share >= MANY_FAILED {
            let text = format!(
                "{} of requests failed with {}",
                percent(share),
                in_words(class)
            );
            all.push(news(Mark::Bad, text));
        }
    }
    all.extend(rejected(report));
    all.extend(paused(report));
    all.extend(busy_servers(report));
    let times = &report.overall.response_time;
    if let (Some(half), Some(most)) = (times.quantile_ns(0.5), times.quantile_ns(0.99))
        && most as f64 > half as f64 * LONG_TAIL
    {
        let text = format!(
            "High tail latency: p99 {}, p50 {}",
            time(most as f64 / 1e9),
            time(half as f64 / 1e9)
        );
        all.push(news(Mark::Doubtful, text));
    }
    let findings = report.findings.iter();
    let findings = findings.filter(|one| {
        let is_said = one.message == report.answer.message || one.code == "target/failures";
        one.severity() != Some(Severity::Info) && !is_said
    });
    let findings: Vec<News> = findings
        .take(MOST)
        .map(|one| {
            let mark = if one.is_error() {
                Mark::Bad
            } else {
                Mark::Doubtful
            };
            news(mark, one.message.clone())
        })
        .collect();
    all.extend(findings);
    all
}

/// Describes an error class, adding the meaning of well-known HTTP status codes.
fn in_words(class: &str) -> String {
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
fn paused(report: &Report) -> Option<News> {
    let pauses = pauses::of(report);
    let mut longest = pauses.clone();
    longest.sort_by(|one, other| other.seconds().total_cmp(&one.seconds()));
    let longest = longest.first()?;
    let more = match pauses.len() {
        1 => String::new(),
        several => format!(" (the longest of {several} stalls)"),
    };
    let text = format!(
        "The server stalled from {:.0} s to {:.0} s{more}",
        longest.begin, longest.end
    );
    Some(news(Mark::Bad, text))
}

/// Reports the API Priority and Fairness (APF) rejection counter with the highest value, and its priority level.
fn rejected(report: &Report) -> Option<News> {
    let metrics = report.metrics.iter();
    let most = metrics
        .filter(|one| one.name == "server_rejected" && one.value > 0.0)
        .max_by(|one, other| one.value.total_cmp(&other.value))?;
    let level = most.labels.get("priority_level")?;
    let text = format!(
        "API Priority and Fairness rejected {} {} at priority level {level}: its seats were exhausted",
        number(most.value),
        if most.value == 1.0 {
            "request"
        } else {
            "requests"
        }
    );
    Some(news(Mark::Bad, text))
}

fn busy_servers(report: &Report) -> Vec<News> {
    let of = |name: &str, instance: &str| {
        let mut metrics = report.metrics.iter();
        let found = metrics.find(|one| one.name == name && one.label("instance") == Some(instance));
        found.map(|one| one.value)
    };
    let used = report.metrics.iter();
    let used = used.filter(|one| one.name == "server_cores_used");
    used.filter_map(|one| {
        let instance = one.labels.get("instance")?;
        let cores = of("server_cores", instance)?;
        (one.value >= cores * BUSY_SERVER).then(|| {
            let text = format!(
                "High CPU usage on API server {instance}: {} of {} CPU cores used",
                number(one.value),
                number(cores)
            );
            news(Mark::Doubtful, text)
        })
    })
    .collect()
}
