//! What a run would do to a cluster, determined without changing anything.
//!
//! ```text
//! requests of a load, calls of a benchmark → Intents → affected objects, missing permissions and grants, exceeded quotas
//! ```

mod adopted_objects;
mod affected_objects;
mod cascading_deletion;
mod intent;
mod missing_grants;
mod missing_permissions;
mod planned_requests;
mod quota_demand;
mod request_options;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

pub use adopted_objects::creates_workload;
pub use affected_objects::{AffectedObject, Effect, Evidence};
pub use planned_requests::Intents;
use tokio::time::Instant;

use crate::{
    access::{grant::Grant, run_id::RunId},
    api::{ApiFailure, Cluster, Code, Resource},
};
use intent::Intent;

/// Queries a cluster about [`Intents`]. Sends only reads and access reviews, without retries.
#[derive(Debug)]
pub struct Inspector {
    cluster: Cluster,
    deadline: Instant,
    /// The run in progress, whose objects are not reported.
    run: Option<RunId>,
    /// By API version and kind. Discovery does not cache unknown kinds.
    resources: BTreeMap<(String, String), Result<Arc<Resource>, ApiFailure>>,
}

impl Inspector {
    /// Queries that are not finished within `timeout` from now fail.
    pub fn new(cluster: Cluster, timeout: Duration) -> Self {
        Self {
            cluster,
            deadline: Instant::now() + timeout,
            run: None,
            resources: BTreeMap::new(),
        }
    }

    /// Omits the objects that a run in progress has created from the affected objects.
    #[must_use]
    pub fn during(mut self, run: &RunId) -> Self {
        self.run = Some(run.clone());
        self
    }

    fn is_own(&self, metadata: &serde_json::Value) -> bool {
        (self.run.as_ref()).is_some_and(|run| run.may_have_created(metadata))
    }

    async fn query<T>(
        &self,
        call: impl Future<Output = Result<T, ApiFailure>>,
    ) -> Result<T, ApiFailure> {
        let timed_out = || {
            ApiFailure::new(
                Code::Timeout,
                "the dry run timed out while querying the API server".to_owned(),
            )
        };
        if Instant::now() >= self.deadline {
            return Err(timed_out());
        }
        let response = tokio::time::timeout_at(self.deadline, call).await;
        response.unwrap_or_else(|_| Err(timed_out()))
    }

    /// Returns whether an object exists and the user may get it.
    pub async fn can_get(&self, resource: &Resource, namespace: &str, name: &str) -> bool {
        self.query(self.cluster.get(resource, namespace, name))
            .await
            .is_ok()
    }

    pub async fn get_json(&self, path: &str) -> Result<serde_json::Value, ApiFailure> {
        self.query(self.cluster.get_json(path)).await
    }

    /// Returns whether the server confirms that no object has this path.
    pub async fn is_missing(&self, path: &str) -> bool {
        let response = self.get_json(path).await;
        response.is_err_and(|failure| failure.code == Code::NotFound)
    }

    async fn resource(&mut self, intent: &Intent) -> Result<Option<Arc<Resource>>, ApiFailure> {
        self.resolve_kind(&intent.api_version, &intent.kind).await
    }

    /// `None` if the server does not serve the kind.
    pub async fn resolve_kind(
        &mut self,
        api_version: &str,
        kind: &str,
    ) -> Result<Option<Arc<Resource>>, ApiFailure> {
        let key = (api_version.to_owned(), kind.to_owned());
        let resource = match self.resources.get(&key) {
            Some(cached) => cached.clone(),
            None => {
                let discovered = self.query(self.cluster.resolve_kind(&key.0, &key.1)).await;
                self.resources.insert(key, discovered.clone());
                discovered
            }
        };
        match resource {
            Err(failure) if matches!(failure.code, Code::NoSuchKind | Code::Invalid) => Ok(None),
            resource => resource.map(Some),
        }
    }
}

/// Returns whether the grants let a plugin modify or delete objects outside the run's namespaces.
pub fn allows_foreign_changes(grants: &[Grant]) -> bool {
    grants
        .iter()
        .filter(|grant| !grant.is_run_scoped())
        .flat_map(Grant::requests)
        .any(|request| {
            Intent::from_request(&request, "v1").effect().is_some() || creates_workload(&request)
        })
}

/// Returns `in shop`, `in a, b` or `in a and 39 more namespaces`; empty for cluster-wide requests.
fn describe_namespaces(namespaces: &[&str]) -> String {
    const MAX_NAMED: usize = 3;
    match namespaces {
        _ if namespaces.contains(&"") => String::new(),
        [first, ..] if namespaces.len() > MAX_NAMED => {
            format!(" in {first} and {} more namespaces", namespaces.len() - 1)
        }
        _ => format!(" in {}", namespaces.join(", ")),
    }
}
