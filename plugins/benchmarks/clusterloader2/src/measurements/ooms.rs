//! `ClusterOOMsTracker`: OOM-killed processes, as reported in Events by node-problem-detector.

use kperf_sdk::benchmark::prelude::*;

use super::{Selector, pod_startup::moments::unix_us};
use crate::cl2::decode::Fields;
use crate::execute::{Execution, Followed, Namespaces, Trouble};

/// Determines which OOM kills fail the test.
#[derive(Clone, Debug)]
pub struct Allowed {
    processes: Vec<String>,
    /// True if an OOM kill of any other process fails the test.
    is_enforced: bool,
}

pub(crate) struct Started {
    events: Followed,
    start_unix_us: i64,
}

/// An entry of ClusterLoader2's summary.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Killed {
    node: String,
    process: String,
    memory: String,
    pid: String,
    time: String,
}

#[derive(Default, Serialize)]
struct Summary {
    failures: Vec<Killed>,
    ignored: Vec<Killed>,
    /// OOM kills from before the measurement started.
    past: Vec<Killed>,
}

impl Allowed {
    /// Returns `None` if the test config does not enable the tracker.
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let is_wanted = fields.boolean("clusterOOMsTrackerEnabled")?;
        let processes = fields.string("clusterOOMsIgnoredProcesses")?;
        let is_enforced = fields.boolean("clusterOOMsFailureEnabled")?;
        Ok((is_wanted == Some(true)).then(|| Self {
            processes: processes
                .iter()
                .flat_map(|all| all.split(','))
                .map(str::to_owned)
                .collect(),
            is_enforced: is_enforced.unwrap_or(true),
        }))
    }

    pub(super) fn gather(
        &self,
        started: Started,
        execution: &mut Execution<'_>,
    ) -> Result<(), Trouble> {
        started.events.catch_up("seen")?;
        started.events.stop();
        let (mut all, mut unnamed) = (Summary::default(), Vec::new());
        started.events.for_each(|event| {
            let killed = Killed::read(&event.captures);
            if unix_us(&killed.time).is_none_or(|at_us| at_us < started.start_unix_us) {
                all.past.push(killed);
                return;
            }
            // From the tenth similar Event on, client-go aggregates them into one Event and replaces its message each
            // time.
            let count = event.captures.get(COUNT_AT);
            let count: u64 = count.and_then(|count| count.parse().ok()).unwrap_or(1);
            if count > 1 {
                unnamed.push(format!(
                    "{count} processes were OOM-killed on {}, but the aggregated Event names only the last; see the node's kernel log",
                    killed.node
                ));
            }
            let list = match self.processes.contains(&killed.process) {
                true => &mut all.ignored,
                false => &mut all.failures,
            };
            list.push(killed);
        });
        execution.document("ClusterOOMsTracker", &all);
        for message in unnamed {
            execution.judged("out-of-memory", message, false);
        }
        for Killed { node, process, .. } in &all.failures {
            let message = format!("{process} was OOM-killed on {node}");
            execution.judged("out-of-memory", message, self.is_enforced);
        }
        Ok(())
    }
}

impl Started {
    pub(super) fn now(context: &RunContext) -> Result<Self, Failure> {
        let selector = Selector {
            fields: "reason=OOMKilling".to_owned(),
            ..Selector::default()
        };
        let everywhere = Namespaces::only(vec![String::new()]);
        let events = Followed::start(&selector, &everywhere, |scope| {
            let options = TrackerOptions::new("out of memory", Kind::new("v1", "Event"), scope)
                .milestone(Milestone::new("seen"));
            CAPTURES.into_iter().fold(options, TrackerOptions::capture)
        })?;
        let start_unix_us = context.start_unix_us + run::now_ns() / 1_000;
        Ok(Self {
            events,
            start_unix_us: start_unix_us as i64,
        })
    }
}

/// The fields that a tracker captures for each Event. Older Events have no `eventTime`.
const CAPTURES: [&str; 5] = [
    "/involvedObject/name",
    "/message",
    "/eventTime",
    "/firstTimestamp",
    "/count",
];
const COUNT_AT: usize = 4;

impl Killed {
    fn read(captures: &[String]) -> Self {
        let text = |at: usize| -> Option<String> { serde_json::from_str(captures.get(at)?).ok() };
        let message = text(1).unwrap_or_default();
        let (pid, process, memory) = killed(&message).unwrap_or_default();
        Self {
            node: text(0).unwrap_or_default(),
            process: process.to_owned(),
            memory: memory.to_owned(),
            pid: pid.to_owned(),
            time: text(2).or_else(|| text(3)).unwrap_or_default(),
        }
    }
}

/// Extracts the PID, process name and virtual memory size from a kernel OOM message.
fn killed(message: &str) -> Option<(&str, &str, &str)> {
    let (_, rest) = message.split_once("Killed process ")?;
    let (pid, rest) = rest.split_once(" (")?;
    let (process, rest) = rest.rsplit_once(") total-vm:")?;
    let (memory, _) = rest.split_once(", anon-rss:")?;
    Some((pid, process, memory))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernel_names_the_process() {
        let message = "Memory cgroup out of memory: Killed process 123 (a (b)) total-vm:1680kB, anon-rss:4kB, \
                       file-rss:0kB, shmem-rss:0kB";
        assert_eq!(killed(message), Some(("123", "a (b)", "1680kB")));
        assert_eq!(killed("something else"), None);
    }
}
