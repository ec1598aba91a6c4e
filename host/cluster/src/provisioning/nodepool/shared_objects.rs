//! The objects that all pools share and no pool owns: the namespace and the APF priority level. The first pool creates
//! them and the last pool deletes them. If they already existed, for example from kperf, they are neither changed nor
//! deleted.

use k8s_openapi::api::flowcontrol::v1::{
    LimitResponse, LimitedPriorityLevelConfiguration, PriorityLevelConfiguration,
    PriorityLevelConfigurationSpec, QueuingConfiguration,
};
use serde_json::Value;

use super::{
    error::PoolError,
    names::{NAMESPACE, OWNER, OWNER_LABEL, PRIORITY_LEVEL, is_kind_not_served, is_owned},
};
use crate::{
    access::run_id::check_not_owned_by_run,
    api::{
        ApiFailure, Code, DeleteOptions, Scope,
        json_accessors::string_or_empty,
        typed_objects::{self, IntoJson as _, object_meta, string_map},
    },
    session::Session,
};

const FLOW_CONTROL: &str = "flowcontrol.apiserver.k8s.io/v1";
const PRIORITY_LEVEL_KIND: &str = "PriorityLevelConfiguration";

fn namespace() -> Value {
    typed_objects::namespace(NAMESPACE, string_map(&[(OWNER_LABEL, OWNER)]))
}

fn priority_level() -> Value {
    PriorityLevelConfiguration {
        metadata: object_meta(None, PRIORITY_LEVEL, string_map(&[(OWNER_LABEL, OWNER)])),
        spec: PriorityLevelConfigurationSpec {
            type_: "Limited".to_owned(),
            limited: Some(LimitedPriorityLevelConfiguration {
                lendable_percent: Some(30),
                limit_response: LimitResponse {
                    type_: "Queue".to_owned(),
                    queuing: Some(QueuingConfiguration {
                        queues: Some(64),
                        hand_size: Some(6),
                        queue_length_limit: Some(50),
                    }),
                },
                ..LimitedPriorityLevelConfiguration::default()
            }),
            ..PriorityLevelConfigurationSpec::default()
        },
        ..PriorityLevelConfiguration::default()
    }
    .into_json()
}

/// Creates the shared objects that are missing.
pub(super) async fn ensure(session: &Session) -> Result<(), PoolError> {
    for object in [namespace(), priority_level()] {
        let (kind, name) = (
            string_or_empty(&object["kind"]),
            string_or_empty(&object["metadata"]["name"]),
        );
        let to_error = || PoolError::api(format!("{kind} {name}"));
        let api_version = string_or_empty(&object["apiVersion"]);
        let existing = match session.get_opt(&api_version, &kind, "", &name).await {
            // API servers without Priority and Fairness are supported too.
            Err(failure) if is_kind_not_served(&failure) => {
                tracing::debug!(%failure, "APF is not available; skipping the priority level for the controllers");
                continue;
            }
            existing => existing.map_err(to_error())?,
        };
        if let Some(existing) = &existing {
            check_not_owned_by_run(existing).map_err(to_error())?;
        }
        // Re-apply an existing object that kperf-host owns, because an earlier version may have created it.
        if existing.as_ref().is_none_or(is_owned) {
            session
                .apply(&object.to_string())
                .await
                .map_err(to_error())?;
        }
    }
    Ok(())
}

/// True while the namespace is terminating, so that nothing can be created in it.
pub(super) async fn is_terminating(session: &Session) -> Result<bool, ApiFailure> {
    let namespace = session.get_opt("v1", "Namespace", "", NAMESPACE).await?;
    Ok(namespace.is_some_and(|namespace| !namespace["metadata"]["deletionTimestamp"].is_null()))
}

/// Deletes the shared objects that kperf-host created and that no pool uses any more.
pub(super) async fn release(session: &Session) -> Result<(), PoolError> {
    let released = async {
        if is_namespace_unused(session).await? {
            remove(session, "v1", "Namespace", NAMESPACE).await?;
        }
        match is_priority_level_unused(session).await {
            Ok(true) => remove(session, FLOW_CONTROL, PRIORITY_LEVEL_KIND, PRIORITY_LEVEL).await,
            Err(failure) if !is_kind_not_served(&failure) => Err(failure),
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
        .retry(|| cluster.delete(&resource, "", name, &options))
        .await
    {
        Err(failure) if failure.code != Code::NotFound => Err(failure),
        _ => Ok(()),
    }
}

/// True if kperf-host created the namespace, and it contains only the default objects.
async fn is_namespace_unused(session: &Session) -> Result<bool, ApiFailure> {
    match session.get_opt("v1", "Namespace", "", NAMESPACE).await? {
        Some(namespace)
            if is_owned(&namespace) && namespace["metadata"]["deletionTimestamp"].is_null() => {}
        _ => return Ok(false),
    }
    let scope = Scope::namespace(NAMESPACE);
    for (api_version, kind, default_object) in [
        ("apps/v1", "StatefulSet", ""),
        ("apps/v1", "Deployment", ""),
        ("batch/v1", "Job", ""),
        ("v1", "ConfigMap", "kube-root-ca.crt"),
        // Helm stores kperf's pools in Secrets.
        ("v1", "Secret", ""),
        ("v1", "ServiceAccount", "default"),
    ] {
        let objects = match session.list(api_version, kind, &scope).await {
            Err(failure) if failure.code == Code::TooLarge => return Ok(false),
            objects => objects?,
        };
        if objects
            .iter()
            .any(|object| object["metadata"]["name"] != default_object)
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// True if kperf-host created the priority level, and no FlowSchema refers to it.
async fn is_priority_level_unused(session: &Session) -> Result<bool, ApiFailure> {
    let level = session.get_opt(FLOW_CONTROL, PRIORITY_LEVEL_KIND, "", PRIORITY_LEVEL);
    if !level.await?.as_ref().is_some_and(is_owned) {
        return Ok(false);
    }
    let schemas = session
        .list(FLOW_CONTROL, "FlowSchema", &Scope::default())
        .await?;
    Ok(schemas
        .iter()
        .all(|schema| schema["spec"]["priorityLevelConfiguration"]["name"] != PRIORITY_LEVEL))
}
