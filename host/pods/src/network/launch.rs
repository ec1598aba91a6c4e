//! Launches a network benchmark, waits for its results, and cleans up.
//!
//! When the wait ends for any reason, the orchestrator's pod is deleted first, so that it stores its results within its
//! grace period. The benchmark continues while the API server is unavailable. If the cluster may hold results that
//! could not be read, nothing is deleted.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use kperf_cluster::{
    Session,
    api::{Cluster, Code, DeleteOptions, ListBounds, Scope, may_pass, patiently},
    session::cleanup::{self, CleanReport},
    track::trouble::{Trouble, trouble},
};
use kperf_load::Stop;
use tokio::time::{Instant, sleep};

use super::{
    objects::{ORCHESTRATOR, STORE_NAME, objects, workers},
    rights,
    spec::{LaunchSpec, SpecError},
};
use crate::{
    create::{create_all, create_one},
    error::LaunchError,
    mail::Mail,
    manifest::{GRACE_SECONDS, NamespaceError},
    store::{ClusterStore, Store, StoreError},
};

/// Interval between polls of the pods and the results.
const POLL: Duration = Duration::from_secs(1);
/// Interval between polls of a terminating orchestrator.
const SHORT_POLL: Duration = Duration::from_millis(250);
/// Timeout for deleting all objects, in addition to the timeout of the run.
const CLEAN_UP: Duration = Duration::from_secs(60);

/// Progress to show to the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event<'a> {
    Created {
        objects: usize,
    },
    /// A problem that keeps a pod from running; reported once for each reason.
    Trouble(&'a Trouble),
    /// A message from the orchestrator.
    Orchestrator(&'a str),
    /// The API server is unavailable, and requests are retried; reported once per outage.
    Silent(&'a str),
    /// The orchestrator is being terminated, so that it stores its results.
    HandingOver,
    Cleaning,
}

#[derive(Debug)]
pub struct Launched {
    /// The orchestrator's final status.
    pub outcome: Result<Mail, LaunchError>,
    /// The results file. It may exist even if the outcome is an error, and then covers only some tasks.
    pub results: Option<Vec<u8>>,
    /// The error from reading results that are, or may be, in the cluster. If set, nothing is deleted.
    pub unread: Option<StoreError>,
    pub clean: CleanReport,
}

/// Launches a benchmark, waits for its results, and cleans up.
///
/// `stop` ends the wait: the orchestrator stores its partial results, and the cleanup starts. An abort also cancels
/// these steps; the leftover objects can be found by the run's label. Takes at most the run's deadline, plus four times
/// its timeout, plus two minutes.
pub async fn launch(
    cluster: &Cluster,
    spec: &LaunchSpec,
    stop: &Stop,
    progress: &(dyn Fn(Event<'_>) + Sync),
) -> Launched {
    let mut launched = Launched {
        outcome: Err(LaunchError::Stopped),
        results: None,
        unread: None,
        clean: CleanReport::default(),
    };
    let session = match session(cluster, spec, stop) {
        Ok(session) => session,
        Err(error) => {
            launched.outcome = Err(error);
            return launched;
        }
    };
    let store = |stop| {
        let store = ClusterStore::new(cluster.clone(), &spec.namespace, STORE_NAME, stop);
        Store::Cluster(store)
    };
    // The second store ignores `stop`, because the results are still read after a stop.
    let (store, last_store) = (store(stop.clone()), store(Stop::new()));
    launched.outcome = tokio::select! {
        biased;
        () = stop.stopped() => Err(LaunchError::Stopped),
        outcome = run(&session, &store, spec, progress) => outcome,
    };
    let said = match &launched.outcome {
        Ok(said) => Some(said.clone()),
        // The benchmark continues without this command.
        Err(_) if spec.keep => None,
        Err(_) => tokio::select! {
            biased;
            () = stop.aborted() => None,
            said = hand_over(&session, &last_store, spec, progress) => said.unwrap_or_else(|error| {
                launched.unread = Some(error);
                None
            }),
        },
    };
    if let Some(said) = said.filter(|said| said.parts > 0) {
        tokio::select! {
            biased;
            () = stop.aborted() => {}
            read = last_store.report(0, &said, None) => match read {
                Ok(read) => launched.results = Some(read),
                // If the results were deleted in the meantime, there is nothing to keep for a later attempt.
                Err(error) if spec.keep || error.is_gone => {
                    // Keep the first error, which is more informative.
                    if launched.outcome.is_ok() {
                        launched.outcome = Err(error.into());
                    }
                }
                Err(error) => launched.unread = Some(error),
            },
        }
    }
    if spec.keep || launched.unread.is_some() {
        return launched;
    }
    progress(Event::Cleaning);
    let recorded = session.objects();
    launched.clean = tokio::select! {
        biased;
        () = stop.aborted() => CleanReport {
            errors: vec![format!(
                "cleanup aborted; run `kperf-host cleanup {}` to delete the leftover objects",
                kperf_text::flag("--run", spec.run.as_str())
            )],
            ..CleanReport::default()
        },
        clean = cleanup::clean(cluster, &spec.run, Some(&recorded), spec.timeout + CLEAN_UP, |_| {}) => clean,
    };
    launched
}

fn session(cluster: &Cluster, spec: &LaunchSpec, stop: &Stop) -> Result<Arc<Session>, LaunchError> {
    spec.check()?;
    // The only possible error here is an invalid namespace name.
    let grants = rights::session_grants(&spec.namespace)
        .map_err(|_| SpecError::Namespace(NamespaceError(spec.namespace.clone())))?;
    Ok(Arc::new(Session::new(
        cluster.clone(),
        spec.run.clone(),
        grants,
        std::time::Instant::now(),
        stop.clone(),
    )))
}

/// Terminates the orchestrator and waits for its final status. Returns `None` if there is no orchestrator, or if it
/// posted no final status.
async fn hand_over(
    session: &Session,
    store: &Store,
    spec: &LaunchSpec,
    progress: &(dyn Fn(Event<'_>) + Sync),
) -> Result<Option<Mail>, StoreError> {
    let objects = session.objects();
    let made = objects
        .kinds()
        .find(|(resource, _)| resource.group.is_empty() && resource.plural == "pods");
    let Some((pods, _)) = made else {
        return Ok(None);
    };
    progress(Event::HandingOver);
    let asking = || StoreError::api("cannot collect the orchestrator's partial results");
    // After a stop, the session rejects requests, so use the cluster directly.
    let (cluster, never) = (session.cluster(), Stop::new());
    let options = DeleteOptions::default();
    let ended = patiently(&never, || {
        cluster.delete(pods, &spec.namespace, ORCHESTRATOR, &options)
    })
    .await;
    match ended {
        // If the orchestrator is already gone, it may still have posted its final status.
        Err(failure) if failure.code != Code::NotFound => return Err(asking()(failure)),
        _ => {}
    }
    let last_words = async || match store.mail(0).await {
        Ok(said) => Ok(said.filter(|said| said.state.is_last())),
        Err(error) if error.is_of_one => Ok(None),
        Err(error) => Err(error),
    };
    let scope = Scope::namespace(&spec.namespace).fields(format!("metadata.name={ORCHESTRATOR}"));
    let until = Instant::now() + Duration::from_secs(GRACE_SECONDS);
    loop {
        if let Some(said) = last_words().await? {
            return Ok(Some(said));
        }
        let left = patiently(&never, || cluster.list(pods, &scope, ListBounds::default()))
            .await
            .map_err(asking())?;
        if left.is_empty() {
            // The final status may have arrived between the two requests, so read it again.
            return last_words().await;
        }
        if Instant::now() > until {
            return Ok(None);
        }
        sleep(SHORT_POLL).await;
    }
}

async fn run(
    session: &Arc<Session>,
    store: &Store,
    spec: &LaunchSpec,
    progress: &(dyn Fn(Event<'_>) + Sync),
) -> Result<Mail, LaunchError> {
    let mut objects = objects(spec);
    let count = objects.len();
    // Create the namespace first, because all other objects are in it.
    create_one(session, &objects.remove(0)).await?;
    create_all(session, objects).await?;
    progress(Event::Created { objects: count });
    wait(session, store, spec, progress).await
}

async fn wait(
    session: &Session,
    store: &Store,
    spec: &LaunchSpec,
    progress: &(dyn Fn(Event<'_>) + Sync),
) -> Result<Mail, LaunchError> {
    let begun = Instant::now();
    // Covers pod startup, worker registration, all tasks, and the final status.
    let longest = spec.deadline + spec.timeout * 3;
    let mut watch = Watch::default();
    let mut silence: Option<String> = None;
    loop {
        match answered(watch.look(session, store, spec, progress).await)? {
            Answer::Last(said) => return Ok(said),
            Answer::More => silence = None,
            // The orchestrator does not need the API server to continue, and keeps its results until the server is
            // back.
            Answer::None(why) => {
                if silence.is_none() {
                    progress(Event::Silent(&why));
                }
                silence = Some(why);
            }
        }
        if begun.elapsed() > longest {
            return Err(LaunchError::TimedOut {
                what: "the network benchmark".to_owned(),
                last: match silence {
                    Some(why) => format!("the API server is unavailable: {why}"),
                    None if watch.message.is_empty() => {
                        "the orchestrator has not reported any progress".to_owned()
                    }
                    None => format!("the orchestrator's last message was: {}", watch.message),
                },
            });
        }
        sleep(POLL).await;
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Answer {
    /// The orchestrator posted its final status.
    Last(Mail),
    /// The benchmark is still running.
    More,
    /// The request failed for a reason that may be transient.
    None(String),
}

fn answered(looked: Result<Option<Mail>, LaunchError>) -> Result<Answer, LaunchError> {
    match looked {
        Ok(Some(said)) => Ok(Answer::Last(said)),
        Ok(None) => Ok(Answer::More),
        Err(LaunchError::Api { failure, .. }) if may_pass(&failure) => {
            Ok(Answer::None(failure.message))
        }
        Err(LaunchError::Store(error)) if error.may_pass => Ok(Answer::None(error.reason)),
        Err(error) => Err(error),
    }
}

#[derive(Debug, Default)]
struct Watch {
    /// The latest message of the orchestrator.
    message: String,
    troubles: Troubles,
    is_gone: bool,
}

impl Watch {
    /// Polls the benchmark once. Returns the orchestrator's final status if it has been posted.
    async fn look(
        &mut self,
        session: &Session,
        store: &Store,
        spec: &LaunchSpec,
        progress: &(dyn Fn(Event<'_>) + Sync),
    ) -> Result<Option<Mail>, LaunchError> {
        if let Some(said) = store.mail(0).await? {
            if said.message != self.message && !said.message.is_empty() {
                progress(Event::Orchestrator(&said.message));
                self.message.clone_from(&said.message);
            }
            if said.state.is_last() {
                return Ok(Some(said));
            }
        }
        let scope = Scope::namespace(&spec.namespace);
        let pods = session
            .list("v1", "Pod", &scope)
            .await
            .map_err(LaunchError::api("cannot list the benchmark's pods"))?;
        // The final status may have arrived after it was read above and before the pods were listed, so the
        // orchestrator must be missing in two consecutive polls.
        if self.is_gone {
            return Err(LaunchError::Pods(vec![format!(
                "{ORCHESTRATOR} is gone and did not deliver any results"
            )]));
        }
        self.is_gone = !pods.iter().any(|pod| {
            pod["metadata"]["name"] == ORCHESTRATOR && pod["status"]["phase"] != "Succeeded"
        });
        let found: Vec<Trouble> = pods.iter().filter_map(trouble).collect();
        for new in self.troubles.look(found, Instant::now()) {
            progress(Event::Trouble(&new));
        }
        match self
            .troubles
            .hopeless(&workers(spec), Instant::now(), spec.timeout)
        {
            Some(hopeless) => Err(LaunchError::Pods(hopeless)),
            None => Ok(None),
        }
    }
}

/// The pods that are not running, each with its problem and the instant since which it has not been running.
#[derive(Debug, Default)]
struct Troubles(BTreeMap<String, (Trouble, Instant)>);

impl Troubles {
    /// Replaces the list and returns the new problems. If a pod's reason changes, its timer keeps running from the
    /// first problem.
    fn look(&mut self, found: Vec<Trouble>, now: Instant) -> Vec<Trouble> {
        self.0
            .retain(|pod, _| found.iter().any(|trouble| trouble.pod == *pod));
        let mut new = Vec::new();
        for trouble in found {
            let known = self.0.get(&trouble.pod);
            if known.is_none_or(|(known, _)| known.reason != trouble.reason) {
                new.push(trouble.clone());
            }
            let since = known.map_or(now, |(_, since)| *since);
            self.0.insert(trouble.pod.clone(), (trouble, since));
        }
        new
    }

    /// Returns the reasons if the benchmark can no longer succeed: for at least `timeout`, the orchestrator has not
    /// been running, or no network has had two running workers. `workers` holds the name prefix and the number of
    /// workers for each network.
    fn hopeless(
        &self,
        workers: &[(&str, usize)],
        now: Instant,
        patience: Duration,
    ) -> Option<Vec<String>> {
        let lasting: Vec<&Trouble> = self
            .0
            .values()
            .filter(|(_, since)| now.duration_since(*since) >= patience)
            .map(|(trouble, _)| trouble)
            .collect();
        let of = |name: &str| {
            let is_of = |trouble: &&&Trouble| trouble.pod.starts_with(name);
            lasting.iter().filter(is_of).count()
        };
        let is_enough = |(name, count): &(&str, usize)| count.saturating_sub(of(name)) >= 2;
        let is_hopeless = of(ORCHESTRATOR) > 0 || !workers.iter().any(is_enough);
        is_hopeless.then(|| lasting.iter().map(ToString::to_string).collect())
    }
}

#[cfg(test)]
mod tests;
