//! Creates and deletes data sets at a limited rate.

use std::{sync::Arc, time::Duration};

use serde_json::json;

use super::{DataKind, DataSpec, check_name, check_namespace, object::object};
use crate::{
    api::{ApiFailure, Cluster, Code, DeleteOptions, Scope},
    session::{
        Session,
        bulk::{self, BulkOptions},
        operation::{Change, Operation},
    },
};
use kperf_load::Stop;

/// The number of attempts to create the first pod in a new namespace, and the delay between attempts.
const ACCOUNT_TRIES: u32 = 100;
const ACCOUNT_PAUSE: Duration = Duration::from_millis(100);
/// Part of the API server's error message for a change to an existing pod.
const UNCHANGEABLE: &str = "pod updates may not change fields";

#[derive(Debug, thiserror::Error)]
pub enum DataError {
    /// The arguments are invalid; no request was sent.
    #[error("{0}")]
    Invalid(String),
    #[error("{what}: {source}")]
    Api { what: String, source: ApiFailure },
}

impl DataError {
    pub(super) fn api(what: impl Into<String>) -> impl FnOnce(ApiFailure) -> Self {
        let what = what.into();
        |source| Self::Api { what, source }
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
    stop: &Stop,
    progress: &(dyn Fn(u64) + Sync),
) -> Result<(), DataError> {
    spec.validate()?;
    let session = Arc::new(Session::upkeep(cluster.clone(), stop.clone()));
    let is_new = ensure_namespace(&session, &spec.namespace).await?;
    let what = format!("creating {}", spec.kind.plural());
    if is_new && spec.kind == DataKind::Pod {
        wait_for_account(&session, spec).await;
    }
    let options = BulkOptions {
        name: what.clone(),
        rate_per_sec,
        burst,
        in_flight: u32::try_from(spec.group_size).unwrap_or(100).clamp(1, 100),
        scheduled: false,
        stop_on_failure: true,
    };
    let operations = (0..spec.total)
        .map(|index| Operation::of_manifest(Change::Apply, object(spec, index).to_string()));
    let news = |done, _| progress(done);
    let outcome = bulk::perform_each(&session, &options, operations, &news).await;
    let (done, error) = match outcome {
        Ok(outcome) => (outcome.succeeded, outcome.error),
        Err(failure) => (0, Some(failure)),
    };
    let Some(failure) = error else { return Ok(()) };
    let namespace = &spec.namespace;
    let what = match (is_new, done) {
        (false, _) if failure.message.contains(UNCHANGEABLE) => {
            format!("{what}: existing pods are immutable; delete the set first")
        }
        (false, _) => format!("{what} stopped after {}", kperf_text::count(done, "object")),
        (true, 0) if remove_if_empty(cluster, namespace).await == Ok(true) => {
            format!("{what} (the newly created namespace {namespace} was removed)")
        }
        (true, _) => {
            format!(
                "{what} stopped after {} (the newly created namespace {namespace} was not removed)",
                kperf_text::count(done, "object")
            )
        }
    };
    Err(DataError::api(what)(failure))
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
    stop: &Stop,
    progress: &(dyn Fn(u64, u64) + Sync),
) -> Result<u64, DataError> {
    check_name(name)?;
    check_namespace(namespace)?;
    let session = Arc::new(Session::upkeep(cluster.clone(), stop.clone()));
    let what = format!("deleting {}", kind.plural());
    let mut members = Vec::new();
    each_member(&session, kind, namespace, |set, _, metadata| {
        if set == name {
            members.push(metadata["name"].as_str().unwrap_or_default().to_owned());
        }
    })
    .await
    .map_err(DataError::api(&what))?;
    let total = members.len() as u64;
    let options = BulkOptions {
        name: what.clone(),
        rate_per_sec,
        burst,
        in_flight: 50,
        scheduled: false,
        stop_on_failure: true,
    };
    let operations = members.into_iter().map(|member| {
        let (api_version, kind) = (kind.api_version(), kind.kind());
        Operation::of_object(Change::Delete, api_version, kind, namespace, &member)
    });
    let outcome = bulk::perform_each(&session, &options, operations, &|done, _| {
        progress(done, total);
    })
    .await
    .map_err(DataError::api(&what))?;
    let done = outcome.succeeded;
    let failed = DataError::api(format!(
        "{what} stopped after {}",
        kperf_text::count(done, "object")
    ));
    outcome.error.map(failed).map_or(Ok(done), Err)
}

/// Calls `visit` with the set name, index and `metadata` of each object that belongs to a set.
pub(super) async fn each_member(
    session: &Session,
    kind: DataKind,
    namespace: &str,
    mut look: impl FnMut(&str, u64, &serde_json::Value),
) -> Result<(), ApiFailure> {
    let resource = session.resource(kind.api_version(), kind.kind()).await?;
    let scope = Scope::namespace(namespace);
    session
        .for_each_metadata(&resource, &scope, |metadata| {
            let name = metadata["name"].as_str().unwrap_or_default();
            let Some((set, index)) = kind.parse(name) else {
                return;
            };
            let label = metadata["labels"][kind.set_label()].as_str();
            let is_member = match label {
                Some(label) => label == set,
                None => kind.is_known_by_name(),
            };
            if is_member {
                look(set, index, metadata);
            }
        })
        .await
}

/// Creates the namespace if it does not exist. Returns true if it was created.
async fn ensure_namespace(session: &Session, name: &str) -> Result<bool, DataError> {
    let failed = DataError::api(format!("namespace {name}"));
    match session.get("v1", "Namespace", "", name).await {
        Ok(_) => return Ok(false),
        Err(failure) if failure.code == Code::NotFound => {}
        Err(failure) => return Err(failed(failure)),
    }
    let manifest = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
    match session.create(&manifest.to_string()).await {
        Ok(_) => Ok(true),
        Err(failure) if failure.code == Code::AlreadyExists => Ok(false),
        Err(failure) => Err(failed(failure)),
    }
}

/// Deletes a namespace that contains only the default objects, even after the user has interrupted the command. Returns
/// false if it contains other objects.
async fn remove_if_empty(cluster: &Cluster, name: &str) -> Result<bool, ApiFailure> {
    let here = Scope::namespace(name);
    for resource in cluster.resources().await? {
        if !resource.namespaced || !resource.can("list") {
            continue;
        }
        let of_every_namespace = match (&*resource.group, &*resource.plural) {
            ("", "configmaps") => "kube-root-ca.crt",
            ("", "serviceaccounts") => "default",
            _ => "",
        };
        let first = cluster.first_names(&resource, &here, 2).await?;
        if first.iter().any(|(_, found)| found != of_every_namespace) {
            return Ok(false);
        }
    }
    let namespaces = cluster.kind("v1", "Namespace").await?;
    let options = DeleteOptions::default();
    cluster.delete(&namespaces, "", name, &options).await?;
    Ok(true)
}

/// Retries the first pod until the namespace's default ServiceAccount exists. The API server rejects pods until its
/// controllers have created that ServiceAccount.
async fn wait_for_account(session: &Session, spec: &DataSpec) {
    let first = object(spec, 0).to_string();
    for _ in 0..ACCOUNT_TRIES {
        match session.apply(&first).await {
            Err(failure) if failure.message.contains("serviceaccount") => {
                tokio::time::sleep(ACCOUNT_PAUSE).await;
            }
            // Other errors recur, and are reported, when the whole set is created.
            _ => return,
        }
    }
}
