//! Runs a group as local processes. The runners synchronise and report as pods do, using files instead of ConfigMaps.
//! The group ends with this process.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::File,
    num::NonZero,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, anyhow};
use kperf_cluster::TargetSource;
use kperf_load::Stop;
use kperf_pods::{DirectoryStore, MailState, Store, group::Plan};
use kperf_sim::Sim;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use tempfile::TempDir;

use super::{Group, Running};
use crate::{
    load::target::{self, ALLOW_PROTECTED_FLAG, ClusterChoice, TargetChoice},
    process::{
        exit::{Exit, Failed, OrExit as _},
        new_file::write_private,
    },
    servers::{Observer, ServerMetrics},
};

/// Prefix of a group's temporary directory.
pub(super) const FOLDER_PREFIX: &str = "kperf-runners-";
/// Time from SIGTERM to SIGKILL, the same as for pods.
const GRACE: Duration = Duration::from_secs(30);
/// Interval for polling the runner processes.
const POLL: Duration = Duration::from_millis(50);
/// Number of bytes at the end of a log that are searched for the last line.
const LAST_WORDS_BYTES: usize = 4096;

/// The target of local runners, as flags and environment variables. The runners may share a simulator.
pub struct LocalTarget {
    arguments: Vec<OsString>,
    environment: Vec<(&'static str, OsString)>,
    /// The target for this process.
    choice: TargetChoice,
    /// The simulator, and the directory with its kubeconfig.
    sim: Option<(Sim, TempDir)>,
}

impl LocalTarget {
    /// `arguments` and `environment` select `choice` in the runners. If `choice` is a simulator, one simulator is
    /// started for all runners.
    pub fn new(
        choice: TargetChoice,
        arguments: Vec<OsString>,
        environment: Vec<(&'static str, OsString)>,
    ) -> Result<Self, Failed> {
        if let TargetChoice::Sim(config) = &choice {
            let sim = Sim::start((**config).clone())
                .context("cannot start the simulator")
                .or_exit(Exit::Target)?;
            let folder = tempfile::tempdir()
                .context("cannot create a directory for the simulator's kubeconfig")
                .or_exit(Exit::Failure)?;
            let kubeconfig = folder.path().join("kubeconfig");
            write_private(&kubeconfig, sim.kubeconfig().as_bytes())
                .context("cannot write the simulator's kubeconfig")
                .or_exit(Exit::Failure)?;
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
                    assume_yes: true,
                }),
                sim: Some((sim, folder)),
            });
        }
        Ok(Self {
            arguments,
            environment,
            choice,
            sim: None,
        })
    }

    /// Starts scraping the metrics of the runners' target.
    pub fn observe(&self, when: ServerMetrics) -> Result<Option<Observer>, Failed> {
        if when == ServerMetrics::Off {
            return Ok(None);
        }
        let resolved = target::resolve(&self.choice)?;
        let in_process = self.sim.is_some();
        Ok(Observer::begin(&resolved.server, in_process, when))
    }

    pub fn is_simulator(&self) -> bool {
        self.sim.is_some()
    }

    pub fn choice(&self) -> &TargetChoice {
        &self.choice
    }
}

/// A group of local processes. Dropping it kills the processes and removes their files.
pub struct Locally {
    plan: Plan,
    store: DirectoryStore,
    runners: Vec<Process>,
    folder: TempDir,
}

struct Process {
    child: Child,
    log: PathBuf,
    ended: Option<ExitStatus>,
}

/// Starts a group as local processes. If one process cannot be started, the others are killed.
pub fn start_locally(group: &Group, target: &LocalTarget) -> Result<Running, Failed> {
    let plan = group.bundle.plan.clone();
    let started = start(group, target, &plan)
        .with_context(|| format!("runner group {}", group.name))
        .or_exit(Exit::Failure)?;
    Ok(Running::Local(Box::new(started)))
}

fn start(group: &Group, target: &LocalTarget, plan: &Plan) -> anyhow::Result<Locally> {
    let folder = tempfile::Builder::new()
        .prefix(FOLDER_PREFIX)
        .tempdir()
        .context("cannot create a directory for the runners")?;
    let of = |name: &str| -> anyhow::Result<PathBuf> {
        let path = folder.path().join(name);
        std::fs::create_dir(&path).with_context(|| format!("cannot create {}", path.display()))?;
        Ok(path)
    };
    let (given, left, logs) = (of("group")?, of("store")?, of("logs")?);
    group.bundle.write(&given)?;
    let program =
        std::env::current_exe().context("cannot determine the path of this executable")?;
    // All runners share the cores of this machine.
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let shards = (cores / plan.count.max(1) as usize).max(1);
    let node = kperf_network::machine::hostname();
    let mut local = Locally {
        plan: plan.clone(),
        store: DirectoryStore::new(&left),
        runners: Vec::new(),
        folder,
    };
    for index in 0..plan.count {
        let log = logs.join(format!("{index}.log"));
        let output = File::create(&log).with_context(|| log.display().to_string())?;
        let mut command = Command::new(&program);
        command
            .args(["runner", "pod", "--from"])
            .arg(&given)
            .arg("--work")
            .arg(local.folder.path().join(format!("runner-{index}")))
            .arg("--store")
            .arg(format!("dir:{}", left.display()))
            .args(["--index", &index.to_string()])
            .args(["--name", &format!("{}-{index}", plan.name)])
            .args(["--node", &node])
            .args(["--shards", &shards.to_string()])
            .args(["--parent", &std::process::id().to_string()])
            .arg(format!("-v={}", group.verbosity()))
            .args(&target.arguments)
            .envs(target.environment.iter().map(|(key, value)| (key, value)))
            .stdin(Stdio::null())
            .stdout(
                output
                    .try_clone()
                    .context("cannot redirect the runner's output to its log file")?,
            )
            .stderr(output);
        // Ctrl-C in the terminal would also reach the runners. In their own process group, they only receive signals
        // from this process.
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let child = command
            .spawn()
            .with_context(|| format!("cannot start runner {index}"))?;
        local.runners.push(Process {
            child,
            log,
            ended: None,
        });
    }
    Ok(local)
}

impl Locally {
    pub(super) fn name(&self) -> &str {
        &self.plan.name
    }

    pub(super) fn store(&self) -> Store {
        Store::Directory(self.store.clone())
    }

    pub(super) fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Waits until all runners have exited. After `timeout`, or on `stop`, the runners are terminated and report their
    /// results so far.
    pub(super) async fn until_over(
        &mut self,
        within: Option<Duration>,
        stop: &Stop,
        say: &(dyn Fn(&str) + Sync),
    ) -> Result<(), Failed> {
        let deadline = within.map(|within| Instant::now() + within);
        let (mut told_to_stop, mut told_to_abort) = (None, false);
        let mut said = (usize::MAX, usize::MAX);
        let store = self.store();
        loop {
            self.look().await?;
            let over = self
                .runners
                .iter()
                .filter(|runner| runner.ended.is_some())
                .count();
            let mut ready = 0;
            for index in 0..self.plan.count {
                let mail = self.mail(&store, index).await?;
                ready += usize::from(mail.is_some_and(|state| state != MailState::Failed));
            }
            let all = self.runners.len();
            if (ready, over) != said && (ready == all || over == all) {
                say(&format!(
                    "{}: {ready} of {} runners ready, {over} finished",
                    self.plan.name,
                    self.runners.len()
                ));
                said = (ready, over);
            }
            if over == self.runners.len() {
                return Ok(());
            }
            let is_late = deadline.is_some_and(|deadline| Instant::now() >= deadline);
            match told_to_stop {
                None if stop.is_stopped() || is_late => {
                    if is_late {
                        say(&format!(
                            "{}: timed out after {} s; stopping the runners, which will report their results so far",
                            self.plan.name,
                            within.unwrap_or_default().as_secs()
                        ));
                    }
                    told_to_stop = Some(Instant::now());
                    self.signal(Signal::SIGTERM);
                }
                Some(told) if told.elapsed() >= GRACE => self.signal(Signal::SIGKILL),
                _ => {}
            }
            if stop.is_aborted() && !told_to_abort {
                told_to_abort = true;
                self.signal(Signal::SIGTERM);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    async fn mail(&self, store: &Store, index: u32) -> Result<Option<MailState>, Failed> {
        match store.mail(index).await {
            Ok(mail) => Ok(mail.map(|mail| mail.state)),
            // This runner will be missing from the report; the others continue.
            Err(error) if error.is_of_one => Ok(None),
            Err(error) => Err(error).or_exit(Exit::Failure),
        }
    }

    /// Records which processes have exited, so that the other runners do not wait for them.
    async fn look(&mut self) -> Result<(), Failed> {
        for (index, runner) in (0..).zip(&mut self.runners) {
            if runner.ended.is_some() {
                continue;
            }
            runner.ended = runner
                .child
                .try_wait()
                .map_err(|error| anyhow!("cannot wait for runner {index}: {error}"))
                .or_exit(Exit::Failure)?;
            if runner.ended.is_some() {
                self.store.note_dead(index).or_exit(Exit::Failure)?;
            }
        }
        Ok(())
    }

    fn signal(&self, signal: Signal) {
        for runner in self.runners.iter().filter(|runner| runner.ended.is_none()) {
            if let Ok(id) = i32::try_from(runner.child.id()) {
                // The process has not been reaped, so its PID cannot have been reused.
                kill(Pid::from_raw(id), signal).ok();
            }
        }
    }

    pub(super) fn why(&self) -> BTreeMap<u32, super::outcome::MissingRunner> {
        let node = kperf_network::machine::hostname();
        (0..)
            .zip(&self.runners)
            .map(|(index, runner)| {
                let status = runner
                    .ended
                    .map_or_else(String::new, |status| status.to_string());
                let words = last_words(&runner.log);
                let why = if words.is_empty() {
                    status
                } else {
                    format!("{status}: {words}")
                };
                let name = format!("{}-{index}", self.plan.name);
                let node = node.clone();
                (index, super::outcome::MissingRunner { name, node, why })
            })
            .collect()
    }
}

impl Drop for Locally {
    fn drop(&mut self) {
        for runner in &mut self.runners {
            if runner.ended.is_none() {
                runner.child.kill().ok();
                runner.child.wait().ok();
            }
        }
    }
}

fn last_words(log: &Path) -> String {
    let bytes = std::fs::read(log).unwrap_or_default();
    let end = bytes
        .get(bytes.len().saturating_sub(LAST_WORDS_BYTES)..)
        .unwrap_or_default();
    let text = String::from_utf8_lossy(end);
    text.lines()
        .rev()
        .find(|line| !line.trim().is_empty())
        .unwrap_or_default()
        .to_owned()
}
