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
pub(crate) fn usage(output: &Output) -> Option<ToolError> {
    const BEGINNINGS: [&str; 5] = [
        "flag provided but not defined:",
        "flag needs an argument:",
        "invalid value ",
        "invalid boolean value ",
        "Error: ",
    ];
    output
        .lines()
        .find(|line| BEGINNINGS.iter().any(|begin| line.starts_with(begin)))
        .map(|line| ToolError::new(ErrorClass::Usage, line))
}

/// Detects that fortio continued with a smaller payload than requested, so that its results describe a different test.
pub(crate) fn cut_payload(output: &Output) -> Option<ToolError> {
    output.lines().find_map(|line| {
        let (_, sizes) = line.split_once("Requested size ")?;
        let (asked, rest) = sizes.split_once(" greater than max size ")?;
        let (most, _) = rest.split_once(',')?;
        let message = format!(
            "fortio truncated the payload from {asked} to {most} bytes; raise -maxpayloadsizekb for client and server"
        );
        Some(ToolError::new(ErrorClass::Usage, message))
    })
}

pub(crate) fn abort(output: &Output) -> Option<ToolError> {
    let last_words = output
        .lines()
        .find(|line| line.starts_with("Aborting because of "))?;
    if let Some(class) = ErrorClass::of_message(last_words) {
        return Some(ToolError::new(class, last_words));
    }
    // The final message is often generic. An earlier message has the cause.
    Some(reason(output).unwrap_or_else(|| ToolError::no_data(last_words)))
}

/// The first logged error that has a known class.
pub(crate) fn reason(output: &Output) -> Option<ToolError> {
    output.lines().filter_map(complaint).find_map(|words| {
        let class = ErrorClass::of_message(&words)?;
        Some(ToolError::new(class, words))
    })
}

/// The text of a log line that reports a problem.
fn complaint(line: &str) -> Option<String> {
    if let Ok(line) = serde_json::from_str::<Line>(line) {
        let bad = matches!(line.level.as_str(), "warn" | "err" | "crit" | "fatal");
        return bad.then(|| match line.err {
            Some(err) => format!("{}: {err}", line.msg),
            None => line.msg,
        });
    }
    let (start, words) = line.split_once("> ")?;
    let level = start.split(' ').nth(1)?;
    matches!(level, "W" | "E" | "C" | "F").then(|| words.to_owned())
}
