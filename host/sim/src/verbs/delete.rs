//! `delete` and `deletecollection`: an object is removed immediately, after a grace period, or when its last finalizer
//! is removed.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use serde_json::{Value, json};

use super::list::{Selectors, namespace_filter};
use crate::{
    go_types::GoType,
    handler::ApiCall,
    json_accessors::{array_items, has_items, str_or_empty},
    resource_registry::Resource,
    response::ApiResponse,
    status_errors::{self, FieldError, Status},
    store::{Change, Object, Store, UpdateOutcome},
    timestamps::{now_rfc3339, rfc3339},
};

/// About 34 years. A longer grace period could overflow the deletion timestamp.
const MAX_GRACE_SECONDS: u64 = 1 << 30;

/// `metav1.DeleteOptions`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct DeleteOptions {
    grace_period_seconds: Option<i64>,
    uid: Option<String>,
    resource_version: Option<String>,
    orphan: bool,
}

impl DeleteOptions {
    pub(super) fn from_value(value: &Value) -> Self {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        Self {
            grace_period_seconds: value["gracePeriodSeconds"].as_i64(),
            uid: text(&value["preconditions"]["uid"]),
            resource_version: text(&value["preconditions"]["resourceVersion"]),
            orphan: value["propagationPolicy"] == "Orphan",
        }
    }

    /// Parses the options from the body, or from the query if there is no body. Also returns whether the request is a
    /// dry run.
    fn from_request(call: &ApiCall<'_>, body: &Bytes) -> Result<(Self, bool), Status> {
        let value = if body.is_empty() {
            let params = &call.params;
            let dry_run = params.invalid_dry_run.as_deref().unwrap_or("All");
            json!({
                "gracePeriodSeconds": params.grace_period_seconds,
                "propagationPolicy": params.propagation_policy,
                "dryRun": params.dry_run.then_some([dry_run]),
            })
        } else {
            super::decode(call, body)?
        };
        if let Some(go_type) = GoType::by_name("v1.DeleteOptions") {
            let checked = go_type.check(&value);
            checked.map_err(|mismatch| Status::unclassified(mismatch.decode_message()))?;
        }
        let (policy, policies) = (
            str_or_empty(&value["propagationPolicy"]),
            ["Foreground", "Background", "Orphan"],
        );
        if !policy.is_empty() && !policies.contains(&policy) {
            let error = FieldError::unsupported("propagationPolicy", policy, &policies);
            return Err(Status::invalid_options("DeleteOptions", error));
        }
        if let Some(invalid) = array_items(&value["dryRun"]).find(|mode| *mode != "All") {
            let error = FieldError::unsupported("dryRun", str_or_empty(invalid), &["All"]);
            return Err(Status::invalid_options("DeleteOptions", error));
        }
        Ok((Self::from_value(&value), has_items(&value["dryRun"])))
    }
}

pub(super) fn run(call: &ApiCall<'_>, body: &Bytes) -> Result<ApiResponse, Status> {
    let (options, dry_run) = DeleteOptions::from_request(call, body)?;
    let deleted = |object: &Object| {
        let status = status_errors::deleted(&call.resource, call.name, object.uid());
        ApiResponse::value(StatusCode::OK, &status, &call.accept)
    };
    if dry_run {
        return Ok(deleted(&*super::get::find(call)?));
    }
    Ok(match delete(call, call.namespace, call.name, &options)? {
        // The response is the object itself for pods, and a Status for any other removed object.
        UpdateOutcome::Removed(object) if !call.resource.is("", "pods") => deleted(&object),
        outcome => super::object_response(StatusCode::OK, call, outcome.object()),
    })
}

pub(super) fn delete(
    call: &ApiCall<'_>,
    namespace: &str,
    name: &str,
    options: &DeleteOptions,
) -> Result<UpdateOutcome, Status> {
    let (resource, store) = (&call.resource, &call.shared.store);
    let outcome = store.update(resource, namespace, name, |current| {
        check_preconditions(call, name, current, options)?;
        if options.orphan {
            store.orphan(current.uid());
        }
        Ok(plan_deletion(
            resource,
            current,
            options.grace_period_seconds,
        ))
    })?;
    outcome.ok_or_else(|| Status::not_found(resource, name))
}

fn check_preconditions(
    call: &ApiCall<'_>,
    name: &str,
    current: &Object,
    options: &DeleteOptions,
) -> Result<(), Status> {
    let (uid, revision) = (current.uid(), current.revision.to_string());
    for (field, expected, actual, explanation) in [
        ("UID", &options.uid, uid, "deleted and then recreated"),
        (
            "ResourceVersion",
            &options.resource_version,
            &revision,
            "modified",
        ),
    ] {
        if let Some(expected) = expected.as_deref().filter(|expected| *expected != actual) {
            let reason = format!(
                "the {field} in the precondition ({expected}) does not match the {field} in record ({actual}). The object might have been {explanation}"
            );
            return Err(Status::precondition_failed(&call.resource, name, &reason));
        }
    }
    Ok(())
}

/// The grace period of a deletion. Only an unfinished pod on a node has one. As in Kubernetes, a negative period means 1 s.
fn effective_grace_seconds(resource: &Resource, value: &Value, requested: Option<i64>) -> i64 {
    let is_running_pod = resource.is("", "pods")
        && !str_or_empty(&value["spec"]["nodeName"]).is_empty()
        && !matches!(
            value["status"]["phase"].as_str(),
            Some("Succeeded" | "Failed")
        );
    if !is_running_pod {
        return 0;
    }
    let seconds = requested
        .or_else(|| value["spec"]["terminationGracePeriodSeconds"].as_i64())
        .unwrap_or(30);
    if seconds < 0 { 1 } else { seconds }
}

/// Decides whether a deletion removes the object, marks it as terminating, or changes nothing.
fn plan_deletion(
    resource: &Resource,
    current: &Object,
    grace_period_seconds: Option<i64>,
) -> Change {
    let mut value = current.value.clone();
    let has_finalizers = has_items(&value["metadata"]["finalizers"]);
    let terminating = current.is_terminating();
    if resource.is("", "namespaces") {
        if terminating {
            return Change::Keep;
        }
        value["metadata"]["deletionTimestamp"] = json!(now_rfc3339());
        value["status"]["phase"] = json!("Terminating");
        return Change::Replace(value);
    }
    let grace = effective_grace_seconds(resource, &value, grace_period_seconds);
    if grace == 0 && !has_finalizers {
        // Pods get a deletion timestamp even if they are removed immediately.
        if resource.is("", "pods") {
            value["metadata"]["deletionTimestamp"] = json!(now_rfc3339());
            value["metadata"]["deletionGracePeriodSeconds"] = json!(0);
        }
        return Change::Remove(value);
    }
    // A repeated deletion can only shorten the grace period.
    let previous_grace = value["metadata"]["deletionGracePeriodSeconds"].as_i64();
    if terminating && previous_grace.unwrap_or(0) <= grace {
        return Change::Keep;
    }
    let deadline = jiff::Timestamp::now()
        + std::time::Duration::from_secs(u64::try_from(grace).unwrap_or(0).min(MAX_GRACE_SECONDS));
    // A controller that filters its watch events by generation must see the start of a deletion.
    if !terminating && let Some(generation) = value["metadata"]["generation"].as_u64() {
        value["metadata"]["generation"] = json!(generation + 1);
    }
    value["metadata"]["deletionTimestamp"] = json!(rfc3339(deadline));
    value["metadata"]["deletionGracePeriodSeconds"] = json!(grace);
    Change::Replace(value)
}

/// Deletes an object with the default delete options, if it still has this uid.
pub(crate) fn delete_with_defaults(
    store: &Store,
    resource: &Arc<Resource>,
    namespace: &str,
    name: &str,
    uid: &str,
) {
    store.update_infallible(resource, namespace, name, |current| {
        if current.uid() == uid {
            plan_deletion(resource, current, None)
        } else {
            Change::Keep
        }
    });
}

/// Removes an object without its grace period. Finalizers still delay the removal.
pub(crate) fn delete_immediately(
    store: &Store,
    resource: &Arc<Resource>,
    namespace: &str,
    name: &str,
    uid: &str,
) {
    store.update_infallible(resource, namespace, name, |current| {
        if current.uid() != uid {
            return Change::Keep;
        }
        let mut value = current.value.clone();
        let metadata = &mut value["metadata"];
        if !has_items(&metadata["finalizers"]) {
            return Change::Remove(value);
        }
        if current.is_terminating() && metadata["deletionGracePeriodSeconds"] == 0 {
            return Change::Keep;
        }
        metadata["deletionTimestamp"] = json!(now_rfc3339());
        metadata["deletionGracePeriodSeconds"] = json!(0);
        Change::Replace(value)
    });
}

pub(super) fn delete_collection(call: &ApiCall<'_>, body: &Bytes) -> Result<ApiResponse, Status> {
    let (options, dry_run) = DeleteOptions::from_request(call, body)?;
    let selectors = Selectors::parse(call)?;
    let store = &call.shared.store;
    let page = call.resource.collection.list_current(
        &|| store.revision(),
        namespace_filter(call),
        &|object| selectors.matches(object),
    );
    let mut items = Vec::with_capacity(page.items.len());
    for object in &page.items {
        if dry_run {
            items.push(object.value.clone());
            continue;
        }
        match delete(call, object.namespace(), object.name(), &options) {
            Ok(outcome) => items.push(outcome.object().value.clone()),
            // Another client has already deleted it.
            Err(status) if status.code == 404 => {}
            Err(status) => return Err(status),
        }
    }
    let list = json!({
        "kind": call.resource.list_kind,
        "apiVersion": call.resource.api_version(),
        "metadata": super::list::list_metadata(store.revision(), None, None),
        "items": items,
    });
    Ok(ApiResponse::value(StatusCode::OK, &list, &call.accept))
}
