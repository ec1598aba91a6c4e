//! VM creation times: kube-burner measures the latencies of a VMI and its pod from the creation of the VirtualMachine.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;

/// Creation times of a job's VMs by namespace and name. A VMI has the same name as its VM.
#[derive(Debug, Default)]
pub(super) struct Machines(BTreeMap<(String, String), Vec<Stamp>>);

impl Machines {
    /// Omits VMs that existed before the job, because the job only started them. If several trackers have the same
    /// name, the first tracker takes precedence.
    pub(super) fn of(trackers: &[Tracker]) -> Self {
        let mut machines = Self::default();
        for tracker in trackers {
            let mut more = Self::default();
            workload::tracked::objects(tracker).for_each(|machine| more.add(machine));
            for (place, created) in more.0 {
                machines.0.entry(place).or_insert(created);
            }
        }
        machines
    }

    fn add(&mut self, machine: Tracked) {
        let created = machine.stamps.first().filter(|created| created.exact);
        if let Some(created) = created.copied() {
            let place = (machine.namespace, machine.name);
            self.0.entry(place).or_default().push(created);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the time from which an object's latencies are measured: the creation of its VM, or else its own
    /// creation.
    pub(super) fn start_of(&self, object: &Tracked, machine: String) -> Option<Stamp> {
        let own = *object.stamps.first()?;
        let place = (object.namespace.clone(), machine);
        let machines = self.0.get(&place).into_iter().flatten();
        // Churn recreates VMs with the same names.
        let mut latest_first = machines.rev();
        let machine = latest_first.find(|machine| machine.received_ns <= own.received_ns);
        Some(machine.copied().unwrap_or(own))
    }
}

#[cfg(test)]
mod tests;
