//! A job's `cleanup`: deletes the objects that earlier runs of a job with the same name have kept.
//!
//! It applies only to a file with an explicit `gc: false`, because other files leave no objects. The dry run declares
//! the deletions, so the host asks for the user's consent.

use std::collections::BTreeSet;

use kperf_sdk::benchmark::prelude::*;
use workload::{Problems, dry_run_preview, manifest};

use crate::{
    config_file::Global,
    execute::{JOB_LABEL, JobPlan},
    object_selector::{Pacing, Selection},
};

/// Declares the deletions of [`delete_objects`].
pub(crate) fn declare_deletions(
    context: &RunContext,
    global: &Global,
    plan: JobPlan<'_>,
) -> Result<(), Failure> {
    for kind in kinds(context, global, plan)? {
        match select(&kind, plan) {
            Ok(selection) => dry_run_preview::declare(selection.objects.iter().map(|object| {
                Operation::delete(Kind::from(&selection.kind), &object.namespace, &object.name)
            })),
            Err(failure) => {
                dry_run_preview::warn_incomplete(&format!("job {}", plan.job.name), &failure);
            }
        }
    }
    Ok(())
}

/// Deletes the objects with the job's label, and waits until they are gone.
pub(crate) fn delete_objects(
    context: &RunContext,
    global: &Global,
    plan: JobPlan<'_>,
    problems: &mut Problems,
) -> Result<(), Failure> {
    for kind in kinds(context, global, plan)? {
        let selection = select(&kind, plan)?;
        if !selection.objects.is_empty() {
            run::start_setup();
            let name = format!("{}: delete earlier {} objects", plan.job.name, kind.kind);
            selection.delete_in_foreground(&name, Pacing::Cleanup, problems)?;
            selection.wait_until_empty(plan.job, problems)?;
        }
    }
    Ok(())
}

fn select(kind: &manifest::Kind, plan: JobPlan<'_>) -> Result<Selection, Failure> {
    Selection::new(kind, &format!("{JOB_LABEL}={}", plan.job.name))
}

/// Returns the kinds to delete, in order. Namespaces come first, because their deletion removes most other objects.
fn kinds(
    context: &RunContext,
    global: &Global,
    plan: JobPlan<'_>,
) -> Result<Vec<manifest::Kind>, Failure> {
    if global.gc != Some(false) || !plan.job.cleanup {
        return Ok(Vec::new());
    }
    let mut kinds = Vec::new();
    if workload::namespaces::existing(context).is_none() {
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace"});
        kinds.push(manifest::Kind::from_manifest(&namespace));
    }
    let objects = plan.first_objects(&context.run_id)?;
    kinds.extend((objects.iter()).map(|(_, _, first)| manifest::Kind::from_manifest(first)));
    let mut seen = BTreeSet::new();
    kinds.retain(|kind| seen.insert((kind.api_version.clone(), kind.kind.clone())));
    Ok(kinds)
}
