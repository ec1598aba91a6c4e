//! The shared clusters with real nodes, one for each cluster-wide Pod Security default.
//!
//! A cluster is either started by `fixture` on first use, or is an `existing` one. Locking a fixture cluster moves the
//! calling thread into the cluster's network namespace for good. Threads and processes that the test starts afterwards
//! inherit the namespace. Nothing else is reachable from there, so build plugins before locking a cluster.

pub(crate) mod containers;
mod existing;
mod fixture;
pub(crate) mod images;
mod queue;
mod tests;
mod users;

use std::{
    env,
    ops::Deref,
    path::PathBuf,
    process::{self, Command, Stdio},
    sync::{
        LazyLock, OnceLock,
        atomic::{AtomicU32, AtomicUsize, Ordering},
    },
    thread,
    time::SystemTime,
};

use kperf_control_plane::Client;
use kperf_tests::{ChildProcess, ProcessOutput};
use serde_json::{Value, json};

use self::{
    fixture::Fixture,
    queue::{Access, Queue, Ticket},
};
use crate::polling::eventually;

/// Ends the name of each test that uses the `privileged` cluster.
const PRIVILEGED_SUFFIX: &str = "under_privileged_default";

/// Selects the nodes that run test pods.
const NODE_SELECTOR: &str = "node-lifecycle=on-demand,pool=load";

/// Turns `fn name(cluster: &Cluster)` into one test for each Pod Security default. `under_both_policies!(name,
/// exclusive)` locks the clusters exclusively.
macro_rules! under_both_policies {
    ($name:ident) => {
        $crate::cluster::under_both_policies!(@tests $name, restricted, privileged);
    };
    ($name:ident, exclusive) => {
        $crate::cluster::under_both_policies!(@tests $name, restricted_exclusive, privileged_exclusive);
    };
    (@tests $name:ident, $restricted:ident, $privileged:ident) => {
        mod $name {
            #[test]
            #[ignore = "needs a cluster with real nodes"]
            fn under_restricted_default() {
                super::$name(&$crate::cluster::$restricted());
            }

            #[test]
            #[ignore = "needs a cluster with real nodes"]
            fn under_privileged_default() {
                super::$name(&$crate::cluster::$privileged());
            }
        }
    };
}
pub(crate) use under_both_policies;

/// The Pod Security level of namespaces without a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PodSecurity {
    Restricted,
    Privileged,
}

impl PodSecurity {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Restricted => "restricted",
            Self::Privileged => "privileged",
        }
    }
}

/// Shares the `restricted` cluster, for a test that stays in its own namespaces.
pub(crate) fn restricted() -> ClusterGuard {
    lock(PodSecurity::Restricted, Access::Shared)
}

/// Like [`restricted`], for the `privileged` cluster.
pub(crate) fn privileged() -> ClusterGuard {
    lock(PodSecurity::Privileged, Access::Shared)
}

/// Locks the `restricted` cluster for a test that inspects all namespaces or disturbs other tests.
pub(crate) fn restricted_exclusive() -> ClusterGuard {
    lock(PodSecurity::Restricted, Access::Exclusive)
}

/// Like [`restricted_exclusive`], for the `privileged` cluster.
pub(crate) fn privileged_exclusive() -> ClusterGuard {
    lock(PodSecurity::Privileged, Access::Exclusive)
}

/// A test locks a cluster only once.
fn lock(level: PodSecurity, access: Access) -> ClusterGuard {
    static QUEUES: LazyLock<[Queue; 2]> = LazyLock::new(Default::default);
    let test = thread::current().name().unwrap_or_default().to_owned();
    // Runs on an existing cluster rely on this convention to select their tests.
    assert_eq!(
        test.ends_with(PRIVILEGED_SUFFIX),
        level == PodSecurity::Privileged,
        "a test's name must end with `{PRIVILEGED_SUFFIX}` if and only if it uses the privileged cluster"
    );
    let ticket = QUEUES[level as usize].join(access, test);
    let cluster = get_or_start(level);
    ticket.wait_for_turn();
    if let Some(fixture) = &cluster.fixture {
        fixture.enter_network_namespace();
    }
    ClusterGuard {
        cluster,
        _ticket: ticket,
    }
}

fn get_or_start(level: PodSecurity) -> &'static Cluster {
    static CLUSTERS: [OnceLock<anyhow::Result<Cluster>>; 2] = [const { OnceLock::new() }; 2];
    CLUSTERS[level as usize]
        .get_or_init(|| match variable(existing::KUBECONFIG_VARIABLE) {
            Some(kubeconfig) => existing::connect(&kubeconfig, level),
            None => fixture::start(level),
        })
        .as_ref()
        .unwrap_or_else(|error| panic!("cannot set up the {} cluster: {error:#}", level.as_str()))
}

/// Counts the tests of the `privileged` cluster that the command line selects. Returns 0 if the listing fails.
fn count_privileged_tests() -> usize {
    let mut list = Command::new(env::current_exe().unwrap_or_default());
    let listing = run(list.arg("--list").args(env::args_os().skip(1))).unwrap_or_default();
    listing
        .matches(&format!("{PRIVILEGED_SUFFIX}: test"))
        .count()
}

/// Reads an environment variable. An empty variable counts as unset.
fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// Runs a set-up command and returns its stdout. The error includes its stderr.
fn run(command: &mut Command) -> anyhow::Result<String> {
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|error| anyhow::anyhow!("cannot run {command:?}: {error}"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    anyhow::ensure!(
        output.status.success(),
        "{command:?} failed ({}): {stderr}",
        output.status
    );
    Ok(String::from_utf8(output.stdout)?)
}

pub(crate) struct ClusterGuard {
    cluster: &'static Cluster,
    _ticket: Ticket<'static>,
}

impl Deref for ClusterGuard {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        self.cluster
    }
}

/// Stops the `privileged` cluster after its last test. It has few tests, and uses CPU time even when it is idle.
impl Drop for ClusterGuard {
    fn drop(&mut self) {
        static SELECTED: LazyLock<usize> = LazyLock::new(count_privileged_tests);
        static FINISHED: AtomicUsize = AtomicUsize::new(0);
        if let Some(fixture) = &self.fixture
            && self.pod_security == PodSecurity::Privileged
            && FINISHED.fetch_add(1, Ordering::AcqRel) + 1 == *SELECTED
        {
            fixture.stop();
        }
    }
}

pub(crate) struct Cluster {
    pod_security: PodSecurity,
    kubeconfig: String,
    client: Client,
    kubectl: PathBuf,
    audit_log: Option<PathBuf>,
    /// Holds generated kubeconfigs and kubectl's cache. It is deleted when the test process exits.
    scratch_dir: PathBuf,
    /// `None` for an existing cluster.
    fixture: Option<Fixture>,
}

impl Cluster {
    pub(crate) fn pod_security(&self) -> PodSecurity {
        self.pod_security
    }

    /// Returns false for an existing cluster, which may reach registries.
    pub(crate) fn is_fixture(&self) -> bool {
        self.fixture.is_some()
    }

    #[track_caller]
    fn require_fixture(&self) {
        assert!(
            self.is_fixture(),
            "this test cannot run on an existing cluster; pass `--skip fixture`"
        );
    }

    /// The path of the administrator's kubeconfig.
    #[track_caller]
    pub(crate) fn kubeconfig(&self) -> &str {
        self.assert_reachable();
        &self.kubeconfig
    }

    /// The administrator's client.
    #[track_caller]
    pub(crate) fn client(&self) -> &Client {
        self.assert_reachable();
        &self.client
    }

    /// Outside its network namespace, the addresses of a fixture cluster may belong to other machines.
    #[track_caller]
    fn assert_reachable(&self) {
        assert!(
            self.fixture.as_ref().is_none_or(Fixture::contains_thread),
            "this thread is outside the cluster's network namespace; lock the cluster before starting threads"
        );
    }

    /// The API server's audit log, with an event at level `Metadata` or higher for each request.
    pub(crate) fn audit_log(&self) -> PathBuf {
        self.audit_log
            .clone()
            .unwrap_or_else(|| panic!("this test needs {}", existing::AUDIT_LOG_VARIABLE))
    }

    #[track_caller]
    pub(crate) fn get(&self, path: &str) -> Value {
        let response = self.client().get(path).unwrap();
        response.error_for_status().unwrap().json()
    }

    #[track_caller]
    pub(crate) fn items(&self, path: &str) -> Vec<Value> {
        self.get(path)["items"].as_array().unwrap().clone()
    }

    /// Creates an object in the collection at `path`, and returns it as stored.
    #[track_caller]
    pub(crate) fn create(&self, path: &str, object: &Value) -> Value {
        let response = self.client().post(path, object).unwrap();
        response.error_for_status().unwrap().json()
    }

    /// Creates a namespace with a unique name, waits until pods can be created in it, and returns the name.
    #[track_caller]
    pub(crate) fn create_namespace(&self, prefix: &str) -> String {
        let name = self.unique_name(prefix);
        self.create("/api/v1/namespaces", &json!({"metadata": {"name": name}}));
        let path = format!("/api/v1/namespaces/{name}/serviceaccounts/default");
        eventually("the default service account exists", || {
            let response = self.client().get(&path).unwrap();
            (response.status == 200).then_some(()).ok_or(response.text)
        });
        name
    }

    /// Returns the status and the container logs of every pod listed at `pods_path`, for failure messages.
    pub(crate) fn logs(&self, pods_path: &str) -> String {
        let mut lines = Vec::new();
        for pod in self.items(pods_path) {
            let metadata = |key: &str| pod["metadata"][key].as_str().unwrap_or_default();
            let (namespace, name) = (metadata("namespace"), metadata("name"));
            lines.push(format!("--- {name}: {}", pod["status"]));
            for container in pod["spec"]["containers"].as_array().into_iter().flatten() {
                let container = container["name"].as_str().unwrap_or_default();
                let path =
                    format!("/api/v1/namespaces/{namespace}/pods/{name}/log?container={container}");
                let log = self.client().get(&path);
                lines.push(log.map_or_else(|error| format!("{error:#}"), |response| response.text));
            }
        }
        lines.join("\n")
    }

    /// Runs kubectl as the administrator.
    #[track_caller]
    pub(crate) fn kubectl(&self, args: &[&str]) -> ProcessOutput {
        ChildProcess::start(self.kubectl_command(args)).wait()
    }

    /// Builds a kubectl command that runs as the administrator, unless `args` has `--kubeconfig`.
    #[track_caller]
    pub(crate) fn kubectl_command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(&self.kubectl);
        command
            .args(args)
            .env("KUBECONFIG", self.kubeconfig())
            .env("HOME", &self.scratch_dir)
            .stdin(Stdio::null());
        command
    }

    /// The sorted names of the real nodes that run test pods. There are at least three.
    #[track_caller]
    pub(crate) fn node_names(&self) -> Vec<String> {
        let nodes = self.items(&format!("/api/v1/nodes?labelSelector={NODE_SELECTOR}"));
        nodes
            .iter()
            .filter(|node| node["metadata"]["annotations"]["kwok.x-k8s.io/node"].is_null())
            .map(|node| node["metadata"]["name"].as_str().unwrap().to_owned())
            .collect()
    }

    /// Returns `prefix` with a suffix of about ten characters. Names also differ from those of earlier test processes.
    pub(crate) fn unique_name(&self, prefix: &str) -> String {
        static COUNTER: AtomicU32 = AtomicU32::new(0);
        let seconds = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
        format!(
            "{prefix}-{:03x}{:03x}{}",
            process::id() % 0x1000,
            seconds % 0x1000,
            COUNTER.fetch_add(1, Ordering::Relaxed)
        )
    }
}
