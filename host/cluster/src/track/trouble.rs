//! Diagnoses from a pod's status why the pod is not running.

use serde_json::Value;

use crate::api::json::{items_of, text_of};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    pub pod: String,
    /// The reason reported by Kubernetes: `ImagePullBackOff`, `CrashLoopBackOff`, `Unschedulable`, …
    pub reason: String,
    /// The message reported by Kubernetes, and how the container terminated.
    pub message: String,
}

impl std::fmt::Display for Trouble {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.pod, self.reason)?;
        if !self.message.is_empty() {
            write!(f, " ({})", self.message)?;
        }
        Ok(())
    }
}

/// Waiting reasons that are part of a normal start.
const COMING_UP: &[&str] = &["ContainerCreating", "PodInitializing"];

/// Returns `None` for a pod that is being created, is running or has succeeded.
pub fn trouble(pod: &Value) -> Option<Trouble> {
    let status = &pod["status"];
    let of = |reason: String, message: String| {
        Some(Trouble {
            pod: text_of(&pod["metadata"]["name"]),
            reason,
            message,
        })
    };
    for key in ["initContainerStatuses", "containerStatuses"] {
        for container in items_of(&status[key]) {
            let waiting = &container["state"]["waiting"];
            let reason = text_of(&waiting["reason"]);
            if !reason.is_empty() && !COMING_UP.contains(&reason.as_str()) {
                let mut message = text_of(&waiting["message"]);
                let last = &container["lastState"]["terminated"];
                if last.is_object() {
                    message = format!("{}; {message}", ended(last));
                }
                return of(reason, message);
            }
            let terminated = &container["state"]["terminated"];
            if terminated["exitCode"]
                .as_i64()
                .is_some_and(|code| code != 0)
            {
                return of(text_of(&terminated["reason"]), ended(terminated));
            }
        }
    }
    if status["phase"] == "Failed" {
        let reason = status["reason"].as_str().filter(|text| !text.is_empty());
        let reason = reason.unwrap_or("Failed").to_owned();
        return of(reason, text_of(&status["message"]));
    }
    items_of(&status["conditions"])
        .find(|condition| condition["type"] == "PodScheduled" && condition["status"] == "False")
        .and_then(|condition| {
            of(
                text_of(&condition["reason"]),
                text_of(&condition["message"]),
            )
        })
}

fn ended(terminated: &Value) -> String {
    let mut said = format!("exited with code {}", terminated["exitCode"]);
    let message = text_of(&terminated["message"]);
    if !message.is_empty() {
        said.push_str(&format!(": {}", message.trim_end()));
    }
    said
}

#[cfg(test)]
mod tests;
