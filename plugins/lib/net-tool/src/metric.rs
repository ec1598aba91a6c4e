//! Metrics with names, base units and labels.

use kperf_formats::report_names::MetricName;

use crate::ToolError;

#[derive(Clone, Debug, PartialEq)]
pub struct Metric {
    /// Name without prefix, such as `bandwidth_bits_per_second`.
    pub name: String,
    /// In the base unit; finite and not negative.
    pub value: f64,
    /// The base unit: `bits-per-second`, `bytes`, `seconds`, `per-second`, `count`, `ratio` or `percent`.
    pub unit: &'static str,
    /// Names and values that distinguish metrics with the same name.
    pub labels: Vec<(String, String)>,
}

impl Metric {
    /// Derives the base unit from the suffix of a metric name.
    pub fn unit_for_name(name: &str) -> &'static str {
        // Longer suffixes first: `_bits_per_second` also ends with `_per_second`.
        const SUFFIXES: [(&str, &str); 7] = [
            ("_bits_per_second", "bits-per-second"),
            ("_per_second", "per-second"),
            ("_seconds", "seconds"),
            ("_bytes", "bytes"),
            ("_percent", "percent"),
            ("_ratio", "ratio"),
            ("", "count"),
        ];
        SUFFIXES
            .iter()
            .find(|(suffix, _)| name.ends_with(suffix))
            .map_or("count", |&(_, unit)| unit)
    }
}

/// Collects metrics, and rejects duplicates and negative or non-finite values.
#[derive(Debug, Default)]
pub struct Metrics {
    items: Vec<Metric>,
}

impl Metrics {
    pub fn add(&mut self, name: &MetricName, value: f64) -> Result<(), ToolError> {
        self.add_labelled(name, value, &[])
    }

    pub fn add_optional(&mut self, name: &MetricName, value: Option<f64>) -> Result<(), ToolError> {
        value.map_or(Ok(()), |value| self.add(name, value))
    }

    pub fn add_labelled(
        &mut self,
        name: &MetricName,
        value: f64,
        labels: &[(&str, &str)],
    ) -> Result<(), ToolError> {
        let name = name.to_string();
        if !value.is_finite() || value < 0.0 {
            return Err(ToolError::malformed(format!(
                "invalid value {value} for {name}"
            )));
        }
        let labels: Vec<_> = labels
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        if self
            .items
            .iter()
            .any(|other| other.name == name && other.labels == labels)
        {
            return Err(ToolError::malformed(format!(
                "the output contains {name} more than once"
            )));
        }
        let unit = Metric::unit_for_name(&name);
        // Turns -0.0 into 0.0.
        let value = value.abs();
        self.items.push(Metric {
            name,
            value,
            unit,
            labels,
        });
        Ok(())
    }

    pub fn finish(self) -> Vec<Metric> {
        self.items
    }
}

#[cfg(test)]
mod tests;
