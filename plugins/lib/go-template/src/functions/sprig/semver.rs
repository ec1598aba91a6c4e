//! Semantic versions and version constraints.

use std::cmp::Ordering;

use serde_json::Value;

use super::{FunctionTable, ONE, TWO};
use crate::functions::arguments::{argument, string};

pub(super) const TABLE: FunctionTable = &[
    ("semver", ONE, |args| {
        let version = Version::parse(string(argument(args, 0))?)?;
        Ok(version.text().into())
    }),
    ("semverCompare", TWO, |args| {
        let version = Version::parse(string(argument(args, 1))?)?;
        let alternatives = string(argument(args, 0))?.split("||").map(|alternative| {
            let constraints = parse_constraints(alternative)?;
            Ok(constraints
                .iter()
                .all(|constraint| constraint.allows(&version)))
        });
        let alternatives = alternatives.collect::<Result<Vec<bool>, String>>()?;
        Ok(alternatives.contains(&true).into())
    }),
];

#[derive(Clone, Debug, Default)]
struct Version {
    numbers: [u64; 3],
    /// How many of major, minor and patch were specified.
    specified: usize,
    prerelease: String,
    metadata: String,
}

impl Version {
    fn parse(text: &str) -> Result<Self, String> {
        let invalid = || format!("invalid semantic version {text:?}");
        let core = text.trim().trim_start_matches('v');
        let (core, metadata) = core.split_once('+').unwrap_or((core, ""));
        let (core, prerelease) = core.split_once('-').unwrap_or((core, ""));
        let mut version = Self {
            prerelease: prerelease.to_owned(),
            metadata: metadata.to_owned(),
            ..Self::default()
        };
        for part in core.split('.') {
            if matches!(part, "x" | "X" | "*") {
                break;
            }
            let number = version
                .numbers
                .get_mut(version.specified)
                .ok_or_else(invalid)?;
            *number = part.parse().map_err(|_| invalid())?;
            version.specified += 1;
        }
        Ok(version)
    }

    fn text(&self) -> String {
        let [major, minor, patch] = self.numbers;
        let mut text = format!("{major}.{minor}.{patch}");
        for (delimiter, part) in [('-', &self.prerelease), ('+', &self.metadata)] {
            if !part.is_empty() {
                text.push(delimiter);
                text.push_str(part);
            }
        }
        text
    }

    fn compare(&self, other: &Self) -> Ordering {
        let by_numbers = self.numbers.cmp(&other.numbers);
        // A release sorts after its prereleases.
        let is_release = |version: &Self| version.prerelease.is_empty();
        by_numbers
            .then(is_release(self).cmp(&is_release(other)))
            .then_with(|| {
                let parts = |version: &Self| {
                    let parts = version.prerelease.split('.');
                    // The sort key puts numeric identifiers before all others, and compares them as numbers.
                    let parts = parts.map(|part| match part.parse::<u64>() {
                        Ok(number) => (false, number, String::new()),
                        Err(_) => (true, 0, part.to_owned()),
                    });
                    parts.collect::<Vec<_>>()
                };
                parts(self).cmp(&parts(other))
            })
    }

    /// Increments the last of the first `components` numbers: 1.2.3 becomes 2.0.0 with 1, and 1.3.0 with 2. With 0, as for
    /// the constraint `*`, returns the highest possible version.
    fn bump(&self, components: usize) -> Self {
        let mut next = Self::default();
        let bumped_index = components.saturating_sub(1);
        for (index, (number, current)) in next.numbers.iter_mut().zip(self.numbers).enumerate() {
            *number = match index.cmp(&bumped_index) {
                Ordering::Less => current,
                Ordering::Equal if components > 0 => current.saturating_add(1),
                _ if components == 0 => u64::MAX,
                _ => 0,
            };
        }
        next
    }
}

struct Constraint {
    operator: String,
    version: Version,
}

/// Parses constraints such as `>= 1.2, <2.0`. `1.2 - 1.4` means `>=1.2 <=1.4`.
fn parse_constraints(text: &str) -> Result<Vec<Constraint>, String> {
    let mut constraints: Vec<Constraint> = Vec::new();
    let mut operator = String::new();
    let spaced = text.replace(" - ", " <=").replace(',', " ");
    let is_range = text.contains(" - ");
    for word in spaced.split_whitespace() {
        let version = word.trim_start_matches(|c| "=!<>~^".contains(c));
        operator.push_str(word.strip_suffix(version).unwrap_or_default());
        if version.is_empty() {
            continue;
        }
        if is_range && operator.is_empty() {
            ">=".clone_into(&mut operator);
        }
        constraints.push(Constraint {
            operator: std::mem::take(&mut operator),
            version: Version::parse(version).map_err(|_| format!("improper constraint: {text}"))?,
        });
    }
    match constraints.is_empty() {
        true => Err(format!("improper constraint: {text}")),
        false => Ok(constraints),
    }
}

impl Constraint {
    fn allows(&self, version: &Version) -> bool {
        // A prerelease matches only if the constraint also names a prerelease.
        if !version.prerelease.is_empty() && self.version.prerelease.is_empty() {
            return false;
        }
        let bound = &self.version;
        let is_at_or_above = version.compare(bound).is_ge();
        let is_before = |end: Version| version.compare(&end).is_lt();
        // `1.2` matches every version that starts with `1.2`.
        let is_within = match bound.specified {
            3 => version.compare(bound).is_eq(),
            specified => is_at_or_above && is_before(bound.bump(specified)),
        };
        match self.operator.as_str() {
            "" | "=" | "==" => is_within,
            "!=" => !is_within,
            ">" => is_at_or_above && !is_within,
            ">=" | "=>" => is_at_or_above,
            "<" => !is_at_or_above,
            "<=" | "=<" => !is_at_or_above || is_within,
            // `~1.2.3` ends before 1.3.0, and `~1` before 2.0.0.
            "~" | "~>" => is_at_or_above && is_before(bound.bump(bound.specified.min(2))),
            // The first number that is not 0 is fixed: `^1.2.3` ends before 2.0.0, and `^0.2.3` before 0.3.0.
            "^" => {
                let leading_zeros = bound
                    .numbers
                    .iter()
                    .take_while(|number| **number == 0)
                    .count();
                is_at_or_above && is_before(bound.bump((leading_zeros + 1).min(bound.specified)))
            }
            _ => false,
        }
    }
}

/// Evaluates a field of a version, such as `(semver "1.2.3").Major`.
pub(super) fn field(text: &str, key: &str) -> Option<Value> {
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
