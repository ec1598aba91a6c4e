//! Collects the results of a group's runners.

use std::collections::BTreeMap;

use kperf_cluster::{
    api::{Cluster, json::text_of},
    track::trouble::trouble,
};
use tokio::task::JoinSet;

use super::{plan::Plan, wait::pods};
use crate::{
    error::LaunchError,
    mail::{Mail, MailState},
    store::{Store, StoreError},
};

/// Maximum number of reports fetched concurrently, which also bounds how many are in memory.
const PARALLEL: u32 = 16;
/// Annotation on a Job's pod that holds the runner's index.
const INDEX: &str = "batch.kubernetes.io/job-completion-index";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Runner {
    /// Zero-based index of the runner.
    pub index: u32,
    /// Name of the runner's pod; empty if the runner never posted a status.
    pub name: String,
    pub node: String,
    /// How far the runner's clock is ahead of the API server's, in milliseconds; `None` if unknown.
    pub clock_ahead_ms: Option<i64>,
    pub end: End,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The report as written by the runner.
    Reported(Vec<u8>),
    /// The runner reported that it failed, with this reason.
    Failed(String),
    /// The runner exited without a final status, or was never ready.
    Silent { was_ready: bool },
}

/// Fetches the results of all runners, in index order. A runner whose status or report cannot be read counts as failed.
pub async fn collect(
    store: &Store,
    plan: &Plan,
    visit: &mut (dyn FnMut(Runner) + Send),
) -> Result<(), LaunchError> {
    let mut first = 0;
    while first < plan.count {
        let next = first.saturating_add(PARALLEL).min(plan.count);
        let mut fetching: JoinSet<Result<Runner, StoreError>> = JoinSet::new();
        for index in first..next {
            let store = store.clone();
            fetching.spawn(async move { fetch_runner(&store, index).await });
        }
        let mut batch = BTreeMap::new();
        while let Some(fetched) = fetching.join_next().await {
            let runner =
                fetched.map_err(|error| StoreError::new("cannot fetch reports", error))??;
            batch.insert(runner.index, runner);
        }
        batch.into_values().for_each(&mut *visit);
        first = next;
    }
    Ok(())
}

async fn fetch_runner(store: &Store, index: u32) -> Result<Runner, StoreError> {
    let unknown = |end| Runner {
        index,
        name: String::new(),
        node: String::new(),
        clock_ahead_ms: None,
        end,
    };
    let (mail, first_part) = match store.mail_and_part(index).await {
        Ok(Some(found)) => found,
        Ok(None) => return Ok(unknown(End::Silent { was_ready: false })),
        Err(error) if error.is_of_one => return Ok(unknown(End::Failed(error.to_string()))),
        Err(error) => return Err(error),
    };
    let end = fetch_end(store, index, &mail, first_part).await;
    Ok(Runner {
        index,
        name: mail.name,
        node: mail.node,
        clock_ahead_ms: mail.clock_ahead_ms,
        end,
    })
}

async fn fetch_end(store: &Store, index: u32, mail: &Mail, first_part: Option<Vec<u8>>) -> End {
    match mail.state {
        MailState::Done => match store.report(index, mail, first_part).await {
            Ok(report) => End::Reported(report),
            Err(error) => End::Failed(error.to_string()),
        },
        MailState::Failed => End::Failed(mail.message.clone()),
        MailState::Ready => End::Silent { was_ready: true },
    }
}

/// A runner without a report.
#[derive(Debug)]
pub struct MissingRunner {
    pub name: String,
    pub node: String,
    pub why: String,
}

/// Determines from the failed pods why runners have no report. The map is keyed by runner index.
pub async fn why_missing(
    cluster: &Cluster,
    namespace: &str,
    group: &str,
) -> Result<BTreeMap<u32, MissingRunner>, LaunchError> {
    let pods = pods(cluster, namespace, group, "status.phase=Failed").await?;
    let missing = pods.iter().filter_map(|pod| {
        let index = pod["metadata"]["annotations"][INDEX].as_str()?;
        let trouble = trouble(pod)?;
        let why = match &*trouble.message {
            "" => trouble.reason,
            message => format!("{}: {message}", trouble.reason),
        };
        let (name, node) = (trouble.pod, text_of(&pod["spec"]["nodeName"]));
        Some((index.parse().ok()?, MissingRunner { name, node, why }))
    });
    Ok(missing.collect())
}

#[cfg(test)]
mod tests;
