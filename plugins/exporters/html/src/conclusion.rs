//! Renders the top of the page: the result, and the thresholds and warnings that explain it.

use kperf_sdk::report::Report;
use kperf_text::capitalise;
use maud::{Html, html};
use run_result::{GeneratorState, ThresholdRow};

use crate::{
    status::{self, Status},
    units::{format_against_threshold, format_seconds},
    warnings::{self, Warning},
};

/// Further warnings are folded.
const MAX_VISIBLE_WARNINGS: usize = 10;
/// Further warnings are only counted.
const MAX_WARNINGS: usize = 1_000;

/// Renders the result, followed by the report's message and by `details`.
pub(crate) fn result(report: &Report, details: &[String]) -> Html {
    let (word, status) = status::run_verdict(report);
    // A benchmark's message starts with the name of its plugin, which the title already has.
    let message = &run_result::conclusion(report);
    let mut plugins = report.plugins.iter();
    let message = plugins
        .find_map(|plugin| message.strip_prefix(&plugin.name)?.strip_prefix(": "))
        .map_or_else(|| capitalise(message), str::to_owned);
    let (first, rest) = message.split_once(". ").unwrap_or((&message, ""));
    let mut details = details.iter().map(String::as_str);
    let headline = Some(first).filter(|first| !first.is_empty());
    let headline = headline.or_else(|| details.next());
    html! {
        section.card.result.(status.css_class()) {
            h2 { (word) }
            div {
                @if let Some(headline) = headline { p.headline { (with_code_spans(headline)) } }
                @if !rest.is_empty() { p.explanation { (with_code_spans(rest)) } }
                @for detail in details.filter(|detail| !detail.is_empty()) { p.note { (detail) } }
            }
        }
    }
}

/// Returns the notes below the result of a load or a benchmark, which describe how reliable its figures are.
pub(crate) fn validity_notes(report: &Report) -> Vec<String> {
    let lag = run_result::send_lag_remark(report, format_seconds);
    let ok = format!("Load generator: ok{lag}.");
    let degraded =
        format!("Load generator: degraded{lag}. It may have distorted the measurements.");
    let generator = match GeneratorState::of(report) {
        Some(GeneratorState::Ok) if !report.phases.is_empty() => Some(ok.as_str()),
        Some(GeneratorState::Degraded) => Some(degraded.as_str()),
        Some(GeneratorState::ServerBehind) => Some(
            "Latency is underestimated: some requests were never sent because all clients were busy.",
        ),
        Some(GeneratorState::Failed) => Some("Load generator: a generator plugin failed."),
        Some(GeneratorState::Saturated) => {
            Some("Load generator: saturated. The metrics describe it as well as the server.")
        }
        _ => None,
    };
    let mut sentences: Vec<&str> = generator.into_iter().collect();
    if report.overall.failed > 0 {
        sentences.push("Latency excludes failed requests, except for timeouts.");
    }
    if report.is_simulated() {
        sentences.push("The simulator is not representative of a real cluster.");
    }
    let note = (!sentences.is_empty()).then(|| sentences.join(" "));
    let has_no_criteria = status::run_verdict(report).1 == Status::Neutral;
    let headline = (has_no_criteria && report.answer.message.is_empty())
        .then(|| "The run had no thresholds to evaluate".to_owned());
    headline.into_iter().chain(note).collect()
}

/// Lists the thresholds, the failed ones first.
pub(crate) fn thresholds(report: &Report) -> Html {
    let rows = ThresholdRow::by_status(report);
    html! {
        @if !rows.is_empty() {
            section.card {
                h2 { "Thresholds" }
                ul.checks {
                    @for row in rows {
                        @let (word, status) = status::threshold_verdict(row.status);
                        li {
                            span.badge.(status.css_class()) { (word) }
                            span {
                                code { (row.title) }
                                @if !row.reason.is_empty() { small { (with_code_spans(row.reason)) } }
                            }
                            b { (row.value(format_against_threshold)) }
                        }
                    }
                }
            }
        }
    }
}

pub(crate) fn warnings(report: &Report) -> Html {
    let mut warnings = warnings::of_run(report);
    let omitted = warnings.len().saturating_sub(MAX_WARNINGS);
    warnings.truncate(MAX_WARNINGS);
    let (visible, folded) = warnings.split_at(warnings.len().min(MAX_VISIBLE_WARNINGS));
    html! {
        @if !visible.is_empty() {
            section.card {
                h2 { "Warnings" }
                (warning_list(visible))
                @if !folded.is_empty() {
                    details { summary { "Show " (folded.len()) " more" } (warning_list(folded)) }
                }
                @if omitted > 0 { p.note { (omitted) " more in the JSON report." } }
            }
        }
    }
}

fn warning_list(warnings: &[Warning]) -> Html {
    html! {
        ul.warnings {
            @for warning in warnings {
                li.(warning.status.css_class()) { (with_code_spans(&warning.text)) }
            }
        }
    }
}

/// Renders text between backticks as code, if all backticks are paired.
pub(crate) fn with_code_spans(text: &str) -> Html {
    if text.matches('`').count() % 2 == 1 {
        return html! { (text) };
    }
    html! {
        @for (index, part) in text.split('`').enumerate() {
            @if index % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}
