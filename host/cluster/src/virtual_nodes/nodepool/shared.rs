//! The objects that all pools share and no pool owns: the namespace and the APF priority level. The first pool creates
//! them and the last pool deletes them. If they already existed, for example from kperf, they are neither changed nor
//! deleted.

use serde_json::{Value, json};

use super::{
    error::PoolError,
    names::{NAMESPACE, OWNER, OWNER_LABEL, PRIORITY_LEVEL, is_ours, is_unserved},
};
use crate::{
    access::run::check_no_run_owns,
    api::{ApiFailure, Code, DeleteOptions, Scope, json::text_of},
    session::Session,
};

const FLOW_CONTROL: &str = "flowcontrol.apiserver.k8s.io/v1";
const LEVEL: &str = "PriorityLevelConfiguration";

fn namespace() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Namespace",
        "metadata": {"name": NAMESPACE, "labels": {OWNER_LABEL: OWNER}},
    })
}

fn priority_level() -> Value {
    json!({
        "apiVersion": FLOW_CONTROL,
        "kind": LEVEL,
        "metadata": {"name": PRIORITY_LEVEL, "labels": {OWNER_LABEL: OWNER}},
        "spec": {
            "type": "Limited",
            "limited": {
                "lendablePercent": 30,
                "limitResponse": {
                    "type": "Queue", "queuing": {"queues": 64, "handSize": 6, "queueLengthLimit": 50},
                },
            },
        },
    })
}

/// Creates the shared objects that are missing.
pub(super) async fn ensure(session: &Session) -> Result<(), PoolError> {
    for object in [namespace(), priority_level()] {
        let (kind, name) = (
            text_of(&object["kind"]),
            text_of(&object["metadata"]["name"]),
        );
        let what = || PoolError::api(format!("{kind} {name}"));
        let api_version = text_of(&object["apiVersion"]);
        let there = match session.find(&api_version, &kind, "", &name).await {
            // API servers without Priority and Fairness are supported too.
            Err(failure) if is_unserved(&failure) => {
                tracing::debug!(%failure, "APF is not available; skipping the priority level for the controllers");
                continue;
            }
            there => there.map_err(what())?,
        };
        if let Some(there) = &there {
            check_no_run_owns(there).map_err(what())?;
        }
        // Re-apply an existing object that kperf-host owns, because an earlier version may have created it.
        if there.as_ref().is_none_or(is_ours) {
            session.apply(&object.to_string()).await.map_err(what())?;
        }
    }
    Ok(())
}

/// True while the namespace is terminating, so that nothing can be created in it.
pub(super) async fn is_terminating(session: &Session) -> Result<bool, ApiFailure> {
    let namespace = session.find("v1", "Namespace", "", NAMESPACE).await?;
    Ok(namespace.is_some_and(|namespace| !namespace["metadata"]["deletionTimestamp"].is_null()))
}

/// Deletes the shared objects that kperf-host created and that no pool uses any more.
pub(super) async fn release(session: &Session) -> Result<(), PoolError> {
    let released = async {
        if is_namespace_unused(session).await? {
            remove(session, "v1", "Namespace", NAMESPACE).await?;
        }
        match is_level_unused(session).await {
            Ok(true) => remove(session, FLOW_CONTROL, LEVEL, PRIORITY_LEVEL).await,
            Err(failure) if !is_unserved(&failure) => Err(failure),
            _ => Ok(()),
        }
    };
    released
        .await
        .map_err(PoolError::api("deleting the objects shared by node pools"))
}

async fn remove(
    session: &Session,
    api_version: &str,
    kind: &str,
    name: &str,
) -> Result<(), ApiFailure> {
    let resource = session.resource(api_version, kind).await?;
    let options = DeleteOptions::default();
    let cluster = session.cluster();
    match session
        .retried(|| cluster.delete(&resource, "", name, &options))
        .await
    {
        Err(failure) if failure.code != Code::NotFound => Err(failure),
        _ => Ok(()),
    }
}

/// True if kperf-host created the namespace, and it contains only the default objects.
async fn is_namespace_unused(session: &Session) -> Result<bool, ApiFailure> {
    match session.find("v1", "Namespace", "", NAMESPACE).await? {
        Some(there) if is_ours(&there) && there["metadata"]["deletionTimestamp"].is_null() => {}
        _ => return Ok(false),
    }
    let here = Scope::namespace(NAMESPACE);
    for (api_version, kind, of_every_namespace) in [
        ("apps/v1", "StatefulSet", ""),
        ("apps/v1", "Deployment", ""),
        ("batch/v1", "Job", ""),
        ("v1", "ConfigMap", "kube-root-ca.crt"),
        // Helm stores kperf's pools in Secrets.
        ("v1", "Secret", ""),
        ("v1", "ServiceAccount", "default"),
    ] {
        let objects = match session.list(api_version, kind, &here).await {
            Err(failure) if failure.code == Code::TooLarge => return Ok(false),
            objects => objects?,
        };
        if objects
            .iter()
            .any(|object| object["metadata"]["name"] != of_every_namespace)
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// True if kperf-host created the priority level, and no FlowSchema refers to it.
async fn is_level_unused(session: &Session) -> Result<bool, ApiFailure> {
    let level = session.find(FLOW_CONTROL, LEVEL, "", PRIORITY_LEVEL);
    if !level.await?.as_ref().is_some_and(is_ours) {
        return Ok(false);
    }
    let schemas = session
        .list(FLOW_CONTROL, "FlowSchema", &Scope::default())
        .await?;
    Ok(schemas
        .iter()
        .all(|schema| schema["spec"]["priorityLevelConfiguration"]["name"] != PRIORITY_LEVEL))
}
