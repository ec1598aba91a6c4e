//! The shared cluster whose pods run as local processes.

use std::sync::{LazyLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use kperf_control_plane::{Client, Component, ControlPlane, Options, Seed, Source};
use kperf_kubelet::{Kubelet, Nodes};
use kperf_pods::network::required_rights;
use kperf_tests::{eventually, image, skip};
use serde_json::{Value, json};

/// The number of nodes that run pods. Tests add and delete virtual nodes in addition to these.
pub(crate) const NODES: usize = 3;

pub(crate) struct World {
    pub(crate) plane: ControlPlane,
    pub(crate) kubelet: Kubelet,
    /// The kubeconfig path of a user who may only launch network benchmarks.
    pub(crate) launcher: String,
    _programs: tempfile::TempDir,
}

static WORLD: LazyLock<RwLock<World>> = LazyLock::new(|| {
    let options = Options::api_server()
        .with(Component::ControllerManager)
        .with(Component::Scheduler)
        .seed(Seed {
            namespaces: 1,
            pods: 0,
            configmaps: 20,
        })
        .own();
    let plane = ControlPlane::start(options).unwrap();
    let Ok(Source::Programs(source)) = Source::find(&[Component::Kwok]) else {
        panic!("a control plane is available, but kwok was not found");
    };
    let programs = tempfile::tempdir().unwrap();
    let host = image(programs.path(), env!("CARGO_BIN_EXE_kperf-host-under-test"));
    let nodes = Nodes::new(u8::try_from(NODES).unwrap())
        .label("node-lifecycle", "on-demand")
        .label("pool", "load")
        .program("kwok", source.get(Component::Kwok).unwrap())
        .program("kperf-host", host);
    let kubelet = Kubelet::start(&plane, nodes).unwrap();
    let launcher = launcher(&plane);
    RwLock::new(World {
        plane,
        kubelet,
        launcher,
        _programs: programs,
    })
});

/// Shares the cluster, for a test that stays in its own namespace. Returns `None` if the test should be skipped.
pub(crate) fn with_others() -> Option<RwLockReadGuard<'static, World>> {
    (!skip("a control plane")).then(|| WORLD.read().unwrap_or_else(PoisonError::into_inner))
}

/// Locks the cluster for a test that inspects all namespaces. Returns `None` if the test should be skipped.
pub(crate) fn alone() -> Option<RwLockWriteGuard<'static, World>> {
    (!skip("a control plane")).then(|| WORLD.write().unwrap_or_else(PoisonError::into_inner))
}

/// Creates a user with exactly the RBAC permissions that `net launch` requires, and returns its kubeconfig path.
fn launcher(plane: &ControlPlane) -> String {
    let rbac = "rbac.authorization.k8s.io";
    let rules: Vec<Value> = required_rights()
        .iter()
        .map(|right| {
            json!({"apiGroups": [right.group], "resources": [right.resource], "verbs": right.verbs})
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
        let answer = plane.client().unwrap().post(&path, &object).unwrap();
        answer.success().unwrap();
    }
    let kubeconfig = plane.kubeconfig_for_user("net-launcher", &[]).unwrap();
    let client = Client::from_kubeconfig(&kubeconfig).unwrap();
    // The authoriser needs some time to see new roles.
    eventually("the launcher's RBAC permissions take effect", || {
        let answer = client.get("/api/v1/nodes").unwrap();
        (answer.status == 200).then_some(()).ok_or(answer.text)
    });
    kubeconfig.to_str().unwrap().to_owned()
}

impl World {
    pub(crate) fn client(&self) -> &Client {
        self.plane.client().unwrap()
    }

    #[track_caller]
    pub(crate) fn get(&self, path: &str) -> Value {
        self.client().get(path).unwrap().success().unwrap().json()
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
