//! Builds the findings about failed requests.

use kperf_engine::{non_api_response, phase_result::ServerMessages};
use kperf_report as report;

use crate::names::code;

/// A longer message from the server is truncated.
const MAX_MESSAGE_BYTES: usize = 400;

/// `is_load` is false if the requests include a benchmark's bulk operations, which have no expected statuses.
pub(super) fn findings(
    overall: &report::Series,
    is_load: bool,
) -> impl Iterator<Item = report::Finding> {
    let auth_failure = auth_failure_finding(overall, is_load);
    auth_failure
        .into_iter()
        .chain(content_type_finding(overall))
}

/// True if the finding must not be copied from a runner's report, because it is recomputed from the totals.
pub fn is_derived_finding(finding: &report::Finding) -> bool {
    finding.code == code::WORKFLOW_UNFINISHED
}

/// Returns a note for each message that the server sent with an unexpected status.
pub(super) fn server_message_findings(messages: &ServerMessages) -> Vec<report::Finding> {
    let findings = messages.iter().filter_map(|message| {
        let text = kperf_text::one_line(&message.text, MAX_MESSAGE_BYTES);
        let (status, series) = (message.status, &message.series);
        let quoted = format!("HTTP {status} for {series}: {text}");
        (!text.is_empty()).then(|| report::Finding::info(code::TARGET_SERVER_MESSAGE, quoted))
    });
    findings.collect()
}

/// Returns the error key and the remaining text of a note of [`server_message_findings`]. A runner's report has only the note.
pub(super) fn parse_server_message(note: &str) -> Option<(String, String)> {
    let (status, text) = note.strip_prefix("HTTP ")?.split_once(" for ")?;
    Some((format!("http/{status}"), text.to_owned()))
}

/// Returns a finding if the server rejected every request with 401, or every request with 403. Other failed requests
/// are valid results, but such a run measured nothing.
fn auth_failure_finding(overall: &report::Series, is_load: bool) -> Option<report::Finding> {
    if overall.succeeded > 0 {
        return None;
    }
    let mut classes = overall.errors.iter().filter(|(_, count)| **count > 0);
    let (Some((class, _)), None) = (classes.next(), classes.next()) else {
        return None;
    };
    let (code, message) = match class.as_str() {
        "http/401" => (
            code::TARGET_UNAUTHORIZED,
            "every request failed with HTTP 401 Unauthorized: check the credentials",
        ),
        "http/403" => (
            code::TARGET_FORBIDDEN,
            "every request failed with HTTP 403 Forbidden: check the user's RBAC permissions, and any message of an admission webhook",
        ),
        _ => return None,
    };
    let advice = expect_advice(overall, is_load);
    Some(report::Finding::warning(code, format!("{message}{advice}")))
}

/// Returns a finding if any 2xx response was not a Kubernetes API response.
fn content_type_finding(overall: &report::Series) -> Option<report::Finding> {
    let types = overall.errors.iter().filter_map(|(key, count)| {
        let (class, media_type) = key.split_once('/')?;
        (class == non_api_response::ERROR_CLASS).then_some((*count, media_type))
    });
    let count: u64 = types.clone().map(|(count, _)| count).sum();
    let (_, media_type) = types.max()?;
    let message = format!(
        "{count} of {} requests received a 2xx response that is not an API response (content type: {media_type}); a gateway or a \
         sign-in page may have responded instead of the API server: check the server URL, the proxy and the credentials",
        overall.sent
    );
    Some(report::Finding::warning(code::TARGET_CONTENT_TYPE, message))
}

/// Suggests `expect` if the most frequent error is a status that a test may provoke on purpose. Empty otherwise.
fn expect_advice(overall: &report::Series, is_load: bool) -> String {
    let top_error = overall.errors.iter().max_by_key(|(_, count)| **count);
    let status = top_error.and_then(|(class, _)| class.strip_prefix("http/")?.parse::<u16>().ok());
    match status {
        Some(status @ (200..=299 | 403 | 404 | 409 | 422)) if is_load => {
            format!(
                "; if HTTP {status} is intended, list it under `expect` in a load profile, or else in --expect"
            )
        }
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_auth_failure_only_if_all_requests_get_401_or_403() {
        let finding_code = |succeeded, errors: &[(&str, u64)]| {
            let overall = report::Series {
                succeeded,
                errors: report::counts(errors.iter().copied()),
                ..report::Series::default()
            };
            auth_failure_finding(&overall, true).map(|finding| finding.code)
        };
        assert_eq!(
            finding_code(0, &[("http/401", 20)]).as_deref(),
            Some("target/unauthorized")
        );
        assert_eq!(
            finding_code(0, &[("http/403", 1)]).as_deref(),
            Some("target/forbidden")
        );
        assert_eq!(finding_code(1, &[("http/401", 20)]), None);
        assert_eq!(finding_code(0, &[("http/401", 20), ("http/429", 1)]), None);
        assert_eq!(finding_code(0, &[("http/404", 20)]), None);
        assert_eq!(finding_code(0, &[]), None);
    }

    #[test]
    fn suggests_expect_only_for_loads_and_statuses_that_can_be_intended() {
        let suggests_expect = |class: &str, is_load| {
            let overall = report::Series {
                sent: 10,
                succeeded: 9,
                failed: 1,
                errors: report::counts([(class, 1)]),
                ..report::Series::default()
            };
            expect_advice(&overall, is_load).contains("`expect`")
        };
        assert!(suggests_expect("http/409", true) && suggests_expect("http/200", true));
        assert!(!suggests_expect("http/409", false) && !suggests_expect("http/500", true));
    }
}
