//! `WaitForFinishedJobs`: waits until all selected jobs have completed or failed.

use kperf_sdk::Failure;
use kperf_sdk::benchmark::cluster::Kind;

use super::{MINUTE, Selector, expected_objects::ExpectedObjects, wait_for_conditions};
use crate::execute::{Execution, StepError, TrackerSet, WaitProgress};
use crate::test_config::decode::Fields;

#[derive(Clone, Debug)]
pub enum Task {
    /// Selects the jobs that `gather` waits for.
    Start(Selector),
    Gather {
        timeout_ns: u64,
    },
}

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

    pub(super) async fn run(&self, execution: &mut Execution<'_>) -> Result<(), StepError> {
        let slot = &mut execution.state.finished_jobs;
        let timeout_ns = match self {
            Self::Start(selector) => {
                return slot.start(|| Ok(ExpectedObjects::new("Job", selector)));
            }
            Self::Gather { timeout_ns } => *timeout_ns,
        };
        let expected = slot.get()?.clone();
        // The watch can start this late because it also returns existing jobs.
        let jobs = TrackerSet::start(&expected.selector, &execution.shared.namespaces, |scope| {
            TrackerSet::options_with_deletion(
                "WaitForFinishedJobs",
                Kind::new("batch/v1", "Job"),
                scope,
            )
            .capture("/status/conditions")
        })?;
        expected
            .wait_for_first(|| jobs.observed_count(), timeout_ns, execution)
            .await?;
        execution
            .wait(timeout_ns, |_| {
                let (mut total, mut unfinished) = (0, Vec::new());
                jobs.for_each_present(|job| {
                    total += 1;
                    if !wait_for_conditions::captured(job)
                        .any(|condition| matches!(&*condition, "Complete=True" | "Failed=True"))
                    {
                        unfinished.push(format!("{}/{}", job.namespace, job.name));
                    }
                });
                Ok(WaitProgress::from_pending(
                    &unfinished,
                    total,
                    "jobs have not finished",
                ))
            })
            .await
    }
}
