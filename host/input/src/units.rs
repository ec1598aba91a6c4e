//! Parses rates and percentages, and converts values with units in plugin configurations to numbers.

use kperf_runtime::{ConfigError, Plugin};
use serde_json::Value;

use super::duration::parse_duration;

/// Parses a rate and returns it per second: `100`, `100/s`, `600/m`, `100rps`, or vegeta's `50/100ms`. The caller checks
/// the range.
pub fn parse_rate(text: &str) -> Result<f64, String> {
    let (count, period) = text.split_once('/').unwrap_or((text, "s"));
    let count = ["rps", "qps", "req"]
        .iter()
        .find_map(|suffix| count.strip_suffix(suffix))
        .unwrap_or(count);
    let seconds = match period {
        "s" | "sec" => Some(1.0),
        "m" | "min" => Some(60.0),
        "h" => Some(3600.0),
        _ => parse_duration(period)
            .ok()
            .filter(|period| !period.is_zero())
            .map(|period| period.as_secs_f64()),
    };
    match (count.trim_end().parse::<f64>(), seconds) {
        (Ok(count), Some(seconds)) => Ok(count / seconds),
        _ => Err("expected a rate such as 100, 100/s or 600/m".to_owned()),
    }
}

/// Parses a number of per cent, with or without the sign: `25` and `25%` are both 25.
pub fn parse_percent(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix('%').unwrap_or(text).parse();
    number.map_err(|_| "expected a percentage such as 5 or 5%".to_owned())
}

/// Parses a factor: `0.5`, `0.5x` and `50%` are all 0.5.
pub fn parse_factor(text: &str) -> Result<f64, String> {
    let factor = match text.strip_suffix('%') {
        Some(percent) => percent.parse().map(|percent: f64| percent / 100.0),
        None => text.strip_suffix('x').unwrap_or(text).parse(),
    };
    factor.map_err(|_| "expected a factor such as 2, 2x or 50%".to_owned())
}

/// Like [`Plugin::resolve_config`], but accepts a value with a unit where the plugin takes a number. The name of the key
/// determines the number's unit. Only values that the schema rejects are converted, so a valid configuration never
/// changes.
pub fn resolve_config(plugin: &Plugin, config: Option<Value>) -> Result<Value, ConfigError> {
    let error = match plugin.resolve_config(config.clone()) {
        Ok(resolved) => return Ok(resolved),
        Err(error) => error,
    };
    let Some(mut config) = config else {
        return Err(error);
    };
    for problem in &error.problems {
        let key = problem.pointer.rsplit('/').next().unwrap_or_default();
        if let Some(value) = config.pointer_mut(&problem.pointer)
            && let Some(number) = value.as_str().and_then(|text| to_number(key, text))
        {
            *value = number;
        }
    }
    plugin.resolve_config(Some(config))
}

fn to_number(key: &str, text: &str) -> Option<Value> {
    let number = if key == "duration" || key.ends_with("Seconds") {
        parse_duration(text).ok()?.as_secs_f64()
    } else if matches!(key, "rate" | "qps") || key.ends_with("PerSecond") {
        parse_rate(text).ok()?
    } else if key.ends_with("Ratio") && text.ends_with('%') {
        parse_percent(text).ok()? / 100.0
    } else {
        return None;
    };
    let is_integer = number.fract() == 0.0 && number.abs() < 1e15;
    if is_integer {
        return Some(Value::from(number as i64));
    }
    serde_json::Number::from_f64(number).map(Value::Number)
}
