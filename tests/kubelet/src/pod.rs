//! The lifecycle of one pod, which runs on its own thread.

use std::{
    fs,
    net::Ipv4Addr,
    path::PathBuf,
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError},
    },
    time::{Duration, Instant},
};

use anyhow::Context as _;
use serde_json::{Value, json};

use crate::{
    container::{Container, Invocation},
    container_env::{self, Variables},
    kube_api::{self, PatchType},
    kubelet::{POLL_INTERVAL, PodCommand, Shared},
    service_dns,
    status::{self, Placement},
    volumes::{self, Volumes},
};

/// Delay before a missing object is read again.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The path at which clients expect the service account token.
const SERVICE_ACCOUNT_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const MAX_GRACE_PERIOD: Duration = Duration::from_secs(3600);

/// Runs a pod until it is deleted.
pub(crate) fn run(
    shared: &Arc<Shared>,
    pod: Value,
    node: Ipv4Addr,
    commands: &Receiver<PodCommand>,
) {
    let needs_pod_ip = pod["spec"]["hostNetwork"] != true;
    let address = if needs_pod_ip {
        shared.block.allocate()
    } else {
        Some(node)
    };
    let Some(address) = address else {
        eprintln!(
            "kubelet: no free IP address for pod {}",
            pod["metadata"]["name"]
        );
        return;
    };
    let mut pod = Pod::new(shared, pod, node, address);
    pod.run(commands);
    pod.clean_up();
    if needs_pod_ip {
        shared.block.release(address);
    }
}

struct Pod<'a> {
    shared: &'a Shared,
    object: Value,
    placement: Placement,
    directory: PathBuf,
    volumes: Option<Volumes>,
    init: Vec<Container>,
    main: Vec<Container>,
    /// The last status that the API server accepted.
    reported_status: Value,
    /// Whether the pod had finished before this kubelet saw it. If so, there is nothing to run or report.
    already_finished: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Sync again after this delay.
    Wait(Duration),
    /// The pod has finished; wait for its deletion.
    Finished,
}

impl<'a> Pod<'a> {
    fn new(shared: &'a Shared, mut object: Value, node: Ipv4Addr, address: Ipv4Addr) -> Self {
        object["status"]["podIP"] = json!(address);
        object["status"]["hostIP"] = json!(node);
        let containers = |key: &str| {
            kube_api::list(&object["spec"][key])
                .iter()
                .map(Container::new)
                .collect()
        };
        Self {
            shared,
            placement: Placement {
                host_ip: node,
                pod_ip: address,
                started: kube_api::now(),
            },
            directory: shared.pod_directory(kube_api::text(&object["metadata"]["uid"])),
            volumes: None,
            init: containers("initContainers"),
            main: containers("containers"),
            reported_status: Value::Null,
            already_finished: matches!(
                kube_api::text(&object["status"]["phase"]),
                "Succeeded" | "Failed"
            ),
            object,
        }
    }

    fn name(&self) -> (&str, &str) {
        let metadata = &self.object["metadata"];
        (
            kube_api::text(&metadata["namespace"]),
            kube_api::text(&metadata["name"]),
        )
    }

    fn path(&self) -> String {
        let (namespace, name) = self.name();
        format!("/api/v1/namespaces/{namespace}/pods/{name}")
    }

    fn restart_policy(&self) -> &str {
        self.object["spec"]["restartPolicy"]
            .as_str()
            .unwrap_or("Always")
    }

    fn run(&mut self, commands: &Receiver<PodCommand>) {
        let mut finished = self.already_finished;
        loop {
            let delay = if finished {
                POLL_INTERVAL * 5
            } else {
                match self.sync() {
                    Step::Wait(delay) => delay,
                    Step::Finished => {
                        finished = true;
                        POLL_INTERVAL
                    }
                }
            };
            if self.shared.is_stopped() {
                return;
            }
            match commands.recv_timeout(delay) {
                Ok(PodCommand::Terminate(grace)) => return self.terminate(grace, commands),
                Ok(PodCommand::Kill) | Err(RecvTimeoutError::Disconnected) => return,
                Ok(PodCommand::Crash) => self.containers().for_each(Container::kill),
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }

    fn sync(&mut self) -> Step {
        if let Err(error) = self.prepare_volumes() {
            for container in self.init.iter_mut().chain(&mut self.main) {
                container.set_waiting("ContainerCreating", format!("{error:#}"));
            }
            self.report_status();
            return Step::Wait(RETRY_INTERVAL);
        }
        let mut delay = POLL_INTERVAL;
        for index in 0..self.init.len() {
            delay = delay.max(self.sync_container(ContainerId::Init(index)));
            let is_done = self.init[index].exit().is_some_and(|exit| exit.code == 0);
            if !is_done {
                return self.report_and_next_step(delay);
            }
        }
        for index in 0..self.main.len() {
            delay = delay.max(self.sync_container(ContainerId::Main(index)));
        }
        self.report_and_next_step(delay)
    }

    fn report_and_next_step(&mut self, delay: Duration) -> Step {
        self.report_status();
        match status::phase(&self.init, &self.main, self.restart_policy()) {
            "Succeeded" | "Failed" if self.reported_status != Value::Null => Step::Finished,
            _ => Step::Wait(delay),
        }
    }

    /// Starts, polls or restarts a container as needed. Returns the delay until the next sync.
    fn sync_container(&mut self, id: ContainerId) -> Duration {
        let policy = self.restart_policy().to_owned();
        let invocation = {
            let container = self.container_mut(id);
            container.poll();
            if container.is_running() {
                return POLL_INTERVAL;
            }
            if let Some(exit) = container.exit() {
                let should_restart = match policy.as_str() {
                    "Never" => false,
                    "OnFailure" => exit.code != 0,
                    // An init container that has succeeded is never restarted.
                    _ => exit.code != 0 || matches!(id, ContainerId::Main(_)),
                };
                if should_restart {
                    container.schedule_restart();
                }
                return POLL_INTERVAL;
            }
            if container
                .not_before
                .is_some_and(|earliest| earliest > Instant::now())
            {
                return POLL_INTERVAL;
            }
            if let Some((reason, message)) = container.permanent_error() {
                container.set_waiting(reason, message);
                return RETRY_INTERVAL;
            }
            let spec = container.spec.clone();
            self.invocation(&spec)
        };
        match invocation {
            Ok(invocation) => {
                let (namespace, name) = self.name();
                let log = self
                    .shared
                    .log_file(namespace, name, self.container(id).name());
                let directory = self.directory.clone();
                self.container_mut(id).start(&invocation, &log, &directory);
                POLL_INTERVAL
            }
            Err(error) => {
                let message = format!("{error:#}");
                self.container_mut(id)
                    .set_waiting("CreateContainerConfigError", message);
                RETRY_INTERVAL
            }
        }
    }

    fn container_mut(&mut self, id: ContainerId) -> &mut Container {
        match id {
            ContainerId::Init(index) => &mut self.init[index],
            ContainerId::Main(index) => &mut self.main[index],
        }
    }

    fn container(&self, id: ContainerId) -> &Container {
        match id {
            ContainerId::Init(index) => &self.init[index],
            ContainerId::Main(index) => &self.main[index],
        }
    }

    fn prepare_volumes(&mut self) -> anyhow::Result<()> {
        if self.volumes.is_none() {
            let directory = self.directory.join("volumes");
            fs::create_dir_all(&directory)?;
            self.volumes = Some(volumes::create(
                &self.shared.client,
                &self.object,
                &directory,
            )?);
        }
        Ok(())
    }

    /// Resolves a container's command, environment and working directory.
    fn invocation(&self, container: &Value) -> anyhow::Result<Invocation> {
        let client = &self.shared.client;
        let volumes = self
            .volumes
            .as_ref()
            .context("the volumes have not been prepared")?;
        let mounts = volumes::mounts(container, volumes)?;
        let mut base = self.base_variables();
        if let Some(service_account) = mounts.host_path(SERVICE_ACCOUNT_PATH) {
            let kubeconfig = self.directory.join("kubeconfig");
            fs::write(&kubeconfig, self.kubeconfig(&service_account))?;
            base.insert("KUBECONFIG".to_owned(), kubeconfig.display().to_string());
        }
        let variables = container_env::variables(client, &self.object, container, base)?;
        let localise =
            |text: &str| service_dns::resolve(client, &self.object, &mounts.rewrite(text));
        let argv = ["command", "args"]
            .into_iter()
            .flat_map(|key| kube_api::list(&container[key]))
            .map(|word| localise(&container_env::expand(kube_api::text(word), &variables)))
            .collect::<anyhow::Result<_>>()?;
        // Only values from the manifest contain container paths. The base variables already have host paths.
        let base = self.base_variables();
        let variables = variables
            .iter()
            .map(|(name, value)| {
                let is_base = base.get(name) == Some(value) || name == "KUBECONFIG";
                let value = if is_base {
                    value.clone()
                } else {
                    localise(value)?
                };
                Ok((name.clone(), value))
            })
            .collect::<anyhow::Result<_>>()?;
        let working_directory = match container["workingDir"].as_str() {
            Some(path) => mounts.host_path(path).unwrap_or_else(|| path.into()),
            None => self.directory.clone(),
        };
        Ok(Invocation {
            argv,
            variables,
            working_directory,
        })
    }

    /// The variables that every container gets.
    fn base_variables(&self) -> Variables {
        let path = std::env::var("PATH").unwrap_or_default();
        let path = format!("{}:{path}", self.shared.bin_directory().display());
        let server = self.shared.url.trim_start_matches("https://");
        let (host, port) = server.rsplit_once(':').unwrap_or((server, "443"));
        [
            ("PATH", path.as_str()),
            ("HOME", "/"),
            ("HOSTNAME", self.name().1),
            ("KUBERNETES_SERVICE_HOST", host),
            ("KUBERNETES_SERVICE_PORT", port),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into()
    }

    fn kubeconfig(&self, service_account: &std::path::Path) -> String {
        json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "pod",
            "clusters": [{"name": "pod", "cluster": {
                "server": self.shared.url,
                "certificate-authority": service_account.join("ca.crt"),
            }}],
            "users": [{"name": "pod", "user": {"tokenFile": service_account.join("token")}}],
            "contexts": [{"name": "pod", "context": {
                "cluster": "pod", "user": "pod", "namespace": self.name().0,
            }}],
        })
        .to_string()
    }

    /// Reports the status if it has changed. A failed write is retried on the next sync.
    fn report_status(&mut self) {
        let phase = status::phase(&self.init, &self.main, self.restart_policy());
        let status = status::status(&self.placement, &self.init, &self.main, phase);
        // Ignore the conditions in the comparison, because their timestamps always differ.
        let mut comparable = status.clone();
        comparable["status"]["conditions"] = Value::Null;
        if comparable == self.reported_status || self.already_finished {
            return;
        }
        let path = format!("{}/status", self.path());
        let result = kube_api::patch(&self.shared.client, &path, PatchType::Strategic, &status)
            .and_then(kperf_control_plane::ApiResponse::error_for_status);
        match result {
            Ok(_) => self.reported_status = comparable,
            Err(error) => {
                self.reported_status = Value::Null;
                eprintln!(
                    "kubelet: cannot update the status of pod {:?}: {error:#}",
                    self.name()
                );
            }
        }
    }

    /// Sends SIGTERM, waits for the grace period, sends SIGKILL, and then deletes the pod object.
    fn terminate(&mut self, grace: Duration, commands: &Receiver<PodCommand>) {
        let mut deadline = Instant::now() + grace.min(MAX_GRACE_PERIOD);
        for container in self.containers() {
            container.terminate();
        }
        loop {
            for container in self.containers() {
                container.poll();
            }
            let is_running = self.containers().any(|container| container.is_running());
            if !is_running || Instant::now() >= deadline || self.shared.is_stopped() {
                break;
            }
            match commands.recv_timeout(POLL_INTERVAL) {
                // A second delete request may shorten the grace period.
                Ok(PodCommand::Terminate(grace)) => {
                    deadline = deadline.min(Instant::now() + grace.min(MAX_GRACE_PERIOD))
                }
                Ok(PodCommand::Kill) | Err(RecvTimeoutError::Disconnected) => return,
                Ok(PodCommand::Crash) | Err(RecvTimeoutError::Timeout) => {}
            }
        }
        for container in self.containers() {
            container.kill();
        }
        while !self.shared.is_stopped() {
            self.report_status();
            let options = json!({
                "kind": "DeleteOptions", "apiVersion": "v1", "gracePeriodSeconds": 0,
                "preconditions": {"uid": self.object["metadata"]["uid"]},
            });
            match kube_api::delete(&self.shared.client, &self.path(), &options) {
                // The pod is already gone, or another pod now has its name.
                Ok(response) if matches!(response.status, 404 | 409) => return,
                Ok(response) if response.status < 300 => return,
                Ok(response) => eprintln!(
                    "kubelet: cannot delete pod {:?}: {}",
                    self.name(),
                    response.text
                ),
                Err(error) => eprintln!("kubelet: cannot delete pod {:?}: {error:#}", self.name()),
            }
            if commands.recv_timeout(RETRY_INTERVAL) == Ok(PodCommand::Kill) {
                return;
            }
        }
    }

    fn containers(&mut self) -> impl Iterator<Item = &mut Container> {
        self.init.iter_mut().chain(&mut self.main)
    }

    /// Kills any remaining processes and deletes the volumes.
    fn clean_up(&mut self) {
        for container in self.containers() {
            container.kill();
        }
        fs::remove_dir_all(&self.directory).ok();
    }
}

#[derive(Clone, Copy, Debug)]
enum ContainerId {
    Init(usize),
    Main(usize),
}
