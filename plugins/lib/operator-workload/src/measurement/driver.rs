//! Decides when the objects of one measurement are written: in a flow as soon as each is due, and otherwise in three batches.
//!
//! In batches, all objects are created, then all are updated, and then all are deleted. In a flow, each object has a
//! `lifetime` and proceeds independently.

use kperf_sdk::benchmark::prelude::*;

use super::{
    Measurement, Params,
    arrival_stats::ArrivalStats,
    controller_period::ControllerPeriod,
    pacer::{Pacer, Tick},
    progress::ProgressReporter,
    results,
};
use crate::{
    class_results::describe_growth,
    early_stop::ReadyThreshold,
    mode::Mode,
    object::Write,
    population::{Population, WriterKey},
    restart,
    schedule::Length,
};

/// A delete follows the end of a lifetime, and a closed loop replaces an object, at most this much later.
const POLL_MS: u64 = 5;
/// The step of a search decides this long before its end whether it goes on.
const EXTENSION_NOTICE_NS: u64 = 100_000_000;
/// The interval at which the step of a search counts its slow objects.
const FAILURE_CHECK_NS: u64 = 250_000_000;

// A `WriterKey` is a write, and whether it is measured.
const WARM_UP_CREATES: WriterKey = (Write::Create, false);
const MEASURED_CREATES: WriterKey = (Write::Create, true);

pub(super) struct Driver<'a> {
    params: Params<'a>,
    population: Population<'a>,
    start_ns: u64,
    arrivals: ArrivalStats,
    /// `None` in the warm-up of batches.
    pub(super) period: Option<&'a ControllerPeriod<'a>>,
    progress: ProgressReporter<'a>,
    /// The requests of the measured creates, once all have a response.
    creates: Option<BulkOutcome>,
    /// The changes that the watches missed in the idle period.
    unobserved: Vec<String>,
    /// The threshold whose failure has ended the creates of a search step.
    stopped_by: Option<String>,
    next_failure_check_ns: u64,
}

impl<'a> Driver<'a> {
    pub(super) fn start(params: Params<'a>) -> Result<Self, Failure> {
        Ok(Self {
            params,
            population: Population::start(params.workload, params.plan, params.step_name())?,
            start_ns: run::now_ns(),
            arrivals: ArrivalStats::new(params.plan),
            progress: ProgressReporter::new(params),
            period: None,
            creates: None,
            unobserved: Vec::new(),
            stopped_by: None,
            next_failure_check_ns: 0,
        })
    }

    /// The number of objects that the server has created, including unmeasured objects.
    pub(super) fn created(&self) -> u64 {
        self.population.created
    }

    /// The warm-up of batches has batches of its own, which end before the measurement starts.
    pub(super) fn run_warm_up_batches(mut self) -> Result<(), Failure> {
        self.create_warm_up_objects()?;
        let is_measured = false;
        self.finish_batches(is_measured)?;
        results::warn_about_unmeasured_objects(&self.population.results);
        Ok(())
    }

    /// Returns false if an object timed out.
    pub(super) fn run_probe(mut self, classes: &[usize]) -> Result<bool, Failure> {
        for class in classes {
            self.population.arrive(*class, 0, Some(Write::Create))?;
        }
        // As after an abort, the objects skip their update and their lifetime.
        self.population.is_aborted = true;
        self.population.is_probe = true;
        let is_measured = false;
        self.finish_batches(is_measured)?;
        Ok((self.population.results.iter()).all(|results| !results.has_timeouts))
    }

    pub(super) fn run(&mut self) -> Result<(), Failure> {
        match self.params.workload.mode {
            Mode::Batches => {
                self.create_measured_objects()?;
                let is_measured = true;
                self.finish_batches(is_measured)
            }
            Mode::Flow => {
                // The objects of the warm-up still exist when the measured objects arrive.
                if self.params.plan.warm_up_ns > 0 {
                    self.create_warm_up_objects()?;
                    if let Some(period) = self.period {
                        period.restart(&self.population, self.arrivals.remaining)?;
                    }
                }
                self.create_measured_objects()?;
                self.finish_flow()
            }
        }
    }

    /// Queues the creates of the warm-up. Returns at the end of the warm-up.
    fn create_warm_up_objects(&mut self) -> Result<(), Failure> {
        let mut pacer = Pacer::start_warm_up(self.params, &mut self.population)?;
        while !self.population.is_aborted {
            let elapsed_ns = pacer.elapsed_ns();
            match pacer.queue_next(&mut self.population, elapsed_ns)? {
                Tick::Queued => {}
                Tick::Expired => break,
                Tick::Complete if elapsed_ns >= self.params.plan.warm_up_ns => break,
                Tick::Complete | Tick::Waiting => self.poll(Write::Create)?,
            }
        }
        Ok(())
    }

    /// Queues the measured creates. Returns when the last of them is due.
    fn create_measured_objects(&mut self) -> Result<(), Failure> {
        let mut pacer = Pacer::start_measured(self.params, &mut self.population)?;
        for results in &mut self.population.results {
            results.backlog.peak = 0;
        }
        while !self.population.is_aborted {
            let elapsed_ns = pacer.elapsed_ns();
            self.stop_if_failed(&mut pacer, elapsed_ns);
            self.arrivals.update(&pacer, elapsed_ns);
            match pacer.queue_next(&mut self.population, elapsed_ns)? {
                Tick::Queued => {}
                Tick::Expired => {
                    self.arrivals.dropped = pacer.schedule.remaining();
                    break;
                }
                Tick::Complete if let Some(count) = self.extended_count(&pacer, elapsed_ns) => {
                    pacer.schedule.length = Length::Count(count);
                }
                Tick::Complete if elapsed_ns >= pacer.last_due_ns => break,
                Tick::Complete | Tick::Waiting => {
                    self.poll(Write::Create)?;
                    if self.population.is_drained(WARM_UP_CREATES) {
                        self.population.finish_writer(WARM_UP_CREATES)?;
                    }
                }
            }
        }
        self.arrivals.finish(&pacer, self.population.is_aborted);
        Ok(())
    }

    /// Ends the creates of a search step that has clearly failed, but not before it has its usual length.
    fn stop_if_failed(&mut self, pacer: &mut Pacer<'_>, elapsed_ns: u64) {
        let Params { workload, step, .. } = self.params;
        let (Some(step), Length::Count(planned)) = (step, pacer.schedule.length) else {
            return;
        };
        if self.stopped_by.is_some() || elapsed_ns < self.next_failure_check_ns {
            return;
        }
        self.next_failure_check_ns = elapsed_ns + FAILURE_CHECK_NS;
        let count = pacer.schedule.count.max(step.extension.base_count);
        let has_failed = |text: &&String| {
            ReadyThreshold::parse(text, workload.ready_name).is_some_and(|threshold| {
                let slow = self.population.count_slow_creates(threshold.limit_ns);
                threshold.has_clearly_failed(slow, count, planned)
            })
        };
        self.stopped_by = workload.thresholds.iter().find(has_failed).cloned();
        if self.stopped_by.is_some() {
            pacer.schedule.length = Length::Count(count);
        }
    }

    /// Returns a higher number of objects if the step of a search is about to end, and its backlog has not settled.
    fn extended_count(&self, pacer: &Pacer<'_>, elapsed_ns: u64) -> Option<u64> {
        let extension = self.params.step?.extension;
        if self.stopped_by.is_some() || elapsed_ns + EXTENSION_NOTICE_NS < pacer.last_due_ns {
            return None;
        }
        let growth = self.backlog_growth(self.arrivals.period()?);
        extension.longer_count(pacer.schedule.count, self.params.plan.peak_rate(), growth)
    }

    /// Returns the growth of the backlog of all classes during a period, in objects per second.
    fn backlog_growth(&self, (start, end): (f64, f64)) -> f64 {
        let classes = self.population.results.iter();
        classes
            .map(|results| results.backlog.growth(start, end))
            .sum()
    }

    /// Waits for the queued creates, and then until all objects are gone.
    fn finish_flow(&mut self) -> Result<(), Failure> {
        self.poll_until(Write::Create, |population| {
            population.is_drained(MEASURED_CREATES)
        })?;
        self.creates = self.population.finish_writer(MEASURED_CREATES)?;
        self.poll_until(Write::Create, |population| {
            let mut objects = population.objects.values();
            objects.all(|object| object.write() != Write::Create)
        })?;
        self.report_throughput(Write::Create);
        // With a long lifetime, nothing happens until the first delete.
        let lifetimes = (self.params.workload.classes.iter()).filter_map(|class| class.lifetime_ns);
        let first_delete_ns = self.start_ns.saturating_add(lifetimes.min().unwrap_or(0));
        self.record_pause(first_delete_ns.saturating_sub(run::now_ns()));
        self.poll_until(Write::Create, |population| population.objects.is_empty())?;
        for write in Write::ALL {
            self.population.finish_writer((write, true))?;
            self.population.finish_writer((write, false))?;
        }
        self.population.wait_for_remaining_children()
    }

    /// Waits for the queued creates, and then runs the idle period, the updates and the deletes.
    fn finish_batches(&mut self, is_measured: bool) -> Result<(), Failure> {
        self.creates = self.finish_batch((Write::Create, is_measured))?;
        if self.params.workload.last_write == Write::Create {
            self.population.keep_objects();
            return Ok(());
        }
        if is_measured {
            let start_ns = run::now_ns();
            self.measure_idle_period()?;
            self.record_pause(run::now_ns() - start_ns);
        }
        // A measurement can have unmeasured deletes too: those of the objects that extend the step of a search.
        for key in [
            (Write::Update, is_measured),
            (Write::Delete, true),
            (Write::Delete, false),
        ] {
            if is_measured
                && key == (Write::Delete, false)
                && !self.population.objects.is_empty()
                && let Some(controller) = &self.params.workload.controller
            {
                controller.activity.start_unmeasured_burst();
            }
            self.population.release(key)?;
            self.finish_batch(key)?;
        }
        self.population.wait_for_remaining_children()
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
            (population.results.iter()).all(|results| results.backlog.value == 0)
        })?;
        // After an abort, only the deletes are sent for all objects.
        let is_complete = write == Write::Delete || !self.population.is_aborted;
        if is_measured && is_complete && self.params.workload.last_write != Write::Create {
            self.report_throughput(write);
        }
        Ok(requests)
    }

    fn record_pause(&self, duration_ns: u64) {
        if let Some(controller) = &self.params.workload.controller {
            controller.pause_ns.set(duration_ns);
        }
    }

    fn measure_idle_period(&mut self) -> Result<(), Failure> {
        // A controller with unfinished objects is not idle.
        let is_idle = !self.population.is_aborted
            && (self.population.results.iter()).all(|results| results.problems.is_empty());
        if is_idle && let Some(idle) = &self.params.workload.idle {
            self.unobserved = idle.measure(&mut self.population, self.params.step_name())?;
        }
        Ok(())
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

    /// `write` is that of the current batch. A flow passes [`Write::Create`] throughout.
    fn poll(&mut self, write: Write) -> Result<(), Failure> {
        match write {
            Write::Delete => run::sleep(POLL_MS),
            Write::Create | Write::Update => run::sleep_unless_stalled(POLL_MS),
        }?;
        self.population.poll()?;
        if let Some(period) = self.period.filter(|_| self.creates.is_some()) {
            period.stop_if_balanced(&self.population);
        }
        self.progress
            .update(&mut self.population, &self.arrivals, write)
    }

    fn report_throughput(&self, write: Write) {
        results::report_throughput(self.params, &self.arrivals, &self.population.results, write);
    }

    /// Reports the remaining samples and metrics.
    pub(super) fn finish(mut self, has_ended_early: bool) -> Result<Measurement, Failure> {
        let Params { workload, plan, .. } = self.params;
        if has_ended_early {
            self.population.settle_milestones();
            self.population.report_remaining_objects();
        }
        self.progress.flush(&mut self.population, &self.arrivals)?;
        let steady_period = restart::report(&self.population, self.arrivals.period_ns)
            .or_else(|| self.arrivals.period());
        let backlog_growth = steady_period.map_or(0.0, |period| self.backlog_growth(period));
        let unmatched = self.population.describe_unmatched_gone();
        let (classes, is_aborted) = (self.population.results, self.population.is_aborted);
        let is_cut_short = has_ended_early || is_aborted;
        results::warn_about_unmeasured_objects(&classes);
        if workload.has_flow_metrics
            && let Some((period, steady_period)) = self.arrivals.period().zip(steady_period)
        {
            results::report_flow_metrics(&classes, period, steady_period, is_cut_short);
        }
        self.progress.timeline.report();
        let offered_rate = self.arrivals.offered_rate;
        let mut measurement = Measurement {
            creates: self.creates,
            offered_rate,
            undelivered: self.arrivals.describe_undelivered(plan, &classes),
            unobserved: self.unobserved,
            growing_backlogs: describe_growth(&classes, workload.mode, offered_rate),
            is_aborted,
            stopped_by: self.stopped_by,
            backlog_growth,
            ..Measurement::default()
        };
        for (class, results) in classes.into_iter().enumerate() {
            measurement.add_class(workload, (class, results), is_cut_short)?;
        }
        if !is_cut_short {
            measurement.problems.extend(unmatched);
        }
        Ok(measurement)
    }
}
