//! Checks the grants that a benchmark and the generators of its loads need, before they send anything.

use std::{collections::BTreeSet, time::Duration};

use anyhow::Context as _;
use kperf_cluster::{
    RunId,
    access::{
        authorization_gate::{Access, MissingGrants},
        grant::Grant,
        policy::{Caller, Policy},
    },
    run_preview::{Inspector, Intents},
};
use kperf_input::profile::Profile;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_run::{
    job::{Job, Mode},
    output::live_progress::LiveView,
    run_id,
    setup::Setup,
    target::TargetChoice,
};
use kperf_runtime::{Failure, failure};

use super::{Benchmark, host_state::Host};
use crate::{
    load::{
        declared_grants,
        generator_request_source::WeightedGenerator,
        kind_discovery::{self, UnknownKind},
        phases::PreparedPhase,
        required_grants::{
            check_declared_grants, format_flags, has_third_party_generator, missing_grants,
        },
    },
    runner_group::Placement,
};

const INSPECTION_TIMEOUT: Duration = Duration::from_secs(20);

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

impl Host {
    /// Rejects the run if the changes that the plugin has declared need grants that it does not have.
    pub(super) async fn check_declared_changes(&self) -> Result<(), Failure> {
        if self.targets_simulator {
            return Ok(());
        }
        let (intents, policy) = (
            self.take_declared().intents,
            self.session.gate().access().policy,
        );
        let mut inspector = Inspector::new(self.session.cluster().clone(), INSPECTION_TIMEOUT);
        let (problem, _) = find_missing(&mut inspector, &intents, policy, &self.setup).await;
        problem.map_or(Ok(()), |problem| Err(failure("invalid-config", problem)))
    }

    /// Fails with `denied` if an untrusted generator of a load needs grants that the run does not have. Built-in
    /// benchmarks validate their loads before they create a namespace, so their namespaces confine the pods of such a generator.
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
        let mut access = access.with_run_namespace(profile.created_namespace());
        if has_third_party_generator(phases) {
            access.confine_pods();
        }
        if access.policy.defaults_to_baseline {
            self.session.gate().default_to_baseline();
        }
        if self.benchmark.is_dry_run() && !self.benchmark.plugin.is_trusted() {
            // A failure recurs when the preview samples the load, and is reported then.
            kind_discovery::connect(phases, &self.target, &[], UnknownKind::Guess).ok();
        }
        check_declared_grants(phases, &access, |entry| self.sample_grants(entry, &access))
            .map_err(|error| failure("denied", format!("load `{load}`: {error}")))
    }

    /// Returns the grants that a sample of a generator's requests lacks, even after the benchmark has created its namespaces.
    fn sample_grants(&self, entry: &WeightedGenerator, access: &Access) -> MissingGrants {
        // Sampling would delay the later loads of a built-in benchmark, which may have to start together.
        let is_skipped =
            access.trusts_builtin && (entry.plugin.is_trusted() || self.loads.has_started_any());
        if is_skipped || entry.discovery.is_guessing() {
            return MissingGrants::default();
        }
        // The failure of a generator recurs in the load, and is reported then.
        let mut missing = missing_grants(entry, &Access::default()).unwrap_or_default();
        let run = self.session.run().as_str();
        // A namespace with a placeholder is sampled as all namespaces, although it may stand for those of the run.
        if entry.config.to_string().contains(run) {
            missing.grants.retain(|grant| grant.namespace().is_some());
        }
        let needed = Vec::from_iter(missing.grants);
        let may_create = |namespace: &&str| {
            namespace.contains(run)
                || format!("create:namespaces@{namespace}")
                    .parse()
                    .is_ok_and(|grant| {
                        access
                            .policy
                            .missing_grants_of(Caller::Generator, &[grant])
                            .is_empty()
                    })
        };
        let mut predicted = access.policy.clone();
        if let Some(ownership) = &mut predicted.ownership {
            let namespaces = needed
                .iter()
                .filter_map(Grant::namespace)
                .filter(may_create);
            ownership.namespaces.extend(namespaces.map(str::to_owned));
        }
        missing.grants = predicted.missing_grants_of(Caller::Generator, &needed);
        missing
    }
}
