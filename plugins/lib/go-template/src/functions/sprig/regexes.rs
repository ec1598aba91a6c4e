//! Regular expressions.

use regex_lite::{NoExpand, Regex};
use serde_json::Value;

use super::{FunctionTable, ONE, THREE, TWO, numbers::int};
use crate::functions::arguments::{argument, string};

/// Returns the compiled regular expression and the string to search.
fn regex_and_input(args: &[Value]) -> Result<(Regex, &str), String> {
    let pattern = string(argument(args, 0))?;
    let regex = Regex::new(pattern).map_err(|error| format!("{pattern:?}: {error}"))?;
    Ok((regex, string(argument(args, 1))?))
}

/// Maximum number of matches to return. As in Go, a negative number means all.
fn max_matches(args: &[Value]) -> usize {
    usize::try_from(int(argument(args, 2))).unwrap_or(usize::MAX)
}

pub(super) const TABLE: FunctionTable = &[
    ("regexMatch", TWO, |args| {
        let (regex, text) = regex_and_input(args)?;
        Ok(regex.is_match(text).into())
    }),
    ("regexFind", TWO, |args| {
        let (regex, text) = regex_and_input(args)?;
        Ok(regex
            .find(text)
            .map_or("", |matched| matched.as_str())
            .into())
    }),
    ("regexFindAll", THREE, |args| {
        let (regex, text) = regex_and_input(args)?;
        let matches = regex.find_iter(text).take(max_matches(args));
        Ok(matches
            .map(|matched| Value::from(matched.as_str()))
            .collect())
    }),
    ("regexReplaceAll", THREE, |args| {
        let (regex, text) = regex_and_input(args)?;
        Ok(regex.replace_all(text, string(argument(args, 2))?).into())
    }),
    ("regexReplaceAllLiteral", THREE, |args| {
        let (regex, text) = regex_and_input(args)?;
        let replacement = NoExpand(string(argument(args, 2))?);
        Ok(regex.replace_all(text, replacement).into())
    }),
    ("regexSplit", THREE, |args| {
        let (regex, text) = regex_and_input(args)?;
        Ok(regex
            .splitn(text, max_matches(args))
            .map(Value::from)
            .collect())
    }),
    ("regexQuoteMeta", ONE, |args| {
        Ok(regex_lite::escape(string(argument(args, 0))?).into())
    }),
];
