//! Formats a variable that is a part of a longer string.
//!
//! A value keeps its text. Only YAML understands spellings such as `True`, `0x10`, `.5` and `1e1` everywhere, so they are
//! replaced by the parsed value where another parser reads a number or a boolean.

use serde_json::{Number, Value};

use crate::{Reference, into_parsed, to_text, written_text};

/// The query parameters and field selectors of Kubernetes that are numbers or booleans.
const TYPED_PARAMETERS: &str = "
    allowWatchBookmarks follow force gracePeriodSeconds hostNetwork limit limitBytes orphanDependents pretty previous
    replicas resourceVersion sendInitialEvents sinceSeconds tailLines timeoutSeconds timestamps unschedulable watch";
/// The units of durations, rates, ratios and quantities.
const UNITS: &str = "ns us µs ms s m h /s /m /h % k M G T Ki Mi Gi Ti B KiB MiB GiB";
/// The operators of thresholds.
const OPERATORS: [&str; 5] = ["<", "<=", ">", ">=", "=="];

/// Returns whether the API server parses this query parameter as a number or a boolean.
pub fn is_typed_parameter(name: &str) -> bool {
    TYPED_PARAMETERS
        .split_ascii_whitespace()
        .any(|parameter| parameter == name)
}

impl Reference<'_> {
    /// Formats the variable's `value` for its place in `text`, the string from which this reference was parsed.
    pub fn format_in(&self, text: &str, value: Value) -> String {
        let needs_parsed = written_text(&value).is_some_and(|written| !is_decimal(written))
            && self
                .surroundings(text)
                .is_some_and(|(before, after)| is_parsed_later(before, after));
        to_text(if needs_parsed {
            into_parsed(value)
        } else {
            value
        })
    }

    fn surroundings<'t>(&self, text: &'t str) -> Option<(&'t str, &'t str)> {
        let start = (self.source.as_ptr().addr()).checked_sub(text.as_ptr().addr())?;
        text.get(..start).zip(text.get(start + self.source.len()..))
    }
}

/// Every parser accepts a number such as `1.30`.
fn is_decimal(text: &str) -> bool {
    text.parse::<Number>().is_ok() && !text.contains(['e', 'E'])
}

fn is_parsed_later(before: &str, after: &str) -> bool {
    let unit = after
        .split(|c: char| !c.is_alphabetic() && !"/%".contains(c))
        .next();
    let parameter = before
        .strip_suffix('=')
        .and_then(|rest| rest.rsplit(|c: char| !c.is_alphanumeric()).next());
    let trimmed = before.trim_end();
    UNITS.split(' ').any(|known| Some(known) == unit)
        || parameter.is_some_and(is_typed_parameter)
        || OPERATORS.iter().any(|operator| trimmed.ends_with(operator))
        || is_json_value(trimmed, after.trim_start())
}

/// Recognizes the value of a quoted key, and an item of a list in a JSON text.
fn is_json_value(before: &str, after: &str) -> bool {
    let follows_key = before
        .strip_suffix(':')
        .is_some_and(|key| key.trim_end().ends_with('"'));
    let is_item = before.trim_start().starts_with(['{', '['])
        && before.ends_with(['[', ','])
        && after.starts_with([',', ']']);
    follows_key || is_item
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::{Variables, with_text};

    #[test]
    fn uses_the_parsed_value_only_where_the_text_is_parsed_again() {
        let values = [
            ("b", json!(true), "True"),
            ("n", json!(16), "0x10"),
            ("d", json!(10.0), "1e1"),
            ("v", json!(1.3), "1.30"),
        ];
        let values = values.map(|(name, parsed, text)| (name.to_owned(), with_text(parsed, text)));
        let variables = Variables::declared(values.into_iter().collect());
        for (text, expected) in [
            (r#"{"a": $b, "c": "$b"}"#, r#"{"a": true, "c": "True"}"#),
            ("[$n, $v]", "[16, 1.30]"),
            ("/a?limit=$n&tag=$n", "/a?limit=16&tag=0x10"),
            ("p50 < ${d}s", "p50 < 10.0s"),
            ("count >= $n", "count >= 16"),
            ("${n}Mi ${v}s", "16Mi 1.30s"),
            ("app:$d-$b ($n)", "app:1e1-True (0x10)"),
        ] {
            let text = json!(text);
            assert_eq!(variables.substitute_declared(&text), expected);
            assert_eq!(variables.substitute_in_template(&text), expected);
            assert_eq!(variables.substitute(&text, None).unwrap(), expected);
        }
    }
}
