//! The programs that a set-up starts. Each runs from its entry until the end of the cleanup, so that it can remove its finalizers.

pub mod checks;
mod credentials;
mod log_directory;
mod log_tail;
mod readiness;
mod supervisor;
mod webhooks;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    process::Command,
    sync::{Arc, OnceLock},
};

use anyhow::{Context as _, anyhow};
use http::Uri;
use kperf_cluster::Session;
use kperf_input::common_keys::{ProgramSpec, port_references};
use kperf_launcher::{Port, StateDirectory, write_private};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_variables::Variables;
use serde_json::{Map, Value};

use self::{log_directory::Logs, supervisor::Supervisor, webhooks::ServingCertificate};
pub(super) use self::{supervisor::Failure, webhooks::count_redirects};
use super::SetupListener;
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

/// A started program, as a component that the run observes.
#[derive(Clone, Debug)]
pub struct StartedProcess {
    pub name: String,
    /// Is set when the set-up starts the program.
    pub pid: Arc<OnceLock<u32>>,
    pub metrics: Option<Uri>,
    pub pprof: Option<Uri>,
    pub profiles: Vec<String>,
}

struct Program {
    written: ProgramSpec,
    /// With the ports, the namespace and the ID of the run.
    resolved: ProgramSpec,
    process: StartedProcess,
    certificate: ServingCertificate,
}

/// The programs of one run.
pub struct Programs {
    programs: Vec<Program>,
    allowed: Vec<String>,
    target: RunTarget,
    supervisor: Arc<Supervisor>,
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
        let programs = job.setup.programs().map(|spec| Program::new(spec, resolve));
        let supervisor = Arc::new(Supervisor::new(job.stops()));
        let supervised = Arc::clone(&supervisor);
        let hooks = &job.invocation.exit_hooks;
        Ok(Self {
            programs: programs.collect::<Result<_, _>>()?,
            allowed: job.allowed_programs.clone(),
            target: target.clone(),
            supervisor,
            _exit_hook: hooks.register(ExitStep::StopPrograms, move || supervised.kill_all()),
            logs: Logs::new(job, target),
            _ports: ports,
        })
    }

    pub fn processes(&self) -> impl Iterator<Item = &StartedProcess> {
        self.programs.iter().map(|program| &program.process)
    }

    /// Points the webhooks of a manifest at the program that serves them, if there is one.
    pub(super) fn redirect_webhooks(&self, manifest: &mut Value) {
        for program in &self.programs {
            if let Some(url) = program.resolved.webhook_url() {
                program.certificate.redirect(manifest, &url);
            }
        }
    }

    /// Starts a program, and waits until it is ready.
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
        self.spawn(program, &path, &kubeconfig, &log)
            .map_err(|error| anyhow!("{}: {error:#}", spec.location))
            .or_exit(Exit::Failure)?;
        let Some(reason) = readiness::wait(spec, &log, session, listener).await? else {
            return Ok(());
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
        let spec = &program.resolved;
        let ports = checks::claim_ports(&program.written)?;
        let directory = StateDirectory::create()?;
        let kubeconfig_path = directory.path().join("kubeconfig");
        write_private(&kubeconfig_path, kubeconfig)?;
        program.certificate.write(directory.path())?;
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
            .spawn(&program.written, &mut command, log, directory, ports)?;
        program.process.pid.get_or_init(|| pid);
        Ok(())
    }

    /// Returns the first program that has exited or has not become ready. A later exit no longer fails the run.
    pub(super) fn end_supervision(&self) -> Option<&Failure> {
        self.supervisor.end()
    }

    fn has_started(&self) -> bool {
        self.processes().any(|process| process.pid.get().is_some())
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
    fn new(written: &ProgramSpec, resolve: impl Fn(&str) -> String) -> anyhow::Result<Self> {
        let resolved = written.clone().map_texts(resolve);
        let pprof = resolved.pprof.as_ref();
        let process = StartedProcess {
            name: written.name.clone(),
            pid: Arc::default(),
            metrics: resolved.metrics.as_deref().map(str::parse).transpose()?,
            pprof: pprof.map(|pprof| pprof.url.parse()).transpose()?,
            profiles: pprof.map_or_else(Vec::new, |pprof| pprof.profiles.clone()),
        };
        Ok(Self {
            written: written.clone(),
            resolved,
            process,
            certificate: ServingCertificate::issue()?,
        })
    }
}
