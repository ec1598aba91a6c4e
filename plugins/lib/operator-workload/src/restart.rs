//! Measures how the objects recover from the restart that the key `restartAt` plans. The host kills and starts the program.

use kperf_sdk::benchmark::prelude::*;

use crate::{
    names::metric,
    object::{Object, Outcome, Write},
    population::Population,
    schedule::{Length, Pace, Plan},
};

/// A backlog has recovered once it is at most this factor above its earlier mean, rounded up.
const RECOVERED_FACTOR: f64 = 1.1;

/// The time that one write has spent in the backlog.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteSpan {
    sent_ns: u64,
    end_ns: u64,
    ending: Ending,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Ready,
    /// The write has reached another goal, or has failed.
    Other,
    /// The measurement stopped waiting, so the controller still has this work.
    Unfinished,
}

impl WriteSpan {
    pub(crate) fn new(object: &Object, outcome: &Outcome) -> Self {
        let (end_ns, ending) = match outcome {
            Outcome::Reached(end) if object.write() == Write::Create => (end.at_ns, Ending::Ready),
            Outcome::Reached(end) => (end.at_ns, Ending::Other),
            Outcome::TimedOut | Outcome::Abandoned => (run::now_ns(), Ending::Unfinished),
            _ => (run::now_ns(), Ending::Other),
        };
        Self {
            sent_ns: object.sent_ns,
            end_ns: end_ns.max(object.sent_ns),
            ending,
        }
    }
}

/// Rejects a restart after the last arrival, and a threshold on a restart that the run lacks.
pub(crate) fn check(plan: &Plan, thresholds: &[String]) -> Result<(), Failure> {
    workload::check_restart(match (plan.length, &plan.pace) {
        (Length::Nanos(ns), _) => Some(ns as f64 / 1e9),
        (Length::Count(count), Pace::Constant(rate)) => Some(count as f64 / rate),
        (Length::Count(_), _) => None,
    })?;
    for name in [metric::RESTART_TO_SERVED, metric::RESTART_TO_RECOVERED] {
        let has_threshold = thresholds.iter().any(|text| thresholds::is_on(text, name));
        if has_threshold && run::planned_restart().is_none() {
            let message = format!("`{name}` needs a started program with `restartAt`");
            return Err(Failure::invalid_config("thresholds", message));
        }
    }
    Ok(())
}

/// Reports nothing unless the program has been killed. `arrivals_ns` is the period of the measured arrivals.
///
/// If the backlog has recovered, returns the longest part of that period without the outage, in seconds.
pub(crate) fn report(
    population: &Population<'_>,
    arrivals_ns: Option<(u64, u64)>,
) -> Option<(f64, f64)> {
    let (killed_ns, arrivals_ns) = (run::planned_restart()?.killed_ns?, arrivals_ns?);
    let ended = population
        .results
        .iter()
        .flat_map(|results| results.write_spans.iter().flatten());
    let pending = population
        .objects
        .values()
        .filter(|object| object.is_pending());
    let pending = pending.map(|object| WriteSpan::new(object, &Outcome::Abandoned));
    let spans = Vec::from_iter(ended.copied().chain(pending));
    let (recovery, now_ns) = (
        Recovery::from_spans(&spans, arrivals_ns.0, killed_ns),
        run::now_ns(),
    );
    // Any backlog shrinks once the arrivals have ended. It would have needed at least as long with them.
    for (name, at_ns, deadline_ns) in [
        (metric::RESTART_TO_SERVED, recovery.served_ns, now_ns),
        (
            metric::RESTART_TO_RECOVERED,
            recovery.recovered_ns,
            arrivals_ns.1,
        ),
    ] {
        let is_lower_bound = at_ns.is_none_or(|at_ns| at_ns > deadline_ns);
        let labels = Vec::from_iter(is_lower_bound.then(|| workload::label("bound", "at-least")));
        let seconds = at_ns.unwrap_or(now_ns).saturating_sub(killed_ns) as f64 / 1e9;
        run::report_metric(name, seconds, "seconds", &labels);
    }
    let (start_ns, end_ns) = steady_period(arrivals_ns, killed_ns, recovery.recovered_ns?)?;
    Some((start_ns as f64 / 1e9, end_ns as f64 / 1e9))
}

/// Returns the arrivals before the kill or those after the recovery, whichever last longer. Returns `None` if the backlog
/// has recovered only after the arrivals.
fn steady_period(
    (start_ns, end_ns): (u64, u64),
    killed_ns: u64,
    recovered_ns: u64,
) -> Option<(u64, u64)> {
    let after_ns = end_ns.checked_sub(recovered_ns)?;
    Some(match killed_ns.saturating_sub(start_ns) > after_ns {
        true => (start_ns, killed_ns),
        false => (recovered_ns, end_ns),
    })
}

#[derive(Debug, PartialEq, Eq)]
struct Recovery {
    /// The earliest time at which any object created after the kill was ready.
    served_ns: Option<u64>,
    /// The first time since then at which the backlog was back at its level before the kill.
    recovered_ns: Option<u64>,
}

impl Recovery {
    fn from_spans(spans: &[WriteSpan], start_ns: u64, killed_ns: u64) -> Self {
        let served = spans
            .iter()
            .filter(|span| span.ending == Ending::Ready && span.sent_ns >= killed_ns);
        let served_ns = served.map(|span| span.end_ns).min();
        // The first half lets the backlog settle.
        let level = mean_backlog(spans, start_ns.midpoint(killed_ns), killed_ns);
        let limit = (level * RECOVERED_FACTOR).ceil() as usize;
        let mut sent_ns = Vec::from_iter(spans.iter().map(|span| span.sent_ns));
        // A timeout after the kill is no progress of the controller.
        let ended = spans
            .iter()
            .filter(|span| span.ending != Ending::Unfinished || span.end_ns < killed_ns);
        let mut ends_ns = Vec::from_iter(ended.map(|span| span.end_ns));
        sent_ns.sort_unstable();
        ends_ns.sort_unstable();
        let recovered = (1..).zip(ends_ns).find(|&(ended, at_ns)| {
            let sent = sent_ns.partition_point(|sent_ns| *sent_ns <= at_ns);
            served_ns.is_some_and(|served_ns| at_ns >= served_ns) && sent <= ended + limit
        });
        Self {
            served_ns,
            recovered_ns: recovered.map(|(_, at_ns)| at_ns),
        }
    }
}

fn mean_backlog(spans: &[WriteSpan], start_ns: u64, end_ns: u64) -> f64 {
    let overlap = |span: &WriteSpan| {
        span.end_ns
            .min(end_ns)
            .saturating_sub(span.sent_ns.max(start_ns)) as f64
    };
    spans.iter().map(overlap).sum::<f64>() / end_ns.saturating_sub(start_ns).max(1) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An object arrives every 100 ms for 10 s. One worker needs 10 ms for each, is killed at 2 s, and is back at 3 s. It then needs
    /// `service_ms`. Each object is ready `delay_ms` later, and times out after `timeout_ms`.
    fn recovery_ms(service_ms: u64, delay_ms: u64, timeout_ms: u64) -> [Option<u64>; 2] {
        let mut free_ms = 0;
        let spans = (0..100).map(|index| {
            let sent_ms = index * 100;
            free_ms = match sent_ms {
                ..2000 => sent_ms + 10,
                _ => free_ms.max(sent_ms).max(3000) + service_ms,
            };
            let (ready_ms, deadline_ms) = (free_ms + delay_ms, sent_ms + timeout_ms);
            WriteSpan {
                sent_ns: sent_ms,
                end_ns: ready_ms.min(deadline_ms),
                ending: if ready_ms <= deadline_ms {
                    Ending::Ready
                } else {
                    Ending::Unfinished
                },
            }
        });
        let recovery = Recovery::from_spans(&Vec::from_iter(spans), 0, 2000);
        [recovery.served_ns, recovery.recovered_ns]
    }

    #[test]
    fn steady_period_excludes_the_outage() {
        assert_eq!(steady_period((10, 100), 20, 30), Some((30, 100)));
        assert_eq!(steady_period((10, 100), 60, 70), Some((10, 60)));
        assert_eq!(steady_period((10, 100), 60, 110), None);
    }

    #[test]
    fn backlog_recovers_only_if_the_controller_catches_up() {
        for (name, (service_ms, delay_ms, timeout_ms), expected) in [
            ("fast", (10, 0, 60_000), [Some(3010), Some(3110)]),
            ("twice the rate", (50, 0, 60_000), [Some(3050), Some(3950)]),
            (
                "standing backlog",
                (10, 500, 60_000),
                [Some(3510), Some(3610)],
            ),
            (
                "only after the arrivals",
                (200, 0, 60_000),
                [Some(3200), Some(18_800)],
            ),
            ("emptied by timeouts", (200, 0, 2000), [Some(3200), None]),
            ("never served", (200, 0, 500), [None, None]),
        ] {
            assert_eq!(
                recovery_ms(service_ms, delay_ms, timeout_ms),
                expected,
                "{name}"
            );
        }
    }
}
