//! Adds the run label to the objects that [upserts](crate::access::upserts) have created. Every cleanup then finds them like
//! the other objects of a load.

use std::{collections::BTreeMap, time::Duration};

use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    label_search::{fold_metadata, map_concurrently, retry_until, with_deadline},
    report::join_names,
};
use crate::{
    access::{
        field_managers::{LABELLING_MANAGER, entries, is_default, manager},
        ledger::{Creations, Writer},
        load_objects::Collection,
        request_body::CREATED_BY_LOAD,
        run_id::{CREATED_BY_LABEL, RUN_LABEL},
        run_start::creation_second,
        shared_ledger::SharedLedger,
        upserts::{UpsertResult, UpsertTarget},
    },
    api::{
        ApiFailure, Cluster, Code, PatchType, PreparedRequest, Scope,
        json_accessors::{full_name, string_or_empty},
        server_warnings::MATCH_ALL,
    },
};

/// The number of objects after which the progress is checked.
const CHUNK_SIZE: usize = 256;

#[derive(Clone)]
struct CreatedObject {
    name: String,
    /// `None` if the collection cannot be listed.
    uid: Option<String>,
}

/// Returns a message for each collection in which objects remain without the label. No later cleanup could find these
/// objects, so `timeout` limits only the time without progress.
pub async fn label_upserts(
    cluster: &Cluster,
    ledger: &SharedLedger,
    timeout: Duration,
) -> Vec<String> {
    let targets = std::mem::take(&mut ledger.upserts().targets);
    let (mut deadline, mut errors) = (Instant::now() + timeout, Vec::new());
    for (target, names) in targets {
        let Collection {
            resource,
            namespace,
        } = &target.collection;
        let objects = find_created(cluster, &target, &names, deadline).await;
        if !objects.is_empty() {
            ledger.update(|ledger| {
                ledger.record(Writer::Load, resource, namespace, Creations::Accepted);
            });
        }
        let (mut unlabelled, mut first_failure) = (Vec::new(), None);
        for chunk in objects.chunks(CHUNK_SIZE) {
            let results = map_concurrently(chunk.to_vec(), |object| {
                let (cluster, target) = (cluster.clone(), target.clone());
                async move { (label(&cluster, &target, &object, deadline).await, object) }
            });
            for (result, object) in results.await {
                match result {
                    Ok(()) => deadline = Instant::now() + timeout,
                    Err(failure) => {
                        first_failure.get_or_insert(failure);
                        unlabelled.push(full_name(namespace, &object.name));
                    }
                }
            }
        }
        if let Some(failure) = first_failure {
            unlabelled.sort();
            errors.push(format!(
                "cannot add the run label to {resource} {}, which the load created: {failure}; no cleanup can find them, so delete them yourself",
                join_names(&unlabelled)
            ));
        }
    }
    errors
}

/// Returns the objects that need the label. If the list fails, as it does for a runner that may only write, the responses
/// to the upserts are the only evidence.
async fn find_created(
    cluster: &Cluster,
    target: &UpsertTarget,
    names: &BTreeMap<String, UpsertResult>,
    deadline: Instant,
) -> Vec<CreatedObject> {
    let add = |objects: &mut Vec<CreatedObject>, metadata: &Value| {
        let name = string_or_empty(&metadata["name"]);
        let result = names.get(&name);
        if result.is_some_and(|&result| needs_label(target, result, metadata)) {
            let uid = metadata["uid"].as_str().map(str::to_owned);
            objects.push(CreatedObject { name, uid });
        }
    };
    let scope = Scope::namespace(&target.collection.namespace).labels(MATCH_ALL);
    let list = || fold_metadata(cluster, &target.collection.resource, &scope, deadline, add);
    retry_until(deadline, list).await.unwrap_or_else(|_| {
        let created = names
            .iter()
            .filter(|(_, result)| **result == UpsertResult::Created);
        let to_object = |(name, _): (&String, _)| CreatedObject {
            name: name.clone(),
            uid: None,
        };
        created.map(to_object).collect()
    })
}

/// Another client may have created an object of the same name after the load's object was deleted.
fn needs_label(target: &UpsertTarget, result: UpsertResult, metadata: &Value) -> bool {
    let is_own = |name: &str| match &target.field_manager {
        Some(own) => name == own,
        None => is_default(name),
    };
    let managers: Vec<&str> = entries(metadata).map(manager).collect();
    let is_of_run = match result {
        UpsertResult::Created => managers.is_empty() || managers.into_iter().any(is_own),
        // An object from the second in which the run started may be older than the run.
        UpsertResult::Unknown => {
            let times = creation_second(metadata).zip(target.run.start_second());
            times.is_some_and(|(created, start)| created > start)
                && !managers.is_empty()
                && managers.into_iter().all(is_own)
        }
    };
    is_of_run && metadata["labels"][RUN_LABEL].is_null()
}

async fn label(
    cluster: &Cluster,
    target: &UpsertTarget,
    object: &CreatedObject,
    deadline: Instant,
) -> Result<(), ApiFailure> {
    let labels = json!({RUN_LABEL: target.run.as_str(), CREATED_BY_LABEL: CREATED_BY_LOAD});
    let mut patch = json!({"metadata": {"labels": labels}});
    if let Some(uid) = &object.uid {
        // The server rejects the patch if the object has been replaced.
        patch["metadata"]["uid"] = uid.as_str().into();
    }
    let request = PreparedRequest::patch(
        &target.collection.resource,
        &target.collection.namespace,
        &object.name,
        "",
        PatchType::Merge,
        patch.to_string(),
    )?
    .with_field_manager(LABELLING_MANAGER);
    match with_deadline(deadline, cluster.send(&request)).await {
        Err(failure) if failure.code != Code::NotFound => Err(failure),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{access::run_id::RunId, api::Resource};

    #[test]
    fn labels_only_objects_that_the_load_has_created() {
        use UpsertResult::{Created, Unknown};
        let target = UpsertTarget {
            run: RunId::new(1, 0),
            collection: Collection {
                resource: Resource::unresolved("", "configmaps").into(),
                namespace: "team".to_owned(),
            },
            field_manager: Some("load".to_owned()),
        };
        for (result, second, managers, expected) in [
            (Created, 1, &["load"][..], true),
            (Created, 2, &["load", "controller"], true),
            (Created, 2, &["kubectl"], false),
            (Unknown, 2, &["load"], true),
            (Unknown, 1, &["load"], false),
            (Unknown, 2, &["load", "kubectl"], false),
            (Unknown, 2, &[], false),
        ] {
            let fields = Vec::from_iter(managers.iter().map(|name| json!({"manager": name})));
            let created = format!("1970-01-01T00:00:0{second}Z");
            let metadata = json!({"creationTimestamp": created, "managedFields": fields});
            assert_eq!(
                needs_label(&target, result, &metadata),
                expected,
                "{result:?} {metadata}"
            );
        }
    }
}
