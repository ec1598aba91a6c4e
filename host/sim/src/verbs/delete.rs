//! `delete` and `deletecollection`: an object is removed immediately, after a grace period, or when its last finalizer
//! is removed.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use serde_json::{Value, json};

use super::list::{Selection, namespace_of};
use crate::{
    answer::Answer,
    handle::Call,
    json::{has_items, items_of, text_of},
    registry::Resource,
    status::{self, FieldError, Status},
    store::{Change, Object, Outcome, Store},
    time::{now_rfc3339, rfc3339},
    types::GoType,
};

/// `metav1.DeleteOptions`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Options {
    grace_period_seconds: Option<i64>,
    uid: Option<String>,
    resource_version: Option<String>,
    orphan: bool,
}

impl Options {
    pub(super) fn from_value(value: &Value) -> Self {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        Self {
            grace_period_seconds: value["gracePeriodSeconds"].as_i64(),
            uid: text(&value["preconditions"]["uid"]),
            resource_version: text(&value["preconditions"]["resourceVersion"]),
            orphan: value["propagationPolicy"] == "Orphan",
        }
    }

    /// Parses the options from the body and the query. Also returns whether the request is a dry run.
    fn read(call: &Call<'_>, body: &Bytes) -> Result<(Self, bool), Status> {
        let mut value = if body.is_empty() {
            json!({})
        } else {
            super::decode(call, body)?
        };
        if let Some(of) = GoType::named("v1.DeleteOptions") {
            let checked = of.check(&value);
            checked.map_err(|misfit| Status::unclassified(misfit.decoding()))?;
        }
        if let Some(seconds) = call.params.grace_period_seconds {
            value["gracePeriodSeconds"] = json!(seconds);
        }
        if value["propagationPolicy"].is_null() {
            value["propagationPolicy"] = json!(call.params.propagation_policy);
        }
        let (policy, policies) = (
            text_of(&value["propagationPolicy"]),
            ["Foreground", "Background", "Orphan"],
        );
        if !policy.is_empty() && !policies.contains(&policy) {
            let error = FieldError::unsupported("propagationPolicy", policy, &policies);
            return Err(Status::invalid_options("DeleteOptions", error));
        }
        let dry_run = call.params.dry_run || items_of(&value["dryRun"]).any(|v| v == "All");
        Ok((Self::from_value(&value), dry_run))
    }
}

pub(super) fn run(call: &Call<'_>, body: &Bytes) -> Result<Answer, Status> {
    let (options, dry_run) = Options::read(call, body)?;
    let deleted = |object: &Object| {
        let status = status::deleted(&call.resource, call.name, object.uid());
        Answer::value(StatusCode::OK, &status, &call.accept)
    };
    if dry_run {
        return Ok(deleted(&*super::get::find(call)?));
    }
    Ok(match delete(call, call.namespace, call.name, &options)? {
        // The response is the object itself for pods, and a Status for any other removed object.
        Outcome::Removed(object) if !call.resource.is("", "pods") => deleted(&object),
        outcome => super::answer_object(StatusCode::OK, call, outcome.object()),
    })
}

pub(super) fn delete(
    call: &Call<'_>,
    namespace: &str,
    name: &str,
    options: &Options,
) -> Result<Outcome, Status> {
    let (resource, store) = (&call.resource, &call.shared.store);
    let outcome = store.update(resource, namespace, name, |current| {
        check_preconditions(call, name, current, options)?;
        if options.orphan {
            store.orphan(current.uid());
        }
        Ok(decide(resource, current, options.grace_period_seconds))
    })?;
    outcome.ok_or_else(|| Status::not_found(resource, name))
}

fn check_preconditions(
    call: &Call<'_>,
    name: &str,
    current: &Object,
    options: &Options,
) -> Result<(), Status> {
    let (uid, revision) = (current.uid(), current.revision.to_string());
    for (what, wanted, found, since) in [
        ("UID", &options.uid, uid, "deleted and then recreated"),
        (
            "ResourceVersion",
            &options.resource_version,
            &revision,
            "modified",
        ),
    ] {
        if let Some(wanted) = wanted.as_deref().filter(|wanted| *wanted != found) {
            let why = format!(
                "the {what} in the precondition ({wanted}) does not match the {what} in record ({found}). The object might have been {since}"
            );
            return Err(Status::precondition(&call.resource, name, &why));
        }
    }
    Ok(())
}

fn decide(resource: &Resource, current: &Object, grace_period_seconds: Option<i64>) -> Change {
    let mut value = current.value.clone();
    let finalizers = has_items(&value["metadata"]["finalizers"]);
    let leaving = current.is_leaving();
    if resource.is("", "namespaces") {
        if leaving {
            return Change::Keep;
        }
        value["metadata"]["deletionTimestamp"] = json!(now_rfc3339());
        value["status"]["phase"] = json!("Terminating");
        return Change::Replace(value);
    }
    let running_pod = resource.is("", "pods")
        && !text_of(&value["spec"]["nodeName"]).is_empty()
        && !matches!(
            value["status"]["phase"].as_str(),
            Some("Succeeded" | "Failed")
        );
    let grace = if running_pod {
        let seconds = grace_period_seconds
            .or_else(|| value["spec"]["terminationGracePeriodSeconds"].as_i64())
            .unwrap_or(30);
        if seconds < 0 { 1 } else { seconds }
    } else {
        0
    };
    if grace == 0 && !finalizers {
        // Pods get a deletion timestamp even if they are removed immediately.
        if resource.is("", "pods") {
            value["metadata"]["deletionTimestamp"] = json!(now_rfc3339());
            value["metadata"]["deletionGracePeriodSeconds"] = json!(0);
        }
        return Change::Remove(value);
    }
    let before = value["metadata"]["deletionGracePeriodSeconds"].as_i64();
    if leaving && before.unwrap_or(0) <= grace {
        return Change::Keep;
    }
    let at = jiff::Timestamp::now()
        + std::time::Duration::from_secs(u64::try_from(grace).unwrap_or(0).min(1 << 30));
    value["metadata"]["deletionTimestamp"] = json!(rfc3339(at));
    value["metadata"]["deletionGracePeriodSeconds"] = json!(grace);
    Change::Replace(value)
}

/// Deletes an object with the default delete options, if it still has this uid.
pub(crate) fn delete_now_or_gracefully(
    store: &Store,
    resource: &Arc<Resource>,
    namespace: &str,
    name: &str,
    uid: &str,
) {
    store.rewrite(resource, namespace, name, |current| {
        if current.uid() == uid {
            decide(resource, current, None)
        } else {
            Change::Keep
        }
    });
}

/// Removes an object without its grace period. Finalizers still delay the removal.
pub(crate) fn remove_now(
    store: &Store,
    resource: &Arc<Resource>,
    namespace: &str,
    name: &str,
    uid: &str,
) {
    store.rewrite(resource, namespace, name, |current| {
        if current.uid() != uid {
            return Change::Keep;
        }
        let mut value = current.value.clone();
        let metadata = &mut value["metadata"];
        if !has_items(&metadata["finalizers"]) {
            return Change::Remove(value);
        }
        if current.is_leaving() && metadata["deletionGracePeriodSeconds"] == 0 {
            return Change::Keep;
        }
        metadata["deletionTimestamp"] = json!(now_rfc3339());
        metadata["deletionGracePeriodSeconds"] = json!(0);
        Change::Replace(value)
    });
}

pub(super) fn collection(call: &Call<'_>, body: &Bytes) -> Result<Answer, Status> {
    let (options, dry_run) = Options::read(call, body)?;
    let selection = Selection::parse(call)?;
    let store = &call.shared.store;
    let page = call
        .resource
        .collection
        .now(&|| store.revision(), namespace_of(call), &|object| {
            selection.matches(object)
        });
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
    Ok(Answer::value(StatusCode::OK, &list, &call.accept))
}
