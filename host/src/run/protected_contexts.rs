//! The opt-in list of contexts that no command contacts without an explicit flag.

use anyhow::{Context as _, bail};

const VARIABLE: &str = "KPERF_PROTECTED_CONTEXTS";
/// Overrides the protection.
pub const FLAG: &str = "--allow-protected-context";

/// Fails if the context is protected, or if the list is malformed: a typo must not remove the protection.
pub(crate) fn check(context: &str) -> anyhow::Result<()> {
    let patterns = std::env::var_os(VARIABLE).unwrap_or_default();
    if let Some(pattern) = first_match(&patterns.to_string_lossy(), context)? {
        bail!(
            "context {context:?} is protected: it matches {pattern:?} in {VARIABLE}; to use it anyway, add {FLAG}"
        );
    }
    Ok(())
}

/// Patterns are separated by commas or whitespace. A context name may contain spaces, so the text between two commas is
/// also tried as a whole.
fn first_match<'a>(patterns: &'a str, context: &str) -> anyhow::Result<Option<&'a str>> {
    let name: Vec<char> = context.chars().collect();
    let items = patterns.split([',', '\n']).map(str::trim);
    for pattern in items.flat_map(|item| item.split_whitespace().chain([item])) {
        let tokens = parse(pattern).with_context(|| format!("{VARIABLE}: {pattern:?}"))?;
        if !tokens.is_empty() && matches(&tokens, &name) {
            return Ok(Some(pattern));
        }
    }
    Ok(None)
}

enum Token {
    /// `*`, which also matches `/` and `:`.
    AnyText,
    /// A literal, `?` or `[…]`.
    Class {
        ranges: Vec<(char, char)>,
        is_negated: bool,
    },
}

fn parse(pattern: &str) -> anyhow::Result<Vec<Token>> {
    let mut tokens = Vec::new();
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        let (ranges, is_negated) = match c {
            '*' => {
                tokens.push(Token::AnyText);
                continue;
            }
            '?' => (Vec::new(), true),
            '[' => {
                let Some((class, rest)) = chars.as_str().split_once(']') else {
                    bail!("`[` is not closed; add `]`");
                };
                chars = rest.chars();
                let negated = class.strip_prefix(['!', '^']);
                (ranges(negated.unwrap_or(class)), negated.is_some())
            }
            '{' | '}' => bail!("braces are not supported; write one pattern for each alternative"),
            literal => (vec![(literal, literal)], false),
        };
        tokens.push(Token::Class { ranges, is_negated });
    }
    Ok(tokens)
}

fn ranges(class: &str) -> Vec<(char, char)> {
    let class: Vec<char> = class.chars().collect();
    let (mut rest, mut ranges) = (class.as_slice(), Vec::new());
    loop {
        let (range, tail) = match rest {
            [low, '-', high, tail @ ..] => ((*low, *high), tail),
            [single, tail @ ..] => ((*single, *single), tail),
            [] => return ranges,
        };
        ranges.push(range);
        rest = tail;
    }
}

fn matches(tokens: &[Token], name: &[char]) -> bool {
    // The lengths of the prefixes of the name that the tokens so far match, ascending.
    let mut lengths = vec![0];
    for token in tokens {
        lengths = match token {
            Token::AnyText => lengths
                .first()
                .map_or_else(Vec::new, |&shortest| (shortest..=name.len()).collect()),
            Token::Class { ranges, is_negated } => {
                let accepts = |c: &char| {
                    ranges.iter().any(|(low, high)| (low..=high).contains(&c)) != *is_negated
                };
                lengths
                    .into_iter()
                    .filter(|&length| name.get(length).is_some_and(accepts))
                    .map(|length| length + 1)
                    .collect()
            }
        };
    }
    lengths.last() == Some(&name.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_globs_against_whole_names() {
        let arn = "arn:aws:eks:eu-west-1:123456789012:cluster/prod-eu";
        for (patterns, context, expected) in [
            ("prod-*", "prod-eu-1", true),
            ("prod-*", "preprod-eu-1", false),
            ("prod", "prod-eu-1", false),
            ("*prod*", arn, true),
            ("arn:aws:eks:*:cluster/prod-*", arn, true),
            (arn, arn, true),
            ("dev, prod-??-[0-9]", "prod-eu-1", true),
            ("prod-??-[!0-9]", "prod-eu-1", false),
            ("live-* prod-*", "prod-eu-1", true),
            ("a,my cluster", "my cluster", true),
            ("", "prod", false),
            (" , ", "prod", false),
        ] {
            let found = first_match(patterns, context).unwrap();
            assert_eq!(found.is_some(), expected, "{patterns:?} {context:?}");
        }
    }

    #[test]
    fn rejects_malformed_patterns() {
        for patterns in ["prod-[0-9", "{prod,live}-*"] {
            assert!(first_match(patterns, "dev").is_err(), "{patterns}");
        }
    }
}
