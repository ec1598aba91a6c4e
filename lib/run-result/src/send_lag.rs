//! Reads the send lag of a run for the status line of the load generator.

use kperf_report::{Phase, Report};

use crate::{names::metric, rates::measured, relevance::send_lag_warning};

/// A load generator that sends late also reads responses late.
pub const DELAYS_PER_REQUEST: f64 = 2.0;
/// An idle machine has a shorter lag, in seconds.
const MIN_NOTICEABLE_LAG: f64 = 0.001;
/// The self-check reports a pause of this many seconds.
const MIN_PAUSE: f64 = 0.5;

#[derive(Clone, Copy, Debug)]
enum SendLag {
    /// The highest p99 send lag of the loads.
    Load { p99: f64 },
    /// Bulk operations record the pauses of the process instead.
    Pause { seconds: f64 },
}

impl SendLag {
    fn of(report: &Report) -> Option<Self> {
        let (bulks, loads): (Vec<&Phase>, Vec<&Phase>) =
            measured::phases(&report.phases).partition(|phase| phase.is_bulk());
        let pauses = bulks
            .into_iter()
            .filter_map(|bulk| bulk.metric(metric::SEND_LAG_MAX))
            .filter(|seconds| *seconds >= MIN_PAUSE)
            .map(|seconds| Self::Pause { seconds });
        let lags = loads.into_iter().filter_map(|load| {
            let p99 = load.metric(metric::SEND_LAG_P99)?;
            Some(Self::Load { p99 })
        });
        lags.chain(pauses)
            .max_by(|a, b| a.seconds().total_cmp(&b.seconds()))
    }

    fn seconds(self) -> f64 {
        match self {
            Self::Load { p99: seconds } | Self::Pause { seconds } => seconds,
        }
    }
}

/// Returns a remark in parentheses, after a space, on how much latency the send lag may explain. The remark is
/// empty if the lag is unknown, or if a warning describes it.
pub fn send_lag_remark(report: &Report, format_seconds: impl Fn(f64) -> String) -> String {
    let Some(lag) = SendLag::of(report).filter(|_| send_lag_warning(report).is_none()) else {
        return String::new();
    };
    let time = format_seconds(lag.seconds());
    match lag {
        SendLag::Pause { .. } => format!(" (latencies may include a pause of {time})"),
        SendLag::Load { p99 } if p99 < MIN_NOTICEABLE_LAG => format!(" (send lag p99 {time})"),
        SendLag::Load { p99 } => {
            let latency = format_seconds(DELAYS_PER_REQUEST * p99);
            format!(" (send lag p99 {time} may explain {latency} of latency)")
        }
    }
}
