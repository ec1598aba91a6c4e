//! Regular expressions.

use regex_lite::{NoExpand, Regex};
use serde_json::Value;

use super::{ONE, THREE, TWO, Table, numbers::int};
use crate::functions::arguments::{argument, string};

/// Returns the compiled regular expression and the string to search.
fn given(all: &[Value]) -> Result<(Regex, &str), String> {
    let pattern = string(argument(all, 0))?;
    let regex = Regex::new(pattern).map_err(|error| format!("{pattern:?}: {error}"))?;
    Ok((regex, string(argument(all, 1))?))
}

/// Maximum number of matches to return. As in Go, a negative number means all.
fn most(all: &[Value]) -> usize {
    usize::try_from(int(argument(all, 2))).unwrap_or(usize::MAX)
}

pub(super) const TABLE: Table = &[
    ("regexMatch", TWO, |all| {
        let (regex, text) = given(all)?;
        Ok(regex.is_match(text).into())
    }),
    ("regexFind", TWO, |all| {
        let (regex, text) = given(all)?;
        Ok(regex.find(text).map_or("", |found| found.as_str()).into())
    }),
    ("regexFindAll", THREE, |all| {
        let (regex, text) = given(all)?;
        let found = regex.find_iter(text).take(most(all));
        Ok(found.map(|found| Value::from(found.as_str())).collect())
    }),
    ("regexReplaceAll", THREE, |all| {
        let (regex, text) = given(all)?;
        Ok(regex.replace_all(text, string(argument(all, 2))?).into())
    }),
    ("regexReplaceAllLiteral", THREE, |all| {
        let (regex, text) = given(all)?;
        let by = NoExpand(string(argument(all, 2))?);
        Ok(regex.replace_all(text, by).into())
    }),
    ("regexSplit", THREE, |all| {
        let (regex, text) = given(all)?;
        Ok(regex.splitn(text, most(all)).map(Value::from).collect())
    }),
    ("regexQuoteMeta", ONE, |all| {
        Ok(regex_lite::escape(string(argument(all, 0))?).into())
    }),
];
