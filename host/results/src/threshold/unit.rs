//! Units of thresholds, and conversion of measured values to them.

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
