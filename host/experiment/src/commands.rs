//! Runs the `before` and `after` commands of a run.

use std::{
    ffi::OsString,
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf, absolute},
    time::Duration,
};

use anyhow::{Context as _, anyhow, ensure};
use kperf_cluster::{Environment, TargetSource, kube_config, to_kubeconfig};
use kperf_input::common_keys::experiment::CommandSpec;
use kperf_plan::RunRequest;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    programs,
    watchdog::{TemporaryKubeconfig, Watchdog},
};
use kperf_run::{Invocation, output::live_progress::LiveView, signals, target::TargetChoice};
use serde_json::json;

use super::{journal::PlannedRun, provenance::Redactor, readiness::context_of, variants::Variant};

/// The prefix keeps a file from setting variables such as `PATH` and `LD_PRELOAD`.
pub(super) const VARIABLE_PREFIX: &str = "KPERF_VAR_";
/// The limits of the output that is printed for a failed command.
const MAX_TAIL_LINES: usize = 10;
const MAX_TAIL_BYTES: u64 = 8192;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Before,
    After,
}

impl Stage {
    pub(super) fn key(self) -> &'static str {
        match self {
            Self::Before => "before",
            Self::After => "after",
        }
    }

    pub(super) fn commands(self, variant: &Variant) -> &[CommandSpec] {
        match self {
            Self::Before => &variant.before,
            Self::After => &variant.after,
        }
    }
}

/// Returns the path of a program that is not searched in `PATH`.
pub(super) fn local_path(command: &CommandSpec) -> Option<PathBuf> {
    let program = command.program();
    program
        .contains('/')
        .then(|| command.directory.join(program))
}

pub(super) fn exists(command: &CommandSpec) -> bool {
    local_path(command).map_or_else(
        || programs::is_installed(command.program()),
        |path| path.is_file(),
    )
}

/// Returns the environment variable in which commands receive a variable or a varied name.
pub(super) fn environment_name(name: &str) -> String {
    VARIABLE_PREFIX.to_owned() + &name.replace(|c: char| !c.is_ascii_alphanumeric(), "_")
}

pub(super) struct Commands {
    invocation: Invocation,
    environment: Vec<(String, OsString)>,
    /// Receives the output, which may contain secrets. Unlike a pipe, a file lets a server outlive its command.
    log: PathBuf,
    timeout: Duration,
    _kubeconfig: Option<TemporaryKubeconfig>,
}

impl Commands {
    pub(super) fn new(
        request: &RunRequest,
        variant: &Variant,
        run: &PlannedRun,
        directory: &Path,
        timeout: Duration,
    ) -> anyhow::Result<Self> {
        let (text, mut paths) = kubeconfig_sources(request)?;
        let kubeconfig = text.as_deref().map(TemporaryKubeconfig::new).transpose()?;
        if let Some(kubeconfig) = &kubeconfig {
            paths.insert(0, kubeconfig.path().to_owned());
        }
        let paths: Vec<_> = paths.iter().map(absolute).collect::<Result<_, _>>()?;
        let report = directory.join(&run.report);
        let mut environment = Vec::new();
        let mut set = |name: &str, value: OsString| environment.push((name.to_owned(), value));
        set("KUBECONFIG", std::env::join_paths(paths)?);
        set("KPERF_REPETITION", run.repetition.to_string().into());
        set("KPERF_RESULTS_DIR", absolute(directory)?.into());
        set("KPERF_REPORT", absolute(&report)?.into());
        for (name, value) in &variant.values {
            let text = kperf_variables::to_text(value.clone());
            set(&environment_name(name), text.into());
        }
        Ok(Self {
            invocation: request.invocation.clone(),
            environment,
            log: report.with_extension("log"),
            timeout,
            _kubeconfig: kubeconfig,
        })
    }

    /// A failure skips the remaining commands of `before`, but not those of `after`.
    /// The output of a failed command is printed, but is no part of the error, which the journal and the table store.
    pub(super) fn run(
        &self,
        stage: Stage,
        variant: &Variant,
        variable_facts: &[(String, String)],
        redactor: &Redactor,
        live: &LiveView,
    ) -> anyhow::Result<()> {
        let runtime = BlockingRuntime::new()?;
        let mut results = stage.commands(variant).iter().map(|command| {
            let (key, program, log) = (stage.key(), command.program(), self.log.display());
            let start = self.log.metadata().map_or(0, |log| log.len());
            let result = runtime.block_on(self.execute(stage, command));
            if result.is_err()
                && let Ok(tail) = self.output_tail(start)
                && !tail.is_empty()
            {
                let tail = redactor.output(&tail, command, &variant.values, variable_facts);
                live.print_message(&format!(
                    "the output of the `{key}` command {program} ends with:\n{tail}"
                ));
            }
            result.map_err(|error| {
                anyhow!("the `{key}` command {program} {error:#}; its output is in {log}")
            })
        });
        // The iterator runs the commands lazily, and `collect` stops at the first failure.
        let result = results.by_ref().collect();
        if stage == Stage::After {
            results.for_each(drop);
        }
        result
    }

    /// Returns the last lines of the log after the offset `start`.
    fn output_tail(&self, start: u64) -> io::Result<String> {
        let mut log = File::open(&self.log)?;
        let offset = start.max(log.metadata()?.len().saturating_sub(MAX_TAIL_BYTES));
        log.seek(SeekFrom::Start(offset))?;
        let mut bytes = Vec::new();
        log.take(MAX_TAIL_BYTES).read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        // A partial line may have lost the name by which a secret is recognised.
        let partial_lines = usize::from(offset > start);
        let lines = text.split(['\n', '\r']).skip(partial_lines);
        let mut lines: Vec<&str> = lines.filter(|line| !line.trim().is_empty()).collect();
        Ok(lines
            .split_off(lines.len().saturating_sub(MAX_TAIL_LINES))
            .join("\n"))
    }

    async fn execute(&self, stage: Stage, command: &CommandSpec) -> anyhow::Result<()> {
        let stop = signals::new_stop(&self.invocation);
        let spawn = || {
            let log = File::options()
                .create(true)
                .append(true)
                .mode(0o600)
                .open(&self.log)?;
            let program =
                local_path(command).map_or_else(|| Ok(command.program().into()), absolute)?;
            // Ctrl-C must not reach a server that the cleanup still needs.
            programs::detached_command(program, &log)?
                .args(command.words.iter().skip(1))
                .current_dir(&command.directory)
                .envs(self.environment.iter().cloned())
                .spawn()
        };
        // A command that survived a SIGKILL of this process would change the target during the resumed runs.
        let watchdog = Watchdog::start().ok();
        let mut child = spawn().context("cannot start")?;
        if let Some((watchdog, group)) = watchdog.as_ref().zip(programs::group_of(&child)) {
            watchdog.watch(group).ok();
        }
        let error = tokio::select! {
            biased;
            status = child.wait() => {
                let status = status?;
                ensure!(status.success(), "failed ({status})");
                return Ok(());
            }
            // `after` restores the target, so only an abort interrupts it.
            () = stop.stopped(), if stage == Stage::Before => anyhow!("was interrupted"),
            () = stop.aborted() => anyhow!("was interrupted"),
            () = tokio::time::sleep(self.timeout) => anyhow!("did not end within {:?} (`commandTimeout`)", self.timeout),
        };
        programs::terminate_child(&mut child).await;
        Err(error)
    }
}

/// Returns the kubeconfig with which kubectl and Helm use the run's target instead of the current context: the text of a first
/// file, and the user's own files. Those are used where possible, so that a command can add a cluster to them.
fn kubeconfig_sources(request: &RunRequest) -> anyhow::Result<(Option<String>, Vec<PathBuf>)> {
    let source = match &request.target.choice {
        Ok(TargetChoice::Cluster(cluster)) => &cluster.source,
        // A disposable target exists only during the run, so commands get no cluster.
        Ok(TargetChoice::Sim(_) | TargetChoice::ControlPlane(_)) => {
            return Ok((Some(String::new()), Vec::new()));
        }
        Err(_) => return Ok((None, Vec::new())),
    };
    let TargetSource::Kubeconfig { path, context } = source else {
        return Ok((Some(to_kubeconfig(&kube_config(source)?)?), Vec::new()));
    };
    let environment = Environment::from_process();
    let mut own = path
        .clone()
        .map_or_else(|| environment.kubeconfig_files(), |path| vec![path]);
    if own.is_empty() {
        own.extend(environment.home_kubeconfig());
    }
    let current = context_of(&TargetSource::Kubeconfig {
        path: path.clone(),
        context: None,
    });
    if context.is_none() || *context == current {
        return Ok((None, own));
    }
    // The first file that sets the current context wins.
    let first = json!({"apiVersion": "v1", "kind": "Config", "current-context": context});
    Ok((Some(first.to_string()), own))
}
