//! Computes the rates of loads. Each rate divides a count by the period in which its events occurred.

pub mod measured;

use kperf_report::{Phase, Report, Series};

use crate::names::metric;

/// Setting of a phase that is one of the concurrent `loads` of a profile.
pub const CONCURRENT: &str = "concurrent";

/// Rates are shown separately if the lower is below this fraction of the higher.
const MIN_EQUAL_RATIO: f64 = 0.95;

/// All rates are per second.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Rates {
    /// Scheduled requests; `None` unless clearly fewer were sent.
    pub offered: Option<f64>,
    pub sent: f64,
    /// Successful requests.
    pub throughput: f64,
    pub received_bytes: f64,
}

impl Rates {
    /// The rates of requests that were sent and completed within one period.
    pub fn from_series(requests: &Series, length_ns: u64) -> Self {
        Self {
            offered: None,
            sent: per_second(requests.sent, length_ns),
            throughput: per_second(requests.succeeded, length_ns),
            received_bytes: per_second(requests.received_bytes, length_ns),
        }
    }

    pub fn from_phases(phases: &[&Phase]) -> Self {
        let sent = rate(phases, |phase| phase.overall.sent, sending_ns);
        let offered = match phases {
            [phase] => offered_rate(phase),
            _ => None,
        };
        Self {
            offered: offered.filter(|offered| sent < offered * MIN_EQUAL_RATIO),
            sent,
            throughput: rate(phases, |phase| phase.overall.succeeded, completion_ns),
            received_bytes: rate(phases, |phase| phase.overall.received_bytes, receiving_ns),
        }
    }

    pub fn from_report(report: &Report) -> Self {
        if report.phases.is_empty() {
            return Self::from_series(&report.overall, report.length_ns);
        }
        Self::from_phases(&Vec::from_iter(measured::phases(&report.phases)))
    }

    /// The rates that clearly exceed the throughput, such as `200 req/s offered, 100 req/s sent`.
    pub fn describe_demand(&self, format: impl Fn(f64) -> String) -> Option<String> {
        let sent = Some(self.sent).filter(|sent| self.throughput < sent * MIN_EQUAL_RATIO);
        Some(match (self.offered.map(&format), sent.map(&format)) {
            (Some(offered), Some(sent)) => format!("{offered} offered, {sent} sent"),
            (offered, sent) => format!("{} offered", offered.or(sent)?),
        })
    }

    /// The throughput, after any rates that clearly exceed it.
    pub fn describe(&self, format: impl Fn(f64) -> String) -> String {
        match self.describe_demand(&format) {
            Some(demand) => format!("{demand}, {} succeeded", format(self.throughput)),
            None => format(self.throughput),
        }
    }
}

/// Returns 0 if the length is zero.
pub fn per_second(count: u64, length_ns: u64) -> f64 {
    if length_ns == 0 {
        0.0
    } else {
        count as f64 / (length_ns as f64 / 1e9)
    }
}

/// Divides the total count by the time that the periods cover. The time of concurrent phases counts once.
pub fn rate(
    phases: &[&Phase],
    count: impl Fn(&Phase) -> u64,
    period_ns: impl Fn(&Phase) -> u64,
) -> f64 {
    let total = phases
        .iter()
        .map(|phase| count(phase))
        .fold(0, u64::saturating_add);
    per_second(total, covered_ns(phases, period_ns))
}

/// Returns whether the phase is one of the concurrent `loads` of a profile.
pub fn is_concurrent(phase: &Phase) -> bool {
    phase.setting(CONCURRENT).is_some()
}

/// The total length of phases. The time of a profile's concurrent loads counts once.
pub fn total_length_ns<'a>(phases: impl IntoIterator<Item = &'a Phase>) -> u64 {
    total_ns(phases, |phase| phase.length_ns)
}

/// The time that the waits for the last responses add to [`total_length_ns`].
pub fn total_drain_ns(phases: &[Phase]) -> u64 {
    total_ns(phases, receiving_ns).saturating_sub(total_length_ns(phases))
}

fn total_ns<'a>(phases: impl IntoIterator<Item = &'a Phase>, period_ns: fn(&Phase) -> u64) -> u64 {
    let (concurrent, sequential): (Vec<&Phase>, Vec<&Phase>) =
        phases.into_iter().partition(|phase| is_concurrent(phase));
    let concurrent_ns = covered_ns(&concurrent, period_ns);
    sequential
        .into_iter()
        .map(period_ns)
        .fold(concurrent_ns, u64::saturating_add)
}

/// Sums the periods of phases, and counts an overlap once.
fn covered_ns(phases: &[&Phase], period_ns: impl Fn(&Phase) -> u64) -> u64 {
    let mut phases = phases.to_vec();
    phases.sort_by_key(|phase| phase.start_unix_us);
    let (mut covered_ns, mut covered_until_ns) = (0_u64, 0_u64);
    for phase in phases {
        let (start_ns, length_ns) = (phase.start_unix_us.saturating_mul(1000), period_ns(phase));
        let overlap_ns = if has_gaps(phase) && !is_concurrent(phase) {
            0
        } else {
            covered_until_ns.saturating_sub(start_ns)
        };
        covered_ns = covered_ns.saturating_add(length_ns.saturating_sub(overlap_ns));
        covered_until_ns = covered_until_ns.max(start_ns.saturating_add(length_ns));
    }
    covered_ns
}

pub fn arrival_ns(phase: &Phase) -> u64 {
    period_ns(phase, metric::ARRIVAL_PERIOD)
}

pub fn completion_ns(phase: &Phase) -> u64 {
    period_ns(phase, metric::COMPLETION_PERIOD)
}

/// Only the watches of an open loop outlast its completion period. They must not lower its rate below the target.
fn sending_ns(phase: &Phase) -> u64 {
    phase.length_ns.min(completion_ns(phase))
}

pub fn receiving_ns(phase: &Phase) -> u64 {
    phase.length_ns.max(completion_ns(phase))
}

/// The length is the default, because the phase of a threshold's window has no periods.
fn period_ns(phase: &Phase, metric: &str) -> u64 {
    phase
        .metric(metric)
        .map_or(phase.length_ns, |seconds| (seconds * 1e9).round() as u64)
}

/// True for a phase that was merged from runs at different times. Its length excludes the time between the runs.
fn has_gaps(phase: &Phase) -> bool {
    let Some((skew, longest)) = phase
        .metric(metric::START_SKEW)
        .zip(phase.metric(metric::LONGEST_RUNNER))
    else {
        return false;
    };
    let starts_after_another_ended = skew > longest;
    // Concurrent runs last no longer than the latest start plus the longest run.
    let exceeds_concurrent_length = phase.length_ns as f64 / 1e9 * MIN_EQUAL_RATIO > skew + longest;
    starts_after_another_ended || exceeds_concurrent_length
}

/// Returns true if the rate and the total of a phase count workflows.
pub fn has_workflows(phase: &Phase) -> bool {
    let mut metrics = phase.metrics.iter();
    metrics.any(|metric| metric.name == metric::WORKFLOW_STARTED)
}

/// `None` for a closed loop, and for workflows, whose later requests have no schedule.
fn offered_rate(phase: &Phase) -> Option<f64> {
    let target = phase.setting("rate").filter(|rate| *rate != "0")?;
    // The counter alone does not indicate a workflow, because the requests that reopen a watch are follow-up steps too.
    if phase.is_bulk() || (has_workflows(phase) && phase.counter("follow_up_steps") > 0) {
        return None;
    }
    // A load without a duration lasts until its backlog is sent, so only its setting shows the rate of its schedule.
    if phase.setting("duration_ns").is_none() && !has_gaps(phase) {
        return target.parse().ok();
    }
    Some(per_second(phase.counter("intended"), arrival_ns(phase)))
}

#[cfg(test)]
mod tests {
    use kperf_report::Metric;

    use super::*;

    /// Sends 300 requests in 3 s, which complete in 6 s.
    fn overloaded(start_seconds: u64) -> Phase {
        Phase {
            start_unix_us: start_seconds * 1_000_000,
            length_ns: 3_000_000_000,
            overall: Series {
                sent: 300,
                succeeded: 300,
                ..Series::default()
            },
            metrics: vec![Metric::new(metric::COMPLETION_PERIOD, 6.0, "seconds")],
            ..Phase::default()
        }
    }

    #[test]
    fn load_with_a_reopened_watch_has_an_offered_rate() {
        let mut phase = overloaded(0);
        phase.settings.insert("rate".to_owned(), "200".to_owned());
        phase.counters = kperf_report::counts([("follow_up_steps", 1)]);
        assert_eq!(Rates::from_phases(&[&phase]).offered, Some(200.0));

        let started = Metric::new(metric::WORKFLOW_STARTED, 299.0, "count");
        phase.metrics.push(started);
        assert_eq!(Rates::from_phases(&[&phase]).offered, None);
    }

    #[test]
    fn drain_during_a_concurrent_load_adds_no_time() {
        let mut phases = [overloaded(0), overloaded(0)];
        phases[1].length_ns = 8_000_000_000;
        assert_eq!(total_drain_ns(&phases), 3_000_000_000);
        for phase in &mut phases {
            phase
                .settings
                .insert(CONCURRENT.to_owned(), "true".to_owned());
        }
        assert_eq!(total_drain_ns(&phases), 0);
    }

    #[test]
    fn rates_add_up_only_for_concurrent_phases() {
        for (start, expected) in [
            (0, "200 offered, 100 succeeded"),
            (60, "100 offered, 50 succeeded"),
        ] {
            let rates = Rates::from_phases(&[&overloaded(start), &overloaded(0)]);
            assert_eq!(rates.describe(|rate| rate.to_string()), expected);
        }
    }
}
