//! Node pools on a real control plane, with real kwok controllers whose pods run as local processes.

use std::{collections::BTreeMap, process::Command};

use kperf_tests::{
    ChildProcess, ClusterCli, data_command_checks::assert_add_list_delete_for_all_kinds,
    eventually, kperf, skip_without,
};
use serde_json::{Value, json};

use crate::{
    admin_kubeconfig,
    local_pod_cluster::{TestCluster, lock_exclusive},
};

const NODES: &str = "/api/v1/nodes?labelSelector=type%3Dkperf-virtualnodes";
const NAMESPACE: &str = "virtualnodes-kperf-io";

impl TestCluster {
    #[track_caller]
    fn create(&self, path: &str, object: &Value) {
        self.client()
            .post(path, object)
            .unwrap()
            .error_for_status()
            .unwrap();
    }

    /// Asserts that no object of any node pool remains.
    #[track_caller]
    pub(crate) fn assert_no_node_pools(&self) {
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
            let leftovers = self.items(&format!("{path}?{selector}"));
            assert_eq!(leftovers.len(), 0, "{leftovers:#?}");
        }
        eventually("the namespace is gone", || {
            let path = format!("/api/v1/namespaces/{NAMESPACE}");
            let response = self.client().get(&path).unwrap();
            (response.status == 404).then_some(()).ok_or(response.text)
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
fn creates_200_nodes_runs_pods_and_deletes_pool() {
    if skip_without(&["kubectl"]) {
        return;
    }
    let Some(cluster) = lock_exclusive() else {
        return;
    };
    let kperf = kperf!();
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: &admin_kubeconfig(&cluster.plane),
    };
    let added = user
        .run("vc nodepool add example --nodes=200")
        .assert_exit_code(0);
    added.assert_stderr_contains(&["200 nodes created, 200 ready"]);
    let listed = user.run("vc nodepool list").assert_exit_code(0);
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
    let stdout = ChildProcess::start(command)
        .wait()
        .assert_exit_code(0)
        .stdout;
    let ready = stdout.lines().filter(|line| line.contains(" Ready "));
    assert_eq!(ready.count(), 200, "{stdout}");
    for node in cluster.items(NODES) {
        let capacity = json!({"cpu": "8", "memory": "16Gi", "pods": "110"});
        assert_eq!(node["status"]["capacity"], capacity, "{node:#}");
        assert_eq!(node["spec"]["taints"][0]["key"], "kperf.io/nodepool");
    }
    // One controller manages all nodes, and each node has a lease.
    let pods = format!("/api/v1/namespaces/{NAMESPACE}/pods");
    assert_eq!(cluster.items(&pods).len(), 1);
    eventually("each node has its lease", || {
        let leases =
            cluster.items("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases");
        let pool_leases = leases.iter().filter(|lease| {
            let name = lease["metadata"]["name"].as_str().unwrap();
            name.starts_with("example-")
        });
        let count = pool_leases.count();
        (count == 200)
            .then_some(())
            .ok_or(format!("{count} leases"))
    });

    let started = std::time::Instant::now();
    user.run("vc nodepool add example --nodes=200")
        .assert_exit_code(0)
        .assert_stderr_contains(&["already exists, 200 nodes ready"]);
    println!("added again in {:?}", started.elapsed());
    user.run("vc nodepool add other --nodes=5 --nodes-per-controller=2")
        .assert_exit_code(0);
    assert_eq!(cluster.items(&pods).len(), 1 + 3);

    let deployments = "/apis/apps/v1/namespaces/default/deployments";
    cluster.create(deployments, &deployment(400));
    let wait_until_available = |description: &str| {
        eventually(description, || {
            let path = format!("{deployments}/benchmark");
            let object = cluster
                .client()
                .get(&path)
                .unwrap()
                .error_for_status()
                .unwrap()
                .json();
            let status = &object["status"];
            (status["availableReplicas"] == 400)
                .then_some(())
                .ok_or(status.to_string())
        });
    };
    wait_until_available("the deployment runs");
    let assigned_nodes = || {
        cluster
            .items("/api/v1/namespaces/default/pods?labelSelector=app%3Dbenchmark")
            .iter()
            .filter_map(|pod| pod["spec"]["nodeName"].as_str().map(str::to_owned))
            .collect::<Vec<_>>()
    };
    assert!(
        assigned_nodes()
            .iter()
            .any(|node| node.starts_with("example-"))
    );

    let other_pool_uids = |path: &str| {
        let objects = cluster.items(path).into_iter().map(|object| {
            let metadata = &object["metadata"];
            let text = |key: &str| metadata[key].as_str().unwrap().to_owned();
            (text("name"), text("uid"))
        });
        let other_pool_objects = objects.filter(|(name, _)| name.starts_with("other-"));
        other_pool_objects.collect::<BTreeMap<_, _>>()
    };
    let snapshot_other_pool = || (other_pool_uids(NODES), other_pool_uids(&pods));
    let before = snapshot_other_pool();
    assert_eq!((before.0.len(), before.1.len()), (5, 3));
    let deleted = user.run("vc nodepool delete example").assert_exit_code(0);
    deleted.assert_stderr_contains(&["deleted 200 nodes"]);
    println!("{}", deleted.stderr);
    // The other pool is unaffected: it has the same nodes and controllers, all ready, and the pods move to it.
    assert_eq!(snapshot_other_pool(), before);
    let pools = user.run_json("vc nodepool list");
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
    let wait_for_placement = |description: &str, predicate: &dyn Fn(&[String]) -> bool| {
        eventually(description, || {
            let nodes = assigned_nodes();
            predicate(&nodes).then_some(()).ok_or(format!("{nodes:?}"))
        });
    };
    wait_for_placement("all pods are on the other pool", &|nodes| {
        nodes.iter().all(|node| node.starts_with("other-"))
    });
    wait_until_available("the deployment runs on the remaining pool");

    user.run("vc nodepool delete other").assert_exit_code(0);
    wait_for_placement("no pod is on a node", &|nodes| nodes.is_empty());
    cluster
        .client()
        .delete(&format!("{deployments}/benchmark"))
        .unwrap();
    cluster.assert_no_node_pools();
}

#[test]
fn batch_add_splits_nodes_into_pools() {
    let Some(cluster) = lock_exclusive() else {
        return;
    };
    let kperf = kperf!();
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: &admin_kubeconfig(&cluster.plane),
    };
    user.run("vc nodepool batch-add batch --nodes=5 --batch-size=3")
        .assert_exit_code(0);
    let pools = user.run_json("vc nodepool list");
    let ready: Vec<_> = pools
        .as_array()
        .unwrap()
        .iter()
        .map(|pool| &pool["ready"])
        .collect();
    assert_eq!(ready, [3, 2]);
    user.run("vc nodepool delete batch-0 batch-1")
        .assert_exit_code(0);
    cluster.assert_no_node_pools();
}

/// Existing objects with the names that all pools share, created by kperf or anyone else, are left unchanged. The
/// controllers are admitted to a namespace that enforces the `restricted` Pod Security Standard.
#[test]
fn node_pool_leaves_preexisting_namespace_and_priority_level_unchanged() {
    let Some(cluster) = lock_exclusive() else {
        return;
    };
    let kperf = kperf!();
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: &admin_kubeconfig(&cluster.plane),
    };
    cluster.create(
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
    cluster.create(levels, &level);
    user.run("vc nodepool add example --nodes=2")
        .assert_exit_code(0);
    user.run("vc nodepool delete example").assert_exit_code(0);
    let get = |path: &str| {
        cluster
            .client()
            .get(path)
            .unwrap()
            .error_for_status()
            .unwrap()
            .json()
    };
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
        cluster
            .client()
            .delete(&path)
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    cluster.assert_no_node_pools();
}

#[test]
fn data_command_adds_lists_and_deletes_objects_on_real_api_server() {
    let Some(cluster) = lock_exclusive() else {
        return;
    };
    assert_add_list_delete_for_all_kinds(&ClusterCli {
        kperf: &kperf!(),
        kubeconfig: &admin_kubeconfig(&cluster.plane),
    });
}
