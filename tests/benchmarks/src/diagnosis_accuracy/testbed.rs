//! The control plane that the cases share, with its users and objects.

use std::path::PathBuf;

use kperf_control_plane::{Client, Component, ControlPlane, Options, Seed};
use kperf_tests::{
    Port,
    fault_injection::{Filter, FilterWebhook, TcpProxy},
};
use serde_json::{Value, json};

/// Users that may edit ConfigMaps and scrape `/metrics`, but are not administrators.
pub(super) const TENANT: &str = "tenant";
pub(super) const NEIGHBOUR: &str = "neighbour";

/// The namespace with the ConfigMaps `cm-<i>` that the loads read. A list of them is too small to be compressed.
pub(super) const READ_NAMESPACE: &str = "ns-0";
const READ_OBJECTS: u32 = 100;

/// The namespace with the ConfigMaps `cm-<i>` that the loads update. There are many, so that conflicts are rare.
pub(super) const WRITE_NAMESPACE: &str = "writes";
pub(super) const WRITE_OBJECTS: u32 = 500;

pub(super) struct Testbed {
    pub(super) plane: ControlPlane,
    pub(super) etcd_proxy: TcpProxy,
    pub(super) filter_webhook: Option<FilterWebhook>,
}

impl Testbed {
    /// Starts a control plane whose API server has `seats` seats in total, or else the default number.
    pub(super) fn start(seats: Option<u32>, filter: Option<Filter>) -> anyhow::Result<Self> {
        let etcd_port = Port::reserve()?;
        let etcd_proxy = TcpProxy::start(vec![etcd_port.number()])?;
        // The controller manager aggregates the `edit` role and deletes the namespaces of incidents.
        let mut options = Options::api_server()
            .with(Component::ControllerManager)
            .etcd_proxy(etcd_proxy.port(), etcd_port)
            .seed(Seed {
                namespaces: 1,
                pods: 0,
                configmaps: READ_OBJECTS,
            });
        if let Some(seats) = seats {
            let mutating = seats / 2;
            options = options
                .api_server_flag(format!("--max-requests-inflight={}", seats - mutating))
                .api_server_flag(format!("--max-mutating-requests-inflight={mutating}"));
        }
        let filter_webhook = filter.map(FilterWebhook::start).transpose()?;
        if let Some(webhook) = &filter_webhook {
            options = webhook.configure(options);
        }
        let plane = ControlPlane::start(options)?;
        create_objects(plane.client()?)?;
        Ok(Self {
            plane,
            etcd_proxy,
            filter_webhook,
        })
    }

    pub(super) fn kubeconfig_for(&self, user: &str) -> anyhow::Result<PathBuf> {
        self.plane.kubeconfig_for_user(user, &[])
    }

    pub(super) fn client_for(&self, user: &str) -> anyhow::Result<Client> {
        Client::from_kubeconfig(&self.kubeconfig_for(user)?)
    }
}

fn create_objects(client: &Client) -> anyhow::Result<()> {
    let create = |path: &str, object: Value| client.post(path, &object)?.error_for_status();
    for role in ["edit", "system:monitoring"] {
        let binding = json!({
            "metadata": {"name": format!("tenants:{role}")},
            "roleRef": {"kind": "ClusterRole", "name": role},
            "subjects": [{"kind": "User", "name": TENANT}, {"kind": "User", "name": NEIGHBOUR}],
        });
        create(
            "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
            binding,
        )?;
    }
    create(
        "/api/v1/namespaces",
        json!({"metadata": {"name": WRITE_NAMESPACE}}),
    )?;
    let configmaps = format!("/api/v1/namespaces/{WRITE_NAMESPACE}/configmaps");
    for index in 0..WRITE_OBJECTS {
        create(
            &configmaps,
            json!({"metadata": {"name": format!("cm-{index}")}}),
        )?;
    }
    Ok(())
}
