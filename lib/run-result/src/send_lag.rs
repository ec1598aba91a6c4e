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
enum SendLag<'a> {
    /// The load with the highest p99 send lag.
    Load { p99: f64, load: &'a Phase },
    /// Bulk operations record the pauses of the process instead.
    Pause { seconds: f64 },
}

impl<'a> SendLag<'a> {
    fn of(report: &'a Report) -> Option<Self> {
        let (bulks, loads): (Vec<&Phase>, Vec<&Phase>) =
            measured::phases(&report.phases).partition(|phase| phase.is_bulk());
        let pauses = bulks
            .into_iter()
            .filter_map(|bulk| bulk.metric(metric::SEND_LAG_MAX))
            .filter(|seconds| *seconds >= MIN_PAUSE)
            .map(|seconds| Self::Pause { seconds });
        let lags = loads.into_iter().filter_map(|load| {
            let p99 = load.metric(metric::SEND_LAG_P99)?;
            Some(Self::Load { p99, load })
        });
        lags.chain(pauses)
            .max_by(|a, b| a.seconds().total_cmp(&b.seconds()))
    }

    fn seconds(self) -> f64 {
        match self {
            Self::Load { p99: seconds, .. } | Self::Pause { seconds } => seconds,
        }
    }
}

/// Returns a remark in parentheses, after a space, that compares the send lag with the latency. The remark is
/// empty if the lag is unknown, or if a warning describes it.
pub fn send_lag_remark(report: &Report, format_seconds: impl Fn(f64) -> String) -> String {
    let Some(lag) = SendLag::of(report).filter(|_| send_lag_warning(report).is_none()) else {
        return String::new();
    };
    let time = format_seconds(lag.seconds());
    let SendLag::Load { p99, load } = lag else {
        return format!(" (latencies may include a pause of {time})");
    };
    let latency_ns = load.overall.response_time.quantile_ns(0.99);
    let Some(latency_ns) = latency_ns.filter(|_| p99 >= MIN_NOTICEABLE_LAG) else {
        return format!(" (send lag p99 {time})");
    };
    let latency = format_seconds(latency_ns as f64 / 1e9);
    let loads = report.phases.iter().filter(|phase| !phase.is_bulk());
    match loads.count() {
        1 => format!(" (send lag p99 {time}, with a p99 latency of {latency})"),
        _ => format!(" (send lag p99 {time} in a load with a p99 of {latency})"),
    }
}
