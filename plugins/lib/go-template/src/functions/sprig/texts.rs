//! String functions, and functions that accept any value.

use kperf_formats::go_json;
use serde_json::Value;

use super::{
    ANY, ONE, SOME, THREE, TWO, Table,
    numbers::{int, length},
    words,
};
use crate::functions::arguments::{MAX_LENGTH, argument, string, text, too_long};
use crate::printf::quote;
use crate::truth::{is_true, type_name};

fn trimmed(all: &[Value], trim: fn(&str, &str) -> String) -> Result<Value, String> {
    Ok(trim(string(argument(all, 1))?, string(argument(all, 0))?).into())
}

fn says(all: &[Value], is_so: fn(&str, &str) -> bool) -> Result<Value, String> {
    Ok(is_so(string(argument(all, 1))?, string(argument(all, 0))?).into())
}

fn indented(all: &[Value], before: &str) -> Result<Value, String> {
    let indent = " ".repeat(length(argument(all, 0))?);
    let lines = text(argument(all, 1))?;
    if (lines.matches('\n').count() + 1).saturating_mul(indent.len()) > MAX_LENGTH {
        return Err(too_long());
    }
    let lines = lines.replace('\n', &format!("\n{indent}"));
    Ok(format!("{before}{indent}{lines}").into())
}

/// Returns the substring between two byte offsets. An offset inside a character is moved to the start of the character.
fn part(text: &str, start: usize, end: usize) -> &str {
    let start = text.floor_char_boundary(start);
    let end = text.floor_char_boundary(end);
    text.get(start..end).unwrap_or_default()
}

fn truncated(count: i64, whole: &str) -> &str {
    let kept = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    if count < 0 {
        part(whole, whole.len().saturating_sub(kept), whole.len())
    } else {
        part(whole, 0, kept)
    }
}

fn substring(all: &[Value]) -> Result<Value, String> {
    let whole = string(argument(all, 2))?;
    let start = usize::try_from(int(argument(all, 0))).unwrap_or(0);
    let end = usize::try_from(int(argument(all, 1))).unwrap_or(usize::MAX);
    Ok(part(whole, start, end).into())
}

/// Quotes each non-nil argument, and joins the results with spaces.
fn quoted(all: &[Value], quote: fn(String) -> String) -> Result<Value, String> {
    let there = all.iter().filter(|value| !value.is_null());
    let texts = there.map(|value| text(value).map(quote));
    Ok(texts.collect::<Result<Vec<_>, _>>()?.join(" ").into())
}

/// Converts a value to a list of strings, like sprig's `strslice`.
pub(super) fn texts_of(value: &Value) -> Result<Vec<String>, String> {
    match value {
        Value::Array(items) => {
            let there = items.iter().filter(|item| !item.is_null());
            there.map(text).collect()
        }
        Value::Null => Ok(Vec::new()),
        one => Ok(vec![text(one)?]),
    }
}

fn numbered<'p>(parts: impl Iterator<Item = &'p str>) -> Value {
    let parts = parts.enumerate();
    let parts = parts.map(|(index, part)| (format!("_{index}"), Value::from(part)));
    Value::Object(parts.collect())
}

/// Splits a string. With an empty separator, Rust yields an empty part at each end and Go does not, so these are
/// dropped.
fn split<'t>(text: &'t str, by: &'t str) -> Vec<&'t str> {
    let parts = text.split(by);
    parts
        .filter(|part| !by.is_empty() || !part.is_empty())
        .collect()
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "invalid",
        Value::Array(_) => "slice",
        Value::Object(_) => "map",
        other => type_name(other),
    }
}

fn json(all: &[Value], style: go_json::Style) -> Result<Value, String> {
    Ok(go_json::text(argument(all, 0), style).into())
}

pub(super) const TABLE: Table = &[
    ("hello", ANY, |_| Ok("Hello!".into())),
    ("toString", ONE, |all| Ok(text(argument(all, 0))?.into())),
    ("toStrings", ONE, |all| {
        Ok(texts_of(argument(all, 0))?.into())
    }),
    ("join", TWO, |all| {
        Ok(texts_of(argument(all, 1))?
            .join(string(argument(all, 0))?)
            .into())
    }),
    ("trimAll", TWO, |all| {
        trimmed(all, |text, cut| {
            text.trim_matches(|c| cut.contains(c)).to_owned()
        })
    }),
    ("trimPrefix", TWO, |all| {
        trimmed(all, |text, cut| {
            text.strip_prefix(cut).unwrap_or(text).to_owned()
        })
    }),
    ("trimSuffix", TWO, |all| {
        trimmed(all, |text, cut| {
            text.strip_suffix(cut).unwrap_or(text).to_owned()
        })
    }),
    ("contains", TWO, |all| {
        says(all, |text, part| text.contains(part))
    }),
    ("hasPrefix", TWO, |all| {
        says(all, |text, part| text.starts_with(part))
    }),
    ("hasSuffix", TWO, |all| {
        says(all, |text, part| text.ends_with(part))
    }),
    ("repeat", TWO, |all| {
        let (count, text) = (length(argument(all, 0))?, string(argument(all, 1))?);
        if count.saturating_mul(text.len()) > MAX_LENGTH {
            return Err(too_long());
        }
        Ok(text.repeat(count).into())
    }),
    ("replace", THREE, |all| {
        let [old, new, text] = [0, 1, 2].map(|index| string(argument(all, index)));
        Ok(text?.replace(old?, new?).into())
    }),
    ("trunc", TWO, |all| {
        Ok(truncated(int(argument(all, 0)), string(argument(all, 1))?).into())
    }),
    ("substr", THREE, substring),
    ("abbrev", TWO, |all| {
        let text = string(argument(all, 1))?;
        Ok(words::abbreviated(text, 0, int(argument(all, 0))).into())
    }),
    ("abbrevboth", THREE, |all| {
        let text = string(argument(all, 2))?;
        let [left, right] = [0, 1].map(|index| int(argument(all, index)));
        Ok(words::abbreviated(text, left, right).into())
    }),
    ("wrap", TWO, |all| {
        let text = string(argument(all, 1))?;
        Ok(words::wrapped(text, length(argument(all, 0))?, "\n", false).into())
    }),
    ("wrapWith", THREE, |all| {
        let [between, text] = [1, 2].map(|index| string(argument(all, index)));
        Ok(words::wrapped(text?, length(argument(all, 0))?, between?, true).into())
    }),
    ("plural", THREE, |all| {
        let is_one = int(argument(all, 2)) == 1;
        Ok(argument(all, usize::from(!is_one)).clone())
    }),
    ("quote", ANY, |all| quoted(all, |text| quote(&text, false))),
    ("squote", ANY, |all| quoted(all, |text| format!("'{text}'"))),
    ("cat", ANY, |all| quoted(all, |text| text)),
    ("indent", TWO, |all| indented(all, "")),
    ("nindent", TWO, |all| indented(all, "\n")),
    ("splitList", TWO, |all| {
        Ok(split(string(argument(all, 1))?, string(argument(all, 0))?).into())
    }),
    ("split", TWO, |all| {
        let parts = split(string(argument(all, 1))?, string(argument(all, 0))?);
        Ok(numbered(parts.into_iter()))
    }),
    ("splitn", THREE, |all| {
        let (by, text) = (string(argument(all, 0))?, string(argument(all, 2))?);
        Ok(numbered(text.splitn(length(argument(all, 1))?, by)))
    }),
    ("toJson", ONE, |all| json(all, go_json::Style::OneLine)),
    ("toRawJson", ONE, |all| json(all, go_json::Style::Raw)),
    ("toPrettyJson", ONE, |all| {
        json(all, go_json::Style::Indented)
    }),
    ("mustFromJson", ONE, |all| {
        serde_json::from_str(string(argument(all, 0))?).map_err(|error| error.to_string())
    }),
    ("fromJson", ONE, |all| {
        Ok(serde_json::from_str(string(argument(all, 0))?).unwrap_or_default())
    }),
    ("default", SOME, |all| {
        let given = argument(all, 1);
        let used = if is_true(given) {
            given
        } else {
            argument(all, 0)
        };
        Ok(used.clone())
    }),
    ("empty", ONE, |all| Ok((!is_true(argument(all, 0))).into())),
    ("all", ANY, |all| Ok(all.iter().all(is_true).into())),
    ("any", ANY, |all| Ok(all.iter().any(is_true).into())),
    ("coalesce", ANY, |all| {
        let first = all.iter().find(|value| is_true(value));
        Ok(first.cloned().unwrap_or_default())
    }),
    ("ternary", THREE, |all| match argument(all, 2) {
        Value::Bool(is_first) => Ok(argument(all, usize::from(!is_first)).clone()),
        other => Err(format!("expected bool; found {}", type_name(other))),
    }),
    ("typeOf", ONE, |all| Ok(type_name(argument(all, 0)).into())),
    ("typeIs", TWO, |all| {
        Ok((argument(all, 0) == type_name(argument(all, 1))).into())
    }),
    ("typeIsLike", TWO, |all| {
        Ok((argument(all, 0) == type_name(argument(all, 1))).into())
    }),
    ("kindOf", ONE, |all| Ok(kind(argument(all, 0)).into())),
    ("kindIs", TWO, |all| {
        Ok((argument(all, 0) == kind(argument(all, 1))).into())
    }),
    ("deepEqual", TWO, |all| {
        Ok((argument(all, 0) == argument(all, 1)).into())
    }),
    ("deepCopy", ONE, |all| Ok(argument(all, 0).clone())),
    ("fail", ONE, |all| Err(text(argument(all, 0))?)),
];
