//! Selects the period of the controller's metrics, so that its work belongs to the objects that were created within it.
//!
//! In a flow, the period starts after the warm-up, whose objects still exist. It ends when all objects have arrived, and no more
//! objects exist than at its start. The deletions of the warm-up's objects then stand for those of the last measured objects.
//! If many objects of the warm-up are not ready at its end, no such period exists, and the whole flow counts with all its objects.

use std::cell::Cell;

use kperf_sdk::benchmark::prelude::*;

use super::Params;
use crate::{object::Write, population::Population};

/// The work for the warm-up's unready objects may fall into the period, so there may be one for this many measured objects.
const OBJECTS_PER_UNREADY: u64 = 20;

/// The objects that will still cause work.
#[derive(Clone, Copy)]
struct Pending {
    existing: usize,
    unready: usize,
}

impl Pending {
    fn count(population: &Population<'_>) -> Self {
        let objects = population.objects.values();
        Self {
            existing: objects.len(),
            unready: objects
                .filter(|object| object.write() == Write::Create)
                .count(),
        }
    }
}

pub(super) struct ControllerPeriod<'a> {
    params: Params<'a>,
    pub(super) start_ns: Cell<u64>,
    /// The objects that the server had created before the period.
    earlier_objects: Cell<u64>,
    /// `None` unless the period has yet to end before the last object does.
    at_start: Cell<Option<Pending>>,
}

impl<'a> ControllerPeriod<'a> {
    pub(super) fn start(params: Params<'a>) -> Result<Self, Failure> {
        let period = Self {
            params,
            start_ns: Cell::default(),
            earlier_objects: Cell::default(),
            at_start: Cell::default(),
        };
        period.take_baseline()?;
        Ok(period)
    }

    fn take_baseline(&self) -> Result<(), Failure> {
        if let Some(controller) = &self.params.workload.controller {
            controller.start(self.params.step_name())?;
        }
        self.start_ns.set(run::now_ns());
        Ok(())
    }

    /// Discards the values of a flow's warm-up, if possible. `planned` is the number of measured objects, as far as it is known.
    pub(super) fn restart(&self, population: &Population<'_>, planned: u64) -> Result<(), Failure> {
        let Some(controller) = &self.params.workload.controller else {
            return Ok(());
        };
        let pending = Pending::count(population);
        // The last object has only just arrived.
        let max_unready = 1 + planned.max(population.created) / OBJECTS_PER_UNREADY;
        if pending.unready as u64 > max_unready {
            let message = "many objects of the warm-up were not ready at its end, so the controller's metrics and its costs per \
                object include the warm-up and its objects";
            controller.warn_once(findings::detail, message);
            return Ok(());
        }
        self.at_start.set((pending.existing > 0).then_some(pending));
        self.earlier_objects.set(population.created);
        self.take_baseline()
    }

    /// Ends the period once as little work is pending as at its start. All objects must have arrived.
    pub(super) fn stop_if_balanced(&self, population: &Population<'_>) {
        if let Some(start) = self.at_start.get()
            && let Some(controller) = &self.params.workload.controller
            && population.objects.len() <= start.existing
            && Pending::count(population).unready <= start.unready
        {
            controller.stop();
            self.at_start.set(None);
        }
    }

    /// Returns how many of the `created` objects belong to the period.
    pub(super) fn objects(&self, created: u64) -> u64 {
        created - self.earlier_objects.get()
    }
}
