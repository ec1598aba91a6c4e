//! Orders the levels of factors, and selects the baseline.

use kperf_formats::{go_duration, quantity};
use run_result::experiment::Factor;

/// Returns a factor with the `planned` levels, followed by the other `found` levels in natural order.
pub fn factor(name: &str, planned: &[String], mut found: Vec<String>) -> Factor {
    found.retain(|level| !planned.contains(level));
    found.sort_by_cached_key(|level| (natural_key(level), level.clone()));
    found.dedup();
    if let Some(values) = numeric_values(name, &found) {
        let mut pairs: Vec<_> = values.into_iter().zip(found).collect();
        pairs.sort_by(|a, b| a.0.total_cmp(&b.0));
        found = pairs.into_iter().map(|(_, level)| level).collect();
    }
    let levels = [planned, &found].concat();
    Factor {
        name: name.to_owned(),
        numeric_values: numeric_values(name, &levels),
        levels,
    }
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
