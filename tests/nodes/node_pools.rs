//! Node pools whose KWOK controllers run as real pods, from the default image.

use std::collections::BTreeMap;

use kperf_tests::{ClusterCli, kperf};
use serde_json::{Value, json};

use crate::{
    cluster::{self, Cluster, images, under_both_policies},
    polling::eventually,
};

const NODES: &str = "/api/v1/nodes?labelSelector=type%3Dkperf-virtualnodes";
const NAMESPACE: &str = "virtualnodes-kperf-io";
const REPLICAS: u32 = 20;

impl Cluster {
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
fn deployment() -> Value {
    json!({
        "metadata": {"name": "benchmark"},
        "spec": {
            "replicas": REPLICAS,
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
                    "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
                    "containers": [{
                        "name": "fake-container", "image": "fake-image",
                        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
                    }],
                },
            },
        },
    })
}

// Exclusive, because all pools share a namespace, and other tests would count the virtual nodes.
under_both_policies!(pools_run_pods_and_are_deleted_independently, exclusive);

fn pools_run_pods_and_are_deleted_independently(cluster: &Cluster) {
    let kperf = kperf!();
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: cluster.kubeconfig(),
    };
    let added = user
        .run("vc nodepool add example --nodes=50")
        .assert_exit_code(0);
    added.assert_stderr_contains(&["50 nodes created, 50 ready"]);
    let listed = user.run("vc nodepool list").assert_exit_code(0);
    assert!(
        listed.stdout.contains("example   50 / 50   8"),
        "{}",
        listed.stdout
    );
    let args = [
        "get",
        "nodes",
        "--no-headers",
        "-l",
        "type=kperf-virtualnodes",
    ];
    let stdout = cluster.kubectl(&args).assert_exit_code(0).stdout;
    let ready = stdout.lines().filter(|line| line.contains(" Ready "));
    assert_eq!(ready.count(), 50, "{stdout}");
    for node in cluster.items(NODES) {
        let capacity = json!({"cpu": "8", "memory": "16Gi", "pods": "110"});
        assert_eq!(node["status"]["capacity"], capacity, "{node:#}");
        assert_eq!(node["spec"]["taints"][0]["key"], "kperf.io/nodepool");
    }
    // One controller manages all nodes, and each node has a lease.
    let pods = format!("/api/v1/namespaces/{NAMESPACE}/pods");
    let controllers = cluster.items(&pods);
    assert_eq!(controllers.len(), 1);
    let controller = &controllers[0]["spec"];
    assert_eq!(controller["containers"][0]["image"], images::KWOK);
    let node = controller["nodeName"].as_str().unwrap().to_owned();
    assert!(cluster.node_names().contains(&node), "{node}");
    eventually("each node has its lease", || {
        let leases =
            cluster.items("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases");
        let pool_leases = leases.iter().filter(|lease| {
            let name = lease["metadata"]["name"].as_str().unwrap();
            name.starts_with("example-")
        });
        let count = pool_leases.count();
        (count == 50).then_some(()).ok_or(format!("{count} leases"))
    });

    user.run("vc nodepool add example --nodes=50")
        .assert_exit_code(0)
        .assert_stderr_contains(&["already exists, 50 nodes ready"]);
    user.run("vc nodepool add other --nodes=5 --nodes-per-controller=2")
        .assert_exit_code(0);
    assert_eq!(cluster.items(&pods).len(), 1 + 3);

    let namespace = cluster.create_namespace("node-pools");
    let deployments = format!("/apis/apps/v1/namespaces/{namespace}/deployments");
    cluster.create(&deployments, &deployment());
    let wait_until_available = |description: &str| {
        eventually(description, || {
            let object = cluster.get(&format!("{deployments}/benchmark"));
            let status = &object["status"];
            (status["availableReplicas"] == REPLICAS)
                .then_some(())
                .ok_or(status.to_string())
        });
    };
    wait_until_available("the deployment runs");
    let assigned_nodes = || {
        cluster
            .items(&format!("/api/v1/namespaces/{namespace}/pods"))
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
    deleted.assert_stderr_contains(&["deleted 50 nodes"]);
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
        .delete(&format!("/api/v1/namespaces/{namespace}"))
        .unwrap();
    cluster.assert_no_node_pools();
}

/// kperf, or anyone else, may have created objects with the names that all pools share.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn pool_leaves_preexisting_namespace_and_priority_level_unchanged() {
    let cluster = cluster::restricted_exclusive();
    cluster.assert_no_node_pools();
    let levels = "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations";
    let level = json!({
        "metadata": {"name": "custom-system"},
        "spec": {"type": "Limited", "limited": {"nominalConcurrencyShares": 7, "limitResponse": {"type": "Reject"}}},
    });
    let namespace = json!({"metadata": {"name": NAMESPACE}});
    let created = [
        (
            format!("{levels}/custom-system"),
            cluster.create(levels, &level),
        ),
        (
            format!("/api/v1/namespaces/{NAMESPACE}"),
            cluster.create("/api/v1/namespaces", &namespace),
        ),
    ];
    let user = ClusterCli {
        kperf: &kperf!(),
        kubeconfig: cluster.kubeconfig(),
    };
    user.run("vc nodepool add example --nodes=2")
        .assert_exit_code(0);
    user.run("vc nodepool delete example").assert_exit_code(0);
    for (path, object) in created {
        assert_eq!(cluster.get(&path), object);
        cluster.client().delete(&path).unwrap();
    }
    cluster.assert_no_node_pools();
}
