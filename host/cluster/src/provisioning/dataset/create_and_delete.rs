//! Creates and deletes data sets at a limited rate.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::{
    DataKind, DataSpec, check_name, check_namespace,
    manifests::{PodSecurity, manifest},
};
use crate::{
    access::test_data::is_member,
    api::{ApiFailure, Cluster, Code, DeleteOptions, Scope, backoff::retry_with, typed_objects},
    session::{
        Session,
        bulk::{self, BulkOptions},
        object_operation::{Operation, OperationType},
    },
};
use kperf_engine::StopSignal;

/// The number of attempts to create the first pod in a new namespace, and the delay between attempts.
const SERVICE_ACCOUNT_ATTEMPTS: u32 = 100;
const SERVICE_ACCOUNT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Part of the API server's error message for a change to an existing pod.
const IMMUTABLE_POD_MESSAGE: &str = "pod updates may not change fields";

#[derive(Debug, thiserror::Error)]
pub enum DataError {
    /// The arguments are invalid; nothing was changed.
    #[error("{0}")]
    Invalid(String),
    #[error("{context}: {source}")]
    Api { context: String, source: ApiFailure },
}

impl DataError {
    pub(super) fn api(context: impl Into<String>) -> impl FnOnce(ApiFailure) -> Self {
        let context = context.into();
        |source| Self::Api { context, source }
    }
}

/// Creates a set, and its namespace if necessary. Existing objects are updated to the same content, except for pods,
/// which are immutable.
///
/// The first failure aborts the operation, and removes the namespace if it is new and empty. `progress` receives the
/// number of objects applied so far. Requires a tokio runtime.
pub async fn add(
    cluster: &Cluster,
    spec: &DataSpec,
    rate_per_sec: f64,
    burst: u32,
    stop: &StopSignal,
    progress: &(dyn Fn(u64) + Sync),
) -> Result<(), DataError> {
    spec.validate()?;
    let session = Arc::new(Session::unmanaged(cluster.clone(), stop.clone()));
    let is_new_namespace = ensure_namespace(&session, &spec.namespace).await?;
    let action = format!("creating {}", spec.kind.plural());
    if is_new_namespace && spec.kind == DataKind::Pod {
        wait_for_service_account(&session, spec).await;
    }
    if !is_new_namespace {
        check_name_collisions(&session, spec).await?;
    }
    let security = pod_security(&session, spec)
        .await
        .map_err(DataError::api(&action))?;
    let options = BulkOptions {
        name: action.clone(),
        rate_per_sec,
        burst,
        in_flight: u32::try_from(spec.group_size).unwrap_or(100).clamp(1, 100),
        scheduled: false,
        stop_on_failure: true,
    };
    let operations = (0..spec.total).map(|index| {
        Operation::from_manifest(
            OperationType::Apply,
            manifest(spec, index, security).to_string(),
        )
    });
    let on_progress = |done, _| progress(done);
    let outcome = bulk::perform_all(&session, &options, operations, &on_progress).await;
    let (done, error) = match outcome {
        Ok(outcome) => (outcome.succeeded, outcome.error),
        Err(failure) => (0, Some(failure)),
    };
    let Some(failure) = error else { return Ok(()) };
    let namespace = &spec.namespace;
    let context = match (is_new_namespace, done) {
        (false, _) if failure.message.contains(IMMUTABLE_POD_MESSAGE) => {
            format!(
                "{action}: pods of this data set already exist and cannot be changed; delete the data set first"
            )
        }
        (false, _) => format!(
            "{action} stopped after {}",
            kperf_text::count(done, "object")
        ),
        (true, 0) if remove_if_empty(cluster, namespace).await == Ok(true) => {
            format!("{action} (the newly created namespace {namespace} was removed)")
        }
        (true, _) => {
            format!(
                "{action} stopped after {} (the newly created namespace {namespace} was not removed)",
                kperf_text::count(done, "object")
            )
        }
    };
    Err(DataError::api(context)(failure))
}

/// Deletes a set, and returns the number of objects that it had. `progress` receives the number of deleted objects and
/// the total. Requires a tokio runtime.
#[allow(
    clippy::too_many_arguments,
    reason = "the arguments identify the cluster and the set, and configure the rate"
)]
pub async fn delete(
    cluster: &Cluster,
    kind: DataKind,
    namespace: &str,
    name: &str,
    rate_per_sec: f64,
    burst: u32,
    stop: &StopSignal,
    progress: &(dyn Fn(u64, u64) + Sync),
) -> Result<u64, DataError> {
    check_name(name)?;
    check_namespace(namespace)?;
    let session = Arc::new(Session::unmanaged(cluster.clone(), stop.clone()));
    let action = format!("deleting {}", kind.plural());
    let mut members = Vec::new();
    for_each_member(&session, kind, namespace, |set, _, metadata| {
        if set == name {
            members.push(metadata["name"].as_str().unwrap_or_default().to_owned());
        }
    })
    .await
    .map_err(DataError::api(&action))?;
    let total = members.len() as u64;
    let options = BulkOptions {
        name: action.clone(),
        rate_per_sec,
        burst,
        in_flight: 50,
        scheduled: false,
        stop_on_failure: true,
    };
    let operations = members.into_iter().map(|member| {
        let (api_version, kind) = (kind.api_version(), kind.kind());
        Operation::for_object(OperationType::Delete, api_version, kind, namespace, &member)
    });
    let outcome = bulk::perform_all(&session, &options, operations, &|done, _| {
        progress(done, total);
    })
    .await
    .map_err(DataError::api(&action))?;
    let done = outcome.succeeded;
    let to_error = DataError::api(format!(
        "{action} stopped after {}",
        kperf_text::count(done, "object")
    ));
    outcome.error.map(to_error).map_or(Ok(done), Err)
}

/// Rejects a set that would take over the object of another application.
async fn check_name_collisions(session: &Session, spec: &DataSpec) -> Result<(), DataError> {
    let (kind, mut foreign) = (spec.kind, None);
    let visit = |metadata: &serde_json::Value| {
        let name = metadata["name"].as_str().unwrap_or_default();
        let is_planned = kind
            .parse_member_name(name)
            .is_some_and(|(set, index)| set == spec.name && index < spec.total);
        if is_planned && !is_member(kind, &spec.name, metadata) {
            foreign = Some(name.to_owned());
        }
    };
    let listed = async {
        let resource = session.resource(kind.api_version(), kind.kind()).await?;
        session
            .for_each_metadata(&resource, &Scope::namespace(&spec.namespace), visit)
            .await
    };
    match (listed.await, foreign) {
        (_, Some(name)) => Err(DataError::Invalid(format!(
            "{} {name} exists and does not belong to this data set; choose another name for the set",
            kind.kind()
        ))),
        (Err(failure), None) if failure.code != Code::Forbidden => Err(DataError::api(format!(
            "listing {}",
            kind.plural()
        ))(failure)),
        _ => Ok(()),
    }
}

/// Calls `visit` with the set name, index and `metadata` of each object that belongs to a set.
pub(super) async fn for_each_member(
    session: &Session,
    kind: DataKind,
    namespace: &str,
    mut visit: impl FnMut(&str, u64, &serde_json::Value),
) -> Result<(), ApiFailure> {
    let resource = session.resource(kind.api_version(), kind.kind()).await?;
    let scope = Scope::namespace(namespace);
    session
        .for_each_metadata(&resource, &scope, |metadata| {
            let name = metadata["name"].as_str().unwrap_or_default();
            let Some((set, index)) = kind.parse_member_name(name) else {
                return;
            };
            if is_member(kind, set, metadata) {
                visit(set, index, metadata);
            }
        })
        .await
}

/// Returns the security context for the set's pods. An existing set keeps its own: a pod's spec is immutable, and a
/// changed template would restart the pods of a DaemonSet.
async fn pod_security(session: &Session, spec: &DataSpec) -> Result<PodSecurity, ApiFailure> {
    let kind = spec.kind;
    if !matches!(kind, DataKind::Pod | DataKind::DaemonSet) {
        return Ok(PodSecurity::Restricted);
    }
    let first_name = kind.member_name(&spec.name, 0);
    match session
        .get(
            kind.api_version(),
            kind.kind(),
            &spec.namespace,
            &first_name,
        )
        .await
    {
        Ok(member) => Ok(PodSecurity::from_member(&member)),
        Err(failure) if matches!(failure.code, Code::NotFound | Code::Forbidden) => {
            Ok(PodSecurity::Restricted)
        }
        Err(failure) => Err(failure),
    }
}

/// Creates the namespace if it does not exist. Returns true if it was created.
async fn ensure_namespace(session: &Session, name: &str) -> Result<bool, DataError> {
    let to_error = DataError::api(format!("namespace {name}"));
    match session.get("v1", "Namespace", "", name).await {
        Ok(_) => return Ok(false),
        // Users may be allowed to work in a namespace that they cannot read.
        Err(failure) if failure.code == Code::Forbidden => return Ok(false),
        Err(failure) if failure.code == Code::NotFound => {}
        Err(failure) => return Err(to_error(failure)),
    }
    let manifest = typed_objects::namespace(name, BTreeMap::new());
    match session.create(&manifest.to_string()).await {
        Ok(_) => Ok(true),
        Err(failure) if failure.code == Code::AlreadyExists => Ok(false),
        Err(failure) => Err(to_error(failure)),
    }
}

/// Deletes a namespace that contains only the default objects, even after the user has interrupted the command. Returns
/// false if it contains other objects.
async fn remove_if_empty(cluster: &Cluster, name: &str) -> Result<bool, ApiFailure> {
    let scope = Scope::namespace(name);
    for resource in cluster.resources().await? {
        if !resource.namespaced || !resource.supports("list") {
            continue;
        }
        let default_object = match (&*resource.group, &*resource.plural) {
            ("", "configmaps") => "kube-root-ca.crt",
            ("", "serviceaccounts") => "default",
            _ => "",
        };
        let names = cluster.list_names(&resource, &scope, 2).await?;
        if names
            .iter()
            .any(|(_, object_name)| object_name != default_object)
        {
            return Ok(false);
        }
    }
    let namespaces = cluster.resolve_kind("v1", "Namespace").await?;
    let options = DeleteOptions::default();
    cluster.delete(&namespaces, "", name, &options).await?;
    Ok(true)
}

/// Retries the first pod until the namespace's default ServiceAccount exists. The API server rejects pods until its
/// controllers have created that ServiceAccount.
async fn wait_for_service_account(session: &Session, spec: &DataSpec) {
    let first_pod = manifest(spec, 0, PodSecurity::Restricted).to_string();
    let apply = || session.apply(&first_pod);
    let applied = retry_with(apply, |result, attempts| {
        let is_missing = result.as_ref().err()?.message.contains("serviceaccount");
        (is_missing && attempts < SERVICE_ACCOUNT_ATTEMPTS).then_some(SERVICE_ACCOUNT_RETRY_DELAY)
    });
    // Errors recur, and are reported, when the whole set is created.
    applied.await.ok();
}
