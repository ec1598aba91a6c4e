//! The cleanup loop: deletes and lists objects repeatedly, until none are left or the deadline passes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::{task::JoinSet, time::Instant};

use super::{
    CleanProgress, CleanReport, Left, RunObjects,
    found::Found,
    look::{Look, Looker, Target, is_passing},
    search::{CONCURRENCY, deletable_resources},
};
use crate::{
    access::run::{RUN_LABEL, RunId},
    api::{ApiFailure, Cluster, Code, Resource},
};

/// Delay before the final pass, so that the server can finish creations for which no response arrived.
const SETTLE: Duration = Duration::from_secs(2);
/// Initial and maximum delay between two passes over the same kinds.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(1));
/// Maximum number of objects per resource that are reported by name.
const MAX_NAMED: usize = 100;
const ERRORS_KEPT: usize = 20;
const NAMED_IN_NOTE: usize = 5;

#[derive(Debug, Default)]
struct State {
    /// Namespace and name of every owned object that was listed.
    seen: BTreeSet<(String, String)>,
    left: Vec<Found>,
    /// Objects with the run label that the run did not create.
    others: BTreeSet<String>,
    error: Option<ApiFailure>,
    /// `None` for a cluster-scoped kind.
    within: Option<Within>,
}

/// The namespaces in which the run may have objects of a namespaced kind.
#[derive(Debug, PartialEq, Eq)]
enum Within {
    /// Only in namespaces that the run created.
    Own,
    /// In other namespaces as well.
    Anywhere,
    /// There is no record of the run.
    Unknown,
}

pub(super) struct Sweep<'a> {
    cluster: &'a Cluster,
    run: &'a RunId,
    recorded: Option<Arc<RunObjects>>,
    deadline: Instant,
    states: BTreeMap<String, State>,
}

/// Returns the deletion order: CRDs after their objects, and namespaces last.
fn stage(resource: &Resource) -> usize {
    if resource.is("", "namespaces") {
        2
    } else if resource.is("apiextensions.k8s.io", "customresourcedefinitions") {
        1
    } else {
        0
    }
}

impl<'a> Sweep<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        run: &'a RunId,
        recorded: Option<&'a RunObjects>,
        deadline: Instant,
    ) -> Self {
        Self {
            cluster,
            run,
            recorded: recorded.cloned().map(Arc::new),
            deadline,
            states: BTreeMap::new(),
        }
    }

    /// Returns the kinds to clean up. Retries discovery while the server is unreachable.
    pub(super) async fn targets(&self) -> Result<Vec<Target>, ApiFailure> {
        if let Some(recorded) = &self.recorded {
            return Ok(recorded
                .kinds()
                .map(|(resource, namespaces)| Target {
                    resource: Arc::clone(resource),
                    namespaces: namespaces.clone(),
                    names: if resource.is("", "namespaces") {
                        recorded.namespaces().cloned().collect()
                    } else {
                        BTreeSet::new()
                    },
                })
                .collect());
        }
        let mut pause = PAUSES.0;
        let resources = loop {
            match deletable_resources(self.cluster, self.deadline).await {
                Ok(resources) => break resources,
                Err(failure) if !is_passing(&failure) => return Err(failure),
                Err(failure) => {
                    if Instant::now() + pause >= self.deadline {
                        return Err(failure);
                    }
                }
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSES.1);
        };
        Ok(resources
            .into_iter()
            .map(|resource| Target {
                resource: Arc::new(resource),
                namespaces: BTreeSet::new(),
                names: BTreeSet::new(),
            })
            .collect())
    }

    pub(super) async fn run(
        &mut self,
        targets: Vec<Target>,
        progress: &mut impl FnMut(&CleanProgress),
    ) {
        let mut stages: [Vec<Target>; 3] = Default::default();
        let all = targets.clone();
        for target in targets {
            stages[stage(&target.resource)].push(target);
        }
        let mut unfinished = Vec::new();
        for (number, mut targets) in stages.into_iter().enumerate() {
            let left = self.deadline.saturating_duration_since(Instant::now());
            let until = if number == 2 {
                // Deleting a namespace also deletes the objects that earlier stages could not. The remaining time is
                // reserved for the final pass.
                targets.append(&mut unfinished);
                Instant::now() + left * 9 / 10
            } else {
                // Objects that are stuck must not use up the time of the next stage.
                Instant::now() + left / 2
            };
            unfinished.append(&mut self.stage(targets, until, progress).await);
        }
        self.last_look(all, unfinished, progress).await;
    }

    /// Rechecks the kinds that are unfinished or could not be listed, because their objects may have been deleted with
    /// their namespace. Also rechecks the kinds that the run recorded.
    async fn last_look(
        &mut self,
        all: Vec<Target>,
        unfinished: Vec<Target>,
        progress: &mut impl FnMut(&CleanProgress),
    ) {
        let are_namespaces_gone = self.are_namespaces_gone();
        let is_wanted = |target: &Target| {
            let state = self.states.get(&target.resource.to_string());
            let is_clean =
                state.is_some_and(|state| state.error.is_none() && state.left.is_empty());
            match &self.recorded {
                // Nothing can be created in a deleted namespace.
                Some(recorded) => {
                    !(is_clean
                        && are_namespaces_gone
                        && target.resource.namespaced
                        && target.is_within_own(recorded))
                }
                None => {
                    let is_same = |other: &Target| other.resource == target.resource;
                    !is_clean || unfinished.iter().any(is_same)
                }
            }
        };
        let mut targets: Vec<Target> = all.into_iter().filter(is_wanted).collect();
        if targets.is_empty() {
            return;
        }
        if let Some(recorded) = &self.recorded
            && are_namespaces_gone
        {
            // The permissions in a namespace are deleted with it.
            for target in &mut targets {
                let is_other = |namespace: &String| !recorded.created_namespace(namespace);
                target.namespaces.retain(is_other);
            }
        }
        if self
            .recorded
            .as_ref()
            .is_some_and(|recorded| recorded.has_unanswered())
        {
            let left = self.deadline.saturating_duration_since(Instant::now());
            tokio::time::sleep(SETTLE.min(left / 2)).await;
        }
        if Instant::now() < self.deadline {
            self.stage(targets, self.deadline, progress).await;
        }
    }

    /// Repeats passes over the targets until they are clean or the deadline is near. Returns the unfinished targets.
    async fn stage(
        &mut self,
        mut targets: Vec<Target>,
        until: Instant,
        progress: &mut impl FnMut(&CleanProgress),
    ) -> Vec<Target> {
        let looker = Arc::new(Looker {
            cluster: self.cluster.clone(),
            run: self.run.clone(),
            recorded: self.recorded.clone(),
            until,
        });
        let mut pause = PAUSES.0;
        loop {
            let mut looked: JoinSet<(Target, Look)> = JoinSet::new();
            let mut next = targets.into_iter();
            let mut unfinished = Vec::new();
            loop {
                while looked.len() < CONCURRENCY
                    && let Some(target) = next.next()
                {
                    let looker = Arc::clone(&looker);
                    looked.spawn(async move {
                        let look = looker.look_at(&target).await;
                        (target, look)
                    });
                }
                match looked.join_next().await {
                    None => break,
                    Some(Ok((target, look))) => {
                        if self.note(&target, look) {
                            unfinished.push(target);
                        }
                    }
                    // The task panicked. Continue with the other kinds.
                    Some(Err(error)) => tracing::error!(%error, "cleanup task failed"),
                }
            }
            progress(&self.progress());
            if unfinished.is_empty() || Instant::now() + pause >= until {
                return unfinished;
            }
            targets = unfinished;
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSES.1);
        }
    }

    /// Records the result of a pass. Returns whether the target needs another pass.
    fn note(&mut self, target: &Target, look: Look) -> bool {
        let state = self.states.entry(target.resource.to_string()).or_default();
        state.within = target.resource.namespaced.then(|| match &self.recorded {
            None => Within::Unknown,
            Some(recorded) if target.is_within_own(recorded) => Within::Own,
            Some(_) => Within::Anywhere,
        });
        state.error = look.error;
        if let Some(found) = look.found {
            for object in &found.ours {
                let key = (object.namespace.clone(), object.name.clone());
                state.seen.insert(key);
            }
            state.left = found.ours;
            state.others = found.others;
        }
        let passing = state.error.is_some() && !look.hopeless;
        !state.left.is_empty() && !look.hopeless || passing
    }

    fn progress(&self) -> CleanProgress {
        let seen: usize = self.states.values().map(|state| state.seen.len()).sum();
        let left: usize = self.states.values().map(|state| state.left.len()).sum();
        CleanProgress {
            deleted: seen.saturating_sub(left) as u64,
            left: left as u64,
        }
    }

    /// Returns whether the run's namespaces were listed and none remains.
    fn are_namespaces_gone(&self) -> bool {
        self.states
            .get("namespaces")
            .is_some_and(|state| state.error.is_none() && state.left.is_empty())
    }

    pub(super) fn into_report(self) -> CleanReport {
        let mut report = CleanReport::default();
        let are_namespaces_gone = self.are_namespaces_gone();
        for (resource, mut state) in self.states {
            if are_namespaces_gone && let Some(note) = state.taken_along() {
                report.notes.push(format!("{resource}: {note}"));
                // These come from a pass before the namespaces were deleted.
                state.left.clear();
                state.error = None;
            }
            if let Some(note) = state.left_alone() {
                report.notes.push(format!("{resource}: {note}"));
            }
            let gone = state.seen.len().saturating_sub(state.left.len()) as u64;
            if gone > 0 {
                report.deleted.insert(resource.clone(), gone);
            }
            report.left_count += state.left.len() as u64;
            for found in state.left.into_iter().take(MAX_NAMED) {
                report.left.push(Left {
                    resource: resource.clone(),
                    namespace: found.namespace,
                    name: found.name,
                    holding: found.holding,
                });
            }
            if let Some(error) = state.error {
                let error = format!("{resource}: {error}");
                if report.errors.len() < ERRORS_KEPT && !report.errors.contains(&error) {
                    report.errors.push(error);
                }
            }
        }
        report
    }
}

impl State {
    /// Returns a note about objects that have the run label but were not created by the run.
    fn left_alone(&self) -> Option<String> {
        let named: Vec<&str> = self.others.iter().map(String::as_str).collect();
        let (named, more) = named.split_at(named.len().min(NAMED_IN_NOTE));
        if named.is_empty() {
            return None;
        }
        let more = match more.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        Some(format!(
            "skipped objects that have the run label but were not created by the run: {}{more}; remove the label \
             {RUN_LABEL}, or `kperf-host cleanup --run` will delete them",
            named.join(", ")
        ))
    }

    /// Returns a note that replaces the error once the run's namespaces are gone, or `None` if it remains an error.
    fn taken_along(&self) -> Option<String> {
        let error = self.error.as_ref()?;
        match self.within.as_ref()? {
            Within::Own => Some(format!(
                "deleted with the run's namespaces, but this could not be verified: {error}"
            )),
            Within::Unknown if error.code == Code::Forbidden && self.left.is_empty() => {
                Some(format!(
                    "objects in the run's namespaces were deleted with them; cannot check for objects in other \
                     namespaces: {error}"
                ))
            }
            _ => None,
        }
    }
}
