//! Converts values in qperf's units to base units.
//!
//! A comma is a thousands separator and appears only in counts; anywhere else it is invalid.

use net_tool::number_parser::{decimal, grouped_count};

/// Parsers for all kinds of values.
pub(crate) const PARSERS: [fn(&str) -> Option<f64>; 5] =
    [bits_per_second, bytes, seconds, per_second, percent_of_core];

/// `1.59 GB/sec`, `8.21 Gb/sec`: 1000-based.
pub(crate) fn bits_per_second(text: &str) -> Option<f64> {
    let (number, unit) = text.split_once(' ')?;
    let unit = unit.strip_suffix("/sec")?;
    let bits = match unit {
        "bits" => 1.0,
        "bytes" => 8.0,
        _ => match (unit.strip_suffix('b'), unit.strip_suffix('B')) {
            (Some(prefix), _) => prefix_factor(1e3, prefix)?,
            (_, Some(prefix)) => prefix_factor(1e3, prefix)? * 8.0,
            _ => return None,
        },
    };
    Some(decimal(number)? * bits)
}

/// `1.12 GB`, `64 bytes`, `64 KiB (65,536)`.
pub(crate) fn bytes(text: &str) -> Option<f64> {
    let (number, unit) = text.split_once(' ')?;
    if let Some((unit, exact)) = unit.split_once(' ') {
        decimal(number)?;
        unit.strip_suffix("iB")?;
        let exact = exact.strip_prefix('(')?.strip_suffix(')')?;
        #[expect(clippy::cast_precision_loss, reason = "a message size is below 2^53")]
        return Some(grouped_count(exact)? as f64);
    }
    let factor = match unit {
        "bytes" => 1.0,
        _ => match unit.strip_suffix("iB") {
            Some(prefix) => prefix_factor(1024.0, prefix)?,
            None => prefix_factor(1e3, unit.strip_suffix('B')?)?,
        },
    };
    Some(decimal(number)? * factor)
}

/// `12.7 us`.
pub(crate) fn seconds(text: &str) -> Option<f64> {
    let (number, unit) = text.split_once(' ')?;
    let units_per_second = match unit {
        "ns" => 1e9,
        "us" => 1e6,
        "ms" => 1e3,
        "sec" => 1.0,
        _ => return None,
    };
    Some(decimal(number)? / units_per_second)
}

/// `16.1 K/sec`, `20994 /sec`.
pub(crate) fn per_second(text: &str) -> Option<f64> {
    let (number, unit) = text.split_once(' ')?;
    let factor = match unit.strip_suffix("/sec")? {
        "" => 1.0,
        prefix => prefix_factor(1e3, prefix)?,
    };
    Some(decimal(number)? * factor)
}

/// `200 % cpus`: 100 is one core.
pub(crate) fn percent_of_core(text: &str) -> Option<f64> {
    decimal(text.strip_suffix(" % cpus")?)
}

fn prefix_factor(base: f64, prefix: &str) -> Option<f64> {
    let exponent = ["K", "M", "G", "T"]
        .iter()
        .position(|candidate| *candidate == prefix)?;
    Some(base.powi(i32::try_from(exponent).ok()? + 1))
}

#[cfg(test)]
mod tests;
