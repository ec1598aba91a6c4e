//! `JobLifecycleLatency`: how long jobs take to start and to complete.

use kperf_sdk::benchmark::prelude::*;
use workload::tracked_objects::stamp;

use super::{MINUTE, Selector, pod_startup::transition_latencies::Definition};
use crate::test_config::decode::Fields;
use crate::{
    execute::{Execution, StepError, TrackerSet, WaitProgress},
    names::{code, metric},
};

#[derive(Clone, Debug)]
pub enum Task {
    Start(Selector),
    /// `timeout_ns` is the timeout for the jobs to complete.
    Gather {
        timeout_ns: u64,
    },
}

/// Indices of the milestones in [`tracker_options`].
const CREATE: usize = 0;
const START: usize = 1;
const COMPLETE: usize = 2;

/// Names of the transitions, with the indices of their two milestones.
const TRANSITIONS: [(&str, usize, usize); 3] = [
    (metric::CREATE_TO_START.as_str(), CREATE, START),
    (metric::START_TO_COMPLETE.as_str(), START, COMPLETE),
    (metric::CREATE_TO_COMPLETE.as_str(), CREATE, COMPLETE),
];

impl Task {
    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let selector = Selector::read(fields)?;
        let timeout_ns = fields.duration_ns("timeout")?.unwrap_or(10 * MINUTE);
        Ok(match action {
            "start" => Some(Self::Start(selector)),
            "gather" => Some(Self::Gather { timeout_ns }),
            _ => None,
        })
    }

    pub(super) async fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        match self {
            Self::Start(selector) => {
                let namespaces = &execution.shared.namespaces;
                execution.state.job_latency.start(|| {
                    TrackerSet::start(selector, namespaces, |scope| {
                        tracker_options(identifier, scope)
                    })
                })
            }
            Self::Gather { timeout_ns } => gather(identifier, *timeout_ns, execution).await,
        }
    }
}

fn tracker_options(identifier: &str, scope: Scope) -> TrackerOptions {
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
) -> Result<(), StepError> {
    let jobs = execution.state.job_latency.take()?;
    let wait = execution.wait(timeout_ns, |_| {
        let (complete, total) = (jobs.reached("complete"), jobs.observed_count());
        Ok((complete < total).then(|| WaitProgress {
            done: complete,
            total,
            reason: format!("{complete} of {total} jobs are complete"),
        }))
    });
    let result = wait.await;
    match result {
        // As in ClusterLoader2, incomplete jobs do not stop the test. The completed jobs are reported.
        Err(StepError::Failed(reason)) => {
            findings::warning(code::JOBS_INCOMPLETE, &format!("{identifier}: {reason}"));
        }
        other => other?,
    }
    jobs.stop();
    let definition = execution.shared.config.definition;
    let definition = definition.unwrap_or(Definition::Api2024);
    let records = Vec::from_iter(jobs.objects());
    let labels = execution.distribution_labels("JobLifecycleLatency", identifier);
    let labels = [&labels[..], &[definition.report_label()]].concat();
    jobs.report_results(&labels, "complete");
    let arrivals_ns = Vec::from_iter(records.iter().map(ObjectRecord::arrival_ns));
    for (name, from, to) in TRANSITIONS {
        let samples = records
            .iter()
            .map(|job| sample(definition, &stamp(job, from), &stamp(job, to)));
        tracking::report_latencies_by_arrival(
            name,
            &labels,
            &jobs.samples("jobs", samples),
            &arrivals_ns,
        );
    }
    Ok(())
}

fn sample(definition: Definition, start: &Timestamp, end: &Timestamp) -> LatencySample {
    let latency_ns = match definition {
        Definition::Watch2026 => end.elapsed_since(start),
        Definition::Api2024 => (start.api_unix_us > 0 && end.api_unix_us > 0)
            .then(|| end.api_unix_us.saturating_sub(start.api_unix_us) * 1_000),
    };
    match latency_ns {
        Some(ns) => LatencySample::Exact(ns),
        None if end.is_reached() => LatencySample::Untimed(None),
        None => LatencySample::Unfinished,
    }
}
