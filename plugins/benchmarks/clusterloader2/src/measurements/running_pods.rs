//! `WaitForRunningPods`: waits until an exact number of pods are running and ready.

mod state_counts;

use kperf_sdk::Failure;
use kperf_sdk::benchmark::{
    cluster::Kind,
    tracking::{Check, Milestone, TrackerOptions},
};

use self::state_counts::{CAPTURES, PodStates};
use super::{MINUTE, Selector};
use crate::execute::{Execution, StepError, TrackerSet, WaitProgress};
use crate::test_config::decode::Fields;

#[derive(Clone, Debug)]
pub struct WaitParams {
    pub(super) selector: Selector,
    /// Exact number of pods that must be running and ready.
    desired: u32,
    timeout_ns: u64,
    /// True if a timeout stops the test.
    is_fatal: bool,
}

impl WaitParams {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        // `refreshInterval` has no effect because the pods are watched, not polled.
        fields.take("refreshInterval");
        Ok(Self {
            selector: Selector::read(fields)?,
            desired: fields.required("desiredPodCount", Fields::count)?,
            timeout_ns: fields.duration_ns("timeout")?.unwrap_or(MINUTE),
            is_fatal: fields.boolean("isFatal")?.unwrap_or(false),
        })
    }

    pub(super) async fn wait(&self, execution: &mut Execution<'_>) -> Result<(), StepError> {
        let pods = TrackerSet::start(&self.selector, &execution.shared.namespaces, |scope| {
            let options = TrackerSet::options_with_deletion(
                "WaitForRunningPods",
                Kind::new("v1", "Pod"),
                scope,
            )
            .milestone(
                Milestone::new("ready")
                    .when(Check::equals("/status/phase", "Running"))
                    .when(Check::condition("Ready")),
            );
            CAPTURES.into_iter().fold(options, TrackerOptions::capture)
        })?;
        let total = self.desired.into();
        let result = execution
            .wait(self.timeout_ns, |is_last| {
                let done = pods.reached("ready");
                // Read the pods only once enough of them may be ready.
                if done < total && !is_last {
                    let reason = String::new();
                    return Ok(Some(WaitProgress {
                        done,
                        total,
                        reason,
                    }));
                }
                let mut states = PodStates::default();
                pods.for_each_present(|pod| states.add(pod));
                Ok((!states.are_exactly(self.desired)).then(|| WaitProgress {
                    done,
                    total,
                    reason: format!("pods: {}", states.describe(self.desired)),
                }))
            })
            .await;
        match result {
            Err(StepError::Failed(message)) if self.is_fatal => Err(StepError::Fatal(message)),
            other => other,
        }
    }
}
