//! Checks the grants that a third-party benchmark and the generators of its loads declare, before they send anything.

use anyhow::Context as _;
use kperf_cluster::{
    RunId,
    access::{authorization_gate::Access, grant::Grant},
};
use kperf_runtime::{Failure, failure};

use super::{Benchmark, host_state::Host};
use crate::{
    input::profile::Profile,
    load_driver::{
        declared_grants,
        phases::PreparedPhase,
        required_grants::{check_declared_grants, format_flags},
    },
    output::live_progress::LiveView,
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    run::prepared_run::Job,
    run_id,
    runner_group::Placement,
    target::TargetChoice,
};

/// Rejects the run if a grant in `x-grants` is missing. A missing grant in `wanted-grants` is only a warning, because
/// that list does not depend on the configuration, and a run may need only a part of it.
pub(super) fn check(job: &Job, benchmark: &Benchmark, live: &LiveView) -> Result<(), ExitError> {
    let targets_simulator = matches!(job.target, TargetChoice::Sim(_))
        || benchmark
            .runners
            .as_ref()
            .is_some_and(Placement::is_simulator);
    if benchmark.is_builtin || benchmark.validate_only || targets_simulator {
        return Ok(());
    }
    let manifest = benchmark.plugin.manifest();
    let name = &manifest.name;
    let namespace = job.setup.existing_namespace();
    let declared = declared_grants::resolve(&manifest.config_schema, &benchmark.config, namespace)
        .with_context(|| name.clone())
        .or_exit(Exit::Usage)?
        .unwrap_or_default();
    // The run has no ID yet, and no declaration can depend on the ID.
    let id: RunId = run_id::generate().parse().or_exit(Exit::Failure)?;
    let mut policy = Access::for_benchmark(job.access.policy.grants.clone(), &id, false).policy;
    let required = policy.missing_grants(&declared);
    policy.grants.extend(declared);
    let wanted = manifest.wanted_grants.iter();
    let wanted: Vec<Grant> = wanted.filter_map(|text| text.parse().ok()).collect();
    let optional = policy.missing_grants(&wanted);
    if !optional.is_empty() {
        live.warn(format_args!(
            "{name} may need grants that it does not have, depending on its configuration: {}",
            format_flags(&optional)
        ));
    }
    if !required.is_empty() {
        bail_usage!(
            "{name} needs grants that it does not have; to allow its requests, add {}",
            format_flags(&required)
        );
    }
    Ok(())
}

impl Host {
    /// Fails with `denied` if a third-party generator of a load declares grants that the run does not have.
    pub(super) fn check_load_grants(
        &self,
        load: &str,
        profile: &Profile,
        phases: &[PreparedPhase],
    ) -> Result<(), Failure> {
        if self.targets_simulator {
            return Ok(());
        }
        // A load may be validated before its namespace is created.
        let access = self.session.gate().access();
        let access = access.with_run_namespace(profile.created_namespace());
        check_declared_grants(phases, &access)
            .map_err(|error| failure("denied", format!("load `{load}`: {error}")))
    }
}
