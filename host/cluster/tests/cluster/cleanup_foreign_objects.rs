//! The objects of others survive a cleanup, even if they have the run label, or if Kubernetes would delete them with the run's.

use kperf_cluster::RUN_LABEL;
use serde_json::{Value, json};

use crate::{
    cleanup_fixture::{
        clean_up_with_operator, create, created_by, held, labelled, owned_by, secret, set_up,
    },
    harness::{TestCluster, configmap, widget, widget_crd},
};

#[tokio::test]
async fn field_manager_decides_which_labelled_objects_are_deleted() {
    let test = TestCluster::start_plain().await;
    let map = |manager, name| created_by(manager, labelled(configmap("ns-0", name)));
    let own = create(&test, &map("kperf-host", "own")).await;
    create(&test, &map("lists-0", "of-a-local-runner")).await;
    create(&test, &map("lists-12-x7k2p", "of-a-runner-pod")).await;
    create(&test, &owned_by(&own, map("controller", "dependent"))).await;
    let copy = create(&test, &map("kubectl-create", "copy")).await;
    create(
        &test,
        &owned_by(&copy, map("controller", "dependent-of-copy")),
    )
    .await;
    let namespace =
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "theirs"}});
    create(&test, &created_by("kubectl-create", labelled(namespace))).await;
    create(&test, &configmap("theirs", "in-copy")).await;

    let report = clean_up_with_operator(&test, &test.cluster, None).await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(
        test.names("v1", "ConfigMap").await,
        ["cm-0", "copy", "dependent-of-copy", "in-copy"]
    );
    let notes = report.notes.join("\n");
    assert!(
        notes.contains(": ns-0/copy;") && notes.contains(": theirs;"),
        "{notes}"
    );
}

#[tokio::test]
async fn crd_is_kept_only_while_it_has_foreign_objects() {
    let test = TestCluster::start_plain().await;
    create(&test, &labelled(widget_crd())).await;
    // With a finalizer, the cleanup deletes the contents of a CRD itself.
    set_up(&test, &[secret(), held("ns-0", "held")]).await;
    let applied = create(&test, &created_by("kperf-host", widget("ns-0", "applied"))).await;
    create(
        &test,
        &owned_by(&applied, created_by("controller", widget("ns-0", "child"))),
    )
    .await;
    create(
        &test,
        &created_by("kubectl", widget("mine", "in-run-namespace")),
    )
    .await;
    let mut of_other_run = widget("ns-0", "of-other-run");
    of_other_run["metadata"]["labels"] = json!({RUN_LABEL: "r2"});
    create(&test, &created_by("kperf-host", of_other_run)).await;
    create(
        &test,
        &created_by("kubectl", labelled(widget("ns-0", "copy"))),
    )
    .await;
    create(&test, &widget("ns-0", "unknown")).await;
    test.session("r2", "")
        .create_namespace("theirs", &[])
        .await
        .unwrap();
    create(
        &test,
        &created_by("kperf-host", widget("theirs", "unlabelled")),
    )
    .await;

    let report = clean_up_with_operator(&test, &test.cluster, None).await;
    assert_eq!(report.leftover_count, 1, "{report:?}");
    assert!(
        report.errors[0]
            .contains("such as ns-0/copy, ns-0/of-other-run, ns-0/unknown, theirs/unlabelled;"),
        "{report:?}"
    );
    let foreign = test.names("example.io/v1", "Widget").await;
    assert_eq!(foreign, ["copy", "of-other-run", "unknown", "unlabelled"]);

    let widgets = test
        .cluster
        .resolve_kind("example.io/v1", "Widget")
        .await
        .unwrap();
    for (namespace, name) in ["ns-0", "ns-0", "ns-0", "theirs"].into_iter().zip(foreign) {
        test.cluster
            .delete(&widgets, namespace, &name, &Default::default())
            .await
            .unwrap();
    }
    let report = clean_up_with_operator(&test, &test.cluster, None).await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(
        report.deleted["customresourcedefinitions.apiextensions.k8s.io"],
        1
    );
}

fn pod(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "ns-0", "name": name},
        "spec": {"containers": [{"name": "c", "image": "i"}]},
    })
}

fn replica_set(name: &str) -> Value {
    let labels = json!({"app": name});
    json!({
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"namespace": "ns-0", "name": name},
        "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod("")["spec"]}},
    })
}

#[tokio::test]
async fn workload_is_kept_only_if_it_has_adopted_a_foreign_pod() {
    let test = TestCluster::start_plain().await;
    for (name, creator) in [("adopter", "kubectl"), ("control", "kperf-host")] {
        let owner = create(&test, &labelled(replica_set(name))).await;
        let mut adopted = owned_by(
            &owner,
            created_by(creator, labelled(pod(&format!("of-{name}")))),
        );
        let adoption = json!({"manager": "kube-controller-manager", "fieldsV1": {"f:metadata": {"f:ownerReferences": {}}}});
        adopted["metadata"]["managedFields"]
            .as_array_mut()
            .unwrap()
            .push(adoption);
        create(&test, &adopted).await;
    }
    let report = clean_up_with_operator(&test, &test.cluster, None).await;
    assert_eq!(report.leftover_count, 1, "{report:?}");
    assert!(
        report.errors[0].contains("pods ns-0/of-adopter;"),
        "{report:?}"
    );
    assert_eq!(test.names("apps/v1", "ReplicaSet").await, ["adopter"]);
    assert!(
        test.names("v1", "Pod")
            .await
            .contains(&"of-adopter".to_owned())
    );
}
