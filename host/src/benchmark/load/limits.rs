//! Limits on a benchmark's loads, so that a plugin cannot exhaust the memory of this process or start more runners than
//! this machine or the cluster can hold.

use std::sync::Arc;

use kperf_load::plan::EngineConfig;
use kperf_runtime::{Failure, failure};
use parking_lot::Mutex;

use crate::{
    input::profile::{MAX_CLIENTS, MAX_CONNS},
    load::phases::PhaseSpec,
    runner_group::Placement,
};

/// Maximum number of concurrent loads.
const MAX_LOADS: u64 = 64;
const MAX_STARTED: u64 = 10_000;
const MAX_RUNNERS: u64 = 10_000;
/// Maximum number of concurrent runner pods, across all loads.
const MAX_PODS: u64 = MAX_RUNNERS;
/// Maximum number of concurrent local runner processes, across all loads.
const MAX_PROCESSES: u64 = 64;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Used {
    loads: u64,
    conns: u64,
    clients: u64,
    /// Pods or processes.
    runners: u64,
    started: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Senders {
    /// This process, with the connections and clients of all runners.
    Own { conns: u32, clients: u32 },
    /// One local process per runner.
    Processes,
    /// One pod per runner.
    Pods,
}

impl Senders {
    pub(super) fn in_process(specs: &[PhaseSpec], config: &EngineConfig) -> Self {
        let clients = specs.iter().map(|spec| spec.plan.clients).max();
        Self::Own {
            conns: config.conns,
            clients: clients.unwrap_or(0),
        }
    }

    pub(super) fn in_group(placement: &Placement) -> Self {
        match placement {
            Placement::Locally(_) => Self::Processes,
            Placement::Cluster { .. } => Self::Pods,
        }
    }
}

#[derive(Default)]
pub(super) struct LoadLimits(Arc<Mutex<Used>>);

/// A load's share of the limits. Released when dropped.
#[derive(Debug)]
pub(super) struct Taken {
    of: Arc<Mutex<Used>>,
    part: Used,
}

impl LoadLimits {
    pub(super) fn take(
        &self,
        load: &str,
        runners: u32,
        senders: Senders,
    ) -> Result<Taken, Failure> {
        let mut used = self.0.lock();
        let one = Used {
            loads: 1,
            started: 1,
            ..Used::default()
        };
        let runners = u64::from(runners);
        let (part, runners_at_once) = match senders {
            Senders::Own { conns, clients } => {
                let part = Used {
                    conns: conns.into(),
                    clients: clients.into(),
                    ..one
                };
                (part, ("concurrent runners", MAX_PODS))
            }
            Senders::Processes => (
                Used { runners, ..one },
                ("concurrent local runner processes", MAX_PROCESSES),
            ),
            Senders::Pods => (Used { runners, ..one }, ("concurrent runners", MAX_PODS)),
        };
        let checks = [
            ("runners in one load", 0, runners, MAX_RUNNERS),
            ("loads in one run", used.started, part.started, MAX_STARTED),
            ("concurrent loads", used.loads, part.loads, MAX_LOADS),
            (
                runners_at_once.0,
                used.runners,
                part.runners,
                runners_at_once.1,
            ),
            (
                "concurrent connections",
                used.conns,
                part.conns,
                MAX_CONNS.into(),
            ),
            (
                "concurrent clients",
                used.clients,
                part.clients,
                MAX_CLIENTS.into(),
            ),
        ];
        for (what, used, more, most) in checks {
            let wanted = used.saturating_add(more);
            if wanted > most {
                return Err(failure(
                    "invalid",
                    format!("load `{load}`: {wanted} {what} exceed the limit of {most}"),
                ));
            }
        }
        used.started += part.started;
        used.loads += part.loads;
        used.conns += part.conns;
        used.clients += part.clients;
        used.runners += part.runners;
        Ok(Taken {
            of: Arc::clone(&self.0),
            part,
        })
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        let mut used = self.of.lock();
        used.loads -= self.part.loads;
        used.conns -= self.part.conns;
        used.clients -= self.part.clients;
        used.runners -= self.part.runners;
    }
}

#[cfg(test)]
mod tests;
