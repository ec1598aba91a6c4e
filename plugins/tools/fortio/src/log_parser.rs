//! Parses fortio's log. From 1.5x on, each line is a JSON object; earlier versions print `time level file> text`.

use net_tool::{ErrorClass, Output, ToolError};
use serde::Deserialize;

#[derive(Deserialize)]
struct Line {
    level: String,
    msg: String,
    err: Option<String>,
}

/// Finds the message with which fortio rejects its command line. The option list that follows is ignored.
pub(crate) fn usage_error(output: &Output) -> Option<ToolError> {
    const PREFIXES: [&str; 5] = [
        "flag provided but not defined:",
        "flag needs an argument:",
        "invalid value ",
        "invalid boolean value ",
        "Error: ",
    ];
    output
        .lines()
        .find(|line| PREFIXES.iter().any(|prefix| line.starts_with(prefix)))
        .map(|line| ToolError::new(ErrorClass::Usage, line))
}

/// Detects that fortio continued with a smaller payload than requested, so that its results describe a different test.
pub(crate) fn truncated_payload_error(output: &Output) -> Option<ToolError> {
    output.lines().find_map(|line| {
        let (_, sizes) = line.split_once("Requested size ")?;
        let (requested, rest) = sizes.split_once(" greater than max size ")?;
        let (max, _) = rest.split_once(',')?;
        let message = format!(
            "fortio truncated the payload from {requested} to {max} bytes; raise -maxpayloadsizekb for client and server"
        );
        Some(ToolError::new(ErrorClass::Usage, message))
    })
}

pub(crate) fn abort_error(output: &Output) -> Option<ToolError> {
    let abort_line = output
        .lines()
        .find(|line| line.starts_with("Aborting because of "))?;
    if let Some(class) = ErrorClass::from_message(abort_line) {
        return Some(ToolError::new(class, abort_line));
    }
    // The final message is often generic. An earlier message has the cause.
    Some(first_known_error(output).unwrap_or_else(|| ToolError::no_data(abort_line)))
}

/// The first logged error that has a known class.
pub(crate) fn first_known_error(output: &Output) -> Option<ToolError> {
    output
        .lines()
        .filter_map(problem_message)
        .find_map(|message| {
            let class = ErrorClass::from_message(&message)?;
            Some(ToolError::new(class, message))
        })
}

/// The text of a log line that reports a problem.
fn problem_message(line: &str) -> Option<String> {
    if let Ok(line) = serde_json::from_str::<Line>(line) {
        let is_problem = matches!(line.level.as_str(), "warn" | "err" | "crit" | "fatal");
        return is_problem.then(|| match line.err {
            Some(err) => format!("{}: {err}", line.msg),
            None => line.msg,
        });
    }
    let (start, message) = line.split_once("> ")?;
    let level = start.split(' ').nth(1)?;
    matches!(level, "W" | "E" | "C" | "F").then(|| message.to_owned())
}
