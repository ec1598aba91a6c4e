//! Bounds the effect of a late or saturated load generator on the measurements of a run.
//!
//! Response time includes the send lag, so lag can only make a latency look worse. An undelivered load can also make the
//! server look better.

use std::time::Duration;

use kperf_engine::phase_result::counter;
use kperf_report::{Check, ConditionKind, Histogram, LoadGeneratorStatus, Phase, Report};
use run_result::{DELAYS_PER_REQUEST, GeneratorState, rates::measured};

use super::{Estimate, Uncertainty, credential_waits::CredentialWaits};
use crate::{histogram::quantile_seconds, names::metric, threshold::never_sent_ratio};

/// A shorter lag is the jitter of any machine. The self-check has the same limit for saturation.
pub(crate) const MIN_LAG: Duration = Duration::from_millis(20);
/// A load generator whose median lag exceeds this fraction of a phase has not kept up with the rate.
const MAX_MEDIAN_LAG_RATIO: f64 = 0.05;
/// Only a delay of this fraction of the longest wait makes requests time out.
const MIN_TIMEOUT_RATIO: f64 = 0.5;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LatencyStatistic {
    /// From 0 for the minimum to 1 for the maximum.
    Quantile(f64),
    Mean,
}

/// The samples of a latency that the load generator has measured.
#[derive(Clone, Copy, Debug)]
pub struct Latencies<'a> {
    pub times: &'a Histogram,
    /// The same work without its waits for a client or a stream, if that is known.
    pub service_times: Option<&'a Histogram>,
    /// The number of consecutive requests in one sample.
    pub requests: f64,
}

/// The send lag of the slowest phase, in seconds. A statistic is infinite if the report lacks it.
#[derive(Clone, Copy, Debug)]
struct SendLag {
    p50: f64,
    p99: f64,
    max: f64,
    mean: f64,
}

impl SendLag {
    fn of(phases: &[&Phase]) -> Self {
        let highest = |name: &str| {
            let values = phases.iter().filter_map(|phase| phase.metric(name));
            values.reduce(f64::max).unwrap_or(f64::INFINITY)
        };
        Self {
            p50: highest(metric::SEND_LAG_P50),
            p99: highest(metric::SEND_LAG_P99),
            max: highest(metric::SEND_LAG_MAX),
            mean: highest(metric::SEND_LAG_MEAN),
        }
    }
}

/// How a load generator has affected the measurements.
#[derive(Clone, Copy, Debug)]
pub struct GeneratorEffect {
    pub reason: Uncertainty,
    lag: SendLag,
    /// The total length of the phases, in seconds.
    length: f64,
    /// The shortest service time in seconds. No delay explains a latency below it.
    fastest: f64,
    /// Present if `reason` is the wait for credentials.
    credential_waits: Option<CredentialWaits>,
    /// The count of dropped requests is only a lower bound.
    pub(crate) has_uncounted_drops: bool,
}

impl GeneratorEffect {
    /// Returns `None` if the load generator was on schedule in all measured phases.
    pub fn of(report: &Report) -> Option<Self> {
        Self::in_phases(report, &Vec::from_iter(measured::phases(&report.phases)))
    }

    /// The effect on the objects of a benchmark, which depend on no load. Its bulk operations record the pauses of the process.
    pub(crate) fn on_objects(report: &Report) -> Option<Self> {
        let bulks = measured::phases(&report.phases).filter(|phase| phase.is_bulk());
        Self::from_phases(&Vec::from_iter(bulks))
    }

    /// Whether a pause of the process may have raised a latency of the objects of these bulk operations above a limit.
    /// All values are in seconds.
    pub fn pause_explains(pause: f64, bulks: &[&Phase], latency: f64, limit: f64) -> bool {
        // A benchmark without bulk operations may time the objects of another program.
        let mut lag = SendLag::of(bulks);
        lag.max = match lag.max.is_finite() {
            true => lag.max.max(pause),
            false => pause,
        };
        let latencies = Latencies {
            times: &Histogram::default(),
            service_times: None,
            requests: 1.0,
        };
        Self::from_lag(lag, bulks).is_some_and(|effect| {
            let (estimate, statistic) = (Estimate::exact(latency), LatencyStatistic::Mean);
            effect.bound_latency(estimate, latencies, statistic).lower <= limit
        })
    }

    /// Returns `None` if the load generator was on schedule in these phases of the report.
    pub fn in_phases(report: &Report, phases: &[&Phase]) -> Option<Self> {
        let lag = SendLag::of(phases);
        let is_saturated = report.load_generator_status() == Some(LoadGeneratorStatus::Saturated)
            && !report.is_server_behind();
        let has_uncounted_drops = is_degraded_by(report, Check::UncountedDrops);
        let reason = if GeneratorState::of(report) == Some(GeneratorState::Failed) {
            Uncertainty::GeneratorFailed
        } else if is_saturated && !(lag.max.is_finite() && was_only_late(report, phases)) {
            Uncertainty::UndeliveredLoad
        } else if lacked_streams(report, phases) {
            Uncertainty::StreamWait
        } else if is_saturated || has_uncounted_drops {
            cause_of_delay(lag, phases)
        } else {
            return Self::from_lag(lag, phases);
        };
        Some(Self {
            has_uncounted_drops,
            ..Self::new(reason, lag, phases)
        })
    }

    /// The effect that the metrics of these phases show, whatever the self-check has found.
    pub(crate) fn from_phases(phases: &[&Phase]) -> Option<Self> {
        Self::from_lag(SendLag::of(phases), phases)
    }

    fn from_lag(lag: SendLag, phases: &[&Phase]) -> Option<Self> {
        let reason = cause_of_delay(lag, phases);
        let is_late = (MIN_LAG.as_secs_f64()..f64::INFINITY).contains(&lag.max);
        (is_late || reason == Uncertainty::CredentialWait).then(|| Self::new(reason, lag, phases))
    }

    fn new(reason: Uncertainty, lag: SendLag, phases: &[&Phase]) -> Self {
        let service_times = phases.iter().map(|phase| &phase.overall.service_time);
        let fastest_ns = service_times
            .filter(|times| times.count > 0)
            .map(|times| times.min_ns)
            .min();
        Self {
            reason,
            lag,
            length: phases
                .iter()
                .map(|phase| phase.length_ns as f64 / 1e9)
                .sum(),
            fastest: fastest_ns.unwrap_or(0) as f64 / 1e9,
            credential_waits: CredentialWaits::of(phases)
                .filter(|_| reason == Uncertainty::CredentialWait),
            has_uncounted_drops: false,
        }
    }

    /// Why no threshold that depends on the load can pass: an unknown part of the planned load was not sent.
    pub(crate) fn incomplete_load_reason(&self) -> Option<Uncertainty> {
        if self.is_load_delivered() {
            self.has_uncounted_drops
                .then_some(Uncertainty::UncountedDrops)
        } else {
            Some(self.reason)
        }
    }

    pub fn is_load_delivered(&self) -> bool {
        matches!(
            self.reason,
            Uncertainty::SendLag { .. } | Uncertainty::StreamWait | Uncertainty::CredentialWait
        )
    }

    fn is_only_late(&self) -> bool {
        matches!(self.reason, Uncertainty::SendLag { .. })
    }

    /// Whether the load generator may have caused timeouts. `wait` is the longest time in seconds for which a request has
    /// waited until its timeout, if that is known.
    pub(crate) fn explains_timeouts(&self, wait: Option<f64>) -> bool {
        self.may_have_lost(wait.unwrap_or(self.length) * MIN_TIMEOUT_RATIO)
    }

    /// Whether the load generator may have prevented this fraction of the scheduled requests from being sent.
    pub(crate) fn explains_unsent(&self, ratio: f64) -> bool {
        self.may_have_lost(self.length * ratio)
    }

    fn may_have_lost(&self, seconds: f64) -> bool {
        !self.is_load_delivered() || DELAYS_PER_REQUEST * self.lag.max >= seconds
    }

    /// Lowers the lower bound of a latency by the part that the load generator may have caused.
    pub fn bound_latency(
        &self,
        estimate: Estimate,
        latencies: Latencies<'_>,
        statistic: LatencyStatistic,
    ) -> Estimate {
        // Lag can delay the send of each request in a sample, and the reading of the last response.
        let delays = DELAYS_PER_REQUEST - 1.0 + latencies.requests;
        let lag = self.lag;
        // Each candidate is a valid lower bound, so the highest applies.
        let mut lower_bounds = vec![self.fastest];
        // Subtracting the lag is valid only if lag is the only problem: it does not show other waits inside the load
        // generator.
        let delivered = self.is_only_late().then_some(latencies.times);
        lower_bounds.extend(delivered.map(|_| estimate.value - delays * lag.max));
        lower_bounds.extend(self.credential_waits.map(|waits| {
            waits.subtract_from(estimate.value, latencies, statistic) - delays * lag.max
        }));
        match (latencies.service_times.or(delivered), statistic) {
            (None, _) => {}
            (Some(times), LatencyStatistic::Mean) => {
                lower_bounds.push(times.mean_ns / 1e9 - delays * lag.mean);
            }
            // At most the fraction `late` of the requests was delayed by more than `lag`. For example, the true p50 of
            // single requests is at least the measured p49, minus the delays at the p99 of the lag.
            (Some(times), LatencyStatistic::Quantile(q)) => {
                for (late, lag) in [(0.0, lag.max), (0.01, lag.p99), (0.5, lag.p50)] {
                    let level = q - late * latencies.requests;
                    let latency = quantile_seconds(times, level).filter(|_| level >= 0.0);
                    lower_bounds.extend(latency.map(|latency| latency - delays * lag));
                }
            }
        }
        let (lower, value) = (lower_bounds.into_iter().fold(0.0, f64::max), estimate.value);
        estimate.widen(lower, value, self.reason)
    }

    /// Whether a window of this length may have been empty, because the load generator was paused for all of it.
    pub(crate) fn was_paused_for(&self, window: Duration) -> bool {
        self.lag.max >= window.as_secs_f64()
    }

    /// Raises the upper bound of a rate, or of a count in a fixed time, by the time that the load generator has lost.
    pub fn bound_rate(&self, estimate: Estimate) -> Estimate {
        let waited = self.credential_waits.map(|waits| waits.lost_time());
        let lost = DELAYS_PER_REQUEST * self.lag.max + waited.unwrap_or(0.0);
        let (value, remaining) = (estimate.value, 1.0 - lost / self.length);
        let upper = if (self.is_only_late() || waited.is_some()) && remaining > 0.0 {
            value / remaining
        } else {
            f64::INFINITY
        };
        estimate.widen(value, upper, self.reason)
    }
}

fn cause_of_delay(lag: SendLag, phases: &[&Phase]) -> Uncertainty {
    match CredentialWaits::of(phases) {
        Some(_) => Uncertainty::CredentialWait,
        None => Uncertainty::SendLag { seconds: lag.max },
    }
}

/// Whether the clients of a closed loop waited for HTTP/2 streams. In an open loop, only a slow server or an undelivered
/// load causes such waits.
fn lacked_streams(report: &Report, phases: &[&Phase]) -> bool {
    is_degraded_by(report, Check::StreamWait)
        && phases.iter().any(|phase| {
            phase.has_unlimited_rate() && phase.metric(metric::STREAM_WAIT_P99) > Some(0.0)
        })
}

fn is_degraded_by(report: &Report, check: Check) -> bool {
    report
        .facts
        .has_self_check(check, LoadGeneratorStatus::Degraded)
}

/// Whether a saturated load generator has still sent the planned load.
fn was_only_late(report: &Report, phases: &[&Phase]) -> bool {
    let mut saturating = report.facts.checks_with(LoadGeneratorStatus::Saturated);
    let has_other_bottleneck = saturating.any(|result| match result.check() {
        Some(Check::SendLag | Check::NoSuccess) => false,
        // A closed loop has no schedule: its load is what the load generator's CPU allows.
        Some(Check::ShardCpu) => report.facts.has(ConditionKind::ClosedLoop),
        _ => true,
    });
    let has_kept_up = |phase: &&Phase| {
        let median_lag = phase.metric(metric::SEND_LAG_P50).unwrap_or(0.0);
        phase.counter(counter::SCHEDULED) == 0
            || median_lag <= phase.length_ns as f64 / 1e9 * MAX_MEDIAN_LAG_RATIO
    };
    !has_other_bottleneck
        && never_sent_ratio(report, &[&report.overall]) == 0.0
        && phases.iter().all(has_kept_up)
}
