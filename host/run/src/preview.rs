//! Shows what a run would do before it starts: in a dry run, and for the [consent](super::consent) to change existing objects.
//!
//! ```text
//! generators → sample ─┐
//!                      ├→ Intents → cluster → affected objects, missing permissions
//! benchmark's dry run ─┘
//! ```
//!
//! All output goes to standard error.

mod components;
pub(super) mod control_plane;

use std::{collections::BTreeMap, time::Duration};

use anyhow::anyhow;
use kperf_cluster::{
    TargetError,
    access::{grant::Grant, rbac_preflight::Permission},
    api::{Code, json_accessors::full_name},
    observe::ComponentSpec,
    run_preview::{AffectedObject, Effect, Evidence, Inspector, Intents},
};
use kperf_engine::StopSignal;
use kperf_pods::runner_group;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::{print_message, warnings::WarningPrinter},
};

use super::{
    FinishedRun, Preflight,
    job::Job,
    local_control_plane::ControlPlaneChoice,
    setup::{EXISTING_OBJECT_HINT, Setup},
    target::{RunTarget, TargetChoice},
};
use crate::output::{live_progress::LiveView, run_exporters::check_outputs};

/// Timeout for the first response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for finding the objects, and again for reviewing the permissions.
const INSPECTION_TIMEOUT: Duration = Duration::from_secs(20);
const MAX_OBJECTS: usize = 30;
const MAX_PERMISSIONS: usize = 30;
const MAX_CAVEATS: usize = 10;
pub(super) const UNKNOWN_OBJECTS: &str =
    "cannot determine which existing objects the run would modify or delete";

/// The result of a workload's dry run.
pub struct DryRun {
    pub exit: Exit,
    /// `None` if there is nothing to show, because the dry run has failed or is only a validation.
    pub plan: Option<Plan>,
    /// Whether the file of the workload turns the cleanup off.
    pub keeps_objects: bool,
}

impl From<Plan> for DryRun {
    fn from(plan: Plan) -> Self {
        Self {
            exit: Exit::Success,
            plan: Some(plan),
            keeps_objects: false,
        }
    }
}

/// What a run would do.
pub struct Plan {
    /// `None` if there is no cluster to query.
    pub cluster: Option<RunTarget>,
    pub setup: Setup,
    /// The description of the workload, in paragraphs.
    pub description: Vec<String>,
    pub intents: Intents,
    pub components: Vec<ComponentSpec>,
}

impl Plan {
    /// Adds the permissions for runner pods, and for their namespace if it is missing.
    pub fn add_runner_pods(
        &mut self,
        namespace: &str,
        grants: &[Grant],
        accepts_commands: bool,
    ) -> Result<(), ExitError> {
        runner_group::add_intents(&mut self.intents, namespace, grants, accepts_commands);
        let path = format!("/api/v1/namespaces/{namespace}");
        if let Some(cluster) = &self.cluster
            && inspect(cluster, cluster.shutdown.signal(), async |inspector| {
                inspector.is_missing(&path).await
            })?
        {
            let creation = Permission::new(&["create"], "", "namespaces", false);
            self.intents.add_host_permissions(&[creation], "");
        }
        Ok(())
    }
}

/// Prints the plan of each run, the existing objects that it would affect, and the permissions that it lacks.
pub(super) fn dry_run<W: Preflight>(
    plans: Vec<(Job, W)>,
    live: &LiveView,
) -> Result<FinishedRun, ExitError> {
    let mut finished = FinishedRun::default();
    for (job, workload) in plans {
        let warnings = &job.invocation.warnings.clone();
        check_outputs(&job.outputs, warnings)?;
        let cleanup = describe_cleanup(&job);
        let control_plane = job.target.control_plane().map(ControlPlaneChoice::describe);
        let dry_run = workload.dry_run(job, live)?;
        finished.exit = finished.exit.combine(dry_run.exit);
        let Some(mut plan) = dry_run.plan else {
            continue;
        };
        let reused = plan.cluster.as_ref().map(|cluster| {
            inspect(cluster, cluster.shutdown.signal(), async |inspector| {
                plan.setup.find_reused_objects(inspector).await
            })
        });
        let reused = reused.transpose()?.unwrap_or_default();
        if let Some(control_plane) = control_plane {
            print_message(format_args!("target: {control_plane}"));
        }
        plan.setup.print_plan(&reused);
        plan.description.iter().for_each(print_message);
        print_message(if dry_run.keeps_objects {
            "cleanup: skipped, as the file says, so the objects that the run creates remain; --cleanup deletes them"
        } else {
            cleanup
        });
        plan.setup.add_intents(&mut plan.intents);
        components::print_components(&mut plan, warnings)?;
        let preview = plan
            .cluster
            .as_ref()
            .map(|cluster| Preview::query(cluster, &plan, warnings));
        let preview = preview.transpose()?;
        print_dry_run(preview.as_ref(), &plan.intents, warnings);
        if let Some(cluster) = &plan.cluster
            && preview.is_some_and(|preview| preview.lacks_permissions())
        {
            check_setup_permissions(cluster, &plan.setup.required_intents(&reused))?;
        }
    }
    Ok(finished)
}

/// Fails with the exit code of the real run if the server would deny the set-up.
fn check_setup_permissions(cluster: &RunTarget, required: &Intents) -> Result<(), ExitError> {
    let missing = inspect(cluster, cluster.shutdown.signal(), async |inspector| {
        inspector.missing_permissions(required).await
    })?;
    let missing = missing.or_exit(Exit::Target)?;
    if missing.is_empty() {
        return Ok(());
    }
    Err(Exit::Target.with_error(anyhow!(
        "the run cannot start, because its set-up needs these RBAC permissions: {}",
        kperf_text::line(&truncated(missing, MAX_PERMISSIONS).join("; "))
    )))
}

fn describe_cleanup(job: &Job) -> &'static str {
    if job.target.control_plane().is_some() {
        "cleanup: discard the local control plane with all its objects"
    } else if job.cleanup.keep {
        "cleanup: skipped (--keep), so the objects that the run creates remain"
    } else if job.deletes_load_objects {
        "cleanup: delete the objects that the run and its loads create; --keep skips the cleanup"
    } else {
        "cleanup: delete the objects that the run creates; a load's objects outside the run's namespaces need \
         --cleanup; --keep skips the cleanup"
    }
}

/// Returns the cluster that a dry run queries, or `None` for a disposable target and if the user has no current context.
/// A target that cannot be used is an error, as in a real run.
pub fn dry_run_cluster(job: &Job) -> Result<Option<RunTarget>, ExitError> {
    let TargetChoice::Cluster(cluster) = &job.target else {
        return Ok(None);
    };
    match resolve_and_probe(job) {
        Err(error) if cluster.is_implicit && is_missing_target(&error) => Ok(None),
        result => result.map(Some),
    }
}

fn is_missing_target(error: &ExitError) -> bool {
    matches!(
        error.error.downcast_ref(),
        Some(TargetError::NoTarget { .. } | TargetError::NoCurrentContext { .. })
    )
}

fn resolve_and_probe(job: &Job) -> Result<RunTarget, ExitError> {
    let target = job.resolve_target()?;
    for warning in &target.warnings {
        job.invocation.warnings.warn(warning);
    }
    probe(&target)?;
    Ok(target)
}

/// Fails if the server is unreachable, or rejects the credentials.
pub(super) fn probe(target: &RunTarget) -> Result<(), ExitError> {
    let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
    let cluster = target.cluster(&runtime).or_exit(Exit::Target)?;
    let cluster = cluster.with_timeout(PROBE_TIMEOUT);
    match runtime.block_on(cluster.resolve_kind("v1", "Namespace")) {
        // A user who is denied discovery may still be permitted to send the load.
        Err(failure) if failure.code != Code::Forbidden => {
            Err(anyhow!("cannot use {}: {failure}", target.description)).or_exit(Exit::Target)
        }
        _ => Ok(()),
    }
}

/// The cluster's responses about the intents of a dry run.
#[derive(Debug)]
struct Preview {
    target: String,
    objects: Vec<AffectedObject>,
    /// The objects of the set-up that already exist.
    conflicts: Vec<String>,
    exceeded_quotas: Vec<String>,
    /// The error is the reason why the permissions could not be checked.
    missing_permissions: Result<Vec<String>, String>,
    /// The missing permissions that the run can do without.
    missing_optional: Vec<String>,
}

impl Preview {
    fn lacks_permissions(&self) -> bool {
        (self.missing_permissions.as_ref()).is_ok_and(|missing| !missing.is_empty())
    }

    fn query(
        target: &RunTarget,
        plan: &Plan,
        warnings: &WarningPrinter,
    ) -> Result<Self, ExitError> {
        let Plan {
            intents,
            setup,
            components,
            ..
        } = plan;
        let stop = target.shutdown.signal();
        let objects = inspect(target, stop, async |inspector| {
            inspector.affected_objects(intents).await
        })?;
        let conflicts = inspect(target, stop, async |inspector| {
            components::check_accounts(components, setup, inspector, warnings).await;
            setup.find_conflicts(inspector).await
        })?;
        let exceeded_quotas = inspect(target, stop, async |inspector| {
            inspector.exceeded_quotas(intents).await
        })?;
        let missing = inspect(target, stop, async |inspector| {
            inspector.missing_permissions(intents).await
        })?;
        let mut missing_optional = Vec::new();
        if let Ok(missing) = &missing {
            let reviewed = inspect(target, stop, async |inspector| {
                inspector.missing_permissions(&intents.to_optional()).await
            })?;
            missing_optional = reviewed.unwrap_or_default();
            missing_optional.retain(|permission| !missing.contains(permission));
        }
        Ok(Self {
            missing_optional,
            target: format!("{} at {}", target.description, target.server.url()),
            objects,
            conflicts,
            exceeded_quotas,
            missing_permissions: missing.map_err(|failure| match failure.code {
                Code::NotFound => "the server does not serve SelfSubjectAccessReview".to_owned(),
                _ => failure.to_string(),
            }),
        })
    }
}

/// Prints the final part of a dry run. `preview` is `None` if no cluster was queried.
fn print_dry_run(preview: Option<&Preview>, intents: &Intents, warnings: &WarningPrinter) {
    let Some(preview) = preview else {
        print_message(
            "dry run: no cluster was queried, so existing objects and permissions were not checked",
        );
        return print_caveats(intents);
    };
    print_message(format_args!("dry run: queried {}", preview.target));
    if !preview.objects.is_empty() {
        print_objects(&preview.objects, warnings);
    } else if intents.has_failed() {
        warnings.warn(UNKNOWN_OBJECTS);
    } else {
        print_message("found no existing object that the run would modify or delete");
    }
    if !preview.conflicts.is_empty() {
        warnings.warn(format_conflicts(preview.conflicts.clone()));
    }
    if !preview.exceeded_quotas.is_empty() {
        warnings.warn(format_list(
            "a ResourceQuota is too small, unless the run deletes objects in between; reduce the objects, or raise the quota:",
            truncated(preview.exceeded_quotas.clone(), MAX_CAVEATS),
        ));
    }
    match &preview.missing_permissions {
        Ok(_) if intents.is_empty() => {
            warnings.warn(
                "RBAC permissions were not checked: the dry run could not determine which API requests the run would send",
            );
        }
        Ok(missing) if missing.is_empty() => print_message("found no missing RBAC permission"),
        Ok(missing) => warnings.warn(format_list(
            "missing RBAC permissions:",
            truncated(missing.clone(), MAX_PERMISSIONS),
        )),
        Err(reason) => warnings.warn(format_args!("RBAC permissions were not checked: {reason}")),
    }
    if !preview.missing_optional.is_empty() {
        print_message(format_list(
            "note: the run would continue without these optional permissions, which are missing:",
            truncated(preview.missing_optional.clone(), MAX_PERMISSIONS),
        ));
    }
    print_caveats(intents);
}

pub(super) fn format_conflicts(conflicts: Vec<String>) -> String {
    let mut lines = truncated(conflicts, MAX_OBJECTS);
    lines.push(EXISTING_OBJECT_HINT.to_owned());
    format_list(
        "the run would fail, because objects of the set-up already exist:",
        lines,
    )
}

/// Runs queries until they are finished or the user aborts.
pub fn inspect<T>(
    target: &RunTarget,
    stop: &StopSignal,
    queries: impl AsyncFnOnce(&mut Inspector) -> T,
) -> Result<T, ExitError> {
    let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
    let cluster = target.cluster(&runtime).or_exit(Exit::Target)?;
    let mut inspector = Inspector::new(cluster, INSPECTION_TIMEOUT);
    runtime.block_on(async {
        tokio::select! {
            result = queries(&mut inspector) => Ok(result),
            () = stop.stopped() => Err(aborted()),
        }
    })
}

pub(super) fn aborted() -> ExitError {
    Exit::Interrupted.with_error(anyhow!("aborted before the run; nothing was changed"))
}

pub(super) fn print_objects(objects: &[AffectedObject], warnings: &WarningPrinter) {
    let mut lines: Vec<String> = objects.iter().take(MAX_OBJECTS).map(describe).collect();
    let mut omitted: BTreeMap<(Effect, &str), u64> = BTreeMap::new();
    for object in objects.iter().skip(MAX_OBJECTS) {
        *omitted
            .entry((object.effect, &object.resource))
            .or_default() += 1;
    }
    if !omitted.is_empty() {
        let counts = omitted.into_iter().map(|((effect, resource), count)| {
            format!(
                "{} {}",
                verb(effect),
                kperf_cluster::api::count_objects(count, resource)
            )
        });
        let counts = truncated(counts.collect(), MAX_CAVEATS).join(", ");
        lines.push(format!(
            "and {} more: {counts}",
            objects.len() - MAX_OBJECTS
        ));
    }
    let is_certain = objects
        .iter()
        .all(|object| object.evidence <= Evidence::Dependent);
    let heading = format!(
        "the run would modify or delete {}{}:",
        if is_certain { "" } else { "up to " },
        kperf_text::count(objects.len(), "existing object")
    );
    warnings.warn(format_list(&heading, lines));
    if objects.iter().any(|object| object.effect == Effect::Delete) {
        print_message(
            "note: the garbage collector also deletes the dependents of these objects, and the list may lack some of them",
        );
    }
}

fn describe(object: &AffectedObject) -> String {
    let name = full_name(&object.namespace, &object.name);
    let mut line = format!("{} {} {name}", verb(object.effect), object.resource);
    line.push_str(match (object.effect, &*object.resource) {
        (Effect::Delete, "namespaces") => ", with everything in it",
        (Effect::Delete, "customresourcedefinitions.apiextensions.k8s.io") => {
            ", with all its custom resources"
        }
        _ => "",
    });
    match &object.evidence {
        Evidence::Addressed => line,
        Evidence::Dependent => format!("{line} (together with its owner or its CRD)"),
        Evidence::SimilarName => {
            format!(
                "{line} (possibly affected: its name resembles the names in the sampled requests)"
            )
        }
        Evidence::Unverified(reason) => format!("{line} (if it exists; cannot check: {reason})"),
    }
}

fn verb(effect: Effect) -> &'static str {
    match effect {
        Effect::Delete => "delete",
        Effect::Modify => "modify",
    }
}

pub(super) fn print_caveats(intents: &Intents) {
    for caveat in truncated(intents.caveats(), MAX_CAVEATS) {
        print_message(format_args!("note: {}", kperf_text::line(&caveat)));
    }
}

/// Names in the lines come from plugins and servers, so they must not be able to start a new line.
pub fn format_list(heading: &str, lines: Vec<String>) -> String {
    let mut text = kperf_text::line(heading);
    for line in lines {
        text.push_str("\n  ");
        text.push_str(&kperf_text::line(&line));
    }
    text
}

/// Keeps the first `max` items, and appends the number of omitted items.
pub fn truncated(mut items: Vec<String>, max: usize) -> Vec<String> {
    let omitted = items.len().saturating_sub(max);
    items.truncate(max);
    items.extend((omitted > 0).then(|| format!("and {omitted} more")));
    items
}
