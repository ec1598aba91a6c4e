//! Parses node affinity flags in kperf's syntax: `KEY=VALUE[,VALUE]`.

use std::collections::BTreeMap;

pub fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

/// Parses `KEY=VALUE[,VALUE]`.
pub fn key_values(text: &str) -> Result<(String, Vec<String>), String> {
    let wrong = || "expected KEY=VALUE[,VALUE]".to_owned();
    let (key, values) = key_value(text).map_err(|_| wrong())?;
    let values: Vec<String> = values.split(',').map(str::to_owned).collect();
    if values.iter().any(String::is_empty) {
        return Err(wrong());
    }
    Ok((key, values))
}

/// Collects the flag values into a map, merging the values of repeated keys.
pub fn of(given: &[(String, Vec<String>)]) -> BTreeMap<String, Vec<String>> {
    let mut affinity: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (key, values) in given {
        let known = affinity.entry(key.clone()).or_default();
        for value in values {
            if !known.contains(value) {
                known.push(value.clone());
            }
        }
    }
    affinity
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn affinity_is_written_as_in_kperf() {
        assert_eq!(
            key_values("a/b=x,y"),
            Ok(("a/b".into(), vec!["x".into(), "y".into()]))
        );
        for wrong in ["a", "a=", "=x", "a=x,"] {
            assert!(key_values(wrong).is_err(), "{wrong}");
        }
        let given = ["a=x,y", "b=z", "a=y,w"].map(|text| key_values(text).unwrap());
        let affinity = of(&given);
        assert_eq!(affinity["a"], ["x", "y", "w"]);
        assert_eq!(affinity["b"], ["z"]);
        assert!(key_value("=x").is_err());
    }
}
