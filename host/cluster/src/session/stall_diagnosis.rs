//! Finds out why the pods that a benchmark waits for do not start.
//!
//! A diagnosis reports only the selected objects in the run's namespaces. It is best effort: it sends a bounded number
//! of requests without retries, and the user may lack the permissions for them.

mod sampling;
mod unready_object;

use std::collections::BTreeMap;

use serde_json::{Value, json};

use self::sampling::{PAGE_SIZE, Sample};
use super::Session;
use crate::{
    api::{
        ApiFailure, Code, PreparedRequest, Resource, Scope,
        json_accessors::{array_items, string_or_empty},
        label_selector,
    },
    pod_problems::{self, FAILED_CREATE_SELECTOR, Persistence, PodProblem},
};

/// Each of these workloads costs a request for its events.
const MAX_EVENT_LOOKUPS: usize = 3;
const PENDING: &str = "status.phase=Pending";

/// The built-in kinds that have a pod template at `spec.template`.
const WORKLOAD_KINDS: [(&str, &str); 6] = [
    ("apps/v1", "Deployment"),
    ("apps/v1", "ReplicaSet"),
    ("apps/v1", "StatefulSet"),
    ("apps/v1", "DaemonSet"),
    ("batch/v1", "Job"),
    ("v1", "ReplicationController"),
];

/// The objects that a benchmark watches or polls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    pub api_version: String,
    pub kind: String,
    pub scope: Scope,
}

impl Selection {
    pub fn is_pods(&self) -> bool {
        self.api_version == "v1" && self.kind == "Pod"
    }

    pub fn is_pods_or_workloads(&self) -> bool {
        self.is_pods() || is_workload(&self.api_version, &self.kind)
    }
}

#[derive(Debug, Default)]
pub struct StallDiagnosis {
    pub problems: Vec<PodProblem>,
    /// Whether the wait may still succeed despite the problems, because other selected pods may become ready or could
    /// not be listed. The diagnosis does not know how many pods the wait can do without.
    pub may_progress: bool,
}

/// The latest rejected pod or workload of each namespace and kind.
#[derive(Debug, Default)]
pub(super) struct Rejections(BTreeMap<(String, String), Rejection>);

#[derive(Debug)]
struct Rejection {
    name: String,
    pod_labels: Value,
    problem: PodProblem,
}

impl Session {
    /// Records the result of a create request, if the object is a pod or a workload.
    pub(super) fn record_admission(
        &self,
        resource: &Resource,
        (namespace, name): (&str, &str),
        manifest: &[u8],
        failure: Option<&ApiFailure>,
    ) {
        let mut rejections = self.rejections.lock();
        if failure.is_none() && rejections.0.is_empty() {
            return;
        }
        let labels_path = if resource.is("", "pods") {
            "/metadata/labels"
        } else if is_workload(&resource.api_version(), &resource.kind) {
            "/spec/template/metadata/labels"
        } else {
            return;
        };
        let key = (namespace.to_owned(), resource.kind.clone());
        let Some(failure) = failure else {
            if rejections.0.get(&key).is_some_and(|last| last.name == name) {
                rejections.0.remove(&key);
            }
            return;
        };
        // An object with `generateName` has no name until it is admitted.
        let object = match name {
            "" => resource.kind.clone(),
            name => format!("{}/{name}", resource.kind),
        };
        if let Some(problem) = pod_problems::diagnose_rejection(&object, failure) {
            let manifest: Value = serde_json::from_slice(manifest).unwrap_or_default();
            let rejection = Rejection {
                name: name.to_owned(),
                pod_labels: manifest.pointer(labels_path).cloned().unwrap_or_default(),
                problem: in_namespace(problem, namespace),
            };
            rejections.0.insert(key, rejection);
        }
    }

    /// Returns a pod or workload of the run that the server has rejected. Sends no request.
    pub fn first_rejection(&self) -> Option<PodProblem> {
        let rejections = self.rejections.lock();
        let rejection = rejections.0.values().next()?;
        Some(rejection.problem.clone())
    }

    pub async fn diagnose_stall(&self, selection: &Selection) -> StallDiagnosis {
        let namespace = &selection.scope.namespace;
        if !namespace.is_empty() && !self.may_inspect(namespace) {
            return StallDiagnosis::default();
        }
        if selection.is_pods() {
            self.diagnose_selected_pods(&selection.scope).await
        } else if selection.is_pods_or_workloads() {
            self.diagnose_selected_workloads(selection).await
        } else if namespace.is_empty() {
            StallDiagnosis::default()
        } else {
            self.diagnose_namespace(namespace).await
        }
    }

    async fn diagnose_selected_pods(&self, scope: &Scope) -> StallDiagnosis {
        let mut scope = scope.clone();
        // A benchmark that polls for running pods waits for the pods that are not running yet.
        if scope.field_selector.starts_with("status.phase") {
            scope.field_selector.clear();
        }
        let mut problems = Vec::new();
        // A field selector cannot be evaluated for a pod that does not exist.
        if scope.field_selector.is_empty() {
            problems = self.selected_rejections(&scope);
            let run_objects = self.objects();
            let mut workloads = Vec::new();
            for (resource, _) in run_objects.kinds() {
                let api_version = resource.api_version();
                if is_workload(&api_version, &resource.kind) {
                    let unfiltered = Scope::namespace(&scope.namespace);
                    let listed = self.sample(&api_version, &resource.kind, &unfiltered);
                    workloads.extend(listed.await.objects);
                }
            }
            workloads.retain(|workload| {
                let labels = &workload["spec"]["template"]["metadata"]["labels"];
                label_selector::matches(&scope.label_selector, labels)
            });
            problems.extend(self.creation_problems(&workloads).await);
        }
        self.add_pod_problems(problems, &scope, None).await
    }

    async fn diagnose_selected_workloads(&self, selection: &Selection) -> StallDiagnosis {
        let listed = self.sample(&selection.api_version, &selection.kind, &selection.scope);
        let workloads = listed.await.objects;
        if workloads.is_empty() {
            return StallDiagnosis::default();
        }
        let problems = self.creation_problems(&workloads).await;
        let scope = Scope::namespace(&selection.scope.namespace);
        self.add_pod_problems(problems, &scope, Some(&workloads))
            .await
    }

    /// For kinds such as custom resources, whose dependence on pods is unknown.
    async fn diagnose_namespace(&self, namespace: &str) -> StallDiagnosis {
        let scope = Scope::namespace(namespace);
        let failed_creates = scope.clone().fields(FAILED_CREATE_SELECTOR);
        let events = self.sample("v1", "Event", &failed_creates).await;
        let problems = pod_problems::diagnose_events(&events.objects)
            .into_iter()
            .map(|problem| in_namespace(problem, namespace))
            .collect();
        StallDiagnosis {
            may_progress: true,
            ..self.add_pod_problems(problems, &scope, None).await
        }
    }

    fn selected_rejections(&self, scope: &Scope) -> Vec<PodProblem> {
        let rejections = self.rejections.lock();
        let selected = rejections.0.iter().filter(|((namespace, _), rejection)| {
            (scope.namespace.is_empty() || scope.namespace == *namespace)
                && label_selector::matches(&scope.label_selector, &rejection.pod_labels)
        });
        selected
            .map(|(_, rejection)| rejection.problem.clone())
            .collect()
    }

    /// Returns why the controllers of workloads cannot create pods.
    async fn creation_problems(&self, workloads: &[Value]) -> Vec<PodProblem> {
        let (mut problems, mut unverified) = (Vec::new(), Vec::new());
        let mut event_lookups = 0;
        for workload in workloads {
            let kind = workload["kind"].as_str().unwrap_or_default();
            let locate = |problem| in_namespace(problem, namespace_of(workload));
            let condition = pod_problems::diagnose_workload(kind, workload).map(locate);
            // A controller does not update the condition's message, so a transient cause may hide a later one.
            let may_be_outdated = condition.as_ref().is_some_and(|first| !is_blocking(first));
            if !may_be_outdated && !reports_only_events(kind, workload) {
                problems.extend(condition);
            } else if event_lookups < MAX_EVENT_LOOKUPS {
                event_lookups += 1;
                let event = self.failed_create_event(workload).await;
                problems.extend(event.map(locate).or(condition));
            } else {
                unverified.extend(condition);
            }
        }
        // An unverified condition looks transient, so it would suggest progress although other pods are rejected for good.
        if !problems.iter().any(is_blocking) {
            problems.extend(unverified);
        }
        problems
    }

    async fn failed_create_event(&self, workload: &Value) -> Option<PodProblem> {
        // The events of a Deployment's pods refer to its ReplicaSets.
        let involved_object = if workload["kind"] == "Deployment" {
            "kind=ReplicaSet".to_owned()
        } else {
            format!("uid={}", workload["metadata"]["uid"].as_str()?)
        };
        let scope = Scope::namespace(namespace_of(workload)).fields(format!(
            "involvedObject.{involved_object},{FAILED_CREATE_SELECTOR}"
        ));
        match self.list_page("v1", "Event", &scope).await {
            Ok(events) => pod_problems::diagnose_workload_events(workload, &events.objects),
            Err(failure) if failure.code == Code::Forbidden => {
                self.pod_security_violation(workload).await
            }
            Err(_) => None,
        }
    }

    /// Creates the workload's pod as a dry run. Only a Pod Security denial shows that the controller's pods are
    /// rejected too: the controller is a different user, and adds fields to the template.
    async fn pod_security_violation(&self, workload: &Value) -> Option<PodProblem> {
        let (kind, name) = (
            workload["kind"].as_str()?,
            workload["metadata"]["name"].as_str()?,
        );
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"generateName": format!("{name}-")},
            "spec": workload["spec"]["template"]["spec"],
        });
        let pods = self.cluster.resolve_kind("v1", "Pod").await.ok()?;
        let request =
            PreparedRequest::create(&pods, namespace_of(workload), pod.to_string()).ok()?;
        let failure = self.cluster.send(&request.dry_run()).await.err()?;
        pod_problems::diagnose_rejection(&format!("{kind}/{name}"), &failure)
            .filter(|problem| problem.message.contains("violates PodSecurity"))
    }

    /// Adds the problems of the pods in `scope`, or only of those that belong to one of `owners`.
    async fn add_pod_problems(
        &self,
        mut problems: Vec<PodProblem>,
        scope: &Scope,
        owners: Option<&[Value]>,
    ) -> StallDiagnosis {
        let pending = self.list_pods(scope, PENDING, owners).await;
        let mut pods = pending.objects;
        let has_starting_pod = pods
            .iter()
            .any(|pod| pod_problems::diagnose_pod(pod).is_none());
        // A full page of blocked pods is sufficient evidence, even if the list is incomplete.
        let lacks_evidence = pending.is_incomplete && pods.len() < PAGE_SIZE as usize;
        let mut may_progress =
            !problems.iter().all(is_blocking) || !pods.iter().all(is_blocked) || lacks_evidence;
        // Most pods of a large benchmark are running, so list them only if they can change the conclusion.
        if problems.iter().any(is_blocking) || pods.iter().any(is_blocked) {
            let started = self.list_pods(scope, "status.phase!=Pending", owners).await;
            may_progress = may_progress
                || started.is_incomplete
                || started.objects.iter().any(is_awaiting_readiness)
                || self.has_starting_pod_outside_sample(scope).await;
            pods.extend(started.objects);
        }
        // A problem names its pod by `metadata.name`, so this adds the kind and the namespace to the problems.
        for pod in &mut pods {
            let name = string_or_empty(&pod["metadata"]["name"]);
            pod["metadata"]["name"] =
                format!("Pod/{name} in namespace {}", namespace_of(pod)).into();
        }
        // A pod that is still starting explains the stall. Other pods may fail on purpose, as in an image pre-pull.
        let pod_problems = pod_problems::diagnose_pods(&pods).into_iter();
        problems.extend(pod_problems.filter(|problem| is_blocking(problem) || !has_starting_pod));
        StallDiagnosis {
            problems,
            may_progress,
        }
    }

    async fn list_pods(&self, scope: &Scope, phase: &str, owners: Option<&[Value]>) -> Sample {
        let mut pods = self.sample("v1", "Pod", &with_phase(scope, phase)).await;
        pods.objects.retain(|pod| {
            pod["metadata"]["deletionTimestamp"].is_null()
                && owners.is_none_or(|owners| owners.iter().any(|owner| owns(owner, pod)))
        });
        pods
    }

    /// Sends one cluster-wide request, and only if the sample leaves out some of the run's namespaces.
    async fn has_starting_pod_outside_sample(&self, scope: &Scope) -> bool {
        let unsampled = self.unsampled_namespaces(scope);
        if unsampled.is_empty() {
            return false;
        }
        let scope = with_phase(scope, PENDING);
        let page = match self.list_page("v1", "Pod", &scope).await {
            Ok(page) => page,
            // As for an incomplete sample, any failure but a denial leaves open that a pod is starting.
            Err(failure) => return failure.code != Code::Forbidden,
        };
        let is_starting = |pod: &Value| {
            // On a truncated page, any starting pod counts, because the run's pods may follow those of other users.
            (page.is_incomplete || unsampled.contains(namespace_of(pod)))
                && pod["metadata"]["deletionTimestamp"].is_null()
                && !is_blocked(pod)
        };
        page.objects.iter().any(is_starting)
    }
}

fn is_workload(api_version: &str, kind: &str) -> bool {
    WORKLOAD_KINDS.contains(&(api_version, kind))
}

/// Returns whether a problem is not expected to resolve itself.
fn is_blocking(problem: &PodProblem) -> bool {
    problem.persistence != Persistence::Transient
}

fn is_blocked(pod: &Value) -> bool {
    pod_problems::diagnose_pod(pod).is_some_and(|problem| is_blocking(&problem))
}

fn with_phase(scope: &Scope, phase: &str) -> Scope {
    scope.clone().fields(match scope.field_selector.as_str() {
        "" => phase.to_owned(),
        fields => format!("{fields},{phase}"),
    })
}

fn namespace_of(object: &Value) -> &str {
    object["metadata"]["namespace"].as_str().unwrap_or_default()
}

fn in_namespace(problem: PodProblem, namespace: &str) -> PodProblem {
    PodProblem {
        object: format!("{} in namespace {namespace}", problem.object),
        ..problem
    }
}

/// Returns whether a workload without a `ReplicaFailure` condition should have pods, but has none. With a pod, an
/// earlier `FailedCreate` event would be outdated.
fn reports_only_events(kind: &str, workload: &Value) -> bool {
    let (spec, status) = (&workload["spec"], &workload["status"]);
    let count = |field: &str| status[field].as_u64().unwrap_or(0);
    match kind {
        "Job" => {
            count("active") + count("succeeded") + count("failed") == 0
                && !array_items(&status["conditions"])
                    .any(|condition| condition["status"] == "True")
        }
        "DaemonSet" => count("currentNumberScheduled") == 0 && count("desiredNumberScheduled") > 0,
        "StatefulSet" => count("replicas") == 0 && spec["replicas"] != 0,
        _ => false,
    }
}

fn owns(workload: &Value, pod: &Value) -> bool {
    let name = string_or_empty(&workload["metadata"]["name"]);
    // A Deployment owns its pods through a ReplicaSet whose name ends with the hash of the pod template.
    let owner_name = match pod["metadata"]["labels"]["pod-template-hash"].as_str() {
        Some(hash) if workload["kind"] == "Deployment" => format!("{name}-{hash}"),
        _ => name,
    };
    namespace_of(workload) == namespace_of(pod)
        && array_items(&pod["metadata"]["ownerReferences"]).any(|owner| owner["name"] == owner_name)
}

fn is_awaiting_readiness(pod: &Value) -> bool {
    let status = &pod["status"];
    status["phase"] == "Running"
        && !is_blocked(pod)
        && !array_items(&status["conditions"])
            .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}
