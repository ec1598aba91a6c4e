//! Sends kubelet requests as load to a real control plane, which treats the senders as nodes.

use kperf_control_plane::{Component, ControlPlane, Options};
use kperf_tests::{eventually, kperf};
use serde_json::{Value, json};

use crate::admin;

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
fn nodes_without_kubelets_become_ready() {
    const NODES: usize = 100;
    let options = Options::api_server()
        .with(Component::ControllerManager)
        .api_server_flag("--enable-admission-plugins=NodeRestriction");
    let Some(plane) = ControlPlane::start_or_skip(options.own()).unwrap() else {
        return;
    };
    let nodes = || {
        let answer = plane.client().unwrap().get("/api/v1/nodes").unwrap();
        answer.success().unwrap().json()["items"].take()
    };
    let is_usable = |node: &&Value| {
        let conditions = node["status"]["conditions"].as_array().unwrap();
        let mut ready = conditions.iter().filter(|one| one["type"] == "Ready");
        node["spec"]["taints"].as_array().unwrap().len() == 2
            && node["metadata"]["labels"]["node.kubernetes.io/exclude-from-external-load-balancers"]
                == "true"
            && ready.all(|one| one["status"] == "True")
    };
    let client = plane.client().unwrap();
    for set in daemon_sets() {
        client.post(DAEMON_SETS, &set).unwrap().success().unwrap();
    }
    let kperf = kperf!();
    let kubeconfig = admin(&plane);
    let load = "run --plugin kubelets --set nodes=100 --set startSeconds=2 --set impersonate=true \
                --grant impersonate:users --conns 100 --client 500 --duration 13s --output json=r.json --kubeconfig";
    let load: Vec<&str> = load.split_whitespace().chain([&*kubeconfig]).collect();
    let mut load = kperf.start(&load);
    eventually(
        "all nodes are ready and no longer have the taint of new nodes",
        || {
            let nodes = nodes();
            let usable = nodes.as_array().unwrap().iter().filter(is_usable).count();
            (usable == NODES).then_some(()).ok_or(format!("{usable}"))
        },
    );
    let _ = load.end().expect(0);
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

    let run = report["run_id"].as_str().unwrap();
    let _ = kperf
        .run(&["cleanup", "--run", run, "--kubeconfig", &kubeconfig])
        .expect(0);
    assert_eq!(nodes().as_array().unwrap().len(), 0);
}
