//! Detects matchers on `le` and `quantile` that miss series because of how a whole number is spelled.
//!
//! Prometheus 2 stores these labels as the target wrote them, usually `le="1"`. Prometheus 3 normalises them to `le="1.0"`.
//! Queries are sent unchanged; a second query checks whether series with the other spelling exist.

use std::time::Duration;

use super::{client::Client, evaluate::Window};

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// A matcher that accepts only one spelling of a whole number.
#[derive(Debug, PartialEq, Eq)]
struct Matcher {
    /// As written in the query.
    text: String,
    /// The matcher for both spellings.
    replacement: String,
    /// The query's selector, changed to select only the other spelling.
    missed_series: String,
}

impl Client {
    /// Returns a warning for each matcher in `expression` that misses series within the window.
    pub async fn spelling_warnings(&self, expression: &str, window: &Window) -> Vec<String> {
        let seconds = window.length().as_secs().max(60);
        let mut warnings = Vec::new();
        for matcher in find_matchers(expression) {
            let probe = format!(
                "count(count_over_time({}[{seconds}s]))",
                matcher.missed_series
            );
            let response =
                tokio::time::timeout(PROBE_TIMEOUT, self.query(&probe, &probe, window.end)).await;
            let Ok(Ok(response)) = response else {
                break;
            };
            let warning = format!(
                "`{}` fails to match some time series because this Prometheus formats the label value differently (Prometheus 2 stores \"1\", Prometheus 3 stores \"1.0\"); write `{}`",
                matcher.text, matcher.replacement
            );
            if !response.series.is_empty() && !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
        warnings
    }
}

/// For example, `m{le="1"}` gives the replacement `le=~"1|1[.]0"` and the missed series `m{le=~"1[.]0"}`.
fn find_matchers(expression: &str) -> Vec<Matcher> {
    let tokens = tokenise(expression);
    let mut matchers = Vec::new();
    for (open, _) in tokens
        .iter()
        .enumerate()
        .filter(|(_, token)| **token == "{")
    {
        let (before, rest) = tokens.split_at(open);
        let name = before
            .last()
            .copied()
            .filter(|token| is_metric_name(token))
            .unwrap_or_default();
        let inside: Vec<&str> = rest
            .iter()
            .skip(1)
            .take_while(|token| **token != "}")
            .copied()
            .collect();
        let terms: Vec<&[&str]> = inside.split(|token| *token == ",").collect();
        for (index, term) in terms.iter().enumerate() {
            let [label @ ("le" | "quantile"), operator @ .., quoted] = term else {
                continue;
            };
            let operator = operator.concat();
            let written: Vec<&str> = quoted.trim_matches(['"', '\'', '`']).split('|').collect();
            let missed: Vec<String> = written
                .iter()
                .filter_map(|number| other_spelling(number))
                .filter(|other| !written.contains(&other.as_str()))
                .collect();
            // Any other regular expression may already cover both spellings.
            if missed.is_empty() || written.iter().any(|number| number.parse::<f64>().is_err()) {
                continue;
            }
            let missed = missed.join("|").replace('.', "[.]");
            let mut selector: Vec<String> = terms.iter().map(|term| term.concat()).collect();
            selector[index] = format!("{label}=~\"{missed}\"");
            let regex_operator = if operator.starts_with('!') {
                "!~"
            } else {
                "=~"
            };
            let written = written.join("|").replace('.', "[.]").replace('+', "[+]");
            matchers.push(Matcher {
                text: term.concat(),
                replacement: format!("{label}{regex_operator}\"{written}|{missed}\""),
                missed_series: format!("{name}{{{}}}", selector.join(",")),
            });
        }
    }
    matchers
}

/// `1.0` for `1`, and `1` for `1.0`.
fn other_spelling(number: &str) -> Option<String> {
    let whole = number.strip_suffix(".0");
    whole.unwrap_or(number).parse::<i64>().ok()?;
    Some(whole.map_or_else(|| format!("{number}.0"), str::to_owned))
}

fn is_name_part(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '_' | ':')
}

fn is_metric_name(token: &str) -> bool {
    token.chars().all(is_name_part) && !matches!(token, "and" | "or" | "unless" | "bool")
}

/// Splits PromQL into names, string literals and single characters, without white space and comments.
fn tokenise(expression: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut rest = expression.trim_start();
    while let Some(first) = rest.chars().next() {
        let end = match first {
            '#' => rest.find('\n'),
            '"' | '\'' | '`' => {
                let mut is_escaped = false;
                let closing = rest.char_indices().skip(1).find(|&(_, letter)| {
                    let closes = letter == first && !is_escaped;
                    is_escaped = letter == '\\' && !is_escaped && first != '`';
                    closes
                });
                closing.map(|(index, _)| index + 1)
            }
            letter if is_name_part(letter) => rest.find(|letter| !is_name_part(letter)),
            other => Some(other.len_utf8()),
        };
        let (token, after) = rest.split_at(end.unwrap_or(rest.len()));
        if first != '#' {
            tokens.push(token);
        }
        rest = after.trim_start();
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_le_and_quantile_matchers_that_match_one_float_format() {
        for (query, replacement, missed_series) in [
            (
                r#"sum(rate(a_bucket{verb="a\"}", le = "1"}[5m]))"#,
                r#"le=~"1|1[.]0""#,
                r#"a_bucket{verb="a\"}",le=~"1[.]0"}"#,
            ),
            (
                "a{quantile='1.0'}",
                r#"quantile=~"1[.]0|1""#,
                r#"a{quantile=~"1"}"#,
            ),
            (
                r#"a or {le!~"0.5|5"}"#,
                r#"le!~"0[.]5|5|5[.]0""#,
                r#"{le=~"5[.]0"}"#,
            ),
        ] {
            let found = find_matchers(query);
            assert_eq!(found.len(), 1, "{query}");
            assert_eq!(found[0].replacement, replacement);
            assert_eq!(found[0].missed_series, missed_series);
        }
    }

    #[test]
    fn ignores_matchers_that_are_independent_of_float_format() {
        for query in [
            r#"a{le="0.5"} / a{le="+Inf"}"#,
            r#"a{le=~"1|1.0"} + a{le=~"1|1[.]0"} + a{le=~"1(\\.0)?"}"#,
            r#"a{handle="1", text='{le="1"}'} # a{le="1"}"#,
            r#"é{le=""#,
        ] {
            assert_eq!(find_matchers(query), [], "{query}");
        }
    }
}
