//! The namespace and the set-up that the host provides to a benchmark and its loads.

use kperf_cluster::session::bulk::{BulkOptions, BulkOutcome};
use kperf_input::profile::{Profile, RunScope};
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::Severity;
use kperf_results::names::code;
use kperf_run::{
    Opening, Run,
    output::live_progress::{LiveView, StepProgress},
    setup::SetupListener,
};
use kperf_runtime::{Failure, failure};

use super::{
    cluster_operations::bulk_operation,
    host_state::{Host, interrupted},
};

/// The label of the run context that names the namespace of `--namespace`.
pub(super) const NAMESPACE_LABEL: &str = "kperf-host.io/namespace";
/// The label of the run context with the value of `$namespace`.
pub(super) const RUN_NAMESPACE_LABEL: &str = "kperf-host.io/run-namespace";

impl Host {
    /// Applies the user's set-up before the plugin starts, or only validates a deferred set-up.
    pub(super) fn start_setup(&self, run: &Run, live: &LiveView) -> Result<(), ExitError> {
        let runtime = run.runtime()?;
        for (entry, manifest) in self.setup.manifests() {
            self.settings.add_file(&format!(
                "{} {} {manifest}",
                entry.count,
                entry.payload_bytes.unwrap_or(0)
            ));
        }
        if self.benchmark.is_dry_run() {
            // A dry run may target the simulator, which lacks kinds of the real cluster.
            if let Err(error) = runtime.block_on(self.setup.check_kinds(&self.session)) {
                self.recorder
                    .add_finding(Severity::Warning, code::DRY_RUN, error.to_string());
            }
            return Ok(());
        }
        if self.is_setup_deferred() {
            return run.target.without_scripted_responses(|| {
                runtime.block_on(self.setup.preflight(&self.session))
            });
        }
        let reporter = SetupReporter {
            host: self,
            progress: Some(live.step_progress()),
        };
        run.apply_setup(reporter, live)?;
        if self.is_setup_protected() {
            self.session
                .gate()
                .require_grants_in_namespaces(self.setup.namespace());
        }
        Ok(())
    }

    /// An untrusted plugin must not run first, because it could place pods in the set-up's namespaces.
    pub(super) fn is_setup_deferred(&self) -> bool {
        self.setup.options().deferred && self.benchmark.plugin.is_trusted()
    }

    /// In a namespace that it owns, an untrusted plugin could use the set-up's secrets and service accounts.
    fn is_setup_protected(&self) -> bool {
        let declarations = &self.benchmark.plugin.manifest().declarations;
        declarations.common_keys.is_some()
            && !self.benchmark.plugin.is_trusted()
            && self.setup.manifests().next().is_some()
    }

    pub(super) async fn apply_deferred_setup(&self) -> Result<(), Failure> {
        if self.benchmark.is_dry_run() || !self.is_setup_deferred() {
            return Ok(());
        }
        self.unless_stopped(self.check_declared_changes()).await?;
        self.check_can_modify()?;
        let reporter = SetupReporter {
            host: self,
            progress: None,
        };
        let apply = || async {
            self.setup
                .apply(&self.session, self.targets_simulator, &reporter)
                .await?;
            self.open_period(Opening::AfterPreparation).await;
            Ok::<_, ExitError>(())
        };
        match self.deferred_setup.get_or_try_init(apply).await {
            Ok(()) => Ok(()),
            Err(error) if error.exit == Exit::Interrupted => Err(interrupted()),
            Err(error) => {
                let message = error.to_string();
                *self.setup_error.lock() = Some(error);
                Err(failure("setup", message))
            }
        }
    }

    /// Returns whether the host provides this namespace, and the plugin does not own it.
    pub(super) fn is_provided_namespace(&self, name: &str) -> bool {
        self.setup.namespace() == Some(name)
            && (self.setup.existing_namespace().is_some() || self.is_setup_protected())
    }

    pub(super) fn check_can_create_namespace(&self, name: &str) -> Result<(), Failure> {
        match self.setup.existing_namespace() {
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
            namespace: self.setup.namespace().map(str::to_owned).or_else(owned),
        }
    }

    /// Creates a namespace for a load that needs one, if the run has none.
    pub(super) async fn provide_namespace(&self, profile: &Profile) -> Result<(), Failure> {
        if profile.scope.namespace.is_some() || !profile.needs_namespace() {
            return Ok(());
        }
        let name = profile.scope.default_namespace();
        self.count_request(self.session.create_namespace(&name, &[]).await)
    }
}

struct SetupReporter<'a> {
    host: &'a Host,
    /// `None` while the plugin's progress is displayed.
    progress: Option<StepProgress>,
}

impl SetupListener for SetupReporter<'_> {
    fn on_progress(&self, status: &str, done: u64, total: u64) {
        match &self.progress {
            Some(progress) => progress.on_progress(status, done, total),
            None => self.host.progress.set_step(status, done, total),
        }
    }

    fn on_existing_object(&self, message: String) {
        self.host
            .recorder
            .add_finding(Severity::Info, code::EXISTING_OBJECT, message);
    }

    fn on_created(&self, options: &BulkOptions, outcome: &BulkOutcome) {
        if self.host.setup.options().deferred {
            let phase = bulk_operation::to_phase(options, outcome);
            self.host.recorder.add_phase(phase.into_setup());
        }
    }
}
