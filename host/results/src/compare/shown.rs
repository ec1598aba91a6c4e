//! Formats a comparison as text, and converts it to a report for exporters.

use std::{fmt, time::SystemTime};

use kperf_report::{Answer, Finding, Metric, Outcome, Report, Threshold, labels};
use kperf_text::Amount;

use super::{Comparison, Row, Verdict, runs::LEFT_OUT};
use crate::measured::{self, Results, RunFacts};

/// Finding code that test result exporters report as a skipped test.
const NOT_MEASURED: &str = "not-measured";
/// Maximum length of the explanation for excluded runs, in bytes.
const MOST_REASONS: usize = 500;

impl Comparison {
    /// The result is inconclusive unless each side has at least two valid runs, and at least half of its runs are
    /// valid.
    pub fn outcome(&self) -> Outcome {
        let is_enough = |kept: usize, given: usize| kept >= 2 && 2 * kept >= given;
        if !is_enough(self.runs.0, self.given.0) || !is_enough(self.runs.1, self.given.1) {
            Outcome::Inconclusive
        } else if self.is_worse() {
            Outcome::Failed
        } else {
            Outcome::Passed
        }
    }

    /// A one-line summary: `regression: load p99 +12.0 % and 2 more (5 runs before, 5 after)`. If runs were excluded,
    /// the run counts come first.
    pub fn summary(&self) -> String {
        let ((before, after), (all_before, all_after)) = (self.runs, self.given);
        let runs = if before == 1 { "run" } else { "runs" };
        let has_answer = self.outcome() != Outcome::Inconclusive;
        if self.runs == self.given {
            let what = if has_answer {
                self.changes()
            } else {
                "inconclusive: too few runs to estimate the variance; use 5 interleaved runs on each side"
                    .to_owned()
            };
            return format!("{what} ({before} {runs} before, {after} after)");
        }
        let kept = format!("{before} of {all_before} runs before and {after} of {all_after} after");
        if has_answer {
            format!("with {kept}: {}", self.changes())
        } else {
            format!(
                "inconclusive: only {kept} are valid; fix the cause and repeat the excluded runs"
            )
        }
    }

    fn changes(&self) -> String {
        let worse: Vec<&Row> = self.rows.iter().filter(|row| row.is_worse()).collect();
        let open = self.rows.iter().filter(|row| row.is_open()).count();
        match worse.as_slice() {
            [] => nothing_worse(open, self.rows.len()),
            [first, more @ ..] => {
                format!("regression: {}{}", first.changed(), and_more(more.len()))
            }
        }
    }

    /// Converts the comparison to a report for exporters.
    pub fn report(&self, run_id: String, start: SystemTime) -> Report {
        let answer = Answer::new(self.outcome(), message(&self.summary(), &self.findings));
        let rows: Vec<&Row> = self.rows.iter().collect();
        Report {
            answer,
            description: self.summary(),
            ..report(&rows, self.findings.clone(), run_id, start)
        }
    }
}

/// The summary, followed by the excluded runs and the reasons. These findings are repeated here because not every
/// exporter writes findings.
pub(super) fn message(summary: &str, findings: &[Finding]) -> String {
    let left_out = findings.iter().filter(|one| one.code == LEFT_OUT);
    let left_out: Vec<&str> = left_out.map(|one| one.message.as_str()).collect();
    if left_out.is_empty() {
        return summary.to_owned();
    }
    let left_out = kperf_text::one_line(&left_out.join("; "), MOST_REASONS);
    format!("{summary}. {left_out}")
}

/// Builds a report without a result. Each row becomes metrics and a threshold, or metrics and a finding if it is
/// inconclusive.
pub(super) fn report(
    rows: &[&Row],
    mut findings: Vec<Finding>,
    run_id: String,
    start: SystemTime,
) -> Report {
    let (open, judged): (Vec<&Row>, Vec<&Row>) = rows.iter().partition(|row| row.is_open());
    let thresholds = judged.iter().map(|row| Threshold {
        expression: format!("{} {}", row.name, row.measure),
        measured: Some(row.after).filter(|after| after.is_finite()),
        limit: row.limit,
        unit: row.measure.unit().to_owned(),
        passed: !row.is_worse(),
        reason: row.loss().unwrap_or_default(),
    });
    findings.extend(open.iter().map(|row| {
        let message = format!(
            "{} {} is not evaluated ({})",
            row.name, row.measure, row.verdict
        );
        Finding::info(NOT_MEASURED, message)
    }));
    let facts = RunFacts {
        run_id,
        description: String::new(),
        labels: Vec::new(),
        server: String::new(),
        environment: Vec::new(),
        plugins: Vec::new(),
        start,
    };
    let results = Results {
        metrics: rows.iter().flat_map(|row| row.metrics()).collect(),
        findings,
        ..Results::default()
    };
    Report {
        thresholds: thresholds.collect(),
        ..measured::report(&facts, &[], results)
    }
}

impl Row {
    pub fn is_worse(&self) -> bool {
        matches!(self.verdict, Verdict::Worse | Verdict::Gone)
    }

    /// Describes the change, for example `load p99 +12.0 %`.
    pub(super) fn changed(&self) -> String {
        let change = match self.verdict {
            Verdict::Gone => "is missing".to_owned(),
            _ => percent(self.change),
        };
        format!("{} {} {change}", self.name, self.measure)
    }

    pub fn is_open(&self) -> bool {
        matches!(self.verdict, Verdict::CannotTell(_) | Verdict::Late)
    }

    /// Describes a regression, for example `22.5ms before, 748ms after (+3224 %)`; `None` for other verdicts.
    fn loss(&self) -> Option<String> {
        let value = |value| Amount::new(value, self.measure.unit()).to_string();
        let before = value(self.before);
        match self.verdict {
            Verdict::Gone => Some(format!("{before} before, missing after")),
            Verdict::Worse => Some(format!(
                "{before} before, {} after ({})",
                value(self.after),
                percent(self.change)
            )),
            _ => None,
        }
    }

    fn metrics(&self) -> Vec<Metric> {
        let verdict = self.verdict.as_label().to_owned();
        let of = |name: &str, value, unit: &str| Metric {
            labels: labels([
                ("number", self.name.clone()),
                ("measure", self.measure.to_string()),
                ("verdict", verdict.clone()),
            ]),
            ..Metric::new(name, value, unit)
        };
        let unit = self.measure.unit();
        let (low, high) = self.interval.unwrap_or((f64::NAN, f64::NAN));
        // JSON cannot represent infinity.
        let high = high.clamp(f64::MIN, f64::MAX);
        let metrics = [
            of("change", self.change, "ratio"),
            of("change_low", low, "ratio"),
            of("change_high", high, "ratio"),
            of("before", self.before, unit),
            of("after", self.after, unit),
        ];
        // If the metric is missing after the change, omit the values that depend on it.
        metrics
            .into_iter()
            .filter(|one| one.value.is_finite())
            .collect()
    }
}

pub(super) fn nothing_worse(open: usize, all: usize) -> String {
    match open {
        0 => "no regression".to_owned(),
        open => format!("no significant regression; {open} of {all} metrics inconclusive"),
    }
}

pub(super) fn and_more(more: usize) -> String {
    match more {
        0 => String::new(),
        more => format!(" and {more} more"),
    }
}

/// Formats a relative change as a percentage. The exact value is omitted above +10000 %.
pub fn percent(part: f64) -> String {
    match part {
        part if part.is_nan() => "-".to_owned(),
        part if part >= 100.0 => "over +10000 %".to_owned(),
        part if part >= 10.0 => format!("{:+.0} %", part * 100.0),
        part => format!("{:+.1} %", part * 100.0),
    }
}

impl Verdict {
    /// The value of the `verdict` label in reports. These values are released and must not change.
    pub(super) fn as_label(self) -> &'static str {
        match self {
            Self::Gone => "gone",
            Self::Worse => "worse",
            Self::Late | Self::CannotTell(_) => "cannot tell",
            Self::Better => "better",
            Self::Same => "same",
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gone => f.write_str("missing"),
            Self::Worse => f.write_str("regression"),
            Self::Late => f.write_str("inconclusive: send lag too high"),
            Self::Better => f.write_str("improvement"),
            Self::Same => f.write_str("equivalent"),
            Self::CannotTell(None) => f.write_str("inconclusive: variance too high"),
            Self::CannotTell(Some(runs)) => {
                let runs = kperf_text::count(*runs, "more run");
                write!(f, "inconclusive: needs about {runs} per side")
            }
        }
    }
}

#[cfg(test)]
mod tests;
