//! Churn: deletes and recreates a part of a job's objects in cycles.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;
use workload::{label, manifest};

use crate::{
    create::Creation,
    entry::Entry,
    execute::{Execution, pause},
    file::{Churn, Job},
    found::{Found, FoundObject},
    namespaces,
    pace::PacedBulk,
};

/// Fields that are specific to one instance of an object, grouped by the JSON pointer of their parent.
const OWN_FIELDS: [(&str, &[&str]); 3] = [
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
type Key = (usize, u64, u64);

pub(crate) fn run(
    execution: &mut Execution<'_>,
    creation: &mut Creation<'_>,
    churn: &Churn,
) -> Result<(), Failure> {
    let began_ns = run::now_ns();
    let duration_ns = u64::try_from(churn.duration.ns).unwrap_or(0);
    let is_over = |cycles: u64| {
        let by_time = duration_ns > 0 && run::now_ns() >= began_ns.saturating_add(duration_ns);
        by_time || churn.cycles > 0 && cycles >= churn.cycles
    };
    let mut made_in = BTreeMap::new();
    let mut cycles = 0;
    while !is_over(cycles) {
        run::progress("churn", cycles, churn.cycles);
        if churn.mode == "objects" {
            replace_objects(execution, creation, churn, (cycles + 1, &mut made_in))?;
        } else if !replace_namespaces(execution, creation, churn)? {
            let message = "churn was skipped: the job created no namespaces";
            findings::warning("no-churn", message);
            break;
        }
        cycles += 1;
        pause("wait between cycles", churn.delay.ns)?;
    }
    let ended_ns = run::now_ns();
    execution.churn_ns = Some((began_ns, ended_ns));
    let labels = [label("job", &creation.work.job.name)];
    for (name, value, unit) in [
        ("churn_cycles", cycles as f64, "cycles"),
        ("churn_start", began_ns as f64 / 1e9, "seconds"),
        ("churn_end", ended_ns as f64 / 1e9, "seconds"),
    ] {
        run::report_metric(name, value, unit, &labels);
    }
    Ok(())
}

/// Returns `percent` percent of `total`, but at least 1 unless `total` is 0.
fn share(percent: u64, all: usize) -> usize {
    let part = all as u64 * percent.min(100) / 100;
    usize::try_from(part).unwrap_or(all).max(1).min(all)
}

/// Deletes a range of consecutive namespaces and the cluster-scoped objects of their iterations, and recreates them.
/// Returns false if the job created no namespaces.
fn replace_namespaces(
    execution: &mut Execution<'_>,
    creation: &mut Creation<'_>,
    churn: &Churn,
) -> Result<bool, Failure> {
    let work = creation.work;
    let is_own = |at: &u64| {
        let name = namespaces::name_of(work, *at);
        execution.namespaces.is_of_job(&name, work)
    };
    let own: Vec<u64> = (0..work.job.job_iterations).filter(is_own).collect();
    let numbers: BTreeSet<u64> = own
        .iter()
        .map(|at| namespaces::number_of(work, *at))
        .collect();
    let numbers: Vec<u64> = numbers.into_iter().collect();
    // Iterations that share an object are replaced together.
    let shared = creation.entries.iter();
    let shared = shared.map(|entry| entry.object.repeat_every_n_iterations);
    let together = usize::try_from(shared.max().unwrap_or(1).max(1)).unwrap_or(1);
    let whole = match numbers.len() / together * together {
        0 => numbers.len(),
        whole => whole,
    };
    let count = share(churn.percent, numbers.len()).next_multiple_of(together);
    let count = count.min(whole);
    if count == 0 {
        return Ok(false);
    }
    let places = (numbers.len() - count) / together + 1;
    let first = execution.random.below(places as u64) * together as u64;
    let chosen: BTreeSet<u64> = (numbers.into_iter())
        .skip(usize::try_from(first).unwrap_or(0))
        .take(count)
        .collect();
    let is_chosen = |at: &u64| chosen.contains(&namespaces::number_of(work, *at));
    let iterations: Vec<u64> = own.into_iter().filter(is_chosen).collect();

    let mut outside = Vec::new();
    for entry in creation.entries.iter().filter(|entry| !entry.is_namespaced) {
        let mut found = Found::by(&entry.kind, &entry.selector(work, execution.run_id))?;
        let is_chosen = |object: &FoundObject| iterations.binary_search(&object.iteration).is_ok();
        found.objects.retain(is_chosen);
        let name = format!("delete {} for churn", entry.kind.kind);
        let gone = found.delete_in_foreground(&name, None, &mut execution.problems)?;
        outside.push((found, gone));
    }
    let names = iterations.iter().map(|at| namespaces::name_of(work, *at));
    let names: BTreeSet<String> = names.collect();
    let names: Vec<String> = names.into_iter().collect();
    execution
        .namespaces
        .delete(&names, work, &mut execution.problems)?;
    for (found, gone) in outside {
        wait_gone(execution, work.job, &found, gone)?;
    }
    for entry in &mut creation.entries {
        let is_deleted = !entry.is_namespaced || entry.is_in_job_namespaces();
        if let Some(group) = entry.group.as_mut().filter(|_| is_deleted) {
            group.forget(entry.object.count(&iterations))?;
        }
    }
    pause("wait before recreating", churn.delete_delay.ns)?;
    creation.create(execution, &iterations, true)?;
    Ok(true)
}

/// Replaces the oldest objects of each entry. `created_in_cycle` holds the cycle in which each object was last created.
fn replace_objects(
    execution: &mut Execution<'_>,
    creation: &mut Creation<'_>,
    churn: &Churn,
    (cycle, made_in): (u64, &mut BTreeMap<Key, u64>),
) -> Result<(), Failure> {
    let work = creation.work;
    let mut replaced = Vec::new();
    for entry in creation.entries.iter_mut().filter(is_churned) {
        execution.limiter.wait()?;
        let mut found = Found::whole(&entry.kind, &entry.selector(work, execution.run_id))?;
        let key = |object: &FoundObject| (entry.index, object.iteration, object.replica);
        let age = |object: &FoundObject| (made_in.get(&key(object)).copied(), key(object));
        found.objects.sort_by_key(age);
        found
            .objects
            .truncate(share(churn.percent, found.objects.len()));
        let (kind, objects) = (Kind::from(&found.kind), found.objects.iter_mut());
        for object in objects.filter(|object| object.stored.is_empty()) {
            object.stored = cluster::get(&kind, &object.namespace, &object.name)?;
        }
        // Plugin memory is limited, so keep only the fields that are needed to recreate the object.
        for object in &mut found.objects {
            object.stored = renewed(&found.kind, &object.stored)?.to_string();
        }
        let name = format!("delete {} for churn", entry.kind.kind);
        let (limiter, problems) = (&mut execution.limiter, &mut execution.problems);
        let gone = found.delete_in_foreground(&name, Some(limiter), problems)?;
        if let Some(group) = &mut entry.group {
            group.forget(gone)?;
        }
        replaced.push((found, gone));
    }
    for (found, gone) in &replaced {
        wait_gone(execution, work.job, found, *gone)?;
    }
    pause("wait before recreating", churn.delete_delay.ns)?;
    let total = replaced.iter().map(|(_, gone)| gone).sum();
    let mut bulk = PacedBulk::new(format!("create {}", work.job.name), total);
    let mut oldest_first = Vec::new();
    let entries = creation.entries.iter_mut().filter(is_churned);
    for (entry, (found, _)) in entries.zip(&replaced) {
        entry.pushed += found.objects.len() as u64;
        for object in &found.objects {
            let (iteration, replica) = (object.iteration, object.replica);
            let before = made_in.insert((entry.index, iteration, replica), cycle);
            let age = (before, entry.group_id(), iteration, entry.index, replica);
            oldest_first.push((age, &object.stored));
        }
    }
    oldest_first.sort_unstable_by_key(|(age, _)| *age);
    for (_, stored) in oldest_first {
        let again = Operation::create(&serde_json::from_str::<Value>(stored)?);
        bulk.push(&mut execution.limiter, again)?;
    }
    creation.finish_bulk(execution, bulk)?;
    creation.wait(execution, None, None)
}

/// kube-burner reads each deleted object to verify that it is gone. These reads count against the job's rate limit and
/// lengthen each cycle.
fn wait_gone(
    execution: &mut Execution<'_>,
    job: &Job,
    found: &Found,
    gone: u64,
) -> Result<(), Failure> {
    (0..gone).try_for_each(|_| execution.limiter.wait())?;
    found.wait_gone(gone, job, &mut execution.problems)
}

/// Returns the object that kube-burner creates in place of a deleted one (`trimObject`): the stored object, including
/// fields such as a pod's node, without the instance-specific fields.
fn renewed(kind: &manifest::Kind, stored: &str) -> Result<Value, Failure> {
    let mut object: Value = serde_json::from_str(stored)?;
    // List items have no `apiVersion` and `kind`.
    object["apiVersion"] = (&*kind.api_version).into();
    object["kind"] = (&*kind.kind).into();
    if let Value::Object(fields) = &mut object {
        // The API server ignores the status on create.
        fields.remove("status");
    }
    for (place, fields) in OWN_FIELDS {
        if let Some(Value::Object(place)) = object.pointer_mut(place) {
            place.retain(|field, _| !fields.contains(&&**field));
        }
    }
    Ok(object)
}

fn is_churned(entry: &&mut Entry<'_>) -> bool {
    entry.object.churn
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_is_created_again_with_its_node() {
        let kind = manifest::Kind::of(&json!({"apiVersion": "v1", "kind": "Pod"}));
        let stored = json!({
            "metadata": {"name": "p", "uid": "1", "resourceVersion": "2", "ownerReferences": [], "labels": {"a": "b"}},
            "spec": {"nodeName": "n"},
        });
        let expected = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "p", "labels": {"a": "b"}}, "spec": {"nodeName": "n"},
        });
        assert_eq!(renewed(&kind, &stored.to_string()).unwrap(), expected);
    }
}
