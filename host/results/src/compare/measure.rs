//! The kinds of values that are compared, with their names, directions and scales.

use std::{fmt, str::FromStr};

use super::Tolerance;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(try_from = "String")]
pub enum Measure {
    /// Geometric mean of p50 and p99 over all loads and distributions, in seconds.
    #[default]
    OverallLatency,
    P50,
    P99,
    /// Any other percentile of a latency, in millionths of the samples. The minimum and the maximum are the two ends.
    Percentile(u32),
    /// Mean of a server-side latency, in seconds. The server's histograms are too coarse for percentiles.
    Mean,
    /// Fraction of the requests that failed.
    ErrorRatio,
    /// Throughput of a closed-loop load in requests per second, which the server determines. Higher is better.
    Rate,
    /// CPU time of the server per request, or of a controller per object, in seconds.
    Cpu,
    /// Peak memory of the server or of a controller, in bytes.
    Memory,
    /// Objects that a controller reconciles per second. Higher is better.
    Throughput,
    /// API requests of a controller per object.
    Requests,
    /// CPU usage of a component. It rises with the throughput, so an increase need not be a regression.
    Cores,
    /// CPU time of etcd per request, in seconds.
    EtcdCpu,
    /// Bytes per response, or memory growth per object.
    Size,
    /// The growth of a component per 1,000 finished objects.
    Growth,
    /// A metric that the user selected from a component's endpoint.
    Value,
    /// A benchmark's metric for which lower is better.
    Cost,
    /// A benchmark's metric for which higher is better.
    Score,
}

/// Converts a relative change in latency to an equally important change in the error ratio: 0.1 percentage points more
/// errors matter as much as 5 % higher latency.
const ERROR_RATIO_SCALE: f64 = 0.02;

const MILLION: u32 = 1_000_000;

impl Measure {
    const ALL: [Self; 17] = [
        Self::OverallLatency,
        Self::P50,
        Self::P99,
        Self::Mean,
        Self::ErrorRatio,
        Self::Rate,
        Self::Cpu,
        Self::Memory,
        Self::Throughput,
        Self::Requests,
        Self::Cores,
        Self::EtcdCpu,
        Self::Size,
        Self::Growth,
        Self::Value,
        Self::Cost,
        Self::Score,
    ];

    /// The measure of a latency's quantile, which is between 0 and 1.
    pub(crate) fn from_quantile(quantile: f64) -> Self {
        match (quantile * f64::from(MILLION)).round() as u32 {
            500_000 => Self::P50,
            990_000 => Self::P99,
            millionths => Self::Percentile(millionths),
        }
    }

    pub(super) fn quantile(self) -> Option<f64> {
        match self {
            Self::P50 => Some(0.5),
            Self::P99 => Some(0.99),
            Self::Percentile(millionths) => Some(f64::from(millionths) / f64::from(MILLION)),
            _ => None,
        }
    }

    /// The measure whose tolerance applies if this measure has none.
    pub(super) fn parent(self) -> Option<Self> {
        matches!(self, Self::Percentile(_)).then_some(Self::OverallLatency)
    }

    /// The display name of the row that has this measure and `name`.
    pub(super) fn title(self, name: &str) -> String {
        run_result::comparison::row_title(name, &self.to_string())
    }

    /// Unlike `Display`, omits the number of a [`Self::Percentile`].
    pub fn name(self) -> &'static str {
        match self {
            Self::OverallLatency => "together",
            Self::P50 => "p50",
            Self::P99 => "p99",
            Self::Percentile(0) => "min",
            Self::Percentile(MILLION) => "max",
            Self::Percentile(_) => "percentile",
            Self::Mean => "mean",
            Self::ErrorRatio => "failed",
            Self::Rate => "rate",
            Self::Cpu => "cpu",
            Self::Memory => "memory",
            Self::Throughput => "throughput",
            Self::Requests => "requests",
            Self::Cores => "cores",
            Self::EtcdCpu => "etcd-cpu",
            Self::Size => "size",
            Self::Growth => "growth",
            Self::Value => "value",
            Self::Cost => "cost",
            Self::Score => "score",
        }
    }

    /// The base unit as written in reports.
    pub fn unit(self) -> &'static str {
        match self {
            Self::ErrorRatio => "ratio",
            Self::Rate => "requests-per-second",
            Self::Memory | Self::Size => "bytes",
            Self::Cores => "cores",
            Self::Growth | Self::Value | Self::Cost | Self::Score => "",
            Self::Throughput => "objects-per-second",
            Self::Requests => "requests",
            _ => "seconds",
        }
    }

    pub(super) fn is_latency(self) -> bool {
        matches!(
            self,
            Self::OverallLatency | Self::P50 | Self::P99 | Self::Percentile(_) | Self::Mean
        )
    }

    /// True if the measure neither affects the result nor widens other intervals. A tolerance that names it opts in.
    pub(crate) fn is_informational(self, tolerances: &[Tolerance]) -> bool {
        let is_named = |tolerance: &Tolerance| tolerance.measure == Some(self);
        matches!(
            self,
            Self::Cores | Self::EtcdCpu | Self::Size | Self::Growth | Self::Value
        ) && !tolerances.iter().any(is_named)
    }

    fn is_higher_better(self) -> bool {
        matches!(self, Self::Rate | Self::Throughput | Self::Score)
    }

    /// The factor that makes a regression positive: -1 if higher is better, otherwise 1.
    pub(crate) fn sign(self) -> f64 {
        if self.is_higher_better() { -1.0 } else { 1.0 }
    }

    /// Converts a value to the comparison scale: its logarithm, except for the error ratio, which may be 0.
    pub(super) fn scaled(self, value: f64) -> f64 {
        match self {
            Self::ErrorRatio => value,
            _ => value.ln(),
        }
    }

    pub(super) fn unscaled(self, scaled: f64) -> f64 {
        match self {
            Self::ErrorRatio => scaled,
            _ => scaled.exp(),
        }
    }

    /// Converts a difference on the scale to a relative change: 0.1 is an increase of 10 %. The error ratio keeps the
    /// absolute difference.
    pub(super) fn relative_change(self, difference: f64) -> f64 {
        match self {
            Self::ErrorRatio => difference,
            _ => difference.exp_m1(),
        }
    }

    /// The difference on the scale that corresponds to a regression by `fraction`.
    pub(crate) fn scaled_regression(self, fraction: f64) -> f64 {
        match self {
            Self::ErrorRatio => fraction,
            // On a logarithmic scale, a decrease of 10 % is larger than an increase of 10 %.
            _ if self.is_higher_better() => -(-fraction.min(0.99)).ln_1p(),
            _ => fraction.ln_1p(),
        }
    }

    /// The difference on the scale that is as important as a latency increase by `fraction`.
    pub(crate) fn scaled_margin(self, fraction: f64) -> f64 {
        match self {
            Self::ErrorRatio => fraction * ERROR_RATIO_SCALE,
            _ => fraction.ln_1p(),
        }
    }
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Percentile(millionths @ 1..MILLION) => {
                write!(f, "p{}", f64::from(millionths) / f64::from(MILLION / 100))
            }
            _ => f.write_str(self.name()),
        }
    }
}

impl TryFrom<String> for Measure {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl FromStr for Measure {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let percent = match text {
            "avg" => return Ok(Self::Mean),
            "errors" => return Ok(Self::ErrorRatio),
            "min" => Some(0.0),
            "med" | "median" => Some(50.0),
            "max" => Some(100.0),
            _ => text
                .strip_prefix('p')
                .and_then(|digits| digits.parse().ok()),
        };
        percent
            .filter(|percent| (0.0..=100.0).contains(percent))
            .map(|percent: f64| Self::from_quantile(percent / 100.0))
            .or_else(|| Self::ALL.into_iter().find(|measure| measure.name() == text))
            .ok_or_else(|| {
                let names = Self::ALL.map(Self::name).join(", ");
                format!(
                    "unknown measure `{text}`: expected one of {names}, min, max, or a percentile such as p99.9"
                )
            })
    }
}
