//! The target `--control-plane`: a control plane that is started for one run, and discarded after it.

use std::{
    fmt,
    path::PathBuf,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

use kperf_cluster::{LoadedTarget, TargetSource};
use kperf_engine::{StopSignal, request::redaction::redact_output};
use kperf_input::common_keys::control_plane::ControlPlaneSpec;
use kperf_launcher::{AuditedUsers, Component, Config, ControlPlane, Programs};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::print_message,
};
use parking_lot::Mutex;

use super::{
    FinishedRun, Invocation,
    exit_hooks::{ExitHook, ExitStep},
    logs,
};

/// The user of a run. Like the users of a real cluster, it is subject to API Priority and Fairness.
pub const USER: &str = "kperf-host";

const FAILURE: &str = "the local control plane failed";

const CRASH_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The control plane that a run will get. All clones share it, until it is discarded.
#[derive(Clone, Default)]
pub struct ControlPlaneChoice {
    /// The value of the flag.
    pub directory: Option<PathBuf>,
    /// `None` until the run is resolved, and in a validation.
    pub programs: Option<Programs>,
    pub spec: ControlPlaneSpec,
    /// The controller whose requests the run reads from the audit log.
    pub audited: Option<AuditedUsers>,
    /// The base of relative paths in the flags of the components.
    pub working_directory: Option<PathBuf>,
    /// Without it, the logs are kept only after a failure.
    pub log_directory: Option<PathBuf>,
    /// Receives the run's kubeconfig, for local runners.
    pub kubeconfig_file: Option<PathBuf>,
    running: Arc<Mutex<Option<Running>>>,
}

struct Running {
    plane: Arc<ControlPlane>,
    _exit_hook: ExitHook,
}

impl fmt::Debug for ControlPlaneChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ControlPlaneChoice")
            .field("directory", &self.directory)
            .field("spec", &self.spec)
            .finish_non_exhaustive()
    }
}

impl ControlPlaneChoice {
    pub fn new(directory: Option<PathBuf>) -> Self {
        Self {
            directory,
            ..Self::default()
        }
    }

    /// Whether the component starts with the control plane. A validation assumes that every program is installed.
    pub fn has(&self, component: Component) -> bool {
        match (component, self.spec.components.get(&component)) {
            (Component::Etcd | Component::ApiServer, _) => true,
            (Component::Kwok, _) => self.spec.nodes > 0,
            (_, Some(settings)) => !settings.is_disabled,
            (_, None) => {
                (self.programs.as_ref()).is_none_or(|found| found.get(component).is_some())
            }
        }
    }

    pub fn components(&self) -> Vec<Component> {
        let mut components = Component::ALL.to_vec();
        components.retain(|component| self.has(*component));
        components
    }

    /// Names the components, for messages.
    pub(super) fn describe(&self) -> String {
        let names = Vec::from_iter(self.components().into_iter().map(Component::program));
        let directory = (self.programs.as_ref())
            .and_then(|programs| programs.get(Component::ApiServer)?.parent())
            .map(|directory| format!(" from {}", directory.display()));
        format!(
            "a new local control plane ({}{})",
            names.join(", "),
            directory.unwrap_or_default()
        )
    }

    /// Starts the control plane, unless it is running.
    pub(super) fn open(
        &self,
        invocation: &Invocation,
    ) -> Result<(LoadedTarget, Arc<ControlPlane>), ExitError> {
        let mut running = self.running.lock();
        let plane = match &*running {
            Some(running) => Arc::clone(&running.plane),
            None => Arc::clone(&running.insert(self.start(invocation)?).plane),
        };
        let loaded = self.load_credentials(&plane).or_exit(Exit::Target)?;
        Ok((loaded, plane))
    }

    fn start(&self, invocation: &Invocation) -> Result<Running, ExitError> {
        let programs = (self.programs.clone())
            .map_or_else(|| Programs::find(self.directory.as_deref()), Ok)
            .or_exit(Exit::Usage)?;
        let config = Config {
            components: self.components(),
            flags: (self.spec.components.iter())
                .map(|(component, settings)| (*component, settings.arguments()))
                .collect(),
            nodes: self.spec.nodes,
            audited: self.audited.clone(),
            working_directory: self.working_directory.clone(),
            log_directory: self.log_directory.clone(),
            ..Config::new(programs)
        };
        print_message(format_args!("target: {}", self.describe()));
        let is_cancelled = || invocation.shutdown.is_requested();
        let on_failure = |plane: &ControlPlane| {
            if !is_cancelled() {
                print_log_tails(plane);
                self.keep_logs(plane);
            }
        };
        let plane = match ControlPlane::start_or_inspect(config, &is_cancelled, on_failure) {
            Ok(plane) => Arc::new(plane),
            Err(error) if is_cancelled() => return Err(Exit::Interrupted.with_error(error)),
            Err(error) => {
                let error = error.context("cannot start the local control plane");
                return Err(Exit::Target.with_error(error));
            }
        };
        let stopped = Arc::clone(&plane);
        Ok(Running {
            plane,
            _exit_hook: (invocation.exit_hooks)
                .register(ExitStep::StopPrograms, move || stopped.stop()),
        })
    }

    fn load_credentials(&self, plane: &ControlPlane) -> anyhow::Result<LoadedTarget> {
        let connection = plane.cluster_admin(USER)?;
        if let Some(path) = &self.kubeconfig_file {
            connection.write_kubeconfig(path)?;
        }
        let source = TargetSource::from_kubeconfig_text(&connection.kubeconfig())?;
        Ok(LoadedTarget::load(&source)?)
    }

    /// Runs the stages of a run, and aborts them through `stops` as soon as a component exits. Then discards the
    /// control plane, so that the next run gets a new one.
    pub(super) fn supervise(
        &self,
        stops: &[StopSignal],
        stages: impl FnOnce() -> Result<FinishedRun, ExitError>,
    ) -> Result<FinishedRun, ExitError> {
        let result = thread::scope(|scope| {
            let (_in_progress, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(CRASH_POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let running = self.running.lock();
                    if running
                        .as_ref()
                        .is_some_and(|running| running.plane.ensure_running().is_err())
                    {
                        return stops.iter().for_each(StopSignal::abort);
                    }
                }
            });
            stages()
        });
        let running = self.running.lock().take();
        match running {
            Some(running) => self.discard(&running.plane, result),
            None => result,
        }
    }

    fn discard(
        &self,
        plane: &ControlPlane,
        mut result: Result<FinishedRun, ExitError>,
    ) -> Result<FinishedRun, ExitError> {
        if let Err(crash) = plane.ensure_running() {
            print_log_tails(plane);
            // The run's own error is only a consequence. A report already names the component.
            result = result.map_err(|_| Exit::Target.with_error(crash.context(FAILURE)));
        }
        let exit = result
            .as_ref()
            .map_or_else(|error| error.exit, |finished| finished.exit);
        if !matches!(exit, Exit::Success | Exit::Usage | Exit::Interrupted) {
            self.keep_logs(plane);
        }
        plane.stop();
        result
    }

    fn keep_logs(&self, plane: &ControlPlane) {
        print_message(match &self.log_directory {
            Some(directory) => format!("the logs are in {}", directory.display()),
            None => logs::keep(plane.log_directory()),
        });
    }
}

/// Names a component that has exited, for the result of the run.
pub(super) fn describe_crash(plane: &ControlPlane) -> Option<String> {
    let crash = plane.ensure_running().err()?;
    Some(format!("{FAILURE}: {crash}"))
}

/// A log may quote the value of a flag, so it is never a part of an error, which a journal would store.
fn print_log_tails(plane: &ControlPlane) {
    print_message(redact_output(&plane.log_tails()));
}
