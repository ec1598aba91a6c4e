//! Objects for tests of the cleanup, and an operator whose finalizer needs a Secret.

use std::{convert::Infallible, time::Duration};

use kperf_cluster::{
    RUN_LABEL,
    api::{Cluster, PatchType},
    session::cleanup::{CleanupReport, RunObjects, clean_up},
};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::{
    fault_proxy::{ProxyAction, proxied_cluster},
    harness::{TestCluster, configmap},
};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(50);
pub(crate) const WEBHOOK_DENIAL: &str = "admission webhook denied the request";
pub(crate) const RBAC_DENIAL: &str =
    "configmaps is forbidden: User tester cannot delete resource configmaps";

pub(crate) fn secret() -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "ns-0", "name": "credentials"}})
}

pub(crate) fn service_account() -> Value {
    json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"namespace": "ns-0", "name": "operator"}})
}

pub(crate) fn labelled(mut object: Value) -> Value {
    object["metadata"]["labels"] = json!({RUN_LABEL: "r1"});
    object
}

/// Adds what an API server records when a client creates the object. The simulator records only applies.
pub(crate) fn created_by(manager: &str, mut object: Value) -> Value {
    let mut fields = json!({"f:data": {}});
    if object["metadata"]["labels"][RUN_LABEL].is_string() {
        fields["f:metadata"] = json!({"f:labels": {".": {}, format!("f:{RUN_LABEL}"): {}}});
    }
    object["metadata"]["managedFields"] =
        json!([{"manager": manager, "operation": "Update", "fieldsV1": fields}]);
    object
}

/// A ConfigMap with a finalizer.
pub(crate) fn held(namespace: &str, name: &str) -> Value {
    let mut object = configmap(namespace, name);
    object["metadata"]["finalizers"] = json!(["example.io/release"]);
    object
}

pub(crate) fn owned_by(owner: &Value, mut object: Value) -> Value {
    let owners = object["metadata"]["ownerReferences"].take();
    let mut owners = owners.as_array().cloned().unwrap_or_default();
    owners.push(json!({
        "apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"],
    }));
    object["metadata"]["ownerReferences"] = owners.into();
    object
}

/// Creates the run's namespace `mine`, and then the manifests.
pub(crate) async fn set_up(test: &TestCluster, manifests: &[Value]) -> RunObjects {
    let session = test.session("r1", "create:*.*@ns-0 create:secrets@ns-0");
    session.create_namespace("mine", &[]).await.unwrap();
    for manifest in manifests {
        session.create(&manifest.to_string()).await.unwrap();
    }
    session.objects()
}

/// Creates an object without a record.
pub(crate) async fn create(test: &TestCluster, object: &Value) -> Value {
    let text = |pointer| {
        object
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_default()
    };
    let resource = test
        .cluster
        .resolve_kind(text("/apiVersion"), text("/kind"));
    let (resource, namespace) = (resource.await.unwrap(), text("/metadata/namespace"));
    test.cluster
        .create(&resource, namespace, object)
        .await
        .unwrap()
}

pub(crate) async fn has_secret(test: &TestCluster) -> bool {
    let names = test.names("v1", "Secret").await;
    names.contains(&"credentials".to_owned())
}

/// Removes the finalizers of terminating ConfigMaps, as long as the Secret exists.
async fn run_operator(test: &TestCluster) -> Infallible {
    let config_maps = test.cluster.resolve_kind("v1", "ConfigMap").await.unwrap();
    let release = r#"{"metadata": {"finalizers": null}}"#;
    loop {
        let scope = Default::default();
        let list = test.cluster.list(&config_maps, &scope, Default::default());
        for object in list.await.unwrap() {
            let text = |key: &str| object["metadata"][key].as_str().unwrap_or_default();
            let (namespace, name) = (text("namespace"), text("name"));
            if !text("deletionTimestamp").is_empty() && has_secret(test).await {
                let patch = test.cluster.patch(
                    &config_maps,
                    namespace,
                    name,
                    "",
                    PatchType::Merge,
                    release,
                );
                patch.await.ok();
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(crate) async fn clean_up_with_operator(
    test: &TestCluster,
    cluster: &Cluster,
    recorded: Option<&RunObjects>,
) -> CleanupReport {
    clean_up_within(TIMEOUT, test, cluster, recorded).await
}

pub(crate) async fn clean_up_within(
    timeout: Duration,
    test: &TestCluster,
    cluster: &Cluster,
    recorded: Option<&RunObjects>,
) -> CleanupReport {
    let run = "r1".parse().unwrap();
    tokio::select! {
        report = clean_up(cluster, &run, recorded, timeout, |_| {}) => report,
        never = run_operator(test) => match never {},
    }
}

pub(crate) async fn via_proxy(
    test: &TestCluster,
    rule: impl Fn(&str) -> ProxyAction + Send + Sync + 'static,
) -> Cluster {
    proxied_cluster(test.sim.address(), &test.sim.kubeconfig(), rule).await
}

/// Cleans up while the operator creates a new object with a finalizer in `namespace` after each request that `triggers`
/// selects.
pub(crate) async fn clean_up_with_recreating_operator(
    test: &TestCluster,
    namespace: &str,
    triggers: impl Fn(&str) -> bool + Send + Sync + 'static,
) -> CleanupReport {
    let (hold, mut responses) = mpsc::unbounded_channel();
    let cluster = via_proxy(test, move |request| {
        if triggers(request) {
            ProxyAction::HoldResponse(hold.clone())
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let recreate = async {
        for generation in 0..u64::MAX {
            let release = responses.recv().await.unwrap();
            let object = held(namespace, &format!("held-{generation}"));
            create(test, &labelled(object)).await;
            release.send(()).unwrap();
        }
    };
    tokio::select! {
        report = clean_up_with_operator(test, &cluster, None) => report,
        () = recreate => unreachable!(),
    }
}

pub(crate) async fn denying_deletion_of_config_maps(
    test: &TestCluster,
    message: &'static str,
) -> Cluster {
    via_proxy(test, move |request| {
        if request.starts_with("DELETE") && request.contains("/configmaps") {
            ProxyAction::ForbidWith(message)
        } else if request.contains("/selfsubjectaccessreviews") {
            ProxyAction::Review {
                is_allowed: message != RBAC_DENIAL,
            }
        } else {
            ProxyAction::Forward
        }
    })
    .await
}
