//! Runs a group as local processes. The runners synchronise and report as pods do, using files instead of ConfigMaps.
//! The group ends with this process.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::File,
    num::NonZero,
    path::{Path, PathBuf},
    process::{Child, ExitStatus},
    time::{Duration, Instant},
};

use anyhow::{Context as _, anyhow};
use kperf_cluster::TargetSource;
use kperf_engine::StopSignal;
use kperf_launcher::StateDirectory;
use kperf_pods::{DirectoryStore, PodState, Store, runner_group::Plan};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    programs::detached_command,
    terminal::warnings::WarningPrinter,
    watchdog::TemporaryKubeconfig,
};
use kperf_run::{
    consent::Consent,
    target::{ALLOW_PROTECTED_FLAG, ClusterChoice, TargetChoice},
};
use kperf_sim::Sim;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use tempfile::TempDir;

use super::{Group, RunningGroup};

/// Prefix of a group's temporary directory.
pub(super) const TEMP_DIR_PREFIX: &str = "kperf-runners-";
/// Time from SIGTERM to SIGKILL, the same as for pods.
const TERMINATION_GRACE: Duration = Duration::from_secs(30);
/// Interval for polling the runner processes.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Number of bytes at the end of a log that are searched for the last lines.
const LOG_TAIL_BYTES: usize = 4096;

/// The target of local runners, as flags and environment variables. The runners may share a simulator.
pub struct LocalTarget {
    arguments: Vec<OsString>,
    environment: Vec<(&'static str, OsString)>,
    /// The target for this process.
    choice: TargetChoice,
    /// The simulator, and its kubeconfig.
    sim: Option<(Sim, TemporaryKubeconfig)>,
    /// Receives the kubeconfig of a local control plane, once that has started.
    _directory: Option<StateDirectory>,
}

impl LocalTarget {
    /// `arguments` and `environment` select `choice` in the runners. If `choice` is a simulator, one simulator is
    /// started for all runners.
    pub fn new(
        mut choice: TargetChoice,
        mut arguments: Vec<OsString>,
        environment: Vec<(&'static str, OsString)>,
    ) -> Result<Self, ExitError> {
        if let TargetChoice::Sim(config) = &choice {
            let sim = Sim::start((**config).clone())
                .context("cannot start the simulator")
                .or_exit(Exit::Target)?;
            let file = TemporaryKubeconfig::new(&sim.kubeconfig())
                .context("cannot write the simulator's kubeconfig")
                .or_exit(Exit::Failure)?;
            let kubeconfig = file.path().to_owned();
            return Ok(Self {
                // The simulator is not protected, whatever the name of its context.
                arguments: vec![
                    "--kubeconfig".into(),
                    kubeconfig.clone().into(),
                    ALLOW_PROTECTED_FLAG.into(),
                ],
                environment: Vec::new(),
                choice: TargetChoice::Cluster(ClusterChoice {
                    source: TargetSource::Kubeconfig {
                        path: Some(kubeconfig),
                        context: None,
                    },
                    is_implicit: false,
                    allow_protected: true,
                    consent: Consent::Given,
                }),
                sim: Some((sim, file)),
                _directory: None,
            });
        }
        let mut directory = None;
        if let TargetChoice::ControlPlane(control_plane) = &mut choice {
            let created = directory.insert(StateDirectory::create().or_exit(Exit::Failure)?);
            let kubeconfig = created.path().join("kubeconfig");
            arguments = vec![
                "--kubeconfig".into(),
                kubeconfig.clone().into(),
                ALLOW_PROTECTED_FLAG.into(),
            ];
            control_plane.kubeconfig_file = Some(kubeconfig);
        }
        Ok(Self {
            _directory: directory,
            arguments,
            environment,
            choice,
            sim: None,
        })
    }

    pub fn is_simulator(&self) -> bool {
        self.sim.is_some()
    }

    pub fn choice(&self) -> &TargetChoice {
        &self.choice
    }
}

/// A group of local processes. Dropping it kills the processes and removes their files.
pub struct LocalGroup {
    plan: Plan,
    store: DirectoryStore,
    runners: Vec<RunnerProcess>,
    directory: TempDir,
}

struct RunnerProcess {
    child: Child,
    log: PathBuf,
    exit_status: Option<ExitStatus>,
}

/// Starts a group as local processes. If one process cannot be started, the others are killed.
pub fn start_locally(group: &Group, target: &LocalTarget) -> Result<RunningGroup, ExitError> {
    let plan = group.bundle.plan.clone();
    let started = start(group, target, &plan)
        .with_context(|| format!("runner group {}", group.name))
        .or_exit(Exit::Failure)?;
    Ok(RunningGroup::Local(Box::new(started)))
}

fn start(group: &Group, target: &LocalTarget, plan: &Plan) -> anyhow::Result<LocalGroup> {
    let directory = tempfile::Builder::new()
        .prefix(TEMP_DIR_PREFIX)
        .tempdir()
        .context("cannot create a directory for the runners")?;
    let create_subdir = |name: &str| -> anyhow::Result<PathBuf> {
        let path = directory.path().join(name);
        std::fs::create_dir(&path).with_context(|| format!("cannot create {}", path.display()))?;
        Ok(path)
    };
    let (group_dir, store_dir, log_dir) = (
        create_subdir("group")?,
        create_subdir("store")?,
        create_subdir("logs")?,
    );
    group.bundle.write(&group_dir)?;
    let program =
        std::env::current_exe().context("cannot determine the path of this executable")?;
    // All runners share the cores of this machine.
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let shards = (cores / plan.count.max(1) as usize).max(1);
    let node = kperf_network::machine_identity::hostname();
    let mut local = LocalGroup {
        plan: plan.clone(),
        store: DirectoryStore::new(&store_dir),
        runners: Vec::new(),
        directory,
    };
    for index in 0..plan.count {
        let log = log_dir.join(format!("{index}.log"));
        let output = File::create(&log).with_context(|| log.display().to_string())?;
        let child = detached_command(&program, &output)
            .context("cannot redirect the runner's output to its log file")?
            .args(["runner", "pod", "--from"])
            .arg(&group_dir)
            .arg("--work")
            .arg(local.directory.path().join(format!("runner-{index}")))
            .arg("--store")
            .arg(format!("dir:{}", store_dir.display()))
            .args(["--index", &index.to_string()])
            .args(["--name", &format!("{}-{index}", plan.name)])
            .args(["--node", &node])
            .args(["--shards", &shards.to_string()])
            .args(["--parent", &std::process::id().to_string()])
            .arg(format!("-v={}", group.verbosity()))
            .args(&target.arguments)
            .envs(target.environment.iter().map(|(key, value)| (key, value)))
            .as_std_mut()
            .spawn()
            .with_context(|| format!("cannot start runner {index}"))?;
        local.runners.push(RunnerProcess {
            child,
            log,
            exit_status: None,
        });
    }
    Ok(local)
}

impl LocalGroup {
    pub(super) fn name(&self) -> &str {
        &self.plan.name
    }

    pub(super) fn store(&self) -> Store {
        Store::Directory(self.store.clone())
    }

    pub(super) fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Waits until all runners have exited. On `stop`, the runners are terminated and report their
    /// results so far.
    pub(super) async fn wait(
        &mut self,
        stop: &StopSignal,
        log: &(dyn Fn(&str) + Sync),
        warnings: &WarningPrinter,
    ) -> Result<(), ExitError> {
        let (mut stop_sent_at, mut is_abort_sent) = (None, false);
        let mut last_logged = (usize::MAX, usize::MAX);
        let store = self.store();
        loop {
            self.reap_exited().await?;
            self.warn_about_paused_runners(warnings);
            let finished = self
                .runners
                .iter()
                .filter(|runner| runner.exit_status.is_some())
                .count();
            let mut ready = 0;
            for index in 0..self.plan.count {
                let state = self.runner_state(&store, index).await?;
                ready += usize::from(state.is_some_and(|state| state != PodState::Failed));
            }
            let total = self.runners.len();
            if (ready, finished) != last_logged && (ready == total || finished == total) {
                log(&format!(
                    "{}: {ready} of {} runners ready, {finished} finished",
                    self.plan.name,
                    self.runners.len()
                ));
                last_logged = (ready, finished);
            }
            if finished == self.runners.len() {
                return Ok(());
            }
            match stop_sent_at {
                None if stop.is_stopped() => {
                    stop_sent_at = Some(Instant::now());
                    self.signal(Signal::SIGTERM);
                }
                Some(sent_at) if sent_at.elapsed() >= TERMINATION_GRACE => {
                    self.signal(Signal::SIGKILL)
                }
                _ => {}
            }
            if stop.is_aborted() && !is_abort_sent {
                is_abort_sent = true;
                self.signal(Signal::SIGTERM);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn runner_state(&self, store: &Store, index: u32) -> Result<Option<PodState>, ExitError> {
        match store.read_status(index).await {
            Ok(message) => Ok(message.map(|message| message.state)),
            // This runner will be missing from the report; the others continue.
            Err(error) if error.is_entry_error => Ok(None),
            Err(error) => Err(error).or_exit(Exit::Failure),
        }
    }

    /// Records which processes have exited, so that the other runners do not wait for them.
    async fn reap_exited(&mut self) -> Result<(), ExitError> {
        for (index, runner) in (0..).zip(&mut self.runners) {
            if runner.exit_status.is_some() {
                continue;
            }
            runner.exit_status = runner
                .child
                .try_wait()
                .map_err(|error| anyhow!("cannot wait for runner {index}: {error}"))
                .or_exit(Exit::Failure)?;
            if runner.exit_status.is_some() {
                self.store.mark_dead(index).or_exit(Exit::Failure)?;
            }
        }
        Ok(())
    }

    /// Detects nothing on systems without `/proc`.
    fn warn_about_paused_runners(&self, warnings: &WarningPrinter) {
        for (index, runner) in self.runners.iter().enumerate() {
            let pid = runner.child.id();
            let is_paused = runner.exit_status.is_none()
                && std::fs::read_to_string(format!("/proc/{pid}/status"))
                    .is_ok_and(|status| status.contains("State:\tT"));
            if is_paused {
                warnings.warn(format_args!(
                    "runner {}-{index} is paused, so the run cannot finish; resume the runner with `kill -CONT {pid}`",
                    self.plan.name
                ));
            }
        }
    }

    fn signal(&self, signal: Signal) {
        for runner in self
            .runners
            .iter()
            .filter(|runner| runner.exit_status.is_none())
        {
            if let Ok(id) = i32::try_from(runner.child.id()) {
                // The process has not been reaped, so its PID cannot have been reused.
                kill(Pid::from_raw(id), signal).ok();
            }
        }
    }

    pub(super) fn exit_reasons(&self) -> BTreeMap<u32, super::result::MissingRunner> {
        let node = kperf_network::machine_identity::hostname();
        (0..)
            .zip(&self.runners)
            .map(|(index, runner)| {
                let missing = super::result::MissingRunner {
                    name: format!("{}-{index}", self.plan.name),
                    node: node.clone(),
                    reason: runner
                        .exit_status
                        .map_or_else(String::new, |status| status.to_string()),
                    has_exited: runner.exit_status.is_some(),
                    log: log_tail(&runner.log),
                };
                (index, missing)
            })
            .collect()
    }
}

impl Drop for LocalGroup {
    fn drop(&mut self) {
        for runner in &mut self.runners {
            if runner.exit_status.is_none() {
                runner.child.kill().ok();
                runner.child.wait().ok();
            }
        }
    }
}

fn log_tail(log: &Path) -> String {
    let bytes = std::fs::read(log).unwrap_or_default();
    let tail = bytes
        .get(bytes.len().saturating_sub(LOG_TAIL_BYTES)..)
        .unwrap_or_default();
    String::from_utf8_lossy(tail).into_owned()
}
