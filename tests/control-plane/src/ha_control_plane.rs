//! A highly available control plane: several API servers on one etcd, behind a load balancer.

use std::{
    fs,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use kperf_launcher::Connection;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    ApiServerReplica, Client, Component, ControlPlane, Options, load_balancer::LoadBalancer,
};

/// Linux's `USER_HZ`.
const TICKS_PER_SECOND: f64 = 100.0;

/// The way from a client to the API servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// To the server with this index, without the load balancer.
    Direct(usize),
    /// HAProxy in TCP mode balances connections, as on EKS.
    Tcp,
    /// HAProxy in HTTP mode terminates TLS and balances requests, as on AKS.
    Http,
}

/// Fields are dropped in this order: the load balancer, the servers, then their audit logs.
pub struct HaControlPlane {
    balancer: LoadBalancer,
    _replicas: Vec<ApiServerReplica>,
    plane: ControlPlane,
    ports: Vec<u16>,
    process_ids: Vec<u32>,
    /// A client certificate would not pass a load balancer that terminates TLS.
    token: String,
    directory: TempDir,
}

impl HaControlPlane {
    /// The user of [`Self::kubeconfig`]. It has all permissions, but is not exempt from API Priority and Fairness.
    pub const USER: &str = "system:serviceaccount:default:load";

    /// Starts `servers` API servers. The other components, and the proxy of [`Options::etcd_proxy`], are connected only
    /// to the first.
    pub fn start(options: Options, servers: usize) -> anyhow::Result<Self> {
        let directory = tempfile::tempdir()?;
        let policy = directory.path().join("audit-policy.json");
        fs::write(&policy, audit_policy().to_string())?;
        let log_flag = |index| {
            format!(
                "--audit-log-path={}",
                audit_log_path(&directory, index).display()
            )
        };
        let audited = options
            .clone()
            .api_server_flag(format!("--audit-policy-file={}", policy.display()))
            .api_server_flag(log_flag(0))
            // Rotation would hide the older events.
            .api_server_flag("--audit-log-maxsize=2000");
        let plane = ControlPlane::start(audited)?;
        let local = plane.local()?;
        let mut replicas = Vec::new();
        let mut ports = vec![plane.port()?];
        let mut process_ids = vec![plane.process_id(Component::ApiServer)?];
        for index in 1..servers {
            let replica = local.start_api_server_replica(&[log_flag(index)])?;
            ports.push(replica.port());
            process_ids.push(replica.process_id());
            replicas.push(replica);
        }
        let started = Self {
            balancer: LoadBalancer::start(local, &ports)?,
            token: create_user(plane.client()?)?,
            _replicas: replicas,
            plane,
            ports,
            process_ids,
            directory,
        };
        started.wait_until_authorized(options.startup_timeout)?;
        Ok(started)
    }

    /// Each server learns of the role binding by its own watch.
    fn wait_until_authorized(&self, timeout: Duration) -> anyhow::Result<()> {
        let deadline = Instant::now() + timeout;
        for index in 0..self.ports.len() {
            let client = self.client(Route::Direct(index))?;
            while client.get("/api/v1/namespaces/default")?.status != 200 {
                ensure!(
                    Instant::now() < deadline,
                    "timed out waiting for server {index} to authorize {}",
                    Self::USER
                );
                thread::sleep(Duration::from_millis(50));
            }
        }
        Ok(())
    }

    /// An administrator's client for the first server. Its requests are not audited.
    pub fn admin(&self) -> anyhow::Result<&Client> {
        self.plane.client()
    }

    /// A client of [`Self::USER`].
    pub fn client(&self, route: Route) -> anyhow::Result<Client> {
        Client::new(&self.target(route)?)
    }

    /// Writes a kubeconfig of [`Self::USER`].
    pub fn kubeconfig(&self, route: Route) -> anyhow::Result<PathBuf> {
        let path = self
            .directory
            .path()
            .join(format!("{}.kubeconfig", self.port(route)));
        self.target(route)?.write_kubeconfig(&path)?;
        Ok(path)
    }

    fn target(&self, route: Route) -> anyhow::Result<Connection> {
        let url = format!("https://127.0.0.1:{}", self.port(route));
        Ok(Connection {
            url,
            ..self.plane.local()?.token_connection(&self.token)
        })
    }

    fn port(&self, route: Route) -> u16 {
        match route {
            Route::Direct(index) => self.ports[index],
            Route::Tcp => self.balancer.tcp_port.number(),
            Route::Http => self.balancer.http_port.number(),
        }
    }

    /// The PID of each API server.
    pub fn process_ids(&self) -> &[u32] {
        &self.process_ids
    }

    /// The audit log of each API server, with one line for each completed request of [`Self::USER`].
    pub fn audit_log_paths(&self) -> impl Iterator<Item = PathBuf> {
        (0..self.ports.len()).map(|index| audit_log_path(&self.directory, index))
    }

    /// The contents of [`Self::audit_log_paths`].
    pub fn audit_logs(&self) -> anyhow::Result<Vec<String>> {
        self.audit_log_paths()
            .map(|path| Ok(fs::read_to_string(path)?))
            .collect()
    }

    /// The CPU time of all API servers so far, from `/proc`.
    pub fn cpu_seconds(&self) -> anyhow::Result<f64> {
        let mut ticks = 0.0;
        for id in &self.process_ids {
            let stat = fs::read_to_string(format!("/proc/{id}/stat"))?;
            let (_, fields) = stat.rsplit_once(')').context("no process name in /proc")?;
            // The fields `utime` and `stime` of proc_pid_stat(5).
            for field in fields.split_whitespace().skip(11).take(2) {
                ticks += field.parse::<f64>()?;
            }
        }
        Ok(ticks / TICKS_PER_SECOND)
    }
}

fn audit_log_path(directory: &TempDir, index: usize) -> PathBuf {
    directory.path().join(format!("audit-{index}.log"))
}

fn audit_policy() -> Value {
    json!({
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived", "ResponseStarted"],
        "rules": [{"level": "Metadata", "users": [HaControlPlane::USER]}],
    })
}

/// Creates the service account of [`HaControlPlane::USER`], and returns its token.
fn create_user(admin: &Client) -> anyhow::Result<String> {
    let create = |path: &str, object: Value| admin.post(path, &object)?.error_for_status();
    let accounts = "/api/v1/namespaces/default/serviceaccounts";
    create(accounts, json!({"metadata": {"name": "load"}}))?;
    let binding = json!({
        "metadata": {"name": "load"},
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "User", "name": HaControlPlane::USER}],
    });
    create(
        "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
        binding,
    )?;
    let response = create(&format!("{accounts}/load/token"), json!({"spec": {}}))?.json();
    let token = response["status"]["token"].as_str();
    Ok(token.context("the TokenRequest has no token")?.to_owned())
}
