//! Writes the result of a run, and the thresholds and warnings that explain it.

use kperf_sdk::report::{Finding, Report, Severity};
use kperf_text::Amount;
use run_result::{
    GeneratorState, RunResult, ThresholdRow, ThresholdStatus,
    names::{code, metric},
    rates::Rates,
};

use crate::{
    document::{
        Column::{Number, Text},
        Document, Row,
    },
    inline,
};

pub(crate) fn write_result(
    report: &Report,
    title: &str,
    is_simulated: bool,
    document: &mut Document,
) {
    let result = RunResult::of(report);
    let icon = match result {
        RunResult::Pass => "✅",
        RunResult::Fail | RunResult::Error => "❌",
        RunResult::Inconclusive => "⚠️",
        RunResult::Completed => "☑️",
    };
    let title = match title.trim() {
        "" => default_title(report),
        title => inline::message(title),
    };
    document.block(&format!("## {icon} {}: {title}", result.label()));

    let target = if is_simulated {
        "simulator (not representative of a real cluster)".to_owned()
    } else {
        inline::message(report.environment.get("target").map_or("", String::as_str))
    };
    let lines: Vec<String> = [
        (
            "Conclusion",
            inline::message(&run_result::conclusion(report)),
        ),
        ("Target", target),
        ("Requests", requests(report)),
        ("Load generator", load_generator(report)),
    ]
    .iter()
    .filter(|(_, text)| !text.is_empty())
    .map(|(name, text)| format!("- **{name}:** {text}"))
    .collect();
    if !lines.is_empty() {
        document.block(&lines.join("\n"));
    }
}

fn default_title(report: &Report) -> String {
    let description = report.description.trim();
    // The description of a comparison repeats its conclusion.
    if !description.is_empty() && !report.answer.message.starts_with(description) {
        return inline::message(description);
    }
    let mut plugins = report.plugins.iter();
    match plugins.find(|plugin| matches!(plugin.world.as_str(), "benchmark" | "tool")) {
        Some(plugin) => inline::code(&plugin.name),
        None if report.metric(metric::BEFORE).is_some() => "comparison".to_owned(),
        None if report.phases.is_empty() => "kperf-host".to_owned(),
        None => "load test".to_owned(),
    }
}

fn requests(report: &Report) -> String {
    let overall = &report.overall;
    if overall.sent == 0 && overall.failed == 0 {
        return String::new();
    }
    let unsent = run_result::failed_before_sending(overall);
    let failed = overall.failed - unsent;
    let mut text = format!(
        "{} sent, {} failed ({})",
        inline::count(overall.sent),
        inline::count(failed),
        inline::value(failed as f64 / overall.sent.max(1) as f64, "ratio")
    );
    if unsent > 0 {
        text.extend([
            ", ",
            &inline::count(unsent),
            " more failed before being sent",
        ]);
    }
    // Several phases each have their own rate.
    if report.phases.len() == 1 {
        let rates =
            Rates::from_report(report).describe(|rate| inline::value(rate, "requests-per-second"));
        text.extend([", ", &rates]);
    }
    text
}

fn load_generator(report: &Report) -> String {
    let lag = run_result::send_lag_remark(report, |seconds| inline::value(seconds, "seconds"));
    match GeneratorState::of(report) {
        _ if report.phases.is_empty() => String::new(),
        Some(GeneratorState::Ok) => format!("ok{lag}"),
        Some(GeneratorState::Degraded) => {
            format!("degraded{lag}; it may have distorted the measurements")
        }
        Some(GeneratorState::ServerBehind) => {
            "latency is underestimated, because requests were never sent".to_owned()
        }
        Some(GeneratorState::Failed) => "a generator plugin failed".to_owned(),
        Some(GeneratorState::Saturated) => {
            "saturated; the metrics describe it as well as the server".to_owned()
        }
        None => String::new(),
    }
}

pub(crate) fn write_thresholds(report: &Report, document: &mut Document) {
    let rows = Vec::from_iter(ThresholdRow::by_status(report).iter().map(threshold_row));
    let columns = [
        Text("Result"),
        Text("Threshold"),
        Number("Measured"),
        Text("Reason"),
    ];
    document.table("Thresholds", &columns, &rows);
}

fn threshold_row(row: &ThresholdRow<'_>) -> Row {
    vec![
        status_cell(row.status),
        inline::code(&row.title),
        row.value(|value, limit, unit| inline::amount(&Amount::distinct_from(value, limit, unit))),
        inline::message(row.reason),
    ]
}

pub(crate) fn status_cell(status: ThresholdStatus) -> String {
    let icon = match status {
        ThresholdStatus::Failed => "❌",
        ThresholdStatus::NotEvaluated => "⚠️",
        ThresholdStatus::Passed => "✅",
    };
    format!("{icon} {}", status.label())
}

pub(crate) fn write_warnings(report: &Report, document: &mut Document) {
    let mut items = Vec::new();
    // As in the summary, a run that has passed has no errors.
    let has_passed = RunResult::of(report) <= RunResult::Pass;
    let error_label = if has_passed { "Warning" } else { "Error" };
    for (label, severity) in [
        (error_label, Severity::Error),
        ("Warning", Severity::Warning),
        ("Skipped", Severity::Info),
    ] {
        let is_listed = |finding: &&Finding| {
            finding.severity().unwrap_or(Severity::Warning) == severity
                && (severity != Severity::Info || finding.code == code::NOT_MEASURED)
                && finding.message != report.answer.message
                && !ThresholdRow::covers(finding, report)
        };
        let findings = run_result::relevant_findings(report).filter(is_listed);
        items.extend(
            findings.map(|finding| format!("**{label}:** {}", inline::message(&finding.message))),
        );
    }
    items.extend(
        run_result::server_messages(report)
            .map(|message| format!("**Server message:** {}", inline::message(message))),
    );
    document.list("Warnings", &items);
}

pub(crate) fn write_footer(report: &Report, document: &mut Document) {
    let duration = match report.length_ns {
        0 => String::new(),
        ns => format!(", duration {}", inline::duration(ns)),
    };
    document.block(&format!(
        "<sub>kperf-host {}, run {}{duration}</sub>",
        inline::code(&report.host_version),
        inline::code(&report.run_id)
    ));
}
