//! Claims a pool for a run, so that the run may delete it.

use std::time::{Duration, SystemTime};

use kperf_engine::StopSignal;
use serde_json::json;

use super::{
    PoolOptions,
    add::PoolCreation,
    error::PoolError,
    kwok_controller,
    names::{CLAIM_ANNOTATION, CLAIM_RUN_LABEL, NAMESPACE},
    shared_objects,
    spec::PoolSpec,
};
use crate::{
    access::run_id::RunId,
    api::{Cluster, retry_idempotent},
    session::Session,
};

/// Timeout for deleting the shared objects after a failed claim.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates only the record of a new pool; [`super::add()`] then completes the pool. If two runs claim the same pool,
/// only one succeeds. That run may delete the pool even if it is incomplete, and [`super::list_claimed`] finds the pool
/// by its record.
///
/// Fails with [`PoolError::AlreadyExists`] if any object of the pool exists. After an error there is nothing to delete.
pub async fn claim(
    cluster: &Cluster,
    spec: &PoolSpec,
    run: &RunId,
    options: &PoolOptions,
    stop: &StopSignal,
) -> Result<(), PoolError> {
    spec.validate()?;
    let creation = PoolCreation::new(cluster, spec, options, stop, &|_| {});
    if creation.check_conflicts().await? {
        return Err(creation.already_exists_error());
    }
    let result = match creation.ensure_shared_objects().await {
        Ok(()) => creation.create_record(run).await,
        failed => failed,
    };
    if !matches!(result, Ok(()) | Err(PoolError::AlreadyExists { .. })) {
        // The caller has nothing to delete, so delete the shared objects here unless another pool uses them. Ignore
        // `stop`, which may be the reason why the record was not created.
        let uninterruptible = Session::unmanaged(cluster.clone(), StopSignal::new());
        let released =
            tokio::time::timeout(RELEASE_TIMEOUT, shared_objects::release(&uninterruptible)).await;
        if !matches!(released, Ok(Ok(()))) {
            tracing::warn!(
                "cannot clean up the objects shared by node pools; they will be deleted the next time a node pool is deleted"
            );
        }
    }
    result
}

/// Returns a token that is unique among runs that claim pools concurrently.
fn claim_token() -> String {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let nanoseconds = now.map_or(0, |since| since.as_nanos());
    format!("{}-{nanoseconds}", std::process::id())
}

impl PoolCreation<'_> {
    fn already_exists_error(&self) -> PoolError {
        PoolError::AlreadyExists {
            name: self.spec.name.clone(),
        }
    }

    /// Creates the pool's record, which must not exist yet.
    async fn create_record(&self, run: &RunId) -> Result<(), PoolError> {
        let action = "creating the nodepool's ConfigMap";
        let token = claim_token();
        let mut record = kwok_controller::record_manifest(self.spec)?;
        record["metadata"]["annotations"] = json!({CLAIM_ANNOTATION: token});
        record["metadata"]["labels"][CLAIM_RUN_LABEL] = run.as_str().into();
        let (cluster, stop) = (self.session.cluster(), self.session.stop());
        let resource = self
            .session
            .resource("v1", "ConfigMap")
            .await
            .map_err(|failure| self.api_error(action, failure))?;
        // An in-flight request is awaited even after a stop. Otherwise a record could remain that no run knows about.
        let created =
            retry_idempotent(stop, || cluster.create(&resource, NAMESPACE, &record)).await;
        let Err(failure) = created else { return Ok(()) };
        // An attempt whose response was lost may have created the record.
        let never_stopped = StopSignal::new();
        let existing = retry_idempotent(&never_stopped, || {
            cluster.get(&resource, NAMESPACE, &self.spec.name)
        });
        match existing.await {
            Ok(existing)
                if existing["metadata"]["annotations"][CLAIM_ANNOTATION] == token.as_str() =>
            {
                Ok(())
            }
            Ok(_) => Err(self.already_exists_error()),
            Err(_) => Err(self.api_error(action, failure)),
        }
    }
}
