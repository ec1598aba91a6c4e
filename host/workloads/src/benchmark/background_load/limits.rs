//! Limits on a benchmark's loads, so that a plugin cannot exhaust the memory of this process or start more runners than
//! this machine or the cluster can hold.

use std::sync::Arc;

use kperf_engine::config::EngineConfig;
use kperf_input::profile::{MAX_CLIENTS, MAX_CONNS};
use kperf_runtime::{Failure, failure};
use parking_lot::Mutex;

use crate::{load::phases::PreparedPhase, runner_group::Placement};

/// Maximum number of concurrent loads.
const MAX_CONCURRENT_LOADS: u64 = 64;
const MAX_LOADS_PER_RUN: u64 = 10_000;
const MAX_RUNNERS_PER_LOAD: u64 = 10_000;
/// Maximum number of concurrent runner pods, across all loads.
const MAX_PODS: u64 = MAX_RUNNERS_PER_LOAD;
/// Maximum number of concurrent local runner processes, across all loads.
const MAX_PROCESSES: u64 = 64;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Usage {
    loads: u64,
    conns: u64,
    clients: u64,
    /// Pods or processes.
    runners: u64,
    /// All loads so far. Unlike the other counts, it is never released.
    started: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Senders {
    /// This process, with the connections and clients of all runners.
    InProcess { conns: u32, clients: u32 },
    /// One local process per runner.
    Processes,
    /// One pod per runner.
    Pods,
}

impl Senders {
    pub(super) fn in_process(specs: &[PreparedPhase], config: &EngineConfig) -> Self {
        let clients = specs.iter().map(|spec| spec.config.clients).max();
        Self::InProcess {
            conns: config.conns,
            clients: clients.unwrap_or(0),
        }
    }

    pub(super) fn for_placement(placement: &Placement) -> Self {
        match placement {
            Placement::Local(_) => Self::Processes,
            Placement::Cluster { .. } => Self::Pods,
        }
    }
}

#[derive(Default)]
pub(super) struct LoadLimits(Arc<Mutex<Usage>>);

/// A load's share of the limits. Released when dropped.
#[derive(Debug)]
pub(super) struct LoadPermit {
    usage: Arc<Mutex<Usage>>,
    reserved: Usage,
}

impl LoadLimits {
    pub(super) fn acquire(
        &self,
        load: &str,
        runners: u32,
        senders: Senders,
    ) -> Result<LoadPermit, Failure> {
        let mut usage = self.0.lock();
        let base = Usage {
            loads: 1,
            started: 1,
            ..Usage::default()
        };
        let runners = u64::from(runners);
        let reserved = match senders {
            Senders::InProcess { conns, clients } => Usage {
                conns: conns.into(),
                clients: clients.into(),
                ..base
            },
            Senders::Processes | Senders::Pods => Usage { runners, ..base },
        };
        let (runner_resource, max_runners) = match senders {
            Senders::Processes => ("concurrent local runner processes", MAX_PROCESSES),
            Senders::InProcess { .. } | Senders::Pods => ("concurrent runners", MAX_PODS),
        };
        let check = |resource: &str, total: u64, max: u64| {
            if total > max {
                let message =
                    format!("load `{load}`: {total} {resource} exceed the limit of {max}");
                return Err(failure("invalid", message));
            }
            Ok(())
        };
        let total = Usage {
            loads: usage.loads.saturating_add(reserved.loads),
            conns: usage.conns.saturating_add(reserved.conns),
            clients: usage.clients.saturating_add(reserved.clients),
            runners: usage.runners.saturating_add(reserved.runners),
            started: usage.started.saturating_add(reserved.started),
        };
        check("runners in one load", runners, MAX_RUNNERS_PER_LOAD)?;
        check("loads in one run", total.started, MAX_LOADS_PER_RUN)?;
        check("concurrent loads", total.loads, MAX_CONCURRENT_LOADS)?;
        check(runner_resource, total.runners, max_runners)?;
        check("concurrent connections", total.conns, MAX_CONNS.into())?;
        check("concurrent clients", total.clients, MAX_CLIENTS.into())?;
        *usage = total;
        Ok(LoadPermit {
            usage: Arc::clone(&self.0),
            reserved,
        })
    }
}

impl Drop for LoadPermit {
    fn drop(&mut self) {
        let mut usage = self.usage.lock();
        usage.loads -= self.reserved.loads;
        usage.conns -= self.reserved.conns;
        usage.clients -= self.reserved.clients;
        usage.runners -= self.reserved.runners;
    }
}

#[cfg(test)]
mod tests;
