//! Requests for pods, and the placement of pods on virtual nodes.

use kperf_control_plane::{Client, ControlPlane};
use kperf_tests::{eventually, kperf};
use serde_json::{Value, json};

use super::{counter, run, text};
use crate::played;

/// Returns the name and the node of each pod that matches a label selector.
fn labelled(client: &Client, selector: &str) -> Vec<(String, String)> {
    let path = format!("/api/v1/pods?labelSelector={selector}");
    let list = client.get(&path).unwrap().success().unwrap().json();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|pod| {
            (
                text(&pod["metadata"]["name"]),
                text(&pod["spec"]["nodeName"]),
            )
        })
        .collect()
}

#[test]
fn created_pods_are_found_by_their_label_and_go_where_they_are_told() {
    let Some(plane) = played::alone() else {
        return;
    };
    let kperf = kperf!();
    let client = plane.client().unwrap();
    let node = json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "pool-0", "labels": {"type": "kperf-virtualnodes"}},
        "spec": {"taints": [{"key": "kperf.io/nodepool", "value": "test", "effect": "NoSchedule"}]},
        "status": {"capacity": {"cpu": "32", "memory": "256Gi", "pods": "110"}},
    });
    client
        .post("/api/v1/nodes", &node)
        .unwrap()
        .success()
        .unwrap();
    let kubeconfig = plane.kubeconfig();
    let target = ["--kubeconfig", text(&kubeconfig)];
    for (virtual_nodes, place) in [("true", "pool-"), ("false", "node-")] {
        let what = format!(
            "post_del version=v1 resource=pods namespace=ns-0 deleteRatio=0.3 virtualNodes={virtual_nodes}"
        );
        let report = run(&kperf, &what, &target, "--total 40 --client 4");
        assert_eq!(report["overall"]["succeeded"], 40, "{report:#}");
        let pods = eventually("all pods have nodes", || {
            let pods = labelled(client, "kperf.io%2Frun");
            let have_nodes = pods.iter().all(|(_, node)| !node.is_empty());
            let is_so = !pods.is_empty() && have_nodes;
            if is_so {
                Ok(pods)
            } else {
                Err(format!("{pods:?}"))
            }
        });
        assert!(pods.len() > 5, "{pods:?}");
        let are_there = pods.iter().all(|(_, node)| node.starts_with(place));
        assert!(are_there, "{pods:?}");
        remove_pods(&plane, "ns-0");
    }
    client.delete("/api/v1/nodes/pool-0").unwrap();
}

/// Deletes the pods that `post_del` left in a namespace, as its documentation recommends.
pub(super) fn remove_pods(plane: &ControlPlane, namespace: &str) {
    let client = plane.client().unwrap();
    let path = format!(
        "/api/v1/namespaces/{namespace}/pods?labelSelector=kperf.io%2Frun&gracePeriodSeconds=0"
    );
    client.delete(&path).unwrap().success().unwrap();
    eventually("the run's pods are deleted", || {
        let pods = labelled(client, "kperf.io%2Frun");
        pods.is_empty().then_some(()).ok_or(format!("{pods:?}"))
    });
}

/// The controllers create the pods of a Deployment, the scheduler binds them, and kwok runs them. The generators'
/// requests must observe the result.
#[test]
fn pods_of_a_deployment_run_before_our_own_requests() {
    const REPLICAS: u64 = 4;
    let Some(plane) = played::alone() else {
        return;
    };
    let kperf = kperf!();
    let labels = json!({"app": "web"});
    let deployment = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web"},
        "spec": {
            "replicas": REPLICAS,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {"containers": [{"name": "app", "image": "registry.example/app:1"}]},
            },
        },
    });
    let client = plane.client().unwrap();
    client
        .post("/apis/apps/v1/namespaces/default/deployments", &deployment)
        .unwrap()
        .success()
        .unwrap();

    let kubeconfig = plane.kubeconfig();
    let target = ["--kubeconfig", text(&kubeconfig)];
    // A watch delivers one event per pod, plus one event that marks the end of the initial list.
    let watched = |field: &str| {
        let what = format!(
            "watch_list version=v1 resource=pods namespace=default selector=app=web fieldSelector={field}"
        );
        let report = run(&kperf, &what, &target, "--total 1");
        assert_eq!(report["overall"]["succeeded"], 1, "{report:#}");
        let events = report["overall"]["counters"]["watch_events"].as_u64();
        events.unwrap_or_else(|| panic!("no watch_events counter: {report:#}")) - 1
    };
    eventually("all pods are running", || {
        let running = watched("status.phase=Running");
        (running == REPLICAS)
            .then_some(())
            .ok_or(format!("{running}"))
    });
    assert_eq!(watched("status.phase!=Running"), 0);
    let placed: u64 = ["node-0", "node-1"]
        .map(|node| watched(&format!("spec.nodeName={node}")))
        .iter()
        .sum();
    assert_eq!(placed, REPLICAS);

    // A list returns the same pods: its response is larger than an empty list by at least the size of the pods.
    let listed = |field: &str| {
        let what = format!(
            "quorum_list version=v1 resource=pods namespace=default selector=app=web fieldSelector={field}"
        );
        let report = run(&kperf, &what, &target, "--total 10");
        assert_eq!(report["overall"]["succeeded"], 10, "{report:#}");
        report["overall"]["received_bytes"].as_u64().unwrap() / 10
    };
    let pods = labelled(client, "app%3Dweb");
    let path = "/api/v1/namespaces/default/pods?labelSelector=app%3Dweb";
    let list = client.get(path).unwrap().success().unwrap().json();
    let long: usize = list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|pod| pod.to_string().len())
        .sum();
    let (running, none) = (
        listed("status.phase=Running"),
        listed("status.phase!=Running"),
    );
    assert!(
        running - none >= u64::try_from(long).unwrap(),
        "list of running pods: {running} bytes, empty list: {none} bytes, pods alone: {long} bytes: {pods:?}"
    );

    // Read the log of one pod, which the API server fetches from the pod's node.
    let (name, _) = pods.first().expect("a pod");
    let what = format!("get_pod_log namespace=default name={name} container=app tailLines=10");
    let report = run(&kperf, &what, &target, "--total 5");
    assert_eq!(report["overall"]["succeeded"], 5, "{report:#}");
    assert_eq!(counter(&report, "sent"), 5);
    let deployment = "/apis/apps/v1/namespaces/default/deployments/web";
    client.delete(deployment).unwrap().success().unwrap();
}
