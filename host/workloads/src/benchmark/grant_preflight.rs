//! Checks the grants that a benchmark needs, before it sends anything.

use std::collections::BTreeSet;

use anyhow::Context as _;
use kperf_cluster::{
    RunId,
    access::{grant::Grant, policy::Policy},
    run_preview::{Inspector, Intents},
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_run::{
    job::{Job, Mode},
    output::live_progress::LiveView,
    run_id,
    setup::Setup,
    target::TargetChoice,
};

use super::Benchmark;
use crate::{
    load::{declared_grants, required_grants::format_flags},
    runner_group::Placement,
};

/// Rejects the run if a grant in `x-grants` is missing. A missing grant in `wanted-grants` is only a warning, because
/// that list does not depend on the configuration, and a run may need only a part of it.
pub(super) fn check(job: &Job, benchmark: &Benchmark, live: &LiveView) -> Result<(), ExitError> {
    let targets_simulator = matches!(job.target, TargetChoice::Sim(_))
        || benchmark
            .runners
            .as_ref()
            .is_some_and(Placement::is_simulator);
    if benchmark.plugin.is_trusted() || benchmark.mode == Mode::Validate || targets_simulator {
        return Ok(());
    }
    let manifest = benchmark.plugin.manifest();
    let name = &manifest.name;
    let namespace = job.setup.existing_namespace();
    let declared = declared_grants::resolve(manifest, &benchmark.config, namespace)
        .with_context(|| name.clone())
        .or_exit(Exit::Usage)?
        .unwrap_or_default();
    // The run has no ID yet, and no declaration can depend on the ID.
    let id: RunId = run_id::generate().parse().or_exit(Exit::Failure)?;
    let mut policy = benchmark.access(&job.access.policy, &id).policy;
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

/// Describes the grants that the plugin's own calls lack, if any. Also returns the namespaces of these calls that exist.
pub(super) async fn find_missing(
    inspector: &mut Inspector,
    intents: &Intents,
    policy: Policy,
    setup: &Setup,
) -> (Option<String>, BTreeSet<String>) {
    let mut existing = inspector.existing_namespaces(intents).await;
    // A tenant may be unable to get its own namespace.
    existing.extend(setup.existing_namespace().map(str::to_owned));
    let missing = inspector.missing_grants(intents, policy, &existing).await;
    let problem = (!missing.is_empty()).then(|| {
        format!(
            "the benchmark needs grants that it does not have, for example in namespaces that already exist; \
             to allow its requests, add {}",
            format_flags(&missing)
        )
    });
    (problem, existing)
}
