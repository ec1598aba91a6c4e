//! Controller for Jobs: runs up to `parallelism` pods until `completions` pods have succeeded.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};

use super::{
    Kind, Worker,
    child::{BURST, ChildName, add_labels, count, from_template},
    condition,
    members::{Counts, Phase},
    queue::Step,
};
use crate::{
    json::{as_object, items_of},
    store::Object,
    time::now_rfc3339,
};

const INDEX: &str = "batch.kubernetes.io/job-completion-index";

impl Worker {
    pub(super) fn sync_job(&mut self, namespace: &str, name: &str) {
        let Some(job) = self.read_living(Kind::Job, namespace, name) else {
            return;
        };
        if is_finished(&job.value) {
            return;
        }
        let spec = &job.value["spec"];
        let parallelism = count(&spec["parallelism"], 1);
        let completions = count(&spec["completions"], parallelism);
        let before = self.members.counts(job.uid());
        // Pods that succeeded still count after they were deleted.
        let succeeded = before
            .succeeded
            .max(count(&job.value["status"]["succeeded"], 0));
        let complete = succeeded >= completions;
        let failed = before.failed > count(&spec["backoffLimit"], 6);
        if complete || failed || spec["suspend"] == true {
            self.delete_least_wanted(Kind::Pod, &job, usize::MAX);
        } else {
            let wanted = parallelism.min(completions - succeeded);
            let busy = before.active + before.leaving;
            if busy < wanted {
                self.create_job_pods(&job, wanted - busy, completions);
            } else if before.active > wanted {
                let surplus = usize::try_from(before.active - wanted).unwrap_or(usize::MAX);
                self.delete_least_wanted(Kind::Pod, &job, surplus);
            }
        }
        let counts = self.members.counts(job.uid());
        let end = match (complete, failed) {
            (true, _) => Some(End::Complete),
            (_, true) => Some(End::Failed),
            _ => None,
        };
        let written = self.write_status(Kind::Job, &job, |value| {
            write_status(value, counts, succeeded, end);
        });
        let time_to_live = spec["ttlSecondsAfterFinished"].as_u64();
        if let (Some(job), Some(seconds), Some(_)) = (written, time_to_live, end) {
            self.after(Duration::from_secs(seconds), Step::Expire, &job);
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
        let missing_now = missing.min(BURST);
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
                .take(usize::try_from(missing_now).unwrap_or(usize::MAX))
                .map(Some)
                .collect()
        } else {
            (0..missing_now).map(|_| None).collect()
        };
        for index in indices {
            let mut value = value.clone();
            let mut prefix = format!("{}-", job.name());
            if let Some(index) = index {
                prefix = format!("{}-{index}-", job.name());
                let index = index.to_string();
                add_labels(&mut value, &[(INDEX, &index)]);
                value["metadata"]["annotations"][INDEX] = json!(index);
            }
            let name = ChildName::Prefix(&prefix);
            let pod = self.create_child(Kind::Pod, Kind::Job, job, name, value);
            if pod.is_none() {
                return;
            }
        }
        if missing > BURST {
            self.sync_again(Kind::Job, job);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Complete,
    Failed,
}

fn is_finished(job: &Value) -> bool {
    condition::is_true(job, "Complete") || condition::is_true(job, "Failed")
}

fn write_status(job: &mut Value, counts: Counts, succeeded: u64, end: Option<End>) {
    let now = now_rfc3339();
    let is_suspended = job["spec"]["suspend"] == true;
    let was_suspended =
        items_of(&job["status"]["conditions"]).any(|condition| condition["type"] == "Suspended");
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
            as_object(status).remove(field);
        }
    }
    status["ready"] = json!(counts.ready);
    status["terminating"] = json!(counts.leaving);
    status["uncountedTerminatedPods"] = json!({});
    if is_suspended {
        let why = ("JobSuspended", "Job suspended");
        condition::set(job, "Suspended", true, why, &now);
    } else if was_suspended {
        let why = ("JobResumed", "Job resumed");
        condition::set(job, "Suspended", false, why, &now);
    }
    let (kinds, why) = match end {
        Some(End::Complete) => {
            job["status"]["completionTime"] = json!(now);
            let message = "Reached expected number of succeeded pods";
            let kinds = ["SuccessCriteriaMet", "Complete"];
            (kinds, ("CompletionsReached", message))
        }
        Some(End::Failed) => {
            let message = "Job has reached the specified backoff limit";
            (
                ["FailureTarget", "Failed"],
                ("BackoffLimitExceeded", message),
            )
        }
        None => return,
    };
    for kind in kinds {
        condition::set(job, kind, true, why, &now);
    }
}
