//! The namespace and the set-up that the host provides to a benchmark and its loads.

use kperf_runtime::{Failure, failure};

use super::host_state::{Host, to_plugin_failure};
use crate::{
    input::profile::{Profile, RunScope},
    output::live_progress::LiveView,
    process::{blocking_runtime::BlockingRuntime, exit_code::ExitError},
    run::{self, Run},
};

/// The label of the run context that names the namespace of `--namespace`.
pub(super) const NAMESPACE_LABEL: &str = "kperf-host.io/namespace";

impl Host {
    /// Applies the user's set-up before the plugin starts.
    pub(super) fn apply_setup(
        &self,
        run: &Run,
        runtime: &BlockingRuntime,
        live: &LiveView,
    ) -> Result<(), ExitError> {
        if self.benchmark.dry_run {
            return Ok(());
        }
        let options = self.cleanup_options();
        run::apply_setup(
            &self.setup,
            &self.session,
            (&run.target, runtime),
            options,
            live,
        )
    }

    /// Returns whether this is the namespace of `--namespace`. The run does not own it, so a plugin needs grants in it.
    pub(super) fn is_existing_namespace(&self, name: &str) -> bool {
        self.setup.existing_namespace() == Some(name)
    }

    pub(super) fn check_can_create_namespace(&self, name: &str) -> Result<(), Failure> {
        match self.setup.existing_namespace() {
            None => Ok(()),
            Some(existing) => Err(failure(
                "invalid-config",
                format!(
                    "cannot run in namespace {existing}: the benchmark needs its own namespace {name:?}; remove --namespace"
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
        let created = self.session.create_namespace(&name, &[]).await;
        created.map_err(to_plugin_failure)
    }
}
