//! The namespace and the set-up that the host provides to a benchmark and its loads.
//!
//! The set-up is the objects under the key `setup`. The host creates them before the plugin starts. A *deferred* set-up
//! is created only while the plugin runs. A *protected* set-up is in namespaces where the plugin needs grants.

use std::{sync::Arc, time::Duration};

use kperf_cluster::{
    Session,
    run_preview::Inspector,
    session::bulk::{BulkOptions, BulkOutcome},
};
use kperf_input::profile::{Profile, RunScope};
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::Severity;
use kperf_results::names::code;
use kperf_run::{
    Opening, Run,
    job::Mode,
    output::live_progress::{LiveView, StepProgress},
    setup::{Programs, Setup, SetupListener},
};
use kperf_runtime::{Failure, failure};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::{
    Benchmark,
    call_failure::{interrupted, unless_stopped},
    change_guard::ChangeGuard,
    cluster_operations::bulk_operation,
    grant_preflight,
    measured_work::WorkTracker,
    progress::ProgressDisplay,
    result_recorder::Recorder,
    settings::Settings,
    shared::Shared,
};

/// The label of the run context that names the namespace of `--namespace`.
pub(super) const NAMESPACE_LABEL: &str = "kperf-host.io/namespace";
/// The label of the run context with the value of `$namespace`.
pub(super) const RUN_NAMESPACE_LABEL: &str = "kperf-host.io/run-namespace";

const INSPECTION_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct RunSetup {
    benchmark: Arc<Benchmark>,
    session: Arc<Session>,
    recorder: Arc<Recorder>,
    progress: Arc<ProgressDisplay>,
    guard: Arc<ChangeGuard>,
    work: Arc<WorkTracker>,
    settings: Arc<Settings>,
    targets_simulator: bool,
    definition: Setup,
    programs: Arc<Programs>,
    /// Set once a deferred set-up has been applied.
    deferred: OnceCell<()>,
    error: Mutex<Option<ExitError>>,
}

impl RunSetup {
    pub(super) fn new(run: &Run, shared: &Shared) -> Self {
        Self {
            benchmark: Arc::clone(&shared.benchmark),
            session: Arc::clone(&shared.session),
            recorder: Arc::clone(&shared.recorder),
            progress: Arc::clone(&shared.progress),
            guard: Arc::clone(&shared.guard),
            work: Arc::clone(&shared.work),
            settings: Arc::clone(&shared.settings),
            targets_simulator: run.has_own_simulator(),
            definition: run.job.setup.clone(),
            programs: Arc::clone(&run.programs),
            deferred: OnceCell::new(),
            error: Mutex::default(),
        }
    }

    pub(super) fn definition(&self) -> &Setup {
        &self.definition
    }

    /// Returns the error of a deferred set-up. It ends the run, like a set-up error of a load profile.
    pub(super) fn take_error(&self) -> Option<ExitError> {
        self.error.lock().take()
    }

    /// Applies the user's set-up before the plugin starts, or only validates a deferred set-up.
    pub(super) fn start(&self, run: &Run, live: &LiveView) -> Result<(), ExitError> {
        let runtime = run.runtime()?;
        for (entry, manifest) in self.definition.manifests() {
            self.settings.add_file(&format!(
                "{} {} {manifest}",
                entry.count,
                entry.payload_bytes.unwrap_or(0)
            ));
        }
        if self.benchmark.is_dry_run() {
            // A dry run may target the simulator, which lacks kinds of the real cluster.
            let is_stand_in =
                run.job.previews_control_plane || self.benchmark.mode == Mode::Validate;
            let checked = self.definition.check_kinds(&self.session, is_stand_in);
            if let Err(error) = runtime.block_on(checked) {
                self.recorder
                    .add_finding(Severity::Warning, code::DRY_RUN, error.to_string());
            }
            return Ok(());
        }
        if self.is_deferred() {
            return run.target.without_scripted_responses(|| {
                runtime.block_on(self.definition.preflight(&self.session))
            });
        }
        let reporter = SetupReporter {
            setup: self,
            progress: Some(live.step_progress()),
        };
        run.apply_setup(reporter, live)?;
        if self.is_protected() {
            self.session
                .gate()
                .require_grants_in_namespaces(self.definition.namespace());
        }
        Ok(())
    }

    /// An untrusted plugin must not run first, because it could place pods in the set-up's namespaces.
    pub(super) fn is_deferred(&self) -> bool {
        self.definition.options().deferred && self.benchmark.plugin.is_trusted()
    }

    /// In a namespace that it owns, an untrusted plugin could use the set-up's secrets and service accounts.
    fn is_protected(&self) -> bool {
        let declarations = &self.benchmark.plugin.manifest().declarations;
        declarations.common_keys.is_some()
            && !self.benchmark.plugin.is_trusted()
            && self.definition.manifests().next().is_some()
    }

    pub(super) async fn apply_deferred(&self) -> Result<(), Failure> {
        if self.benchmark.is_dry_run() || !self.is_deferred() {
            return Ok(());
        }
        unless_stopped(self.session.stop(), self.check_declared_changes()).await?;
        self.guard.check_can_modify()?;
        let reporter = SetupReporter {
            setup: self,
            progress: None,
        };
        let apply = || async {
            self.definition
                .apply(
                    &self.session,
                    self.targets_simulator,
                    &self.programs,
                    &reporter,
                )
                .await?;
            self.work.open_period(Opening::AfterPreparation).await;
            Ok::<_, ExitError>(())
        };
        match self.deferred.get_or_try_init(apply).await {
            Ok(()) => Ok(()),
            Err(error) if error.exit == Exit::Interrupted => Err(interrupted()),
            Err(error) => {
                let message = error.to_string();
                *self.error.lock() = Some(error);
                Err(failure("setup", message))
            }
        }
    }

    /// Rejects the run if the changes that the plugin has declared need grants that it does not have.
    async fn check_declared_changes(&self) -> Result<(), Failure> {
        if self.targets_simulator {
            return Ok(());
        }
        let (intents, policy) = (
            self.guard.take_declarations().intents,
            self.session.gate().access().policy,
        );
        let mut inspector = Inspector::new(self.session.cluster().clone(), INSPECTION_TIMEOUT);
        let (problem, _) =
            grant_preflight::find_missing(&mut inspector, &intents, policy, &self.definition).await;
        problem.map_or(Ok(()), |problem| Err(failure("invalid-config", problem)))
    }

    /// Returns whether the host provides this namespace, and the plugin does not own it.
    pub(super) fn is_provided_namespace(&self, name: &str) -> bool {
        self.definition.namespace() == Some(name)
            && (self.definition.existing_namespace().is_some() || self.is_protected())
    }

    pub(super) fn check_can_create_namespace(&self, name: &str) -> Result<(), Failure> {
        match self.definition.existing_namespace() {
            None => Ok(()),
            Some(existing) => Err(failure(
                "invalid-config",
                format!(
                    "cannot run in namespace {existing}: the benchmark needs its own namespace {name:?}; remove --namespace, or set the workload's namespace to {existing} if its file has such a key"
                ),
            )),
        }
    }

    /// The scope of a plugin's load: the user's namespace, or else a namespace that the benchmark has created.
    pub(super) fn load_scope(&self, profile: &Profile) -> RunScope {
        let owned = || {
            let namespace = self.session.first_owned_namespace();
            namespace.filter(|_| profile.uses_namespace())
        };
        RunScope {
            run: Some(self.session.run().to_string()),
            namespace: self
                .definition
                .namespace()
                .map(str::to_owned)
                .or_else(owned),
        }
    }

    /// Creates a namespace for a load that needs one, if the run has none.
    pub(super) async fn provide_namespace(&self, profile: &Profile) -> Result<(), Failure> {
        if profile.scope.namespace.is_some() || !profile.needs_namespace() {
            return Ok(());
        }
        let name = profile.scope.default_namespace();
        self.work
            .count_request(self.session.create_namespace(&name, &[]).await)
    }
}

struct SetupReporter<'a> {
    setup: &'a RunSetup,
    /// `None` while the plugin's progress is displayed.
    progress: Option<StepProgress>,
}

impl SetupListener for SetupReporter<'_> {
    fn on_progress(&self, status: &str, done: u64, total: u64) {
        match &self.progress {
            Some(progress) => progress.on_progress(status, done, total),
            None => self.setup.progress.set_step(status, done, total),
        }
    }

    fn on_existing_object(&self, message: String) {
        self.setup
            .recorder
            .add_finding(Severity::Info, code::EXISTING_OBJECT, message);
    }

    fn on_created(&self, options: &BulkOptions, outcome: &BulkOutcome) {
        if self.setup.definition.options().deferred {
            let phase = bulk_operation::to_phase(options, outcome);
            self.setup.recorder.add_phase(phase.into_setup());
        }
    }
}
