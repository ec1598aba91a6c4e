//! `ClusterOOMsTracker`: OOM-killed processes, as reported in Events by node-problem-detector.

use kperf_sdk::benchmark::prelude::*;

use super::{Selector, pod_startup::transition_latencies::parse_unix_us};
use crate::test_config::decode::Fields;
use crate::{
    execute::{DefaultNamespaces, Execution, StepError, TrackerSet},
    names::code,
};

/// Determines which OOM kills fail the test.
#[derive(Clone, Debug)]
pub struct OomPolicy {
    ignored_processes: Vec<String>,
    /// True if an OOM kill of any other process fails the test.
    is_enforced: bool,
}

pub(crate) struct OomTracker {
    events: TrackerSet,
    start_unix_us: i64,
}

/// An entry of ClusterLoader2's summary.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct OomKill {
    node: String,
    process: String,
    memory: String,
    pid: String,
    time: String,
}

#[derive(Default, Serialize)]
struct Summary {
    failures: Vec<OomKill>,
    ignored: Vec<OomKill>,
    /// OOM kills from before the measurement started.
    past: Vec<OomKill>,
}

impl OomPolicy {
    /// Returns `None` if the test config does not enable the tracker.
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let is_enabled = fields.boolean("clusterOOMsTrackerEnabled")?;
        let processes = fields.string("clusterOOMsIgnoredProcesses")?;
        let is_enforced = fields.boolean("clusterOOMsFailureEnabled")?;
        Ok((is_enabled == Some(true)).then(|| Self {
            ignored_processes: processes
                .iter()
                .flat_map(|list| list.split(','))
                .map(str::to_owned)
                .collect(),
            is_enforced: is_enforced.unwrap_or(true),
        }))
    }

    pub(super) fn gather(
        &self,
        tracker: OomTracker,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        tracker.events.catch_up("seen")?;
        tracker.events.stop();
        let (mut summary, mut aggregated) = (Summary::default(), Vec::new());
        tracker.events.for_each(|event| {
            let kill = OomKill::from_captures(&event.captures);
            if parse_unix_us(&kill.time).is_none_or(|time_us| time_us < tracker.start_unix_us) {
                summary.past.push(kill);
                return;
            }
            // From the tenth similar Event on, client-go aggregates them into one Event and replaces its message each
            // time.
            let count = event.captures.get(COUNT_INDEX);
            let count: u64 = count.and_then(|count| count.parse().ok()).unwrap_or(1);
            if count > 1 {
                aggregated.push(format!(
                    "{count} processes were OOM-killed on {}, but the aggregated Event names only the last process; see the node's kernel log",
                    kill.node
                ));
            }
            let list = match self.ignored_processes.contains(&kill.process) {
                true => &mut summary.ignored,
                false => &mut summary.failures,
            };
            list.push(kill);
        });
        execution.report_document("ClusterOOMsTracker", &summary);
        for message in aggregated {
            let is_enforced = false;
            execution.report_violation(code::OUT_OF_MEMORY, message, is_enforced);
        }
        for OomKill { node, process, .. } in &summary.failures {
            let message = format!("{process} was OOM-killed on {node}");
            execution.report_violation(code::OUT_OF_MEMORY, message, self.is_enforced);
        }
        Ok(())
    }
}

impl OomTracker {
    pub(super) fn start(context: &RunContext) -> Result<Self, Failure> {
        let selector = Selector {
            fields: "reason=OOMKilling".to_owned(),
            ..Selector::default()
        };
        let all_namespaces = DefaultNamespaces::only(vec![String::new()]);
        let events = TrackerSet::start(&selector, &all_namespaces, |scope| {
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
/// Indices into [`CAPTURES`].
const NODE_INDEX: usize = 0;
const MESSAGE_INDEX: usize = 1;
const EVENT_TIME_INDEX: usize = 2;
const FIRST_TIMESTAMP_INDEX: usize = 3;
const COUNT_INDEX: usize = 4;

impl OomKill {
    fn from_captures(captures: &[String]) -> Self {
        let text =
            |index: usize| -> Option<String> { serde_json::from_str(captures.get(index)?).ok() };
        let message = text(MESSAGE_INDEX).unwrap_or_default();
        let (pid, process, memory) = parse_oom_message(&message).unwrap_or_default();
        Self {
            node: text(NODE_INDEX).unwrap_or_default(),
            process: process.to_owned(),
            memory: memory.to_owned(),
            pid: pid.to_owned(),
            time: text(EVENT_TIME_INDEX)
                .or_else(|| text(FIRST_TIMESTAMP_INDEX))
                .unwrap_or_default(),
        }
    }
}

/// Extracts the PID, process name and virtual memory size from a kernel OOM message.
fn parse_oom_message(message: &str) -> Option<(&str, &str, &str)> {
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
    fn parses_kernel_oom_kill_message() {
        let message = "Memory cgroup out of memory: Killed process 123 (a (b)) total-vm:1680kB, anon-rss:4kB, \
                       file-rss:0kB, shmem-rss:0kB";
        assert_eq!(parse_oom_message(message), Some(("123", "a (b)", "1680kB")));
        assert_eq!(parse_oom_message("something else"), None);
    }
}
