//! The shared cluster whose pods run as local processes.

use std::sync::{LazyLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use kperf_control_plane::{Client, Component, ControlPlane, Options, Seed, Source};
use kperf_kubelet::{Kubelet, Nodes};
use kperf_pods::network_benchmark::required_permissions;
use kperf_tests::{eventually, skip, write_runner_wrapper};
use serde_json::{Value, json};

/// The number of nodes that run pods. Tests add and delete virtual nodes in addition to these.
pub(crate) const NODE_COUNT: usize = 3;

pub(crate) struct TestCluster {
    pub(crate) plane: ControlPlane,
    pub(crate) kubelet: Kubelet,
    /// The kubeconfig path of a user who may only launch network benchmarks.
    pub(crate) launcher_kubeconfig: String,
    _programs: tempfile::TempDir,
}

static CLUSTER: LazyLock<RwLock<TestCluster>> = LazyLock::new(|| {
    let options = Options::api_server()
        .with(Component::ControllerManager)
        .with(Component::Scheduler)
        .seed(Seed {
            namespaces: 1,
            pods: 0,
            configmaps: 20,
        })
        .dedicated();
    let plane = ControlPlane::start(options).unwrap();
    let Ok(Source::Programs(source)) = Source::find(&[Component::Kwok]) else {
        panic!("a control plane is available, but kwok was not found");
    };
    let programs = tempfile::tempdir().unwrap();
    let host = write_runner_wrapper(programs.path(), env!("CARGO_BIN_EXE_kperf-host-under-test"));
    let nodes = Nodes::new(u8::try_from(NODE_COUNT).unwrap())
        .label("node-lifecycle", "on-demand")
        .label("pool", "load")
        .program("kwok", source.get(Component::Kwok).unwrap())
        .program("kperf-host", host);
    let kubelet = Kubelet::start(&plane, nodes).unwrap();
    let launcher_kubeconfig = create_launcher_user(&plane);
    RwLock::new(TestCluster {
        plane,
        kubelet,
        launcher_kubeconfig,
        _programs: programs,
    })
});

/// Shares the cluster, for a test that stays in its own namespace. Returns `None` if the test should be skipped.
pub(crate) fn lock_shared() -> Option<RwLockReadGuard<'static, TestCluster>> {
    (!skip("a control plane")).then(|| CLUSTER.read().unwrap_or_else(PoisonError::into_inner))
}

/// Locks the cluster for a test that inspects all namespaces. Returns `None` if the test should be skipped.
pub(crate) fn lock_exclusive() -> Option<RwLockWriteGuard<'static, TestCluster>> {
    (!skip("a control plane")).then(|| CLUSTER.write().unwrap_or_else(PoisonError::into_inner))
}

/// Creates a user with exactly the RBAC permissions that `net launch` requires, and returns its kubeconfig path.
fn create_launcher_user(plane: &ControlPlane) -> String {
    let rbac = "rbac.authorization.k8s.io";
    let rules: Vec<Value> = required_permissions()
        .iter()
        .map(|permission| {
            json!({"apiGroups": [permission.group], "resources": [permission.resource], "verbs": permission.verbs})
        })
        .collect();
    let role = json!({"metadata": {"name": "net-launcher"}, "rules": rules});
    let binding = json!({
        "metadata": {"name": "net-launcher"},
        "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "net-launcher"},
        "subjects": [{"apiGroup": rbac, "kind": "User", "name": "net-launcher"}],
    });
    for (resource, object) in [("clusterroles", role), ("clusterrolebindings", binding)] {
        let path = format!("/apis/{rbac}/v1/{resource}");
        let response = plane.client().unwrap().post(&path, &object).unwrap();
        response.error_for_status().unwrap();
    }
    let kubeconfig = plane.kubeconfig_for_user("net-launcher", &[]).unwrap();
    let client = Client::from_kubeconfig(&kubeconfig).unwrap();
    // The authoriser needs some time to see new roles.
    eventually("the launcher's RBAC permissions take effect", || {
        let response = client.get("/api/v1/nodes").unwrap();
        (response.status == 200).then_some(()).ok_or(response.text)
    });
    kubeconfig.to_str().unwrap().to_owned()
}

impl TestCluster {
    pub(crate) fn client(&self) -> &Client {
        self.plane.client().unwrap()
    }

    #[track_caller]
    pub(crate) fn get(&self, path: &str) -> Value {
        self.client()
            .get(path)
            .unwrap()
            .error_for_status()
            .unwrap()
            .json()
    }

    #[track_caller]
    pub(crate) fn items(&self, path: &str) -> Vec<Value> {
        self.get(path)["items"].as_array().unwrap().clone()
    }

    /// Returns the status and runner log of every pod listed at `path`, for failure messages.
    pub(crate) fn logs(&self, path: &str) -> String {
        let logs = self.items(path).into_iter().map(|pod| {
            let text = |key: &str| pod["metadata"][key].as_str().unwrap_or_default().to_owned();
            let (namespace, name) = (text("namespace"), text("name"));
            let log = self.kubelet.log(&namespace, &name, "runner");
            let log = log.unwrap_or_default();
            format!("--- {name}: {}\n{log}\n", pod["status"])
        });
        logs.collect()
    }
}
