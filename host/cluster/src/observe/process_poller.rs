//! Converts the consecutive readings of a local process and its descendants to the usage of one instance.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Instant,
};

use super::{
    Instance, LocalProcess, Quantity, Reading, Round, Value,
    local_process::{ProcessUsage, UnreadPeak},
    replicas::LOCAL_INSTANCE,
};

pub struct ProcessPoller {
    process: LocalProcess,
    unread_peak: Arc<UnreadPeak>,
    previous_time: Option<Instant>,
    previous: Vec<ProcessUsage>,
}

impl ProcessPoller {
    pub fn new(process: &LocalProcess) -> Self {
        Self {
            unread_peak: process.add_reader(),
            process: process.clone(),
            previous_time: None,
            previous: Vec::new(),
        }
    }

    /// Makes the next reading count from the start of a new process.
    pub fn forget_process(&mut self) {
        self.previous.clear();
    }

    pub fn poll(&mut self) -> Round {
        let known = Vec::from_iter(self.previous.iter().map(|process| process.id));
        let usage = self.process.read(&self.unread_peak, &known);
        let usage = usage.map_err(|error| error.to_string())?;
        let at = Instant::now();
        let since = self.previous_time.replace(at);
        let cpu = since.map_or(0.0, |_| cpu_increase(&self.previous, &usage.processes));
        let memory = usage
            .processes
            .iter()
            .map(|process| process.resident_bytes)
            .sum();
        self.previous = usage.processes;
        let reading = Reading {
            since: since.unwrap_or(at),
            at,
            latency: 0.0,
            values: vec![
                (Quantity::Cpu, Value::Increase(cpu)),
                (Quantity::Memory, Value::Gauge(memory)),
            ],
            timestamps: BTreeMap::new(),
            incomplete: BTreeSet::new(),
        };
        Ok(vec![Instance {
            peak_memory: usage.peak_bytes,
            ..Instance::new(LOCAL_INSTANCE.to_owned(), Ok(Some(reading)))
        }])
    }
}

/// The whole CPU time of an exited process passes to its parent, including the part that has been counted already.
fn cpu_increase(before: &[ProcessUsage], after: &[ProcessUsage]) -> f64 {
    let mut unmatched = BTreeMap::from_iter(before.iter().map(|process| (process.id, *process)));
    let (mut own, mut reaped) = (0.0, 0.0);
    for process in after {
        let earlier = unmatched.remove(&process.id).unwrap_or_default();
        own += (process.cpu_seconds - earlier.cpu_seconds).max(0.0);
        reaped += process.reaped_cpu_seconds - earlier.reaped_cpu_seconds;
    }
    let counted: f64 = unmatched
        .values()
        .map(|exited| exited.cpu_seconds + exited.reaped_cpu_seconds)
        .sum();
    own + (reaped - counted).max(0.0)
}
