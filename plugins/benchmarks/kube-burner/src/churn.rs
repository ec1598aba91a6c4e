//! Churn: deletes and recreates a part of a job's objects in cycles.
//!
//! An *entry* is one YAML document of a job's object templates; see [`ObjectEntry`].

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;
use workload::{label, manifest};

use crate::{
    config_file::{Churn, Job},
    create_job::CreateJob,
    execute::{Execution, pause},
    job_objects::ObjectEntry,
    names::{code, metric},
    namespaces,
    object_selector::{Pacing, SelectedObject, Selection},
    rate_limiter::PacedBulk,
};

/// Fields that are specific to one instance of an object, grouped by the JSON pointer of their parent.
const INSTANCE_FIELDS: [(&str, &[&str]); 3] = [
    (
        "/metadata",
        &[
            "resourceVersion",
            "uid",
            "selfLink",
            "generation",
            "deletionTimestamp",
            "deletionGracePeriodSeconds",
            "finalizers",
            "ownerReferences",
            "managedFields",
        ],
    ),
    (
        "/spec/selector/matchLabels",
        &["batch.kubernetes.io/controller-uid"],
    ),
    (
        "/spec/template/metadata/labels",
        &["batch.kubernetes.io/controller-uid", "controller-uid"],
    ),
];

/// Identifies an object by entry index, iteration and replica.
type ObjectKey = (usize, u64, u64);

pub(crate) fn run(
    execution: &mut Execution<'_>,
    creation: &mut CreateJob<'_>,
    churn: &Churn,
) -> Result<(), Failure> {
    let start_ns = run::now_ns();
    let duration_ns = u64::try_from(churn.duration.ns).unwrap_or(0);
    let is_over = |cycles: u64| {
        let is_expired = duration_ns > 0 && run::now_ns() >= start_ns.saturating_add(duration_ns);
        is_expired || churn.cycles > 0 && cycles >= churn.cycles
    };
    let mut created_in_cycle = BTreeMap::new();
    let mut cycles = 0;
    creation.is_churning = true;
    while !is_over(cycles) {
        run::progress("churn", cycles, churn.cycles);
        execution.last_churn_cycle = (run::now_ns(), Vec::new());
        if churn.mode == "objects" {
            replace_objects(
                execution,
                creation,
                churn,
                cycles + 1,
                &mut created_in_cycle,
            )?;
        } else if !replace_namespaces(execution, creation, churn)? {
            let message = "churn was skipped: the job created no namespaces";
            findings::warning(code::NO_CHURN, message);
            break;
        }
        cycles += 1;
        pause("wait between churn cycles", churn.delay.ns)?;
    }
    let end_ns = run::now_ns();
    execution.churn_ns = Some((start_ns, end_ns));
    let labels = [label("job", &creation.plan.job.name)];
    for (name, value, unit) in [
        (metric::CHURN_CYCLES, cycles as f64, "cycles"),
        (metric::CHURN_START, start_ns as f64 / 1e9, "seconds"),
        (metric::CHURN_END, end_ns as f64 / 1e9, "seconds"),
    ] {
        run::report_metric(name, value, unit, &labels);
    }
    Ok(())
}

/// Returns `percent` percent of `total`, but at least 1 unless `total` is 0.
fn churn_count(percent: u64, total: usize) -> usize {
    let part = total as u64 * percent.min(100) / 100;
    usize::try_from(part).unwrap_or(total).max(1).min(total)
}

/// Deletes a range of consecutive namespaces and the cluster-scoped objects of their iterations, and recreates them.
/// Returns false if the job created no namespaces.
fn replace_namespaces(
    execution: &mut Execution<'_>,
    creation: &mut CreateJob<'_>,
    churn: &Churn,
) -> Result<bool, Failure> {
    let plan = creation.plan;
    let has_job_namespace = |iteration: &u64| {
        let name = namespaces::name_for_iteration(plan, *iteration);
        execution.namespaces.is_created_by(&name, plan)
    };
    let candidates: Vec<u64> = (0..plan.job.job_iterations)
        .filter(has_job_namespace)
        .collect();
    let numbers: BTreeSet<u64> = candidates
        .iter()
        .map(|iteration| namespaces::index_for_iteration(plan, *iteration))
        .collect();
    let numbers: Vec<u64> = numbers.into_iter().collect();
    // Iterations that share an object are replaced together.
    let repeat_intervals = creation
        .entries
        .iter()
        .map(|entry| entry.object.repeat_every_n_iterations);
    let block_size = usize::try_from(repeat_intervals.max().unwrap_or(1).max(1)).unwrap_or(1);
    // Choose whole blocks, starting at a block boundary. With 10 namespaces and blocks of 4, 30% is rounded up to 4
    // namespaces, which start at position 0 or 4.
    let max_count = match numbers.len() / block_size * block_size {
        0 => numbers.len(),
        max_count => max_count,
    };
    let count = churn_count(churn.percent, numbers.len()).next_multiple_of(block_size);
    let count = count.min(max_count);
    if count == 0 {
        return Ok(false);
    }
    let start_positions = (numbers.len() - count) / block_size + 1;
    let first = execution.random.below(start_positions as u64) * block_size as u64;
    let chosen: BTreeSet<u64> = (numbers.into_iter())
        .skip(usize::try_from(first).unwrap_or(0))
        .take(count)
        .collect();
    let is_chosen =
        |iteration: &u64| chosen.contains(&namespaces::index_for_iteration(plan, *iteration));
    let iterations: Vec<u64> = candidates.into_iter().filter(is_chosen).collect();

    let mut cluster_scoped = Vec::new();
    for entry in creation.entries.iter().filter(|entry| !entry.is_namespaced) {
        let mut selection = Selection::new(&entry.kind, &entry.selector(plan, execution.run_id))?;
        let is_chosen =
            |object: &SelectedObject| iterations.binary_search(&object.iteration).is_ok();
        selection.objects.retain(is_chosen);
        let name = format!("delete {} for churn", entry.kind.kind);
        let deleted =
            selection.delete_in_foreground(&name, Pacing::Unlimited, &mut execution.problems)?;
        cluster_scoped.push((selection, deleted));
    }
    let names: BTreeSet<String> = iterations
        .iter()
        .map(|iteration| namespaces::name_for_iteration(plan, *iteration))
        .collect();
    let names: Vec<String> = names.into_iter().collect();
    execution
        .namespaces
        .delete(&names, plan, &mut execution.problems)?;
    for (selection, deleted) in cluster_scoped {
        wait_for_deletion(execution, plan.job, &selection, deleted)?;
    }
    for entry in &mut creation.entries {
        let is_deleted = !entry.is_namespaced || entry.is_in_job_namespaces();
        if let Some(group) = entry.group.as_mut().filter(|_| is_deleted) {
            group.record_deletions(entry.object.count(&iterations))?;
        }
    }
    pause(
        "wait before recreating churned objects",
        churn.delete_delay.ns,
    )?;
    let is_recreation = true;
    creation.create(execution, &iterations, is_recreation)?;
    Ok(true)
}

/// Replaces the oldest objects of each entry. `created_in_cycle` holds the cycle in which each object was last created.
fn replace_objects(
    execution: &mut Execution<'_>,
    creation: &mut CreateJob<'_>,
    churn: &Churn,
    cycle: u64,
    created_in_cycle: &mut BTreeMap<ObjectKey, u64>,
) -> Result<(), Failure> {
    let plan = creation.plan;
    let mut replaced = Vec::new();
    for entry in creation.entries.iter_mut().filter(is_churned) {
        execution.limiter.wait()?;
        let mut selection =
            Selection::with_bodies(&entry.kind, &entry.selector(plan, execution.run_id))?;
        let key = |object: &SelectedObject| (entry.index, object.iteration, object.replica);
        // An object that was never replaced has no cycle, so it sorts first.
        let age =
            |object: &SelectedObject| (created_in_cycle.get(&key(object)).copied(), key(object));
        selection.objects.sort_by_key(age);
        selection
            .objects
            .truncate(churn_count(churn.percent, selection.objects.len()));
        let (kind, objects) = (Kind::from(&selection.kind), selection.objects.iter_mut());
        // A body is empty if it was too large for the tracker to store.
        for object in objects.filter(|object| object.body.is_empty()) {
            object.body = cluster::get(&kind, &object.namespace, &object.name)?;
        }
        // Plugin memory is limited, so keep only the fields that are needed to recreate the object.
        for object in &mut selection.objects {
            let manifest = trim_object(&selection.kind, &object.body)?;
            entry
                .planned
                .add(&manifest, &execution.measurement_selector);
            object.body = manifest.to_string();
        }
        let name = format!("delete {} for churn", entry.kind.kind);
        let (limiter, problems) = (&mut execution.limiter, &mut execution.problems);
        let deleted = selection.delete_in_foreground(&name, Pacing::Limited(limiter), problems)?;
        if let Some(group) = &mut entry.group {
            group.record_deletions(deleted)?;
        }
        replaced.push((selection, deleted));
    }
    for (selection, deleted) in &replaced {
        wait_for_deletion(execution, plan.job, selection, *deleted)?;
    }
    pause(
        "wait before recreating churned objects",
        churn.delete_delay.ns,
    )?;
    recreate_oldest_first(execution, creation, &replaced, cycle, created_in_cycle)?;
    let (all_groups, all_namespaces) = (None, None);
    creation.wait(execution, all_groups, all_namespaces)
}

/// Recreates deleted objects in the order in which they were last created. `replaced` holds the selection and the
/// number of deletions of each churned entry.
fn recreate_oldest_first(
    execution: &mut Execution<'_>,
    creation: &mut CreateJob<'_>,
    replaced: &[(Selection, u64)],
    cycle: u64,
    created_in_cycle: &mut BTreeMap<ObjectKey, u64>,
) -> Result<(), Failure> {
    let plan = creation.plan;
    let total = replaced.iter().map(|(_, deleted)| deleted).sum();
    let mut bulk = PacedBulk::new(format!("create {}", plan.job.name), total);
    let mut oldest_first = Vec::new();
    let entries = creation.entries.iter_mut().filter(is_churned);
    for (entry, (selection, _)) in entries.zip(replaced) {
        entry.pushed += selection.objects.len() as u64;
        for object in &selection.objects {
            let (iteration, replica) = (object.iteration, object.replica);
            let previous_cycle = created_in_cycle.insert((entry.index, iteration, replica), cycle);
            let age = (
                previous_cycle,
                entry.group_id(),
                iteration,
                entry.index,
                replica,
            );
            oldest_first.push((age, &object.body));
        }
    }
    oldest_first.sort_unstable_by_key(|(age, _)| *age);
    for (_, body) in oldest_first {
        let operation = Operation::create(&serde_json::from_str::<Value>(body)?);
        bulk.push(&mut execution.limiter, operation)?;
    }
    creation.finish_bulk(execution, bulk)
}

/// kube-burner reads each deleted object to verify that it is gone. These reads count against the job's rate limit and
/// lengthen each cycle.
fn wait_for_deletion(
    execution: &mut Execution<'_>,
    job: &Job,
    selection: &Selection,
    deleted: u64,
) -> Result<(), Failure> {
    (0..deleted).try_for_each(|_| execution.limiter.wait())?;
    selection.wait_for_deletions(deleted, job, &mut execution.problems)
}

/// Returns the object that kube-burner creates in place of a deleted one (`trimObject`): the stored object, including
/// fields such as a pod's node, without the instance-specific fields.
fn trim_object(kind: &manifest::Kind, stored: &str) -> Result<Value, Failure> {
    let mut object: Value = serde_json::from_str(stored)?;
    // List items have no `apiVersion` and `kind`.
    object["apiVersion"] = (&*kind.api_version).into();
    object["kind"] = (&*kind.kind).into();
    if let Value::Object(fields) = &mut object {
        // The API server ignores the status on create.
        fields.remove("status");
    }
    for (pointer, fields) in INSTANCE_FIELDS {
        if let Some(Value::Object(parent)) = object.pointer_mut(pointer) {
            parent.retain(|field, _| !fields.contains(&&**field));
        }
    }
    Ok(object)
}

fn is_churned(entry: &&mut ObjectEntry<'_>) -> bool {
    entry.object.churn
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recreated_pod_keeps_node_name_and_drops_server_assigned_metadata() {
        let kind = manifest::Kind::from_manifest(&json!({"apiVersion": "v1", "kind": "Pod"}));
        let stored = json!({
            "metadata": {"name": "p", "uid": "1", "resourceVersion": "2", "ownerReferences": [], "labels": {"a": "b"}},
            "spec": {"nodeName": "n"},
        });
        let expected = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "p", "labels": {"a": "b"}}, "spec": {"nodeName": "n"},
        });
        assert_eq!(trim_object(&kind, &stored.to_string()).unwrap(), expected);
    }
}
