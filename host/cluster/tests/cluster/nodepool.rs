use std::{collections::BTreeSet, time::Duration};

use kperf_cluster::{
    RunId,
    api::{Cluster, Code, ListLimits, Scope},
    provisioning::nodepool::{
        self, NAMESPACE, PoolError, PoolEvent, PoolOptions, PoolSpec, PoolStatus, TYPE_LABEL,
        TYPE_VALUE,
    },
    session::cleanup,
};
use kperf_engine::StopSignal;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::harness::TestCluster;

fn options() -> PoolOptions {
    PoolOptions {
        rate_per_sec: 0.0,
        burst: 0,
        timeout: Duration::from_secs(30),
        ..PoolOptions::default()
    }
}

fn spec(name: &str, nodes: u32) -> PoolSpec {
    PoolSpec {
        nodes,
        ..PoolSpec::new(name)
    }
}

/// The host moves futures between threads, so they must be `Send`.
fn assert_send<T: Send>(future: T) -> T {
    future
}

async fn add(cluster: &Cluster, spec: &PoolSpec) -> Result<nodepool::AddSummary, PoolError> {
    let (options, stop) = (options(), StopSignal::new());
    assert_send(nodepool::add(cluster, spec, &options, &stop, &|_| {})).await
}

async fn delete(cluster: &Cluster, name: &str) -> Result<nodepool::DeleteSummary, PoolError> {
    let (options, stop) = (options(), StopSignal::new());
    assert_send(nodepool::delete(cluster, name, &options, &stop, &|_| {})).await
}

async fn names(
    cluster: &Cluster,
    api_version: &str,
    kind: &str,
    scope: &Scope,
) -> BTreeSet<String> {
    let resource = cluster.resolve_kind(api_version, kind).await.unwrap();
    let objects = cluster
        .list(&resource, scope, ListLimits::default())
        .await
        .unwrap();
    objects
        .iter()
        .map(|object| object["metadata"]["name"].as_str().unwrap().to_owned())
        .collect()
}

async fn virtual_node_names(cluster: &Cluster) -> BTreeSet<String> {
    let scope = Scope {
        label_selector: format!("{TYPE_LABEL}={TYPE_VALUE}"),
        ..Scope::default()
    };
    names(cluster, "v1", "Node", &scope).await
}

async fn names_in_pool_namespace(
    cluster: &Cluster,
    api_version: &str,
    kind: &str,
) -> BTreeSet<String> {
    let scope = Scope {
        namespace: NAMESPACE.into(),
        ..Scope::default()
    };
    names(cluster, api_version, kind, &scope).await
}

async fn namespace_exists(cluster: &Cluster, namespace: &str) -> bool {
    let namespaces = cluster.resolve_kind("v1", "Namespace").await.unwrap();
    match cluster.get(&namespaces, "", namespace).await {
        Ok(_) => true,
        Err(failure) if failure.code == Code::NotFound => false,
        Err(failure) => panic!("{failure}"),
    }
}

/// Waits up to 30 seconds for a namespace to be deleted. Returns false on timeout.
async fn wait_until_deleted(cluster: &Cluster, namespace: &str) -> bool {
    for _ in 0..600 {
        if !namespace_exists(cluster, namespace).await {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    false
}

#[tokio::test]
async fn adds_lists_and_deletes_pools_idempotently() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    assert!(
        nodepool::list(cluster, &StopSignal::new())
            .await
            .unwrap()
            .is_empty()
    );
    let a = PoolSpec {
        nodes_per_controller: 10,
        ..spec("a", 25)
    };
    let events = Mutex::new(Vec::new());
    let added = nodepool::add(cluster, &a, &options(), &StopSignal::new(), &|event| {
        events.lock().push(event.clone());
    })
    .await
    .unwrap();
    assert_eq!((added.created, added.existed), (25, false));
    let events = events.into_inner();
    assert_eq!(events.first(), Some(&PoolEvent::Controllers { count: 3 }));
    assert_eq!(
        events.last(),
        Some(&PoolEvent::Waiting {
            ready: 25,
            total: 25
        })
    );
    // Adding the same pool again succeeds and creates nothing.
    let again = add(cluster, &a).await.unwrap();
    assert_eq!(
        (again.created, again.existing, again.existed),
        (0, 25, true)
    );

    add(cluster, &spec("b", 3)).await.unwrap();
    let pools = nodepool::list(cluster, &StopSignal::new()).await.unwrap();
    let summaries: Vec<_> = pools
        .iter()
        .map(|pool| (pool.name.as_str(), pool.ready, pool.nodes, pool.status))
        .collect();
    assert_eq!(
        summaries,
        [
            ("a", 25, 25, PoolStatus::Ready),
            ("b", 3, 3, PoolStatus::Ready)
        ]
    );
    assert_eq!(
        (pools[0].cpu, pools[0].memory_gib, pools[0].max_pods),
        (8, 16, 110)
    );
    assert_eq!(pools[0].controllers, 3);

    let deleted = delete(cluster, "a").await.unwrap();
    assert_eq!((deleted.nodes, deleted.existed), (25, true));
    // The other pool is unchanged, and the shared objects still exist.
    assert_eq!(virtual_node_names(cluster).await.len(), 3);
    assert_eq!(
        names_in_pool_namespace(cluster, "apps/v1", "StatefulSet").await,
        ["b".to_owned()].into()
    );
    assert_eq!(add(cluster, &spec("b", 3)).await.unwrap().created, 0);
    assert_eq!(
        nodepool::list(cluster, &StopSignal::new())
            .await
            .unwrap()
            .len(),
        1
    );

    delete(cluster, "b").await.unwrap();
    let deleted_again = delete(cluster, "b").await.unwrap();
    assert_eq!(deleted_again, nodepool::DeleteSummary::default());
    assert!(virtual_node_names(cluster).await.is_empty());
    for kind in ["ClusterRole", "ClusterRoleBinding"] {
        let remaining = names(
            cluster,
            "rbac.authorization.k8s.io/v1",
            kind,
            &Scope::default(),
        )
        .await;
        assert!(
            !remaining.iter().any(|name| name.contains("nodepool")),
            "{remaining:?}"
        );
    }
    // Deleting the last pool deletes the namespace. The seeded nodes remain.
    assert!(wait_until_deleted(cluster, NAMESPACE).await);
    assert_eq!(
        names(cluster, "v1", "Node", &Scope::default()).await.len(),
        2
    );
    // A new pool recreates the namespace.
    add(cluster, &spec("b", 1)).await.unwrap();
}

#[tokio::test]
async fn deleting_pool_deletes_only_pods_on_its_nodes() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    add(cluster, &spec("a", 2)).await.unwrap();
    let deployments = cluster.resolve_kind("apps/v1", "Deployment").await.unwrap();
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d", "namespace": "default"},
        "spec": {
            "replicas": 20,
            "selector": {"matchLabels": {"app": "d"}},
            "template": {
                "metadata": {"labels": {"app": "d"}},
                "spec": {
                    "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
                        "nodeSelectorTerms": [{"matchExpressions": [
                            {"key": "type", "operator": "In", "values": ["kperf-virtualnodes"]},
                        ]}],
                    }}},
                    "tolerations": [{"key": "kperf.io/nodepool", "operator": "Exists", "effect": "NoSchedule"}],
                    "containers": [{"name": "c", "image": "i"}],
                },
            },
        },
    });
    cluster
        .create(&deployments, "default", &deployment)
        .await
        .unwrap();
    let bound = async || {
        let pods = cluster.resolve_kind("v1", "Pod").await.unwrap();
        let scope = Scope {
            label_selector: "app=d".into(),
            ..Scope::default()
        };
        let pods = cluster
            .list(&pods, &scope, ListLimits::default())
            .await
            .unwrap();
        pods.iter()
            .filter(|pod| {
                pod["spec"]["nodeName"]
                    .as_str()
                    .is_some_and(|node| node.starts_with("a-"))
            })
            .count()
    };
    for _ in 0..3000 {
        if bound().await == 20 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(bound().await, 20);
    let scope = Scope {
        namespace: "ns-0".into(),
        ..Scope::default()
    };
    let before = names(cluster, "v1", "Pod", &scope).await;
    delete(cluster, "a").await.unwrap();
    assert_eq!(bound().await, 0);
    assert_eq!(names(cluster, "v1", "Pod", &scope).await, before);
}

#[tokio::test]
async fn rejects_pool_that_conflicts_with_existing_pool_or_nodes() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    add(cluster, &spec("a", 2)).await.unwrap();
    let error = add(cluster, &spec("a", 3)).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "nodepool a already exists with nodes=2 (not 3); use the same settings, or delete it first (`kperf-host vc nodepool delete a`)"
    );
    // The seeded nodes have the names that a pool named `node` would use.
    let error = add(cluster, &spec("node", 2)).await.unwrap_err();
    assert!(
        matches!(&error, PoolError::NotOwned { object: what, .. } if what.starts_with("node node-")),
        "{error}"
    );
    // A node created by kperf.
    let resource = cluster.resolve_kind("v1", "Node").await.unwrap();
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {
        "name": "k-0", "labels": {"type": "kperf-virtualnodes", "alpha.kperf.io/nodepool": "k"},
    }});
    cluster.create(&resource, "", &node).await.unwrap();
    for result in [
        add(cluster, &spec("k", 2)).await.map(drop),
        delete(cluster, "k").await.map(drop),
    ] {
        let error = result.unwrap_err();
        assert!(matches!(error, PoolError::NotOwned { .. }), "{error}");
    }
    let pools = nodepool::list(cluster, &StopSignal::new()).await.unwrap();
    let k = pools.iter().find(|pool| pool.name == "k").unwrap();
    assert_eq!((k.status, k.nodes), (PoolStatus::NotManaged, 1));
    // The failed attempts created nothing.
    assert_eq!(
        names_in_pool_namespace(cluster, "v1", "ServiceAccount").await,
        ["a".to_owned()].into()
    );
}

#[tokio::test]
async fn add_recreates_missing_nodes_and_controllers() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    let a = spec("a", 5);
    add(cluster, &a).await.unwrap();
    for (api_version, kind, namespace, name) in [
        ("v1", "Node", "", "a-3"),
        ("apps/v1", "StatefulSet", NAMESPACE, "a"),
    ] {
        let resource = cluster.resolve_kind(api_version, kind).await.unwrap();
        cluster
            .delete(&resource, namespace, name, &Default::default())
            .await
            .unwrap();
    }
    let again = add(cluster, &a).await.unwrap();
    assert_eq!((again.created, again.existing), (1, 4));
    assert_eq!(virtual_node_names(cluster).await.len(), 5);
    assert_eq!(
        names_in_pool_namespace(cluster, "apps/v1", "StatefulSet").await,
        ["a".to_owned()].into()
    );
}

#[tokio::test]
async fn add_times_out_if_node_stays_not_ready() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    // The node keeps the condition that the test sets.
    add(cluster, &spec("a", 1)).await.unwrap();
    let resource = cluster.resolve_kind("v1", "Node").await.unwrap();
    let mut node: Value = cluster.get(&resource, "", "a-0").await.unwrap();
    node["status"]["conditions"] = json!([{"type": "Ready", "status": "False"}]);
    cluster
        .update(&resource, "", "a-0", "status", &node)
        .await
        .unwrap();
    let short = PoolOptions {
        timeout: Duration::from_millis(200),
        ..options()
    };
    let error = nodepool::add(cluster, &spec("a", 1), &short, &StopSignal::new(), &|_| {})
        .await
        .unwrap_err();
    assert!(
        matches!(
            &error,
            PoolError::NotReady {
                ready: 0,
                total: 1,
                ..
            }
        ),
        "{error}"
    );
    let stop = StopSignal::new();
    stop.stop();
    let error = nodepool::add(cluster, &spec("a", 1), &short, &stop, &|_| {})
        .await
        .unwrap_err();
    assert!(error.is_interrupted(), "{error}");
    // A pool that is not ready can be deleted.
    assert_eq!(delete(cluster, "a").await.unwrap().nodes, 1);
}

async fn claim(cluster: &Cluster, spec: &PoolSpec) -> Result<(), PoolError> {
    let run = "r1".parse().unwrap();
    assert_send(nodepool::claim(
        cluster,
        spec,
        &run,
        &options(),
        &StopSignal::new(),
    ))
    .await
}

#[tokio::test]
async fn only_one_concurrent_claim_of_a_pool_name_succeeds() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    let a = spec("a", 2);
    let results = tokio::join!(
        claim(cluster, &a),
        claim(cluster, &a),
        claim(cluster, &a),
        claim(cluster, &a)
    );
    let results = [results.0, results.1, results.2, results.3];
    assert_eq!(
        results.iter().filter(|result| result.is_ok()).count(),
        1,
        "{results:?}"
    );
    for error in results.iter().filter_map(|result| result.as_ref().err()) {
        assert!(matches!(error, PoolError::AlreadyExists { .. }), "{error}");
    }
    assert_eq!(add(cluster, &a).await.unwrap().created, 2);
    let error = claim(cluster, &a).await.unwrap_err();
    assert!(
        error.to_string().contains("vc nodepool delete a"),
        "{error}"
    );
    // Without its record, the pool still counts as in use.
    let records = cluster.resolve_kind("v1", "ConfigMap").await.unwrap();
    cluster
        .delete(&records, NAMESPACE, "a", &Default::default())
        .await
        .unwrap();
    claim(cluster, &a).await.unwrap_err();
    let stop = StopSignal::new();
    stop.stop();
    let run = "r1".parse().unwrap();
    let error = nodepool::claim(cluster, &spec("b", 1), &run, &options(), &stop).await;
    assert!(error.unwrap_err().is_interrupted());
    assert_eq!(
        names_in_pool_namespace(cluster, "v1", "ConfigMap").await,
        BTreeSet::new()
    );
}

/// After an error the caller has nothing to delete, so the claim must leave no objects.
#[tokio::test]
async fn failed_claim_of_a_pool_name_leaves_no_objects() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    let too_large = PoolSpec {
        kwok_image: "x".repeat(4 << 20),
        ..spec("a", 1)
    };
    let error = claim(cluster, &too_large).await.unwrap_err();
    assert!(matches!(error, PoolError::Api { .. }), "{error}");
    assert!(wait_until_deleted(cluster, NAMESPACE).await);
}

/// The pools of a killed run must be discoverable.
#[tokio::test]
async fn lists_claimed_pools_by_run() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    let [owner, other_run] = ["r1", "r2"].map(|run| run.parse::<RunId>().unwrap());
    let stop = StopSignal::new();
    let claims = async |run: Option<&RunId>| {
        let claimed = nodepool::list_claimed(cluster, run, &stop).await.unwrap();
        let pairs = claimed
            .into_iter()
            .map(|claimed_pool| (claimed_pool.run, claimed_pool.pool));
        pairs.collect::<Vec<_>>()
    };
    assert_eq!(claims(None).await, []);
    claim(cluster, &spec("a", 2)).await.unwrap();
    let a = [(owner.clone(), "a".to_owned())];
    assert_eq!(claims(None).await, a);
    // `nodepool::add` applies the same record. An unclaimed pool belongs to no run.
    add(cluster, &spec("a", 2)).await.unwrap();
    add(cluster, &spec("b", 1)).await.unwrap();
    assert_eq!(claims(None).await, a);
    assert_eq!(claims(Some(&owner)).await, a);
    assert_eq!(claims(Some(&other_run)).await, []);
    // Cleanup deletes a run's objects one by one, but must not touch a pool.
    let timeout = Duration::from_secs(30);
    let report = cleanup::clean_up(cluster, &owner, None, timeout, |_| {}).await;
    assert!(
        report.is_complete() && report.deleted.is_empty(),
        "{report:?}"
    );
    assert_eq!(virtual_node_names(cluster).await.len(), 3);
    delete(cluster, "a").await.unwrap();
    assert_eq!(claims(None).await, []);
}

#[tokio::test]
async fn delete_keeps_pods_on_real_node_with_colliding_name() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    let pods = || async {
        let pods = cluster.resolve_kind("v1", "Pod").await.unwrap();
        let pods = cluster
            .list(&pods, &Scope::default(), ListLimits::default())
            .await
            .unwrap();
        let node_names = pods.iter().map(|pod| pod["spec"]["nodeName"].clone());
        node_names
            .filter(|node| node == "node-0" || node == "node-00000")
            .count()
    };
    let nodes: Vec<String> = names(cluster, "v1", "Node", &Scope::default())
        .await
        .into_iter()
        .collect();
    // The real node is named `<pool>-<i>`, such as `node-0`. The record covers that name, as if it had been created
    // before the node.
    let (pool, _) = nodes[0].rsplit_once('-').unwrap();
    let before = pods().await;
    assert!(before > 0, "{nodes:?}");
    let namespaces = cluster.resolve_kind("v1", "Namespace").await.unwrap();
    let namespace =
        json!({"metadata": {"name": NAMESPACE}, "apiVersion": "v1", "kind": "Namespace"});
    cluster.create(&namespaces, "", &namespace).await.unwrap();
    let records = cluster.resolve_kind("v1", "ConfigMap").await.unwrap();
    let text = serde_json::to_string(&spec(pool, 5)).unwrap();
    let record = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": pool, "namespace": NAMESPACE, "labels": {
            "alpha.kperf.io/nodepool": pool, "app.kubernetes.io/managed-by": "kperf-host",
        }},
        "data": {"nodepool.json": text},
    });
    cluster.create(&records, NAMESPACE, &record).await.unwrap();
    let deleted = delete(cluster, pool).await.unwrap();
    assert_eq!((deleted.existed, deleted.pods), (true, 0));
    assert_eq!(pods().await, before);
}

#[tokio::test]
async fn keeps_unowned_cluster_role_with_colliding_name() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    let roles = cluster
        .resolve_kind("rbac.authorization.k8s.io/v1", "ClusterRole")
        .await
        .unwrap();
    let role = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole",
        "metadata": {"name": "kperf-nodepool-a"}, "rules": [],
    });
    cluster.create(&roles, "", &role).await.unwrap();
    let error = add(cluster, &spec("a", 1)).await.unwrap_err();
    assert!(
        matches!(&error, PoolError::NotOwned { object: what, .. } if what == "ClusterRole kperf-nodepool-a"),
        "{error}"
    );
    let deleted = delete(cluster, "a").await.unwrap();
    assert_eq!(deleted, nodepool::DeleteSummary::default());
    cluster.get(&roles, "", "kperf-nodepool-a").await.unwrap();
}

#[tokio::test]
async fn add_times_out_on_node_stuck_on_finalizer() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    let a = spec("a", 2);
    add(cluster, &a).await.unwrap();
    let resource = cluster.resolve_kind("v1", "Node").await.unwrap();
    let mut node: Value = cluster.get(&resource, "", "a-1").await.unwrap();
    node["metadata"]["finalizers"] = json!(["example.io/hangs"]);
    cluster
        .update(&resource, "", "a-1", "", &node)
        .await
        .unwrap();
    cluster
        .delete(&resource, "", "a-1", &Default::default())
        .await
        .unwrap();
    let short = PoolOptions {
        timeout: Duration::from_millis(700),
        ..options()
    };
    let adding = async {
        let stop = StopSignal::new();
        nodepool::add(cluster, &a, &short, &stop, &|_| {}).await
    };
    let result = tokio::time::timeout(Duration::from_secs(30), adding).await;
    let error = result
        .expect("add must respect its own timeout")
        .unwrap_err();
    let message = error.to_string();
    assert!(matches!(error, PoolError::NotReady { .. }), "{message}");
    assert!(message.contains("a-1"), "{message}");
}

#[tokio::test]
async fn delete_removes_leftovers_of_interrupted_deletion() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    let namespaces = cluster.resolve_kind("v1", "Namespace").await.unwrap();
    let namespace = json!({
        "apiVersion": "v1", "kind": "Namespace",
        "metadata": {"name": NAMESPACE, "labels": {"app.kubernetes.io/managed-by": "kperf-host"}},
    });
    cluster.create(&namespaces, "", &namespace).await.unwrap();
    let deleted = delete(cluster, "a").await.unwrap();
    assert!(!deleted.existed);
    assert!(wait_until_deleted(cluster, NAMESPACE).await);
}
