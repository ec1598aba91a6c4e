//! A job: the settings of a run, parsed, validated and loaded before the first request.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_cluster::{
    access::{authorization_gate::Access, cleanup_scope::CleanupScope, load_objects::Containers},
    observe::ComponentSpec,
};
use kperf_engine::{StopSignal, config::EngineConfig};
use kperf_input::settings::Settings;
use kperf_monitoring::server_metrics::{
    ServerMetrics, prometheus::PrometheusSource, request_labels::SeriesClasses,
};
use kperf_process::exit_code::ExitError;
use kperf_results::threshold::{FailureLimit, ThresholdSpec};

use super::{
    InputWarnings, Invocation,
    cleanup::CleanupOptions,
    consent::Consent,
    local_components, run_id,
    setup::Setup,
    target::{self, RunTarget, TargetChoice},
};
use crate::output::run_exporters::ExportTarget;

/// How far a run goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// `validate`: contacts no cluster.
    Validate,
    /// `--dry-run`: only reads from the cluster.
    Preview,
    Execute,
}

/// The settings that all kinds of run have in common.
pub struct Job {
    pub invocation: Invocation,
    /// `None` selects the ID of the set-up, or else a new ID.
    pub id: Option<String>,
    /// When the server's clock reaches the time in the ID. The preview runs in the meantime.
    pub earliest_start: Option<Instant>,
    pub description: String,
    pub labels: Vec<(String, String)>,
    /// The file's variables, as entries of the report's `environment`.
    pub variable_facts: Vec<(String, String)>,
    pub settings: Settings,
    /// Have been printed already.
    pub input_warnings: InputWarnings,
    pub target: TargetChoice,
    /// Whether `target` is a simulator that stands in for a local control plane, in a dry run.
    pub previews_control_plane: bool,
    /// The API requests that plugins may make.
    pub access: Access,
    /// Below 2^53. `None` selects a random seed.
    pub seed: Option<u64>,
    pub load: EngineConfig,
    /// The run's namespace, and the objects to create first.
    pub setup: Setup,
    /// The values of `--allow`, which must name each program of the set-up.
    pub allowed_programs: Vec<String>,
    /// The namespaces and CRDs of a set-up that another process has applied.
    pub containers: Containers,
    pub cleanup: CleanupOptions,
    /// Whether the objects that loads create outside the run's own namespaces are deleted too.
    pub deletes_load_objects: bool,
    pub server: ServerMetrics,
    /// Names may contain `$namespace` and `$run` until the run starts.
    pub observe: Vec<ComponentSpec>,
    /// Prometheus queries about the run.
    pub prometheus: Option<PrometheusSource>,
    /// Time limit of the load or the benchmark, if any.
    pub timeout: Option<Duration>,
    /// A failed threshold changes the exit code.
    pub thresholds: Vec<ThresholdSpec>,
    pub failure_limit: FailureLimit,
    pub outputs: Vec<ExportTarget>,
    /// Receives the logs of local programs. Without it, they are [kept](super::logs::keep) only after a failure.
    pub log_directory: Option<PathBuf>,
    /// Always true for a run with an output on stdout.
    pub summary_on_stderr: bool,
    /// Whether the caller gets the report, instead of the summary and the outputs.
    pub returns_report: bool,
    /// Results that the run measures without evaluating them.
    pub measured: Vec<ThresholdSpec>,
    /// Gets the outcome, instead of the summary.
    pub supervisor: Option<Arc<dyn Supervisor>>,
    /// Ends the measurement early. Signals and thresholds trigger it.
    pub stop: StopSignal,
    /// Terminates the runners of a group. Unlike `stop`, a threshold does not trigger it, because runners that accept
    /// commands stop by themselves.
    pub runner_stop: StopSignal,
    /// Receives the classes of the requests that the run sends.
    pub classes: Arc<SeriesClasses>,
}

/// Follows a run that is a part of an experiment.
pub trait Supervisor: Send + Sync {
    /// Called before the run creates its first object.
    fn on_run_id(&self, id: &str) -> Result<(), ExitError>;

    /// Called before the run requests an object outside the previous [scope](kperf_cluster::access::cleanup_scope).
    fn on_cleanup_scope(&self, scope: &CleanupScope);

    /// Called when the user has consented on the terminal.
    fn on_consent(&self);

    fn on_finish(&self, outcome: RunOutcome);
}

pub struct RunOutcome {
    pub run_id: String,
    pub message: String,
    /// Whether a signal ended the run.
    pub is_interrupted: bool,
    pub has_leftovers: bool,
    /// Whether all outputs were written, except perhaps those to URLs.
    pub is_saved: bool,
    /// Whether all outputs were written.
    pub is_exported: bool,
}

impl Job {
    /// Creates a job without outputs, thresholds, server metrics or Prometheus queries.
    #[must_use]
    pub fn new(
        invocation: Invocation,
        target: TargetChoice,
        access: Access,
        load: EngineConfig,
        seed: Option<u64>,
    ) -> Self {
        Self {
            invocation,
            id: None,
            earliest_start: None,
            description: String::new(),
            labels: Vec::new(),
            variable_facts: Vec::new(),
            settings: Settings::default(),
            input_warnings: InputWarnings::default(),
            target,
            previews_control_plane: false,
            access,
            seed,
            load,
            setup: Setup::default(),
            allowed_programs: Vec::new(),
            containers: Containers::default(),
            cleanup: CleanupOptions::default(),
            deletes_load_objects: false,
            server: ServerMetrics::Off,
            observe: Vec::new(),
            prometheus: None,
            timeout: None,
            thresholds: Vec::new(),
            failure_limit: FailureLimit::Off,
            outputs: Vec::new(),
            log_directory: None,
            summary_on_stderr: false,
            returns_report: false,
            measured: Vec::new(),
            supervisor: None,
            stop: StopSignal::new(),
            runner_stop: StopSignal::new(),
            classes: Arc::default(),
        }
    }

    /// Resolves the target. Each call starts a new simulator.
    pub fn resolve_target(&self) -> Result<RunTarget, ExitError> {
        target::resolve(&self.target, &self.invocation)
    }

    /// Makes the run measure the results that such thresholds would need.
    pub fn measure(&mut self, specs: &[ThresholdSpec]) {
        self.server = self.server.for_thresholds(specs);
        local_components::select_metrics(&mut self.observe, specs);
        self.measured = specs.to_vec();
    }

    /// The signals that end all work of the run, for a failure that voids it.
    pub(super) fn stops(&self) -> [StopSignal; 2] {
        [self.stop.clone(), self.runner_stop.clone()]
    }

    pub fn thresholds_and_measured(&self) -> Vec<ThresholdSpec> {
        [&self.thresholds[..], &self.measured].concat()
    }

    pub fn announce_run_id(&self, id: &str) -> Result<(), ExitError> {
        self.supervisor
            .iter()
            .try_for_each(|supervisor| supervisor.on_run_id(id))
    }

    pub(super) fn set_consent(&mut self, consent: Consent) {
        self.target.set_consent(consent);
        if let (Consent::Given, Some(supervisor)) = (consent, &self.supervisor) {
            supervisor.on_consent();
        }
    }

    /// Gives a run that may create objects its final ID, and returns the ID.
    pub fn assign_run_id(&mut self, target: &RunTarget) -> Result<String, ExitError> {
        let (id, earliest_start) = run_id::reserve(target);
        self.earliest_start = Some(earliest_start);
        self.announce_run_id(&id)?;
        self.setup.set_run_id(&id)?;
        if self.access.policy.run_namespace.is_some() {
            self.access.policy.run_namespace = self.setup.namespace().map(str::to_owned);
        }
        Ok(id)
    }
}
