//! Bounds the effect of the requests that waited for renewed credentials.

use kperf_engine::phase_result::counter;
use kperf_report::{Phase, Series};

use super::{Latencies, LatencyStatistic, MIN_LAG};
use crate::{histogram::quantile_seconds, names::metric};

/// Keeps the rounding error of a quantile from selecting the first delayed sample.
const EPSILON: f64 = 1e-12;

#[derive(Clone, Copy, Debug)]
pub(super) struct CredentialWaits {
    count: f64,
    /// Also counts the late requests, which may have waited for a client that was waiting for credentials.
    delayed: f64,
    /// In seconds.
    max: f64,
    is_open_loop: bool,
}

impl CredentialWaits {
    /// Returns `None` if all waits were short.
    pub(super) fn of(phases: &[&Phase]) -> Option<Self> {
        let maxima = (phases.iter()).filter_map(|phase| phase.metric(metric::CREDENTIAL_WAIT_MAX));
        let max = maxima.reduce(f64::max)?;
        let waits = |series: &Series| series.counter(counter::CREDENTIAL_WAITS) as f64;
        let count: f64 = phases.iter().map(|phase| waits(&phase.overall)).sum();
        let late = phases
            .iter()
            .map(|phase| phase.counter(counter::LATE) as f64);
        (max >= MIN_LAG.as_secs_f64()).then(|| Self {
            count,
            delayed: count + late.sum::<f64>(),
            max,
            is_open_loop: phases
                .iter()
                .all(|phase| phase.setting("rate") != Some("0")),
        })
    }

    /// The most seconds that the waits can have taken from a rate. An open loop catches up after each wait but the last.
    pub(super) fn lost_time(&self) -> f64 {
        match self.is_open_loop {
            true => self.max,
            false => self.max * self.count,
        }
    }

    /// Returns a lower bound of a statistic without these waits. `value` is the measured statistic.
    pub(super) fn subtract_from(
        &self,
        value: f64,
        latencies: Latencies<'_>,
        statistic: LatencyStatistic,
    ) -> f64 {
        let times = latencies.times;
        let delayed_ratio = self.delayed / times.count.max(1) as f64;
        let undelayed = match statistic {
            LatencyStatistic::Quantile(q) => {
                let level = q - delayed_ratio - EPSILON;
                quantile_seconds(times, level).filter(|_| level >= 0.0)
            }
            LatencyStatistic::Mean => Some(value - self.max * delayed_ratio),
        };
        let max_delay = self.max * self.count.min(latencies.requests);
        (value - max_delay).max(undelayed.unwrap_or(0.0))
    }
}
