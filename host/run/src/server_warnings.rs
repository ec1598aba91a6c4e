//! Reports each distinct `Warning` header once.

use std::{collections::HashSet, mem};

use kperf_engine::{
    request::redaction::redact_server_text,
    warning_header::{MAX_WARNINGS, Warnings},
};
use kperf_report::{Finding, Report};
use kperf_results::names::code;

use crate::{Invocation, output::live_progress::LiveView};

const MAX_MESSAGE_BYTES: usize = 1000;

/// Adds the pending warnings to a provisional report.
pub(super) fn copy_to(report: &mut Report, invocation: &Invocation) {
    let findings = messages(&invocation.server_warnings.lock())
        .into_iter()
        .map(|message| Finding::warning(code::TARGET_SERVER_WARNING, message));
    report.findings.extend(findings);
    // The report may already have the warnings of runners.
    let mut seen = HashSet::new();
    report.findings.retain(|finding| {
        finding.code != code::TARGET_SERVER_WARNING
            || seen.len() <= MAX_WARNINGS && seen.insert(finding.message.clone())
    });
}

pub(super) fn move_to(report: &mut Report, invocation: &Invocation) {
    copy_to(report, invocation);
    *invocation.server_warnings.lock() = Warnings::new();
}

/// Prints the warnings so far, such as a deprecated API in the set-up, and keeps them for the report.
pub(super) fn print_pending(invocation: &Invocation, live: &LiveView) {
    live.warn_all(&messages(&invocation.server_warnings.lock()));
}

/// Prints the warnings of a command that ends without a report.
pub fn print_unreported(invocation: &Invocation) {
    let warnings = mem::take(&mut *invocation.server_warnings.lock());
    invocation.warnings.warn_all(messages(&warnings));
}

fn messages(warnings: &Warnings) -> Vec<String> {
    let limit = warnings.is_full().then(|| {
        format!("only the API server's first {MAX_WARNINGS} distinct warnings are reported")
    });
    warnings
        .iter()
        .map(|text| kperf_text::one_line(&redact_server_text(text), MAX_MESSAGE_BYTES))
        .map(|text| format!("the API server warned: {text}"))
        .chain(limit)
        .collect()
}
