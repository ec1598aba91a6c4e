//! The programs that a set-up starts. Each runs from its entry until the end of the cleanup, so that it can remove its finalizers.

pub mod checks;
mod credentials;
mod log_directory;
mod log_tail;
mod queue_drain;
mod readiness;
mod restart;
mod start_times;
mod startup;
mod supervisor;
mod webhooks;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    process::Command,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use anyhow::{Context as _, anyhow};
use http::Uri;
use kperf_cluster::{
    Session,
    observe::{LocalProcess, PlannedRestart, ProcessKind},
};
use kperf_input::common_keys::{ProgramSpec, port_references};
use kperf_launcher::{Port, StateDirectory, write_private};
use kperf_monitoring::observe::ScrapeRegistry;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_variables::Variables;
use serde_json::{Map, Value};
use tokio::sync::watch;

pub(crate) use self::restart::PeriodState;
pub use self::restart::Restart;
use self::{
    log_directory::Logs,
    start_times::Elapsed,
    startup::{Startup, Status},
    supervisor::Supervisor,
    webhooks::ServingCertificate,
};
pub(super) use self::{supervisor::Failure, webhooks::count_redirects};
use super::{Setup, SetupListener, apply::at};
use crate::{
    exit_hooks::{ExitHook, ExitStep},
    job::Job,
    target::RunTarget,
};

/// Some clients prefer these to `KUBECONFIG`, and would then use the cluster in which this process runs.
const IN_CLUSTER_VARIABLES: [&str; 3] = [
    "KUBERNETES_SERVICE_HOST",
    "KUBERNETES_SERVICE_PORT",
    "KUBERNETES_MASTER",
];

/// `$kubeconfig` is the path in the program's `KUBECONFIG`, which is known only once the program starts.
const KUBECONFIG_VARIABLE: &str = "kubeconfig";

/// A program that has not queued any existing object by then ignores them. Its cache needs longer for more objects.
const CACHE_SYNC_TIMEOUT: Duration = Duration::from_secs(10);
const CACHE_SYNC_TIMEOUT_PER_OBJECT: Duration = Duration::from_millis(2);

/// A started program, as a component that the run observes.
#[derive(Clone, Debug)]
pub struct StartedProcess {
    pub name: String,
    pub local: LocalProcess,
    pub metrics: Option<Uri>,
    pub pprof: Option<Uri>,
    pub profiles: Vec<String>,
}

struct Program {
    written: ProgramSpec,
    /// With the ports, the namespace and the ID of the run.
    resolved: ProgramSpec,
    /// Whether the file has its own variable `kubeconfig`, which takes precedence.
    overrides_kubeconfig: bool,
    process: StartedProcess,
    certificate: ServingCertificate,
    existing_objects: u64,
    /// The time from the first start until the queues were drained.
    drained: OnceLock<Elapsed>,
    restart: Option<Restart>,
}

/// The programs of one run.
pub struct Programs {
    programs: Vec<Program>,
    allowed: Vec<String>,
    target: RunTarget,
    supervisor: Arc<Supervisor>,
    /// The measured period publishes its state here.
    pub(crate) period: watch::Sender<PeriodState>,
    /// The probes scrape the programs too, so they share their count with the observers.
    pub(crate) scrapes: ScrapeRegistry,
    _exit_hook: ExitHook,
    logs: Logs,
    _ports: BTreeMap<String, Port>,
}

impl Programs {
    /// Reserves the ports and issues the certificates, which earlier entries may need. Starts nothing.
    pub(crate) fn new(job: &Job, target: &RunTarget, run_id: &str) -> anyhow::Result<Self> {
        let inputs = job.setup.programs().flat_map(ProgramSpec::inputs);
        let mut ports = BTreeMap::new();
        for name in BTreeSet::from_iter(inputs.flat_map(|text| port_references::names(text))) {
            let port = Port::reserve().context("cannot reserve a port for `$port`")?;
            ports.insert(name.to_owned(), port);
        }
        let namespace = job.setup.namespace().unwrap_or_default();
        let variables = Variables::new(Map::new(), namespace, run_id);
        let resolve = |text: &str| {
            let text = port_references::substitute(text, |name| ports.get(name).map(Port::number));
            variables.substitute_declared_text(&text)
        };
        let supervisor = Arc::new(Supervisor::new(job.stops()));
        let period = watch::Sender::default();
        let scrapes = ScrapeRegistry::default();
        let mut programs = Vec::new();
        for spec in job.setup.programs() {
            let mut program = Program::new(spec, &job.setup, resolve)?;
            let (resolved, process) = (&program.resolved, &program.process.local);
            program.restart =
                Restart::new(resolved, process, &supervisor, &period, &scrapes, &job.stop);
            programs.push(program);
        }
        let supervised = Arc::clone(&supervisor);
        let hooks = &job.invocation.exit_hooks;
        Ok(Self {
            programs,
            allowed: job.allowed_programs.clone(),
            target: target.clone(),
            supervisor,
            period,
            scrapes,
            _exit_hook: hooks.register(ExitStep::StopPrograms, move || supervised.kill_all()),
            logs: Logs::new(job, target),
            _ports: ports,
        })
    }

    pub fn processes(&self) -> impl Iterator<Item = &StartedProcess> {
        self.programs.iter().map(|program| &program.process)
    }

    /// Only one program can have a restart.
    pub fn restart(&self) -> Option<&Restart> {
        self.programs
            .iter()
            .find_map(|program| program.restart.as_ref())
    }

    /// Points the webhooks of a manifest at the program that serves them, if there is one.
    pub(super) fn redirect_webhooks(&self, manifest: &mut Value) {
        for program in &self.programs {
            if let Some(url) = program.resolved.webhook_url() {
                program.certificate.redirect(manifest, &url);
            }
        }
    }

    /// Starts a program, and waits until it is ready and has reconciled the existing objects.
    pub(super) async fn start(
        &self,
        name: &str,
        session: &Session,
        listener: &dyn SetupListener,
    ) -> Result<(), ExitError> {
        let mut programs = self.programs.iter();
        let program = programs.find(|program| program.written.name == name);
        let program = program.with_context(|| format!("unknown program {name}"));
        let program = program.or_exit(Exit::Failure)?;
        let spec = &program.resolved;
        checks::check_allowed(spec, &self.allowed).or_exit(Exit::Usage)?;
        let path = checks::find(spec).or_exit(Exit::Usage)?;
        let kubeconfig = credentials::kubeconfig(spec, &self.target, session).await?;
        let log = self.logs.prepare(name).or_exit(Exit::Failure)?;
        let started = Instant::now();
        self.spawn(program, &path, &kubeconfig, &log)
            .map_err(|error| anyhow!("{}: {error:#}", spec.location))
            .or_exit(Exit::Failure)?;
        let times_queues = program.existing_objects > 0;
        let startup = Startup::new(spec, &self.scrapes, started, (&log, 0), times_queues);
        let startup = startup.or_exit(Exit::Failure)?;
        let Some(reason) = program.wait_for(startup, session, listener).await? else {
            let scheduled = program.restart.iter().try_for_each(Restart::schedule);
            return scheduled.or_exit(Exit::Failure);
        };
        self.supervisor.fail(name, &reason);
        Err(Exit::Failure.with_error(anyhow!("program {name} {reason}")))
    }

    fn spawn(
        &self,
        program: &Program,
        path: &Path,
        kubeconfig: &str,
        log: &Path,
    ) -> anyhow::Result<()> {
        let ports = checks::claim_ports(&program.written)?;
        let directory = StateDirectory::create()?;
        let kubeconfig_path = directory.path().join("kubeconfig");
        write_private(&kubeconfig_path, kubeconfig)?;
        program.certificate.write(directory.path())?;
        let mut spec = program.resolved.clone();
        if !program.overrides_kubeconfig {
            let value = Value::from(kubeconfig_path.to_string_lossy());
            let values = Map::from_iter([(KUBECONFIG_VARIABLE.to_owned(), value)]);
            let variables = Variables::declared(values);
            spec = spec.map_texts(|text| variables.substitute_declared_text(text));
        }
        let mut command = Command::new(path);
        command
            .args(&spec.arguments)
            .current_dir(&spec.directory)
            .envs(&spec.environment)
            .env("KUBECONFIG", kubeconfig_path)
            .env("TMPDIR", directory.path());
        for name in IN_CLUSTER_VARIABLES {
            command.env_remove(name);
        }
        let pid = self
            .supervisor
            .spawn(&program.written, command, log, directory, ports)?;
        *program.process.local.id.lock() = Some(pid);
        Ok(())
    }

    /// Returns the first program that has exited or has not become ready. A later exit no longer fails the run.
    pub(super) fn end_supervision(&self) -> Option<&Failure> {
        if let Some(restart) = self.restart() {
            restart.finish();
        }
        self.supervisor.end()
    }

    fn has_started(&self) -> bool {
        self.programs.iter().any(Program::has_started)
    }

    pub(crate) fn are_running(&self) -> bool {
        self.has_started() && !self.has_failed()
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.supervisor.has_failure()
    }

    /// Terminates the programs in reverse order, with their children.
    pub(crate) fn stop(&self) {
        self.supervisor.stop_all();
    }

    /// Keeps the logs, and prints their directory, if the run has failed.
    pub(crate) fn keep_logs(&self, exit: Exit) {
        if self.has_started() && !matches!(exit, Exit::Success | Exit::Interrupted) {
            self.logs.keep();
        }
    }
}

impl Program {
    fn new(
        written: &ProgramSpec,
        setup: &Setup,
        resolve: impl Fn(&str) -> String,
    ) -> anyhow::Result<Self> {
        let resolved = written.clone().map_texts(resolve);
        let pprof = resolved.pprof.as_ref();
        let mut local = LocalProcess::new(ProcessKind::Program, None);
        local.restart = written.restart_at.map(|_| PlannedRestart::default());
        let process = StartedProcess {
            name: written.name.clone(),
            local,
            metrics: resolved.metrics.as_deref().map(str::parse).transpose()?,
            pprof: pprof.map(|pprof| pprof.url.parse()).transpose()?,
            profiles: pprof.map_or_else(Vec::new, |pprof| pprof.profiles.clone()),
        };
        Ok(Self {
            written: written.clone(),
            resolved,
            overrides_kubeconfig: setup.variables.contains_key(KUBECONFIG_VARIABLE),
            process,
            certificate: ServingCertificate::issue()?,
            existing_objects: setup.existing_objects(written),
            drained: OnceLock::new(),
            restart: None,
        })
    }

    fn has_started(&self) -> bool {
        self.process.local.id.lock().is_some()
    }

    /// Follows the first start. Returns the reason if the program does not become ready.
    async fn wait_for(
        &self,
        mut startup: Startup<'_>,
        session: &Session,
        listener: &dyn SetupListener,
    ) -> Result<Option<String>, ExitError> {
        let sync_timeout = CACHE_SYNC_TIMEOUT
            + CACHE_SYNC_TIMEOUT_PER_OBJECT.mul_f64(self.existing_objects as f64);
        loop {
            let reason = match startup.poll().await {
                Status::Failed(reason) => return Ok(Some(reason)),
                Status::Done => break,
                Status::Draining
                    if startup.has_timed_out() || startup.has_idled_for(sync_timeout) =>
                {
                    break;
                }
                Status::Draining => "its work queues have yet to drain".to_owned(),
                Status::Starting(reason) => reason,
            };
            listener.on_progress(
                &format!("setup: starting {}: {reason}", self.written.name),
                0,
                0,
            );
            session
                .sleep(startup.poll_interval())
                .await
                .map_err(at("setup"))?;
        }
        if let Some(elapsed) = startup.time_to_drained() {
            self.drained.get_or_init(|| elapsed);
        }
        Ok(None)
    }
}
