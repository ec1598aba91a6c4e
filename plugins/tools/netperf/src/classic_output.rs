//! Parses the classic table of each test: banner, headers, a blank line and one row of numbers. `-P 0` prints only the
//! numbers.
//!
//! A selector is netperf's name for an output value, such as `THROUGHPUT`. The banner is the line that names the test.

use net_tool::ToolError;

use crate::args_parser::Args;
use crate::error_messages::{is_banner, is_ignored_line};
use crate::result_fields::{Fields, TestKind, is_numeric_row};

/// Parses the result; `None` if the text has a different layout.
pub(crate) fn parse(
    text: &str,
    kind: TestKind,
    args: &Args,
    banner: Option<&str>,
    has_selectors: bool,
) -> Result<Option<Fields>, ToolError> {
    let headers: Vec<_> = text
        .lines()
        .filter(|line| !is_ignored_line(line) && !is_banner(line) && !is_numeric_row(line))
        .collect();
    let has_classic_headers = headers.iter().any(|line| line.contains("Socket"));
    // Numbers under other headers, or with selected columns, are not a classic table.
    if banner.is_some() && !has_classic_headers || banner.is_none() && has_selectors {
        return Ok(None);
    }
    // The number of columns in the result row.
    let (width, width_with_cpu) = match kind {
        TestKind::RequestResponse => (6, 10),
        TestKind::Stream => (5, 9),
    };
    let rows: Vec<Vec<&str>> = text
        .lines()
        .filter(|line| is_numeric_row(line))
        .map(|line| line.split_whitespace().collect())
        .collect();
    let mut results = rows
        .iter()
        .enumerate()
        .filter(|(_, row)| row.len() == width || row.len() == width_with_cpu);
    let Some((index, row)) = results.next() else {
        return Ok(None);
    };
    if results.next().is_some() {
        return Err(ToolError::malformed(
            "the output contains more than one netperf run; expected one",
        ));
    }
    let mut fields = Fields::default();
    fields.is_classic = true;
    let cpu = match (kind, row.as_slice()) {
        (TestKind::RequestResponse, [_, _, _, _, elapsed, rate, cpu @ ..]) => {
            // A second row has the peer's socket sizes. If it is missing, the first row may be truncated.
            if rows.get(index + 1).is_none_or(|next| next.len() != 2) {
                return Err(ToolError::truncated(
                    "the second row of the result table is missing",
                ));
            }
            fields.insert("ELAPSED_TIME", elapsed)?;
            fields.insert("TRANSACTION_RATE", rate)?;
            let burst = match banner {
                Some(banner) => !banner.trim_end().ends_with("first burst 0"),
                None => !args.available || args.is_burst(),
            };
            // The size of a burst is not parsed, so the value only distinguishes 0 from any other or unknown size.
            fields.insert("BURST_SIZE", if burst { "" } else { "0" })?;
            cpu
        }
        (TestKind::Stream, [_, _, _, elapsed, throughput, cpu @ ..]) => {
            fields.insert("ELAPSED_TIME", elapsed)?;
            fields.insert("THROUGHPUT", throughput)?;
            let unit = headers
                .iter()
                .find_map(|line| line.split_once("secs."))
                .and_then(|(_, rest)| rest.split_whitespace().next());
            if let Some(unit) = unit {
                fields.insert("THROUGHPUT_UNITS", unit)?;
            } else if banner.is_some() {
                return Err(ToolError::malformed(
                    "the table headers do not specify the throughput unit",
                ));
            }
            if banner.is_some_and(|banner| banner.contains("MAERTS")) {
                fields.insert("DIRECTION", "Receive")?;
            }
            cpu
        }
        _ => return Ok(None),
    };
    if let [local, remote, ..] = cpu {
        fields.insert("LOCAL_CPU_UTIL", local)?;
        fields.insert("REMOTE_CPU_UTIL", remote)?;
    }
    Ok(Some(fields))
}
