//! Turns the declarations of a plugin into the plan of its run.
//!
//! *Intents* are the requests that the real run would send, with the permissions that they need.

use std::collections::BTreeSet;

use kperf_cluster::{
    RunId,
    access::{grant::Grant, policy::Policy},
    observe::ComponentSpec,
    provisioning::nodepool,
    run_preview::Intents,
};
use kperf_input::common_keys::substitute_run_scope;
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::warnings::WarningPrinter,
};
use kperf_results::threshold::ThresholdSpec;
use kperf_run::{
    job::Job,
    preview::{Plan, inspect},
    setup::Setup,
    target::RunTarget,
};

use super::{PluginRecord, discover_kinds};
use crate::{
    benchmark::{Benchmark, grant_preflight, virtual_nodes::eks},
    load::{self, phases::PreparedPhase},
    runner_group::{Placement, service_account_grants},
};

/// The settings of the real run that its plan depends on.
pub(super) struct Planner {
    setup: Setup,
    /// The user's components.
    components: Vec<ComponentSpec>,
    grants: Vec<Grant>,
    /// Has the default permissions of the benchmark too.
    policy: Policy,
    /// `--keep`
    keep: bool,
    removes_eks_tolerations: bool,
    /// Set if pods send the loads.
    runner_namespace: Option<String>,
    /// Whether the runners need commands, whatever the thresholds of the plugin are.
    runners_accept_commands: bool,
    warnings: WarningPrinter,
}

impl Planner {
    pub(super) fn new(job: &Job, benchmark: &Benchmark, id: &str) -> Result<Self, ExitError> {
        let mut components = job.observe.clone();
        substitute_run_scope(&mut components, job.setup.namespace(), id)?;
        let run_id: RunId = id.parse().or_exit(Exit::Failure)?;
        Ok(Self {
            setup: job.setup.clone(),
            components,
            grants: job.access.policy.all_grants(),
            policy: benchmark.access(&job.access.policy, &run_id).policy,
            keep: job.cleanup.keep,
            removes_eks_tolerations: benchmark.pools.removes_eks_tolerations,
            runner_namespace: match &benchmark.runners {
                Some(Placement::Cluster { namespace, .. }) => Some(namespace.clone()),
                _ => None,
            },
            runners_accept_commands: benchmark.split_between.is_some()
                || job.thresholds.iter().any(ThresholdSpec::can_abort),
            warnings: job.invocation.warnings.clone(),
        })
    }

    pub(super) fn into_plan(
        self,
        record: PluginRecord,
        cluster: Option<RunTarget>,
    ) -> Result<Plan, ExitError> {
        let declared = record.declared;
        let mut plan = Plan {
            cluster,
            setup: self.setup,
            description: Vec::new(),
            intents: declared.intents,
            components: self.components,
        };
        plan.components.extend(declared.components);
        if let Some(cluster) = &plan.cluster {
            let existing = check_grants(
                &plan.intents,
                self.policy,
                &plan.setup,
                cluster,
                &self.warnings,
            )?;
            if !self.keep && !record.keeps_objects {
                plan.intents
                    .add_cleanup(|namespace| !existing.contains(namespace));
            }
        }
        for (name, phases) in &declared.loads {
            add_load(&mut plan, name, phases);
        }
        if plan.intents.is_empty() && plan.cluster.is_some() {
            add_grants(&mut plan.intents, &self.grants);
        }
        if declared.has_node_pool {
            nodepool::add_intents(&mut plan.intents);
            if self.removes_eks_tolerations {
                eks::add_intents(&mut plan.intents);
            }
        }
        if let Some(namespace) = &self.runner_namespace {
            let accepts_commands = self.runners_accept_commands || record.can_abort;
            add_runners(&mut plan, namespace, &declared.loads, accepts_commands)?;
        }
        Ok(plan)
    }
}

/// Warns about the grants that the plugin's own calls lack. Returns the namespaces of these calls that already exist.
fn check_grants(
    intents: &Intents,
    policy: Policy,
    setup: &Setup,
    cluster: &RunTarget,
    warnings: &WarningPrinter,
) -> Result<BTreeSet<String>, ExitError> {
    let (problem, existing) = inspect(cluster, cluster.shutdown.signal(), async |inspector| {
        grant_preflight::find_missing(inspector, intents, policy, setup).await
    })?;
    warnings.warn_all(problem);
    Ok(existing)
}

fn add_load(plan: &mut Plan, name: &str, phases: &[PreparedPhase]) {
    if let Some(cluster) = &plan.cluster {
        discover_kinds(phases, &cluster.server, &plan.setup);
    }
    let heading = format!("plan of load {name}:");
    // The phases are already scaled to the load of all runners.
    let runners = 1;
    let (text, intents) =
        load::preview::describe(&heading, phases, runners, plan.cluster.is_some());
    plan.description.push(text);
    plan.intents.merge(&intents);
}

/// For a plugin that declares nothing, its grants are the best estimate. Wildcards show that they are only an upper bound.
fn add_grants(intents: &mut Intents, grants: &[Grant]) {
    // The run's namespaces do not exist yet, so RBAC cannot be checked in them.
    let grants = grants.iter().filter(|grant| !grant.is_run_scoped());
    let requests: Vec<_> = grants.flat_map(Grant::requests).collect();
    let has_wildcard = requests
        .iter()
        .any(|request| [request.group, request.resource, request.subresource].contains(&"*"));
    let mut caveat = "the benchmark does not declare which objects it would change".to_owned();
    if !has_wildcard && !requests.is_empty() {
        caveat.push_str(", so only the RBAC permissions for its grants were checked");
        for request in &requests {
            intents.add_permission(request);
        }
    }
    intents.add_caveat(caveat);
}

/// Adds the runner pods, and the permissions that the user passes on to them.
fn add_runners(
    plan: &mut Plan,
    namespace: &str,
    loads: &[(String, Vec<PreparedPhase>)],
    accepts_commands: bool,
) -> Result<(), ExitError> {
    if loads.is_empty() {
        let caveat = "the benchmark declares no load, so the permissions that you pass on to its runners were not checked";
        plan.intents.add_caveat(caveat.to_owned());
    }
    let policy = Policy {
        run_namespace: plan.setup.namespace().map(str::to_owned),
        ..Policy::default()
    };
    let in_benchmark = true;
    // The preview of the load has reported a generator that fails.
    let grants: Vec<Grant> = loads
        .iter()
        .filter_map(|(_, phases)| {
            service_account_grants(Vec::new(), &policy, phases, in_benchmark).ok()
        })
        .flat_map(|(grants, _)| grants)
        .collect();
    plan.add_runner_pods(namespace, &grants, accepts_commands)
}
