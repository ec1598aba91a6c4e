//! Queues the creates of a measurement, or of its warm-up, according to their schedule.

use kperf_sdk::benchmark::prelude::*;
use kperf_variables::derive_seed;

use super::Params;
use crate::{
    object::Write,
    population::{Population, WriterKey},
    schedule::{Length, Mix, Pace, Schedule},
};

/// Creates are queued this long before they are due, so that the host paces them.
const LOOKAHEAD_NS: u64 = 2_000_000_000;

/// The result of [`Pacer::queue_next`].
pub(super) enum Tick {
    /// A create was queued, and the next one may be due already.
    Queued,
    /// The next create is not due yet, or the queue is full.
    Waiting,
    /// The duration has ended before all creates could be queued.
    Expired,
    /// All creates are queued. The last ones may not be due yet.
    Complete,
}

/// Times are relative to `start_ns`.
pub(super) struct Pacer<'a> {
    params: Params<'a>,
    is_measured: bool,
    pub(super) schedule: Schedule,
    mix: Mix,
    /// In nanoseconds since the start of the run.
    pub(super) start_ns: u64,
    /// When the first queued create is due.
    first_due_ns: Option<u64>,
    /// When the last queued create is due.
    pub(super) last_due_ns: u64,
}

impl<'a> Pacer<'a> {
    pub(super) fn start_warm_up(
        params: Params<'a>,
        population: &mut Population<'_>,
    ) -> Result<Self, Failure> {
        let length = Length::Nanos(params.plan.warm_up_ns);
        Self::start(params, population, length, false)
    }

    pub(super) fn start_measured(
        params: Params<'a>,
        population: &mut Population<'_>,
    ) -> Result<Self, Failure> {
        Self::start(params, population, params.plan.length, true)
    }

    fn start(
        params: Params<'a>,
        population: &mut Population<'_>,
        length: Length,
        is_measured: bool,
    ) -> Result<Self, Failure> {
        let step_name = params.step_name().unwrap_or_default();
        let seed_name = format!("arrivals {is_measured} {step_name}");
        let seed = derive_seed(params.workload.seed, &seed_name);
        // The bulk operation starts before the clock, because the host may scrape its baselines first.
        population.writer((Write::Create, is_measured))?;
        Ok(Self {
            params,
            is_measured,
            schedule: Schedule::new(params.plan, length, seed),
            mix: params.workload.mix(),
            start_ns: run::now_ns(),
            first_due_ns: None,
            last_due_ns: 0,
        })
    }

    pub(super) fn elapsed_ns(&self) -> u64 {
        run::now_ns() - self.start_ns
    }

    /// The scheduled time from the first to the last queued create.
    pub(super) fn span_ns(&self) -> u64 {
        self.last_due_ns - self.first_due_ns.unwrap_or(0)
    }

    /// Queues at most one create.
    pub(super) fn queue_next(
        &mut self,
        population: &mut Population<'_>,
        elapsed_ns: u64,
    ) -> Result<Tick, Failure> {
        let Some(due_ns) = self.schedule.next_ns(elapsed_ns) else {
            return Ok(Tick::Complete);
        };
        // The clock of a bulk operation starts with its first action, so the first create must not be early.
        let lookahead_ns = self.first_due_ns.map_or(0, |_| LOOKAHEAD_NS);
        if due_ns <= elapsed_ns + lookahead_ns && self.has_capacity(population)? {
            self.queue(population, due_ns)?;
            Ok(Tick::Queued)
        } else if self.schedule.is_over(elapsed_ns) {
            Ok(Tick::Expired)
        } else {
            Ok(Tick::Waiting)
        }
    }

    fn queue(&mut self, population: &mut Population<'_>, due_ns: u64) -> Result<(), Failure> {
        let first_due_ns = *self.first_due_ns.get_or_insert(due_ns);
        let class = self.mix.next_class();
        population.arrive(class, due_ns - first_due_ns, self.first_unmeasured_write())?;
        self.schedule.advance();
        self.last_due_ns = due_ns;
        Ok(())
    }

    /// The host sends every queued create. So with a duration, the queue has only as many creates as the server accepts in a short
    /// time. A closed loop does not queue ahead at all.
    fn has_capacity(&self, population: &mut Population<'_>) -> Result<bool, Failure> {
        let Params { workload, plan, .. } = self.params;
        let clients = u64::from(plan.clients());
        let existing = population.objects.len() as u64;
        let key: WriterKey = (Write::Create, self.is_measured);
        let writer = population.writer(key)?;
        let is_below_limit = match (&plan.pace, self.schedule.length) {
            (Pace::Unlimited, _) if workload.mode.clients_hold_objects() => existing < clients,
            (Pace::Unlimited, Length::Nanos(_)) => writer.unsent() < clients,
            (_, Length::Nanos(_)) => writer.unsent() < clients + writer.recently_started(),
            (_, Length::Count(_)) => true,
        };
        Ok(writer.has_capacity() && is_below_limit)
    }

    /// Returns the first write of the next object that is not measured.
    fn first_unmeasured_write(&self) -> Option<Write> {
        let Params { workload, step, .. } = self.params;
        let extends_step =
            step.is_some_and(|step| self.schedule.count >= step.extension.base_count);
        if !self.is_measured {
            Some(Write::Create)
        } else if extends_step && !workload.mode.measures_deletes_of_extension() {
            Some(Write::Delete)
        } else {
            None
        }
    }
}
