//! Creates, finds and deletes runner groups.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_cluster::{
    RUN_LABEL, RunId, Session,
    access::grant::Grant,
    api::{ApiFailure, Cluster, Code, DeleteOptions, Scope, retry_idempotent},
    check_not_owned_by_run,
    session::cleanup::{self, CleanupProgress, CleanupReport, RunObjects},
};
use kperf_engine::StopSignal;

use super::{
    job_creation::create_job,
    manifests::{self, GROUP_LABEL, NAMESPACE_LABEL, PART_LABEL, PLAN_PART},
    permissions::check_roles,
    plan_file::{PermissionScope, Plan},
    runner_files::PLAN_FILE,
    spec::GroupSpec,
};
use crate::{
    create_and_list::{create_all, create_one},
    error::LaunchError,
    manifest_fragments::{RBAC_V1, discover_pod_user},
    report_store::StoreError,
};

/// Timeout for deleting the objects of a partially created group.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between polls of a terminating namespace.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Time reserved for deleting the ConfigMaps, even if the other objects used up the whole timeout.
const MIN_CONFIG_MAP_CLEANUP_TIME: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
enum KindScope {
    /// In the namespace of the group.
    GroupNamespace,
    /// In the namespace of the group, if its plan says that it has Secrets.
    Secrets,
    /// In the namespace of the group, and in the namespaces that the load uses.
    LoadNamespaces,
    /// Cluster-scoped, and only created if the load uses all namespaces.
    ClusterWideLoad,
    Cluster,
}

/// The kinds of a group's objects, except for ConfigMaps, which are deleted last.
const KINDS: &[(&str, &str, KindScope)] = &[
    ("batch/v1", "Job", KindScope::GroupNamespace),
    ("v1", "Pod", KindScope::GroupNamespace),
    ("v1", "ServiceAccount", KindScope::GroupNamespace),
    ("v1", "Secret", KindScope::Secrets),
    (RBAC_V1, "Role", KindScope::LoadNamespaces),
    (RBAC_V1, "RoleBinding", KindScope::LoadNamespaces),
    (RBAC_V1, "ClusterRole", KindScope::ClusterWideLoad),
    (RBAC_V1, "ClusterRoleBinding", KindScope::ClusterWideLoad),
    (
        "flowcontrol.apiserver.k8s.io/v1",
        "FlowSchema",
        KindScope::Cluster,
    ),
];

/// Creates a group. Its pods do not depend on this process afterwards. If an object cannot be created, the others are
/// deleted.
pub async fn create(
    cluster: &Cluster,
    spec: &GroupSpec,
    stop: &StopSignal,
) -> Result<(), (LaunchError, Box<CleanupReport>)> {
    let without_cleanup = |error| (error, Box::default());
    spec.validate()
        .map_err(|error| without_cleanup(error.into()))?;
    check_service_account(cluster, spec, stop)
        .await
        .map_err(without_cleanup)?;
    check_roles(cluster, spec).await.map_err(without_cleanup)?;
    let ensure = || ensure_namespace(cluster, &spec.namespace, stop);
    ensure().await.map_err(without_cleanup)?;
    let result = create_or_clean_up(cluster, spec, stop).await;
    // The cleanup of another group deletes the shared namespace if it finds no group there. If that has happened since
    // `ensure`, create the namespace again and retry once.
    if matches!(&result, Err((_, cleanup)) if cleanup.is_complete() && !stop.is_stopped())
        && matches!(namespace_exists(cluster, &spec.namespace).await, Ok(false))
    {
        ensure().await.map_err(without_cleanup)?;
        return create_or_clean_up(cluster, spec, stop).await;
    }
    result
}

async fn create_or_clean_up(
    cluster: &Cluster,
    spec: &GroupSpec,
    stop: &StopSignal,
) -> Result<(), (LaunchError, Box<CleanupReport>)> {
    let session = Arc::new(Session::new(
        cluster.clone(),
        spec.run.clone(),
        grants(),
        Instant::now(),
        stop.clone(),
    ));
    match create_group(&session, spec).await {
        Ok(()) => Ok(()),
        Err(error) => {
            let recorded = session.objects().owned_by_label().of_runner_group();
            let report =
                cleanup::clean_up(cluster, &spec.run, Some(&recorded), CLEANUP_TIMEOUT, |_| {})
                    .await;
            Err((error, Box::new(report)))
        }
    }
}

/// The only kinds that the session may create.
fn grants() -> Vec<Grant> {
    // A test checks that all of these parse.
    [
        "create:jobs.batch",
        "create:configmaps",
        "create:secrets",
        "create:serviceaccounts",
        "create:roles.rbac.authorization.k8s.io",
        "create:rolebindings.rbac.authorization.k8s.io",
        "create:clusterroles.rbac.authorization.k8s.io",
        "create:clusterrolebindings.rbac.authorization.k8s.io",
        "create:flowschemas.flowcontrol.apiserver.k8s.io",
    ]
    .iter()
    .filter_map(|text| text.parse().ok())
    .collect()
}

/// Checks that the service account exists. Without it, no pod could be created, and the Job would retry forever.
async fn check_service_account(
    cluster: &Cluster,
    spec: &GroupSpec,
    stop: &StopSignal,
) -> Result<(), LaunchError> {
    // Kubernetes creates the `default` service account in every namespace, with a short delay in a new namespace.
    let Some(account) = spec
        .service_account
        .as_deref()
        .filter(|name| *name != "default")
    else {
        return Ok(());
    };
    let lookup = async {
        let accounts =
            retry_idempotent(stop, || cluster.resolve_kind("v1", "ServiceAccount")).await?;
        retry_idempotent(stop, || cluster.get(&accounts, &spec.namespace, account)).await
    };
    match lookup.await {
        Err(failure) if failure.code == Code::NotFound => {
            Err(LaunchError::ServiceAccountNotFound {
                account: account.to_owned(),
                namespace: spec.namespace.clone(),
            })
        }
        // Users may be allowed to use a service account that they cannot read.
        Err(failure) if failure.code == Code::Forbidden => Ok(()),
        Ok(_) => Ok(()),
        Err(failure) => Err(LaunchError::api(format!(
            "cannot get service account {account}"
        ))(failure)),
    }
}

/// Returns false if [`create`] would create the namespace.
pub async fn namespace_exists(cluster: &Cluster, name: &str) -> Result<bool, LaunchError> {
    let lookup = async {
        let namespaces = cluster.resolve_kind("v1", "Namespace").await?;
        cluster.get(&namespaces, "", name).await
    };
    match lookup.await {
        Ok(namespace) => Ok(namespace["metadata"]["deletionTimestamp"].is_null()),
        Err(failure) if failure.code == Code::NotFound => Ok(false),
        Err(failure) if failure.code == Code::Forbidden => Ok(true),
        Err(failure) => Err(LaunchError::api(format!("cannot get namespace {name}"))(
            failure,
        )),
    }
}

async fn ensure_namespace(
    cluster: &Cluster,
    name: &str,
    stop: &StopSignal,
) -> Result<(), LaunchError> {
    let api_error = || LaunchError::api(format!("cannot create namespace {name}"));
    let namespaces = retry_idempotent(stop, || cluster.resolve_kind("v1", "Namespace"))
        .await
        .map_err(api_error())?;
    let deadline = Instant::now() + CLEANUP_TIMEOUT;
    loop {
        let existing = retry_idempotent(stop, || cluster.get(&namespaces, "", name)).await;
        match existing {
            Ok(namespace) if namespace["metadata"]["deletionTimestamp"].is_null() => {
                return check_not_owned_by_run(&namespace).map_err(api_error());
            }
            // The namespace is terminating after its last group was deleted, so wait and create it again.
            Ok(_) if Instant::now() < deadline && !stop.is_stopped() => {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Err(failure) if failure.code == Code::NotFound => {
                let object = manifests::namespace(name);
                match retry_idempotent(stop, || cluster.create(&namespaces, "", &object)).await {
                    Ok(_) => return Ok(()),
                    // Another command has just created the namespace.
                    Err(failure) if failure.code == Code::AlreadyExists => {}
                    Err(failure) => return Err(api_error()(failure)),
                }
            }
            // Users may be allowed to work in a namespace that they cannot read.
            Err(failure) if failure.code == Code::Forbidden => return Ok(()),
            Err(failure) => return Err(api_error()(failure)),
            // The namespace is still terminating, so the creation of the group will report the error.
            Ok(_) => return Ok(()),
        }
    }
}

async fn create_group(session: &Arc<Session>, spec: &GroupSpec) -> Result<(), LaunchError> {
    let user = discover_pod_user(session.cluster(), session.stop()).await?;
    let mut objects = manifests::objects(spec, user);
    // Creating the first object reserves the group's name.
    match create_one(session, &objects.remove(0)).await {
        Err(LaunchError::Api { failure, .. }) if failure.code == Code::AlreadyExists => {
            return Err(LaunchError::AlreadyExists {
                name: spec.name.clone(),
                namespace: spec.namespace.clone(),
            });
        }
        result => result?,
    }
    let (jobs, others): (Vec<_>, Vec<_>) = objects
        .into_iter()
        .partition(|object| object["kind"] == "Job");
    create_all(session, others).await?;
    for job in &jobs {
        create_job(session, spec, job).await?;
    }
    Ok(())
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRef {
    pub name: String,
    pub namespace: String,
    pub run: RunId,
}

/// Lists the groups in a namespace, sorted by name.
pub async fn list_groups(cluster: &Cluster, namespace: &str) -> Result<Vec<GroupRef>, LaunchError> {
    let scope = Scope::namespace(namespace).labels(format!(
        "{PART_LABEL}={PLAN_PART},{GROUP_LABEL},{RUN_LABEL}"
    ));
    let listing = async {
        let config_maps = cluster.resolve_kind("v1", "ConfigMap").await?;
        cluster.list_metadata(&config_maps, &scope).await
    };
    let items = listing
        .await
        .map_err(LaunchError::api("cannot list runner groups"))?;
    let mut groups: Vec<GroupRef> = items
        .iter()
        .filter_map(|metadata| {
            let label = |key: &str| metadata["labels"][key].as_str();
            Some(GroupRef {
                name: label(GROUP_LABEL)?.to_owned(),
                namespace: namespace.to_owned(),
                run: label(RUN_LABEL)?.parse().ok()?,
            })
        })
        .collect();
    groups.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(groups)
}

impl GroupRef {
    pub async fn plan(&self, cluster: &Cluster) -> Result<Plan, LaunchError> {
        let context = format!(
            "cannot read the plan (ConfigMap) of runner group {}",
            self.name
        );
        let reading = async {
            let config_maps = cluster.resolve_kind("v1", "ConfigMap").await?;
            cluster.get(&config_maps, &self.namespace, &self.name).await
        };
        let object = reading.await.map_err(LaunchError::api(context.as_str()))?;
        let text = object["data"][PLAN_FILE].as_str().unwrap_or_default();
        serde_json::from_str(text).map_err(|error| StoreError::new(context, error).into())
    }
}

/// Deletes all objects of a group in all namespaces, and waits until they are gone. The plan is deleted last: as long
/// as it exists, the group can be found and the deletion retried.
pub async fn delete(
    cluster: &Cluster,
    group: &GroupRef,
    timeout: Duration,
    on_progress: impl FnMut(&CleanupProgress),
) -> CleanupReport {
    let deadline = Instant::now() + timeout;
    let error_report = |context: &str, error: String| CleanupReport {
        errors: vec![format!("{context}: {error}")],
        ..CleanupReport::default()
    };
    let Extent { scope, has_secrets } = match read_extent(cluster, group).await {
        Ok(extent) => extent,
        Err(error) => return error_report("nothing was deleted", error.to_string()),
    };
    let mut kinds = Vec::new();
    for (api_version, kind, kind_scope) in KINDS {
        let namespaces = match kind_scope {
            // Skip the kinds that the group does not have, because the user may have no permissions for them.
            KindScope::Secrets if !has_secrets => continue,
            KindScope::ClusterWideLoad if !scope.cluster_wide => continue,
            KindScope::GroupNamespace | KindScope::Secrets => {
                BTreeSet::from([group.namespace.clone()])
            }
            KindScope::LoadNamespaces => {
                let mut namespaces = scope.namespaces.clone();
                namespaces.insert(group.namespace.clone());
                namespaces
            }
            KindScope::ClusterWideLoad | KindScope::Cluster => BTreeSet::new(),
        };
        match cluster.resolve_kind(api_version, kind).await {
            Ok(resource) => kinds.push((resource, namespaces)),
            // If the server does not have the kind, there are no objects of that kind.
            Err(failure) if failure.code == Code::NoSuchKind => {}
            Err(failure) => {
                return error_report("nothing was deleted", format!("{kind}: {failure}"));
            }
        }
    }
    let objects = RunObjects::from_kinds(kinds).of_runner_group();
    let report = cleanup::clean_up(cluster, &group.run, Some(&objects), timeout, on_progress).await;
    if !report.is_complete() {
        return report;
    }
    let remaining = deadline
        .saturating_duration_since(Instant::now())
        .max(MIN_CONFIG_MAP_CLEANUP_TIME);
    match delete_config_maps(cluster, group, remaining).await {
        Ok(config_map_report) => merge_reports(report, config_map_report),
        Err(failure) => merge_reports(report, error_report("configmaps", failure.to_string())),
    }
}

/// Decides which kinds and namespaces the deletion of a group has to search.
struct Extent {
    /// The scope of the load's permissions.
    scope: PermissionScope,
    has_secrets: bool,
}

/// If the plan is missing or invalid, assumes cluster-wide permissions and Secrets.
async fn read_extent(cluster: &Cluster, group: &GroupRef) -> Result<Extent, LaunchError> {
    match group.plan(cluster).await {
        Ok(plan) => Ok(Extent {
            scope: plan.permission_scope,
            has_secrets: plan.has_secrets,
        }),
        Err(LaunchError::Stopped) => Err(LaunchError::Stopped),
        Err(LaunchError::Api { context, failure }) if failure.code != Code::NotFound => {
            Err(LaunchError::Api { context, failure })
        }
        Err(_) => {
            let scope = PermissionScope {
                cluster_wide: true,
                ..PermissionScope::default()
            };
            Ok(Extent {
                scope,
                has_secrets: true,
            })
        }
    }
}

/// Deletes the ConfigMaps of a group; the ConfigMap with the plan is deleted last.
async fn delete_config_maps(
    cluster: &Cluster,
    group: &GroupRef,
    timeout: Duration,
) -> Result<CleanupReport, ApiFailure> {
    let never_stop = StopSignal::new();
    let config_maps =
        retry_idempotent(&never_stop, || cluster.resolve_kind("v1", "ConfigMap")).await?;
    let others = Scope::namespace(&group.namespace).labels(format!(
        "{},{PART_LABEL},{PART_LABEL}!={PLAN_PART}",
        group.run.selector()
    ));
    let existing =
        retry_idempotent(&never_stop, || cluster.list_metadata(&config_maps, &others)).await?;
    if !existing.is_empty() {
        let options = DeleteOptions::default();
        retry_idempotent(&never_stop, || {
            cluster.delete_collection(&config_maps, &others, &options)
        })
        .await?;
    }
    let namespaces = BTreeSet::from([group.namespace.clone()]);
    let objects = RunObjects::from_kinds([(config_maps, namespaces)]).of_runner_group();
    let mut report = cleanup::clean_up(cluster, &group.run, Some(&objects), timeout, |_| {}).await;
    if report.is_complete() && !existing.is_empty() {
        // The report lacks ConfigMaps that were already gone when the cleanup started, so correct the count: all
        // listed ConfigMaps, plus the plan.
        let deleted = report.deleted.entry("configmaps".to_owned()).or_default();
        *deleted = (*deleted).max(existing.len() as u64 + 1);
    }
    Ok(report)
}

fn merge_reports(mut report: CleanupReport, other: CleanupReport) -> CleanupReport {
    report.deleted.extend(other.deleted);
    report.leftovers.extend(other.leftovers);
    report.leftover_count += other.leftover_count;
    report.errors.extend(other.errors);
    report.notes.extend(other.notes);
    report
}

/// Deletes a namespace that was created for runner groups, if no groups are left in it. Returns whether it was deleted.
pub async fn delete_namespace(
    cluster: &Cluster,
    name: &str,
    timeout: Duration,
) -> Result<bool, LaunchError> {
    let api_error = || LaunchError::api(format!("cannot delete namespace {name}"));
    let namespaces = cluster
        .resolve_kind("v1", "Namespace")
        .await
        .map_err(api_error())?;
    let namespace = match cluster.get(&namespaces, "", name).await {
        Ok(namespace) => namespace,
        // If the user cannot read the namespace, it was not created for the user's groups.
        Err(failure) if matches!(failure.code, Code::NotFound | Code::Forbidden) => {
            return Ok(false);
        }
        Err(failure) => return Err(api_error()(failure)),
    };
    if namespace["metadata"]["labels"][NAMESPACE_LABEL] != "true"
        || !list_groups(cluster, name).await?.is_empty()
    {
        return Ok(false);
    }
    let options = DeleteOptions {
        uid: namespace["metadata"]["uid"].as_str().map(str::to_owned),
        ..DeleteOptions::default()
    };
    match cluster.delete(&namespaces, "", name, &options).await {
        Ok(()) => {}
        // The user is not permitted to delete namespaces. Keep the namespace; the next group can reuse it.
        Err(failure) if failure.code == Code::Forbidden => {
            tracing::warn!("cannot delete namespace {name}, leaving it in place: {failure}");
            return Ok(false);
        }
        Err(failure) => return Err(api_error()(failure)),
    }
    let deadline = Instant::now() + timeout;
    loop {
        match cluster.get(&namespaces, "", name).await {
            Err(failure) if failure.code == Code::NotFound => return Ok(true),
            Err(failure) => return Err(api_error()(failure)),
            // Another group has already created the namespace again.
            Ok(current) if current["metadata"]["uid"] != namespace["metadata"]["uid"] => {
                return Ok(true);
            }
            Ok(current)
                if cleanup::is_empty_behind_discovery(cluster, &current, deadline.into()).await =>
            {
                tracing::warn!(
                    "namespace {name} is empty, but remains while an aggregated API is down; Kubernetes will remove it later"
                );
                return Ok(false);
            }
            Ok(_) if Instant::now() >= deadline => {
                return Err(StoreError::new(
                    format!("cannot delete namespace {name}"),
                    format!("still terminating after {} s", timeout.as_secs()),
                )
                .into());
            }
            Ok(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_grants_for_creating_runner_group_are_valid() {
        assert_eq!(grants().len(), 9);
    }
}
