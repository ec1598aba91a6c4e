//! The kubelet handle that a test holds, and the dispatcher thread that starts a worker for each pod.

use std::{
    collections::HashMap,
    fs,
    net::Ipv4Addr,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use kperf_control_plane::{Client, ControlPlane, ProcessGroup};
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    ip_allocation::AddressBlock,
    kube_api,
    node::{self, Node, Nodes},
    pod,
    pod_watch::{self, Event},
};

/// Interval between renewals of the node leases.
const LEASE_RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
/// Interval at which threads check whether to stop.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Runs the pods of its nodes. Their processes are killed when it is dropped or when the test process exits.
#[derive(Debug)]
pub struct Kubelet {
    shared: Arc<Shared>,
    nodes: Vec<Node>,
    events: Sender<Event>,
    thread: Option<JoinHandle<()>>,
}

/// State shared by a kubelet's threads. Its directory is deleted when the last thread exits.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) client: Client,
    /// URL of the API server.
    pub(crate) url: String,
    pub(crate) block: AddressBlock,
    pub(crate) stop: AtomicBool,
    /// Deletes the directory if the test process is killed.
    _watchdog: ProcessGroup,
    directory: TempDir,
}

impl Shared {
    pub(crate) fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// The directory of the binaries that are available in every container.
    pub(crate) fn bin_directory(&self) -> PathBuf {
        self.directory.path().join("bin")
    }

    /// The directory for a pod's files, which lasts as long as the pod.
    pub(crate) fn pod_directory(&self, uid: &str) -> PathBuf {
        self.directory.path().join("pods").join(uid)
    }

    pub(crate) fn log_file(&self, namespace: &str, pod: &str, container: &str) -> PathBuf {
        let logs = self.directory.path().join("logs");
        logs.join(namespace)
            .join(pod)
            .join(format!("{container}.log"))
    }
}

impl Kubelet {
    /// Registers the nodes, waits until they are schedulable, and starts running the pods that are bound to them.
    /// Requires a controller manager.
    pub fn start(plane: &ControlPlane, nodes: Nodes) -> anyhow::Result<Self> {
        ensure!(
            !plane.is_external(),
            "cannot start the test kubelet in an existing cluster"
        );
        let directory = tempfile::Builder::new().prefix("kubelet-").tempdir()?;
        let shared = Arc::new(Shared {
            client: Client::from_kubeconfig(&plane.kubeconfig())?,
            url: plane.url().to_owned(),
            block: AddressBlock::reserve()?,
            stop: AtomicBool::new(false),
            _watchdog: ProcessGroup::start(directory.path())?,
            directory,
        });
        fs::create_dir_all(shared.bin_directory())?;
        for (name, path) in &nodes.programs {
            symlink(path, shared.bin_directory().join(name))
                .with_context(|| format!("cannot install the program {name}"))?;
        }
        let registered = node::register(&shared.client, &nodes, &shared.block)?;
        node::wait_until_schedulable(&shared.client, &registered)?;
        let (events, inbox) = mpsc::channel();
        let watch_shared = Arc::clone(&shared);
        // The watch thread is not joined: it owns no processes, and exits at the latest when its current watch ends.
        let kubelet_events = events.clone();
        thread::spawn(move || pod_watch::watch_pods(&watch_shared, &events));
        let mut dispatcher = Dispatcher {
            shared: Arc::clone(&shared),
            nodes: registered.clone(),
            pods: HashMap::new(),
        };
        let thread = thread::spawn(move || dispatcher.run(&inbox));
        Ok(Self {
            shared,
            nodes: registered,
            events: kubelet_events,
            thread: Some(thread),
        })
    }

    pub fn node_names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }

    /// All addresses that can be allocated to pods. Use them in certificates, because Service names resolve to them.
    pub fn pod_addresses(&self) -> Vec<Ipv4Addr> {
        self.shared.block.pod_addresses()
    }

    /// A container's stdout and stderr so far, across restarts and across pods of the same name.
    pub fn log(&self, namespace: &str, pod: &str, container: &str) -> anyhow::Result<String> {
        let path = self.shared.log_file(namespace, pod, container);
        let bytes = fs::read(path).with_context(|| {
            format!("pod {namespace}/{pod} has no log for container {container:?}")
        })?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Kills a pod's containers without warning, like the OOM killer. The pod's restart policy applies.
    pub fn crash(&self, namespace: &str, pod: &str) {
        let name = (namespace.to_owned(), pod.to_owned());
        // If the dispatcher has exited, there is nothing to kill.
        self.events.send(Event::Crash(name)).ok();
    }

    /// The directory with logs and volumes.
    pub fn directory(&self) -> &Path {
        self.shared.directory.path()
    }
}

impl Drop for Kubelet {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.join().ok();
        }
    }
}

/// A command for a pod's worker thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PodCommand {
    /// Terminate within this grace period.
    Terminate(Duration),
    /// The pod has been removed from the API server.
    Kill,
    Crash,
}

struct PodWorker {
    name: (String, String),
    commands: Sender<PodCommand>,
    thread: JoinHandle<()>,
}

struct Dispatcher {
    shared: Arc<Shared>,
    nodes: Vec<Node>,
    pods: HashMap<String, PodWorker>,
}

impl Dispatcher {
    fn run(&mut self, inbox: &Receiver<Event>) {
        let mut renewed = Instant::now();
        while !self.shared.is_stopped() {
            match inbox.recv_timeout(POLL_INTERVAL) {
                Ok(Event::Listed(pods)) => self.on_list(&pods),
                Ok(Event::Changed(pod)) => self.on_change(&pod),
                Ok(Event::Deleted(pod)) => self.send(uid(&pod), PodCommand::Kill),
                Ok(Event::Crash(name)) => {
                    for pod in self.pods.values().filter(|pod| pod.name == name) {
                        pod.commands.send(PodCommand::Crash).ok();
                    }
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            self.pods.retain(|_, pod| !pod.thread.is_finished());
            if renewed.elapsed() >= LEASE_RENEWAL_INTERVAL {
                renewed = Instant::now();
                if let Err(error) = node::renew_leases(&self.shared.client, &self.nodes) {
                    eprintln!("kubelet: cannot renew node leases: {error:#}");
                }
            }
        }
        for (_, pod) in self.pods.drain() {
            drop(pod.commands);
            pod.thread.join().ok();
        }
    }

    fn on_list(&mut self, pods: &[Value]) {
        for tracked_uid in self.pods.keys() {
            if !pods.iter().any(|pod| uid(pod) == tracked_uid) {
                self.send(tracked_uid, PodCommand::Kill);
            }
        }
        for pod in pods {
            self.on_change(pod);
        }
    }

    fn on_change(&mut self, pod: &Value) {
        let name = kube_api::text(&pod["spec"]["nodeName"]);
        let Some(node) = self.nodes.iter().find(|node| node.name == name) else {
            return;
        };
        if !self.pods.contains_key(uid(pod)) {
            let worker = self.spawn_worker(pod, node.address);
            self.pods.insert(uid(pod).to_owned(), worker);
        }
        if pod["metadata"]["deletionTimestamp"].is_string() {
            let grace = pod["metadata"]["deletionGracePeriodSeconds"].as_u64();
            let grace = Duration::from_secs(grace.unwrap_or_default());
            self.send(uid(pod), PodCommand::Terminate(grace));
        }
    }

    fn spawn_worker(&self, pod: &Value, node: Ipv4Addr) -> PodWorker {
        let (commands, inbox) = mpsc::channel();
        let (shared, pod) = (Arc::clone(&self.shared), pod.clone());
        let text = |key: &str| kube_api::text(&pod["metadata"][key]).to_owned();
        let name = (text("namespace"), text("name"));
        let thread = thread::spawn(move || pod::run(&shared, pod, node, &inbox));
        PodWorker {
            name,
            commands,
            thread,
        }
    }

    fn send(&self, uid: &str, command: PodCommand) {
        if let Some(pod) = self.pods.get(uid) {
            pod.commands.send(command).ok();
        }
    }
}

fn uid(pod: &Value) -> &str {
    kube_api::text(&pod["metadata"]["uid"])
}
