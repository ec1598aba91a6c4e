//! String functions, and functions that accept any value.

use kperf_formats::go_json;
use serde_json::Value;

use super::{
    ANY, AT_LEAST_ONE, FunctionTable, ONE, THREE, TWO, case_and_wrapping,
    numbers::{int, length},
};
use crate::comparison::{is_true, type_name};
use crate::functions::arguments::{MAX_LENGTH, argument, string, text, too_long};
use crate::printf::quote;

fn apply_trim(args: &[Value], trim: fn(&str, &str) -> String) -> Result<Value, String> {
    Ok(trim(string(argument(args, 1))?, string(argument(args, 0))?).into())
}

fn apply_predicate(args: &[Value], predicate: fn(&str, &str) -> bool) -> Result<Value, String> {
    Ok(predicate(string(argument(args, 1))?, string(argument(args, 0))?).into())
}

fn indent_lines(args: &[Value], prefix: &str) -> Result<Value, String> {
    let indent = " ".repeat(length(argument(args, 0))?);
    let lines = text(argument(args, 1))?;
    if (lines.matches('\n').count() + 1).saturating_mul(indent.len()) > MAX_LENGTH {
        return Err(too_long());
    }
    let lines = lines.replace('\n', &format!("\n{indent}"));
    Ok(format!("{prefix}{indent}{lines}").into())
}

/// Returns the substring between two byte offsets. An offset inside a character is moved to the start of the character.
fn byte_slice(text: &str, start: usize, end: usize) -> &str {
    let start = text.floor_char_boundary(start);
    let end = text.floor_char_boundary(end);
    text.get(start..end).unwrap_or_default()
}

fn truncate(count: i64, input: &str) -> &str {
    let max_bytes = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    if count < 0 {
        byte_slice(input, input.len().saturating_sub(max_bytes), input.len())
    } else {
        byte_slice(input, 0, max_bytes)
    }
}

fn substring(args: &[Value]) -> Result<Value, String> {
    let input = string(argument(args, 2))?;
    let start = usize::try_from(int(argument(args, 0))).unwrap_or(0);
    let end = usize::try_from(int(argument(args, 1))).unwrap_or(usize::MAX);
    Ok(byte_slice(input, start, end).into())
}

/// Quotes each non-nil argument, and joins the results with spaces.
fn quote_all(args: &[Value], quote: fn(String) -> String) -> Result<Value, String> {
    let non_null = args.iter().filter(|value| !value.is_null());
    let strings = non_null.map(|value| text(value).map(quote));
    Ok(strings.collect::<Result<Vec<_>, _>>()?.join(" ").into())
}

/// Converts a value to a list of strings, like sprig's `strslice`.
pub(super) fn to_strings(value: &Value) -> Result<Vec<String>, String> {
    match value {
        Value::Array(items) => {
            let non_null = items.iter().filter(|item| !item.is_null());
            non_null.map(text).collect()
        }
        Value::Null => Ok(Vec::new()),
        scalar => Ok(vec![text(scalar)?]),
    }
}

fn to_indexed_dict<'p>(parts: impl Iterator<Item = &'p str>) -> Value {
    let parts = parts.enumerate();
    let parts = parts.map(|(index, part)| (format!("_{index}"), Value::from(part)));
    Value::Object(parts.collect())
}

/// Splits a string. With an empty separator, Rust yields an empty part at each end and Go does not, so these are
/// dropped.
fn split<'t>(text: &'t str, separator: &'t str) -> Vec<&'t str> {
    let parts = text.split(separator);
    parts
        .filter(|part| !separator.is_empty() || !part.is_empty())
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

fn json(args: &[Value], style: go_json::Style) -> Result<Value, String> {
    Ok(go_json::to_string(argument(args, 0), style).into())
}

pub(super) const TABLE: FunctionTable = &[
    ("hello", ANY, |_| Ok("Hello!".into())),
    ("toString", ONE, |args| Ok(text(argument(args, 0))?.into())),
    ("toStrings", ONE, |args| {
        Ok(to_strings(argument(args, 0))?.into())
    }),
    ("join", TWO, |args| {
        Ok(to_strings(argument(args, 1))?
            .join(string(argument(args, 0))?)
            .into())
    }),
    ("trimAll", TWO, |args| {
        apply_trim(args, |text, cutset| {
            text.trim_matches(|c| cutset.contains(c)).to_owned()
        })
    }),
    ("trimPrefix", TWO, |args| {
        apply_trim(args, |text, prefix| {
            text.strip_prefix(prefix).unwrap_or(text).to_owned()
        })
    }),
    ("trimSuffix", TWO, |args| {
        apply_trim(args, |text, suffix| {
            text.strip_suffix(suffix).unwrap_or(text).to_owned()
        })
    }),
    ("contains", TWO, |args| {
        apply_predicate(args, |text, part| text.contains(part))
    }),
    ("hasPrefix", TWO, |args| {
        apply_predicate(args, |text, part| text.starts_with(part))
    }),
    ("hasSuffix", TWO, |args| {
        apply_predicate(args, |text, part| text.ends_with(part))
    }),
    ("repeat", TWO, |args| {
        let (count, text) = (length(argument(args, 0))?, string(argument(args, 1))?);
        if count.saturating_mul(text.len()) > MAX_LENGTH {
            return Err(too_long());
        }
        Ok(text.repeat(count).into())
    }),
    ("replace", THREE, |args| {
        let [old, new, text] = [0, 1, 2].map(|index| string(argument(args, index)));
        Ok(text?.replace(old?, new?).into())
    }),
    ("trunc", TWO, |args| {
        Ok(truncate(int(argument(args, 0)), string(argument(args, 1))?).into())
    }),
    ("substr", THREE, substring),
    ("abbrev", TWO, |args| {
        let text = string(argument(args, 1))?;
        Ok(case_and_wrapping::abbreviate(text, 0, int(argument(args, 0))).into())
    }),
    ("abbrevboth", THREE, |args| {
        let text = string(argument(args, 2))?;
        let [left, right] = [0, 1].map(|index| int(argument(args, index)));
        Ok(case_and_wrapping::abbreviate(text, left, right).into())
    }),
    ("wrap", TWO, |args| {
        let text = string(argument(args, 1))?;
        Ok(case_and_wrapping::wrap(text, length(argument(args, 0))?, "\n", false).into())
    }),
    ("wrapWith", THREE, |args| {
        let [separator, text] = [1, 2].map(|index| string(argument(args, index)));
        Ok(case_and_wrapping::wrap(text?, length(argument(args, 0))?, separator?, true).into())
    }),
    ("plural", THREE, |args| {
        let is_one = int(argument(args, 2)) == 1;
        Ok(argument(args, usize::from(!is_one)).clone())
    }),
    ("quote", ANY, |args| {
        quote_all(args, |text| quote(&text, false))
    }),
    ("squote", ANY, |args| {
        quote_all(args, |text| format!("'{text}'"))
    }),
    ("cat", ANY, |args| quote_all(args, |text| text)),
    ("indent", TWO, |args| indent_lines(args, "")),
    ("nindent", TWO, |args| indent_lines(args, "\n")),
    ("splitList", TWO, |args| {
        Ok(split(string(argument(args, 1))?, string(argument(args, 0))?).into())
    }),
    ("split", TWO, |args| {
        let parts = split(string(argument(args, 1))?, string(argument(args, 0))?);
        Ok(to_indexed_dict(parts.into_iter()))
    }),
    ("splitn", THREE, |args| {
        let (separator, text) = (string(argument(args, 0))?, string(argument(args, 2))?);
        Ok(to_indexed_dict(
            text.splitn(length(argument(args, 1))?, separator),
        ))
    }),
    ("toJson", ONE, |args| json(args, go_json::Style::Compact)),
    ("toRawJson", ONE, |args| {
        json(args, go_json::Style::CompactUnescaped)
    }),
    ("toPrettyJson", ONE, |args| {
        json(args, go_json::Style::Indented)
    }),
    ("mustFromJson", ONE, |args| {
        serde_json::from_str(string(argument(args, 0))?).map_err(|error| error.to_string())
    }),
    ("fromJson", ONE, |args| {
        Ok(serde_json::from_str(string(argument(args, 0))?).unwrap_or_default())
    }),
    ("default", AT_LEAST_ONE, |args| {
        let value = argument(args, 1);
        let result = if is_true(value) {
            value
        } else {
            argument(args, 0)
        };
        Ok(result.clone())
    }),
    (
        "empty",
        ONE,
        |args| Ok((!is_true(argument(args, 0))).into()),
    ),
    ("all", ANY, |args| Ok(args.iter().all(is_true).into())),
    ("any", ANY, |args| Ok(args.iter().any(is_true).into())),
    ("coalesce", ANY, |args| {
        let first = args.iter().find(|value| is_true(value));
        Ok(first.cloned().unwrap_or_default())
    }),
    ("ternary", THREE, |args| match argument(args, 2) {
        Value::Bool(is_first) => Ok(argument(args, usize::from(!is_first)).clone()),
        other => Err(format!("expected bool; found {}", type_name(other))),
    }),
    (
        "typeOf",
        ONE,
        |args| Ok(type_name(argument(args, 0)).into()),
    ),
    ("typeIs", TWO, |args| {
        Ok((argument(args, 0) == type_name(argument(args, 1))).into())
    }),
    ("typeIsLike", TWO, |args| {
        Ok((argument(args, 0) == type_name(argument(args, 1))).into())
    }),
    ("kindOf", ONE, |args| Ok(kind(argument(args, 0)).into())),
    ("kindIs", TWO, |args| {
        Ok((argument(args, 0) == kind(argument(args, 1))).into())
    }),
    ("deepEqual", TWO, |args| {
        Ok((argument(args, 0) == argument(args, 1)).into())
    }),
    ("deepCopy", ONE, |args| Ok(argument(args, 0).clone())),
    ("fail", ONE, |args| Err(text(argument(args, 0))?)),
];
