//! Jobs that operate on existing objects: delete, patch, read and kubevirt.

use std::collections::BTreeSet;

use kperf_sdk::benchmark::prelude::*;
use workload::{label, manifest};

use crate::{
    execute::{Execution, Work, pause},
    file::Object,
    found::{Found, FoundObject, note_unknown_kind},
    kubevirt,
    pace::PacedBulk,
    wait::Awaited,
};

pub(crate) fn run(execution: &mut Execution<'_>, work: Work<'_>) -> Result<(), Failure> {
    let before = execution.changed;
    if work.job.is_sequential() {
        one_after_the_other(execution, work)?;
    } else {
        all_at_once(execution, work)?;
    }
    if work.job.job_type != "delete" {
        run::report_metric(
            "operations",
            (execution.changed - before) as f64,
            "objects",
            &[label("job", &work.job.name)],
        );
    }
    Ok(())
}

/// `executionMode: sequential`: each iteration handles all kinds, and waits after each kind or after the iteration.
fn one_after_the_other(execution: &mut Execution<'_>, work: Work<'_>) -> Result<(), Failure> {
    let job = work.job;
    let deletes = job.job_type == "delete";
    let iterations = if deletes { 1 } else { job.job_iterations };
    for iteration in 0..iterations {
        let mut applied = Vec::with_capacity(job.objects.len());
        for (index, object) in job.objects.iter().enumerate() {
            let found = find(execution, work, object)?;
            let entry = apply(
                execution,
                work,
                (index, object),
                &found,
                iteration..iteration + 1,
            )?;
            if job.object_wait {
                wait(execution, work, &entry, &[])?;
            }
            applied.push(entry);
            if deletes && job.wait_for_deletion {
                found.wait_none_left(job, &mut execution.problems)?;
            }
            pause("wait between objects", job.object_delay.ns)?;
        }
        if job.wait_when_finished && !deletes {
            wait_for_all(execution, work, &applied)?;
        }
        pause("wait between iterations", job.job_iteration_delay.ns)?;
    }
    Ok(())
}

/// `executionMode: parallel`: all iterations of one kind run before the next kind. The objects are selected once, at
/// the start.
fn all_at_once(execution: &mut Execution<'_>, work: Work<'_>) -> Result<(), Failure> {
    let job = work.job;
    let objects = job.objects.iter();
    let found = objects.map(|object| find(execution, work, object));
    let found = found.collect::<Result<Vec<_>, _>>()?;
    let mut applied = Vec::with_capacity(job.objects.len());
    for (entry, found) in job.objects.iter().enumerate().zip(&found) {
        applied.push(apply(execution, work, entry, found, 0..job.job_iterations)?);
    }
    wait_for_all(execution, work, &applied)
}

/// Selects the objects of an entry. As with kube-burner's client, the list counts against the job's rate limit.
fn find(execution: &mut Execution<'_>, work: Work<'_>, object: &Object) -> Result<Found, Failure> {
    execution.limiter.wait()?;
    let found = Found::by(&kind_of(work, object), &object.selector())?;
    if let Err(unknown) = &found.tracker {
        note_unknown_kind(work.job, unknown, &mut execution.problems);
    } else if found.objects.is_empty() {
        let job = work.job;
        let message = format!(
            "{} job {}: no {} matches the labelSelector `{}`",
            job.job_type,
            job.name,
            found.kind.kind,
            object.selector()
        );
        execution.warn_once("no-match", message);
    }
    Ok(found)
}

/// An entry of `objects` whose requests have been sent.
struct Applied<'a> {
    object: &'a Object,
    began_ns: u64,
    /// Upper bound on the number of objects for which every operation failed.
    failed: u64,
    /// Namespaces and names of the VMs whose run state the entry changes.
    state_changes: BTreeSet<(String, String)>,
}

fn apply<'a>(
    execution: &mut Execution<'_>,
    work: Work<'_>,
    (index, object): (usize, &'a Object),
    found: &Found,
    iterations: std::ops::Range<u64>,
) -> Result<Applied<'a>, Failure> {
    let began_ns = begin(execution, object)?;
    let operations_per_object = (iterations.end - iterations.start).max(1);
    let failed = operate(execution, work, index, found, iterations)? / operations_per_object;
    let targets = found
        .objects
        .iter()
        .filter(|_| kubevirt::changes_run_state(object));
    Ok(Applied {
        object,
        began_ns,
        failed,
        state_changes: targets
            .map(|target| (target.namespace.clone(), target.name.clone()))
            .collect(),
    })
}

/// Returns the time from which changes to the objects are attributed to the operation.
fn begin(execution: &Execution<'_>, object: &Object) -> Result<u64, Failure> {
    if matches!(&*object.kube_virt_op, "restart" | "migrate") {
        kubevirt::begin_second(execution.start_unix_us)?;
    }
    Ok(run::now_ns())
}

pub(crate) fn kind_of(work: Work<'_>, object: &Object) -> manifest::Kind {
    let (api_version, kind) = match &*work.job.job_type {
        "kubevirt" => ("kubevirt.io/v1", "VirtualMachine"),
        _ => ("v1", ""),
    };
    let or = |given: &str, default: &str| match given {
        "" => default.to_owned(),
        given => given.to_owned(),
    };
    manifest::Kind {
        api_version: or(&object.api_version, api_version),
        kind: or(&object.kind, kind),
    }
}

/// Returns the number of operations that failed.
fn operate(
    execution: &mut Execution<'_>,
    work: Work<'_>,
    index: usize,
    found: &Found,
    iterations: std::ops::Range<u64>,
) -> Result<u64, Failure> {
    let (job, run_id) = (work.job, execution.run_id);
    let Some(object) = job.objects.get(index) else {
        return Ok(0);
    };
    let kind = &found.kind;
    let what = match &*job.job_type {
        "kubevirt" => format!("{} machines", object.kube_virt_op),
        job_type => format!("{job_type} {}", kind.kind),
    };
    let total = found.objects.len() as u64 * (iterations.end - iterations.start);
    let mut bulk = PacedBulk::new(format!("{what} of {}", job.name), total);
    let mut unfit = Vec::new();
    for iteration in iterations {
        for target in &found.objects {
            let (namespace, name) = (&*target.namespace, &*target.name);
            let operation = match &*job.job_type {
                "delete" => Ok(Some(Operation::delete(Kind::from(kind), namespace, name))),
                "read" => Ok(Some(Operation::get(Kind::from(kind), namespace, name))),
                "patch" => patch(work, run_id, (index, kind), (iteration, target)),
                _ => kubevirt::operation(work, run_id, object, (iteration, target)).map(Some),
            };
            match operation {
                Ok(Some(operation)) => bulk.push(&mut execution.limiter, operation)?,
                Ok(None) => {}
                Err(failure) if failure.code == "not-found" => unfit.push(failure.message),
                Err(failure) => return Err(failure),
            }
        }
    }
    if let Some(first) = unfit.first() {
        let message = format!("{first} ({} of {total} operations skipped)", unfit.len());
        execution.problems.add("operation-failed", message);
    }
    let (outcome, failures) = bulk.finish(&mut execution.limiter)?;
    execution.changed += outcome.succeeded;
    if let Some(message) = failures {
        execution.problems.add("operation-failed", message);
    }
    if kind.kind == "Namespace" && job.job_type == "delete" {
        for object in &found.objects {
            execution.namespaces.forget(&object.name);
        }
    }
    Ok(outcome.failed + unfit.len() as u64)
}

fn wait_for_all(
    execution: &mut Execution<'_>,
    work: Work<'_>,
    mut applied: &[Applied<'_>],
) -> Result<(), Failure> {
    while let Some((entry, later)) = applied.split_first() {
        wait(execution, work, entry, later)?;
        applied = later;
    }
    Ok(())
}

/// Waits for the objects of `entry`. `later` holds the entries that were applied after it. A VM that they unpaused or
/// stopped, for example, will never reach the condition of `entry` again.
fn wait(
    execution: &mut Execution<'_>,
    work: Work<'_>,
    entry: &Applied<'_>,
    later: &[Applied<'_>],
) -> Result<(), Failure> {
    let object = entry.object;
    let mut awaited = Awaited::of(object, kind_of(work, object), execution.run_id)?;
    if work.job.job_type == "kubevirt" && object.wait_options.custom_status_paths.is_empty() {
        let began_unix_us = execution.start_unix_us + entry.began_ns / 1000;
        awaited = awaited.map(|awaited| Awaited {
            excluded: later
                .iter()
                .flat_map(|later| &later.state_changes)
                .cloned()
                .collect(),
            tolerated: entry.failed,
            ..kubevirt::awaited(object, awaited, began_unix_us)
        });
    }
    match awaited {
        Some(awaited) => awaited.wait(work.job, &mut execution.problems),
        None => Ok(()),
    }
}

/// Returns `None` if there is no template. The missing file is reported as a warning before the run.
fn patch(
    work: Work<'_>,
    run_id: &str,
    (index, kind): (usize, &manifest::Kind),
    (iteration, target): (u64, &FoundObject),
) -> Result<Option<Operation>, Failure> {
    let entry = work.job.objects.get(index);
    let template = work.templates.get(index).and_then(Option::as_ref);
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
            let named = body["metadata"]["name"].as_str().unwrap_or_default();
            if !["", &target.name].contains(&named) {
                let (file, name) = (&object.object_template, &target.name);
                let message = format!(
                    "cannot apply {file} to {name}: the patch sets metadata.name to {named}"
                );
                return Err(Failure::new("not-found", message));
            }
            if let Some(metadata) = manifest::fields_at(&mut body, &["metadata"]) {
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
