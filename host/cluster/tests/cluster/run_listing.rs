//! Lists the runs and runner groups that have objects in a cluster.

use std::time::Duration;

use kperf_cluster::{
    OUTER_RUN_LABEL, RUN_LABEL,
    session::cleanup::{find_runs, started_groups},
};
use serde_json::json;
use tokio::sync::mpsc;

use crate::{
    cleanup::populate, cleanup_fixture::via_proxy, fault_proxy::ProxyAction, harness::TestCluster,
};

#[tokio::test]
async fn lists_runs_with_their_namespaces_and_age() {
    let test = TestCluster::start().await;
    populate(&test).await;
    let listed = find_runs(&test.cluster, Duration::from_secs(60))
        .await
        .unwrap();
    let names: Vec<_> = listed
        .runs
        .iter()
        .map(|(id, run)| (id.as_str(), run.namespaces.join(" ")))
        .collect();
    assert_eq!(
        names,
        [
            ("r1", "mine-a mine-b".to_owned()),
            ("r1-other", "theirs".to_owned())
        ]
    );
    assert!(listed.runs.values().all(|run| run.age.is_some()));
}

#[tokio::test]
async fn omits_runner_group_whose_namespace_is_deleted_during_listing() {
    let test = TestCluster::start_plain().await;
    let namespaces = test.cluster.resolve_kind("v1", "Namespace").await.unwrap();
    let doomed = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "doomed"}});
    test.cluster.create(&namespaces, "", &doomed).await.unwrap();
    let jobs = test.cluster.resolve_kind("batch/v1", "Job").await.unwrap();
    for namespace in ["doomed", "ns-0"] {
        let labels = json!({OUTER_RUN_LABEL: "r1", RUN_LABEL: format!("of-{namespace}")});
        let job = json!({
            "apiVersion": "batch/v1", "kind": "Job",
            "metadata": {"namespace": namespace, "name": "group", "labels": labels},
            "spec": {"suspend": true, "template": {"spec": {
                "restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}},
        });
        test.cluster.create(&jobs, namespace, &job).await.unwrap();
    }
    let (hold, mut held) = mpsc::unbounded_channel();
    let cluster = via_proxy(&test, move |request| {
        if request.starts_with("GET /apis/batch/v1/jobs?") {
            ProxyAction::HoldResponse(hold.clone())
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let delete = async {
        let release = held.recv().await.unwrap();
        test.cluster
            .delete(&namespaces, "", "doomed", &Default::default())
            .await
            .unwrap();
        while test
            .names("v1", "Namespace")
            .await
            .contains(&"doomed".to_owned())
        {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        release.send(()).unwrap();
    };
    let (groups, ()) = tokio::join!(started_groups(&cluster, None), delete);
    let group_namespaces: Vec<String> = groups
        .unwrap()
        .into_iter()
        .map(|group| group.namespace)
        .collect();
    assert_eq!(group_namespaces, ["ns-0"]);
}
