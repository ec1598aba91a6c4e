//! Semantic versions and version constraints.

use std::cmp::Ordering;

use serde_json::Value;

use super::{ONE, TWO, Table};
use crate::functions::arguments::{argument, string};

pub(super) const TABLE: Table = &[
    ("semver", ONE, |all| {
        let version = Version::parse(string(argument(all, 0))?)?;
        Ok(version.text().into())
    }),
    ("semverCompare", TWO, |all| {
        let version = Version::parse(string(argument(all, 1))?)?;
        let alternatives = string(argument(all, 0))?.split("||").map(|every| {
            let limits = limits(every)?;
            Ok(limits.iter().all(|limit| limit.allows(&version)))
        });
        let alternatives = alternatives.collect::<Result<Vec<bool>, String>>()?;
        Ok(alternatives.contains(&true).into())
    }),
];

#[derive(Clone, Debug, Default)]
struct Version {
    numbers: [u64; 3],
    /// How many of major, minor and patch were specified.
    given: usize,
    prerelease: String,
    metadata: String,
}

impl Version {
    fn parse(text: &str) -> Result<Self, String> {
        let invalid = || format!("invalid semantic version {text:?}");
        let plain = text.trim().trim_start_matches('v');
        let (plain, metadata) = plain.split_once('+').unwrap_or((plain, ""));
        let (plain, prerelease) = plain.split_once('-').unwrap_or((plain, ""));
        let mut version = Self {
            prerelease: prerelease.to_owned(),
            metadata: metadata.to_owned(),
            ..Self::default()
        };
        for part in plain.split('.') {
            if matches!(part, "x" | "X" | "*") {
                break;
            }
            let number = version.numbers.get_mut(version.given).ok_or_else(invalid)?;
            *number = part.parse().map_err(|_| invalid())?;
            version.given += 1;
        }
        Ok(version)
    }

    fn text(&self) -> String {
        let [major, minor, patch] = self.numbers;
        let mut text = format!("{major}.{minor}.{patch}");
        for (mark, part) in [('-', &self.prerelease), ('+', &self.metadata)] {
            if !part.is_empty() {
                text.push(mark);
                text.push_str(part);
            }
        }
        text
    }

    fn order(&self, other: &Self) -> Ordering {
        let by_numbers = self.numbers.cmp(&other.numbers);
        // A release sorts after its prereleases.
        let is_whole = |version: &Self| version.prerelease.is_empty();
        by_numbers
            .then(is_whole(self).cmp(&is_whole(other)))
            .then_with(|| {
                let parts = |version: &Self| {
                    let parts = version.prerelease.split('.');
                    let parts = parts.map(|part| match part.parse::<u64>() {
                        Ok(number) => (false, number, String::new()),
                        Err(_) => (true, 0, part.to_owned()),
                    });
                    parts.collect::<Vec<_>>()
                };
                parts(self).cmp(&parts(other))
            })
    }

    /// Returns the lowest later version that differs in the first `components` components.
    fn next(&self, numbers: usize) -> Self {
        let mut next = Self::default();
        let kept = numbers.saturating_sub(1);
        for (at, (number, own)) in next.numbers.iter_mut().zip(self.numbers).enumerate() {
            *number = match at.cmp(&kept) {
                Ordering::Less => own,
                Ordering::Equal if numbers > 0 => own.saturating_add(1),
                _ if numbers == 0 => u64::MAX,
                _ => 0,
            };
        }
        next
    }
}

struct Limit {
    operator: String,
    version: Version,
}

/// Parses constraints such as `>= 1.2, <2.0`. `1.2 - 1.4` means `>=1.2 <=1.4`.
fn limits(text: &str) -> Result<Vec<Limit>, String> {
    let mut limits: Vec<Limit> = Vec::new();
    let mut operator = String::new();
    let spaced = text.replace(" - ", " <=").replace(',', " ");
    let is_range = text.contains(" - ");
    for word in spaced.split_whitespace() {
        let version = word.trim_start_matches(|letter| "=!<>~^".contains(letter));
        operator.push_str(word.strip_suffix(version).unwrap_or_default());
        if version.is_empty() {
            continue;
        }
        if is_range && operator.is_empty() {
            ">=".clone_into(&mut operator);
        }
        limits.push(Limit {
            operator: std::mem::take(&mut operator),
            version: Version::parse(version).map_err(|_| format!("improper constraint: {text}"))?,
        });
    }
    match limits.is_empty() {
        true => Err(format!("improper constraint: {text}")),
        false => Ok(limits),
    }
}

impl Limit {
    fn allows(&self, version: &Version) -> bool {
        // A prerelease matches only if the constraint also names a prerelease.
        if !version.prerelease.is_empty() && self.version.prerelease.is_empty() {
            return false;
        }
        let own = &self.version;
        let is_from = version.order(own).is_ge();
        let is_before = |end: Version| version.order(&end).is_lt();
        // `1.2` matches every version that starts with `1.2`.
        let is_within = match own.given {
            3 => version.order(own).is_eq(),
            given => is_from && is_before(own.next(given)),
        };
        match self.operator.as_str() {
            "" | "=" | "==" => is_within,
            "!=" => !is_within,
            ">" => is_from && !is_within,
            ">=" | "=>" => is_from,
            "<" => !is_from,
            "<=" | "=<" => !is_from || is_within,
            "~" | "~>" => is_from && is_before(own.next(own.given.min(2))),
            "^" => {
                let leading_zeros = own
                    .numbers
                    .iter()
                    .take_while(|number| **number == 0)
                    .count();
                is_from && is_before(own.next((leading_zeros + 1).min(own.given)))
            }
            _ => false,
        }
    }
}

/// Evaluates a field of a version, such as `(semver "1.2.3").Major`.
pub(super) fn part(text: &str, key: &str) -> Option<Value> {
    let version = Version::parse(text).ok()?;
    let [major, minor, patch] = version.numbers;
    match key {
        "Major" => Some(major.into()),
        "Minor" => Some(minor.into()),
        "Patch" => Some(patch.into()),
        "Prerelease" => Some(version.prerelease.into()),
        "Metadata" => Some(version.metadata.into()),
        _ => None,
    }
}
