//! Diagnoses from a pod's status why the pod is not running.

use serde_json::Value;

use crate::api::json_accessors::{array_items, string_or_empty};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodProblem {
    pub pod: String,
    /// The reason reported by Kubernetes: `ImagePullBackOff`, `CrashLoopBackOff`, `Unschedulable`, …
    pub reason: String,
    /// The message reported by Kubernetes, and how the container terminated.
    pub message: String,
}

impl std::fmt::Display for PodProblem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.pod, self.reason)?;
        if !self.message.is_empty() {
            write!(f, " ({})", self.message)?;
        }
        Ok(())
    }
}

/// Waiting reasons that are part of a normal start.
const STARTUP_REASONS: &[&str] = &["ContainerCreating", "PodInitializing"];

/// Returns `None` for a pod that is being created, is running or has succeeded.
pub fn diagnose_pod(pod: &Value) -> Option<PodProblem> {
    let status = &pod["status"];
    let problem = |reason: String, message: String| {
        Some(PodProblem {
            pod: string_or_empty(&pod["metadata"]["name"]),
            reason,
            message,
        })
    };
    for key in ["initContainerStatuses", "containerStatuses"] {
        for container in array_items(&status[key]) {
            let waiting = &container["state"]["waiting"];
            let reason = string_or_empty(&waiting["reason"]);
            if !reason.is_empty() && !STARTUP_REASONS.contains(&reason.as_str()) {
                let mut message = string_or_empty(&waiting["message"]);
                let last_termination = &container["lastState"]["terminated"];
                if last_termination.is_object() {
                    message = format!("{}; {message}", describe_termination(last_termination));
                }
                return problem(reason, message);
            }
            let terminated = &container["state"]["terminated"];
            if terminated["exitCode"]
                .as_i64()
                .is_some_and(|code| code != 0)
            {
                return problem(
                    string_or_empty(&terminated["reason"]),
                    describe_termination(terminated),
                );
            }
        }
    }
    if status["phase"] == "Failed" {
        let reason = status["reason"]
            .as_str()
            .filter(|text| !text.is_empty())
            .unwrap_or("Failed")
            .to_owned();
        return problem(reason, string_or_empty(&status["message"]));
    }
    array_items(&status["conditions"])
        .find(|condition| condition["type"] == "PodScheduled" && condition["status"] == "False")
        .and_then(|condition| {
            problem(
                string_or_empty(&condition["reason"]),
                string_or_empty(&condition["message"]),
            )
        })
}

fn describe_termination(terminated: &Value) -> String {
    let mut description = format!("exited with code {}", terminated["exitCode"]);
    let message = string_or_empty(&terminated["message"]);
    if !message.is_empty() {
        description.push_str(&format!(": {}", message.trim_end()));
    }
    description
}

#[cfg(test)]
mod tests;
