//! `JobLifecycleLatency`: how long jobs take to start and to complete.

use kperf_sdk::benchmark::prelude::*;
use workload::label;

use super::{MINUTE, Selector, pod_startup::moments::Definition, times};
use crate::cl2::decode::Fields;
use crate::execute::{Execution, Followed, Left, Trouble};

#[derive(Clone, Debug)]
pub enum Task {
    Start(Selector),
    /// `timeout_ns` is the timeout for the jobs to complete.
    Gather {
        timeout_ns: u64,
    },
}

/// Names of the transitions, with the indices of their two milestones.
const TRANSITIONS: [(&str, usize, usize); 3] = [
    ("create_to_start", 0, 1),
    ("start_to_complete", 1, 2),
    ("create_to_complete", 0, 2),
];

impl Task {
    pub(super) fn read(verb: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let selector = Selector::read(fields)?;
        let timeout_ns = fields.duration_ns("timeout")?.unwrap_or(10 * MINUTE);
        Ok(match verb {
            "start" => Some(Self::Start(selector)),
            "gather" => Some(Self::Gather { timeout_ns }),
            _ => None,
        })
    }

    pub(super) async fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), Trouble> {
        match self {
            Self::Start(selector) => {
                let namespaces = &execution.shared.namespaces;
                execution.started.job_latency.start(|| {
                    Followed::start(selector, namespaces, |scope| options(identifier, scope))
                })
            }
            Self::Gather { timeout_ns } => gather(identifier, *timeout_ns, execution).await,
        }
    }
}

fn options(identifier: &str, scope: Scope) -> TrackerOptions {
    TrackerOptions::new(identifier, Kind::new("batch/v1", "Job"), scope)
        .milestone(Milestone::new("create").api_time("/metadata/creationTimestamp"))
        .milestone(
            Milestone::new("start")
                .when(Check::exists("/status/startTime"))
                .api_time("/status/startTime"),
        )
        .milestone(
            Milestone::new("complete")
                .when(Check::condition("Complete"))
                .api_time("/status/completionTime"),
        )
}

async fn gather(
    identifier: &str,
    timeout_ns: u64,
    execution: &mut Execution<'_>,
) -> Result<(), Trouble> {
    let jobs = execution.started.job_latency.take()?;
    let complete = execution.wait(timeout_ns, |_| {
        let (complete, all) = (jobs.reached("complete"), jobs.seen());
        Ok((complete < all).then(|| Left {
            done: complete,
            all,
            why: format!("{complete} of {all} jobs are complete"),
        }))
    });
    let complete = complete.await;
    match complete {
        // As in ClusterLoader2, incomplete jobs do not stop the test. The completed jobs are reported.
        Err(Trouble::Step(why)) => {
            findings::warning("jobs-incomplete", &format!("{identifier}: {why}"));
        }
        complete => complete?,
    }
    jobs.stop();
    let definition = execution.shared.config.definition;
    let definition = definition.unwrap_or(Definition::Api2024);
    let is_by_api = definition == Definition::Api2024;
    let mut stamps: Vec<Vec<u64>> = Vec::new();
    jobs.for_each(|job| {
        let moment = match is_by_api {
            true => |stamp: &Stamp| stamp.api_unix_us * 1_000,
            false => times::exact,
        };
        stamps.push(job.stamps.iter().map(moment).collect());
    });
    let labels = execution.labels_of("JobLifecycleLatency", identifier);
    let labels = [&labels[..], &[label("definition", definition.name())]].concat();
    for (name, from, to) in TRANSITIONS {
        let times = match is_by_api {
            true => times::by_api(&stamps, from, to),
            false => times::between(&stamps, from, to),
        };
        workload::report_times(name, &labels, &times, stamps.len() - times.len());
    }
    Ok(())
}
