//! Estimates what intervals did not store: the [`LoadState`], the sending time and the successful iterations.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::phase_result::{Interval, LoadState, counter};
use kperf_report::{self as report, Phase, Report};
use run_result::workflow::Workflow;

use crate::{
    interval_state,
    iteration_counters::{IterationCounter, is_step_of},
    names::metric,
    threshold::{planned_length, restore_intervals},
};

pub(crate) fn migrate(report: &mut Report) {
    // The state depends on the successful iterations.
    add_successful_iterations(report);
    let has_state =
        |stored: &report::Interval| interval_state::from_counts(&stored.counters).is_some();
    if !report.intervals.iter().all(has_state) {
        mark_bulks_without_intervals(report);
        add_states(report);
    }
}

/// Bulks had no intervals. A bulk that shares the name of a load must not seem to have those of the load.
fn mark_bulks_without_intervals(report: &mut Report) {
    for bulk in report.phases.iter_mut().filter(|phase| phase.is_bulk()) {
        if (report.intervals.iter()).any(|stored| stored.phase == bulk.name) {
            let name = interval_state::WITHOUT_INTERVALS.to_owned();
            bulk.counters.insert(name, 1);
        }
    }
}

/// Counts a success of a workflow's last step as a successful iteration, once the fastest iteration could have ended.
fn add_successful_iterations(report: &mut Report) {
    for phase in &report.phases {
        for workflow in Workflow::from_metrics(&phase.metrics) {
            let successes = IterationCounter::succeeded(&workflow.name);
            if workflow.succeeded == 0 || successes.in_phase(report, &phase.name) > 0 {
                continue;
            }
            let mut steps = phase.series.iter();
            let Some(last_step) =
                steps.rfind(|step| step.sent > 0 && is_step_of(&step.name, &workflow.name))
            else {
                continue;
            };
            // The latency is that of the whole run, and another phase may have a faster workflow with the same name.
            let min_ns = workflow.latency(report).map_or(0, |latency| latency.min_ns);
            let steps = (report.intervals.iter_mut())
                .filter(|stored| stored.phase == phase.name && elapsed_ns(stored, phase) >= min_ns)
                .flat_map(|stored| &mut stored.series)
                .filter(|step| step.name == last_step.name && step.succeeded > 0);
            for step in steps {
                let count = step.succeeded;
                successes.store(step, count);
            }
        }
    }
}

/// The time from the start of a phase to the end of one of its intervals.
fn elapsed_ns(stored: &report::Interval, phase: &Phase) -> u64 {
    let start_us = stored.start_unix_us.saturating_sub(phase.start_unix_us);
    (start_us.saturating_mul(1_000)).saturating_add(stored.length_ns)
}

fn add_states(report: &mut Report) {
    let tolerance = planned_length(report).unwrap_or_default() / 10;
    // Keyed by name, and by occurrence for phases with the same name. The values are indices, and their intervals.
    let mut phases: BTreeMap<(String, usize), (Vec<usize>, Vec<Interval>)> = BTreeMap::new();
    let restored = report.intervals.iter().zip(restore_intervals(report));
    for (index, (stored, mut interval)) in restored.enumerate() {
        if interval.state.is_some() {
            continue;
        }
        interval.sending = estimate_sending(stored, report).map(|time| time.min(interval.length));
        let started = report.phases.iter().filter(|phase| {
            phase.name == stored.phase && phase.start_unix_us <= stored.start_unix_us
        });
        let key = (stored.phase.clone(), started.count().max(1));
        let (indices, intervals) = phases.entry(key).or_default();
        indices.push(index);
        intervals.push(interval);
    }
    for (indices, mut intervals) in phases.into_values() {
        estimate_states(&mut intervals, tolerance);
        for (index, interval) in indices.into_iter().zip(&intervals) {
            let counters = &mut report.intervals[index].counters;
            counters.extend(interval_state::from_interval(interval));
        }
    }
}

/// Derives [`Interval::sending`] from the arrival period of the phase.
fn estimate_sending(stored: &report::Interval, report: &Report) -> Option<Duration> {
    let phase = report
        .phases
        .iter()
        .rfind(|phase| phase.name == stored.phase && phase.start_unix_us <= stored.start_unix_us)?;
    let period = Duration::try_from_secs_f64(phase.metric(metric::ARRIVAL_PERIOD)?).ok()?;
    let rate: f64 = phase.setting("rate")?.parse().ok()?;
    let end = if rate == 0.0 {
        // The period of a closed loop is an estimate that includes a part of the drain period.
        let duration = Duration::from_nanos(phase.setting("duration_ns")?.parse().ok()?);
        (duration <= period).then_some(duration)?
    } else if phase.setting("stages").is_none() && phase.setting("arrivals") != Some("poisson") {
        // The period of a uniform schedule includes the gap after its last arrival.
        period.saturating_sub(Duration::try_from_secs_f64(rate.recip()).ok()?)
    } else {
        period
    };
    let start = Duration::from_micros(stored.start_unix_us - phase.start_unix_us);
    Some(end.saturating_sub(start))
}

/// Derives the states of a phase's intervals from their counts. Lengths that differ by less than `tolerance` are equal.
pub(crate) fn estimate_states(intervals: &mut [Interval], tolerance: Duration) {
    let initial_clients = intervals.first().map_or(0, |first| first.in_flight);
    let mut state = LoadState {
        is_sending: true,
        ..LoadState::default()
    };
    for index in 0..intervals.len() {
        let interval = &intervals[index];
        // The engine counts the requests in flight when a phase stops sending, but not the last request itself.
        let is_draining = count(interval, counter::IN_FLIGHT_AT_END) > 0
            || (interval.sending)
                .is_some_and(|time| time.saturating_add(tolerance) < interval.length);
        state.is_sending &= !is_draining;
        // A closed loop keeps its clients busy, except for a few that are between two iterations. A change of the requests
        // in flight by more than 5 % plus one therefore shows an open loop.
        state.is_open_loop |= state.is_sending
            && interval.in_flight.abs_diff(initial_clients) > 1 + initial_clients / 20;
        state.backlog = (state.backlog)
            .saturating_add(count(interval, counter::SCHEDULED))
            .saturating_sub(started(interval).saturating_add(count(interval, counter::DROPPED)));
        for workflow in &interval.workflows {
            let is_first = state.first_iterations.entry(workflow.name.clone());
            is_first.or_insert(true);
        }
        let next = intervals.get(index + 1);
        // This state is taken before the successes below, so the interval in which a first iteration ends still counts
        // as a part of that iteration.
        let current = LoadState {
            backlog: match state.backlog {
                // A single arrival may have been due just as the interval ended, so the next interval decides between a
                // backlog of 0 and 1.
                0 | 1 => next
                    .is_some_and(|next| shows_backlog(interval, next))
                    .into(),
                backlog => backlog,
            },
            ..state.clone()
        };
        for workflow in &interval.workflows {
            if workflow.succeeded > 0 {
                state.first_iterations.insert(workflow.name.clone(), false);
            }
        }
        intervals[index].state = Some(current);
    }
}

/// The engine counted an arrival only once a client was free, so a backlog may first appear in the next interval.
fn shows_backlog(interval: &Interval, next: &Interval) -> bool {
    let had_free_client = interval.in_flight < next.in_flight.max(1);
    !had_free_client && count(next, counter::SCHEDULED).saturating_sub(started(next)) > 1
}

fn started(interval: &Interval) -> u64 {
    count(interval, counter::SENT).saturating_sub(count(interval, counter::FOLLOW_UP_STEPS))
}

fn count(interval: &Interval, name: &str) -> u64 {
    interval.counters.get(name).copied().unwrap_or(0)
}
