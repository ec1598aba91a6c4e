//! Runs a whole bulk in one call, with one action per operation, and reports progress.

use std::{sync::Arc, time::Duration};

use super::{Action, Bulk, BulkOptions, BulkOutcome};
use crate::{
    api::ApiFailure,
    session::{Session, object_operation::Operation},
};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// Number of operations per push.
const BATCH_SIZE: usize = 100;

/// Performs the operations, and calls `progress` with the numbers of succeeded and failed operations several times per
/// second. The iterator is consumed lazily, so that not all bodies are in memory at once.
pub async fn perform_all(
    session: &Arc<Session>,
    options: &BulkOptions,
    operations: impl Iterator<Item = Operation> + Send,
    progress: &(dyn Fn(u64, u64) + Sync),
) -> Result<BulkOutcome, ApiFailure> {
    let bulk = Bulk::start(session, options)?;
    let shared = Arc::clone(&bulk.shared);
    let mut operations = operations.map(|operation| Action {
        at_ns: 0,
        operations: vec![operation],
    });
    let work = async move {
        loop {
            let batch: Vec<Action> = operations.by_ref().take(BATCH_SIZE).collect();
            // If the push fails, the outcome contains the reason.
            if batch.is_empty() || bulk.push(batch).await.is_err() {
                break;
            }
        }
        bulk.finish().await
    };
    let mut ticker = tokio::time::interval(PROGRESS_INTERVAL);
    ticker.tick().await;
    tokio::pin!(work);
    loop {
        tokio::select! {
            outcome = &mut work => {
                progress(outcome.succeeded, outcome.failed);
                return Ok(outcome);
            }
            _ = ticker.tick() => {
                let (succeeded, failed) = shared.recorder.lock().progress();
                progress(succeeded, failed);
            }
        }
    }
}
