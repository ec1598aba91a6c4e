//! The `search` benchmark: finds the capacity of an API server, which is the highest throughput at which all thresholds
//! pass.
//!
//! ```text
//! rate_bisection (picks the next rate) → sustained_rate (lengthens a step that a burst could pass)
//!     → steps (runs and evaluates a load at that rate) → bottleneck (diagnoses the lowest failing step)
//! ```
//!
//! Each step is an open-loop load over connections that were warmed up for a second. The rate doubles while all
//! thresholds pass. The search then bisects between the highest passing rate and the lowest failing rate until they are
//! close. These two rates are the result, once both have been confirmed by repeated steps.
//!
//! The input is a [`Config`]. The output is one load phase per step, named after its rate, and these metrics:
//!
//! | metric | unit | meaning |
//! | --- | --- | --- |
//! | `highest_rate` | requests, iterations or objects per second | the highest rate at which all thresholds passed |
//! | `lowest_rate_missed` | the same | the lowest rate above it at which a threshold failed |
//! | `highest_count`, `lowest_count_missed` | count | the same bounds for `grow`, which increases a count instead of the rate |
//! | `search_step` | as `highest_rate` or `highest_count` | the rate or count of each step; labels `step`, `result` (`pass` or `fail`) and `reason` |
//! | `latency_threshold` | seconds | the limit of each latency threshold; label `expression` |
//! | `added_latency`, `baseline_latency`, `latency_cause` | | the breakdown of the lowest failing step; see `run.report-diagnosis` |
//! | `objects_without_times` | objects | new objects of a step whose latency to their condition is unknown; omitted if 0 |

mod backlog;
mod bottleneck;
mod conclusion;
mod condition_wait;
mod config;
mod controller_steps;
mod creation_rate;
mod dimension;
mod forbidden;
mod names;
mod object_rate_step;
mod pod_capacity;
mod pod_workload;
mod rate_bisection;
mod replicas;
mod request_rate_step;
mod scale_step;
mod step_loop;
mod steps;
mod sustained_rate;
mod throughput;
mod watchers;
mod workflow_timing;

use kperf_sdk::benchmark::prelude::*;
use operator_workload::{MAX_OBJECTS, OperatorFile, OperatorWorkload};
use workload::dry_run_preview::Need;

pub use crate::config::Config;
use crate::{
    dimension::{Dimension, ITERATIONS, NO_CAPACITY_HINT, OBJECTS, PODS, RAISE_TO_HINT, REQUESTS},
    names::{code, metric},
    object_rate_step::ObjectSteps,
    pod_workload::Pods,
    step_loop::search,
    steps::Steps,
};

const DEFAULT_OPERATOR_THRESHOLD: &str = "create_to_ready p99 < 5s";

struct Search;

impl Benchmark for Search {
    type Config = Config;

    fn wanted_grants() -> Vec<String> {
        // Needed to determine the cluster's free pod capacity.
        let capacity_grants = ["list:nodes", "list:pods"];
        let grow_grants = ["create:nodes"];
        let grants = capacity_grants.into_iter().chain(grow_grants);
        grants.map(str::to_owned).collect()
    }

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        if let Some(grow) = &config.grow {
            return search_growth(&context, grow, &config);
        }
        match (&config.profile, &config.pod, &config.operator) {
            (None, None, Some(file)) => search_operator(&context, file, &config),
            (Some(profile), None, None) => search_requests(&context, profile, &config),
            (None, Some(pod), None) => search_pods(&context, pod, &config),
            _ => Err(Failure::invalid_config(
                "profile",
                "set one of `profile` (to search for request throughput), `pod` (for pod creation throughput) and `operator` (for reconcile throughput)",
            )),
        }
    }
}

kperf_sdk::export_benchmark!(Search);

/// Returns the namespace of `--namespace`, or else the name of a new namespace.
fn namespace_for_copies(context: &RunContext) -> String {
    workload::namespaces::existing(context).map_or_else(|| context.name("search"), str::to_owned)
}

/// Declares the objects of a search in a dry run. The host denies these calls, but checks the permissions for them.
fn declare_objects(context: &RunContext, manifest: &Value, deletion: &str) {
    let namespace = namespace_for_copies(context);
    cluster::create_namespace(&namespace, &[]).ok();
    let kind = Kind::from(&workload::manifest::Kind::from_manifest(manifest));
    Need::Required.declare(&["create", "list", "watch", deletion], &kind, &namespace);
}

/// Searches for the highest rate of the requests or the workflows of a profile.
fn search_requests(
    context: &RunContext,
    profile: &Value,
    config: &Config,
) -> Result<Verdict, Failure> {
    let load = request_rate_step::RequestWorkload::new(profile, config)?;
    register_thresholds(load.thresholds())?;
    let first_rate = config.from.min(config.to);
    load.validate(first_rate)?;
    warn_before_start(load.short_step_warning(first_rate));
    if context.dry_run {
        load.declare_highest_step();
        findings::info(code::DRY_RUN, &load.describe_plan());
        return Ok(Verdict::passed("no requests were sent"));
    }
    run::start_setup();
    let dimension = match load.has_workflows() {
        true => ITERATIONS,
        false => REQUESTS,
    };
    search(config, dimension, &load)
}

/// Searches for the highest rate at which a controller reconciles the objects of an operator file.
fn search_operator(
    context: &RunContext,
    file: &Value,
    config: &Config,
) -> Result<Verdict, Failure> {
    let file: OperatorFile = kperf_sdk::config::parse(&file.to_string())?;
    let thresholds = config.thresholds([DEFAULT_OPERATOR_THRESHOLD]);
    let workload = OperatorWorkload::new(context, &file, thresholds.clone())?;
    workload.check_search()?;
    workload.declare_changes(context);
    register_thresholds(&thresholds)?;
    if context.dry_run {
        workload.preview(&format!(
            "objects for at least {} s at each rate",
            config.step_seconds
        ));
        let plan = format!(
            "raises the rate until one of these thresholds fails: {}",
            thresholds.join(", ")
        );
        findings::info(code::DRY_RUN, &plan);
        return Ok(Verdict::passed("nothing was created"));
    }
    run::apply_setup()?;
    let steps = ObjectSteps::new(workload, thresholds, config, None, MAX_OBJECTS);
    search_objects(config, OBJECTS, &steps)
}

/// Searches for the highest rate at which copies of a pod start.
fn search_pods(context: &RunContext, pod: &Value, config: &Config) -> Result<Verdict, Failure> {
    let pods = Pods::new(context, pod)?;
    let thresholds = config.thresholds([pod_workload::DEFAULT_THRESHOLD]);
    register_thresholds(&thresholds)?;
    if context.dry_run {
        let plan = format!(
            "creates pods in namespace {} for at least {} s at each rate, until one of these thresholds fails: {}",
            pods.namespace,
            config.step_seconds,
            thresholds.join(", ")
        );
        findings::info(code::DRY_RUN, &plan);
        declare_objects(context, pod, "deletecollection");
        for kind in ["Node", "Pod"] {
            Need::Optional.declare(&["list"], &Kind::new("v1", kind), "");
        }
        return Ok(Verdict::passed("nothing was created"));
    }
    run::start_setup();
    let capacity = pods.prepare()?;
    let workload = pods.workload(context, thresholds.clone())?;
    run::start_measurement();
    let steps = ObjectSteps::new(workload, thresholds, config, Some(pods), capacity);
    let dimension = match capacity < MAX_OBJECTS && steps.max_rate() < config.to {
        true => Dimension {
            upper_bound_hint: NO_CAPACITY_HINT,
            ..PODS
        },
        false => PODS,
    };
    search_objects(config, dimension, &steps)
}

fn search_objects(
    config: &Config,
    dimension: Dimension,
    steps: &ObjectSteps,
) -> Result<Verdict, Failure> {
    let config = Config {
        to: config.to.min(steps.max_rate()),
        ..config.clone()
    };
    search(&config, dimension, steps)
}

/// Searches for the highest number of nodes, watchers or objects at which all thresholds pass.
fn search_growth(
    context: &RunContext,
    grow: &scale_step::Grow,
    config: &Config,
) -> Result<Verdict, Failure> {
    let mut workload = scale_step::GrowthWorkload::new(context, grow, config)?;
    register_thresholds(workload.thresholds())?;
    workload.validate()?;
    warn_before_start(workload.short_step_warning(config.from));
    if context.dry_run {
        findings::info(code::DRY_RUN, &workload.describe_plan());
        match grow {
            scale_step::Grow::Objects { manifest, .. } => {
                declare_objects(context, manifest, "delete")
            }
            // The host denies the call, but checks the permissions for it.
            scale_step::Grow::Nodes {} => drop(scale_step::add_pool("search", 1)),
            scale_step::Grow::Watchers(config) => watchers::validate_watcher(config)?,
        }
        return Ok(Verdict::passed("nothing was created"));
    }
    workload.prepare()?;
    let dimension = Dimension {
        display_unit: workload.noun(),
        step_suffix: "",
        metric_names: [metric::HIGHEST_COUNT, metric::LOWEST_COUNT_MISSED],
        unit: "count",
        upper_bound_hint: RAISE_TO_HINT,
    };
    search(config, dimension, &workload)
}

/// Logs the warning, because a finding would appear only after the search.
fn warn_before_start(warning: Option<String>) {
    if let Some(warning) = warning {
        kperf_sdk::warn!("{warning}");
    }
}

/// Validates the thresholds before any load is sent, and records their limits.
fn register_thresholds(thresholds: &[String]) -> Result<(), Failure> {
    run::evaluate("", thresholds, None)
        .map_err(|failure| Failure::invalid_config("limits", failure.message))?;
    thresholds::report_latency_thresholds(thresholds, None);
    Ok(())
}
