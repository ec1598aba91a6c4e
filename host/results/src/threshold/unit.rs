//! Units of thresholds, and conversion of measured values to them.

use kperf_formats::report_names::MetricName;

use super::ThresholdSpec;
use crate::names::metric;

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
        let name = name.replace('-', "_");
        name.starts_with("server_")
            && ["_cores", "_cores_used", "_without_core"]
                .iter()
                .any(|suffix| name.ends_with(suffix))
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
    /// Returns a problem if the limit has another unit than its metric, which must be one of a load or of the API server.
    pub fn unit_problem(&self) -> Option<String> {
        let name = self.metric_name()?.replace('-', "_");
        let is_wait = name.starts_with("send_lag_") || name.starts_with("stream_wait_");
        let unit = match &MetricName(&name) {
            // The parser checks the unit of a statistic.
            _ if self.has_statistic() => return None,
            _ if is_wait || self.is_on_server_latency() => "seconds",
            _ if Unit::is_server_cores(&name) => "cores",
            metric::ARRIVAL_PERIOD
            | metric::COMPLETION_PERIOD
            | metric::CPU
            | metric::CPU_PER_REQUEST
            | metric::CONTINUED_GAP
            | metric::LONGEST_GAP
            | metric::ROUND_TRIP
            | metric::SERVER_BUCKET_BOUNDARY
            | metric::SERVER_CORE_WAIT
            | metric::SERVER_CPU
            | metric::SERVER_OBSERVED_SINCE
            | metric::SERVER_OBSERVED_TIME
            | metric::SERVER_TOTAL_CPU
            | metric::SERVER_WEBHOOK_TIME => "seconds",
            metric::SERVER_LOAD_SHARE
            | metric::SERVER_SEATS_USED
            | metric::SERVER_THROTTLED
            | metric::SERVER_UNSCRAPED_SHARE
            | metric::SHARD_CPU
            | metric::SHARD_WITHOUT_CORE
            | metric::WORKFLOW_ERROR_RATIO => "ratio",
            metric::SERVER_INTERVAL_MEMORY
            | metric::SERVER_MEMORY
            | metric::SERVER_STORAGE_SIZE => "bytes",
            _ => "a plain number",
        };
        self.unit_mismatch(unit)
            .map(|_| self.unit.describe_mismatch(unit))
    }
}
