//! Jobs that operate on existing objects: delete, patch, read and kubevirt.
//!
//! An *entry* is an item of the job's `objects`. It selects objects by kind and labels.

use std::collections::BTreeSet;

use kperf_sdk::benchmark::prelude::*;
use workload::{label, manifest};

use crate::{
    config_file::Object,
    execute::{Execution, JobPlan, pause},
    kubevirt,
    names::{code, metric},
    object_selector::{SelectedObject, Selection, report_unknown_kind},
    rate_limiter::PacedBulk,
    readiness_wait::WaitTarget,
};

pub(crate) fn run(execution: &mut Execution<'_>, plan: JobPlan<'_>) -> Result<(), Failure> {
    let changed_before = execution.changed;
    if plan.job.is_sequential() {
        run_sequential(execution, plan)?;
    } else {
        run_parallel(execution, plan)?;
    }
    if plan.job.job_type != "delete" {
        run::report_metric(
            metric::OPERATIONS,
            (execution.changed - changed_before) as f64,
            "objects",
            &[label("job", &plan.job.name)],
        );
    }
    Ok(())
}

/// `executionMode: sequential`: each iteration handles all kinds, and waits after each kind or after the iteration.
fn run_sequential(execution: &mut Execution<'_>, plan: JobPlan<'_>) -> Result<(), Failure> {
    let job = plan.job;
    let is_delete = job.job_type == "delete";
    let iterations = if is_delete { 1 } else { job.job_iterations };
    for iteration in 0..iterations {
        let mut applied = Vec::with_capacity(job.objects.len());
        for (index, object) in job.objects.iter().enumerate() {
            let selection = select_objects(execution, plan, object)?;
            let entry = apply(
                execution,
                plan,
                (index, object),
                &selection,
                iteration..iteration + 1,
            )?;
            if job.object_wait {
                let later_entries = [];
                wait(execution, plan, &entry, &later_entries)?;
            }
            applied.push(entry);
            if is_delete && job.wait_for_deletion {
                selection.wait_until_empty(job, &mut execution.problems)?;
            }
            pause("wait between objects", job.object_delay.ns)?;
        }
        if job.wait_when_finished && !is_delete {
            wait_for_all(execution, plan, &applied)?;
        }
        pause("wait between iterations", job.job_iteration_delay.ns)?;
    }
    Ok(())
}

/// `executionMode: parallel`: all iterations of one kind run before the next kind. The objects are selected once, at
/// the start.
fn run_parallel(execution: &mut Execution<'_>, plan: JobPlan<'_>) -> Result<(), Failure> {
    let job = plan.job;
    let selections = job
        .objects
        .iter()
        .map(|object| select_objects(execution, plan, object))
        .collect::<Result<Vec<_>, _>>()?;
    let mut applied = Vec::with_capacity(job.objects.len());
    for (entry, selection) in job.objects.iter().enumerate().zip(&selections) {
        applied.push(apply(
            execution,
            plan,
            entry,
            selection,
            0..job.job_iterations,
        )?);
    }
    wait_for_all(execution, plan, &applied)
}

/// Selects the objects of an entry. As with kube-burner's client, the list counts against the job's rate limit.
fn select_objects(
    execution: &mut Execution<'_>,
    plan: JobPlan<'_>,
    object: &Object,
) -> Result<Selection, Failure> {
    execution.limiter.wait()?;
    let selection = Selection::new(&target_kind(plan, object), &object.selector())?;
    if let Err(failure) = &selection.tracker {
        report_unknown_kind(plan.job, failure, &mut execution.problems);
    } else if selection.objects.is_empty() {
        let (job, kind) = (plan.job, &selection.kind.kind);
        let message = format!(
            "no {kind} matches the labelSelector `{}`",
            object.selector()
        );
        if job.job_type == "delete" {
            // The job may tidy up in advance.
            execution.warn_once(
                code::NO_MATCH,
                format!("delete job {}: {message}", job.name),
            );
        } else {
            let subject = format!("{}: {} {kind}", job.name, job.job_type);
            execution.report_no_objects(subject, &format!("{message}; check its labels"));
        }
    }
    Ok(selection)
}

/// An entry of `objects` whose requests have been sent.
struct Applied<'a> {
    object: &'a Object,
    start_ns: u64,
    has_objects: bool,
    /// Upper bound on the number of objects for which every operation failed.
    failed: u64,
    /// Namespaces and names of the VMs whose run state the entry changes.
    state_changes: BTreeSet<(String, String)>,
}

fn apply<'a>(
    execution: &mut Execution<'_>,
    plan: JobPlan<'_>,
    (index, object): (usize, &'a Object),
    selection: &Selection,
    iterations: std::ops::Range<u64>,
) -> Result<Applied<'a>, Failure> {
    let start_ns = start_operation(execution, object)?;
    let operations_per_object = (iterations.end - iterations.start).max(1);
    let failed = operate(execution, plan, index, selection, iterations)? / operations_per_object;
    let targets = selection
        .objects
        .iter()
        .filter(|_| kubevirt::changes_run_state(object));
    Ok(Applied {
        object,
        start_ns,
        has_objects: !selection.objects.is_empty(),
        failed,
        state_changes: targets
            .map(|target| (target.namespace.clone(), target.name.clone()))
            .collect(),
    })
}

/// Returns the time from which changes to the objects are attributed to the operation.
fn start_operation(execution: &Execution<'_>, object: &Object) -> Result<u64, Failure> {
    if matches!(&*object.kube_virt_op, "restart" | "migrate") {
        kubevirt::sleep_until_next_second(execution.start_unix_us)?;
    }
    Ok(run::now_ns())
}

pub(crate) fn target_kind(plan: JobPlan<'_>, object: &Object) -> manifest::Kind {
    let (api_version, kind) = match &*plan.job.job_type {
        "kubevirt" => ("kubevirt.io/v1", "VirtualMachine"),
        _ => ("v1", ""),
    };
    let or_default = |value: &str, default: &str| match value {
        "" => default.to_owned(),
        value => value.to_owned(),
    };
    manifest::Kind {
        api_version: or_default(&object.api_version, api_version),
        kind: or_default(&object.kind, kind),
    }
}

/// Returns the number of operations that failed.
fn operate(
    execution: &mut Execution<'_>,
    plan: JobPlan<'_>,
    index: usize,
    selection: &Selection,
    iterations: std::ops::Range<u64>,
) -> Result<u64, Failure> {
    let (job, run_id) = (plan.job, execution.run_id);
    let Some(object) = job.objects.get(index) else {
        return Ok(0);
    };
    let kind = &selection.kind;
    let action = match &*job.job_type {
        "kubevirt" => format!("{} machines", object.kube_virt_op),
        job_type => format!("{job_type} {}", kind.kind),
    };
    let total = selection.objects.len() as u64 * (iterations.end - iterations.start);
    let mut bulk = PacedBulk::new(format!("{action} of {}", job.name), total);
    let mut skipped = Vec::new();
    for iteration in iterations {
        for target in &selection.objects {
            let (namespace, name) = (&*target.namespace, &*target.name);
            let operation = match &*job.job_type {
                "delete" => Ok(Some(Operation::delete(Kind::from(kind), namespace, name))),
                "read" => Ok(Some(Operation::get(Kind::from(kind), namespace, name))),
                "patch" => patch(plan, run_id, (index, kind), (iteration, target)),
                _ => kubevirt::operation(plan, run_id, object, (iteration, target)).map(Some),
            };
            match operation {
                Ok(Some(operation)) => bulk.push(&mut execution.limiter, operation)?,
                Ok(None) => {}
                Err(failure) if failure.code == "not-found" => skipped.push(failure.message),
                Err(failure) => return Err(failure),
            }
        }
    }
    if let Some(first) = skipped.first() {
        let message = format!("{first} ({} of {total} operations skipped)", skipped.len());
        execution.problems.add(code::OPERATION_FAILED, message);
    }
    let (outcome, failures) = bulk.finish(&mut execution.limiter)?;
    execution.changed += outcome.succeeded;
    if let Some(message) = failures {
        execution.problems.add(code::OPERATION_FAILED, message);
    }
    if kind.kind == "Namespace" && job.job_type == "delete" {
        for object in &selection.objects {
            execution.namespaces.forget(&object.name);
        }
    }
    Ok(outcome.failed + skipped.len() as u64)
}

fn wait_for_all(
    execution: &mut Execution<'_>,
    plan: JobPlan<'_>,
    mut applied: &[Applied<'_>],
) -> Result<(), Failure> {
    while let Some((entry, later)) = applied.split_first() {
        wait(execution, plan, entry, later)?;
        applied = later;
    }
    Ok(())
}

/// Waits for the objects of `entry`. `later` holds the entries that were applied after it. A VM that they unpaused or
/// stopped, for example, will never reach the condition of `entry` again.
fn wait(
    execution: &mut Execution<'_>,
    plan: JobPlan<'_>,
    entry: &Applied<'_>,
    later: &[Applied<'_>],
) -> Result<(), Failure> {
    let object = entry.object;
    let mut target = WaitTarget::for_object(object, target_kind(plan, object), execution.run_id)?;
    if plan.job.job_type == "kubevirt" && object.wait_options.custom_status_paths.is_empty() {
        let operation_unix_us = execution.start_unix_us + entry.start_ns / 1000;
        target = target.map(|mut target| {
            let changed_later = later.iter().flat_map(|later| &later.state_changes);
            target.excluded = changed_later.cloned().collect();
            target.tolerated = entry.failed;
            kubevirt::wait_target(object, target, operation_unix_us)
        });
    }
    let Some(mut target) = target else {
        return Ok(());
    };
    let options = &object.wait_options;
    let has_options = !options.kind.is_empty()
        || !options.label_selector.is_empty()
        || !options.custom_status_paths.is_empty();
    let expects_objects = match &*plan.job.job_type {
        "delete" => false,
        "kubevirt" => target.excluded.is_empty(),
        // By default, a job waits for the run's own objects of the kind, even if it has selected older objects.
        _ => has_options,
    };
    // An entry without objects has been reported already.
    target.may_be_empty = !(expects_objects && entry.has_objects);
    target.wait(plan.job, execution)
}

/// Returns `None` if there is no template. The missing file is reported as a warning before the run.
fn patch(
    plan: JobPlan<'_>,
    run_id: &str,
    (index, kind): (usize, &manifest::Kind),
    (iteration, target): (u64, &SelectedObject),
) -> Result<Option<Operation>, Failure> {
    let entry = plan.job.objects.get(index);
    let template = plan.templates.get(index).and_then(Option::as_ref);
    let (Some(object), Some(template)) = (entry, template) else {
        return Ok(None);
    };
    // Patches have no replicas: pass 0.
    let documents = template.documents(run_id, iteration, 0)?;
    let Some(mut body) = documents.into_iter().next() else {
        return Ok(None);
    };
    let patch_type = match &*object.patch_type {
        "application/json-patch+json" => "json",
        "application/merge-patch+json" => "merge",
        "application/apply-patch+yaml" => {
            let patch_name = body["metadata"]["name"].as_str().unwrap_or_default();
            if !["", &target.name].contains(&patch_name) {
                let (file, name) = (&object.object_template, &target.name);
                let message = format!(
                    "cannot apply {file} to {name}: the patch sets metadata.name to {patch_name}"
                );
                // With this code, `operate` skips the object instead of ending the run.
                return Err(Failure::new("not-found", message));
            }
            if let Some(metadata) = manifest::map_at_path(&mut body, &["metadata"]) {
                metadata.insert("name".to_owned(), (&*target.name).into());
                metadata.insert("namespace".to_owned(), (&*target.namespace).into());
            }
            return Ok(Some(Operation::apply(&body)));
        }
        _ => "strategic",
    };
    let kind = Kind::from(kind);
    let (namespace, name) = (&*target.namespace, &*target.name);
    Ok(Some(Operation::patch(
        kind, namespace, name, patch_type, &body,
    )))
}
