//! VM creation times: kube-burner measures the latencies of a VMI and its pod from the creation of the VirtualMachine.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;

/// Creation times of a job's VMs by namespace and name. A VMI has the same name as its VM.
#[derive(Debug, Default)]
pub(super) struct VmCreationTimes(BTreeMap<(String, String), Vec<(Timestamp, u64)>>);

impl VmCreationTimes {
    /// Omits VMs that existed before the measurement started at `start_ns`, because the job only started them. If several
    /// trackers have the same name, the first tracker takes precedence.
    pub(super) fn from_trackers(trackers: &[Tracker], start_ns: u64) -> Self {
        let mut times = Self::default();
        for tracker in trackers {
            let mut tracked = Self::default();
            tracker
                .all_records()
                .for_each(|vm| tracked.add(vm, start_ns));
            for (key, created) in tracked.0 {
                times.0.entry(key).or_insert(created);
            }
        }
        times
    }

    fn add(&mut self, vm: ObjectRecord, start_ns: u64) {
        let created = vm
            .timestamps
            .first()
            .filter(|created| created.exact || vm.sent_ns > start_ns);
        if let Some(created) = created.copied() {
            let key = (vm.namespace, vm.name);
            self.0.entry(key).or_default().push((created, vm.sent_ns));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the time from which an object's latencies are measured: the creation of its VM, or else its own
    /// creation.
    pub(super) fn start_time(&self, object: &ObjectRecord, vm_name: String) -> Option<Timestamp> {
        Some(self.start_and_request(object, vm_name)?.0)
    }

    /// Also returns when the run has requested that creation, or 0.
    pub(super) fn start_and_request(
        &self,
        object: &ObjectRecord,
        vm_name: String,
    ) -> Option<(Timestamp, u64)> {
        let object_created = *object.timestamps.first()?;
        let key = (object.namespace.clone(), vm_name);
        let creations = self.0.get(&key).into_iter().flatten();
        // Churn recreates VMs with the same names.
        let mut latest_first = creations.rev();
        let vm_created = latest_first
            .find(|(vm_created, _)| vm_created.received_ns <= object_created.received_ns);
        Some(
            vm_created
                .copied()
                .unwrap_or((object_created, object.earliest_start_ns)),
        )
    }
}

#[cfg(test)]
mod tests;
