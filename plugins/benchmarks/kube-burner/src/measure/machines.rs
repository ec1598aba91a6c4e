//! VirtualMachines: kube-burner counts the latencies of an instance and its pod from the creation of the machine.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;

/// When the machines of a job were created, by namespace and name, which their instances share.
#[derive(Debug, Default)]
pub(super) struct Machines(BTreeMap<(String, String), Vec<Stamp>>);

impl Machines {
    /// Machines that were there before the job are left out: it only started them. Of those with the same name, the
    /// first tracker's count.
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

    /// The time from which an object's latencies count: the creation of its machine, or else its own.
    pub(super) fn start_of(&self, object: &Tracked, machine: String) -> Option<Stamp> {
        let own = *object.stamps.first()?;
        let place = (object.namespace.clone(), machine);
        let machines = self.0.get(&place).into_iter().flatten();
        // Churn creates machines with the same names again.
        let mut latest_first = machines.rev();
        let machine = latest_first.find(|machine| machine.received_ns <= own.received_ns);
        Some(machine.copied().unwrap_or(own))
    }
}

#[cfg(test)]
mod tests;
