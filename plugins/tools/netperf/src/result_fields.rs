//! A result as a map from selectors to values, for all layouts.
//!
//! A selector is netperf's name for an output value, such as `THROUGHPUT`. The banner is the line that names the test.
//! The layouts are `NAME=value` lines (`-k`), the classic table, and a row of selected columns (`-o`, `-O`).

use std::collections::BTreeMap;

use net_tool::{ErrorClass, Exit, Output, ToolError, number_parser::decimal};

use crate::args_parser::{Args, Layout};
use crate::error_messages::{find_error, is_banner};
use crate::{classic_output, tabular_output};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TestKind {
    RequestResponse,
    Stream,
}

/// Values by selector, as text.
#[derive(Debug, Default)]
pub(crate) struct Fields {
    values: BTreeMap<String, String>,
    /// True if the result is a classic table.
    pub(crate) is_classic: bool,
}

impl Fields {
    pub(crate) fn insert(&mut self, selector: &str, value: &str) -> Result<(), ToolError> {
        let old = self.values.insert(selector.to_owned(), value.to_owned());
        if old.is_some() {
            return Err(ToolError::malformed(format!(
                "{selector} appears more than once in the output"
            )));
        }
        Ok(())
    }

    pub(crate) fn text(&self, selector: &str) -> Option<&str> {
        self.values.get(selector).map(String::as_str)
    }

    /// Parses a number; `None` if netperf printed -1 or nan, which mean "not measured".
    pub(crate) fn number(&self, selector: &str) -> Result<Option<f64>, ToolError> {
        let Some(text) = self.text(selector) else {
            return Ok(None);
        };
        let unsigned = text.strip_prefix('-');
        match (unsigned, decimal(unsigned.unwrap_or(text))) {
            (None, Some(value)) => Ok(Some(value)),
            (Some(_), Some(1.0)) => Ok(None),
            _ if unsigned.unwrap_or(text) == "nan" => Ok(None),
            _ => Err(ToolError::malformed(format!(
                "invalid value `{text}` for {selector}"
            ))),
        }
    }
}

pub(crate) fn parse_fields(
    output: &Output,
    kind: TestKind,
    args: &Args,
) -> Result<Fields, ToolError> {
    output.check()?;
    if let Some(error) = find_error(output) {
        return Err(error);
    }
    let text = &output.stdout;
    let selectors = args.selectors();
    let banner = find_single_banner(text, kind)?;
    let is_key_value_layout = text.lines().any(is_key_value);
    let fields = if is_key_value_layout {
        parse_key_values(text)?
    } else if let Some(fields) =
        classic_output::parse(text, kind, args, banner, selectors.is_some())?
    {
        fields
    } else if let Some(fields) = tabular_output::parse(text, selectors.as_ref())? {
        fields
    } else if banner.is_some() || text.lines().any(is_numeric_row) {
        return Err(ToolError::truncated(
            "the netperf output contains no measured values",
        ));
    } else {
        let first = output
            .lines()
            .find(|line| !line.trim().is_empty())
            .unwrap_or_default();
        return Err(ToolError::malformed(format!("not netperf output: {first}")));
    };
    let last_selector = selectors
        .as_ref()
        .and_then(|(_, names)| names.last())
        .map(String::as_str);
    // Without selectors, only the end of the text can show that nothing is missing.
    let has_end =
        !is_key_value_layout || selectors.is_some() || fields.text("ELAPSED_TIME").is_some();
    let is_complete = text.ends_with('\n')
        || has_end && is_last_value_complete(text, kind, is_key_value_layout, last_selector);
    if !is_complete {
        return Err(ToolError::truncated(
            "the last line of the output is incomplete",
        ));
    }
    if let Some((layout, selectors)) = &selectors
        && (*layout == Layout::KeyValue) == is_key_value_layout
    {
        check_selectors(&fields, selectors)?;
    }
    match fields.text("PROTOCOL") {
        None | Some("TCP") => {}
        Some(other) => {
            let message = format!("expected protocol TCP, but found {other}");
            return Err(ToolError::malformed(message));
        }
    }
    Ok(fields)
}

/// True if the last value of a text is complete. Editors may drop the final newline, so the value itself is checked:
/// decimals have at least two fractional digits, and the last number in a stream table is a decimal.
fn is_last_value_complete(
    text: &str,
    kind: TestKind,
    is_key_value_layout: bool,
    last_selector: Option<&str>,
) -> bool {
    let last = text
        .rsplit([' ', '=', ',', '\n'])
        .next()
        .unwrap_or_default();
    let last_line = text.rsplit('\n').next().unwrap_or_default();
    let name = if is_key_value_layout {
        last_line.split_once('=').map(|(name, _)| name)
    } else {
        last_selector
    };
    match last.split_once('.') {
        Some((_, digits)) => digits.len() >= 2,
        // A decimal that is truncated before its point looks like an integer.
        None if name.is_some_and(is_decimal_selector) => false,
        None => is_key_value_layout || kind != TestKind::Stream || last.parse::<u64>().is_err(),
    }
}

/// True for selectors whose values netperf prints with a decimal point.
fn is_decimal_selector(name: &str) -> bool {
    const SUFFIXES: [&str; 6] = [
        "_RATE",
        "_TIME",
        "_UTIL",
        "MEAN_LATENCY",
        "STDDEV_LATENCY",
        "THROUGHPUT",
    ];
    SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// Rejects a run that is shorter than requested. netperf does not report that it was interrupted, for example by
/// SIGINT.
pub(crate) fn check_duration(fields: &Fields, args: &Args) -> Result<(), ToolError> {
    let elapsed = fields.number("ELAPSED_TIME")?;
    if let (Some(elapsed), Some(requested)) = (elapsed, args.seconds())
        && elapsed < requested * 0.9
    {
        let message = format!("netperf stopped after {elapsed} s of the requested {requested} s");
        return Err(ToolError::new(ErrorClass::Interrupted, message));
    }
    Ok(())
}

/// Rejects the results if netperf failed with an unrecognised message.
pub(crate) fn check_exit_status(output: &Output) -> Result<(), ToolError> {
    match output.exit {
        Exit::Code(_) => output.check_exit_code(),
        _ => Ok(()),
    }
}

/// True for `NAME=value` with an upper-case name.
pub(crate) fn is_key_value(line: &str) -> bool {
    parse_key_value(line).is_some()
}

fn parse_key_value(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.split_once('=')?;
    let is_valid = name.starts_with(|first: char| first.is_ascii_uppercase())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_');
    is_valid.then_some((name, value))
}

pub(crate) fn is_numeric_row(line: &str) -> bool {
    let mut words = line.split_whitespace().peekable();
    words.peek().is_some()
        && words.all(|word| {
            let word = word.strip_prefix('-').unwrap_or(word);
            decimal(word).is_some() || word == "nan"
        })
}

fn parse_key_values(text: &str) -> Result<Fields, ToolError> {
    let mut fields = Fields::default();
    for (name, value) in text.lines().filter_map(parse_key_value) {
        fields.insert(name, value)?;
    }
    Ok(fields)
}

/// Checks that all selected values are present; otherwise the output was truncated. netperf omits selectors that it
/// does not know, so only the selectors that this crate uses are checked.
fn check_selectors(fields: &Fields, selectors: &[String]) -> Result<(), ToolError> {
    let selects_all = selectors.iter().any(|name| name == "ALL");
    let last_selector_of_all = ["COMMAND_LINE"];
    let mut needed = selectors
        .iter()
        .map(String::as_str)
        .filter(|name| {
            tabular_output::HEADERS
                .iter()
                .any(|(selector, _)| selector == name)
        })
        .chain(last_selector_of_all.into_iter().filter(|_| selects_all));
    match needed.find(|name| fields.text(name).is_none()) {
        Some(missing) => {
            let message =
                format!("the output has no value for the netperf output selector {missing}");
            Err(ToolError::truncated(message))
        }
        None => Ok(()),
    }
}

fn find_single_banner(text: &str, kind: TestKind) -> Result<Option<&str>, ToolError> {
    let mut banners = text.lines().filter(|line| is_banner(line));
    let Some(banner) = banners.next() else {
        return Ok(None);
    };
    if banners.next().is_some() {
        return Err(ToolError::malformed(
            "the output contains more than one netperf run; expected one",
        ));
    }
    let test = banner.split(" from ").next().unwrap_or_default();
    let upper = test.to_uppercase();
    let is_expected = match kind {
        TestKind::RequestResponse => upper.contains("TCP") && upper.contains("REQUEST/RESPONSE"),
        TestKind::Stream => upper.contains("TCP STREAM") || upper.contains("TCP MAERTS"),
    };
    if is_expected {
        return Ok(Some(banner));
    }
    Err(ToolError::malformed(format!(
        "the output is from a different netperf test than expected: found {test}"
    )))
}
