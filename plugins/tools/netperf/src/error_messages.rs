//! Recognises netperf's error messages. Some of them go to stdout.

use net_tool::{ErrorClass, Output, ToolError};

/// Finds the error message that netperf exited with, if it has a known class.
pub(crate) fn find_error(output: &Output) -> Option<ToolError> {
    output
        .lines()
        .filter(|line| !crate::result_fields::is_key_value(line))
        .filter_map(|line| {
            let class = ErrorClass::from_message(line)?;
            let text = line.strip_prefix("netperf: ").unwrap_or(line);
            Some(ToolError::new(class, text))
        })
        .min_by_key(|error| error.class)
}

/// True for lines that are not part of a result: interim reports, the confidence warning and blank lines.
pub(crate) fn is_ignored_line(line: &str) -> bool {
    line.trim().is_empty() || line.starts_with("Interim result: ") || line.starts_with("!!!")
}

/// True for the banner of a run with headers, such as `MIGRATED TCP STREAM TEST from …`.
pub(crate) fn is_banner(line: &str) -> bool {
    line.contains(" TEST from ")
}
