use kperf_cluster::{
    api::{Cluster, Code},
    provisioning::dataset::{self, DataError, DataKind, DataSet, DataSpec},
};
use kperf_engine::StopSignal;
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::mpsc;

use crate::{
    fault_proxy::{ProxyAction, proxied_cluster},
    harness::TestCluster,
};

async fn add(cluster: &Cluster, spec: &DataSpec) -> Result<(), DataError> {
    dataset::add(cluster, spec, 0.0, 0, &StopSignal::new(), &|_| {}).await
}

async fn delete(cluster: &Cluster, kind: DataKind, namespace: &str, name: &str) -> u64 {
    dataset::delete(
        cluster,
        kind,
        namespace,
        name,
        0.0,
        0,
        &StopSignal::new(),
        &|_, _| {},
    )
    .await
    .unwrap()
}

async fn list(cluster: &Cluster, kind: DataKind, namespace: &str) -> Vec<DataSet> {
    dataset::list(cluster, kind, namespace, &[], &StopSignal::new())
        .await
        .unwrap()
}

#[tokio::test]
async fn adds_lists_and_deletes_datasets_of_every_kind() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    for kind in DataKind::ALL {
        let spec = DataSpec {
            namespace: "new".into(),
            total: 7,
            group_size: 3,
            ..DataSpec::new(kind, "x")
        };
        let progress = Mutex::new(0);
        dataset::add(cluster, &spec, 0.0, 0, &StopSignal::new(), &|done| {
            *progress.lock() = done
        })
        .await
        .unwrap();
        assert_eq!(progress.into_inner(), 7);
        // Add the same set again, and another set whose name has the same prefix.
        add(cluster, &spec).await.unwrap();
        let other = DataSpec {
            total: 1,
            name: "x-1".into(),
            ..spec.clone()
        };
        add(cluster, &other).await.unwrap();
        let sets = list(cluster, kind, "new").await;
        let size = match kind {
            DataKind::DaemonSet => 0,
            DataKind::Event => 5000,
            _ => 100,
        };
        assert_eq!(
            sets.iter()
                .map(|set| (set.name.as_str(), set.size, set.total))
                .collect::<Vec<_>>(),
            [("x", size, 7), ("x-1", size, 1)],
            "{kind:?}"
        );
        if kind != DataKind::DaemonSet {
            assert_eq!(sets[0].group_size, 3);
        }
        let named = dataset::list(
            cluster,
            kind,
            "new",
            &["x-1".to_owned()],
            &StopSignal::new(),
        )
        .await
        .unwrap();
        assert_eq!(named.len(), 1);
        assert_eq!(delete(cluster, kind, "new", "x").await, 7);
        assert_eq!(delete(cluster, kind, "new", "x").await, 0);
        assert_eq!(list(cluster, kind, "new").await.len(), 1);
        assert!(list(cluster, kind, "default").await.is_empty());
    }
}

/// kperf's `put` requests remove the labels in the same way.
#[tokio::test]
async fn finds_dataset_objects_after_put_removes_their_labels() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    add(cluster, &DataSpec::new(DataKind::ConfigMap, "x"))
        .await
        .unwrap();
    let config_maps = cluster.resolve_kind("v1", "ConfigMap").await.unwrap();
    for index in 0..10 {
        let name = format!("runkperf-cm-x-{index}");
        let object = json!({"apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": name, "namespace": "default"}, "data": {"payload": "p"}});
        cluster
            .update(&config_maps, "default", &name, "", &object)
            .await
            .unwrap();
    }
    assert_eq!(
        list(cluster, DataKind::ConfigMap, "default").await[0].total,
        10
    );
    assert_eq!(
        delete(cluster, DataKind::ConfigMap, "default", "x").await,
        10
    );
}

#[tokio::test]
async fn ignores_unrelated_objects_with_matching_names() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    let config_maps = cluster.resolve_kind("v1", "ConfigMap").await.unwrap();
    let daemon_sets = cluster.resolve_kind("apps/v1", "DaemonSet").await.unwrap();
    // The ConfigMap's label assigns it to another set. An unlabelled DaemonSet with a matching name may belong to
    // another user.
    let config_map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {
        "name": "runkperf-cm-x-99", "namespace": "default", "labels": {"cmName": "y"},
    }});
    let daemon_set = json!({"apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {"name": "x-0", "namespace": "default"},
        "spec": {
            "selector": {"matchLabels": {"a": "b"}},
            "template": {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}},
        },
    });
    cluster
        .create(&config_maps, "default", &config_map)
        .await
        .unwrap();
    cluster
        .create(&daemon_sets, "default", &daemon_set)
        .await
        .unwrap();
    for kind in [DataKind::ConfigMap, DataKind::DaemonSet] {
        assert!(list(cluster, kind, "default").await.is_empty(), "{kind:?}");
        assert_eq!(delete(cluster, kind, "default", "x").await, 0);
    }
}

#[tokio::test]
async fn failed_add_removes_new_namespace_only_if_empty() {
    let test = TestCluster::start_plain().await;
    for (forbidden, namespace, expected, remains) in [
        (
            "cm-x-0",
            "empty",
            "the newly created namespace empty was removed",
            false,
        ),
        (
            "cm-x-1",
            "half",
            "stopped after 1 object (the newly created namespace half was not removed)",
            true,
        ),
    ] {
        let rule = move |request: &str| match request.starts_with("PATCH")
            && request.contains(forbidden)
        {
            true => ProxyAction::Forbid,
            false => ProxyAction::Forward,
        };
        let cluster = proxied_cluster(test.sim.address(), &test.sim.kubeconfig(), rule).await;
        let spec = DataSpec {
            namespace: namespace.into(),
            group_size: 1,
            ..DataSpec::new(DataKind::ConfigMap, "x")
        };
        let error = add(&cluster, &spec).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
        assert_eq!(is_namespace_active(&test.cluster, namespace).await, remains);
    }
}

/// True if the namespace exists and is not terminating.
async fn is_namespace_active(cluster: &Cluster, namespace: &str) -> bool {
    let namespaces = cluster.resolve_kind("v1", "Namespace").await.unwrap();
    match cluster.get(&namespaces, "", namespace).await {
        Ok(object) => object["metadata"]["deletionTimestamp"].is_null(),
        Err(failure) if failure.code == Code::NotFound => false,
        Err(failure) => panic!("{failure}"),
    }
}

#[tokio::test]
async fn failed_add_keeps_new_namespace_used_by_another_client() {
    let test = TestCluster::start_plain().await;
    let (hold, mut held) = mpsc::unbounded_channel();
    let rule = move |request: &str| match request.split_once(' ') {
        Some(("POST", _)) => ProxyAction::HoldResponse(hold.clone()),
        Some(("PATCH", _)) => ProxyAction::Forbid,
        _ => ProxyAction::Forward,
    };
    let cluster = proxied_cluster(test.sim.address(), &test.sim.kubeconfig(), rule).await;
    let spec = DataSpec {
        namespace: "shared".into(),
        ..DataSpec::new(DataKind::ConfigMap, "x")
    };
    let other_client = async {
        let release = held.recv().await.unwrap();
        let secret = DataSpec {
            namespace: "shared".into(),
            ..DataSpec::new(DataKind::Secret, "y")
        };
        add(&test.cluster, &secret).await.unwrap();
        release.send(()).unwrap();
    };
    let (added, ()) = tokio::join!(add(&cluster, &spec), other_client);
    let error = added.unwrap_err().to_string();
    assert!(
        error.contains(
            "stopped after 0 objects (the newly created namespace shared was not removed)"
        ),
        "{error}"
    );
    assert!(is_namespace_active(&test.cluster, "shared").await);
}

#[tokio::test]
async fn immutable_pod_error_suggests_deleting_dataset() {
    let test = TestCluster::start_plain().await;
    let rule = |request: &str| match request.starts_with("PATCH") {
        true => ProxyAction::ForbidWith("spec: Forbidden: pod updates may not change fields"),
        false => ProxyAction::Forward,
    };
    let cluster = proxied_cluster(test.sim.address(), &test.sim.kubeconfig(), rule).await;
    let spec = DataSpec::new(DataKind::Pod, "x");
    let error = add(&cluster, &spec).await.unwrap_err().to_string();
    assert!(error.contains("delete the data set first"), "{error}");
}

#[tokio::test]
async fn stop_signal_interrupts_adding_dataset() {
    let test = TestCluster::start().await;
    let stop = StopSignal::new();
    stop.stop();
    let spec = DataSpec::new(DataKind::ConfigMap, "y");
    let error = dataset::add(&test.cluster, &spec, 0.0, 0, &stop, &|_| {})
        .await
        .unwrap_err();
    assert!(matches!(error, DataError::Api { source, .. } if source.code == Code::Interrupted));
}
