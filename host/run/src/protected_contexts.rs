//! The opt-in list of contexts that no command contacts without an explicit flag.

use anyhow::{Context as _, bail, ensure};
use glob::Pattern;

const VARIABLE: &str = "KPERF_PROTECTED_CONTEXTS";
/// Overrides the protection.
pub const FLAG: &str = "--allow-protected-context";

/// Fails if the context is protected, or if the list is malformed: a typo must not remove the protection.
pub fn check(context: &str) -> anyhow::Result<()> {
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
    let items = patterns.split([',', '\n']).map(str::trim);
    for pattern in items.flat_map(|item| item.split_whitespace().chain([item])) {
        let glob = parse(pattern).with_context(|| format!("{VARIABLE}: {pattern:?}"))?;
        if !pattern.is_empty() && glob.matches(context) {
            return Ok(Some(pattern));
        }
    }
    Ok(None)
}

/// `*` also matches `/` and `:`.
fn parse(pattern: &str) -> anyhow::Result<Pattern> {
    // `glob` reads braces and `[^` literally, so such a pattern would protect nothing.
    ensure!(
        !pattern.contains(['{', '}']),
        "braces are not supported; write one pattern for each alternative"
    );
    // Context names are no paths, so `**` means the same as `*`.
    let mut characters = Vec::from_iter(pattern.replace("[^", "[!").chars());
    characters.dedup_by(|next, previous| [*previous, *next] == ['*', '*']);
    Ok(Pattern::new(&String::from_iter(characters))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_globs_against_whole_names() {
        let arn = "arn:aws:eks:eu-west-1:123456789012:cluster/prod-eu";
        for (patterns, context, expected) in [
            ("prod-*", "prod-eu-1", true),
            ("prod-**", "prod-eu-1", true),
            ("prod-*", "preprod-eu-1", false),
            ("prod", "prod-eu-1", false),
            ("*prod*", arn, true),
            ("arn:aws:eks:*:cluster/prod-*", arn, true),
            (arn, arn, true),
            ("dev, prod-??-[0-9]", "prod-eu-1", true),
            ("prod-??-[!0-9]", "prod-eu-1", false),
            ("prod-[^0-9]", "prod-a", true),
            ("prod-[^0-9]", "prod-1", false),
            ("prod-?-[äö]", "prod-ü-ö", true),
            (r"corp\prod-*", r"corp\prod-eu", true),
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
