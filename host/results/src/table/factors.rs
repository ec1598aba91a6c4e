//! Orders the levels of factors, and selects the baseline. A factor is a name that varies between runs, and a level is one
//! of its values.

use kperf_formats::{go_duration, quantity};
use run_result::experiment::Factor;

/// The endings of names whose values are versions, even in a setting.
const VERSION_NAMES: [&str; 3] = ["version", "release", "tag"];

/// Where the levels of a factor come from, which decides whether `1.10` is a number or a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LevelSource {
    /// The values of a variable, key or flag.
    Setting,
    /// Labels, named values, or the arguments of commands.
    Name,
}

/// Returns a factor with the `planned` levels, followed by the other `found` levels in natural order.
pub fn factor(
    name: &str,
    source: LevelSource,
    planned: &[String],
    mut found: Vec<String>,
) -> Factor {
    found.retain(|level| !planned.contains(level));
    found.sort_by_cached_key(|level| (natural_key(level), level.clone()));
    found.dedup();
    let is_version = has_versions(name, source, &[planned, &found].concat());
    let numbers = |levels: &[String]| numeric_values(name, levels).filter(|_| !is_version);
    if let Some(values) = numbers(&found) {
        let mut pairs: Vec<_> = values.into_iter().zip(found).collect();
        pairs.sort_by(|a, b| a.0.total_cmp(&b.0));
        found = pairs.into_iter().map(|(_, level)| level).collect();
    }
    let levels = [planned, &found].concat();
    Factor {
        name: name.to_owned(),
        numeric_values: numbers(&levels),
        levels,
    }
}

fn has_versions(name: &str, source: LevelSource, levels: &[String]) -> bool {
    let name = name.to_lowercase();
    // A version has no leading zeros, unlike 0.05.
    let is_part = |part: &str| part.parse::<u32>().is_ok_and(|n| n.to_string() == part);
    let is_major_minor = |level: &String| {
        let parts = level.split_once('.');
        parts.is_some_and(|(major, minor)| is_part(major) && is_part(minor))
    };
    VERSION_NAMES.iter().any(|ending| name.ends_with(ending))
        || source == LevelSource::Name && !name.contains("cpu") && levels.iter().all(is_major_minor)
}

/// Pads numbers, so that `v1.9` precedes `v1.10`.
fn natural_key(level: &str) -> Vec<String> {
    let parts = level
        .as_bytes()
        .chunk_by(|a, b| a.is_ascii_digit() && b.is_ascii_digit());
    parts
        .map(|part| format!("{:0>20}", part.escape_ascii().to_string()))
        .collect()
}

fn numeric_values(name: &str, levels: &[String]) -> Option<Vec<f64>> {
    let mut parsers: [fn(&str) -> Option<f64>; 3] = [
        |text| text.parse().ok().filter(|number: &f64| number.is_finite()),
        |text| Some(go_duration::parse(text).ok()? as f64 / 1e9),
        |text| Some(quantity::parse_milli(&text.trim_end_matches('B').into())? as f64 / 1e3),
    ];
    // The suffix `m` means minutes, except in a CPU quantity.
    if name.to_lowercase().contains("cpu") {
        parsers.swap(1, 2);
    }
    parsers
        .iter()
        .find_map(|parse| levels.iter().map(|level| parse(level)).collect())
}

/// Returns the indices of the baseline's factor and level. `choice` is `NAME=VALUE`.
pub fn baseline(factors: &[Factor], choice: Option<&str>) -> anyhow::Result<(usize, usize)> {
    let Some(choice) = choice else {
        let indexed = factors.iter().enumerate();
        // Prefer the first factor that varies and is not numeric. Its first level is the baseline.
        let default = indexed
            .min_by_key(|(_, factor)| (factor.levels.len() < 2, factor.numeric_values.is_some()));
        return Ok((default.map_or(0, |(index, _)| index), 0));
    };
    let mut known = Vec::new();
    for (index, factor) in factors.iter().enumerate() {
        for (level, value) in factor.levels.iter().enumerate() {
            if choice.split_once('=') == Some((&factor.name, value)) {
                return Ok((index, level));
            }
            known.push(format!("{}={value}", factor.name));
        }
    }
    let known = kperf_text::one_line(&known.join(", "), 300);
    anyhow::bail!("the baseline `{choice}` is not one of the varied values: [{known}]")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_versions_from_decimals() {
        for (name, source, expected, is_numeric) in [
            ("app", LevelSource::Name, ["1.8", "1.9", "1.10"], false),
            (
                "k8sVersion",
                LevelSource::Setting,
                ["1.8", "1.9", "1.10"],
                false,
            ),
            ("rate", LevelSource::Setting, ["1.10", "1.8", "1.9"], true),
            ("share", LevelSource::Name, ["0.05", "0.25", "0.5"], true),
            ("size", LevelSource::Name, ["1", "1.25", "1.5"], true),
        ] {
            let found = expected.iter().rev().map(ToString::to_string).collect();
            let factor = factor(name, source, &[], found);
            assert_eq!(factor.levels, expected);
            assert_eq!(factor.numeric_values.is_some(), is_numeric, "{name}");
        }
    }
}
