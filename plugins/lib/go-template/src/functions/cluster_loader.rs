//! ClusterLoader2's template functions, with their original names.
//!
//! As in ClusterLoader2, numbers are `float64` internally, and numeric strings are accepted as numbers. Inputs that
//! make ClusterLoader2 panic return an error. Random functions depend only on the caller's seed, so that runs are
//! reproducible; their values differ from those of Go's generator.

use std::borrow::Cow;
use std::sync::{Arc, Mutex, PoisonError};

use serde_json::Value;

pub use super::ReadFile;
use super::{
    Arity, Functions,
    arguments::{MAX_LENGTH, argument, from_float, string},
    random::{Random, seed_from_str},
};
use crate::comparison::{integer, type_name};
use crate::printf::quote;
use crate::value_formatting::print;

/// Returns all ClusterLoader2 functions. `read_file` receives the path as written in the template.
pub fn functions(seed: u64, read_file: Arc<ReadFile>) -> Functions {
    let mut functions = Functions::new();
    add_arithmetic(&mut functions);
    add_lists_and_strings(&mut functions);
    add_random(&mut functions, seed);
    for name in ["IncludeFile", "IncludeEmbedFile"] {
        let read_file = Arc::clone(&read_file);
        functions.insert(name, Arity::exactly(1), move |arguments| {
            let path = string(argument(arguments, 0))?;
            read_file(path)
                .map(Value::String)
                .map_err(|reason| format!("unable to read file: {reason}"))
        });
    }
    functions
}

fn to_float(value: &Value) -> Result<f64, String> {
    match value {
        Value::Number(number) => number.as_f64(),
        // `parse` rejects surrounding spaces, as Go does, and the filter rejects words such as `inf`.
        Value::String(text) => without_separators(text)
            .parse()
            .ok()
            .filter(|float: &f64| float.is_finite()),
        _ => None,
    }
    .ok_or_else(|| {
        let mut text = String::new();
        let _ = print(&mut text, value, 80);
        format!("cannot cast {text} to float64")
    })
}

/// Removes the `_` that Go allows between the digits of a number.
fn without_separators(text: &str) -> Cow<'_, str> {
    let is_between_digits = |index: usize| {
        let is_digit = |index: usize| text.as_bytes().get(index).is_some_and(u8::is_ascii_digit);
        index.checked_sub(1).is_some_and(is_digit) && is_digit(index + 1)
    };
    if text.contains('_')
        && text
            .match_indices('_')
            .all(|(index, _)| is_between_digits(index))
    {
        return Cow::Owned(text.replace('_', ""));
    }
    Cow::Borrowed(text)
}

/// Converts like Go's `int(value)`, for the range in which Go defines the result.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the range is checked first"
)]
fn to_int(value: f64) -> Result<i64, String> {
    if value.is_finite() && (-9.2e18..=9.2e18).contains(&value) {
        return Ok(value as i64);
    }
    Err(format!("{value} overflows int"))
}

fn floats(arguments: &[Value]) -> Result<Vec<f64>, String> {
    arguments.iter().map(to_float).collect()
}

type Calculation = fn(&[f64]) -> Result<f64, String>;

fn extreme(name: &str, numbers: &[f64], pick: fn(f64, f64) -> f64) -> Result<f64, String> {
    let extremum = numbers.iter().copied().reduce(pick);
    extremum.ok_or_else(|| format!("{name} undefined"))
}

/// Each calculation has two variants, such as `AddFloat` and `AddInt`.
fn add_arithmetic(functions: &mut Functions) {
    let calculations: [(&str, Arity, Calculation); 6] = [
        ("Add", Arity::at_least(0), |numbers| {
            Ok(numbers.iter().sum())
        }),
        ("Multiply", Arity::at_least(0), |numbers| {
            Ok(numbers.iter().product())
        }),
        ("Subtract", Arity::exactly(2), |numbers| match numbers {
            [left, right] => Ok(left - right),
            _ => Err("expected two numbers".to_owned()),
        }),
        ("Divide", Arity::exactly(2), |numbers| match numbers {
            [_, right] if *right == 0.0 => Err("division by zero".to_owned()),
            [left, right] => Ok(left / right),
            _ => Err("expected two numbers".to_owned()),
        }),
        ("Max", Arity::at_least(0), |numbers| {
            extreme("maximum", numbers, f64::max)
        }),
        ("Min", Arity::at_least(0), |numbers| {
            extreme("minimum", numbers, f64::min)
        }),
    ];
    for (name, arity, calculate) in calculations {
        let evaluate = move |arguments: &[Value]| {
            let numbers = floats(arguments)?;
            calculate(&numbers)
        };
        functions.insert(format!("{name}Float"), arity, move |arguments| {
            from_float(evaluate(arguments)?)
        });
        functions.insert(format!("{name}Int"), arity, move |arguments| {
            to_int(evaluate(arguments)?).map(Value::from)
        });
    }
    functions.insert("Ceil", Arity::exactly(1), |arguments| {
        from_float(to_float(argument(arguments, 0))?.ceil())
    });
    functions.insert("Mod", Arity::exactly(2), |arguments| {
        let left = to_int(to_float(argument(arguments, 0))?)?;
        let right = to_int(to_float(argument(arguments, 1))?)?;
        left.checked_rem(right)
            .map(Value::from)
            .ok_or_else(|| "division by zero".to_owned())
    });
}

fn length(value: &Value) -> Result<usize, String> {
    let count = to_int(to_float(value)?)?;
    usize::try_from(count)
        .ok()
        .filter(|count| *count <= MAX_LENGTH)
        .ok_or_else(|| format!("length {count} must be between 0 and {MAX_LENGTH}"))
}

fn add_lists_and_strings(functions: &mut Functions) {
    for name in ["Seq", "SliceOfZeros"] {
        functions.insert(name, Arity::exactly(1), |arguments| {
            Ok(vec![Value::from(0); length(argument(arguments, 0))?].into())
        });
    }
    functions.insert("Loop", Arity::exactly(1), |arguments| {
        let count = length(argument(arguments, 0))?;
        Ok((0..count).map(Value::from).collect::<Vec<_>>().into())
    });
    functions.insert("DefaultParam", Arity::exactly(2), |arguments| {
        let value = argument(arguments, 0);
        let default = argument(arguments, 1);
        Ok(if value.is_null() { default } else { value }.clone())
    });
    functions.insert("IfThenElse", Arity::exactly(3), |arguments| {
        let condition = argument(arguments, 0);
        let Value::Bool(condition) = condition else {
            let got = type_name(condition);
            return Err(format!("incorrect argument type: got: {got} want: bool"));
        };
        Ok(argument(arguments, if *condition { 1 } else { 2 }).clone())
    });
    functions.insert("Concat", Arity::at_least(0), |arguments| {
        let strings: Result<Vec<&str>, String> = arguments.iter().map(string).collect();
        Ok(strings?.concat().into())
    });
    functions.insert("Lowercase", Arity::exactly(1), |arguments| {
        Ok(string(argument(arguments, 0))?.to_lowercase().into())
    });
    // Formats a map or a list as single-line YAML.
    functions.insert("StructuralData", Arity::exactly(1), |arguments| {
        Ok(match argument(arguments, 0) {
            Value::String(text) => text.trim().into(),
            value => value.to_string().into(),
        })
    });
    functions.insert("StringSplit", Arity::exactly(1), |arguments| {
        let parts = string(argument(arguments, 0))?.split(',');
        Ok(parts.map(Value::from).collect::<Vec<_>>().into())
    });
    functions.insert("YamlQuote", Arity::exactly(2), |arguments| {
        let text = string(argument(arguments, 0))?;
        let tabs = argument(arguments, 1);
        let Some(tabs) = integer(tabs) else {
            let got = type_name(tabs);
            return Err(format!("incorrect argument type: got: {got} want: int"));
        };
        let tabs = usize::try_from(tabs)
            .ok()
            .filter(|tabs| *tabs <= 1_000)
            .ok_or_else(|| format!("indent {tabs} must be between 0 and 1000"))?;
        let indent = "  ".repeat(tabs);
        Ok(yaml_scalar(text)
            .replace('\n', &format!("\n{indent}"))
            .into())
    });
}

/// Formats a string as a YAML scalar with a trailing newline: plain if it parses back to the same string, otherwise
/// quoted. A multi-line string becomes a block scalar.
fn yaml_scalar(text: &str) -> String {
    let needs_escape =
        |c: char| c.is_control() || c == '\u{2028}' || c == '\u{2029}' || c == '\u{feff}';
    if text.contains('\n') {
        let fits_block_style = !text.starts_with([' ', '\n', '\t'])
            && !text.contains(" \n")
            && !text.ends_with([' ', '\t'])
            && text.lines().all(|line| !line.contains(needs_escape));
        if !fits_block_style {
            return format!("{}\n", quote(text, false));
        }
        let (body, chomping) = match text.strip_suffix('\n') {
            None => (text, "-"),
            Some(body) if body.ends_with('\n') => (body, "+"),
            Some(body) => (body, ""),
        };
        let lines: Vec<String> = body
            .split('\n')
            .map(|line| match line {
                "" => String::new(),
                line => format!("  {line}"),
            })
            .collect();
        return format!("|{chomping}\n{}\n", lines.join("\n"));
    }
    if text.contains(needs_escape) || parses_as_non_string(text) {
        return format!("{}\n", quote(text, false));
    }
    if is_plain(text) {
        return format!("{text}\n");
    }
    format!("'{}'\n", text.replace('\'', "''"))
}

/// Returns true if a YAML parser would read the unquoted text as a number, boolean, null or date.
fn parses_as_non_string(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let is_keyword = matches!(
        lower.as_str(),
        "" | "~"
            | "null"
            | "true"
            | "false"
            | "yes"
            | "no"
            | "on"
            | "off"
            | "y"
            | "n"
            | ".nan"
            | ".inf"
            | "-.inf"
            | "+.inf"
            | "<<"
    );
    let unsigned = lower.trim_start_matches(['+', '-', '.']);
    is_keyword
        || (unsigned.starts_with(|c: char| c.is_ascii_digit())
            && lower
                .chars()
                .all(|c| c.is_ascii_hexdigit() || "+-._:xotz ".contains(c)))
}

/// Returns true if the text has no YAML syntax, so that it can be written without quotes.
fn is_plain(text: &str) -> bool {
    let indicator = |c: char| "#&*!|>'\"%@`:=".contains(c);
    !text.starts_with(|c: char| indicator(c) || c == ' ')
        && !["-", "---", "..."].contains(&text)
        && !["- ", "--- ", "... "]
            .iter()
            .any(|start| text.starts_with(start))
        && !text.ends_with([' ', ':'])
        && !text.contains(": ")
        && !text.contains(" #")
        && !text.contains(|c: char| ",[]{}?".contains(c))
}

fn add_random(functions: &mut Functions, seed: u64) {
    let random = Arc::new(Mutex::new(Random::new(seed)));
    let stream = Arc::clone(&random);
    functions.insert("RandInt", Arity::exactly(1), move |arguments| {
        let max = to_int(to_float(argument(arguments, 0))?)?;
        if max < 0 {
            return Err(format!("invalid argument: {max} is negative"));
        }
        let mut random = stream.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(random.between(0, max).into())
    });
    let stream = Arc::clone(&random);
    functions.insert("RandIntRange", Arity::exactly(2), move |arguments| {
        let low = to_int(to_float(argument(arguments, 0))?)?;
        let high = to_int(to_float(argument(arguments, 1))?)?;
        let mut random = stream.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(random.between(low, high).into())
    });
    functions.insert("RandData", Arity::exactly(1), move |arguments| {
        let length = length(argument(arguments, 0))?;
        let mut random = random.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(random.alphanumeric(length).into())
    });
    functions.insert("RandDataWithSeed", Arity::exactly(2), |arguments| {
        let length = length(argument(arguments, 0))?;
        let seed = seed_from_str(string(argument(arguments, 1))?);
        Ok(Random::new(seed).alphanumeric(length).into())
    });
}
