//! Decides when the objects of one measurement are written: in a flow as soon as each is due, and otherwise in three batches.

use std::time::Duration;

use kperf_sdk::benchmark::prelude::*;
use kperf_variables::derive_seed;

use crate::{
    OperatorWorkload,
    class_results::describe_growth,
    latencies::MeanLatency,
    latency_trend::Extension,
    names::{code, metric},
    object::{State, Write},
    population::{Population, WriterKey},
    problems::{Context, Problem},
    schedule::{Length, Mix, Pace, Plan, Schedule},
    timeline::ObjectTimeline,
};

/// A delete follows the end of a lifetime, and a closed loop replaces an object, at most this much later.
const POLL_MS: u64 = 5;
/// The interval of the progress, the charts and the thresholds that can abort.
const REPORT_INTERVAL_NS: u64 = 250_000_000;
/// Creates are pushed this long before they are due, so that the host paces them.
const LOOKAHEAD_NS: u64 = 2_000_000_000;
/// A step decides this long before its end whether it goes on.
const EXTENSION_NOTICE_NS: u64 = 100_000_000;
/// The creates have missed their rate if the last one is late by more than this time, and by more than a tenth of the schedule.
const MAX_CREATE_LAG_NS: u64 = 1_000_000_000;

/// The result of one measurement. The latencies and metrics are in the report.
#[derive(Clone, Debug)]
pub struct Measurement {
    /// `None` if no object arrived.
    pub creates: Option<BulkOutcome>,
    /// The mean rate at which the creates were scheduled.
    pub offered_rate: f64,
    pub planned: u64,
    pub failed: u64,
    pub unfinished: u64,
    /// The objects that failed, did not finish, or both.
    pub incomplete: u64,
    /// Empty if the controller reconciled every change.
    pub problems: Vec<Problem>,
    /// Set if the creates were not sent as planned: the reason and the remedy.
    pub undelivered: Option<String>,
    /// One sentence for each write or idle period whose changes the watch did not show.
    pub unobserved: Vec<String>,
    /// In a search, one sentence for each backlog that grows.
    pub growing_backlogs: Vec<String>,
    pub means: Vec<MeanLatency>,
    /// True if a threshold ended the step of a search early.
    pub is_aborted: bool,
}

/// The step of a search.
#[derive(Clone, Copy)]
pub(crate) struct SearchStep<'a> {
    pub(crate) name: &'a str,
    pub(crate) extension: Extension,
}

struct Driver<'a> {
    workload: &'a OperatorWorkload,
    plan: &'a Plan,
    part: Option<SearchStep<'a>>,
    population: Population<'a>,
    mix: Mix,
    timeline: ObjectTimeline,
    next_report_ns: u64,
    /// The start and the end of the measured arrivals, in nanoseconds since the start of the run.
    period_ns: Option<(u64, u64)>,
    /// The planned objects that have yet to arrive.
    remaining: u64,
    /// The planned objects that were not created, because the duration ended first.
    dropped: u64,
    /// The scheduled time from the first to the last measured create.
    schedule_ns: u64,
    offered_rate: f64,
    creates: Option<BulkOutcome>,
    /// The changes that the watches missed in the idle period.
    unobserved: Vec<String>,
}

pub(crate) fn run(
    workload: &OperatorWorkload,
    plan: &Plan,
    part: Option<SearchStep<'_>>,
) -> Result<Measurement, Failure> {
    let name = part.map(|part| part.name);
    // The warm-up of a batch is a whole batch, which ends before the measurement.
    if plan.warm_up_ns > 0 && !workload.is_flow() {
        let mut driver = Driver::start(workload, plan, part)?;
        driver.run_batches(false)?;
        driver.warn_about_unmeasured_objects();
    }
    if let Some(controller) = &workload.controller {
        controller.start(name)?;
    }
    let start_ns = run::now_ns();
    let mut created = None;
    let measurement = Driver::start(workload, plan, part).and_then(|mut driver| {
        let ended = if workload.is_flow() {
            driver.run_flow()
        } else {
            driver.run_batches(true)
        };
        created = ended.is_ok().then_some(driver.population.created);
        // A run that ends early keeps the samples so far.
        let measurement = driver.finish(ended.is_err());
        ended.and(measurement)
    });
    if let Some(controller) = &workload.controller {
        controller.finish(
            start_ns,
            created,
            &Vec::from_iter(name.map(|name| workload::label("part", name))),
        )?;
    }
    measurement
}

impl<'a> Driver<'a> {
    fn start(
        workload: &'a OperatorWorkload,
        plan: &'a Plan,
        part: Option<SearchStep<'a>>,
    ) -> Result<Self, Failure> {
        Ok(Self {
            workload,
            plan,
            part,
            population: Population::start(workload, plan, part.map(|part| part.name))?,
            mix: Mix::new(workload.classes.iter().map(|class| class.shares)),
            timeline: ObjectTimeline::default(),
            next_report_ns: 0,
            period_ns: None,
            remaining: plan.expected_count(plan.length),
            dropped: 0,
            schedule_ns: 0,
            offered_rate: 0.0,
            creates: None,
            unobserved: Vec::new(),
        })
    }

    /// The objects of the warm-up still exist when the measured objects arrive, so the measurement starts in a steady state.
    fn run_flow(&mut self) -> Result<(), Failure> {
        if self.plan.warm_up_ns > 0 {
            self.create(false)?;
        }
        self.create(true)?;
        self.poll_until(Write::Create, |population| {
            population.is_drained((Write::Create, true))
        })?;
        self.creates = self.population.finish_writer((Write::Create, true))?;
        let is_created = |population: &Population<'_>| {
            population
                .objects
                .values()
                .all(|object| object.write != Write::Create)
        };
        self.poll_until(Write::Create, is_created)?;
        self.report_throughput(Write::Create);
        self.poll_until(Write::Create, |population| population.objects.is_empty())?;
        for key in Write::ALL
            .into_iter()
            .flat_map(|write| [(write, true), (write, false)])
        {
            self.population.finish_writer(key)?;
        }
        Ok(())
    }

    fn run_batches(&mut self, is_measured: bool) -> Result<(), Failure> {
        self.create(is_measured)?;
        self.creates = self.finish_batch((Write::Create, is_measured))?;
        if self.workload.last_write == Write::Create {
            self.population.keep_objects();
            return Ok(());
        }
        let population = &self.population;
        // A controller with unfinished objects is not idle.
        if let Some(idle) = &self.workload.idle
            && is_measured
            && !population.is_aborted
            && population
                .results
                .iter()
                .all(|results| results.problems.is_empty())
        {
            self.unobserved =
                idle.measure(&mut self.population, self.part.map(|part| part.name))?;
        }
        for key in [
            (Write::Update, is_measured),
            (Write::Delete, true),
            (Write::Delete, false),
        ] {
            self.population.release(key)?;
            self.finish_batch(key)?;
        }
        Ok(())
    }

    /// Waits for the responses to the queued writes, and then for the controller.
    fn finish_batch(
        &mut self,
        key @ (write, is_measured): WriterKey,
    ) -> Result<Option<BulkOutcome>, Failure> {
        self.poll_until(write, |population| population.is_drained(key))?;
        let requests = self.population.finish_writer(key)?;
        self.population.start_timeouts();
        self.poll_until(write, |population| {
            population
                .results
                .iter()
                .all(|results| results.backlog.value == 0)
        })?;
        if is_measured
            && self.workload.last_write != Write::Create
            && (write == Write::Delete || !self.population.is_aborted)
        {
            self.report_throughput(write);
        }
        Ok(requests)
    }

    /// Queues the creates of the measurement or of its warm-up. Returns when the last of them is due.
    fn create(&mut self, is_measured: bool) -> Result<(), Failure> {
        let (plan, key) = (self.plan, (Write::Create, is_measured));
        let length = if is_measured {
            plan.length
        } else {
            Length::Nanos(plan.warm_up_ns)
        };
        let name = format!(
            "arrivals {is_measured} {}",
            self.part.map_or("", |part| part.name)
        );
        let mut schedule = Schedule::new(plan, length, derive_seed(self.workload.seed, &name));
        // The host may scrape its baselines first.
        self.population.writer(key)?;
        let start_ns = run::now_ns();
        let (mut first_ns, mut end_ns) = (None, 0);
        if is_measured {
            self.mix = Mix::new(self.workload.classes.iter().map(|class| class.shares));
            self.population
                .results
                .iter_mut()
                .for_each(|results| results.backlog.peak = 0);
        }
        while !self.population.is_aborted {
            let elapsed_ns = run::now_ns() - start_ns;
            if is_measured {
                self.period_ns = Some((start_ns, start_ns + elapsed_ns));
                self.remaining = plan
                    .expected_count(schedule.length)
                    .saturating_sub(schedule.count);
            }
            match schedule.next_ns(elapsed_ns) {
                // The clock of a bulk operation starts with its first action.
                Some(at_ns)
                    if at_ns <= elapsed_ns + first_ns.map_or(0, |_| LOOKAHEAD_NS)
                        && self.has_capacity(&schedule, key)? =>
                {
                    let unmeasured_from = self.first_unmeasured_write(is_measured, schedule.count);
                    self.population.arrive(
                        self.mix.next_class(),
                        at_ns - *first_ns.get_or_insert(at_ns),
                        unmeasured_from,
                    )?;
                    schedule.advance();
                    end_ns = at_ns;
                    continue;
                }
                Some(_) if schedule.is_over(elapsed_ns) => {
                    if is_measured {
                        self.dropped = schedule.remaining();
                    }
                    break;
                }
                Some(_) => {}
                None if is_measured
                    && elapsed_ns + EXTENSION_NOTICE_NS >= end_ns
                    && self.extend(&mut schedule) =>
                {
                    continue;
                }
                None if elapsed_ns >= if is_measured { end_ns } else { plan.warm_up_ns } => break,
                None => {}
            }
            self.poll(Write::Create)?;
            if is_measured && self.population.is_drained((Write::Create, false)) {
                self.population.finish_writer((Write::Create, false))?;
            }
        }
        if is_measured {
            self.offered_rate = schedule.offered_rate();
            self.schedule_ns = end_ns - first_ns.unwrap_or(0);
            if !self.population.is_aborted {
                self.remaining = 0;
            }
        }
        Ok(())
    }

    /// The host sends every queued create. So with a duration, the queue has only as many creates as the server accepts in a short
    /// time. A closed loop does not queue ahead at all: in a flow, its clients hold the objects.
    fn has_capacity(&mut self, schedule: &Schedule, key: WriterKey) -> Result<bool, Failure> {
        let (clients, existing) = (
            u64::from(self.plan.clients()),
            self.population.objects.len() as u64,
        );
        let writer = self.population.writer(key)?;
        Ok(writer.has_capacity()
            && match (&self.plan.pace, schedule.length) {
                (Pace::Unlimited, _) if self.workload.is_flow() => existing < clients,
                (Pace::Unlimited, Length::Nanos(_)) => writer.unsent() < clients,
                (_, Length::Nanos(_)) => writer.unsent() < clients + writer.recently_started(),
                (_, Length::Count(_)) => true,
            })
    }

    /// Describes the creates that were dropped or sent too slowly. Latencies start at the actual request, so they hide both.
    fn describe_undelivered(&self) -> Option<String> {
        const REMEDY: &str =
            "the server responded too slowly for the rate; raise `client`, or lower the rate";
        let creates = self
            .population
            .results
            .iter()
            .filter_map(|results| results.writes.get(&Write::Create));
        if self.dropped > 0 {
            let arrived: u64 = creates.map(|counts| counts.planned).sum();
            let (dropped, planned) = (self.dropped, arrived + self.dropped);
            return Some(format!(
                "{dropped} of {planned} objects were never created: {REMEDY}"
            ));
        }
        let first_ns = creates
            .clone()
            .filter_map(|counts| counts.first_sent_ns)
            .min()?;
        let last_ns = creates.map(|counts| counts.last_sent_ns).max()?;
        let sending_ns = last_ns.saturating_sub(first_ns);
        let allowed_ns = self.schedule_ns + MAX_CREATE_LAG_NS.max(self.schedule_ns / 10);
        (!matches!(self.plan.pace, Pace::Unlimited) && sending_ns > allowed_ns).then(|| {
            format!(
                "the creates took {} instead of {}: {REMEDY}",
                kperf_text::time(sending_ns),
                kperf_text::time(self.schedule_ns)
            )
        })
    }

    /// The objects that extend a batch are deleted without a rate limit, which saves half of the added time.
    fn first_unmeasured_write(&self, is_measured: bool, position: u64) -> Option<Write> {
        let is_added = self
            .part
            .is_some_and(|part| position >= part.extension.base_count);
        match is_measured {
            false => Some(Write::Create),
            true => (is_added && !self.workload.is_flow()).then_some(Write::Delete),
        }
    }

    /// Lengthens the step of a search if its backlog has not settled.
    fn extend(&self, schedule: &mut Schedule) -> bool {
        let Some((part, (start, end))) = self.part.zip(self.period()) else {
            return false;
        };
        let growth = self
            .population
            .results
            .iter()
            .map(|results| results.backlog.growth(start, end));
        let count =
            part.extension
                .longer_count(schedule.count, self.plan.peak_rate(), growth.sum());
        if let Some(count) = count {
            schedule.length = Length::Count(count);
        }
        count.is_some()
    }

    /// The period of the measured arrivals, in seconds since the start of the run.
    fn period(&self) -> Option<(f64, f64)> {
        self.period_ns
            .map(|(start, end)| (start as f64 / 1e9, end as f64 / 1e9))
    }

    fn poll_until(
        &mut self,
        write: Write,
        is_done: impl Fn(&Population<'_>) -> bool,
    ) -> Result<(), Failure> {
        while !is_done(&self.population) {
            self.poll(write)?;
        }
        Ok(())
    }

    /// `write` is that of the current batch.
    fn poll(&mut self, write: Write) -> Result<(), Failure> {
        match write {
            Write::Delete => run::sleep(POLL_MS),
            Write::Create | Write::Update => run::sleep_unless_stalled(POLL_MS),
        }?;
        self.population.poll()?;
        let now_ns = run::now_ns();
        for results in &mut self.population.results {
            results.backlog.advance(now_ns as f64 / 1e9);
            results.existing.advance(now_ns as f64 / 1e9);
        }
        if now_ns >= self.next_report_ns {
            self.next_report_ns = now_ns + REPORT_INTERVAL_NS;
            self.show_progress(write);
            self.report_so_far()?;
        }
        Ok(())
    }

    fn show_progress(&self, write: Write) {
        let (results, is_flow) = (&self.population.results, self.workload.is_flow());
        let backlog: u64 = results.iter().map(|results| results.backlog.value).sum();
        let goal = if is_flow { Write::Delete } else { write };
        let counts = results
            .iter()
            .filter_map(|results| results.writes.get(&goal));
        let (done, planned) = counts.fold((0, self.remaining), |(done, planned), counts| {
            (done + counts.reached, planned + counts.planned)
        });
        let step = self
            .part
            .map_or_else(String::new, |part| format!("{}: ", part.name));
        match self.period_ns {
            Some(_) => run::progress(
                &format!("{step}backlog {backlog}, {}", goal.goal()),
                done,
                planned,
            ),
            None => run::progress(&format!("{step}warm-up, backlog {backlog}"), 0, 0),
        }
    }

    fn report_so_far(&mut self) -> Result<(), Failure> {
        let Population {
            results,
            objects,
            is_aborted,
            ..
        } = &mut self.population;
        let now_ns = run::now_ns();
        let planned = match (&self.plan.pace, self.period_ns) {
            (Pace::Staged(stages), period_ns) => Some(period_ns.map_or(0.0, |(start_ns, _)| {
                stages.count_by(Duration::from_nanos(now_ns - start_ns))
            })),
            _ => None,
        };
        if self.period_ns.is_some() {
            self.timeline.sample(
                self.workload.start_unix_us as f64 / 1e6 + now_ns as f64 / 1e9,
                results,
                objects,
                planned,
            );
        }
        for (index, results) in results.iter_mut().enumerate() {
            let remaining = (self.remaining as f64 * self.mix.ratio(index)).round() as u64;
            let planned = Write::ALL.map(|write| results.planned(write) + remaining);
            *is_aborted |= results
                .latencies
                .flush(objects, |write| planned[write as usize])?;
        }
        Ok(())
    }

    fn report_throughput(&self, write: Write) {
        let rate = match write {
            Write::Create => self.plan.uniform_rate(),
            Write::Update | Write::Delete => Some(self.plan.peak_rate()).filter(|rate| *rate > 0.0),
        };
        let is_delivered = write != Write::Create || self.describe_undelivered().is_none();
        for (index, results) in self.population.results.iter().enumerate() {
            let max_rate = rate.map(|rate| rate * self.mix.ratio(index));
            results.report_throughput(write, max_rate, is_delivered);
        }
    }

    /// The classes of one metric are adjacent.
    fn report_flow_metrics(&self, period: (f64, f64), is_cut_short: bool) {
        let mut metrics = Vec::from_iter(self.population.results.iter().flat_map(|results| {
            let metrics = results.flow_metrics(period, is_cut_short).into_iter();
            metrics
                .enumerate()
                .map(|(position, metric)| (position, metric, results.labels.clone()))
        }));
        metrics.sort_by_key(|(position, ..)| *position);
        for (_, (name, value, unit, bound), mut labels) in metrics {
            labels.extend(bound.map(|bound| workload::label("bound", bound)));
            run::report_metric(name, value, unit, &labels);
        }
    }

    fn warn_about_unmeasured_objects(&self) {
        let count: u64 = self
            .population
            .results
            .iter()
            .map(|results| results.unmeasured_problems)
            .sum();
        if count > 0 {
            let writes = kperf_text::count(count, "unmeasured write");
            let message = format!(
                "{writes}, such as those of the warm-up, failed or timed out, which may have affected the measured objects"
            );
            findings::warning(code::NOT_MEASURED, &message);
        }
    }

    fn finish(mut self, has_ended_early: bool) -> Result<Measurement, Failure> {
        if has_ended_early {
            // A ready object will show no further milestone.
            let Population {
                results, objects, ..
            } = &mut self.population;
            for (id, object) in objects.iter().filter(|(_, object)| {
                object.write != Write::Create || object.state == State::Resting
            }) {
                results[object.class]
                    .latencies
                    .on_milestones(*id, object, true);
            }
        }
        self.report_so_far()?;
        self.warn_about_unmeasured_objects();
        let is_aborted = self.population.is_aborted;
        if let Some(period) = self.period().filter(|_| self.workload.has_flow_metrics) {
            self.report_flow_metrics(period, has_ended_early || is_aborted);
        }
        let undelivered = self.describe_undelivered();
        self.timeline.report();
        let mut measurement = Measurement {
            undelivered,
            unobserved: self.unobserved,
            creates: self.creates,
            offered_rate: self.offered_rate,
            planned: 0,
            failed: 0,
            unfinished: 0,
            problems: Vec::new(),
            incomplete: 0,
            growing_backlogs: describe_growth(&self.population.results, self.offered_rate),
            means: Vec::new(),
            is_aborted,
        };
        for results in self.population.results {
            let context = Context {
                class: results.class,
                total: results.planned(Write::Create),
                timeout_ns: self.workload.timeout_ns,
                thresholds: &self.workload.thresholds,
            };
            measurement.planned += context.total;
            measurement.failed += results.count(metric::OBJECTS_FAILED);
            measurement.unfinished += results.count(metric::OBJECTS_UNFINISHED);
            measurement
                .problems
                .extend(results.problems.describe(&context));
            measurement.unobserved.extend(results.report_untimed());
            measurement.incomplete += results.incomplete;
            measurement.means.extend(
                results
                    .latencies
                    .finish(results.class, has_ended_early || is_aborted)?,
            );
        }
        Ok(measurement)
    }
}
