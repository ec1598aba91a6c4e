//! Creates and lists Kubernetes objects for runner groups and network benchmarks.

use std::sync::Arc;

use kperf_cluster::{
    Session,
    api::{Cluster, Code, ListLimits, Scope, json_accessors::string_or_empty},
};
use serde_json::Value;
use tokio::task::JoinSet;

use crate::error::LaunchError;

/// Maximum number of objects created concurrently.
const MAX_CONCURRENT_CREATES: usize = 16;

/// Creates objects concurrently, but in dependency order: bindings after roles, and pods last.
pub(crate) async fn create_all(
    session: &Arc<Session>,
    mut objects: Vec<Value>,
) -> Result<(), LaunchError> {
    objects.sort_by_key(creation_stage);
    for stage in objects.chunk_by(|a, b| creation_stage(a) == creation_stage(b)) {
        let mut objects = stage.iter().cloned();
        let mut tasks: JoinSet<Result<(), LaunchError>> = JoinSet::new();
        loop {
            while tasks.len() < MAX_CONCURRENT_CREATES
                && let Some(object) = objects.next()
            {
                let session = Arc::clone(session);
                tasks.spawn(async move { create_one(&session, &object).await });
            }
            match tasks.join_next().await {
                None => break,
                Some(Ok(result)) => result?,
                // A task can only fail by panicking.
                Some(Err(error)) => {
                    tracing::error!(%error, "panic while creating an object, which is a bug in kperf-host")
                }
            }
        }
    }
    Ok(())
}

fn creation_stage(object: &Value) -> u8 {
    match object["kind"].as_str().unwrap_or_default() {
        // The API server reads the role to check that the user may grant its permissions.
        "RoleBinding" | "ClusterRoleBinding" => 1,
        "Pod" | "Job" => 2,
        _ => 0,
    }
}

pub(crate) async fn create_one(session: &Session, object: &Value) -> Result<(), LaunchError> {
    let context = format!(
        "cannot create {} {}",
        string_or_empty(&object["kind"]),
        string_or_empty(&object["metadata"]["name"])
    );
    match session.create(&object.to_string()).await {
        Err(failure) if failure.code == Code::NoSuchKind && object["kind"] == "FlowSchema" => {
            tracing::warn!(
                "cannot create the FlowSchema, so the runners' requests get no dedicated APF priority: {failure}"
            );
            Ok(())
        }
        result => result.map(drop).map_err(LaunchError::api(context)),
    }
}

/// Lists objects of a kind. `context` is the prefix of the error message.
pub(crate) async fn list(
    cluster: &Cluster,
    (api_version, kind): (&str, &str),
    scope: &Scope,
    context: &str,
) -> Result<Vec<Value>, LaunchError> {
    let listing = async {
        let resource = cluster.resolve_kind(api_version, kind).await?;
        cluster.list(&resource, scope, ListLimits::default()).await
    };
    listing.await.map_err(LaunchError::api(context))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn creates_objects_in_dependency_order() {
        let mut kinds = ["Pod", "RoleBinding", "ConfigMap", "Job", "Role"]
            .map(|kind| json!({"kind": kind}))
            .to_vec();
        kinds.sort_by_key(creation_stage);
        let kinds: Vec<_> = kinds.iter().map(|object| &object["kind"]).collect();
        assert_eq!(kinds, ["ConfigMap", "Role", "RoleBinding", "Pod", "Job"]);
    }
}
