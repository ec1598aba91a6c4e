//! Units of thresholds, and conversion of measured values to them.

use super::ThresholdSpec;
use crate::descriptor::{
    Descriptors,
    host_metrics::{self, Source},
};

/// Base unit of a threshold's limit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Unit {
    Seconds,
    Ratio,
    Bytes,
    /// A number without a unit.
    Plain,
    /// A limit on CPU usage that was written with `m`.
    Cores,
}

impl Unit {
    /// True for the metrics of a server that count CPU cores.
    pub(super) fn is_server_cores(name: &str) -> bool {
        host_metrics::find(Source::Server, name)
            .is_some_and(|metric| metric.unit() == Some("cores"))
    }

    /// The divisor that converts a value in `unit` to this unit; `None` if the units are incompatible.
    pub(super) fn divisor_for(self, unit: &str) -> Option<f64> {
        match (self, unit) {
            (Self::Plain, _)
            | (Self::Seconds, "seconds" | "s")
            | (Self::Ratio, "ratio")
            | (Self::Cores, "cores")
            | (Self::Bytes, "bytes") => Some(1.0),
            (Self::Ratio, "percent" | "%") => Some(100.0),
            (Self::Seconds, "milliseconds" | "ms") => Some(1e3),
            (Self::Seconds, "microseconds" | "us" | "µs") => Some(1e6),
            (Self::Seconds, "nanoseconds" | "ns") => Some(1e9),
            (Self::Seconds, "minutes") => Some(1.0 / 60.0),
            (Self::Seconds, "hours") => Some(1.0 / 3600.0),
            _ => None,
        }
    }

    pub(super) fn describe_mismatch(self, unit: &str) -> String {
        format!(
            "the metric's unit is {unit}, but the threshold's unit is {}; change or remove the unit of the limit",
            self.as_str()
        )
    }

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Seconds => "seconds",
            Self::Ratio => "ratio",
            Self::Bytes => "bytes",
            Self::Cores => "cores",
            Self::Plain => "",
        }
    }
}

impl ThresholdSpec {
    /// Returns a problem if the limit has another unit than a benchmark has declared for its metric.
    pub fn declared_unit_problem(&self, descriptors: &Descriptors) -> Option<String> {
        let name = self
            .metric_name()
            .filter(|name| !self.has_statistic() && host_metrics::get(name).is_none())?;
        let unit = descriptors.get(name).unit.as_ref()?;
        self.unit_mismatch(unit)
            .map(|_| self.unit.describe_mismatch(unit))
    }

    /// Returns a problem if the limit has another unit than its metric, which must be one of a load or of the API server.
    pub fn unit_problem(&self) -> Option<String> {
        // The parser checks the unit of a statistic.
        let name = self.metric_name().filter(|_| !self.has_statistic())?;
        let unit = (host_metrics::get(name).and_then(|metric| metric.unit()))
            .filter(|unit| ["seconds", "ratio", "bytes", "cores"].contains(unit))
            .unwrap_or("a plain number");
        self.unit_mismatch(unit)
            .map(|_| self.unit.describe_mismatch(unit))
    }
}
