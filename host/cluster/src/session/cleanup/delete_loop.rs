//! The cleanup loop: deletes and lists objects repeatedly, until none are left or the deadline passes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::{task::JoinSet, time::Instant};

use super::{
    CleanupProgress, CleanupReport, LeftoverObject, RunObjects,
    label_search::{CONCURRENCY, deletable_resources},
    list_and_delete::{Cleaner, CleanupTarget, PassResult, is_transient},
    listed_object::ListedObject,
};
use crate::{
    access::run_id::{RUN_LABEL, RunId},
    api::{ApiFailure, Cluster, Code, Resource},
};

/// Delay before the final pass, so that the server can finish creations for which no response arrived.
const SETTLE_DELAY: Duration = Duration::from_secs(2);
/// Initial and maximum delay between two passes over the same kinds.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(1));
/// Maximum number of objects per resource that are reported by name.
const MAX_NAMED: usize = 100;
const MAX_ERRORS: usize = 20;
const MAX_NAMES_IN_NOTE: usize = 5;

#[derive(Debug, Default)]
struct ResourceState {
    /// Namespace and name of every owned object that was listed.
    seen: BTreeSet<(String, String)>,
    remaining: Vec<ListedObject>,
    /// Objects with the run label that the run did not create.
    foreign: BTreeSet<String>,
    error: Option<ApiFailure>,
    /// `None` for a cluster-scoped kind.
    location: Option<Location>,
}

/// The namespaces in which the run may have objects of a namespaced kind.
#[derive(Debug, PartialEq, Eq)]
enum Location {
    /// Only in namespaces that the run created.
    RunNamespaces,
    /// In other namespaces as well.
    Anywhere,
    /// There is no record of the run.
    Unknown,
}

pub(super) struct Sweep<'a> {
    cluster: &'a Cluster,
    run: &'a RunId,
    recorded: Option<Arc<RunObjects>>,
    excluded_uids: Arc<BTreeSet<String>>,
    deadline: Instant,
    states: BTreeMap<String, ResourceState>,
    foreign_uids: BTreeSet<String>,
}

/// Returns the deletion order: CRDs after their objects, and namespaces last.
fn stage_index(resource: &Resource) -> usize {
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
        recorded: Option<RunObjects>,
        excluded_uids: BTreeSet<String>,
        deadline: Instant,
    ) -> Self {
        Self {
            cluster,
            run,
            recorded: recorded.map(Arc::new),
            excluded_uids: Arc::new(excluded_uids),
            deadline,
            states: BTreeMap::new(),
            foreign_uids: BTreeSet::new(),
        }
    }

    /// Returns the kinds to clean up. Retries discovery while the server is unreachable.
    pub(super) async fn targets(&self) -> Result<Vec<CleanupTarget>, ApiFailure> {
        if let Some(recorded) = &self.recorded {
            return Ok(recorded
                .kinds()
                .map(|(resource, namespaces)| CleanupTarget {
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
        let mut delay = BACKOFF.0;
        let resources = loop {
            match deletable_resources(self.cluster, self.deadline).await {
                Ok(resources) => break resources,
                Err(failure) if !is_transient(&failure) => return Err(failure),
                Err(failure) => {
                    if Instant::now() + delay >= self.deadline {
                        return Err(failure);
                    }
                }
            }
            tokio::time::sleep(delay).await;
            delay = (delay * 2).min(BACKOFF.1);
        };
        Ok(resources
            .into_iter()
            .map(|resource| CleanupTarget {
                resource: Arc::new(resource),
                namespaces: BTreeSet::new(),
                names: BTreeSet::new(),
            })
            .collect())
    }

    pub(super) async fn run(
        &mut self,
        targets: Vec<CleanupTarget>,
        progress: &mut impl FnMut(&CleanupProgress),
    ) {
        let mut stages: [Vec<CleanupTarget>; 3] = Default::default();
        let all_targets = targets.clone();
        for target in targets {
            stages[stage_index(&target.resource)].push(target);
        }
        let mut unfinished = Vec::new();
        for (index, mut targets) in stages.into_iter().enumerate() {
            let time_left = self.deadline.saturating_duration_since(Instant::now());
            let stage_deadline = if index == 2 {
                // Deleting a namespace also deletes the objects that earlier stages could not. The remaining time is
                // reserved for the final pass.
                targets.append(&mut unfinished);
                Instant::now() + time_left * 9 / 10
            } else {
                // Objects that are stuck must not use up the time of the next stage.
                Instant::now() + time_left / 2
            };
            unfinished.append(&mut self.run_stage(targets, stage_deadline, progress).await);
        }
        self.final_pass(all_targets, unfinished, progress).await;
    }

    /// Rechecks the kinds that are unfinished or could not be listed, because their objects may have been deleted with
    /// their namespace. Also rechecks the kinds that the run recorded.
    async fn final_pass(
        &mut self,
        all_targets: Vec<CleanupTarget>,
        unfinished: Vec<CleanupTarget>,
        progress: &mut impl FnMut(&CleanupProgress),
    ) {
        let are_namespaces_gone = self.are_namespaces_gone();
        let needs_recheck = |target: &CleanupTarget| {
            let state = self.states.get(&target.resource.to_string());
            let is_clean =
                state.is_some_and(|state| state.error.is_none() && state.remaining.is_empty());
            match &self.recorded {
                // Nothing can be created in a deleted namespace.
                Some(recorded) => {
                    !(is_clean
                        && are_namespaces_gone
                        && target.resource.namespaced
                        && target.is_only_in_run_namespaces(recorded))
                }
                None => {
                    let is_same = |other: &CleanupTarget| other.resource == target.resource;
                    !is_clean || unfinished.iter().any(is_same)
                }
            }
        };
        let mut targets: Vec<CleanupTarget> =
            all_targets.into_iter().filter(needs_recheck).collect();
        if targets.is_empty() {
            return;
        }
        if let Some(recorded) = &self.recorded
            && are_namespaces_gone
        {
            // The permissions in a namespace are deleted with it.
            for target in &mut targets {
                let is_foreign = |namespace: &String| !recorded.created_namespace(namespace);
                target.namespaces.retain(is_foreign);
            }
        }
        if self
            .recorded
            .as_ref()
            .is_some_and(|recorded| recorded.has_pending_creations())
        {
            let time_left = self.deadline.saturating_duration_since(Instant::now());
            tokio::time::sleep(SETTLE_DELAY.min(time_left / 2)).await;
        }
        if Instant::now() < self.deadline {
            self.run_stage(targets, self.deadline, progress).await;
        }
    }

    /// Repeats passes over the targets until they are clean or the deadline is near. Returns the unfinished targets.
    async fn run_stage(
        &mut self,
        mut targets: Vec<CleanupTarget>,
        deadline: Instant,
        progress: &mut impl FnMut(&CleanupProgress),
    ) -> Vec<CleanupTarget> {
        let cleaner = Arc::new(Cleaner {
            cluster: self.cluster.clone(),
            run: self.run.clone(),
            recorded: self.recorded.clone(),
            excluded_uids: Arc::clone(&self.excluded_uids),
            deadline,
        });
        let mut delay = BACKOFF.0;
        loop {
            let mut tasks: JoinSet<(CleanupTarget, PassResult)> = JoinSet::new();
            let mut pending = targets.into_iter();
            let mut unfinished = Vec::new();
            loop {
                while tasks.len() < CONCURRENCY
                    && let Some(target) = pending.next()
                {
                    let cleaner = Arc::clone(&cleaner);
                    tasks.spawn(async move {
                        let result = cleaner.run_pass(&target).await;
                        (target, result)
                    });
                }
                match tasks.join_next().await {
                    None => break,
                    Some(Ok((target, result))) => {
                        if self.record_pass(&target, result) {
                            unfinished.push(target);
                        }
                    }
                    // The task panicked. Continue with the other kinds.
                    Some(Err(error)) => tracing::error!(%error, "cleanup task failed"),
                }
            }
            progress(&self.progress());
            if unfinished.is_empty() || Instant::now() + delay >= deadline {
                return unfinished;
            }
            targets = unfinished;
            tokio::time::sleep(delay).await;
            delay = (delay * 2).min(BACKOFF.1);
        }
    }

    /// Records the result of a pass. Returns whether the target needs another pass.
    fn record_pass(&mut self, target: &CleanupTarget, result: PassResult) -> bool {
        let state = self.states.entry(target.resource.to_string()).or_default();
        state.location = target.resource.namespaced.then(|| match &self.recorded {
            None => Location::Unknown,
            Some(recorded) if target.is_only_in_run_namespaces(recorded) => Location::RunNamespaces,
            Some(_) => Location::Anywhere,
        });
        state.error = result.error;
        if let Some(listed) = result.listed {
            for object in &listed.owned {
                let key = (object.namespace.clone(), object.name.clone());
                state.seen.insert(key);
            }
            state.remaining = listed.owned;
            state.foreign = listed.foreign;
            self.foreign_uids.extend(listed.foreign_uids);
        }
        let is_transient_error = state.error.is_some() && !result.is_permanent;
        !state.remaining.is_empty() && !result.is_permanent || is_transient_error
    }

    fn progress(&self) -> CleanupProgress {
        let seen: usize = self.states.values().map(|state| state.seen.len()).sum();
        let remaining: usize = self
            .states
            .values()
            .map(|state| state.remaining.len())
            .sum();
        CleanupProgress {
            deleted: seen.saturating_sub(remaining) as u64,
            remaining: remaining as u64,
        }
    }

    /// Returns whether the run's namespaces were listed and none remains.
    fn are_namespaces_gone(&self) -> bool {
        self.states
            .get("namespaces")
            .is_some_and(|state| state.error.is_none() && state.remaining.is_empty())
    }

    pub(super) fn into_report(self) -> CleanupReport {
        let are_namespaces_gone = self.are_namespaces_gone();
        let mut report = CleanupReport {
            foreign_uids: self.foreign_uids,
            ..CleanupReport::default()
        };
        for (resource, mut state) in self.states {
            if are_namespaces_gone && let Some(note) = state.deleted_with_namespaces_note() {
                report.notes.push(format!("{resource}: {note}"));
                // These come from a pass before the namespaces were deleted.
                state.remaining.clear();
                state.error = None;
            }
            if let Some(note) = state.foreign_objects_note() {
                report.notes.push(format!("{resource}: {note}"));
            }
            let deleted = state.seen.len().saturating_sub(state.remaining.len()) as u64;
            if deleted > 0 {
                report.deleted.insert(resource.clone(), deleted);
            }
            report.leftover_count += state.remaining.len() as u64;
            for object in state.remaining.into_iter().take(MAX_NAMED) {
                report.leftovers.push(LeftoverObject {
                    resource: resource.clone(),
                    namespace: object.namespace,
                    name: object.name,
                    reason: object.reason,
                });
            }
            if let Some(error) = state.error {
                let error = format!("{resource}: {error}");
                if report.errors.len() < MAX_ERRORS && !report.errors.contains(&error) {
                    report.errors.push(error);
                }
            }
        }
        report
    }
}

impl ResourceState {
    /// Returns a note about objects that have the run label but were not created by the run.
    fn foreign_objects_note(&self) -> Option<String> {
        let named: Vec<&str> = self.foreign.iter().map(String::as_str).collect();
        let (named, more) = named.split_at(named.len().min(MAX_NAMES_IN_NOTE));
        if named.is_empty() {
            return None;
        }
        let more = match more.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        Some(format!(
            "skipped objects that have the run label but were not created by the run: {}{more}; to keep them, remove the label \
             {RUN_LABEL}; otherwise a later `kperf-host cleanup --run ID` deletes them",
            named.join(", ")
        ))
    }

    /// Returns a note that replaces the error once the run's namespaces are gone, or `None` if it remains an error.
    fn deleted_with_namespaces_note(&self) -> Option<String> {
        let error = self.error.as_ref()?;
        match self.location.as_ref()? {
            Location::RunNamespaces => Some(format!(
                "deleted with the run's namespaces, but the deletion could not be verified: {error}"
            )),
            Location::Unknown if error.code == Code::Forbidden && self.remaining.is_empty() => {
                Some(format!(
                    "objects in the run's namespaces were deleted with the namespaces; cannot check for objects in other \
                     namespaces: {error}"
                ))
            }
            _ => None,
        }
    }
}
