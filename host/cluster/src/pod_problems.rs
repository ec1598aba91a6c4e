//! Diagnoses why a pod does not start, and whether the problem can resolve itself.
//!
//! | source | function |
//! | --- | --- |
//! | the status of a pod | [`diagnose_pod`], [`diagnose_pods`] |
//! | the response to a create request | [`diagnose_rejection`] |
//! | the `ReplicaFailure` condition of a Deployment, ReplicaSet or ReplicationController | [`diagnose_workload`] |
//! | `FailedCreate` events, the only source for Jobs, DaemonSets and StatefulSets | [`diagnose_events`], [`diagnose_workload_events`] |
//!
//! [`ProblemHistory`] decides from successive diagnoses when to stop waiting.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::{Duration, Instant},
};

use serde_json::Value;

use crate::api::{
    ApiFailure, Code,
    json_accessors::{array_items, string_or_empty},
};

/// How long image pulls must keep failing. The kubelet retries a failed pull after 10 s.
pub const IMAGE_PULL_GRACE_PERIOD: Duration = Duration::from_secs(20);
/// The field selector of the events that [`diagnose_events`] reads.
pub const FAILED_CREATE_SELECTOR: &str = "reason=FailedCreate";

const MAX_MESSAGE_BYTES: usize = 1024;
/// Waiting reasons that are part of a normal start.
const STARTUP_REASONS: [&str; 2] = ["ContainerCreating", "PodInitializing"];
/// Events and conditions contain the API server's message without its status code. These phrases identify a 403, a 422,
/// and a denial by an admission webhook.
const DENIAL_PHRASES: [&str; 3] = [" is forbidden: ", " is invalid: ", " denied the request"];
/// Denials that end once a controller has caught up. The `Status` has no field for these causes.
const TRANSIENT_DENIAL_PHRASES: [&str; 4] = [
    "error looking up service account",
    "status unknown for quota",
    "not yet ready to handle request",
    // OpenShift annotates a new namespace asynchronously.
    "unable to find annotation openshift.io/sa.scc",
];
/// Errors of a registry or a kubelet that is throttling or overloaded, in lower case. The kubelet reports every failed
/// pull as `ErrImagePull`, so only the message distinguishes these errors from a missing image.
const TRANSIENT_PULL_PHRASES: [&str; 14] = [
    "too many requests",
    "toomanyrequests",
    "rate limit",
    "rate exceeded",
    "quota exceeded",
    "qps exceeded",
    "internal server error",
    "bad gateway",
    "service unavailable",
    "gateway time",
    " timeout",
    "deadline exceeded",
    "connection reset",
    " eof",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Persistence {
    /// The problem may resolve itself: an unschedulable pod, a missing service account, an exhausted quota, a
    /// throttled image pull.
    Transient,
    /// Any other failed image pull, which is permanent after [`IMAGE_PULL_GRACE_PERIOD`].
    ImagePull,
    /// The problem remains until the manifest or the cluster's policy is changed.
    Permanent,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodProblem {
    /// The name of the pod, or `KIND/NAME` of the workload that cannot create pods.
    pub object: String,
    /// The reason reported by Kubernetes: `ImagePullBackOff`, `FailedCreate`, `Unschedulable`, …
    pub reason: String,
    /// The message reported by Kubernetes, and how the container terminated.
    pub message: String,
    pub persistence: Persistence,
}

impl PodProblem {
    /// The kubelet alternates between the two reasons.
    fn is_failed_pull(&self) -> bool {
        matches!(self.reason.as_str(), "ErrImagePull" | "ImagePullBackOff")
    }

    /// Older kubelets omit the error of the last pull while they back off.
    fn lacks_pull_error(&self) -> bool {
        self.reason == "ImagePullBackOff" && !self.message.contains("ErrImagePull")
    }
}

/// Formats the problem as one sanitised line.
impl fmt::Display for PodProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = |text: &str| kperf_text::one_line(text, MAX_MESSAGE_BYTES);
        write!(f, "{}: {}", line(&self.object), line(&self.reason))?;
        if !self.message.is_empty() {
            write!(f, " ({})", line(&self.message))?;
        }
        Ok(())
    }
}

/// Returns `None` for a pod that is being created, is running or has succeeded.
pub fn diagnose_pod(pod: &Value) -> Option<PodProblem> {
    diagnose_status(pod, &BTreeSet::new())
}

/// Like [`diagnose_pod`], but a failed pull is transient if another container has pulled the same image, as happens
/// when a registry limits the rate of pulls.
pub fn diagnose_pods(pods: &[Value]) -> Vec<PodProblem> {
    let mut pulled_images = BTreeSet::new();
    for pod in pods {
        let pulled = container_statuses(pod)
            .filter(|status| status["imageID"].as_str().is_some_and(|id| !id.is_empty()));
        pulled_images.extend(pulled.filter_map(|status| requested_image(pod, status)));
    }
    pods.iter()
        .filter_map(|pod| diagnose_status(pod, &pulled_images))
        .collect()
}

/// Diagnoses the failed creation of a pod or a workload. Returns `None` if the server did not reject the object, as
/// with a timeout or a conflict.
pub fn diagnose_rejection(object: &str, failure: &ApiFailure) -> Option<PodProblem> {
    let reason = match failure.code {
        Code::Forbidden => "Forbidden",
        Code::Invalid => "Invalid",
        _ => return None,
    };
    Some(PodProblem {
        object: object.to_owned(),
        reason: reason.to_owned(),
        message: failure.message.clone(),
        persistence: denial_persistence(&failure.message),
    })
}

/// `kind` is a parameter because the items of a list have no kind.
pub fn diagnose_workload(kind: &str, workload: &Value) -> Option<PodProblem> {
    let message = &replica_failure(workload)?["message"];
    Some(failed_create(kind, &workload["metadata"]["name"], message))
}

fn replica_failure(workload: &Value) -> Option<&Value> {
    array_items(&workload["status"]["conditions"]).find(|condition| {
        condition["type"] == "ReplicaFailure"
            && condition["status"] == "True"
            && condition["reason"] == "FailedCreate"
    })
}

/// Returns the latest `FailedCreate` event of a workload, or of the ReplicaSets of a Deployment. Events from before the
/// workload's `ReplicaFailure` condition are outdated.
pub fn diagnose_workload_events(workload: &Value, events: &[Value]) -> Option<PodProblem> {
    let (kind, name) = (workload["kind"].as_str()?, &workload["metadata"]["name"]);
    let since =
        replica_failure(workload).and_then(|failure| failure["lastTransitionTime"].as_str());
    let is_involved = |event: &Value| {
        let involved = event["involvedObject"]["name"].as_str().unwrap_or_default();
        // The name of a ReplicaSet ends with the hash of the pod template.
        match involved.rsplit_once('-') {
            Some((deployment, _)) if kind == "Deployment" => name == deployment,
            _ => name == involved,
        }
    };
    let latest = events
        .iter()
        .filter(|event| is_involved(event) && event_time(event) >= since.unwrap_or_default())
        .max_by_key(|event| event_time(event))?;
    Some(failed_create(kind, name, &latest["message"]))
}

/// Returns the latest `FailedCreate` event of each workload. An event outlives its cause, so the caller must check that
/// the workload still lacks pods.
pub fn diagnose_events(events: &[Value]) -> Vec<PodProblem> {
    let mut latest: BTreeMap<String, (&str, PodProblem)> = BTreeMap::new();
    for event in events {
        if event["reason"] != "FailedCreate" {
            continue;
        }
        let workload = &event["involvedObject"];
        let kind = workload["kind"].as_str().unwrap_or_default();
        let problem = failed_create(kind, &workload["name"], &event["message"]);
        let time = event_time(event);
        let previous = latest.get(&problem.object);
        if previous.is_none_or(|(previous_time, _)| *previous_time <= time) {
            latest.insert(problem.object.clone(), (time, problem));
        }
    }
    latest.into_values().map(|(_, problem)| problem).collect()
}

/// Timestamps have a resolution of one second. Event names end with a finer one, so the last of equal timestamps in a
/// list is the latest.
pub(crate) fn event_time(event: &Value) -> &str {
    event["lastTimestamp"]
        .as_str()
        .or(event["eventTime"].as_str())
        .or(event["metadata"]["creationTimestamp"].as_str())
        .unwrap_or_default()
}

fn failed_create(kind: &str, name: &Value, message: &Value) -> PodProblem {
    let message = string_or_empty(message);
    let is_denial = DENIAL_PHRASES.iter().any(|phrase| message.contains(phrase));
    PodProblem {
        object: format!("{kind}/{}", string_or_empty(name)),
        reason: "FailedCreate".to_owned(),
        persistence: if is_denial {
            denial_persistence(&message)
        } else {
            Persistence::Transient
        },
        message,
    }
}

fn denial_persistence(message: &str) -> Persistence {
    let waits_for_controller = TRANSIENT_DENIAL_PHRASES
        .iter()
        .any(|phrase| message.contains(phrase));
    if waits_for_controller || is_quota_in_use(message) {
        Persistence::Transient
    } else {
        Persistence::Permanent
    }
}

/// Parses `exceeded quota: NAME, requested: pods=1, used: pods=2, limited: pods=2`. A pod that exceeds an unused quota
/// never fits.
fn is_quota_in_use(message: &str) -> bool {
    let usage = || {
        let (_, details) = message.split_once("exceeded quota: ")?;
        let (_, usage) = details.split_once(", used: ")?;
        Some(usage.split_once(", limited: ")?.0)
    };
    usage().is_some_and(|usage| usage.split(',').any(|amount| !amount.ends_with("=0")))
}

fn is_transient_pull_error(message: &str) -> bool {
    let message = message.to_lowercase();
    TRANSIENT_PULL_PHRASES
        .iter()
        .any(|phrase| message.contains(phrase))
}

fn container_statuses(pod: &Value) -> impl Iterator<Item = &Value> {
    let status = &pod["status"];
    array_items(&status["initContainerStatuses"]).chain(array_items(&status["containerStatuses"]))
}

/// Reads the image from the spec, because the runtime normalises the name in the status after a pull.
fn requested_image<'a>(pod: &'a Value, status: &Value) -> Option<&'a str> {
    array_items(&pod["spec"]["initContainers"])
        .chain(array_items(&pod["spec"]["containers"]))
        .find(|container| container["name"] == status["name"])?["image"]
        .as_str()
}

fn diagnose_status(pod: &Value, pulled_images: &BTreeSet<&str>) -> Option<PodProblem> {
    let problem = |reason: String, message: String, persistence| {
        Some(PodProblem {
            object: string_or_empty(&pod["metadata"]["name"]),
            reason,
            message,
            persistence,
        })
    };
    let diagnose_container = |container: &Value| {
        let waiting = &container["state"]["waiting"];
        let reason = string_or_empty(&waiting["reason"]);
        if !reason.is_empty() && !STARTUP_REASONS.contains(&reason.as_str()) {
            let mut message = string_or_empty(&waiting["message"]);
            let is_pulled =
                requested_image(pod, container).is_some_and(|image| pulled_images.contains(image));
            let persistence = match reason.as_str() {
                "InvalidImageName" | "ErrImageNeverPull" => Persistence::Permanent,
                // The other causes are ConfigMaps and Secrets, which may be created later.
                "CreateContainerConfigError"
                    if message.contains("runAsNonRoot") || message.contains("non-root policy") =>
                {
                    Persistence::Permanent
                }
                "ErrImagePull" | "ImagePullBackOff"
                    if !is_pulled && !is_transient_pull_error(&message) =>
                {
                    Persistence::ImagePull
                }
                _ => Persistence::Transient,
            };
            let last_termination = &container["lastState"]["terminated"];
            if last_termination.is_object() {
                message = format!("{}; {message}", describe_termination(last_termination));
            }
            return problem(reason, message, persistence);
        }
        let terminated = &container["state"]["terminated"];
        let exit_code = terminated["exitCode"].as_i64();
        if exit_code.is_some_and(|code| code != 0) {
            // The kubelet may restart the container, or a controller may replace the pod.
            return problem(
                string_or_empty(&terminated["reason"]),
                describe_termination(terminated),
                Persistence::Transient,
            );
        }
        None
    };
    // A container that restarts must not hide another container that can never start.
    let container_problem = container_statuses(pod)
        .filter_map(diagnose_container)
        .min_by_key(|problem| problem.persistence == Persistence::Transient);
    if container_problem.is_some() {
        return container_problem;
    }
    let status = &pod["status"];
    if status["phase"] == "Failed" {
        let reason = status["reason"].as_str().filter(|text| !text.is_empty());
        return problem(
            reason.unwrap_or("Failed").to_owned(),
            string_or_empty(&status["message"]),
            Persistence::Transient,
        );
    }
    let condition = array_items(&status["conditions"])
        .find(|condition| condition["type"] == "PodScheduled" && condition["status"] == "False")?;
    problem(
        string_or_empty(&condition["reason"]),
        string_or_empty(&condition["message"]),
        Persistence::Transient,
    )
}

fn describe_termination(terminated: &Value) -> String {
    let mut description = format!("exited with code {}", terminated["exitCode"]);
    let message = string_or_empty(&terminated["message"]);
    if !message.is_empty() {
        description.push_str(&format!(": {}", message.trim_end()));
    }
    description
}

/// The current problem of each object, and since when the object has had a problem of that persistence.
#[derive(Debug, Default)]
pub struct ProblemHistory(BTreeMap<String, (PodProblem, Instant)>);

impl ProblemHistory {
    /// Replaces the current problems. Returns one problem for each reason that is new, to be reported to the user.
    pub fn update(&mut self, current: Vec<PodProblem>, now: Instant) -> Vec<PodProblem> {
        let previous = std::mem::take(&mut self.0);
        let mut new_problems: Vec<PodProblem> = Vec::new();
        let had_transient_pull = previous.values().any(|(problem, _)| {
            problem.is_failed_pull() && problem.persistence == Persistence::Transient
        });
        for mut problem in current {
            if had_transient_pull && problem.lacks_pull_error() {
                problem.persistence = Persistence::Transient;
            }
            let has_same_cause = |other: &PodProblem| {
                other.persistence == problem.persistence
                    && (other.reason == problem.reason
                        || other.is_failed_pull() && problem.is_failed_pull())
            };
            let is_known = previous.values().any(|(other, _)| has_same_cause(other))
                || new_problems.iter().any(has_same_cause);
            if !is_known {
                new_problems.push(problem.clone());
            }
            let since = previous
                .get(&problem.object)
                .filter(|(other, _)| other.persistence == problem.persistence)
                .map_or(now, |(_, since)| *since);
            self.0.insert(problem.object.clone(), (problem, since));
        }
        new_problems
    }

    /// Returns the current problems, each with the instant at which it was first observed.
    pub fn current(&self) -> impl Iterator<Item = (&PodProblem, Instant)> {
        self.0.values().map(|(problem, since)| (problem, *since))
    }

    /// Returns a problem that will not resolve itself.
    pub fn permanent(&self, now: Instant) -> Option<&PodProblem> {
        self.current()
            .find(|(problem, since)| match problem.persistence {
                Persistence::Transient => false,
                Persistence::ImagePull => now.duration_since(*since) >= IMAGE_PULL_GRACE_PERIOD,
                Persistence::Permanent => true,
            })
            .map(|(problem, _)| problem)
    }
}

#[cfg(test)]
mod tests;
