//! Pre-pulls the images of all jobs before the first job, as kube-burner does, so that the measured latencies exclude
//! image pulls. A DaemonSet has one container per image, and is deleted once all nodes have the images.

use std::collections::BTreeSet;

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;
use workload::{label, manifest, pod_security};

use crate::{
    config_file::format_selector,
    execute::{JOB_LABEL, JobPlan},
    names::code,
};

/// Interval between checks of the pods.
const POLL_INTERVAL_MS: u64 = 200;
/// Time to wait for the DaemonSet controller. Without one, the whole `preLoadPeriod` would be wasted.
const CONTROLLER_TIMEOUT_NS: u64 = 30_000_000_000;
const NAMESPACE_PREFIX: &str = "preload-kube-burner";
const NAMESPACE_DELETION_TIMEOUT_MS: u64 = 60_000;
/// Values of the `type` label of kwok nodes, which pull no images. kperf-host's own node pools use the second value.
const VIRTUAL_NODE_TYPES: [&str; 2] = ["kwok", "kperf-virtualnodes"];

pub(crate) fn pull(plans: &[JobPlan<'_>], context: &RunContext) -> Result<(), Failure> {
    // kube-burner uses a random number. The number must differ between runs with the same seed.
    let namespace = format!("{NAMESPACE_PREFIX}-{:05}", context.start_unix_us % 100_000);
    for plan in plans.iter().filter(|plan| is_enabled(plan)) {
        let job = &plan.job.name;
        let images = images(*plan, &context.run_id)?;
        if images.is_empty() || !has_real_nodes(plan)? {
            continue;
        }
        if workload::namespaces::existing(context).is_some() {
            warn_about_namespace(job);
            continue;
        }
        run::start_setup();
        let start_ns = run::now_ns();
        let created = cluster::create_namespace(&namespace, &[label(JOB_LABEL, "preload")]);
        let result = match created {
            Ok(()) => {
                let result = pull_on_all_nodes(*plan, &images, &namespace);
                delete_namespace(&namespace)?;
                result
            }
            Err(failure) => Err(failure),
        };
        let reason = match result {
            Ok(PullOutcome::Complete(nodes)) => {
                let elapsed_ms = (run::now_ns() - start_ns) / 1_000_000;
                let message = format!(
                    "job {job}: pre-pulled {} on {} in {}",
                    kperf_text::count(images.len(), "image"),
                    kperf_text::count(nodes, "node"),
                    go_duration::format(elapsed_ms * 1_000_000)
                );
                findings::info(code::IMAGES_PULLED, &message);
                continue;
            }
            Ok(PullOutcome::Incomplete(reason)) => reason,
            Err(failure) if failure.code == "interrupted" => return Err(failure),
            Err(failure) => failure.message,
        };
        let message = format!(
            "job {job}: not all images were pre-pulled, so pod latencies may include image pulls: {reason}"
        );
        findings::warning(code::IMAGES_NOT_PULLED, &message);
    }
    Ok(())
}

fn warn_about_namespace(job: &str) {
    let message = format!(
        "job {job}: images are not pre-pulled with --namespace, because that needs another namespace, so pod latencies may \
         include image pulls; set `preLoadImages: false`"
    );
    findings::warning(code::IMAGES_NOT_PULLED, &message);
}

/// The run only warns if the pre-pull fails.
pub(crate) fn declare_requests(plan: JobPlan<'_>, context: &RunContext) -> Result<(), Failure> {
    if !is_enabled(&plan) || images(plan, &context.run_id)?.is_empty() {
        return Ok(());
    }
    if workload::namespaces::existing(context).is_some() {
        warn_about_namespace(&plan.job.name);
    } else {
        let (need, daemon_sets) = (Need::Optional, Kind::new("apps/v1", "DaemonSet"));
        need.declare(
            &["create", "get", "delete"],
            &Kind::new("v1", "Namespace"),
            "",
        );
        need.declare(&["create", "list", "watch"], &daemon_sets, NAMESPACE_PREFIX);
        need.declare_watch(&Kind::new("v1", "Pod"), NAMESPACE_PREFIX);
    }
    Ok(())
}

enum PullOutcome {
    /// All images were pulled on this number of nodes.
    Complete(u64),
    /// Some images are missing for this reason. The run continues.
    Incomplete(String),
}

pub(crate) fn is_enabled(plan: &JobPlan<'_>) -> bool {
    plan.job.pre_load_images && plan.job.job_type == "create"
}

/// Returns the images of the job's first objects. As in kube-burner, init containers are ignored.
pub(crate) fn images(plan: JobPlan<'_>, run_id: &str) -> Result<BTreeSet<String>, Failure> {
    let mut images = BTreeSet::new();
    for template in plan.templates.iter().flatten() {
        for object in template.objects(run_id, 0, 1)? {
            let (list, image) = match &*manifest::Kind::from_manifest(&object).kind {
                "Deployment" | "DaemonSet" | "ReplicaSet" | "Job" | "StatefulSet" => {
                    ("/spec/template/spec/containers", "/image")
                }
                "Pod" => ("/spec/containers", "/image"),
                "VirtualMachineInstance" => ("/spec/volumes", "/containerDisk/image"),
                "VirtualMachine" | "VirtualMachineInstanceReplicaSet" => {
                    ("/spec/template/spec/volumes", "/containerDisk/image")
                }
                _ => continue,
            };
            let items = object
                .pointer(list)
                .and_then(Value::as_array)
                .into_iter()
                .flatten()
                .filter_map(|item| item.pointer(image)?.as_str());
            images.extend(items.filter(|image| !image.is_empty()).map(str::to_owned));
        }
    }
    Ok(images)
}

/// Returns false if there are only virtual nodes, and true if the user lacks the permission to list nodes.
fn has_real_nodes(plan: &JobPlan<'_>) -> Result<bool, Failure> {
    let real_nodes = format!("type notin ({})", VIRTUAL_NODE_TYPES.join(","));
    let nodes = Kind::new("v1", "Node");
    let options = TrackerOptions::new(
        "nodes with kubelets",
        nodes,
        Scope::everywhere().labels(real_nodes),
    );
    match Tracker::start(&options.milestone(Milestone::new("created"))) {
        Ok(nodes) if nodes.counts().seen == 0 => {
            let job = &plan.job.name;
            run::progress(
                &format!("job {job}: no real (non-virtual) nodes; skipping the image pre-pull"),
                0,
                0,
            );
            Ok(false)
        }
        Err(failure) if failure.code == "interrupted" => Err(failure),
        _ => Ok(true),
    }
}

fn pull_on_all_nodes(
    plan: JobPlan<'_>,
    images: &BTreeSet<String>,
    namespace: &str,
) -> Result<PullOutcome, Failure> {
    let activity = format!("pull images of {}", plan.job.name);
    let start_tracker = |kind: Kind, captures: &[&str]| {
        let options = TrackerOptions::new(&activity, kind, Scope::namespace(namespace));
        let options = options.milestone(Milestone::new("created"));
        let captures = captures.iter();
        Tracker::start(&captures.fold(options, |options, path| options.capture(*path)))
    };
    let daemon_sets = start_tracker(
        Kind::new("apps/v1", "DaemonSet"),
        &[
            "/status/observedGeneration",
            "/status/desiredNumberScheduled",
        ],
    )?;
    let pods = start_tracker(Kind::new("v1", "Pod"), &["/status/containerStatuses"])?;
    cluster::create(&daemon_set(plan, images, namespace).to_string())?;

    let start_ns = run::now_ns();
    let period_ns = u64::try_from(plan.job.pre_load_period.ns).unwrap_or(0);
    loop {
        let nodes = daemon_sets.records(0).first().and_then(desired_nodes);
        let (pulled, total) = (
            count_pulled(&pods),
            nodes.unwrap_or(0) * images.len() as u64,
        );
        run::progress(&activity, pulled, total);
        let waited_ns = run::now_ns() - start_ns;
        match nodes {
            Some(0) => {
                let labels = format_selector(&plan.job.pre_load_node_labels);
                let labels = Some(labels).filter(|labels| !labels.is_empty());
                let labels = labels.map_or_else(String::new, |labels| format!(" with {labels}"));
                let reason =
                    format!("the pre-pull DaemonSet cannot be scheduled on any node{labels}");
                return Ok(PullOutcome::Incomplete(reason));
            }
            Some(nodes) if pulled >= total => return Ok(PullOutcome::Complete(nodes)),
            None if waited_ns >= CONTROLLER_TIMEOUT_NS.min(period_ns) => {
                let reason = "no controller has processed the pre-pull DaemonSet";
                return Ok(PullOutcome::Incomplete(reason.to_owned()));
            }
            _ if waited_ns >= period_ns => {
                return Ok(PullOutcome::Incomplete(format!(
                    "only {pulled} of {total} image pulls finished within the preLoadPeriod of {}",
                    go_duration::format(period_ns)
                )));
            }
            _ => run::sleep_unless_stalled(POLL_INTERVAL_MS)?,
        }
    }
}

/// Returns the DaemonSet's desired number of nodes, or `None` until its controller has set the status.
fn desired_nodes(tracked: &ObjectRecord) -> Option<u64> {
    let mut numbers = tracked.captures.iter().map(|text| text.parse::<u64>());
    let observed = numbers.next()?;
    observed.ok().filter(|generation| *generation > 0)?;
    Some(numbers.next()?.unwrap_or(0))
}

fn daemon_set(plan: JobPlan<'_>, images: &BTreeSet<String>, namespace: &str) -> Value {
    let pause = json!({
        "name": "pause",
        // kube-burner uses version 3.1, which runs as root.
        "image": "registry.k8s.io/pause:3.10",
        "securityContext": pod_security::restricted(),
    });
    let security_context = pod_security::restricted_with_nonroot_user();
    let pulls = images.iter().enumerate().map(|(index, image)| {
        json!({
            "name": format!("pull-{index}"),
            "image": image,
            // No program may run: the container fails to start once its image is pulled.
            "command": ["override", "command"],
            "imagePullPolicy": "Always",
            "securityContext": security_context,
        })
    });
    let containers: Vec<Value> = std::iter::once(pause).chain(pulls).collect();
    let real_nodes = json!({"key": "type", "operator": "NotIn", "values": VIRTUAL_NODE_TYPES});
    let real_nodes = json!({"nodeSelectorTerms": [{"matchExpressions": [real_nodes]}]});
    let labels = json!({"app": "preload"});
    json!({
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"generateName": "preload", "namespace": namespace},
        "spec": {
            "revisionHistoryLimit": 1,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {
                    "terminationGracePeriodSeconds": 0,
                    "containers": containers,
                    "nodeSelector": plan.job.pre_load_node_labels,
                    "affinity": {
                        "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": real_nodes},
                    },
                },
            },
        },
    })
}

/// Returns the number of pulled images, summed over all nodes.
fn count_pulled(pods: &Tracker) -> u64 {
    let statuses = pods
        .all_records()
        .map(|pod| workload::tracked_objects::capture(&pod, 0))
        .filter_map(|list| serde_json::from_value::<Vec<Value>>(list).ok());
    statuses.flatten().filter(is_pulled).count() as u64
}

/// True if a container has progressed as far as it can without a valid command.
fn is_pulled(status: &Value) -> bool {
    let name = status["name"].as_str().unwrap_or_default();
    let state = &status["state"];
    let waiting_reason = state["waiting"]["reason"].as_str().unwrap_or_default();
    let pulling_reasons = ["", "ContainerCreating", "ErrImagePull", "ImagePullBackOff"];
    name.starts_with("pull-")
        && (!state["running"].is_null()
            || !state["terminated"].is_null()
            || status["restartCount"].as_u64() > Some(0)
            || !pulling_reasons.contains(&waiting_reason))
}

/// Deletes the namespace. If the deletion times out, the host retries it after the run.
fn delete_namespace(namespace: &str) -> Result<(), Failure> {
    cluster::delete_namespace(namespace)?;
    match cluster::wait_namespaces_gone(&[namespace.to_owned()], NAMESPACE_DELETION_TIMEOUT_MS) {
        Err(failure) if failure.code == "timeout" => {
            findings::warning(code::IMAGES_PULLED, &failure.message);
            Ok(())
        }
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Covers the states that `isImagePulled` in kube-burner 2.7.3 distinguishes.
    #[test]
    fn image_counts_as_pulled_after_container_start_attempt() {
        let is_pulled = |name: &str, state: Value, restarts: u64| {
            is_pulled(&json!({"name": name, "state": state, "restartCount": restarts}))
        };
        let waiting = |reason: &str| json!({"waiting": {"reason": reason}});
        assert!(is_pulled("pull-0", json!({"terminated": {}}), 0));
        assert!(is_pulled("pull-0", waiting("RunContainerError"), 0));
        assert!(is_pulled("pull-0", waiting("ContainerCreating"), 1));
        assert!(!is_pulled("pull-0", waiting("ErrImagePull"), 0));
        assert!(!is_pulled("pull-0", json!({}), 0));
        assert!(!is_pulled("pause", json!({"running": {}}), 0));
    }
}
