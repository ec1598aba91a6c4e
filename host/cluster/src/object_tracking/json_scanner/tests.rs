use kperf_splitmix::SplitMix64;
use serde_json::{Map, Value, json};

use super::*;

fn random_text(random: &mut SplitMix64) -> String {
    let pieces = ["a", "\"", "\\", "{", "]", ",", ":", " ", "\n", "é", "\u{1}"];
    (0..random.below(5))
        .map(|_| pieces[random.below(pieces.len() as u64) as usize])
        .collect()
}

fn random_value(random: &mut SplitMix64, depth: u64) -> Value {
    let length = random.below(4);
    match random.below(if depth == 0 { 4 } else { 7 }) {
        0 => json!([null, true, false, -1.5e-30])[length as usize].clone(),
        1 => random.below(1000).into(),
        2 | 3 => random_text(random).into(),
        4 => (0..length)
            .map(|_| random_value(random, depth - 1))
            .collect(),
        _ => (0..length)
            .map(|_| (random_text(random), random_value(random, depth - 1)))
            .collect(),
    }
}

/// Enters containers down to `depth`, and skips the deeper ones.
fn rebuild(scanner: &mut Scanner<'_>, depth: u64) -> Result<Value, ScanError> {
    match scanner.peek().filter(|_| depth > 0) {
        Some(b'{') => {
            let mut members = Map::new();
            scanner.members(|scanner, key| {
                members.insert(key.to_owned(), rebuild(scanner, depth - 1)?);
                Ok(())
            })?;
            Ok(members.into())
        }
        Some(b'[') => {
            let mut elements = Vec::new();
            scanner.elements(|scanner, index| {
                assert_eq!(index, elements.len());
                elements.push(rebuild(scanner, depth - 1)?);
                Ok(())
            })?;
            Ok(elements.into())
        }
        _ => Ok(serde_json::from_str(scanner.value()?).unwrap_or_default()),
    }
}

#[test]
fn agrees_with_serde_json_and_rejects_truncated_text() {
    let mut random = SplitMix64::new(1);
    for _ in 0..500 {
        let value = json!([random_value(&mut random, 4)]);
        let depth = random.below(6);
        for text in [value.to_string(), format!("{value:#}")] {
            let mut scanner = Scanner::new(&text);
            assert_eq!(rebuild(&mut scanner, depth).unwrap(), value, "{text}");
            scanner.expect_end().unwrap();
            let end = text.floor_char_boundary(random.below(text.len() as u64) as usize);
            let truncated = text.split_at(end).0;
            assert!(
                rebuild(&mut Scanner::new(truncated), depth).is_err(),
                "{truncated}"
            );
        }
    }
}
