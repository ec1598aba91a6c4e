//! Creates, finds and deletes runner groups.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_cluster::{
    RUN_LABEL, RunId, Session,
    access::grant::Grant,
    api::{ApiFailure, Cluster, Code, DeleteOptions, Scope, patiently},
    check_no_run_owns,
    session::cleanup::{self, CleanReport, RunObjects},
};
use kperf_load::Stop;

use super::{
    bundle::PLAN_FILE,
    objects::{self, GROUP_LABEL, NAMESPACE_LABEL, PART_LABEL, PLAN_PART},
    plan::{Plan, Reach},
    rights::check_reach,
    spec::GroupSpec,
};
use crate::{
    create::{create_all, create_one},
    error::LaunchError,
    manifest::RBAC_V1,
    store::StoreError,
};

/// Timeout for deleting the objects of a partially created group.
const CLEAN_UP: Duration = Duration::from_secs(60);
/// Interval between polls of a terminating namespace.
const POLL: Duration = Duration::from_millis(500);

/// Time reserved for deleting the ConfigMaps, even if the other objects used up the whole timeout.
const LAST_OBJECTS: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
enum Place {
    /// In the namespace of the group.
    Group,
    /// In the namespace of the group, and in the namespaces that the load uses.
    Load,
    /// Cluster-scoped, and only created if the load uses all namespaces.
    Everywhere,
    Cluster,
}

/// The kinds of a group's objects, except for ConfigMaps, which are deleted last.
const KINDS: &[(&str, &str, Place)] = &[
    ("batch/v1", "Job", Place::Group),
    ("v1", "Pod", Place::Group),
    ("v1", "ServiceAccount", Place::Group),
    (RBAC_V1, "Role", Place::Load),
    (RBAC_V1, "RoleBinding", Place::Load),
    (RBAC_V1, "ClusterRole", Place::Everywhere),
    (RBAC_V1, "ClusterRoleBinding", Place::Everywhere),
    (
        "flowcontrol.apiserver.k8s.io/v1",
        "FlowSchema",
        Place::Cluster,
    ),
];

/// Creates a group. Its pods do not depend on this process afterwards. If an object cannot be created, the others are
/// deleted.
pub async fn create(
    cluster: &Cluster,
    spec: &GroupSpec,
    stop: &Stop,
) -> Result<(), (LaunchError, CleanReport)> {
    let nothing = |error| (error, CleanReport::default());
    spec.check().map_err(|error| nothing(error.into()))?;
    check_account(cluster, spec, stop).await.map_err(nothing)?;
    check_reach(cluster, &spec.namespace, &Reach::of(&spec.grants))
        .await
        .map_err(nothing)?;
    ensure_namespace(cluster, &spec.namespace, stop)
        .await
        .map_err(nothing)?;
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
            let recorded = session.objects().by_label();
            let clean = cleanup::clean(cluster, &spec.run, Some(&recorded), CLEAN_UP, |_| {}).await;
            Err((error, clean))
        }
    }
}

/// The only kinds that the session may create.
fn grants() -> Vec<Grant> {
    // A test checks that all of these parse.
    [
        "create:jobs.batch",
        "create:configmaps",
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
async fn check_account(
    cluster: &Cluster,
    spec: &GroupSpec,
    stop: &Stop,
) -> Result<(), LaunchError> {
    // Kubernetes creates the `default` service account in every namespace, with a short delay in a new namespace.
    let Some(account) = spec
        .service_account
        .as_deref()
        .filter(|name| *name != "default")
    else {
        return Ok(());
    };
    let asked = async {
        let accounts = patiently(stop, || cluster.kind("v1", "ServiceAccount")).await?;
        patiently(stop, || cluster.get(&accounts, &spec.namespace, account)).await
    };
    match asked.await {
        Err(failure) if failure.code == Code::NotFound => Err(LaunchError::NoAccount {
            account: account.to_owned(),
            namespace: spec.namespace.clone(),
        }),
        // Users may be allowed to use a service account that they cannot read.
        Err(failure) if failure.code == Code::Forbidden => Ok(()),
        Ok(_) => Ok(()),
        Err(failure) => Err(LaunchError::api(format!(
            "cannot get service account {account}"
        ))(failure)),
    }
}

async fn ensure_namespace(cluster: &Cluster, name: &str, stop: &Stop) -> Result<(), LaunchError> {
    let what = || LaunchError::api(format!("cannot create namespace {name}"));
    let namespaces = patiently(stop, || cluster.kind("v1", "Namespace"))
        .await
        .map_err(what())?;
    let deadline = Instant::now() + CLEAN_UP;
    loop {
        let there = patiently(stop, || cluster.get(&namespaces, "", name)).await;
        match there {
            Ok(namespace) if namespace["metadata"]["deletionTimestamp"].is_null() => {
                return check_no_run_owns(&namespace).map_err(what());
            }
            // The namespace is terminating after its last group was deleted, so wait and create it again.
            Ok(_) if Instant::now() < deadline && !stop.is_stopped() => {
                tokio::time::sleep(POLL).await;
            }
            Err(failure) if failure.code == Code::NotFound => {
                let object = objects::namespace(name);
                match patiently(stop, || cluster.create(&namespaces, "", &object)).await {
                    Ok(_) => return Ok(()),
                    // Another command has just created the namespace.
                    Err(failure) if failure.code == Code::AlreadyExists => {}
                    Err(failure) => return Err(what()(failure)),
                }
            }
            // Users may be allowed to work in a namespace that they cannot read.
            Err(failure) if failure.code == Code::Forbidden => return Ok(()),
            Err(failure) => return Err(what()(failure)),
            Ok(_) => return Ok(()),
        }
    }
}

async fn create_group(session: &Arc<Session>, spec: &GroupSpec) -> Result<(), LaunchError> {
    let mut objects = objects::objects(spec);
    // Creating the first object reserves the group's name.
    match create_one(session, &objects.remove(0)).await {
        Err(LaunchError::Api { failure, .. }) if failure.code == Code::AlreadyExists => {
            return Err(LaunchError::Exists {
                name: spec.name.clone(),
                namespace: spec.namespace.clone(),
            });
        }
        result => result?,
    }
    create_all(session, objects).await
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    pub name: String,
    pub namespace: String,
    pub run: RunId,
}

/// Lists the groups in a namespace, sorted by name.
pub async fn find(cluster: &Cluster, namespace: &str) -> Result<Vec<Found>, LaunchError> {
    let scope = Scope::namespace(namespace).labels(format!(
        "{PART_LABEL}={PLAN_PART},{GROUP_LABEL},{RUN_LABEL}"
    ));
    let finding = async {
        let config_maps = cluster.kind("v1", "ConfigMap").await?;
        cluster.metadata(&config_maps, &scope).await
    };
    let found = finding
        .await
        .map_err(LaunchError::api("cannot list runner groups"))?;
    let mut groups: Vec<Found> = found
        .iter()
        .filter_map(|metadata| {
            let label = |key: &str| metadata["labels"][key].as_str();
            Some(Found {
                name: label(GROUP_LABEL)?.to_owned(),
                namespace: namespace.to_owned(),
                run: label(RUN_LABEL)?.parse().ok()?,
            })
        })
        .collect();
    groups.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(groups)
}

impl Found {
    pub async fn plan(&self, cluster: &Cluster) -> Result<Plan, LaunchError> {
        let what = format!("cannot read the plan of runner group {}", self.name);
        let reading = async {
            let config_maps = cluster.kind("v1", "ConfigMap").await?;
            cluster.get(&config_maps, &self.namespace, &self.name).await
        };
        let object = reading.await.map_err(LaunchError::api(what.as_str()))?;
        let text = object["data"][PLAN_FILE].as_str().unwrap_or_default();
        serde_json::from_str(text).map_err(|error| StoreError::new(what, error).into())
    }
}

/// Deletes all objects of a group in all namespaces, and waits until they are gone. The plan is deleted last: as long
/// as it exists, the group can be found and the deletion retried.
pub async fn delete(cluster: &Cluster, group: &Found, within: Duration) -> CleanReport {
    let deadline = Instant::now() + within;
    let failed = |what: &str, error: String| CleanReport {
        errors: vec![format!("{what}: {error}")],
        ..CleanReport::default()
    };
    let reach = match reach(cluster, group).await {
        Ok(reach) => reach,
        Err(error) => return failed("nothing was deleted", error.to_string()),
    };
    let mut kinds = Vec::new();
    for (api_version, kind, place) in KINDS {
        let namespaces = match place {
            Place::Group => BTreeSet::from([group.namespace.clone()]),
            Place::Load => {
                let mut namespaces = reach.namespaces.clone();
                namespaces.insert(group.namespace.clone());
                namespaces
            }
            // Skip these kinds if the group has none, because the user may have no permissions for them.
            Place::Everywhere if !reach.everywhere => continue,
            Place::Everywhere | Place::Cluster => BTreeSet::new(),
        };
        match cluster.kind(api_version, kind).await {
            Ok(resource) => kinds.push((resource, namespaces)),
            // If the server does not have the kind, there are no objects of that kind.
            Err(failure) if failure.code == Code::NoSuchKind => {}
            Err(failure) => return failed("nothing was deleted", format!("{kind}: {failure}")),
        }
    }
    let objects = RunObjects::of_kinds(kinds);
    let clean = cleanup::clean(cluster, &group.run, Some(&objects), within, |_| {}).await;
    if !clean.is_complete() {
        return clean;
    }
    let left = deadline
        .saturating_duration_since(Instant::now())
        .max(LAST_OBJECTS);
    match delete_config_maps(cluster, group, left).await {
        Ok(last) => joined(clean, last),
        Err(failure) => joined(clean, failed("configmaps", failure.to_string())),
    }
}

/// Returns the scope of the load's permissions. If the plan is missing or invalid, assumes that they are cluster-wide.
async fn reach(cluster: &Cluster, group: &Found) -> Result<Reach, LaunchError> {
    match group.plan(cluster).await {
        Ok(plan) => Ok(plan.reach),
        Err(LaunchError::Stopped) => Err(LaunchError::Stopped),
        Err(LaunchError::Api { what, failure }) if failure.code != Code::NotFound => {
            Err(LaunchError::Api { what, failure })
        }
        Err(_) => Ok(Reach {
            everywhere: true,
            ..Reach::default()
        }),
    }
}

/// Deletes the ConfigMaps of a group; the ConfigMap with the plan is deleted last.
async fn delete_config_maps(
    cluster: &Cluster,
    group: &Found,
    within: Duration,
) -> Result<CleanReport, ApiFailure> {
    let never = Stop::new();
    let config_maps = patiently(&never, || cluster.kind("v1", "ConfigMap")).await?;
    let others = Scope::namespace(&group.namespace).labels(format!(
        "{},{PART_LABEL}!={PLAN_PART}",
        group.run.selector()
    ));
    let there = patiently(&never, || cluster.metadata(&config_maps, &others)).await?;
    if !there.is_empty() {
        let options = DeleteOptions::default();
        patiently(&never, || {
            cluster.delete_collection(&config_maps, &others, &options)
        })
        .await?;
    }
    let namespaces = BTreeSet::from([group.namespace.clone()]);
    let objects = RunObjects::of_kinds([(config_maps, namespaces)]);
    let mut last = cleanup::clean(cluster, &group.run, Some(&objects), within, |_| {}).await;
    if last.is_complete() && !there.is_empty() {
        // The report lacks ConfigMaps that were already gone when the cleanup started, so correct the count.
        let deleted = last.deleted.entry("configmaps".to_owned()).or_default();
        *deleted = (*deleted).max(there.len() as u64 + 1);
    }
    Ok(last)
}

fn joined(mut one: CleanReport, other: CleanReport) -> CleanReport {
    one.deleted.extend(other.deleted);
    one.left.extend(other.left);
    one.left_count += other.left_count;
    one.errors.extend(other.errors);
    one.notes.extend(other.notes);
    one
}

/// Deletes a namespace that was created for runner groups, if no groups are left in it. Returns whether it was deleted.
pub async fn delete_namespace(
    cluster: &Cluster,
    name: &str,
    within: Duration,
) -> Result<bool, LaunchError> {
    let what = || LaunchError::api(format!("cannot delete namespace {name}"));
    let namespaces = cluster.kind("v1", "Namespace").await.map_err(what())?;
    let namespace = match cluster.get(&namespaces, "", name).await {
        Ok(namespace) => namespace,
        // If the user cannot read the namespace, it was not created for the user's groups.
        Err(failure) if matches!(failure.code, Code::NotFound | Code::Forbidden) => {
            return Ok(false);
        }
        Err(failure) => return Err(what()(failure)),
    };
    if namespace["metadata"]["labels"][NAMESPACE_LABEL] != "true"
        || !find(cluster, name).await?.is_empty()
    {
        return Ok(false);
    }
    let options = DeleteOptions {
        uid: namespace["metadata"]["uid"].as_str().map(str::to_owned),
        ..DeleteOptions::default()
    };
    match cluster.delete(&namespaces, "", name, &options).await {
        Ok(()) => {}
        // The user may not delete namespaces. Keep the namespace; the next group can reuse it.
        Err(failure) if failure.code == Code::Forbidden => {
            tracing::warn!("cannot delete namespace {name}, leaving it in place: {failure}");
            return Ok(false);
        }
        Err(failure) => return Err(what()(failure)),
    }
    let deadline = Instant::now() + within;
    loop {
        match cluster.get(&namespaces, "", name).await {
            Err(failure) if failure.code == Code::NotFound => return Ok(true),
            Err(failure) => return Err(what()(failure)),
            Ok(_) if Instant::now() >= deadline => {
                return Err(StoreError::new(
                    format!("cannot delete namespace {name}"),
                    format!("still terminating after {} s", within.as_secs()),
                )
                .into());
            }
            Ok(_) => tokio::time::sleep(POLL).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_of_a_group_may_be_created() {
        assert_eq!(grants().len(), 8);
    }
}
