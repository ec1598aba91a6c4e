//! Collects the results of a group's runners.

use std::collections::BTreeMap;

use tokio::task::JoinSet;

use super::plan_file::Plan;
use crate::{
    error::LaunchError,
    report_store::{Store, StoreError},
    status_messages::{PodState, StatusMessage},
};

/// Maximum number of reports fetched concurrently, which also bounds how many are in memory.
const MAX_CONCURRENT_FETCHES: u32 = 16;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CollectedRunner {
    /// Zero-based index of the runner.
    pub index: u32,
    /// Name of the runner's pod; empty if the runner never posted a status.
    pub name: String,
    pub node: String,
    /// How far the runner's clock is ahead of the API server's, in milliseconds; `None` if unknown.
    pub clock_ahead_ms: Option<i64>,
    /// See [`StatusMessage::series_classes`].
    pub series_classes: serde_json::Value,
    pub outcome: RunnerOutcome,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunnerOutcome {
    /// The report as written by the runner.
    Reported(Vec<u8>),
    /// The runner reported that it failed, with this reason.
    Failed(String),
    /// The runner exited without a final status, or was never ready.
    NoReport { was_ready: bool },
}

/// Fetches the results of all runners, in index order. A runner whose status or report cannot be read counts as failed.
pub async fn collect(
    store: &Store,
    plan: &Plan,
    visit: &mut (dyn FnMut(CollectedRunner) + Send),
) -> Result<(), LaunchError> {
    let mut first = 0;
    while first < plan.count {
        let next = first.saturating_add(MAX_CONCURRENT_FETCHES).min(plan.count);
        let mut fetches: JoinSet<Result<CollectedRunner, StoreError>> = JoinSet::new();
        for index in first..next {
            let store = store.clone();
            fetches.spawn(async move { fetch_runner(&store, index).await });
        }
        let mut batch = BTreeMap::new();
        while let Some(fetched) = fetches.join_next().await {
            let runner =
                fetched.map_err(|error| StoreError::new("cannot fetch reports", error))??;
            batch.insert(runner.index, runner);
        }
        batch.into_values().for_each(&mut *visit);
        first = next;
    }
    Ok(())
}

async fn fetch_runner(store: &Store, index: u32) -> Result<CollectedRunner, StoreError> {
    let without_status = |outcome| CollectedRunner {
        index,
        name: String::new(),
        node: String::new(),
        clock_ahead_ms: None,
        series_classes: serde_json::Value::Null,
        outcome,
    };
    let (status, first_part) = match store.read_status_and_first_part(index).await {
        Ok(Some(entry)) => entry,
        Ok(None) => return Ok(without_status(RunnerOutcome::NoReport { was_ready: false })),
        Err(error) if error.is_entry_error => {
            return Ok(without_status(RunnerOutcome::Failed(error.to_string())));
        }
        Err(error) => return Err(error),
    };
    let outcome = fetch_outcome(store, index, &status, first_part).await;
    Ok(CollectedRunner {
        index,
        name: status.name,
        node: status.node,
        clock_ahead_ms: status.clock_ahead_ms,
        series_classes: status.series_classes,
        outcome,
    })
}

async fn fetch_outcome(
    store: &Store,
    index: u32,
    status: &StatusMessage,
    first_part: Option<Vec<u8>>,
) -> RunnerOutcome {
    match status.state {
        PodState::Done => match store.read_report(index, status, first_part).await {
            Ok(report) => RunnerOutcome::Reported(report),
            Err(error) => RunnerOutcome::Failed(error.to_string()),
        },
        PodState::Failed => RunnerOutcome::Failed(status.message.clone()),
        PodState::Ready => RunnerOutcome::NoReport { was_ready: true },
    }
}

#[cfg(test)]
mod tests;
