//! A runner group that has been started.

use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use anyhow::anyhow;
use kperf_cluster::{
    api::{Cluster, DeleteOptions, Scope},
    session::cleanup::CleanReport,
};
use kperf_load::Stop;
use kperf_pods::{
    ClusterStore, LaunchError, Store,
    group::{self, End, Found, GROUP_LABEL, Plan, create, delete, finished, why_missing},
};

use super::{Group, Outcome, local::Locally, outcome::MissingRunner};
use crate::{
    process::exit::{Exit, Failed},
    terminal::warn,
};

/// Long enough to pull images and to add nodes.
const BEGINS_WITHIN: Duration = Duration::from_secs(15 * 60);
/// The termination grace period of pods, plus some time to collect reports.
const REPORTS_WITHIN: Duration = Duration::from_secs(45);
/// Intervals for polling the agreed start time, in a cluster and locally. The runners agree on a time that is several
/// polls ahead.
const LOOK: Duration = Duration::from_millis(250);
const LOOK_LOCALLY: Duration = Duration::from_millis(25);

/// The first Kubernetes version that does not restart a failed runner (the Job field `backoffLimitPerIndex`).
const WITHOUT_RESTARTS: (u32, u32) = (1, 29);

pub enum Running {
    /// Keeps running even if this process exits.
    Cluster { cluster: Cluster, group: Found },
    /// Ends with this process.
    Local(Box<Locally>),
}

impl Running {
    /// Waits until all runners have finished. After `timeout`, a group in a cluster keeps running and the result is
    /// false; local runners are stopped. `stop` also stops local runners, but for a group in a cluster it only ends the
    /// wait. Failed runners are not an error.
    pub async fn until_over(
        &mut self,
        within: Option<Duration>,
        stop: &Stop,
        say: &(dyn Fn(&str) + Sync),
    ) -> Result<bool, Failed> {
        match self {
            // The caller only wants the reports that exist now.
            Self::Cluster { .. } if within == Some(Duration::ZERO) => Ok(false),
            Self::Cluster { cluster, group } => {
                let (namespace, name) = (&group.namespace, &group.name);
                match finished(cluster, namespace, name, within, stop, say).await {
                    Ok(_) => Ok(true),
                    Err(late @ LaunchError::TimedOut { .. }) => {
                        say(&format!("{late}; merging the reports received so far"));
                        Ok(false)
                    }
                    Err(error) => Err(error.into()),
                }
            }
            Self::Local(local) => local.until_over(within, stop, say).await.map(|()| true),
        }
    }

    /// Merges the reports. Unless `is_finished` is set, missing reports may still arrive.
    pub async fn merged(&mut self, is_over: bool, stop: &Stop) -> Result<Outcome, Failed> {
        match self {
            Self::Cluster { cluster, group } => {
                let plan = group.plan(cluster).await?;
                let (namespace, name) = (&group.namespace, &group.name);
                let store = ClusterStore::new(cluster.clone(), namespace, name, stop.clone());
                let why = || why_missing(cluster, namespace, name);
                gather(&Store::Cluster(store), plan, is_over, why).await
            }
            Self::Local(local) => {
                let why = local.why();
                gather(&local.store(), local.plan().clone(), is_over, || async {
                    Ok(why)
                })
                .await
            }
        }
    }

    /// Waits without a time limit until all runners have finished, and merges their reports. Calls `on_start` once they
    /// send requests. On `stop`, the runners end early and report their results so far.
    pub async fn to_the_end(
        &mut self,
        stop: &Stop,
        begun: &mut (dyn FnMut() + Send),
        say: &(dyn Fn(&str) + Sync),
    ) -> Result<Outcome, Failed> {
        let name = self.name().to_owned();
        let agreed = self.agreed();
        let has_begun = async {
            let ahead = agreed.await.duration_since(SystemTime::now());
            tokio::time::sleep(ahead.unwrap_or_default()).await;
        };
        let over = self.over(stop, say);
        tokio::pin!(has_begun, over);
        tokio::select! {
            biased;
            outcome = &mut over => {
                // The load was shorter than the poll interval.
                if outcome.as_ref().is_ok_and(|outcome| outcome.start.is_some()) {
                    begun();
                }
                return outcome;
            }
            () = &mut has_begun => begun(),
            () = tokio::time::sleep(BEGINS_WITHIN) => {
                return Err(Exit::Failure.because(anyhow!(
                        "runner group {name} did not start within {} minutes",
                        BEGINS_WITHIN.as_secs() / 60
                    )));
            }
        }
        over.await
    }

    async fn over(&mut self, stop: &Stop, say: &(dyn Fn(&str) + Sync)) -> Result<Outcome, Failed> {
        // `stop` ends the runners, but their reports must still be collected.
        let patient = Stop::new();
        if let Self::Local(_) = self {
            self.until_over(None, stop, say).await?;
            return self.merged(true, &patient).await;
        }
        let is_over = tokio::select! {
            over = self.until_over(None, &patient, say) => over?,
            () = stop.stopped() => false,
        };
        if !is_over && let Self::Cluster { cluster, group } = self {
            end_pods(cluster, group).await?;
            tokio::select! {
                // Runners that have not reported by then count as missing.
                _ = self.until_over(Some(REPORTS_WITHIN), &patient, say) => {}
                () = stop.aborted() => {}
            }
        }
        self.merged(is_over, &patient).await
    }

    /// Waits for the start time that the runners agree on. It may be in the future or in the past.
    pub fn agreed(&self) -> impl Future<Output = SystemTime> + Send + use<> {
        let store = self.store();
        let pause = match self {
            Self::Cluster { .. } => LOOK,
            Self::Local(_) => LOOK_LOCALLY,
        };
        async move {
            loop {
                // If the store cannot be read, the task that waits for completion reports the error.
                if let Ok(Some(start)) = store.start().await {
                    return UNIX_EPOCH + Duration::from_micros(start.start_unix_us);
                }
                tokio::time::sleep(pause).await;
            }
        }
    }

    fn name(&self) -> &str {
        match self {
            Self::Cluster { group, .. } => &group.name,
            Self::Local(local) => local.name(),
        }
    }

    fn store(&self) -> Store {
        match self {
            Self::Cluster { cluster, group } => Store::Cluster(ClusterStore::new(
                cluster.clone(),
                &group.namespace,
                &group.name,
                Stop::new(),
            )),
            Self::Local(local) => local.store(),
        }
    }

    /// Deletes all objects of the group.
    pub async fn delete(self, within: Duration) -> CleanReport {
        match self {
            Self::Cluster { cluster, group } => delete(&cluster, &group, within).await,
            // Dropping a local group kills its processes and removes its files.
            Self::Local(_) => CleanReport::default(),
        }
    }
}

/// Stops the runners of a group. A deleted pod reports its results so far, and the Job does not replace it.
async fn end_pods(cluster: &Cluster, group: &Found) -> Result<(), Failed> {
    let what = || format!("stopping the runners of group {}", group.name);
    let ended = async {
        let pods = cluster.kind("v1", "Pod").await?;
        let scope =
            Scope::namespace(&group.namespace).labels(format!("{GROUP_LABEL}={}", group.name));
        cluster
            .delete_collection(&pods, &scope, &DeleteOptions::default())
            .await
    };
    ended.await.map_err(|failure| {
        Failed::from(LaunchError::Api {
            what: what(),
            failure,
        })
    })
}

/// Creates a group in a cluster. On failure, its objects are deleted, and the error names any leftover objects.
pub async fn start_in_cluster(
    group: &Group,
    cluster: &Cluster,
    namespace: &str,
    stop: &Stop,
) -> Result<Running, Failed> {
    let spec = group.in_namespace(namespace)?;
    if let Ok(Some((major, minor))) = cluster.version().await
        && (major, minor) < WITHOUT_RESTARTS
    {
        warn(format_args!(
            "runner group {}: this cluster runs Kubernetes {major}.{minor}; before 1.29, a failed runner is restarted but \
             cannot rejoin, and after six failures Kubernetes terminates the other runners too",
            spec.name
        ));
    }
    match create(cluster, &spec, stop).await {
        Ok(()) => Ok(Running::Cluster {
            cluster: cluster.clone(),
            group: Found {
                name: spec.name,
                namespace: spec.namespace,
                run: spec.run,
            },
        }),
        Err((error, clean)) if clean.is_complete() => Err(error.into()),
        Err((error, clean)) => Err(Exit::LeftBehind.because(anyhow!(
            "{error}; run {} has {}: {}",
            spec.run,
            kperf_text::count(clean.left_count, "leftover object"),
            clean
                .left
                .iter()
                .map(ToString::to_string)
                .chain(clean.errors.iter().cloned())
                .collect::<Vec<_>>()
                .join("; ")
        ))),
    }
}

/// Merges the available reports. `missing_reasons` is only called if reports are missing. Unless `is_finished` is set,
/// missing reports may still arrive.
async fn gather<F>(
    store: &Store,
    plan: Plan,
    is_over: bool,
    why: impl FnOnce() -> F,
) -> Result<Outcome, Failed>
where
    F: Future<Output = Result<BTreeMap<u32, MissingRunner>, LaunchError>>,
{
    let start = store.start().await.map_err(LaunchError::from)?;
    let mut outcome = super::outcome::Gathering::new(&plan);
    let mut silent = Vec::new();
    group::collect(store, &plan, &mut |runner| {
        if let End::Silent { .. } = runner.end {
            silent.push(runner);
        } else {
            outcome.take(runner);
        }
    })
    .await?;
    if !silent.is_empty() {
        let why = why().await?;
        for runner in silent {
            let of_runner = why.get(&runner.index);
            outcome.miss(runner, of_runner, is_over);
        }
    }
    Ok(outcome.finish(plan, start))
}
