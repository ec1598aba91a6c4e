//! The preview of a benchmark, for its dry run and for the consent to change existing objects.

use std::{collections::BTreeSet, rc::Rc};

use kperf_cluster::{
    RunId,
    access::{grant::Grant, policy::Policy},
    provisioning::nodepool,
    run_preview::Intents,
};
use kperf_engine::config::Target;
use kperf_input::common_keys::substitute_run_scope;
use kperf_monitoring::server_metrics::ServerMetrics;
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::warnings::WarningPrinter,
};
use kperf_results::threshold::ThresholdSpec;
use kperf_run::{
    driver,
    job::{Job, Mode},
    output::{live_progress::LiveView, sink::Destination},
    preview::{DryRun, Plan, dry_run_cluster, inspect},
    run_id,
    setup::Setup,
    signals::{self, EarlyExit},
    target::{RunTarget, TargetChoice},
};

use self::silent::silent_dry_run;
pub use self::silent::{validate_silently, writes};
use super::{
    Benchmark, change_guard::Declarations, grant_preflight, measurement::BenchmarkWorkload,
    virtual_nodes::eks,
};
use crate::{
    load::{
        self,
        kind_discovery::{self, UnknownKind},
        phases::PreparedPhase,
    },
    runner_group::{Placement, service_account_grants},
};

mod silent;

/// Runs the plugin with all its writes denied, and returns what it has declared.
pub(super) fn run(
    mut job: Job,
    mut workload: BenchmarkWorkload,
    live: &LiveView,
) -> Result<DryRun, ExitError> {
    let invocation = &job.invocation.clone();
    signals::new_stop(invocation);
    let _early_exit = EarlyExit::allow(invocation);
    let targets = Targets::choose(&mut job, &workload.benchmark, live)?;
    let Benchmark {
        runners,
        split_between,
        pools,
        ..
    } = &workload.benchmark;
    let (runners, removes_eks_tolerations) = (runners.clone(), pools.removes_eks_tolerations);
    let accepts_commands =
        split_between.is_some() || job.thresholds.iter().any(ThresholdSpec::can_abort);
    // A dry run has no samples to evaluate.
    job.thresholds.clear();
    job.server = ServerMetrics::Off;
    job.outputs
        .retain(|output| accepts_dry_run(&output.destination, live));
    workload
        .benchmark
        .kperf
        .take_if(|result| !accepts_dry_run(&result.destination, live));
    let id = job
        .setup
        .run_id()
        .map_or_else(run_id::generate, str::to_owned);
    let mut components = job.observe.clone();
    substitute_run_scope(&mut components, job.setup.namespace(), &id)?;
    job.id = Some(id.clone());
    let (setup, grants, keep) = (
        job.setup.clone(),
        job.access.policy.all_grants(),
        job.cleanup.keep,
    );
    let run_id: RunId = id.parse().or_exit(Exit::Failure)?;
    let policy = workload
        .benchmark
        .access(&job.access.policy, &run_id)
        .policy;
    let (mode, declarations) = (workload.benchmark.mode, Rc::clone(&workload.declarations));

    let exit = driver::execute(vec![(job, workload)], &targets.plugin, live.detached())?.exit;
    invocation.summaries.discard_results();
    let declared = Rc::into_inner(declarations).and_then(|cell| cell.into_inner());
    let Some(declared) = declared.filter(|_| mode == Mode::Preview) else {
        return Ok(DryRun {
            exit,
            plan: None,
            keeps_objects: false,
        });
    };

    let Targets {
        cluster,
        cluster_declarations,
        ..
    } = targets;
    let keeps_objects = declared.keeps_objects;
    let declared = cluster_declarations.unwrap_or(declared);
    let (mut intents, mut description) = (declared.intents, Vec::new());
    if let Some(failure) = declared.failure {
        intents.add_failure(failure);
    }
    if let Some(cluster) = &cluster {
        let existing = check_grants(&intents, policy, &setup, cluster, &invocation.warnings)?;
        if !keep && !keeps_objects {
            intents.add_cleanup(|namespace| !existing.contains(namespace));
        }
    }
    for (name, specs) in &declared.loads {
        if let Some(cluster) = &cluster {
            discover_kinds(specs, &cluster.server, &setup);
        }
        let heading = format!("plan of load {name}:");
        let (text, load_intents) = load::preview::describe(&heading, specs, 1, cluster.is_some());
        description.push(text);
        intents.merge(&load_intents);
    }
    if intents.is_empty() && cluster.is_some() {
        add_grants(&mut intents, &grants);
    }
    if declared.has_node_pool {
        nodepool::add_intents(&mut intents);
        if removes_eks_tolerations {
            eks::add_intents(&mut intents);
        }
    }
    if matches!(runners, Some(Placement::Cluster { .. })) && declared.loads.is_empty() {
        let caveat = "the benchmark declares no load, so the permissions that you pass on to its runners were not checked";
        intents.add_caveat(caveat.to_owned());
    }
    components.extend(declared.components);
    let mut plan = Plan {
        cluster,
        setup,
        description,
        intents,
        components,
    };
    if let Some(Placement::Cluster { namespace, .. }) = &runners {
        let policy = Policy {
            run_namespace: plan.setup.namespace().map(str::to_owned),
            ..Policy::default()
        };
        // The preview of the load has reported a generator that fails.
        let grants: Vec<Grant> = declared
            .loads
            .iter()
            .filter_map(|(_, specs)| service_account_grants(Vec::new(), &policy, specs, true).ok())
            .flat_map(|(grants, _)| grants)
            .collect();
        plan.add_runner_pods(namespace, &grants, accepts_commands || declared.can_abort)?;
    }
    Ok(DryRun {
        exit,
        plan: Some(plan),
        keeps_objects,
    })
}

/// The empty report of a dry run must not replace the results of a real run, in a file or on a server.
fn accepts_dry_run(destination: &Destination, live: &LiveView) -> bool {
    if destination.has_content() {
        live.print_message(&format!(
            "dry run: {destination} exists, and is left unchanged"
        ));
        return false;
    }
    !destination.is_remote()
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

struct Targets {
    /// The target of the plugin's calls.
    plugin: RunTarget,
    /// The cluster that the preview queries.
    cluster: Option<RunTarget>,
    /// The declarations for `cluster`, if the plugin has a different target.
    cluster_declarations: Option<Declarations>,
}

impl Targets {
    /// The benchmark may be meant for another cluster than that of the current context. A silent dry run therefore tries
    /// that context first, and the simulator is the fallback.
    fn choose(job: &mut Job, benchmark: &Benchmark, live: &LiveView) -> Result<Self, ExitError> {
        let same = |target: RunTarget| Self {
            cluster: (!target.in_process_server()).then(|| target.clone()),
            plugin: target,
            cluster_declarations: None,
        };
        if !matches!(&job.target, TargetChoice::Cluster(cluster) if cluster.is_implicit) {
            return job.resolve_target().map(same);
        }
        let (mut cluster, mut cluster_declarations) = (None, None);
        if let Some(mut context) = dry_run_cluster(job)? {
            let declared = silent_dry_run(job, benchmark, &context, live)?;
            if declared.has_passed {
                // The warnings have been printed.
                context.warnings.clear();
                return Ok(same(context));
            }
            live.print_message("dry run: the benchmark fails in the current context, so it runs against the simulator; use --context to see the failure");
            (cluster, cluster_declarations) = (Some(context), Some(declared));
        }
        job.target = TargetChoice::Sim(Box::default()).with_simulator_addons();
        Ok(Self {
            plugin: job.resolve_target()?,
            cluster,
            cluster_declarations,
        })
    }
}

/// Resolves the kinds of a load for its preview. A failure recurs when the load is sampled, and is reported then.
pub(super) fn discover_kinds(specs: &[PreparedPhase], server: &Target, setup: &Setup) {
    kind_discovery::connect(specs, server, setup.defined_kinds(), UnknownKind::Guess).ok();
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
