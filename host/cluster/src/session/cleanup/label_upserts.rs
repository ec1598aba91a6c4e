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
        field_managers::{LABELLING_MANAGER, entries, manager},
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
const NEXT_STEP: &str = "no cleanup can find them, so check them and delete them yourself";

/// Who has created the object that now has the name of an upsert.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Origin {
    Load {
        uid: Option<String>,
    },
    /// The object is gone, has a run label, or is evidently foreign.
    Irrelevant,
    Uncertain,
}

/// Returns messages that name the objects that remain without the label. No later cleanup could find these objects, so
/// `timeout` limits only the time without progress.
pub async fn label_upserts(
    cluster: &Cluster,
    ledger: &SharedLedger,
    timeout: Duration,
) -> Vec<String> {
    // The record remains until a collection is finished, so that a forced exit can name its objects.
    let targets = ledger.upserts().targets.clone();
    let (mut deadline, mut errors) = (Instant::now() + timeout, Vec::new());
    for (target, results) in targets {
        let listing = list_origins(cluster, &target, &results, deadline).await;
        let (mut uncertain, mut failed, mut first_failure) = (Vec::new(), Vec::new(), None);
        for chunk in Vec::from_iter(results).chunks(CHUNK_SIZE) {
            let outcomes = map_concurrently(chunk.to_vec(), |(name, result)| {
                let (cluster, target) = (cluster.clone(), target.clone());
                let listed = match &listing {
                    Ok(origins) => Ok(origins.get(&name).cloned().unwrap_or(Origin::Irrelevant)),
                    Err(failure) => Err(failure.clone()),
                };
                async move {
                    let labelling = label(&cluster, &target, &name, result, listed, deadline);
                    (labelling.await, name)
                }
            });
            for (outcome, name) in outcomes.await {
                match outcome {
                    Ok(Origin::Uncertain) => uncertain.push(name),
                    Err(failure) if failure.code != Code::NotFound => {
                        first_failure.get_or_insert(failure);
                        failed.push(name);
                        continue;
                    }
                    Ok(_) | Err(_) => {}
                }
                deadline = Instant::now() + timeout;
            }
        }
        if let Some(failure) = first_failure {
            errors.push(format!(
                "cannot add the run label to {}, which the load may have created: {failure}; {NEXT_STEP}",
                describe(&target.collection, &failed)
            ));
        }
        if !uncertain.is_empty() {
            errors.push(format!(
                "cannot determine whether the load or another client has created {}; {NEXT_STEP}",
                describe(&target.collection, &uncertain)
            ));
        }
        ledger.upserts().targets.remove(&target);
    }
    errors
}

/// Returns a message that names the objects that [`label_upserts`] has yet to label.
pub fn describe_unlabelled_upserts(ledger: &SharedLedger) -> Option<String> {
    let collections: Vec<String> = (ledger.upserts().targets.iter())
        .map(|(target, results)| describe(&target.collection, results.keys()))
        .collect();
    (!collections.is_empty()).then(|| {
        format!(
            "the load may have created {} without the run label; {NEXT_STEP}",
            join_names(&collections)
        )
    })
}

fn describe<'a>(collection: &Collection, names: impl IntoIterator<Item = &'a String>) -> String {
    let mut names: Vec<String> = (names.into_iter())
        .map(|name| full_name(&collection.namespace, name))
        .collect();
    names.sort();
    format!("{} {}", collection.resource, join_names(&names))
}

/// Returns the origins of the existing objects, by name.
async fn list_origins(
    cluster: &Cluster,
    target: &UpsertTarget,
    results: &BTreeMap<String, UpsertResult>,
    deadline: Instant,
) -> Result<BTreeMap<String, Origin>, ApiFailure> {
    let add = |origins: &mut BTreeMap<String, Origin>, metadata: &Value| {
        let name = string_or_empty(&metadata["name"]);
        if let Some(&result) = results.get(&name) {
            origins.insert(name, Origin::new(target, result, metadata));
        }
    };
    let scope = Scope::namespace(&target.collection.namespace).labels(MATCH_ALL);
    let list = || fold_metadata(cluster, &target.collection.resource, &scope, deadline, add);
    retry_until(deadline, list).await
}

impl Origin {
    /// Only the response `201 Created` is proof. The field manager must confirm it, because another client may have created
    /// an object of the same name after the load's object was deleted.
    fn new(target: &UpsertTarget, result: UpsertResult, metadata: &Value) -> Self {
        let mut managers = entries(metadata).map(manager).peekable();
        let may_be_written =
            managers.peek().is_none() || managers.any(|name| name == target.field_manager);
        let is_older = (creation_second(metadata).zip(target.run.start_second()))
            .is_some_and(|(created, start)| created < start);
        match result {
            _ if !metadata["labels"][RUN_LABEL].is_null() => Self::Irrelevant,
            UpsertResult::Created if may_be_written => Self::Load {
                uid: metadata["uid"].as_str().map(str::to_owned),
            },
            UpsertResult::Unknown if is_older || !may_be_written => Self::Irrelevant,
            UpsertResult::Created | UpsertResult::Unknown => Self::Uncertain,
        }
    }
}

/// Labels an object if the load has created it, and returns its origin.
async fn label(
    cluster: &Cluster,
    target: &UpsertTarget,
    name: &str,
    result: UpsertResult,
    listed: Result<Origin, ApiFailure>,
    deadline: Instant,
) -> Result<Origin, ApiFailure> {
    let Collection {
        resource,
        namespace,
    } = &target.collection;
    let patch = |body: Value| {
        PreparedRequest::patch(
            resource,
            namespace,
            name,
            "",
            PatchType::Merge,
            body.to_string(),
        )
        .map(|request| request.with_field_manager(LABELLING_MANAGER))
    };
    let origin = match listed {
        // A runner may have only the permission to write. The dry run of an empty patch returns the object.
        Err(failure) if failure.code == Code::Forbidden => {
            let request = patch(json!({}))?.dry_run();
            let body = with_deadline(deadline, cluster.send(&request)).await?;
            serde_json::from_slice(&body).map_or(Origin::Uncertain, |object: Value| {
                Origin::new(target, result, &object["metadata"])
            })
        }
        listed => listed?,
    };
    if let Origin::Load { uid } = &origin {
        let labels = json!({RUN_LABEL: target.run.as_str(), CREATED_BY_LABEL: CREATED_BY_LOAD});
        let mut metadata = json!({"labels": labels});
        if let Some(uid) = uid {
            // The server rejects the patch if the object has been replaced.
            metadata["uid"] = uid.as_str().into();
        }
        let request = patch(json!({"metadata": metadata}))?;
        with_deadline(deadline, cluster.send(&request)).await?;
    }
    Ok(origin)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{access::run_id::RunId, api::Resource};

    #[test]
    fn labels_only_objects_that_the_load_has_created() {
        use Origin::{Irrelevant, Uncertain};
        use UpsertResult::{Created, Unknown};
        const LOAD: Origin = Origin::Load { uid: None };
        let target = UpsertTarget {
            run: RunId::new(1, 0),
            collection: Collection {
                resource: Resource::unresolved("", "configmaps").into(),
                namespace: "team".to_owned(),
            },
            field_manager: "load-0".to_owned(),
        };
        for (result, second, managers, expected) in [
            (Created, 1, &["load-0"][..], LOAD),
            (Created, 2, &["load-0", "controller"], LOAD),
            (Created, 2, &["deployer-1"], Uncertain),
            (Unknown, 0, &["load-0"], Irrelevant),
            (Unknown, 1, &["load-0"], Uncertain),
            (Unknown, 2, &["load-0"], Uncertain),
            (Unknown, 2, &["deployer-1"], Irrelevant),
            (Unknown, 2, &[], Uncertain),
        ] {
            let fields = Vec::from_iter(managers.iter().map(|name| json!({"manager": name})));
            let created = format!("1970-01-01T00:00:0{second}Z");
            let metadata = json!({"creationTimestamp": created, "managedFields": fields});
            assert_eq!(
                Origin::new(&target, result, &metadata),
                expected,
                "{result:?} {metadata}"
            );
        }
    }
}
