//! Tests the RBAC permissions of a launch against a real control plane: those that the user needs, and those that the
//! pods get. Complete launches are tested with the `kperf-host` binary.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a failure here is a failed test"
)]

mod support {
    pub(super) mod spec;
}

use std::{fs, path::Path, sync::LazyLock};

use kperf_cluster::{TargetSource, api::Cluster, resolve};
use kperf_control_plane::{Client, Component, ControlPlane, Options};
use kperf_engine::StopSignal;
use kperf_kubelet::{Kubelet, Nodes};
use kperf_pods::network_benchmark::{check_permissions, find_nodes, launch, objects};
use kperf_test_support::{eventually, skip};
use serde_json::{Value, json};
use support::spec::spec;

struct Fixture {
    plane: ControlPlane,
    kubelet: Kubelet,
}

static FIXTURE: LazyLock<Fixture> = LazyLock::new(|| {
    let options = Options::api_server()
        .with(Component::ControllerManager)
        .with(Component::Scheduler)
        .dedicated();
    let plane = ControlPlane::start(options).unwrap();
    let nodes = Nodes::new(2).label("node-lifecycle", "on-demand");
    let kubelet = Kubelet::start(&plane, nodes).unwrap();
    Fixture { plane, kubelet }
});

/// Returns `None` if the test should be skipped.
fn fixture() -> Option<&'static Fixture> {
    (!skip("a control plane")).then(|| &*FIXTURE)
}

async fn cluster(kubeconfig: &Path) -> Cluster {
    let source = TargetSource::Kubeconfig {
        path: Some(kubeconfig.to_owned()),
        context: None,
    };
    Cluster::new(&resolve(&source).await.unwrap().target).unwrap()
}

impl Fixture {
    fn client(&self) -> &Client {
        self.plane.client().unwrap()
    }

    fn namespace_exists(&self, namespace: &str) -> bool {
        let path = format!("/api/v1/namespaces/{namespace}");
        self.client().get(&path).unwrap().status == 200
    }
}

#[tokio::test]
async fn finds_nodes_by_label_selector() {
    let Some(fixture) = fixture() else { return };
    let cluster = cluster(&fixture.plane.kubeconfig()).await;
    let names: Vec<String> = fixture.kubelet.node_names();
    for (selector, expected) in [
        ("node-lifecycle=on-demand", 2),
        ("", 2),
        ("kubernetes.io/hostname=node-0", 1),
        ("node-lifecycle=spot", 0),
    ] {
        let selection = find_nodes(&cluster, selector, &[]).await.unwrap();
        let selected: Vec<_> = selection
            .nodes
            .iter()
            .map(|node| node.name.clone())
            .collect();
        assert_eq!(selected, names[..expected], "{selector}");
        assert_eq!(
            selection.require_at_least(2, selector).is_ok(),
            expected >= 2,
            "{selector}"
        );
    }
}

#[tokio::test]
async fn launch_fails_without_deleting_existing_namespace() {
    let Some(fixture) = fixture() else { return };
    let cluster = cluster(&fixture.plane.kubeconfig()).await;
    let spec = spec("net-taken");
    let existing = json!({"metadata": {"name": spec.namespace}});
    let response = fixture
        .client()
        .post("/api/v1/namespaces", &existing)
        .unwrap();
    response.error_for_status().unwrap();
    let launched = launch(&cluster, &spec, &StopSignal::new(), &|_| {}).await;
    let error = launched.outcome.unwrap_err().to_string();
    assert!(
        error.starts_with("cannot create Namespace net-taken: "),
        "{error}"
    );
    assert!(
        launched.cleanup.is_complete() && launched.cleanup.deleted.is_empty(),
        "{:?}",
        launched.cleanup
    );
    assert!(fixture.namespace_exists(&spec.namespace));
}

#[tokio::test]
async fn error_lists_missing_rbac_permissions() {
    let Some(fixture) = fixture() else { return };
    let kubeconfig = fixture.plane.kubeconfig_for_user("visitor", &[]).unwrap();
    let cluster = cluster(&kubeconfig).await;
    let error = check_permissions(&cluster, "net-none")
        .await
        .unwrap_err()
        .to_string();
    for part in [
        "list nodes",
        "create/get/list/delete namespaces",
        "create/list/deletecollection rolebindings.rbac.authorization.k8s.io in net-none",
    ] {
        assert!(error.contains(part), "{part}: {error}");
    }
}

/// Creates the objects of a benchmark, and sends requests with the tokens of its pods.
#[test]
fn service_accounts_have_least_privilege() {
    let Some(fixture) = fixture() else { return };
    let namespace = "net-rights";
    let spec = spec(namespace);
    for object in objects(&spec) {
        let kind = object["kind"].as_str().unwrap();
        let plural = format!("{}s", kind.to_lowercase());
        let path = match kind {
            "Namespace" => "/api/v1/namespaces".to_owned(),
            "Role" | "RoleBinding" => {
                format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/{plural}")
            }
            // The pods themselves are not needed.
            "Pod" => continue,
            _ => format!("/api/v1/namespaces/{namespace}/{plural}"),
        };
        fixture
            .client()
            .post(&path, &object)
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    let directory = tempfile::tempdir().unwrap();
    let results = ("patch", "", "configmaps", "kperf-net.report-0");
    let part = ("patch", "", "configmaps", "kperf-net.report-0.3");
    let denied = [
        ("get", "", "configmaps", "kperf-net.report-0"),
        ("update", "", "configmaps", "kperf-net.report-0"),
        ("patch", "", "configmaps", "kperf-config"),
        ("create", "", "configmaps", ""),
        ("list", "", "configmaps", ""),
        ("delete", "", "configmaps", "kperf-net.report-0"),
        ("get", "", "secrets", "kperf-orchestrator"),
        ("list", "", "secrets", ""),
        ("list", "", "pods", ""),
        ("create", "", "pods", ""),
        ("list", "", "nodes", ""),
        ("create", "", "namespaces", ""),
        ("create", "rbac.authorization.k8s.io", "rolebindings", ""),
    ];
    for (account, allowed) in [("kperf-orchestrator", true), ("kperf-worker", false)] {
        let client = service_account_client(fixture, namespace, account, directory.path());
        for (case, expected) in [(results, allowed), (part, allowed)]
            .into_iter()
            .chain(denied.map(|case| (case, false)))
        {
            let (verb, group, resource, name) = case;
            // New roles take effect with a short delay.
            eventually(
                &format!("access review for {account} returns {expected}"),
                || {
                    let actual = is_allowed(&client, namespace, verb, group, resource, name);
                    (actual == expected)
                        .then_some(())
                        .ok_or(format!("{case:?}"))
                },
            );
        }
        // Check with real requests too.
        for path in ["secrets", "configmaps/kperf-net.report-0", "pods"] {
            let path = format!("/api/v1/namespaces/{namespace}/{path}");
            assert_eq!(client.get(&path).unwrap().status, 403, "{account}: {path}");
        }
    }
    fixture
        .client()
        .delete(&format!("/api/v1/namespaces/{namespace}"))
        .unwrap();
}

fn service_account_client(
    fixture: &Fixture,
    namespace: &str,
    account: &str,
    directory: &Path,
) -> Client {
    let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token");
    let request =
        json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}});
    let response = fixture
        .client()
        .post(&path, &request)
        .unwrap()
        .error_for_status()
        .unwrap()
        .json();
    let kubeconfig = json!({
        "current-context": "c",
        "clusters": [{"name": "c", "cluster": {
            "server": fixture.plane.url(), "certificate-authority": fixture.plane.ca_file(),
        }}],
        "users": [{"name": "c", "user": {"token": response["status"]["token"]}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
    });
    let file = directory.join(account);
    fs::write(&file, kubeconfig.to_string()).unwrap();
    Client::from_kubeconfig(&file).unwrap()
}

fn is_allowed(
    client: &Client,
    namespace: &str,
    verb: &str,
    group: &str,
    resource: &str,
    name: &str,
) -> bool {
    let review = json!({
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": {
            "namespace": namespace, "verb": verb, "group": group, "resource": resource, "name": name,
        }},
    });
    let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    let response: Value = client
        .post(path, &review)
        .unwrap()
        .error_for_status()
        .unwrap()
        .json();
    response["status"]["allowed"] == true
}
