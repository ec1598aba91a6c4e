//! Parses the layouts of `-o` and `-O`: one row of values under headers, comma-separated or in columns. `-P 0` prints
//! only the row, and the arguments name its columns.

use net_tool::ToolError;

use crate::args_parser::Layout;
use crate::error_messages::{is_banner, is_ignored_line};
use crate::result_fields::Fields;

/// The selectors that this crate uses and their column headers, which `-O` spreads over several lines.
pub(crate) const HEADERS: [(&str, &str); 19] = [
    ("THROUGHPUT", "Throughput"),
    ("THROUGHPUT_UNITS", "Throughput Units"),
    ("MIN_LATENCY", "Minimum Latency Microseconds"),
    ("MEAN_LATENCY", "Mean Latency Microseconds"),
    ("P50_LATENCY", "50th Percentile Latency Microseconds"),
    ("P90_LATENCY", "90th Percentile Latency Microseconds"),
    ("P99_LATENCY", "99th Percentile Latency Microseconds"),
    ("MAX_LATENCY", "Maximum Latency Microseconds"),
    ("STDDEV_LATENCY", "Stddev Latency Microseconds"),
    ("TRANSACTION_RATE", "Transaction Rate Tran/s"),
    ("ELAPSED_TIME", "Elapsed Time (sec)"),
    ("LOCAL_TRANSPORT_RETRANS", "Local Transport Retransmissions"),
    (
        "REMOTE_TRANSPORT_RETRANS",
        "Remote Transport Retransmissions",
    ),
    ("LOCAL_SEND_SIZE", "Local Send Size"),
    ("LOCAL_CPU_UTIL", "Local CPU Util %"),
    ("REMOTE_CPU_UTIL", "Remote CPU Util %"),
    ("DIRECTION", "Direction"),
    ("PROTOCOL", "Protocol"),
    ("BURST_SIZE", "Initial Burst Requests"),
];

/// netperf prints headers of up to four lines.
const MAX_HEADER_LINES: usize = 8;

/// Parses the result; `None` if the text has a different layout.
pub(crate) fn parse(
    text: &str,
    selectors: Option<&(Layout, Vec<String>)>,
) -> Result<Option<Fields>, ToolError> {
    let mut lines: Vec<_> = text
        .lines()
        .filter(|line| !is_ignored_line(line) && !is_banner(line))
        .collect();
    let has_headers = lines.iter().any(|line| line.contains("Throughput"));
    let Some(row) = lines.pop() else {
        return Ok(None);
    };
    if !has_headers {
        return match selectors {
            Some((Layout::Csv, names)) if lines.is_empty() => {
                fields_by_position(names, &split_csv(row)).map(Some)
            }
            Some((Layout::Columns, names)) if lines.is_empty() => {
                fields_by_position(names, &row.split_whitespace().collect::<Vec<_>>()).map(Some)
            }
            _ => Ok(None),
        };
    }
    if lines.is_empty() || row.contains("Throughput") {
        return Err(ToolError::truncated(
            "the result table has headers, but the row of values is missing",
        ));
    }
    let pairs = match lines.as_slice() {
        [headers] if headers.contains(',') => {
            let (headers, values) = (split_csv(headers), split_csv(row));
            if headers.len() != values.len() {
                let message = format!(
                    "in the result table, header count {} does not match value count {}",
                    headers.len(),
                    values.len()
                );
                return Err(ToolError::malformed(message));
            }
            let headers = headers.into_iter().map(str::to_owned);
            headers.zip(values).collect()
        }
        headers if headers.len() > MAX_HEADER_LINES => {
            return Err(ToolError::malformed(
                "the result table has too many header lines",
            ));
        }
        headers => split_columns(headers, row),
    };
    let mut fields = Fields::default();
    for (header, value) in pairs {
        if let Some((selector, _)) = HEADERS.iter().find(|(_, candidate)| *candidate == header) {
            fields.insert(selector, value)?;
        }
    }
    Ok(Some(fields))
}

fn fields_by_position(names: &[String], values: &[&str]) -> Result<Fields, ToolError> {
    if names.len() != values.len() {
        let message = format!(
            "the number of requested output selectors ({}) does not match the number of values in the output ({})",
            names.len(),
            values.len()
        );
        return Err(ToolError::malformed(message));
    }
    let mut fields = Fields::default();
    for (name, value) in names.iter().zip(values) {
        fields.insert(name, value)?;
    }
    Ok(fields)
}

/// Splits a line at the commas that are not in quotes.
fn split_csv(line: &str) -> Vec<&str> {
    let mut quoted = false;
    line.split(|char| {
        quoted ^= char == '"';
        char == ',' && !quoted
    })
    .map(str::trim)
    .collect()
}

/// Splits a table into columns. A column starts where its value starts. Its header is the text above the value, from
/// top to bottom.
fn split_columns<'a>(headers: &[&str], row: &'a str) -> Vec<(String, &'a str)> {
    let mut starts: Vec<usize> = Vec::new();
    let mut previous = b' ';
    for (offset, byte) in row.bytes().enumerate() {
        if previous == b' ' && byte != b' ' {
            starts.push(offset);
        }
        previous = byte;
    }
    let part = |line: &str, index: usize| {
        let from = starts.get(index).copied().unwrap_or(usize::MAX);
        let to = starts.get(index + 1).copied().unwrap_or(line.len());
        line.get(from..to.min(line.len()).max(from))
            .unwrap_or_default()
            .trim()
            .to_owned()
    };
    row.split_whitespace()
        .enumerate()
        .map(|(index, value)| {
            let words: Vec<_> = headers.iter().map(|line| part(line, index)).collect();
            let header = words.join(" ");
            (
                header.split_whitespace().collect::<Vec<_>>().join(" "),
                value,
            )
        })
        .collect()
}

#[cfg(test)]
mod tests;
