//! Parses node affinity flags in kperf's syntax: `KEY=VALUE[,VALUE]`.

use std::collections::BTreeMap;

pub fn parse_key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

/// Parses `KEY=VALUE[,VALUE]`.
pub fn parse_key_values(text: &str) -> Result<(String, Vec<String>), String> {
    let syntax_error = || "expected KEY=VALUE[,VALUE]".to_owned();
    let (key, values) = parse_key_value(text).map_err(|_| syntax_error())?;
    let values: Vec<String> = values.split(',').map(str::to_owned).collect();
    if values.iter().any(String::is_empty) {
        return Err(syntax_error());
    }
    Ok((key, values))
}

/// Collects the flag values into a map, merging the values of repeated keys.
pub fn to_map(entries: &[(String, Vec<String>)]) -> BTreeMap<String, Vec<String>> {
    let mut affinity: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (key, values) in entries {
        let merged = affinity.entry(key.clone()).or_default();
        for value in values {
            if !merged.contains(value) {
                merged.push(value.clone());
            }
        }
    }
    affinity
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_kperf_affinity_syntax_and_merges_repeated_keys() {
        assert_eq!(
            parse_key_values("a/b=x,y"),
            Ok(("a/b".into(), vec!["x".into(), "y".into()]))
        );
        for invalid in ["a", "a=", "=x", "a=x,"] {
            assert!(parse_key_values(invalid).is_err(), "{invalid}");
        }
        let entries = ["a=x,y", "b=z", "a=y,w"].map(|text| parse_key_values(text).unwrap());
        let affinity = to_map(&entries);
        assert_eq!(affinity["a"], ["x", "y", "w"]);
        assert_eq!(affinity["b"], ["z"]);
        assert!(parse_key_value("=x").is_err());
    }
}
