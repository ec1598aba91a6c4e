//! Counts the objects that the loads of a run left behind.

use std::{collections::BTreeMap, time::Duration};

use serde_json::Value;
use tokio::time::Instant;

use super::label_search::fold_metadata;
use crate::{
    access::{
        ledger::{Ledger, WHOLE_CLUSTER},
        run_id::RunId,
    },
    api::{ApiFailure, Cluster, Code, Scope},
};

/// Returns the number of labelled objects that are not terminating, by resource. Lists only the loads' collections, one at
/// a time and without retries.
pub async fn count_remaining(
    cluster: &Cluster,
    run: &RunId,
    ledger: &Ledger,
    timeout: Duration,
) -> BTreeMap<String, Result<u64, ApiFailure>> {
    let deadline = Instant::now() + timeout;
    let add = |count: &mut u64, metadata: &Value| {
        *count +=
            u64::from(run.may_have_created(metadata) && metadata["deletionTimestamp"].is_null());
    };
    let mut counts = BTreeMap::new();
    for (resource, namespaces) in ledger.load_kinds() {
        let mut total = Ok(0);
        for namespace in namespaces {
            let scope = Scope::namespace(namespace).labels(run.selector());
            total = match fold_metadata(cluster, resource, &scope, deadline, add).await {
                Err(failure) if failure.code == Code::NotFound => total,
                count => count.and_then(|count| Ok(total? + count)),
            };
            if total.is_err() || namespace == WHOLE_CLUSTER {
                break;
            }
        }
        counts.insert(resource.to_string(), total);
    }
    counts
}
