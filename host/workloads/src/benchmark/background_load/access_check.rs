//! Checks the grants and the consent that a load needs, before it sends anything.

use std::{sync::Arc, time::Duration};

use kperf_cluster::{
    Session,
    access::{
        authorization_gate::{Access, MissingGrants},
        grant::Grant,
        policy::Caller,
    },
    api::json_accessors::full_name,
    run_preview::Inspector,
};
use kperf_engine::config::Target;
use kperf_input::profile::Profile;
use kperf_run::{Run, consent::Consent};
use kperf_runtime::{Failure, failure};

use super::{load_request::LoadRequest, preparer::LoadPreparer};
use crate::{
    benchmark::{
        Benchmark, call_failure::to_plugin_failure, dry_run::discover_kinds,
        run_namespace::RunSetup, shared::Shared,
    },
    load::{
        self,
        generator_request_source::WeightedGenerator,
        kind_discovery::{self, UnknownKind},
        phases::PreparedPhase,
        required_grants::{check_declared_grants, has_third_party_generator, missing_grants},
    },
};

const INSPECTION_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct AccessCheck {
    benchmark: Arc<Benchmark>,
    session: Arc<Session>,
    setup: Arc<RunSetup>,
    preparer: Arc<LoadPreparer>,
    target: Target,
    targets_simulator: bool,
    consent: Consent,
}

impl AccessCheck {
    pub(super) fn new(
        run: &Run,
        shared: &Shared,
        setup: &Arc<RunSetup>,
        preparer: &Arc<LoadPreparer>,
    ) -> Self {
        Self {
            benchmark: Arc::clone(&shared.benchmark),
            session: Arc::clone(&shared.session),
            setup: Arc::clone(setup),
            preparer: Arc::clone(preparer),
            target: run.target.server.clone(),
            targets_simulator: run.has_own_simulator(),
            consent: run.job.target.consent(),
        }
    }

    /// Fails with `denied` if the load would change existing objects without the user's consent. The preview of the run
    /// may have missed the load: a third-party plugin need not declare its loads, and a dry run may fail.
    pub(super) async fn check_spares_foreign_objects(
        &self,
        request: &LoadRequest,
    ) -> Result<(), Failure> {
        if self.consent != Consent::Pending {
            return Ok(());
        }
        let policy = self.session.gate().access().policy;
        let (phases, _) = self.preparer.prepare(request)?;
        discover_kinds(&phases, &self.target, self.setup.definition());
        // The phases are already scaled to the load of all runners.
        let runners = 1;
        let mut writes = load::preview::writes(&phases, runners, &policy.grants);
        writes.remove_new_objects(|name| policy.run_namespaces().any(|own| own == name));
        let mut inspector = Inspector::new(self.session.cluster().clone(), INSPECTION_TIMEOUT)
            .during(self.session.run());
        let name = &request.name;
        let problem = match inspector.foreign_objects(&writes).await.first() {
            Some(object) => format!(
                "load `{name}` would change {} {}",
                object.resource,
                full_name(&object.namespace, &object.name)
            ),
            None if writes.has_unknown_targets() => {
                format!("cannot determine which objects load `{name}` would change")
            }
            None => return Ok(()),
        };
        Err(to_plugin_failure(
            self.session.deny_foreign_change(&problem),
        ))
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
            access.trusts_builtin && (entry.plugin.is_trusted() || self.preparer.has_started_any());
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
        let may_create =
            |namespace: &&str| namespace.contains(run) || has_grant_to_create(namespace, access);
        // The policy as it will be once the benchmark owns every namespace that it may create.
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

fn has_grant_to_create(namespace: &str, access: &Access) -> bool {
    format!("create:namespaces@{namespace}")
        .parse()
        .is_ok_and(|grant| {
            access
                .policy
                .missing_grants_of(Caller::Generator, &[grant])
                .is_empty()
        })
}
