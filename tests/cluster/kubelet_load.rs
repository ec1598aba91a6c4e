//! Sends kubelet requests as load to a real control plane, which treats the senders as nodes.

use kperf_control_plane::{Component, ControlPlane, Options};
use kperf_formats::rfc3339;
use kperf_tests::{eventually, kperf};
use serde_json::{Value, json};

use crate::admin_kubeconfig;

const DAEMON_SETS: &str = "/apis/apps/v1/namespaces/kube-system/daemonsets";
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";

fn daemon_sets() -> [Value; 3] {
    let all_taints = json!({"operator": "Exists"});
    [
        ("everywhere", all_taints.clone(), json!({})),
        ("kube-proxy", all_taints, json!({"kubernetes.io/os": "linux"})),
        ("no-schedule", json!({"operator": "Exists", "effect": "NoSchedule"}), json!({})),
    ]
    .map(|(name, toleration, selector)| {
        let pod = json!({"tolerations": [toleration], "nodeSelector": selector, "containers": [{"name": "c", "image": "pause"}]});
        json!({
            "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": name},
            "spec": {
                "selector": {"matchLabels": {"app": name}},
                "template": {"metadata": {"labels": {"app": name}}, "spec": pod},
            },
        })
    })
}

/// Checks the values of the protobuf bodies, and those that the generator captured from protobuf responses.
fn assert_stored_values(node: &Value, lease: &Value, run_id: &str) {
    let name = &node["metadata"]["name"];
    assert_eq!(node["metadata"]["labels"]["kubernetes.io/hostname"], *name);
    let taints = ["NoSchedule", "NoExecute"]
        .map(|effect| json!({"key": "kperf-host.io/kubelets", "effect": effect}));
    let cordon = json!({"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"});
    assert_eq!(
        node["spec"]["taints"],
        json!([taints[0], taints[1], cordon])
    );
    assert_eq!(node["spec"]["unschedulable"], true);
    let status = &node["status"];
    let resources =
        json!({"cpu": "1", "memory": "1Gi", "ephemeral-storage": "100Gi", "pods": "110"});
    assert_eq!(
        [&status["capacity"], &status["allocatable"]],
        [&resources; 2]
    );
    assert_eq!(
        status["addresses"],
        json!([{"type": "Hostname", "address": name}])
    );
    assert_eq!(status["images"][49]["sizeBytes"], 50_000_049);
    assert_eq!(
        status["images"][49]["names"][1],
        "registry.example/team-0/image-49:v1.49.0"
    );
    let ready = &status["conditions"][3];
    assert_eq!(
        [&ready["type"], &ready["reason"]],
        ["Ready", "KubeletReady"]
    );

    assert_eq!(
        lease["metadata"]["labels"],
        json!({"kperf-host.io/run": run_id})
    );
    let owner =
        json!({"apiVersion": "v1", "kind": "Node", "name": name, "uid": node["metadata"]["uid"]});
    assert_eq!(lease["metadata"]["ownerReferences"], json!([owner]));
    assert_eq!(lease["spec"]["holderIdentity"], *name);
    assert_eq!(lease["spec"]["leaseDurationSeconds"], 40);
    let seconds =
        |time: &Value| rfc3339::parse_unix_ns(time.as_str().unwrap()).unwrap() as f64 / 1e9;
    for time in [&ready["lastHeartbeatTime"], &lease["spec"]["renewTime"]] {
        let age = seconds(time) - seconds(&node["metadata"]["creationTimestamp"]);
        assert!(age.abs() < 30.0, "{time} for {}", node["metadata"]);
    }
}

#[test]
#[ignore = "needs a control plane"]
fn simulated_kubelets_make_nodes_ready() {
    // With many more nodes, an API server on a busy machine exceeds the timeout of the heartbeats.
    const NODES: usize = 20;
    let options = Options::api_server()
        .with(Component::ControllerManager)
        .api_server_flag("--enable-admission-plugins=NodeRestriction");
    let plane = ControlPlane::start(options.dedicated()).unwrap();
    let list_nodes = || {
        let response = plane.client().unwrap().get("/api/v1/nodes").unwrap();
        response.error_for_status().unwrap().json()["items"].take()
    };
    let is_usable = |node: &&Value| {
        let conditions = node["status"]["conditions"].as_array().unwrap();
        let mut ready = conditions
            .iter()
            .filter(|condition| condition["type"] == "Ready");
        node["spec"]["taints"].as_array().unwrap().len() == 3
            && node["metadata"]["labels"]["node.kubernetes.io/exclude-from-external-load-balancers"]
                == "true"
            && ready.all(|condition| condition["status"] == "True")
    };
    let client = plane.client().unwrap();
    for set in daemon_sets() {
        client
            .post(DAEMON_SETS, &set)
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    let kperf = kperf!();
    let kubeconfig = admin_kubeconfig(&plane);
    // The start-up of a node takes nine requests, so the last five are lease renewals.
    let load = "run --plugin kubelets --set nodes=20 --set startSeconds=6 --set impersonate=true \
                --grant impersonate:users --conns 20 --client 100 --shards 1 --total 185 --keep --output json=r.json --kubeconfig";
    let load: Vec<&str> = load.split_whitespace().chain([&*kubeconfig]).collect();
    let mut load = kperf.start(&load);
    eventually(
        "all nodes are ready and no longer have the taint of new nodes",
        || {
            let nodes = list_nodes();
            let usable = nodes.as_array().unwrap().iter().filter(is_usable).count();
            (usable == NODES).then_some(()).ok_or(format!("{usable}"))
        },
    );
    let _ = load.wait().assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(
        report["overall"]["failed"], 0,
        "{}",
        report["overall"]["errors"]
    );

    let desired_pods = |name: &str| {
        let set = client.get(&format!("{DAEMON_SETS}/{name}")).unwrap().json();
        set["status"]["desiredNumberScheduled"].clone()
    };
    // This DaemonSet tolerates every taint and selects every node. It shows that the controller has seen all nodes.
    eventually("a daemon pod for each node", || {
        let pods = desired_pods("everywhere");
        (pods == NODES).then_some(()).ok_or(pods.to_string())
    });
    assert_eq!(desired_pods("kube-proxy"), 0);
    assert_eq!(desired_pods("no-schedule"), 0);

    let succeeded = |method: &str| {
        let mut series = report["series"].as_array().unwrap().iter();
        let series = series.find(|series| series["name"].as_str().unwrap().starts_with(method));
        series.unwrap()["succeeded"].as_u64().unwrap() as usize
    };
    assert_eq!([succeeded("LIST"), succeeded("WATCH")], [3 * NODES; 2]);
    // The server rejects an update of a lease that lacks the current resource version.
    assert!(succeeded("PUT") > 0);
    let run_id = report["run_id"].as_str().unwrap();
    let node = &list_nodes()[0];
    let name = node["metadata"]["name"].as_str().unwrap();
    let lease = client.get(&format!("{LEASES}/{name}")).unwrap().json();
    assert_stored_values(node, &lease, run_id);

    let _ = kperf
        .run(&["cleanup", "--run", run_id, "--kubeconfig", &kubeconfig])
        .assert_exit_code(0);
    assert_eq!(list_nodes().as_array().unwrap().len(), 0);
}
