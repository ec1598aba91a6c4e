//! Dry run: describes each action of the jobs in one line, and declares the operations for the host's preview.
//!
//! To *declare* a request is to tell the host that a real run would send it, so that the host can check the permission.

use kperf_sdk::benchmark::prelude::*;
use workload::{
    dry_run_preview::{self, Need},
    manifest,
};

use crate::{
    config_file::{Hook, Job, Object},
    config_loader::LoadedConfig,
    earlier_runs,
    execute::JobPlan,
    existing_object_jobs, kubevirt, measure,
    names::code,
    namespaces,
    object_selector::Selection,
    preload_images,
    readiness_wait::{WaitSpec, WaitTarget},
    standalone_measurement, watch_scope,
};

pub(crate) fn run(context: &RunContext, source: &LoadedConfig) -> Result<(), Failure> {
    let global = &source.file.global;
    // The number of nodes is only a fact in the report.
    let need = if global.cluster_health {
        Need::Required
    } else {
        Need::Optional
    };
    need.declare_watch(&Kind::new("v1", "Node"), "");
    for hook in &global.hooks {
        print_message(&describe_hook(hook));
    }
    if source.file.jobs.is_empty() {
        measure::declare_requests(&global.measurements, &Job::default());
        print_message(&standalone_measurement::describe(&source.file));
    }
    for (job, templates) in source.file.jobs.iter().zip(&source.templates) {
        for line in describe(context, JobPlan { job, templates })? {
            print_message(&line);
        }
        let plan = JobPlan { job, templates };
        measure::declare_requests(&global.measurements, job);
        if job.job_type == "create" {
            preload_images::declare_requests(plan, context)?;
            earlier_runs::declare_deletions(context, global, plan)?;
            declare_creations(context, plan, global.deletion_strategy == "gvr")?;
            continue;
        }
        for object in &job.objects {
            dry_run_preview::declare(selector_operations(&context.run_id, plan, object));
            let kind = existing_object_jobs::target_kind(plan, object);
            if let Some(wait) = WaitTarget::for_object(object, kind, &context.run_id)? {
                watch_scope::declare(Need::Required, &Kind::from(&wait.kind));
            }
        }
    }
    Ok(())
}

/// Declares the creation, the watches and the deletion of each kind, and the job's namespaces if the job uses them.
fn declare_creations(
    context: &RunContext,
    plan: JobPlan<'_>,
    deletes_by_kind: bool,
) -> Result<(), Failure> {
    let job = plan.job;
    let deletes_all = job.gc || job.incremental_load.is_some();
    let churns_objects = job.churn().is_some_and(|churn| churn.mode == "objects");
    let churns_namespaces = job.churn().is_some() && !churns_objects;
    let owns_namespaces = workload::namespaces::existing(context).is_none();
    if owns_namespaces && (deletes_all || churns_namespaces) {
        Need::Required.declare(&["get", "delete"], &Kind::new("v1", "Namespace"), "");
    }
    for (object, mut namespace, first) in plan.first_objects(&context.run_id)? {
        let kind = Kind::from(&manifest::Kind::from_manifest(&first));
        let is_deleted_with_namespace = owns_namespaces && namespace.is_empty() && !deletes_by_kind;
        let needs_delete =
            churns_objects || object.group.gc || (deletes_all && !is_deleted_with_namespace);
        let mut iterations = Vec::from_iter(0..job.max_iterations());
        if namespace.is_empty() {
            // The job's first namespace stands for all of its namespaces.
            namespace = namespaces::name_for_iteration(plan, 0);
            iterations.retain(|iteration| namespaces::index_for_iteration(plan, *iteration) == 0);
            dry_run_preview::declare(owns_namespaces.then(dry_run_preview::namespace_creation));
        }
        let count = object.count(&iterations);
        dry_run_preview::declare_creations(&first, &namespace, count);
        if let Some(wait) = WaitSpec::for_object(object, &first, &context.run_id)? {
            watch_scope::declare(Need::Required, &Kind::from(&wait.target.kind));
        }
        if job.verify_objects || needs_delete {
            watch_scope::declare(Need::Required, &kind);
        }
        if needs_delete {
            Need::Required.declare(&["delete"], &kind, &namespace);
        }
    }
    Ok(())
}

/// Returns the requests of a delete, patch, read or kubevirt job for the objects that its selector currently matches.
fn selector_operations(run_id: &str, plan: JobPlan<'_>, object: &Object) -> Vec<Operation> {
    let kind = existing_object_jobs::target_kind(plan, object);
    let selection = Selection::new(&kind, &object.selector())
        .inspect_err(|failure| {
            dry_run_preview::warn_incomplete(&format!("job {}", plan.job.name), failure)
        })
        .ok();
    let kind = Kind::from(
        selection
            .as_ref()
            .map_or(&kind, |selection| &selection.kind),
    );
    let targets = selection.iter().flat_map(|selection| &selection.objects);
    let operation = |namespace: &str, name: &str| match &*plan.job.job_type {
        "delete" => Operation::delete(kind.clone(), namespace, name),
        "patch" => Operation::merge_patch(kind.clone(), namespace, name, &json!({})),
        _ => Operation::get(kind.clone(), namespace, name),
    };
    if plan.job.job_type == "kubevirt" {
        return targets
            .filter_map(|target| kubevirt::operation(plan, run_id, object, (0, target)).ok())
            .collect();
    }
    let mut operations: Vec<Operation> = targets
        .map(|target| operation(&target.namespace, &target.name))
        .collect();
    if operations.is_empty() {
        // An earlier job may create the objects, so the permission is still needed.
        operations.push(operation(watch_scope::namespace(&kind), ""));
    }
    operations
}

fn print_message(line: &str) {
    run::progress(line, 0, 0);
    findings::info(code::DRY_RUN, line);
}

fn describe_hook(hook: &Hook) -> String {
    let (command, when) = (hook.cmd.join(" "), &hook.when);
    format!("run the {when} hook `{command}` if --allow permits it")
}

fn describe(context: &RunContext, plan: JobPlan<'_>) -> Result<Vec<String>, Failure> {
    let run_id = &*context.run_id;
    let JobPlan { job, templates } = plan;
    let mut lines = vec![format!(
        "job {}: {}, {}, {} objects/s",
        job.name,
        job.job_type,
        kperf_text::count(job.job_iterations, "iteration"),
        job.effective_qps()
    )];
    if preload_images::is_enabled(&plan) && workload::namespaces::existing(context).is_none() {
        let images: Vec<String> = preload_images::images(plan, run_id)?.into_iter().collect();
        let line = format!(
            "job {}: pre-pull {} on all real nodes (preLoadImages); skipped if all nodes are virtual",
            job.name,
            images.join(", ")
        );
        lines.extend((!images.is_empty()).then_some(line));
    }
    let hooks = job.hooks.iter();
    lines.extend(hooks.map(|hook| format!("job {}: {}", job.name, describe_hook(hook))));
    for (object, template) in job.objects.iter().zip(templates) {
        if job.job_type == "create" && object.replicas == 0 {
            continue;
        }
        let Some(template) = template.as_ref().filter(|_| job.job_type == "create") else {
            let target = if object.kind.is_empty() {
                &object.kube_virt_op
            } else {
                &object.kind
            };
            lines.push(format!(
                "job {}: {} {target} with labels {}",
                job.name,
                job.job_type,
                object.selector()
            ));
            continue;
        };
        let iterations: Vec<u64> = (0..job.job_iterations).collect();
        let count = object.count(&iterations);
        let (iteration, replica) = (0, 1);
        for first in template.objects(run_id, iteration, replica)? {
            let text = |pointer: &str| first.pointer(pointer).and_then(Value::as_str);
            lines.push(format!(
                "job {}: create {count} {}, the first is {}",
                job.name,
                text("/kind").unwrap_or_default(),
                text("/metadata/name").unwrap_or("named by the server")
            ));
        }
    }
    Ok(lines)
}
