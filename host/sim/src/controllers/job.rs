//! Controller for Jobs: runs up to `parallelism` pods until `completions` pods have succeeded.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};

use super::{
    Kind, Worker, condition,
    delay_queue::Step,
    object_crud::{BURST, ChildName, add_labels, from_template, u64_or},
    owner_index::{Counts, Phase},
};
use crate::{
    json_accessors::{array_items, ensure_object},
    store::Object,
    timestamps::now_rfc3339,
};

const COMPLETION_INDEX_KEY: &str = "batch.kubernetes.io/job-completion-index";

impl Worker {
    pub(super) fn sync_job(&mut self, namespace: &str, name: &str) {
        let Some(job) = self.read_active(Kind::Job, namespace, name) else {
            return;
        };
        if is_finished(&job.value) {
            return;
        }
        let spec = &job.value["spec"];
        let parallelism = u64_or(&spec["parallelism"], 1);
        let completions = u64_or(&spec["completions"], parallelism);
        let initial_counts = self.members.counts(job.uid());
        // Pods that succeeded still count after they were deleted.
        let succeeded = initial_counts
            .succeeded
            .max(u64_or(&job.value["status"]["succeeded"], 0));
        let complete = succeeded >= completions;
        let failed = initial_counts.failed > u64_or(&spec["backoffLimit"], 6);
        if complete || failed || spec["suspend"] == true {
            self.delete_surplus(Kind::Pod, &job, usize::MAX);
        } else {
            let desired = parallelism.min(completions - succeeded);
            let unfinished = initial_counts.active + initial_counts.terminating;
            if unfinished < desired {
                self.create_job_pods(&job, desired - unfinished, completions);
            } else if initial_counts.active > desired {
                let surplus =
                    usize::try_from(initial_counts.active - desired).unwrap_or(usize::MAX);
                self.delete_surplus(Kind::Pod, &job, surplus);
            }
        }
        let counts = self.members.counts(job.uid());
        let outcome = match (complete, failed) {
            (true, _) => Some(JobOutcome::Complete),
            (_, true) => Some(JobOutcome::Failed),
            _ => None,
        };
        let updated = self.write_status(Kind::Job, &job, |value| {
            write_status(value, counts, succeeded, outcome);
        });
        let time_to_live = spec["ttlSecondsAfterFinished"].as_u64();
        if let (Some(job), Some(seconds), Some(_)) = (updated, time_to_live, outcome) {
            self.enqueue_after(Duration::from_secs(seconds), Step::Expire, &job);
        }
    }

    fn create_job_pods(&mut self, job: &Object, missing: u64, completions: u64) {
        let uid = job.uid();
        let mut value = from_template(&job.value["spec"]["template"]);
        let labels = [
            ("batch.kubernetes.io/controller-uid", uid),
            ("batch.kubernetes.io/job-name", job.name()),
            ("controller-uid", uid),
            ("job-name", job.name()),
        ];
        add_labels(&mut value, &labels);
        let batch_size = missing.min(BURST);
        let indices: Vec<Option<u64>> = if job.value["spec"]["completionMode"] == "Indexed" {
            let taken: BTreeSet<u64> = self
                .members
                .group(uid)
                .into_iter()
                .flat_map(|group| group.members.values())
                .filter(|member| member.phase != Phase::Failed)
                .filter_map(|member| member.index)
                .collect();
            (0..completions)
                .filter(|index| !taken.contains(index))
                .take(usize::try_from(batch_size).unwrap_or(usize::MAX))
                .map(Some)
                .collect()
        } else {
            (0..batch_size).map(|_| None).collect()
        };
        for index in indices {
            let mut value = value.clone();
            let mut prefix = format!("{}-", job.name());
            if let Some(index) = index {
                prefix = format!("{}-{index}-", job.name());
                let index = index.to_string();
                add_labels(&mut value, &[(COMPLETION_INDEX_KEY, &index)]);
                value["metadata"]["annotations"][COMPLETION_INDEX_KEY] = json!(index);
            }
            let name = ChildName::Prefix(&prefix);
            let pod = self.create_child(Kind::Pod, Kind::Job, job, name, value);
            if pod.is_none() {
                return;
            }
        }
        if missing > BURST {
            self.requeue(Kind::Job, job);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JobOutcome {
    Complete,
    Failed,
}

fn is_finished(job: &Value) -> bool {
    condition::is_true(job, "Complete") || condition::is_true(job, "Failed")
}

fn write_status(job: &mut Value, counts: Counts, succeeded: u64, outcome: Option<JobOutcome>) {
    let now = now_rfc3339();
    let is_suspended = job["spec"]["suspend"] == true;
    let was_suspended =
        array_items(&job["status"]["conditions"]).any(|condition| condition["type"] == "Suspended");
    let status = &mut job["status"];
    if !is_suspended && status["startTime"].is_null() {
        status["startTime"] = json!(now);
    }
    for (field, count) in [
        ("active", counts.active),
        ("succeeded", succeeded),
        ("failed", counts.failed),
    ] {
        if count > 0 {
            status[field] = json!(count);
        } else {
            ensure_object(status).remove(field);
        }
    }
    status["ready"] = json!(counts.ready);
    status["terminating"] = json!(counts.terminating);
    status["uncountedTerminatedPods"] = json!({});
    if is_suspended {
        let reason_and_message = ("JobSuspended", "Job suspended");
        condition::set(job, "Suspended", true, reason_and_message, &now);
    } else if was_suspended {
        let reason_and_message = ("JobResumed", "Job resumed");
        condition::set(job, "Suspended", false, reason_and_message, &now);
    }
    let (condition_types, reason_and_message) = match outcome {
        Some(JobOutcome::Complete) => {
            job["status"]["completionTime"] = json!(now);
            let message = "Reached expected number of succeeded pods";
            let condition_types = ["SuccessCriteriaMet", "Complete"];
            (condition_types, ("CompletionsReached", message))
        }
        Some(JobOutcome::Failed) => {
            let message = "Job has reached the specified backoff limit";
            (
                ["FailureTarget", "Failed"],
                ("BackoffLimitExceeded", message),
            )
        }
        None => return,
    };
    for condition_type in condition_types {
        condition::set(job, condition_type, true, reason_and_message, &now);
    }
}
