//! Parses the blocks of qperf's output: `NAME:` at the start of a line, then indented rows `name  =  value unit`.

use std::collections::BTreeMap;

use net_tool::{ErrorClass, Output, ToolError};

use crate::units;

/// More tests than any loop would run.
const MAX_TESTS: usize = 1_000;

#[derive(Debug)]
pub(crate) struct Block<'a> {
    pub(crate) test: &'a str,
    /// Values with their units, by name.
    pub(crate) rows: BTreeMap<&'a str, &'a str>,
}

impl Block<'_> {
    /// The value of the first of these rows that exists, in its base unit.
    pub(crate) fn first_value(
        &self,
        names: &[&str],
        parse_value: fn(&str) -> Option<f64>,
    ) -> Result<Option<f64>, ToolError> {
        let row = names
            .iter()
            .find_map(|name| Some((name, self.rows.get(name)?)));
        let Some((name, text)) = row else {
            return Ok(None);
        };
        parse_value(text).map(Some).ok_or_else(|| {
            ToolError::malformed(format!("{}: invalid value `{text}` for {name}", self.test))
        })
    }
}

/// Parses all test blocks. Any line that qperf would not print is an error.
pub(crate) fn parse_blocks(output: &Output) -> Result<Vec<Block<'_>>, ToolError> {
    if let Some(error) = find_error(output) {
        return Err(error);
    }
    let text = output.stdout.trim_end();
    // Editors may drop the final newline. A value that ends with its unit is complete; counts and versions have no
    // unit.
    let is_complete = text
        .rsplit('\n')
        .next()
        .and_then(parse_row)
        .is_some_and(|(name, value)| {
            let mut parsers = units::PARSERS.iter();
            let is_unitless = name.ends_with("_msgs") || name.ends_with("_qperf");
            is_unitless || parsers.any(|parse_value| parse_value(value).is_some())
        });
    if !is_complete && !output.stdout.ends_with('\n') {
        return Err(ToolError::truncated(
            "the last line of the output is incomplete",
        ));
    }
    let mut blocks: Vec<Block<'_>> = Vec::new();
    for line in text.lines() {
        if blocks.len() > MAX_TESTS {
            return Err(ToolError::malformed(format!(
                "the output contains more than {MAX_TESTS} tests"
            )));
        }
        if let Some(test) = test_name(line) {
            blocks.push(Block {
                test,
                rows: BTreeMap::new(),
            });
        } else if let Some((name, value)) = parse_row(line) {
            let Some(block) = blocks.last_mut() else {
                return Err(ToolError::malformed(format!(
                    "the output has a result row before any test name: {line}"
                )));
            };
            if block.rows.insert(name, value).is_some() {
                let message = format!("{}: {name} appears more than once", block.test);
                return Err(ToolError::malformed(message));
            }
        } else {
            return Err(ToolError::malformed(format!("not qperf output: {line}")));
        }
    }
    Ok(blocks)
}

/// Finds the error message that qperf exited with.
fn find_error(output: &Output) -> Option<ToolError> {
    output
        .lines()
        .filter(|line| test_name(line).is_none() && parse_row(line).is_none())
        .filter_map(|line| Some(ToolError::new(ErrorClass::from_message(line)?, line)))
        .min_by_key(|error| error.class)
}

fn test_name(line: &str) -> Option<&str> {
    let name = line.strip_suffix(':')?;
    let is_valid = name
        .bytes()
        .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_');
    (is_valid && !name.is_empty()).then_some(name)
}

fn parse_row(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.strip_prefix("    ")?.split_once(" =  ")?;
    let name = name.trim_end();
    let is_valid = name
        .bytes()
        .all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    (is_valid && !name.is_empty()).then_some((name, value.trim()))
}
