//! `WaitForControlledPodsRunning`: waits until controllers have all their pods running.
//!
//! A tracker watches the controllers from `start` onwards. The pod counts of built-in kinds come from their status. For other
//! kinds, the pods are watched too. `gather` also waits until surplus pods and the pods of deleted controllers are gone.

mod controller_status;
mod owned_pods;

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;

use super::{MINUTE, SEC, Selector, expected_objects::ExpectedObjects};
use crate::execute::{self, Execution, StepError, WaitProgress};
use crate::test_config::decode::Fields;
use controller_status::{CAPTURES, Controller, Tolerance, is_terminating};
use owned_pods::{OwnedPods, Owner};

/// A poll that is overdue by more than this time was blocked.
const MAX_POLL_DELAY_NS: u64 = 2 * SEC;
/// The pause after a poll is at least this multiple of the poll's duration.
const POLL_PAUSE_FACTOR: u64 = 20;
/// The index of `metadata.generation` in both [`CAPTURES`] and [`owned_pods::OWNER_CAPTURES`].
const GENERATION: usize = 0;

/// True for the built-in kinds whose status has pod counts. The group is checked because a custom resource may use the
/// same kind name.
pub(super) fn has_pod_counts(kind: &Kind) -> bool {
    let group = kind
        .api_version
        .split_once('/')
        .map_or("", |(group, _)| group);
    matches!(
        (group, &*kind.kind),
        ("", "ReplicationController")
            | (
                "apps" | "extensions",
                "ReplicaSet" | "Deployment" | "StatefulSet" | "DaemonSet"
            )
            | ("batch", "Job")
    )
}

#[derive(Clone, Debug)]
pub enum Task {
    Start {
        kind: Kind,
        selector: Selector,
        /// Timeout for each controller, counted from the last change of its spec; 0 means no timeout.
        timeout_ns: u64,
        tolerance: Tolerance,
    },
    /// `sync_timeout_ns` is the timeout for the watch to catch up with a fresh list.
    Gather {
        sync_timeout_ns: u64,
    },
    Stop,
}

impl Task {
    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        if action == "start" {
            return Self::read_start(fields).map(Some);
        }
        let sync_timeout_ns = fields.duration_ns("syncTimeout")?.unwrap_or(MINUTE);
        // Configs repeat the parameters of `start` in other calls, where they have no effect.
        fields.ignore_remaining();
        Ok(match action {
            "gather" => Some(Self::Gather { sync_timeout_ns }),
            "stop" => Some(Self::Stop),
            _ => None,
        })
    }

    fn read_start(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let kind = fields.required_string("kind")?;
        let timeout_ns = fields.duration_ns("operationTimeout")?;
        let start = Self::Start {
            kind: Kind::new(fields.required_string("apiVersion")?, kind),
            selector: Selector::read(fields)?,
            timeout_ns: timeout_ns.unwrap_or(10 * MINUTE),
            tolerance: Tolerance {
                old_pods: !fields.boolean("checkIfPodsAreUpdated")?.unwrap_or(true),
                missing_pods: fields.count("countErrorMargin")?.unwrap_or(0).into(),
            },
        };
        // Accepted, but used only by `gather`.
        fields.take("syncTimeout");
        Ok(start)
    }

    pub(super) async fn run(&self, execution: &mut Execution<'_>) -> Result<(), StepError> {
        let namespaces = &execution.shared.namespaces;
        let slot = &mut execution.state.controlled_pods;
        match self {
            Self::Start {
                kind,
                selector,
                timeout_ns,
                tolerance,
            } => {
                // A repeated `start` only updates the timeout and the tolerance.
                if let Some(tracker) = slot.get_mut() {
                    tracker.timeout_ns = *timeout_ns;
                    tracker.tolerance = *tolerance;
                    return Ok(());
                }
                let options = |scope| {
                    let name = "WaitForControlledPodsRunning";
                    let options =
                        execute::TrackerSet::options_with_deletion(name, kind.clone(), scope);
                    let captures: &[&str] = if has_pod_counts(kind) {
                        &CAPTURES
                    } else {
                        &owned_pods::OWNER_CAPTURES
                    };
                    captures
                        .iter()
                        .fold(options, |options, path| options.capture(*path))
                };
                slot.start(|| {
                    Ok(ControllerTracker {
                        kind: kind.clone(),
                        expected: ExpectedObjects::new(&kind.kind, selector),
                        objects: execute::TrackerSet::start(selector, namespaces, options)?,
                        pods: (!has_pod_counts(kind))
                            .then(|| OwnedPods::start(selector, namespaces))
                            .transpose()?,
                        timeout_ns: *timeout_ns,
                        tolerance: *tolerance,
                        waits: BTreeMap::new(),
                        next_poll_ns: 0,
                        without_pods: BTreeSet::new(),
                    })
                })
            }
            Self::Gather { sync_timeout_ns } => {
                let mut tracker = slot.take()?;
                let result = tracker.gather(execution, *sync_timeout_ns).await;
                // Keep the trackers, as later steps may gather again.
                execution.state.controlled_pods.set(tracker);
                result
            }
            Self::Stop => {
                let tracker = slot.take()?;
                tracker.objects.stop();
                tracker.pods.iter().for_each(OwnedPods::stop);
                Ok(())
            }
        }
    }
}

/// Tracks controllers from `start` onwards.
pub(crate) struct ControllerTracker {
    kind: Kind,
    pub(super) expected: ExpectedObjects,
    objects: execute::TrackerSet,
    /// Pods are watched only if the status of the kind does not count them.
    pods: Option<OwnedPods>,
    timeout_ns: u64,
    tolerance: Tolerance,
    /// Keyed by controller UID.
    waits: BTreeMap<String, ControllerWait>,
    next_poll_ns: u64,
    /// UIDs of deleted controllers whose pods are known to be gone.
    without_pods: BTreeSet<String>,
}

/// The wait for one generation of a controller. The timeout counts from the spec change.
struct ControllerWait {
    generation: u64,
    deadline_ns: u64,
    state: WaitState,
    /// True if its old pods are known to be gone.
    old_pods_gone: bool,
}

enum WaitState {
    /// Holds a description of the missing pods.
    Waiting(String),
    /// The controller had all its pods in time. Later changes to the pods are ignored.
    Done,
    /// Holds a description of the pods that were missing at the deadline.
    TimedOut(String),
}

/// Last known state of a controller.
struct ControllerSnapshot {
    namespace: String,
    name: String,
    uid: String,
    /// 0 if the controller has not been deleted.
    deleted_ns: u64,
    generation: u64,
    /// The values of [`CAPTURES`], or of [`owned_pods::OWNER_CAPTURES`] if pods are watched.
    captures: Vec<String>,
}

impl ControllerSnapshot {
    fn controller(&self) -> Controller {
        Controller::new(&self.captures)
    }
}

impl ControllerTracker {
    /// Polls while other steps run, so that each timeout starts and expires on time. Polling takes at most 5% of the
    /// time.
    pub(super) fn poll_if_due(&mut self) {
        if run::now_ns() >= self.next_poll_ns {
            self.poll();
        }
    }

    fn deadline_from(&self, start_ns: u64) -> u64 {
        match self.timeout_ns {
            0 => u64::MAX,
            timeout_ns => start_ns.saturating_add(timeout_ns),
        }
    }

    /// Updates the wait of each controller, and schedules the next poll. Returns the current state of the controllers.
    fn poll(&mut self) -> Vec<ControllerSnapshot> {
        let start_ns = run::now_ns();
        // Controllers may have become ready while polling was blocked, for example during `Exec`. Extend the deadlines
        // by that time.
        let blocked_ns = start_ns.saturating_sub(self.next_poll_ns + MAX_POLL_DELAY_NS);
        for wait in self.waits.values_mut() {
            wait.deadline_ns = wait.deadline_ns.saturating_add(blocked_ns);
        }
        let snapshots = self.snapshots();
        let now_ns = run::now_ns();
        let deadline_ns = self.deadline_from(now_ns);
        let pods = self.pods.as_ref().map(OwnedPods::by_owner);
        for object in snapshots.iter().filter(|object| object.deleted_ns == 0) {
            let generation = object.generation;
            let new_wait = || ControllerWait {
                generation,
                deadline_ns,
                state: WaitState::Waiting(String::new()),
                old_pods_gone: false,
            };
            let wait = self
                .waits
                .entry(object.uid.clone())
                .or_insert_with(new_wait);
            if wait.generation != generation {
                *wait = new_wait();
            }
            if let WaitState::Waiting(_) = wait.state {
                let shortfall = match &pods {
                    Some(pods) => Owner::new(&self.kind.kind, &object.captures)
                        .shortfall(pods.get(&object.uid), self.tolerance),
                    None => object
                        .controller()
                        .shortfall(&self.kind.kind, self.tolerance),
                };
                wait.state = match shortfall {
                    None => WaitState::Done,
                    Some(reason) if now_ns >= wait.deadline_ns => WaitState::TimedOut(reason),
                    Some(reason) => WaitState::Waiting(reason),
                };
            }
        }
        let end_ns = run::now_ns();
        self.next_poll_ns = end_ns + SEC.max(POLL_PAUSE_FACTOR * (end_ns - start_ns));
        snapshots
    }

    /// Waits until every controller has had all its pods, and the pods of deleted controllers are gone.
    async fn gather(
        &mut self,
        execution: &mut Execution<'_>,
        sync_timeout_ns: u64,
    ) -> Result<(), StepError> {
        let count = || self.objects.observed_count();
        // A deadline from time 0 is the timeout itself, or the maximum if there is no timeout.
        let timeout_ns = self.deadline_from(0);
        self.expected
            .wait_for_first(count, timeout_ns, execution)
            .await?;
        self.sync(execution, sync_timeout_ns).await?;
        let kind = self.kind.kind.clone();
        let (mut total, mut timed_out, mut snapshots) = (0, Vec::new(), Vec::new());
        // This wait needs no timeout, because each controller has its own deadline.
        execution
            .wait(u64::MAX, |_| {
                snapshots = self.poll();
                let mut waiting = Vec::new();
                (total, timed_out) = (0, Vec::new());
                for object in snapshots.iter().filter(|object| object.deleted_ns == 0) {
                    total += 1;
                    let describe =
                        |reason| format!("{}/{}: {reason}", object.namespace, object.name);
                    match self.waits.get(&object.uid).map(|wait| &wait.state) {
                        Some(WaitState::Waiting(reason)) => waiting.push(describe(reason)),
                        Some(WaitState::TimedOut(reason)) => timed_out.push(describe(reason)),
                        _ => {}
                    }
                }
                Ok(WaitProgress::from_pending(
                    &waiting,
                    total,
                    &format!("{kind}s are missing pods"),
                ))
            })
            .await?;
        if let Some(progress) =
            WaitProgress::from_pending(&timed_out, total, &format!("{kind}s were missing pods"))
        {
            return Err(StepError::Failed(format!("timed out; {}", progress.reason)));
        }
        if let Some(pods) = &self.pods {
            return self.wait_for_orphans(pods, &snapshots, execution).await;
        }
        // If missing pods are tolerated, terminating pods may remain.
        if execution.shared.may_terminate.get() && self.tolerance.missing_pods == 0 {
            self.wait_for_terminating_pods(&snapshots, execution)
                .await?;
        }
        self.wait_for_deleted_controllers(&snapshots, execution)
            .await
    }

    /// Waits for the terminating pods of the controllers whose status does not report such pods.
    async fn wait_for_terminating_pods(
        &mut self,
        snapshots: &[ControllerSnapshot],
        execution: &Execution<'_>,
    ) -> Result<(), StepError> {
        for object in snapshots.iter().filter(|object| object.deleted_ns == 0) {
            let reports_terminating = object.controller().terminating(&self.kind.kind).is_some();
            let wait = self.waits.get(&object.uid);
            let Some(wait) = wait.filter(|wait| !reports_terminating && !wait.old_pods_gone) else {
                continue;
            };
            // Pods that were evicted in the meantime need time to terminate.
            let deadline_ns = wait.deadline_ns.max(run::now_ns() + MINUTE);
            self.wait_for_pod_deletion(object, execution, deadline_ns)
                .await?;
            if let Some(wait) = self.waits.get_mut(&object.uid) {
                wait.old_pods_gone = true;
            }
        }
        Ok(())
    }

    /// Waits until the pods of deleted controllers are gone.
    async fn wait_for_deleted_controllers(
        &mut self,
        snapshots: &[ControllerSnapshot],
        execution: &Execution<'_>,
    ) -> Result<(), StepError> {
        for object in snapshots.iter().filter(|object| object.deleted_ns > 0) {
            // A new controller with the same name has pods with the same labels, and those pods do not go away.
            let has_successor = snapshots.iter().any(|other| {
                other.deleted_ns == 0
                    && other.namespace == object.namespace
                    && other.name == object.name
            });
            if !has_successor && !self.without_pods.contains(&object.uid) {
                let deadline_ns = self.deadline_from(object.deleted_ns);
                self.wait_for_pod_deletion(object, execution, deadline_ns)
                    .await?;
                self.without_pods.insert(object.uid.clone());
            }
        }
        Ok(())
    }

    /// For kinds whose pods are watched, waits until the pods of deleted owners are deleted or have terminated.
    async fn wait_for_orphans(
        &self,
        pods: &OwnedPods,
        owners: &[ControllerSnapshot],
        execution: &Execution<'_>,
    ) -> Result<(), StepError> {
        let deleted = || owners.iter().filter(|owner| owner.deleted_ns > 0);
        let Some(last_deleted_ns) = deleted().map(|owner| owner.deleted_ns).max() else {
            return Ok(());
        };
        let timeout_ns = self
            .deadline_from(last_deleted_ns)
            .saturating_sub(run::now_ns());
        let description = format!("deleted {}s still have pods", self.kind.kind);
        execution
            .wait(timeout_ns, |_| {
                let pods = pods.by_owner();
                let names: Vec<String> = deleted()
                    .filter(|owner| {
                        Owner::DELETED
                            .shortfall(pods.get(&owner.uid), self.tolerance)
                            .is_some()
                    })
                    .map(|owner| format!("{}/{}", owner.namespace, owner.name))
                    .collect();
                Ok(WaitProgress::from_pending(
                    &names,
                    deleted().count() as u64,
                    &description,
                ))
            })
            .await
    }

    fn snapshots(&self) -> Vec<ControllerSnapshot> {
        let mut snapshots = Vec::new();
        self.objects.for_each(|object| {
            snapshots.push(ControllerSnapshot {
                namespace: object.namespace.clone(),
                name: object.name.clone(),
                uid: object.uid.clone(),
                deleted_ns: object
                    .timestamps
                    .first()
                    .map_or(0, |stamp| stamp.received_ns),
                generation: workload::tracked_objects::capture(object, GENERATION)
                    .as_u64()
                    .unwrap_or(0),
                captures: object.captures.clone(),
            });
        });
        snapshots
    }

    /// Waits until the watch has caught up with a fresh list, so that no change is missed.
    async fn sync(&self, execution: &Execution<'_>, timeout_ns: u64) -> Result<(), StepError> {
        let mut listed = BTreeMap::new();
        for scope in self.objects.scopes() {
            let objects = match cluster::list(&self.kind, scope) {
                Ok(objects) => objects,
                // The list is too large to read. Give the watch the time that it usually needs instead.
                Err(failure) if failure.code == "too-large" => {
                    return Ok(execution.sleep(2_000).await?);
                }
                Err(failure) => return Err(failure.into()),
            };
            for object in objects {
                let object: Value = serde_json::from_str(&object).map_err(Failure::from)?;
                let string_at = |pointer: &str| {
                    let text = object.pointer(pointer).and_then(Value::as_str);
                    text.unwrap_or_default().to_owned()
                };
                if self.objects.includes(&string_at("/metadata/namespace")) {
                    let generation = object.pointer("/metadata/generation");
                    let generation = generation.and_then(Value::as_u64).unwrap_or(0);
                    listed.insert(string_at("/metadata/uid"), generation);
                }
            }
        }
        execution
            .wait(timeout_ns, |_| {
                let watched: BTreeMap<String, u64> = self
                    .snapshots()
                    .into_iter()
                    .filter(|object| object.deleted_ns == 0)
                    .map(|object| (object.uid, object.generation))
                    .collect();
                let is_current = |(uid, generation)| {
                    watched
                        .get(uid)
                        .is_some_and(|watched_generation| watched_generation >= generation)
                };
                let is_synced = watched.len() == listed.len() && listed.iter().all(is_current);
                Ok((!is_synced).then(|| WaitProgress {
                    done: watched.len() as u64,
                    total: listed.len() as u64,
                    reason: format!(
                        "the watch cache is not in sync yet: it has {} {}s, and a LIST request returned {}",
                        watched.len(),
                        self.kind.kind,
                        listed.len()
                    ),
                }))
            })
            .await
    }

    /// For a deleted controller, waits until no pod matches its selector. Otherwise waits until none of its pods is
    /// terminating.
    async fn wait_for_pod_deletion(
        &self,
        owner: &ControllerSnapshot,
        execution: &Execution<'_>,
        deadline_ns: u64,
    ) -> Result<(), StepError> {
        let kind = &self.kind.kind;
        let Some(selector) = owner.controller().pod_selector(kind) else {
            return Ok(());
        };
        let scope = Scope::namespace(&owner.namespace).labels(selector);
        let is_deleted = owner.deleted_ns > 0;
        let timeout_ns = deadline_ns.saturating_sub(run::now_ns());
        execution
            .wait(timeout_ns, |_| {
                let pods = match cluster::list(&Kind::new("v1", "Pod"), &scope) {
                    // There are too many pods to check individually. The controller's status shows that enough are
                    // ready.
                    Err(failure) if failure.code == "too-large" && !is_deleted => return Ok(None),
                    pods => pods?,
                };
                let remaining = pods
                    .iter()
                    .filter(|pod| is_deleted || is_terminating(pod))
                    .count() as u64;
                let (state, noun) = match is_deleted {
                    true => ("deleted ", "pod"),
                    false => ("", "terminating pod"),
                };
                Ok((remaining > 0).then(|| WaitProgress {
                    done: 0,
                    total: remaining,
                    reason: format!(
                        "{state}{kind} {}/{} still has {}",
                        owner.namespace,
                        owner.name,
                        kperf_text::count(remaining, noun)
                    ),
                }))
            })
            .await
    }
}
