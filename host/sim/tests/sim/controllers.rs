//! Tests the controllers, the scheduler and the kubelets.

use std::time::Duration;

use kperf_sim::{Lifecycle, Seed, Sim, SimConfig};
use serde_json::{Value, json};

use crate::client::{Client, start};

/// A configuration with this many nodes, one empty namespace, and short lifecycle delays.
pub(crate) fn fast_config(nodes: u32) -> SimConfig {
    SimConfig {
        seed_objects: Seed {
            nodes,
            namespaces: 1,
            pods: 0,
            configmaps: 0,
            ..Seed::default()
        },
        lifecycle: Lifecycle {
            schedule: Duration::ZERO,
            start: Duration::from_millis(1),
            terminate: Duration::from_millis(1),
            complete: Duration::from_millis(1),
            boot: Duration::from_millis(1),
            ..Lifecycle::default()
        },
        ..SimConfig::default()
    }
}

pub(crate) async fn start_and_connect(config: SimConfig) -> (Sim, Client) {
    let sim = start(config);
    let client = Client::new(&sim).await;
    (sim, client)
}

/// Polls a path until the response satisfies a condition.
pub(crate) async fn poll_until(
    client: &mut Client,
    path: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    let mut last = Value::Null;
    for _ in 0..3000 {
        last = client.get(path).await.json();
        if condition(&last) {
            return last;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("timed out waiting for {path} to satisfy the condition; last response: {last}");
}

pub(crate) fn items(list: &Value) -> &[Value] {
    list["items"].as_array().map_or(&[], Vec::as_slice)
}

fn is_running(pod: &Value) -> bool {
    pod["status"]["phase"] == "Running"
}

pub(crate) async fn create(client: &mut Client, path: &str, value: &Value) -> Value {
    let response = client.post(path, value).await;
    assert_eq!(response.code, 201, "{:?}", response.body);
    response.json()
}

fn workload(name: &str, replicas: u32) -> Value {
    json!({
        "metadata": {"name": name},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": {
                "metadata": {"labels": {"app": name}},
                "spec": {"containers": [{"name": "c", "image": "i"}]},
            },
        },
    })
}

const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/ns-0/deployments";
const REPLICA_SETS: &str = "/apis/apps/v1/namespaces/ns-0/replicasets";
const STATEFUL_SETS: &str = "/apis/apps/v1/namespaces/ns-0/statefulsets";
const DAEMON_SETS: &str = "/apis/apps/v1/namespaces/ns-0/daemonsets";
const JOBS: &str = "/apis/batch/v1/namespaces/ns-0/jobs";
const PODS: &str = "/api/v1/namespaces/ns-0/pods";

async fn set_node_taints(client: &mut Client, name: &str, taints: Value) {
    let patch = json!({"spec": {"taints": taints}}).to_string();
    let path = format!("/api/v1/nodes/{name}");
    let response = client
        .patch(&path, "application/merge-patch+json", &patch)
        .await;
    assert_eq!(response.code, 200);
}

#[tokio::test]
async fn deployment_creates_scales_and_deletes_pods() {
    let (_sim, mut client) = start_and_connect(fast_config(3)).await;
    let taints = json!([{"key": "dedicated", "value": "x", "effect": "NoSchedule"}]);
    set_node_taints(&mut client, "node-0", taints).await;
    create(&mut client, DEPLOYMENTS, &workload("d", 10)).await;
    let object_path = format!("{DEPLOYMENTS}/d");
    let available =
        |n: u64| move |deployment: &Value| deployment["status"]["availableReplicas"] == n;
    let deployment = poll_until(&mut client, &object_path, available(10)).await;
    let status = &deployment["status"];
    assert_eq!(status["replicas"], 10);
    assert_eq!(status["updatedReplicas"], 10);
    assert_eq!(status["observedGeneration"], 1);
    assert_eq!(status["conditions"][0]["type"], "Available");
    assert_eq!(status["conditions"][0]["status"], "True");

    let sets = client.get(REPLICA_SETS).await.json();
    let [set] = items(&sets) else {
        panic!("expected one ReplicaSet, got {sets}")
    };
    let hash = set["metadata"]["labels"]["pod-template-hash"]
        .as_str()
        .unwrap();
    assert_eq!(set["metadata"]["name"], format!("d-{hash}"));
    assert_eq!(set["metadata"]["ownerReferences"][0]["kind"], "Deployment");
    let pods = client.get(PODS).await.json();
    assert_eq!(items(&pods).len(), 10);
    for pod in items(&pods) {
        assert!(is_running(pod), "{pod}");
        assert_ne!(pod["spec"]["nodeName"], "node-0");
        assert_eq!(pod["metadata"]["labels"]["pod-template-hash"], hash);
        assert_eq!(
            pod["metadata"]["ownerReferences"][0]["uid"],
            set["metadata"]["uid"]
        );
    }

    let scale = |n: u32| json!({"spec": {"replicas": n}}).to_string();
    for replicas in [4, 12, 0] {
        client
            .patch(
                &format!("{object_path}/scale"),
                "application/merge-patch+json",
                &scale(replicas),
            )
            .await;
        poll_until(&mut client, PODS, |pods| {
            items(pods).len() == replicas as usize && items(pods).iter().all(is_running)
        })
        .await;
        poll_until(&mut client, &object_path, |deployment| {
            deployment["status"]["readyReplicas"].as_u64().unwrap_or(0) == u64::from(replicas)
        })
        .await;
    }
    client
        .patch(
            &format!("{object_path}/scale"),
            "application/merge-patch+json",
            &scale(3),
        )
        .await;
    poll_until(&mut client, &object_path, available(3)).await;
    assert_eq!(client.delete(&object_path).await.code, 200);
    poll_until(&mut client, PODS, |pods| items(pods).is_empty()).await;
    poll_until(&mut client, REPLICA_SETS, |sets| items(sets).is_empty()).await;
}

#[tokio::test]
async fn template_change_rolls_out_new_pods() {
    let (_sim, mut client) = start_and_connect(fast_config(2)).await;
    for (name, strategy) in [
        ("rolling", json!({"type": "RollingUpdate"})),
        ("recreate", json!({"type": "Recreate"})),
    ] {
        let mut body = workload(name, 6);
        body["spec"]["strategy"] = strategy;
        create(&mut client, DEPLOYMENTS, &body).await;
        let object_path = format!("{DEPLOYMENTS}/{name}");
        poll_until(&mut client, &object_path, |deployment| {
            deployment["status"]["availableReplicas"] == 6
        })
        .await;
        let patch = json!([{"op": "replace", "path": "/spec/template/spec/containers/0/image", "value": "new"}]);
        client
            .patch(
                &object_path,
                "application/json-patch+json",
                &patch.to_string(),
            )
            .await;
        let selected = format!("{PODS}?labelSelector=app%3D{name}");
        poll_until(&mut client, &selected, |pods| {
            items(pods).len() == 6
                && items(pods)
                    .iter()
                    .all(|pod| is_running(pod) && pod["spec"]["containers"][0]["image"] == "new")
        })
        .await;
        let done = poll_until(&mut client, &object_path, |deployment| {
            deployment["status"]["updatedReplicas"] == 6
                && deployment["status"]["availableReplicas"] == 6
        })
        .await;
        assert_eq!(
            done["metadata"]["annotations"]["deployment.kubernetes.io/revision"],
            "2"
        );
    }
}

#[tokio::test]
async fn replica_set_replaces_deleted_pod() {
    let (_sim, mut client) = start_and_connect(fast_config(2)).await;
    create(&mut client, REPLICA_SETS, &workload("r", 3)).await;
    let three_running = |pods: &Value| items(pods).len() == 3 && items(pods).iter().all(is_running);
    let pods = poll_until(&mut client, PODS, three_running).await;
    let name = items(&pods)[0]["metadata"]["name"].as_str().unwrap();
    client.delete(&format!("{PODS}/{name}")).await;
    poll_until(&mut client, PODS, |pods| {
        three_running(pods)
            && items(pods)
                .iter()
                .all(|pod| pod["metadata"]["name"] != name)
    })
    .await;
}

#[tokio::test]
async fn replication_controller_runs_its_pods() {
    let (_sim, mut client) = start_and_connect(fast_config(2)).await;
    let mut body = workload("r", 2);
    body["spec"]["selector"] = json!({"app": "r"});
    let path = "/api/v1/namespaces/ns-0/replicationcontrollers";
    create(&mut client, path, &body).await;
    let is_ready = |controller: &Value| controller["status"]["readyReplicas"] == 2;
    poll_until(&mut client, &format!("{path}/r"), is_ready).await;
}

#[tokio::test]
async fn stateful_set_creates_scales_and_updates_pods_in_order() {
    let (_sim, mut client) = start_and_connect(fast_config(2)).await;
    let mut body = workload("s", 3);
    body["spec"]["serviceName"] = json!("svc");
    let mut events = Client::new(&_sim).await;
    let mut events = events.watch(&format!("{PODS}?watch=true")).await;
    create(&mut client, STATEFUL_SETS, &body).await;
    let object_path = format!("{STATEFUL_SETS}/s");
    poll_until(&mut client, &object_path, |s| {
        s["status"]["readyReplicas"] == 3
    })
    .await;
    // Each pod runs before the next one is created.
    let mut observed = Vec::new();
    while observed.len() < 6 {
        let (kind, pod) = events.next().await.unwrap();
        let name = pod["metadata"]["name"].as_str().unwrap().to_owned();
        if kind == "ADDED" || is_running(&pod) {
            observed.push((name, is_running(&pod)));
        }
    }
    let expected: Vec<(String, bool)> = (0..3)
        .flat_map(|i| [(format!("s-{i}"), false), (format!("s-{i}"), true)])
        .collect();
    assert_eq!(observed, expected);
    client
        .patch(
            &object_path,
            "application/merge-patch+json",
            r#"{"spec":{"replicas":1}}"#,
        )
        .await;
    let pods = poll_until(&mut client, PODS, |pods| items(pods).len() == 1).await;
    assert_eq!(items(&pods)[0]["metadata"]["name"], "s-0");
    client
        .patch(
            &object_path,
            "application/merge-patch+json",
            r#"{"spec":{"replicas":2,"template":{"metadata":{"labels":{"new":"1"}}}}}"#,
        )
        .await;
    poll_until(&mut client, PODS, |pods| {
        items(pods).len() == 2
            && items(pods)
                .iter()
                .all(|pod| pod["metadata"]["labels"]["new"] == "1" && is_running(pod))
    })
    .await;
}

#[tokio::test]
async fn daemon_set_tracks_node_and_taint_changes() {
    let (_sim, mut client) = start_and_connect(fast_config(3)).await;
    let taints = json!([{"key": "dedicated", "effect": "NoSchedule"}]);
    set_node_taints(&mut client, "node-0", taints).await;
    let mut body = workload("d", 1);
    body["spec"].as_object_mut().unwrap().remove("replicas");
    create(&mut client, DAEMON_SETS, &body).await;
    let object_path = format!("{DAEMON_SETS}/d");
    let ready = |n: u64| {
        move |set: &Value| {
            set["status"]["numberReady"] == n && set["status"]["desiredNumberScheduled"] == n
        }
    };
    poll_until(&mut client, &object_path, ready(2)).await;
    // A node without any status is made ready, and gets its pod.
    let node = json!({"metadata": {"name": "late"}});
    create(&mut client, "/api/v1/nodes", &node).await;
    poll_until(&mut client, &object_path, ready(3)).await;
    let late = client.get("/api/v1/nodes/late").await.json();
    assert_eq!(late["status"]["allocatable"]["pods"], "1M");
    let mut nodes: Vec<String> = items(&client.get(PODS).await.json())
        .iter()
        .map(|pod| pod["spec"]["nodeName"].as_str().unwrap().to_owned())
        .collect();
    nodes.sort();
    assert_eq!(nodes, ["late", "node-1", "node-2"]);
    client.delete("/api/v1/nodes/late").await;
    poll_until(&mut client, &object_path, ready(2)).await;
    poll_until(&mut client, PODS, |pods| items(pods).len() == 2).await;
    set_node_taints(&mut client, "node-0", Value::Null).await;
    poll_until(&mut client, &object_path, ready(3)).await;
}

#[tokio::test]
async fn indexed_and_non_indexed_jobs_complete() {
    let (_sim, mut client) = start_and_connect(fast_config(2)).await;
    let job = |name: &str, mode: &str| {
        json!({
            "metadata": {"name": name},
            "spec": {
                "parallelism": 2, "completions": 5, "completionMode": mode,
                "template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}},
            },
        })
    };
    for mode in ["NonIndexed", "Indexed"] {
        let name = mode.to_lowercase();
        create(&mut client, JOBS, &job(&name, mode)).await;
        let done = poll_until(&mut client, &format!("{JOBS}/{name}"), |job| {
            job["status"]["completionTime"].is_string()
        })
        .await;
        let status = &done["status"];
        assert_eq!(status["succeeded"], 5);
        assert!(status["startTime"].is_string());
        assert!(status.get("active").is_none(), "{status}");
        let complete = status["conditions"]
            .as_array()
            .unwrap()
            .iter()
            .find(|c| c["type"] == "Complete");
        assert_eq!(complete.unwrap()["status"], "True");
        let pods = client
            .get(&format!("{PODS}?labelSelector=job-name%3D{name}"))
            .await
            .json();
        assert_eq!(items(&pods).len(), 5);
        for pod in items(&pods) {
            assert_eq!(pod["status"]["phase"], "Succeeded");
            let state = &pod["status"]["containerStatuses"][0]["state"];
            assert_eq!(state["terminated"]["reason"], "Completed");
        }
        let mut indices: Vec<&str> = items(&pods)
            .iter()
            .filter_map(|pod| {
                pod["metadata"]["labels"]["batch.kubernetes.io/job-completion-index"].as_str()
            })
            .collect();
        indices.sort_unstable();
        let expected: &[&str] = match mode {
            "Indexed" => &["0", "1", "2", "3", "4"],
            _ => &[],
        };
        assert_eq!(indices, expected);
    }
}

#[tokio::test]
async fn unschedulable_pods_wait_for_node_capacity() {
    let (_sim, mut client) = start_and_connect(fast_config(2)).await;
    for node in ["node-0", "node-1"] {
        let taints = json!([{"key": "dedicated", "effect": "NoSchedule"}]);
        set_node_taints(&mut client, node, taints).await;
    }
    create(&mut client, DEPLOYMENTS, &workload("d", 3)).await;
    let pods = poll_until(&mut client, PODS, |pods| {
        items(pods).len() == 3
            && items(pods)
                .iter()
                .all(|pod| pod["status"]["conditions"][0]["reason"] == "Unschedulable")
    })
    .await;
    for pod in items(&pods) {
        let condition = &pod["status"]["conditions"][0];
        assert_eq!(condition["type"], "PodScheduled");
        assert_eq!(condition["status"], "False");
        assert_eq!(
            condition["message"],
            "0/2 nodes are available: 2 node(s) had untolerated taint(s)."
        );
        assert_eq!(pod["status"]["phase"], "Pending");
    }
    let capacity = json!({"cpu": "4", "memory": "8Gi", "pods": "2"});
    let node = json!({"metadata": {"name": "new"}, "status": {"allocatable": capacity, "capacity": capacity}});
    create(&mut client, "/api/v1/nodes", &node).await;
    let running = |n: usize| {
        move |pods: &Value| items(pods).iter().filter(|pod| is_running(pod)).count() == n
    };
    let pods = poll_until(&mut client, PODS, running(2)).await;
    for pod in items(&pods).iter().filter(|pod| is_running(pod)) {
        assert_eq!(pod["spec"]["nodeName"], "new");
        assert_eq!(pod["status"]["conditions"][0]["status"], "True");
    }
    // The third pod gets a node when one of the others is deleted.
    client
        .patch(
            &format!("{DEPLOYMENTS}/d"),
            "application/merge-patch+json",
            r#"{"spec":{"replicas":2}}"#,
        )
        .await;
    poll_until(&mut client, PODS, |pods| items(pods).len() == 2).await;
    poll_until(&mut client, PODS, running(2)).await;
}

#[tokio::test]
async fn no_execute_taint_evicts_pods() {
    let (_sim, mut client) = start_and_connect(fast_config(2)).await;
    create(&mut client, REPLICA_SETS, &workload("r", 4)).await;
    poll_until(&mut client, PODS, |pods| {
        items(pods).len() == 4 && items(pods).iter().all(is_running)
    })
    .await;
    let taints = json!([{"key": "gone", "effect": "NoExecute"}]);
    set_node_taints(&mut client, "node-0", taints).await;
    poll_until(&mut client, PODS, |pods| {
        items(pods).len() == 4
            && items(pods)
                .iter()
                .all(|pod| is_running(pod) && pod["spec"]["nodeName"] == "node-1")
    })
    .await;
}

#[tokio::test]
async fn scheduler_spreads_pods_in_proportion_to_capacity() {
    let (_sim, mut client) = start_and_connect(fast_config(100)).await;
    // Every second node has half the capacity.
    for i in (0..100).step_by(2) {
        let patch = json!({"status": {"allocatable": {"pods": "55"}}}).to_string();
        let path = format!("/api/v1/nodes/node-{i}/status");
        let kind = "application/merge-patch+json";
        assert_eq!(client.patch(&path, kind, &patch).await.code, 200);
    }
    create(&mut client, DEPLOYMENTS, &workload("d", 1000)).await;
    poll_until(&mut client, &format!("{DEPLOYMENTS}/d"), |deployment| {
        deployment["status"]["availableReplicas"] == 1000
    })
    .await;
    let pods = client.get(PODS).await.json();
    let mut pods_per_node = [0u32; 100];
    for pod in items(&pods) {
        let node = pod["spec"]["nodeName"].as_str().unwrap();
        let i: usize = node.strip_prefix("node-").unwrap().parse().unwrap();
        pods_per_node[i] += 1;
    }
    for (i, count) in pods_per_node.iter().enumerate() {
        let expected = if i % 2 == 0 { 6..=7 } else { 13..=14 };
        assert!(expected.contains(count), "node-{i} has {count}");
    }
}

#[tokio::test]
async fn scheduler_records_scheduled_event() {
    let (_sim, mut client) = start_and_connect(fast_config(1)).await;
    let pod =
        json!({"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let pod = create(&mut client, PODS, &pod).await;
    let path = "/api/v1/namespaces/ns-0/events?fieldSelector=involvedObject.kind%3DPod,source%3Ddefault-scheduler";
    let list = poll_until(&mut client, path, |list| items(list).len() == 1).await;
    let event = &items(&list)[0];
    assert_eq!(event["reason"], "Scheduled");
    assert_eq!(event["reportingComponent"], "default-scheduler");
    assert_eq!(event["message"], "Successfully assigned ns-0/p to node-0");
    assert_eq!(event["involvedObject"]["uid"], pod["metadata"]["uid"]);
    let time = event["eventTime"].as_str().unwrap();
    assert_eq!(time.len(), "2001-01-01T00:00:00.000000Z".len(), "{time}");
}

#[tokio::test]
async fn deployment_gets_no_replica_set_when_controllers_are_disabled() {
    let (_sim, mut client) = start_and_connect(SimConfig {
        controllers: false,
        ..fast_config(1)
    })
    .await;
    create(&mut client, DEPLOYMENTS, &workload("d", 1)).await;
    let pod =
        json!({"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    create(&mut client, PODS, &pod).await;
    // By the time the standalone pod runs, enabled controllers would have created the other pods.
    poll_until(&mut client, PODS, |pods| items(pods).iter().all(is_running)).await;
    let sets = client.get(REPLICA_SETS).await.json();
    assert!(items(&sets).is_empty());
}
