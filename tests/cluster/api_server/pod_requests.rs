//! Requests for pods, and the placement of pods on virtual nodes.

use kperf_control_plane::{Client, ControlPlane};
use kperf_tests::{eventually, kperf};
use serde_json::{Value, json};

use super::{counter, path_str, run};
use crate::kwok_cluster;

/// Returns the name and the node of each pod that matches a label selector.
fn list_pods(client: &Client, selector: &str) -> Vec<(String, String)> {
    let path = format!("/api/v1/pods?labelSelector={selector}");
    let list = client
        .get(&path)
        .unwrap()
        .error_for_status()
        .unwrap()
        .json();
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
#[ignore = "needs a control plane"]
fn post_del_pods_have_run_label_and_honour_virtual_nodes_setting() {
    let plane = kwok_cluster::lock_exclusive();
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
        .error_for_status()
        .unwrap();
    let kubeconfig = plane.kubeconfig();
    let target = ["--kubeconfig", path_str(&kubeconfig)];
    for (virtual_nodes, node_prefix) in [("true", "pool-"), ("false", "node-")] {
        // The deletions are random. With a higher ratio, they could leave too few pods.
        let generator = format!(
            "post_del version=v1 resource=pods namespace=ns-0 deleteRatio=0.15 virtualNodes={virtual_nodes}"
        );
        let report = run(&kperf, &generator, &target, "--total 40 --client 4 --keep");
        assert_eq!(report["overall"]["succeeded"], 40, "{report:#}");
        let pods = eventually("all pods have nodes", || {
            let pods = list_pods(client, "kperf.io%2Frun");
            let have_nodes = pods.iter().all(|(_, node)| !node.is_empty());
            let all_scheduled = !pods.is_empty() && have_nodes;
            if all_scheduled {
                Ok(pods)
            } else {
                Err(format!("{pods:?}"))
            }
        });
        assert!(pods.len() > 5, "{pods:?}");
        let on_expected_nodes = pods.iter().all(|(_, node)| node.starts_with(node_prefix));
        assert!(on_expected_nodes, "{pods:?}");
        delete_pods(&plane, "ns-0");
    }
    client.delete("/api/v1/nodes/pool-0").unwrap();
}

/// Deletes the pods that `post_del` left in a namespace.
pub(super) fn delete_pods(plane: &ControlPlane, namespace: &str) {
    let client = plane.client().unwrap();
    let path = format!(
        "/api/v1/namespaces/{namespace}/pods?labelSelector=kperf.io%2Frun&gracePeriodSeconds=0"
    );
    client.delete(&path).unwrap().error_for_status().unwrap();
    eventually("the run's pods are deleted", || {
        let pods = list_pods(client, "kperf.io%2Frun");
        pods.is_empty().then_some(()).ok_or(format!("{pods:?}"))
    });
}

/// The controllers create the pods of a Deployment, the scheduler binds them, and kwok runs them. The generators'
/// requests must observe the result.
#[test]
#[ignore = "needs a control plane"]
fn watch_list_and_log_requests_see_deployment_pods() {
    const REPLICAS: u64 = 4;
    let plane = kwok_cluster::lock_exclusive();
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
        .error_for_status()
        .unwrap();

    let kubeconfig = plane.kubeconfig();
    let target = [
        "--server-metrics=off",
        "--kubeconfig",
        path_str(&kubeconfig),
    ];
    // A watch delivers one event per pod, plus one event that marks the end of the initial list.
    let count_watched = |field: &str| {
        let generator = format!(
            "watch_list version=v1 resource=pods namespace=default selector=app=web fieldSelector={field}"
        );
        let report = run(&kperf, &generator, &target, "--total 1");
        assert_eq!(report["overall"]["succeeded"], 1, "{report:#}");
        let events = report["overall"]["counters"]["watch_events"].as_u64();
        events.unwrap_or_else(|| panic!("no watch_events counter: {report:#}")) - 1
    };
    eventually("all pods are running", || {
        let running = count_watched("status.phase=Running");
        (running == REPLICAS)
            .then_some(())
            .ok_or(format!("{running}"))
    });
    assert_eq!(count_watched("status.phase!=Running"), 0);
    let scheduled: u64 = ["node-0", "node-1"]
        .map(|node| count_watched(&format!("spec.nodeName={node}")))
        .iter()
        .sum();
    assert_eq!(scheduled, REPLICAS);

    // A list returns the same pods: its response is larger than an empty list by at least the size of the pods.
    let list_bytes = |field: &str| {
        let generator = format!(
            "quorum_list version=v1 resource=pods namespace=default selector=app=web fieldSelector={field}"
        );
        let report = run(&kperf, &generator, &target, "--total 10");
        assert_eq!(report["overall"]["succeeded"], 10, "{report:#}");
        report["overall"]["received_bytes"].as_u64().unwrap() / 10
    };
    let pods = list_pods(client, "app%3Dweb");
    let path = "/api/v1/namespaces/default/pods?labelSelector=app%3Dweb";
    let list = client.get(path).unwrap().error_for_status().unwrap().json();
    let pod_bytes: usize = list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|pod| pod.to_string().len())
        .sum();
    let (running_bytes, empty_bytes) = (
        list_bytes("status.phase=Running"),
        list_bytes("status.phase!=Running"),
    );
    assert!(
        running_bytes - empty_bytes >= u64::try_from(pod_bytes).unwrap(),
        "list of running pods: {running_bytes} bytes, empty list: {empty_bytes} bytes, pods alone: {pod_bytes} bytes: {pods:?}"
    );

    // Read the log of one pod, which the API server fetches from the pod's node.
    let (name, _) = pods.first().expect("a pod");
    let generator = format!("get_pod_log namespace=default name={name} container=app tailLines=10");
    let report = run(&kperf, &generator, &target, "--total 5");
    assert_eq!(report["overall"]["succeeded"], 5, "{report:#}");
    assert_eq!(counter(&report, "sent"), 5);
    let deployment = "/apis/apps/v1/namespaces/default/deployments/web";
    client
        .delete(deployment)
        .unwrap()
        .error_for_status()
        .unwrap();
}
