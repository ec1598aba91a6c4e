//! Pre-pulls the images of all jobs before the first job, as kube-burner does, so that the measured latencies exclude
//! image pulls. A DaemonSet has one container per image, and is deleted once all nodes have the images.

use std::collections::BTreeSet;

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use workload::{label, manifest};

use crate::{
    execute::{JOB_LABEL, Work},
    file::selector,
};

/// Interval between checks of the pods.
const LOOK_MS: u64 = 200;
/// Time to wait for the DaemonSet controller. Without one, the whole `preLoadPeriod` would be wasted.
const LONGEST_UNSEEN_NS: u64 = 30_000_000_000;
const LONGEST_LEAVING_MS: u64 = 60_000;
/// Values of the `type` label of kwok nodes, which pull no images. kperf-host's own node pools use the second value.
const VIRTUAL: [&str; 2] = ["kwok", "kperf-virtualnodes"];

pub(crate) fn pull(works: &[Work<'_>], context: &RunContext) -> Result<(), Failure> {
    // kube-burner uses a random number. The number must differ between runs with the same seed.
    let namespace = format!("preload-kube-burner-{:05}", context.start_unix_us % 100_000);
    for work in works.iter().filter(|work| is_due(work)) {
        let job = &work.job.name;
        let images = images(*work, &context.run_id)?;
        if images.is_empty() || !has_nodes(work)? {
            continue;
        }
        let began_ns = run::now_ns();
        let created = cluster::create_namespace(&namespace, &[label(JOB_LABEL, "preload")]);
        let pulled = match created {
            Ok(()) => {
                let pulled = on_all_nodes(*work, &images, &namespace);
                remove(&namespace)?;
                pulled
            }
            Err(failure) => Err(failure),
        };
        let why = match pulled {
            Ok(Pulled::To(nodes)) => {
                let took_ms = (run::now_ns() - began_ns) / 1_000_000;
                let message = format!(
                    "job {job}: pre-pulled {} on {} in {}",
                    kperf_text::count(images.len(), "image"),
                    kperf_text::count(nodes, "node"),
                    go_duration::text(took_ms * 1_000_000)
                );
                findings::info("images-pulled", &message);
                continue;
            }
            Ok(Pulled::Not(why)) => why,
            Err(failure) if failure.code == "interrupted" => return Err(failure),
            Err(failure) => failure.message,
        };
        let message = format!(
            "job {job}: not all images were pre-pulled, so pod latencies may include image pulls: {why}"
        );
        findings::warning("images-not-pulled", &message);
    }
    Ok(())
}

enum Pulled {
    /// All images were pulled on this number of nodes.
    To(u64),
    /// Some images are missing for this reason. The run continues.
    Not(String),
}

pub(crate) fn is_due(work: &Work<'_>) -> bool {
    work.job.pre_load_images && work.job.job_type == "create"
}

/// Returns the images of the job's first objects. As in kube-burner, init containers are ignored.
pub(crate) fn images(work: Work<'_>, run_id: &str) -> Result<BTreeSet<String>, Failure> {
    let mut images = BTreeSet::new();
    for template in work.templates.iter().flatten() {
        for object in template.objects(run_id, 0, 1)? {
            let (list, image) = match &*manifest::Kind::of(&object).kind {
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
            let all = object.pointer(list).and_then(Value::as_array);
            let all = all.into_iter().flatten();
            let all = all.filter_map(|one| one.pointer(image)?.as_str());
            images.extend(all.filter(|image| !image.is_empty()).map(str::to_owned));
        }
    }
    Ok(images)
}

/// Returns false if there are only virtual nodes, and true if the user lacks the permission to list nodes.
fn has_nodes(work: &Work<'_>) -> Result<bool, Failure> {
    let real = format!("type notin ({})", VIRTUAL.join(","));
    let nodes = Kind::new("v1", "Node");
    let options = TrackerOptions::new(
        "nodes with kubelets",
        nodes,
        Scope::everywhere().labels(real),
    );
    match Tracker::start(&options.milestone(Milestone::new("created"))) {
        Ok(nodes) if nodes.counts().seen == 0 => {
            let job = &work.job.name;
            run::progress(
                &format!("job {job}: no real nodes; skipping the image pre-pull"),
                0,
                0,
            );
            Ok(false)
        }
        Err(failure) if failure.code == "interrupted" => Err(failure),
        _ => Ok(true),
    }
}

fn on_all_nodes(
    work: Work<'_>,
    images: &BTreeSet<String>,
    namespace: &str,
) -> Result<Pulled, Failure> {
    let what = format!("pull images of {}", work.job.name);
    let follow = |kind: Kind, captures: &[&str]| {
        let options = TrackerOptions::new(&what, kind, Scope::namespace(namespace));
        let options = options.milestone(Milestone::new("created"));
        let captures = captures.iter();
        Tracker::start(&captures.fold(options, |options, path| options.capture(*path)))
    };
    let sets = follow(
        Kind::new("apps/v1", "DaemonSet"),
        &[
            "/status/observedGeneration",
            "/status/desiredNumberScheduled",
        ],
    )?;
    let pods = follow(Kind::new("v1", "Pod"), &["/status/containerStatuses"])?;
    cluster::create(&daemon_set(work, images, namespace).to_string())?;

    let began_ns = run::now_ns();
    let period_ns = u64::try_from(work.job.pre_load_period.ns).unwrap_or(0);
    loop {
        let nodes = sets.objects(0).first().and_then(wanted);
        let (pulled, all) = (pulled(&pods), nodes.unwrap_or(0) * images.len() as u64);
        run::progress(&what, pulled, all);
        let waited_ns = run::now_ns() - began_ns;
        match nodes {
            Some(0) => {
                let labels = selector(&work.job.pre_load_node_labels);
                let labels = Some(labels).filter(|labels| !labels.is_empty());
                let labels = labels.map_or_else(String::new, |labels| format!(" with {labels}"));
                let why = format!("the pre-pull DaemonSet cannot be scheduled on any node{labels}");
                return Ok(Pulled::Not(why));
            }
            Some(nodes) if pulled >= all => return Ok(Pulled::To(nodes)),
            None if waited_ns >= LONGEST_UNSEEN_NS.min(period_ns) => {
                let why = "no controller has processed the pre-pull DaemonSet";
                return Ok(Pulled::Not(why.to_owned()));
            }
            _ if waited_ns >= period_ns => {
                return Ok(Pulled::Not(format!(
                    "only {pulled} of {all} image pulls finished within the preLoadPeriod of {}",
                    go_duration::text(period_ns)
                )));
            }
            _ => run::sleep(LOOK_MS)?,
        }
    }
}

/// Returns the DaemonSet's desired number of nodes, or `None` until its controller has set the status.
fn wanted(set: &Tracked) -> Option<u64> {
    let mut numbers = set.captures.iter().map(|text| text.parse::<u64>());
    let observed = numbers.next()?;
    observed.ok().filter(|generation| *generation > 0)?;
    Some(numbers.next()?.unwrap_or(0))
}

fn daemon_set(work: Work<'_>, images: &BTreeSet<String>, namespace: &str) -> Value {
    let pause = json!({"name": "pause", "image": "registry.k8s.io/pause:3.1"});
    let pulls = images.iter().enumerate().map(|(at, image)| {
        json!({
            "name": format!("pull-{at}"),
            "image": image,
            // No program may run: the container fails to start once its image is pulled.
            "command": ["override", "command"],
            "imagePullPolicy": "Always",
        })
    });
    let containers: Vec<Value> = std::iter::once(pause).chain(pulls).collect();
    let real = json!({"key": "type", "operator": "NotIn", "values": VIRTUAL});
    let real = json!({"nodeSelectorTerms": [{"matchExpressions": [real]}]});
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
                    "nodeSelector": work.job.pre_load_node_labels,
                    "affinity": {
                        "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": real},
                    },
                },
            },
        },
    })
}

/// Returns the number of pulled images, summed over all nodes.
fn pulled(pods: &Tracker) -> u64 {
    let statuses = workload::tracked::objects(pods).map(|pod| workload::tracked::capture(&pod, 0));
    let statuses = statuses.filter_map(|list| serde_json::from_value::<Vec<Value>>(list).ok());
    statuses.flatten().filter(is_pulled).count() as u64
}

/// True if a container has progressed as far as it can without a valid command.
fn is_pulled(status: &Value) -> bool {
    let name = status["name"].as_str().unwrap_or_default();
    let state = &status["state"];
    let waits_for = state["waiting"]["reason"].as_str().unwrap_or_default();
    let is_pulling = ["", "ContainerCreating", "ErrImagePull", "ImagePullBackOff"];
    name.starts_with("pull-")
        && (!state["running"].is_null()
            || !state["terminated"].is_null()
            || status["restartCount"].as_u64() > Some(0)
            || !is_pulling.contains(&waits_for))
}

/// Deletes the namespace. If the deletion times out, the host retries it after the run.
fn remove(namespace: &str) -> Result<(), Failure> {
    cluster::delete_namespace(namespace)?;
    match cluster::wait_namespaces_gone(&[namespace.to_owned()], LONGEST_LEAVING_MS) {
        Err(failure) if failure.code == "timeout" => {
            findings::warning("images-pulled", &failure.message);
            Ok(())
        }
        gone => gone,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Covers the states that `isImagePulled` in kube-burner 2.7.3 distinguishes.
    #[test]
    fn an_image_is_there_once_its_container_tried_to_start() {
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
