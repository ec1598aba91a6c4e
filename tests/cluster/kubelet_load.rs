//! Sends kubelet requests as load to a real control plane, which treats the senders as nodes.

use kperf_control_plane::{Component, ControlPlane, Options};
use kperf_tests::{eventually, kperf};
use serde_json::{Value, json};

use crate::admin_kubeconfig;

const DAEMON_SETS: &str = "/apis/apps/v1/namespaces/kube-system/daemonsets";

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

#[test]
fn simulated_kubelets_make_nodes_ready() {
    const NODES: usize = 100;
    let options = Options::api_server()
        .with(Component::ControllerManager)
        .api_server_flag("--enable-admission-plugins=NodeRestriction");
    let Some(plane) = ControlPlane::start_or_skip(options.dedicated()).unwrap() else {
        return;
    };
    let list_nodes = || {
        let response = plane.client().unwrap().get("/api/v1/nodes").unwrap();
        response.error_for_status().unwrap().json()["items"].take()
    };
    let is_usable = |node: &&Value| {
        let conditions = node["status"]["conditions"].as_array().unwrap();
        let mut ready = conditions
            .iter()
            .filter(|condition| condition["type"] == "Ready");
        node["spec"]["taints"].as_array().unwrap().len() == 2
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
    let load = "run --plugin kubelets --set nodes=100 --set startSeconds=2 --set impersonate=true \
                --grant impersonate:users --conns 100 --client 500 --duration 13s --output json=r.json --kubeconfig";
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

    let run_id = report["run_id"].as_str().unwrap();
    let _ = kperf
        .run(&["cleanup", "--run", run_id, "--kubeconfig", &kubeconfig])
        .assert_exit_code(0);
    assert_eq!(list_nodes().as_array().unwrap().len(), 0);
}
