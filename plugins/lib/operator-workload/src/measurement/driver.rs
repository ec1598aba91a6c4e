//! Decides when the objects of one measurement are written: in a flow as soon as each is due, and otherwise in three batches.
//!
//! In batches, all objects are created, then all are updated, and then all are deleted. In a flow, each object has a
//! `lifetime` and proceeds independently.

use kperf_sdk::benchmark::prelude::*;

use super::{
    Measurement, Params,
    arrival_stats::ArrivalStats,
    pacer::{Pacer, Tick},
    progress::ProgressReporter,
    results,
};
use crate::{
    class_results::describe_growth,
    mode::Mode,
    object::Write,
    population::{Population, WriterKey},
    schedule::Length,
};

/// A delete follows the end of a lifetime, and a closed loop replaces an object, at most this much later.
const POLL_MS: u64 = 5;
/// The step of a search decides this long before its end whether it goes on.
const EXTENSION_NOTICE_NS: u64 = 100_000_000;

// A `WriterKey` is a write, and whether it is measured.
const WARM_UP_CREATES: WriterKey = (Write::Create, false);
const MEASURED_CREATES: WriterKey = (Write::Create, true);

pub(super) struct Driver<'a> {
    params: Params<'a>,
    population: Population<'a>,
    arrivals: ArrivalStats,
    progress: ProgressReporter<'a>,
    /// The requests of the measured creates, once all have a response.
    creates: Option<BulkOutcome>,
    /// The changes that the watches missed in the idle period.
    unobserved: Vec<String>,
}

impl<'a> Driver<'a> {
    pub(super) fn start(params: Params<'a>) -> Result<Self, Failure> {
        Ok(Self {
            params,
            population: Population::start(params.workload, params.plan, params.step_name())?,
            arrivals: ArrivalStats::new(params.plan),
            progress: ProgressReporter::new(params),
            creates: None,
            unobserved: Vec::new(),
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

    /// Returns a higher number of objects if the step of a search is about to end, and its backlog has not settled.
    fn extended_count(&self, pacer: &Pacer<'_>, elapsed_ns: u64) -> Option<u64> {
        let extension = self.params.step?.extension;
        if elapsed_ns + EXTENSION_NOTICE_NS < pacer.last_due_ns {
            return None;
        }
        let (start, end) = self.arrivals.period()?;
        let growth = (self.population.results.iter())
            .map(|results| results.backlog.growth(start, end))
            .sum();
        extension.longer_count(pacer.schedule.count, self.params.plan.peak_rate(), growth)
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
        self.poll_until(Write::Create, |population| population.objects.is_empty())?;
        for write in Write::ALL {
            self.population.finish_writer((write, true))?;
            self.population.finish_writer((write, false))?;
        }
        Ok(())
    }

    /// Waits for the queued creates, and then runs the idle period, the updates and the deletes.
    fn finish_batches(&mut self, is_measured: bool) -> Result<(), Failure> {
        self.creates = self.finish_batch((Write::Create, is_measured))?;
        if self.params.workload.last_write == Write::Create {
            self.population.keep_objects();
            return Ok(());
        }
        if is_measured {
            self.measure_idle_period()?;
        }
        // A measurement can have unmeasured deletes too: those of the objects that extend the step of a search.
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
            (population.results.iter()).all(|results| results.backlog.value == 0)
        })?;
        // Only the deletes continue after an abort.
        let is_complete = write == Write::Delete || !self.population.is_aborted;
        if is_measured && is_complete && self.params.workload.last_write != Write::Create {
            self.report_throughput(write);
        }
        Ok(requests)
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
        }
        self.progress.flush(&mut self.population, &self.arrivals)?;
        let (classes, is_aborted) = (self.population.results, self.population.is_aborted);
        let is_cut_short = has_ended_early || is_aborted;
        results::warn_about_unmeasured_objects(&classes);
        if workload.has_flow_metrics
            && let Some(period) = self.arrivals.period()
        {
            results::report_flow_metrics(&classes, period, is_cut_short);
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
            ..Measurement::default()
        };
        for results in classes {
            measurement.add_class(workload, results, is_cut_short)?;
        }
        Ok(measurement)
    }
}
