//! Accounts for every object of a class, and reports the class's metrics.
//!
//! A class is a group of objects with the same manifest. A write is the create, the update or the delete of an object, and
//! its goal is the state that the controller should then bring about: ready, reconciled or gone.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;
use workload::label;

use crate::{
    class::Class,
    gauge::Gauge,
    latencies::Latencies,
    latency_trend::added_delay_seconds,
    mode::Mode,
    names::{code, metric},
    object::{Object, Outcome, Write},
    object_results::ObjectResults,
    problems::Problems,
    restart::WriteSpan,
};

const COUNTERS: [&str; 2] = [
    metric::OBJECTS_FAILED.as_str(),
    metric::OBJECTS_UNFINISHED.as_str(),
];

/// The measured writes of one kind.
#[derive(Default)]
pub(crate) struct WriteCounts {
    /// The objects that should get this write.
    pub(crate) planned: u64,
    pub(crate) sent: u64,
    pub(crate) reached: u64,
    /// The objects that their TTL has deleted instead. They are no longer in `planned` and `sent`.
    pub(crate) expired: u64,
    /// The part of `reached` without a latency.
    untimed: u64,
    /// The part of `untimed` that was discovered only after the timeout.
    unobserved: u64,
    unfinished: u64,
    pub(crate) first_sent_ns: Option<u64>,
    pub(crate) last_sent_ns: u64,
    last_reached_ns: Option<u64>,
    /// In a search, the times of each object's request and of its goal.
    times_ns: Vec<(u64, u64)>,
    /// The same times of the unmeasured writes.
    unmeasured_times_ns: Vec<(u64, u64)>,
}

/// The objects of one class that reached the goal of one write in the step of a search, including those of a flow's warm-up.
#[derive(Clone, Debug)]
pub struct Completions {
    /// The objects whose write should be measured.
    pub planned: u64,
    /// The times of each object's request and of its goal.
    pub times_ns: Vec<(u64, u64)>,
}

pub(crate) struct ClassResults<'a> {
    pub(crate) class: &'a Class,
    pub(crate) labels: Vec<Label>,
    pub(crate) latencies: Latencies,
    pub(crate) objects: ObjectResults,
    pub(crate) problems: Problems,
    /// Has the writes that the class's objects get.
    pub(crate) writes: BTreeMap<Write, WriteCounts>,
    /// The objects that wait for the controller, including unmeasured objects.
    pub(crate) backlog: Gauge,
    pub(crate) existing: Gauge,
    /// An object counts at most once in each counter.
    counters: BTreeMap<&'static str, u64>,
    /// Each pair is the ID of an object that has not ended, and a counter that includes the object.
    counted: BTreeSet<(u64, &'static str)>,
    /// The objects that are in any counter.
    pub(crate) incomplete: u64,
    /// The writes that were not measured, and did not reach their goal.
    pub(crate) unmeasured_problems: u64,
    /// True if any write has timed out, whether measured or not.
    pub(crate) has_timeouts: bool,
    keeps_times: bool,
    /// The writes that have ended, including unmeasured writes. `None` in a run without a restart.
    pub(crate) write_spans: Option<Vec<WriteSpan>>,
}

impl<'a> ClassResults<'a> {
    pub(crate) fn start(
        class: &'a Class,
        part: Option<&str>,
        ready_name: &str,
        last_write: Write,
    ) -> Result<Self, Failure> {
        let has_write = |write: &Write| {
            *write <= last_write && (*write != Write::Update || class.update.is_some())
        };
        let writes = Vec::from_iter(Write::ALL.into_iter().filter(has_write));
        let labels = class.labels(part);
        Ok(Self {
            class,
            latencies: Latencies::start(class, &labels, ready_name, &writes)?,
            objects: ObjectResults::new(labels.clone()),
            labels,
            problems: Problems::default(),
            writes: writes
                .into_iter()
                .map(|write| (write, WriteCounts::default()))
                .collect(),
            backlog: Gauge::default(),
            existing: Gauge::default(),
            counters: BTreeMap::new(),
            counted: BTreeSet::new(),
            incomplete: 0,
            unmeasured_problems: 0,
            has_timeouts: false,
            keeps_times: part.is_some(),
            write_spans: run::planned_restart().map(|_| Vec::new()),
        })
    }

    pub(crate) fn planned(&self, write: Write) -> u64 {
        self.writes.get(&write).map_or(0, |counts| counts.planned)
    }

    /// Returns the completions of each write that keeps the rate throughout a step.
    pub(crate) fn completions(&self) -> impl Iterator<Item = Completions> {
        let has_deletes = self.class.mode().measures_deletes_of_extension();
        (self.writes.iter())
            .filter(move |(write, counts)| {
                counts.planned > 0 && (**write != Write::Delete || has_deletes)
            })
            .map(|(_, counts)| Completions {
                planned: counts.planned,
                times_ns: [&counts.unmeasured_times_ns[..], &counts.times_ns].concat(),
            })
    }

    /// In a search, returns how many measured objects became ready later than `limit_ns` after their create.
    pub(crate) fn count_ready_after(&self, limit_ns: u64) -> usize {
        let creates = self.writes.get(&Write::Create).into_iter();
        (creates.flat_map(|counts| &counts.times_ns))
            .filter(|(sent_ns, ready_ns)| ready_ns.saturating_sub(*sent_ns) > limit_ns)
            .count()
    }

    /// True if objects have timed out in a write whose goal no object has reached.
    pub(crate) fn has_unreached_goal(&self) -> bool {
        (self.writes.values()).any(|counts| counts.unfinished > 0 && counts.reached == 0)
    }

    pub(crate) fn count(&self, counter: &str) -> u64 {
        self.counters.get(counter).copied().unwrap_or(0)
    }

    pub(crate) fn on_arrival(&mut self, object: &Object) {
        for (write, counts) in &mut self.writes {
            counts.planned += u64::from(object.is_measured(*write));
        }
    }

    pub(crate) fn on_sent(&mut self, id: u64, object: &Object) {
        self.backlog.value += 1;
        self.existing.value += u64::from(object.write() == Write::Create);
        if let Some(counts) = self
            .writes
            .get_mut(&object.write())
            .filter(|_| object.is_measured(object.write()))
        {
            counts.sent += 1;
            counts.first_sent_ns.get_or_insert(object.sent_ns);
            counts.last_sent_ns = counts.last_sent_ns.max(object.sent_ns);
            self.latencies.on_sent(id, object);
        }
    }

    /// Records the end of the object's current write. `next` is its next write, if it has one.
    pub(crate) fn on_outcome(
        &mut self,
        id: u64,
        object: &Object,
        outcome: &Outcome,
        next: Option<Write>,
    ) {
        let (write, was_sent) = (object.write(), object.is_pending());
        let end = match outcome {
            Outcome::Reached(end) => Some(*end),
            _ => None,
        };
        self.backlog.value -= u64::from(was_sent);
        self.has_timeouts |= *outcome == Outcome::TimedOut;
        if was_sent && let Some(spans) = &mut self.write_spans {
            spans.push(WriteSpan::new(object, outcome));
        }
        let is_final = next.is_none() || write == Write::Create && end.is_none();
        self.latencies.on_milestones(id, object, is_final);
        // This write has ended, and the writes between it and `next` are skipped, so each gets its final sample now. The
        // samples of the create are those of its milestones.
        let is_expired = *outcome == Outcome::Expired;
        let is_over = |other: &Write| {
            !is_expired
                && *other >= write.max(Write::Update)
                && next.is_none_or(|next| *other < next)
        };
        for other in Write::ALL
            .into_iter()
            .filter(|other| is_over(other) && object.is_measured(*other))
        {
            self.latencies.on_write_end(
                id,
                (other, object.sent_ns),
                end.filter(|_| other == write),
            );
        }
        match self
            .writes
            .get_mut(&write)
            .filter(|_| object.is_measured(write))
        {
            Some(counts) if is_expired => {
                counts.expired += 1;
                counts.planned -= 1;
                counts.sent -= u64::from(was_sent);
                self.latencies.on_expired(id);
            }
            Some(counts) => {
                counts.unfinished += u64::from(
                    was_sent && matches!(outcome, Outcome::TimedOut | Outcome::Abandoned),
                );
                if let Some(end) = end {
                    counts.reached += 1;
                    counts.untimed += u64::from(!end.is_exact);
                    counts.unobserved += u64::from(object.is_overdue_at(end.at_ns));
                    counts.last_reached_ns = counts.last_reached_ns.max(Some(end.at_ns));
                    counts
                        .times_ns
                        .extend(self.keeps_times.then_some((object.sent_ns, end.at_ns)));
                }
                self.problems.add(self.class, object, outcome);
                self.count_problem(id, outcome);
                self.objects.on_outcome(id, object, outcome);
            }
            None => {
                let reached = end.filter(|_| self.keeps_times);
                if let Some((counts, end)) = self.writes.get_mut(&write).zip(reached) {
                    counts.unmeasured_times_ns.push((object.sent_ns, end.at_ns));
                }
                self.unmeasured_problems +=
                    u64::from(end.is_none() && !is_expired && *outcome != Outcome::Abandoned)
            }
        }
        if next.is_none() {
            self.objects.on_end(id, object, &mut self.latencies);
            for counter in COUNTERS {
                self.counted.remove(&(id, counter));
            }
            self.existing.value -= u64::from(object.created_ns > 0);
        }
    }

    /// Adds the object to the counter of its outcome, if there is one, unless that counter already includes the object.
    fn count_problem(&mut self, id: u64, outcome: &Outcome) {
        let is_first_problem = COUNTERS
            .iter()
            .all(|counter| !self.counted.contains(&(id, counter)));
        if let Some(counter) = outcome.counted_by()
            && self.counted.insert((id, counter))
        {
            self.incomplete += u64::from(is_first_problem);
            *self.counters.entry(counter).or_default() += 1;
        }
    }

    /// Reports a write whose objects have all finished or timed out. `max_rate` is the class's part of an even rate.
    /// `is_delivered` is false if the writes were not sent at their rate.
    ///
    /// A write with unfinished objects has a value too, so that a threshold cannot pass on the other writes alone.
    pub(crate) fn report_throughput(
        &self,
        write: Write,
        max_rate: Option<f64>,
        is_delivered: bool,
    ) {
        let Some(counts) = self.writes.get(&write).filter(|counts| counts.sent > 0) else {
            return;
        };
        let mut labels = [self.labels.clone(), vec![label("operation", write.verb())]].concat();
        let (mut objects, mut last_ns) = (counts.reached, counts.last_reached_ns);
        if counts.unfinished > 0 {
            // At best, the remaining objects finish now.
            (objects, last_ns) = (objects + counts.unfinished, last_ns.map(|_| run::now_ns()));
            labels.push(label("bound", "at-most"));
        } else if !is_delivered || counts.unobserved > 0 {
            labels.push(label("bound", "at-least"));
        }
        let throughput = match counts.first_sent_ns.zip(last_ns) {
            Some((first, last)) if first >= last => return,
            Some((first, last)) => objects as f64 * 1e9 / (last - first) as f64,
            None => 0.0,
        };
        // N paced requests span only N - 1 intervals, so a fast controller would seem to exceed the rate.
        let throughput = throughput.min(max_rate.unwrap_or(f64::INFINITY));
        run::report_metric(
            metric::RECONCILE_THROUGHPUT,
            throughput,
            "objects-per-second",
            &labels,
        );
    }

    /// Returns the name, the value and the unit of each metric of a flow, and the label `bound` of an incomplete value.
    /// `(start, end)` is the period of the measured arrivals, in seconds since the start of the run.
    /// The steady period is the part of it that no restart has disturbed.
    pub(crate) fn flow_metrics(
        &self,
        (start, end): (f64, f64),
        (steady_start, steady_end): (f64, f64),
        is_cut_short: bool,
    ) -> Vec<(&'static str, f64, &'static str, Option<&'static str>)> {
        let count_bound = is_cut_short.then_some("at-least");
        let mut metrics = Vec::from(
            COUNTERS.map(|counter| (counter, self.count(counter) as f64, "objects", count_bound)),
        );
        if self.class.mode().has_steady_state() {
            metrics.push((
                metric::OBJECTS_EXISTING,
                self.existing.mean(start, end),
                "objects",
                None,
            ));
        }
        // A timeout takes an object out of the backlog, although the controller has not finished it.
        let has_timeouts = self.class.mode().has_timeout_per_object()
            && self.count(metric::OBJECTS_UNFINISHED) > 0;
        // An unobserved object stays in the backlog, although the controller has finished it.
        let has_unobserved = self.writes.values().any(|counts| counts.unobserved > 0);
        let backlog_bound = has_timeouts
            .then_some("at-least")
            .or(has_unobserved.then_some("at-most"));
        // Further digits are noise. Adding 0 turns -0 into 0.
        let growth = (self.backlog.growth(steady_start, steady_end) * 100.0).round() / 100.0 + 0.0;
        metrics.push((
            metric::BACKLOG_PEAK,
            self.backlog.peak as f64,
            "objects",
            backlog_bound,
        ));
        metrics.push((
            metric::BACKLOG_GROWTH,
            growth,
            "objects-per-second",
            backlog_bound,
        ));
        metrics
    }

    /// Warns about objects that finished without a latency. Returns the reasons why the measurement is inconclusive: a write has
    /// no latency at all, or it is unknown whether an object finished before its timeout.
    pub(crate) fn report_untimed(&self) -> Vec<String> {
        let (prefix, total) = (self.class.prefix(), self.planned(Write::Create));
        if total == 0 && !prefix.is_empty() {
            let message =
                format!("{prefix}no object arrived; raise its `shares`, or the number of objects");
            findings::warning(code::NOT_MEASURED, &message);
        }
        for (count, milestone) in self
            .latencies
            .skipped
            .iter()
            .zip(&self.class.milestones)
            .filter(|(count, _)| **count > 0)
        {
            let message = format!(
                "{prefix}{count} of {total} objects were ready without the milestone `{}` ({}), so they have no latency for it",
                milestone.name, milestone.goal
            );
            findings::warning(code::NOT_MEASURED, &message);
        }
        let reversed = self.latencies.reversed.iter().skip(1);
        let intervals = reversed.zip(self.class.milestones.array_windows());
        for (count, [from, to]) in intervals.filter(|(count, _)| **count > 0) {
            let message = format!(
                "{prefix}{count} of {total} objects reached `{}` before `{}`, so they have no latency for that interval; if both states must hold, list both under `{}`",
                to.name, from.name, to.name
            );
            findings::warning(code::NOT_MEASURED, &message);
        }
        let untimed = self.latencies.untimed.iter().zip(&self.class.milestones);
        for (count, milestone) in untimed.filter(|(count, _)| **count > 0) {
            let message = format!(
                "{prefix}{count} of {total} objects reached the milestone `{}`, but have no latency for it because the watch was interrupted or stalled",
                milestone.name
            );
            findings::warning(code::NOT_MEASURED, &message);
        }
        let mut reasons = Vec::new();
        for (write, counts) in self.writes.iter().filter(|(_, counts)| counts.untimed > 0) {
            let message = format!(
                "{prefix}{} of {} objects were {}, but have no latency because the watch was interrupted or stalled",
                counts.untimed,
                counts.planned,
                write.goal()
            );
            if counts.untimed == counts.reached || counts.unobserved > 0 {
                reasons.push(format!(
                    "{message}; check the API server and any proxy in front of it"
                ));
            } else {
                findings::warning(code::NOT_MEASURED, &message);
            }
        }
        reasons
    }
}

/// Describes each write whose latency was still rising at the end, in a class or else in all classes together. `rate` is that of
/// all arrivals.
pub(crate) fn describe_growth(results: &[ClassResults<'_>], mode: Mode, rate: f64) -> Vec<String> {
    let total: u64 = results
        .iter()
        .map(|results| results.planned(Write::Create))
        .sum();
    let describe = |write: Write, classes: &[ClassResults<'_>]| {
        let counts = classes
            .iter()
            .filter_map(|results| results.writes.get(&write));
        let times_ns = Vec::from_iter(
            counts
                .clone()
                .flat_map(|counts| counts.times_ns.iter().copied()),
        );
        let share = counts.map(|counts| counts.planned).sum::<u64>() as f64 / total as f64;
        let seconds = added_delay_seconds(times_ns, rate * share)?;
        Some(format!(
            "the controller's backlog of {}s is growing ({seconds:.2} s of added delay)",
            write.verb()
        ))
    };
    let writes = Write::ALL
        .into_iter()
        .filter(|write| *write != Write::Delete || mode.measures_deletes_of_extension());
    let messages = writes.filter_map(|write| {
        let mut classes = results.iter();
        let of_class = classes.find_map(|class| {
            Some(class.class.prefix() + &describe(write, std::slice::from_ref(class))?)
        });
        of_class.or_else(|| describe(write, results))
    });
    messages.collect()
}
