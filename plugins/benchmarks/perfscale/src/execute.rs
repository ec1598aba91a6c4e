//! Executes a plan. Only this module calls the host.
//!
//! Results reported for each kind of object in each workload (and for each iteration, if there are several):
//!
//! | kind | name | labels |
//! | --- | --- | --- |
//! | distribution | `sent_to_<milestone>`: from the create request to the watch event for the milestone | `workload`, `kind`, `iteration` |
//! | distribution | `created_to_<milestone>`: based on the objects' own timestamps, except for KubeVirt's `ready` | the same, and `clock` |
//! | distribution | `deletion`: from the request that deletes all objects to each object's watch event | the same |
//! | metric | `creation_rate`, objects actually created per second | the same, and `cycle` during churn |
//! | metric | `watch_events` received, `watch_reconnects` | the same |
//!
//! The milestones of a VirtualMachineInstance are its phases: `pending`, `scheduling`, `scheduled`, `running`, `ready`.
//!
//! Unlike in perfscale-load-generator, a deleted namespace is not reused until it is gone. In perfscale-load-generator,
//! if `iterationDeletionWait` is off, the next iteration may start during the deletion, and the server then rejects its
//! objects.

mod object_set;

use std::collections::BTreeSet;

use kperf_sdk::benchmark::prelude::*;

use workload::{Problems, RateLimit, dry_run_preview, ms};
use workload::{
    names::code,
    namespaces::{self, wait_deleted},
};

use crate::manifest::WORKLOAD_LABEL;
use crate::plan::{ObjectPlan, Plan, WorkloadPlan};
use crate::validated_workload::NamespaceNaming;
use object_set::ObjectSet;

/// Reports warnings and differences from perfscale-load-generator before a run.
fn report_notices(plan: &Plan) {
    for warning in &plan.warnings {
        findings::warning(code::WORKLOAD, warning);
    }
    let mut objects = plan.workloads.iter().flat_map(|workload| &workload.objects);
    if objects.any(|object| object.has_labels) {
        let message = "objects keep the labels of their templates, whereas perfscale-load-generator removes these labels";
        findings::info(code::WORKLOAD, message);
    }
    if plan
        .workloads
        .iter()
        .any(|workload_plan| workload_plan.workload.cleanup)
    {
        let message = "cleanup has no rate limit and respects the objects' termination grace period; perfscale-load-generator \
                       deletes them at its rate limit, without a grace period";
        findings::info(code::WORKLOAD, message);
    }
}

/// Runs the workloads in order.
pub(crate) fn run_plan(plan: &Plan) -> Result<Verdict, Failure> {
    report_notices(plan);
    let mut problems = Problems::default();
    let mut terminating = BTreeSet::new();
    let mut objects = 0;
    for workload in &plan.workloads {
        objects += run_workload(plan, workload, &mut terminating, &mut problems)?;
        if !problems.0.is_empty() {
            break;
        }
    }
    Ok(match problems.0.first() {
        None => Verdict::passed(format!("{} created", kperf_text::count(objects, "object"))),
        Some(problem) => Verdict::failed(problem.clone()),
    })
}

/// Dry run: reports the objects that would be created, without creating them.
pub(crate) fn describe(plan: &Plan) -> Result<Verdict, Failure> {
    report_notices(plan);
    for workload in &plan.workloads {
        let settings = &workload.workload;
        let pace = effective_pace(plan, workload).map_or_else(
            || "no rate limit".to_owned(),
            |pace| format!("{} objects/s, burst {}", pace.per_sec, pace.burst),
        );
        let line = format!(
            "workload {}: {}, {pace}",
            workload.title,
            kperf_text::count(settings.iterations, "iteration")
        );
        findings::info(code::DRY_RUN, &line);
        for object in &workload.objects {
            let line = format!(
                "  {} {} per iteration, starting in namespace {}; an object counts as running once it reaches the state `{}`",
                object.object.replicas,
                object.kind.kind,
                object.namespace(1),
                object.readiness.running
            );
            findings::info(code::DRY_RUN, &line);
            let first = object.manifest(1, object.first_replica)?;
            findings::info(code::DRY_RUN, &format!("  {}", first.object));
            declare_requests(workload, object);
        }
    }
    Ok(Verdict::passed("nothing was created"))
}

/// Attempts each kind of request that the run sends for an object, so that the host can check its grants and permissions.
fn declare_requests(workload: &WorkloadPlan, object: &ObjectPlan) {
    let (kind, namespace) = (Kind::from(&object.kind), object.namespace(1));
    let mut operations = vec![
        dry_run_preview::namespace_creation(),
        dry_run_preview::creation(&kind, &namespace),
    ];
    if workload.workload.churn.is_some() {
        // Churn deletes only objects of the run, so no name is needed.
        operations.push(Operation::delete(kind.clone(), &namespace, ""));
    }
    dry_run_preview::declare(operations);
    let is_namespaced = cluster::discover(&kind).is_ok_and(|resource| resource.namespaced);
    let scope = Scope::namespace(if is_namespaced { &namespace } else { "" })
        .labels(format!("{WORKLOAD_LABEL}={}", workload.run_id()));
    if workload.workload.cleanup {
        cluster::delete_all(&kind, &scope).ok();
    }
    let options = TrackerOptions::new("dry run", kind, scope).milestone(Milestone::new("created"));
    if let Ok(tracker) = Tracker::start(&options) {
        tracker.stop();
    }
}

/// Returns the lower of the workload's rate limit and the global rate limit.
fn effective_pace(plan: &Plan, workload: &WorkloadPlan) -> Option<RateLimit> {
    match (workload.workload.pace, plan.global_limit) {
        (Some(local), Some(global)) if global.per_sec < local.per_sec => Some(global),
        (Some(local), _) => Some(local),
        (None, global) => global,
    }
}

fn run_workload(
    plan: &Plan,
    workload: &WorkloadPlan,
    terminating: &mut BTreeSet<String>,
    problems: &mut Problems,
) -> Result<u64, Failure> {
    let settings = &workload.workload;
    let mut objects = 0;
    for iteration in 1..=settings.iterations {
        objects += run_iteration(plan, workload, iteration, terminating, problems)?;
        if !problems.0.is_empty() {
            return Ok(objects);
        }
        if settings.interval_ns > 0 {
            run::progress("wait between iterations", 0, 0);
            run::sleep(ms(settings.interval_ns))?;
        }
    }
    if settings.wait_when_finished_ns > 0 {
        run::progress("wait after the last iteration (waitWhenFinished)", 0, 0);
        run::sleep(ms(settings.wait_when_finished_ns))?;
    }
    Ok(objects)
}

/// Returns the number of created objects. `terminating` holds deleted namespaces that may still exist.
fn run_iteration(
    plan: &Plan,
    workload: &WorkloadPlan,
    iteration: u64,
    terminating: &mut BTreeSet<String>,
    problems: &mut Problems,
) -> Result<u64, Failure> {
    let settings = &workload.workload;
    let start_ns = run::now_ns();
    let mut namespaces: Vec<String> = workload.namespaces(iteration).into_iter().collect();
    let reused = take_terminating(terminating, &namespaces);
    if !reused.is_empty() {
        let deadline = run::now_ns().saturating_add(settings.max_wait_ns);
        wait_deleted(&reused, deadline, problems)?;
        if !problems.0.is_empty() {
            return Ok(0);
        }
    }
    for manifest in workload.namespace_manifests(iteration) {
        match create_namespace(&manifest) {
            // The file names a namespace that existed before the run. Use it, and do not delete it.
            Err(failure)
                if failure.code == "already-exists"
                    && settings.namespaces == NamespaceNaming::AsWritten =>
            {
                let name = manifest.pointer("/metadata/name").and_then(Value::as_str);
                namespaces.retain(|namespace| Some(namespace.as_str()) != name);
            }
            result => result?,
        }
    }
    // All watches must be running before any object is created.
    let mut object_sets = workload
        .objects
        .iter()
        .enumerate()
        .map(|(index, object)| ObjectSet::start(workload, object, index, iteration))
        .collect::<Result<Vec<_>, _>>()?;
    let pace = effective_pace(plan, workload);
    let created = create_and_churn(
        workload,
        &mut object_sets,
        iteration,
        start_ns,
        pace,
        problems,
    );
    // The latencies are reported even if the creation has failed.
    let reported = object_sets
        .iter()
        .try_for_each(|set| set.group.report_creation());
    let mut result = reported.and(created);
    if settings.cleanup && result.is_ok() {
        result = clean_up(workload, &namespaces, &object_sets, problems).and(result);
        if !settings.deletion_wait {
            terminating.extend(namespaces);
        }
    }
    // An interrupted run still reports its measurements so far.
    for set in &object_sets {
        set.group.finish();
    }
    result
}

/// Creates the objects of an iteration, waits for them and runs churn. Returns the total number of objects.
fn create_and_churn(
    workload: &WorkloadPlan,
    object_sets: &mut [ObjectSet<'_>],
    iteration: u64,
    start_ns: u64,
    pace: Option<RateLimit>,
    problems: &mut Problems,
) -> Result<u64, Failure> {
    let settings = &workload.workload;
    for set in &mut *object_sets {
        let (first, count) = (set.plan.first_replica, set.plan.object.replicas);
        set.create(iteration, None, first, count, pace, problems)?;
    }
    let mut total = object_sets.iter().map(|set| set.group.created).sum();
    if settings.creation_wait || settings.churn.is_some() {
        let deadline = run::now_ns().saturating_add(settings.max_wait_ns);
        for set in &*object_sets {
            set.group
                .wait_running(deadline, settings.max_wait_ns, problems)?;
        }
    }
    if let Some(churn) = &settings.churn
        && problems.0.is_empty()
    {
        let end_ns = start_ns.saturating_add(churn.duration_ns);
        for set in object_sets {
            total += set.churn(
                churn,
                end_ns,
                iteration,
                pace,
                settings.max_wait_ns,
                problems,
            )?;
        }
    }
    Ok(total)
}

fn create_namespace(manifest: &Value) -> Result<(), Failure> {
    let text = |pointer: &str| manifest.pointer(pointer).and_then(Value::as_str);
    let labels: Vec<Label> = manifest
        .pointer("/metadata/labels")
        .and_then(Value::as_object)
        .into_iter()
        .flatten()
        .filter_map(|(key, value)| {
            Some(Label {
                key: key.clone(),
                value: value.as_str()?.to_owned(),
            })
        })
        .collect();
    let name = text("/metadata/name").unwrap_or_default();
    namespaces::create(name, &labels, "inputVars.namespace")
}

/// Deletes the objects and then the namespaces, and waits for both if `iterationDeletionWait` is set.
fn clean_up(
    workload: &WorkloadPlan,
    namespaces: &[String],
    object_sets: &[ObjectSet<'_>],
    problems: &mut Problems,
) -> Result<(), Failure> {
    let settings = &workload.workload;
    let deadline = run::now_ns().saturating_add(settings.max_wait_ns);
    let request_times_ns: Vec<u64> = object_sets
        .iter()
        .map(|set| set.group.delete_all())
        .collect::<Result<_, Failure>>()?;
    if settings.deletion_wait {
        for (set, requested_ns) in object_sets.iter().zip(request_times_ns) {
            set.group
                .wait_deleted(deadline, settings.max_wait_ns, problems)?;
            set.group.report_deletion(requested_ns);
        }
    }
    for namespace in namespaces {
        cluster::delete_namespace(namespace)?;
    }
    if settings.deletion_wait {
        wait_deleted(namespaces, deadline, problems)?;
    }
    Ok(())
}

/// Removes `namespaces` from `terminating`, and returns the ones that it contained.
fn take_terminating(terminating: &mut BTreeSet<String>, namespaces: &[String]) -> Vec<String> {
    let removed = namespaces.iter().filter(|name| terminating.remove(*name));
    removed.cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_for_terminating_namespace_only_once() {
        let names =
            |names: &[&str]| -> Vec<String> { names.iter().map(|&name| name.to_owned()).collect() };
        let mut terminating: BTreeSet<String> = names(&["a-1", "b-1"]).into_iter().collect();
        assert_eq!(
            take_terminating(&mut terminating, &names(&["c-1", "a-1"])),
            ["a-1"]
        );
        assert!(take_terminating(&mut terminating, &names(&["c-1", "a-1"])).is_empty());
        assert!(terminating.iter().eq(["b-1"]));
    }
}
