//! Node pools on a real control plane, with real kwok controllers whose pods run as local processes.

use std::{collections::BTreeMap, process::Command};

use kperf_tests::{
    Program, User, eventually, kperf, sets::every_kind_by_its_defaults, skip_without,
};
use serde_json::{Value, json};

use crate::{
    admin,
    processes::{World, alone},
};

const NODES: &str = "/api/v1/nodes?labelSelector=type%3Dkperf-virtualnodes";
const NAMESPACE: &str = "virtualnodes-kperf-io";

impl World {
    #[track_caller]
    fn create(&self, path: &str, object: &Value) {
        self.client().post(path, object).unwrap().success().unwrap();
    }

    /// Asserts that no object of any node pool remains.
    #[track_caller]
    pub(crate) fn assert_nothing_of_pools(&self) {
        assert_eq!(self.items(NODES).len(), 0);
        for path in [
            "/apis/apps/v1/statefulsets",
            "/api/v1/configmaps",
            "/api/v1/serviceaccounts",
            "/api/v1/pods",
            "/apis/rbac.authorization.k8s.io/v1/clusterroles",
            "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
            "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas",
            "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations",
        ] {
            let selector = "labelSelector=app.kubernetes.io%2Fmanaged-by%3Dkperf-host";
            let left = self.items(&format!("{path}?{selector}"));
            assert_eq!(left.len(), 0, "{left:#?}");
        }
        eventually("the namespace is gone", || {
            let path = format!("/api/v1/namespaces/{NAMESPACE}");
            let answer = self.client().get(&path).unwrap();
            (answer.status == 404).then_some(()).ok_or(answer.text)
        });
    }
}

/// A Deployment that runs only on virtual nodes, as in kperf's scenarios.
fn deployment(replicas: u32) -> Value {
    json!({
        "metadata": {"name": "benchmark"},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": "benchmark"}},
            "template": {
                "metadata": {"labels": {"app": "benchmark"}},
                "spec": {
                    "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
                        "nodeSelectorTerms": [{"matchExpressions": [
                            {"key": "type", "operator": "In", "values": ["kperf-virtualnodes"]},
                        ]}],
                    }}},
                    "tolerations": [{"key": "kperf.io/nodepool", "operator": "Exists", "effect": "NoSchedule"}],
                    "containers": [{"name": "fake-container", "image": "fake-image"}],
                },
            },
        },
    })
}

#[test]
fn two_hundred_nodes_live_carry_pods_and_go() {
    if skip_without(&["kubectl"]) {
        return;
    }
    let Some(world) = alone() else { return };
    let kperf = kperf!();
    let user = User {
        kperf: &kperf,
        kubeconfig: &admin(&world.plane),
    };
    let added = user.types("vc nodepool add example --nodes=200").expect(0);
    added.says(&["200 nodes created, 200 ready"]);
    let listed = user.types("vc nodepool list").expect(0);
    assert!(
        listed.stdout.contains("example   200 / 200   8"),
        "{}",
        listed.stdout
    );
    let mut command = Command::new("kubectl");
    command.args([
        "--kubeconfig",
        user.kubeconfig,
        "get",
        "nodes",
        "--no-headers",
    ]);
    command.args(["-l", "type=kperf-virtualnodes"]);
    let shown = Program::start(command).end().expect(0).stdout;
    let ready = shown.lines().filter(|line| line.contains(" Ready "));
    assert_eq!(ready.count(), 200, "{shown}");
    for node in world.items(NODES) {
        let room = json!({"cpu": "8", "memory": "16Gi", "pods": "110"});
        assert_eq!(node["status"]["capacity"], room, "{node:#}");
        assert_eq!(node["spec"]["taints"][0]["key"], "kperf.io/nodepool");
    }
    // One controller manages all nodes, and each node has a lease.
    let pods = format!("/api/v1/namespaces/{NAMESPACE}/pods");
    assert_eq!(world.items(&pods).len(), 1);
    eventually("each node has its lease", || {
        let leases = world.items("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases");
        let of_pool = leases.iter().filter(|lease| {
            let name = lease["metadata"]["name"].as_str().unwrap();
            name.starts_with("example-")
        });
        let count = of_pool.count();
        (count == 200)
            .then_some(())
            .ok_or(format!("{count} leases"))
    });

    let started = std::time::Instant::now();
    user.types("vc nodepool add example --nodes=200")
        .expect(0)
        .says(&["already exists, 200 nodes ready"]);
    println!("added again in {:?}", started.elapsed());
    user.types("vc nodepool add other --nodes=5 --nodes-per-controller=2")
        .expect(0);
    assert_eq!(world.items(&pods).len(), 1 + 3);

    let deployments = "/apis/apps/v1/namespaces/default/deployments";
    world.create(deployments, &deployment(400));
    let available = |what: &str| {
        eventually(what, || {
            let path = format!("{deployments}/benchmark");
            let set = world.client().get(&path).unwrap().success().unwrap().json();
            let status = &set["status"];
            (status["availableReplicas"] == 400)
                .then_some(())
                .ok_or(status.to_string())
        });
    };
    available("the deployment runs");
    let on_pools = || {
        world
            .items("/api/v1/namespaces/default/pods?labelSelector=app%3Dbenchmark")
            .iter()
            .filter_map(|pod| pod["spec"]["nodeName"].as_str().map(str::to_owned))
            .collect::<Vec<_>>()
    };
    assert!(on_pools().iter().any(|node| node.starts_with("example-")));

    let uids_of_other = |path: &str| {
        let objects = world.items(path).into_iter().map(|object| {
            let metadata = &object["metadata"];
            let text = |key: &str| metadata[key].as_str().unwrap().to_owned();
            (text("name"), text("uid"))
        });
        let others = objects.filter(|(name, _)| name.starts_with("other-"));
        others.collect::<BTreeMap<_, _>>()
    };
    let others = || (uids_of_other(NODES), uids_of_other(&pods));
    let before = others();
    assert_eq!((before.0.len(), before.1.len()), (5, 3));
    let deleted = user.types("vc nodepool delete example").expect(0);
    deleted.says(&["deleted 200 nodes"]);
    println!("{}", deleted.stderr);
    // The other pool is unaffected: it has the same nodes and controllers, all ready, and the pods move to it.
    assert_eq!(others(), before);
    let pools = user.reads("vc nodepool list");
    assert_eq!(pools.as_array().unwrap().len(), 1);
    assert_eq!(
        (
            &pools[0]["name"],
            &pools[0]["ready"],
            &pools[0]["controllersReady"]
        ),
        (&json!("other"), &json!(5), &json!(3)),
        "{pools:#}"
    );
    let eventually_on = |what: &str, is_so: &dyn Fn(&[String]) -> bool| {
        eventually(what, || {
            let nodes = on_pools();
            is_so(&nodes).then_some(()).ok_or(format!("{nodes:?}"))
        });
    };
    eventually_on("all pods are on the other pool", &|nodes| {
        nodes.iter().all(|node| node.starts_with("other-"))
    });
    available("the deployment runs on the remaining pool");

    user.types("vc nodepool delete other").expect(0);
    eventually_on("no pod is on a node", &|nodes| nodes.is_empty());
    world
        .client()
        .delete(&format!("{deployments}/benchmark"))
        .unwrap();
    world.assert_nothing_of_pools();
}

#[test]
fn a_batch_of_pools_comes_and_goes() {
    let Some(world) = alone() else { return };
    let kperf = kperf!();
    let user = User {
        kperf: &kperf,
        kubeconfig: &admin(&world.plane),
    };
    user.types("vc nodepool batch-add batch --nodes=5 --batch-size=3")
        .expect(0);
    let pools = user.reads("vc nodepool list");
    let ready: Vec<_> = pools
        .as_array()
        .unwrap()
        .iter()
        .map(|pool| &pool["ready"])
        .collect();
    assert_eq!(ready, [3, 2]);
    user.types("vc nodepool delete batch-0 batch-1").expect(0);
    world.assert_nothing_of_pools();
}

/// Existing objects with the names that all pools share, created by kperf or anyone else, are left unchanged. The
/// controllers are admitted to a namespace that enforces the `restricted` Pod Security Standard.
#[test]
fn what_was_there_before_is_left_as_it_was() {
    let Some(world) = alone() else { return };
    let kperf = kperf!();
    let user = User {
        kperf: &kperf,
        kubeconfig: &admin(&world.plane),
    };
    world.create(
        "/api/v1/namespaces",
        &json!({"metadata": {
            "name": NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "restricted"},
        }}),
    );
    let levels = "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations";
    let level = json!({
        "metadata": {"name": "custom-system"},
        "spec": {"type": "Limited", "limited": {"nominalConcurrencyShares": 7, "limitResponse": {"type": "Reject"}}},
    });
    world.create(levels, &level);
    user.types("vc nodepool add example --nodes=2").expect(0);
    user.types("vc nodepool delete example").expect(0);
    let get = |path: &str| world.client().get(path).unwrap().success().unwrap().json();
    let level = get(&format!("{levels}/custom-system"));
    assert_eq!(
        level["spec"]["limited"]["nominalConcurrencyShares"], 7,
        "{level:#}"
    );
    let namespace = get(&format!("/api/v1/namespaces/{NAMESPACE}"));
    assert!(namespace["metadata"]["deletionTimestamp"].is_null());
    for path in [
        format!("{levels}/custom-system"),
        format!("/api/v1/namespaces/{NAMESPACE}"),
    ] {
        world.client().delete(&path).unwrap().success().unwrap();
    }
    world.assert_nothing_of_pools();
}

#[test]
fn sets_on_a_real_server() {
    let Some(world) = alone() else { return };
    every_kind_by_its_defaults(&User {
        kperf: &kperf!(),
        kubeconfig: &admin(&world.plane),
    });
}
