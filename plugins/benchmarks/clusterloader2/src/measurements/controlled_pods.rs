//! `WaitForControlledPodsRunning`: waits until controllers have all their pods running.

mod controller;
mod owned_pods;

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;

use super::{MINUTE, SEC, Selector};
use crate::cl2::decode::Fields;
use crate::execute::{self, Execution, Left, Trouble};
use controller::{CAPTURES, Controller, Tolerance, is_terminating};
use owned_pods::{OwnedPods, Owner};

/// True for the built-in kinds whose status has pod counts. The group is checked because a custom resource may use the
/// same kind name.
fn has_pod_counts(kind: &Kind) -> bool {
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
    pub(super) fn read(verb: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        if verb == "start" {
            return Self::read_start(fields).map(Some);
        }
        let sync_timeout_ns = fields.duration_ns("syncTimeout")?.unwrap_or(MINUTE);
        // Configs repeat the parameters of `start` in other calls, where they have no effect.
        fields.ignore_rest();
        Ok(match verb {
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
        fields.take("syncTimeout");
        Ok(start)
    }

    pub(super) async fn run(&self, execution: &mut Execution<'_>) -> Result<(), Trouble> {
        let namespaces = &execution.shared.namespaces;
        let kept = &mut execution.started.controlled_pods;
        match self {
            Self::Start {
                kind,
                selector,
                timeout_ns,
                tolerance,
            } => {
                // A repeated `start` only updates the timeout and the tolerance.
                if let Some(followed) = kept.get_mut() {
                    followed.timeout_ns = *timeout_ns;
                    followed.tolerance = *tolerance;
                    return Ok(());
                }
                let options = |scope| {
                    let name = "WaitForControlledPodsRunning";
                    let options = execute::Followed::present(name, kind.clone(), scope);
                    let captures: &[&str] = if has_pod_counts(kind) {
                        &CAPTURES
                    } else {
                        &owned_pods::OWNER_CAPTURES
                    };
                    captures
                        .iter()
                        .fold(options, |options, path| options.capture(*path))
                };
                kept.start(|| {
                    Ok(Followed {
                        kind: kind.clone(),
                        objects: execute::Followed::start(selector, namespaces, options)?,
                        pods: (!has_pod_counts(kind))
                            .then(|| OwnedPods::start(selector, namespaces))
                            .transpose()?,
                        timeout_ns: *timeout_ns,
                        tolerance: *tolerance,
                        waits: BTreeMap::new(),
                        next_look_ns: 0,
                        without_pods: BTreeSet::new(),
                    })
                })
            }
            Self::Gather { sync_timeout_ns } => {
                let mut followed = kept.take()?;
                let gathered = followed.gather(execution, *sync_timeout_ns).await;
                // Keep the trackers, as later steps may gather again.
                execution.started.controlled_pods.keep(followed);
                gathered
            }
            Self::Stop => {
                let followed = kept.take()?;
                followed.objects.stop();
                followed.pods.iter().for_each(OwnedPods::stop);
                Ok(())
            }
        }
    }
}

/// Tracks controllers from `start` onwards.
pub(crate) struct Followed {
    kind: Kind,
    objects: execute::Followed,
    /// Pods are watched only if the status of the kind does not count them.
    pods: Option<OwnedPods>,
    timeout_ns: u64,
    tolerance: Tolerance,
    /// Keyed by controller UID.
    waits: BTreeMap<String, Wait>,
    next_look_ns: u64,
    /// UIDs of deleted controllers whose pods are known to be gone.
    without_pods: BTreeSet<String>,
}

/// The wait for one generation of a controller. The timeout counts from the spec change.
struct Wait {
    generation: u64,
    until_ns: u64,
    state: State,
    /// True if its old pods are known to be gone.
    is_clean: bool,
}

enum State {
    /// Holds a description of the missing pods.
    Waiting(String),
    /// The controller had all its pods in time. Later changes to the pods are ignored.
    Done,
    /// Holds a description of the pods that were missing at the deadline.
    TimedOut(String),
}

/// Last known state of a controller.
struct Seen {
    namespace: String,
    name: String,
    uid: String,
    /// 0 if the controller has not been deleted.
    deleted_ns: u64,
    generation: u64,
    /// The values of [`CAPTURES`], or of [`owned_pods::OWNER_CAPTURES`] if pods are watched.
    captures: Vec<String>,
}

impl Seen {
    fn controller(&self) -> Controller {
        Controller::new(&self.captures)
    }
}

impl Followed {
    /// Polls while other steps run, so that each timeout starts and expires on time. Polling takes at most 5% of the
    /// time.
    pub(super) fn look_in_passing(&mut self) {
        if run::now_ns() >= self.next_look_ns {
            self.look();
        }
    }

    fn end_of_wait(&self, start_ns: u64) -> u64 {
        match self.timeout_ns {
            0 => u64::MAX,
            timeout_ns => start_ns.saturating_add(timeout_ns),
        }
    }

    fn look(&mut self) -> Vec<Seen> {
        let start_ns = run::now_ns();
        // Controllers may have become ready while polling was blocked, for example during `Exec`. Extend the deadlines
        // by that time.
        let unseen_ns = start_ns.saturating_sub(self.next_look_ns + 2 * SEC);
        for wait in self.waits.values_mut() {
            wait.until_ns = wait.until_ns.saturating_add(unseen_ns);
        }
        let seen = self.seen();
        let now_ns = run::now_ns();
        let until_ns = self.end_of_wait(now_ns);
        let pods = self.pods.as_ref().map(OwnedPods::by_owner);
        for object in seen.iter().filter(|object| object.deleted_ns == 0) {
            let generation = object.generation;
            let begun = || Wait {
                generation,
                until_ns,
                state: State::Waiting(String::new()),
                is_clean: false,
            };
            let wait = self.waits.entry(object.uid.clone()).or_insert_with(begun);
            if wait.generation != generation {
                *wait = begun();
            }
            if let State::Waiting(_) = wait.state {
                let shortfall = match &pods {
                    Some(pods) => Owner::new(&self.kind.kind, &object.captures)
                        .shortfall(pods.of(&object.uid), self.tolerance),
                    None => object
                        .controller()
                        .shortfall(&self.kind.kind, self.tolerance),
                };
                wait.state = match shortfall {
                    None => State::Done,
                    Some(why) if now_ns >= wait.until_ns => State::TimedOut(why),
                    Some(why) => State::Waiting(why),
                };
            }
        }
        let end_ns = run::now_ns();
        self.next_look_ns = end_ns + SEC.max(20 * (end_ns - start_ns));
        seen
    }

    /// Waits until every controller has had all its pods, and the pods of deleted controllers are gone.
    async fn gather(
        &mut self,
        execution: &Execution<'_>,
        sync_timeout_ns: u64,
    ) -> Result<(), Trouble> {
        self.sync(execution, sync_timeout_ns).await?;
        let kind = self.kind.kind.clone();
        let (mut there, mut late, mut seen) = (0, Vec::new(), Vec::new());
        execution
            .wait(u64::MAX, |_| {
                seen = self.look();
                let mut waiting = Vec::new();
                (there, late) = (0, Vec::new());
                for object in seen.iter().filter(|object| object.deleted_ns == 0) {
                    there += 1;
                    let named = |why| format!("{}/{}: {why}", object.namespace, object.name);
                    match self.waits.get(&object.uid).map(|wait| &wait.state) {
                        Some(State::Waiting(why)) => waiting.push(named(why)),
                        Some(State::TimedOut(why)) => late.push(named(why)),
                        _ => {}
                    }
                }
                Ok(Left::of(
                    &waiting,
                    there,
                    &format!("{kind}s are missing pods"),
                ))
            })
            .await?;
        if let Some(left) = Left::of(&late, there, &format!("{kind}s were missing pods")) {
            return Err(Trouble::Step(format!("timed out; {}", left.why)));
        }
        if let Some(pods) = &self.pods {
            return self.wait_for_orphans(pods, &seen, execution).await;
        }
        // Only some kinds report terminating pods in their status. If missing pods are tolerated, terminating pods may
        // remain.
        if execution.shared.may_terminate.get() && self.tolerance.missing_pods == 0 {
            for object in seen.iter().filter(|object| object.deleted_ns == 0) {
                let is_told = object.controller().terminating(&kind).is_some();
                let wait = self.waits.get(&object.uid);
                let Some(wait) = wait.filter(|wait| !is_told && !wait.is_clean) else {
                    continue;
                };
                // Pods that were evicted in the meantime need time to terminate.
                let until_ns = wait.until_ns.max(run::now_ns() + MINUTE);
                self.pods_are_gone(object, execution, until_ns).await?;
                if let Some(wait) = self.waits.get_mut(&object.uid) {
                    wait.is_clean = true;
                }
            }
        }
        for object in seen.iter().filter(|object| object.deleted_ns > 0) {
            // A new controller with the same name has pods with the same labels, and those pods do not go away.
            let has_successor = seen.iter().any(|other| {
                other.deleted_ns == 0
                    && other.namespace == object.namespace
                    && other.name == object.name
            });
            if !has_successor && !self.without_pods.contains(&object.uid) {
                let until_ns = self.end_of_wait(object.deleted_ns);
                self.pods_are_gone(object, execution, until_ns).await?;
                self.without_pods.insert(object.uid.clone());
            }
        }
        Ok(())
    }

    /// Waits until the pods of deleted owners are deleted or have terminated.
    async fn wait_for_orphans(
        &self,
        pods: &OwnedPods,
        owners: &[Seen],
        execution: &Execution<'_>,
    ) -> Result<(), Trouble> {
        let deleted = || owners.iter().filter(|owner| owner.deleted_ns > 0);
        let Some(last_deleted_ns) = deleted().map(|owner| owner.deleted_ns).max() else {
            return Ok(());
        };
        let timeout_ns = self
            .end_of_wait(last_deleted_ns)
            .saturating_sub(run::now_ns());
        let what = format!("deleted {}s still have pods", self.kind.kind);
        execution
            .wait(timeout_ns, |_| {
                let pods = pods.by_owner();
                let names: Vec<String> = deleted()
                    .filter(|owner| {
                        Owner::DELETED
                            .shortfall(pods.of(&owner.uid), self.tolerance)
                            .is_some()
                    })
                    .map(|owner| format!("{}/{}", owner.namespace, owner.name))
                    .collect();
                Ok(Left::of(&names, deleted().count() as u64, &what))
            })
            .await
    }

    fn seen(&self) -> Vec<Seen> {
        let mut seen = Vec::new();
        self.objects.for_each(|object| {
            seen.push(Seen {
                namespace: object.namespace.clone(),
                name: object.name.clone(),
                uid: object.uid.clone(),
                deleted_ns: object.stamps.first().map_or(0, |stamp| stamp.received_ns),
                generation: workload::tracked::capture(object, 0).as_u64().unwrap_or(0),
                captures: object.captures.clone(),
            });
        });
        seen
    }

    /// Waits until the watch has caught up with a fresh list, so that no change is missed.
    async fn sync(&self, execution: &Execution<'_>, timeout_ns: u64) -> Result<(), Trouble> {
        let mut listed = BTreeMap::new();
        for scope in self.objects.scopes() {
            let objects = match cluster::list(&self.kind, scope) {
                Ok(objects) => objects,
                // The list is too large to read. Give the watch the time that it usually needs instead.
                Err(failure) if failure.code == "too-large" => {
                    return Ok(execution.pause(2_000).await?);
                }
                Err(failure) => return Err(failure.into()),
            };
            for object in objects {
                let object: Value = serde_json::from_str(&object).map_err(Failure::from)?;
                let text = |pointer: &str| {
                    let text = object.pointer(pointer).and_then(Value::as_str);
                    text.unwrap_or_default().to_owned()
                };
                if self.objects.includes(&text("/metadata/namespace")) {
                    let generation = object.pointer("/metadata/generation");
                    let generation = generation.and_then(Value::as_u64).unwrap_or(0);
                    listed.insert(text("/metadata/uid"), generation);
                }
            }
        }
        execution
            .wait(timeout_ns, |_| {
                let seen = self.seen().into_iter();
                let seen = seen.filter(|object| object.deleted_ns == 0);
                let seen: BTreeMap<String, u64> =
                    seen.map(|object| (object.uid, object.generation)).collect();
                let is_new =
                    |(uid, generation)| seen.get(uid).is_some_and(|seen| seen >= generation);
                let is_same = seen.len() == listed.len() && listed.iter().all(is_new);
                Ok((!is_same).then(|| Left {
                    done: seen.len() as u64,
                    all: listed.len() as u64,
                    why: format!(
                        "the watch has not caught up with the list: {} {}s watched, {} listed",
                        seen.len(),
                        self.kind.kind,
                        listed.len()
                    ),
                }))
            })
            .await
    }

    /// For a deleted controller, waits until no pod matches its selector. Otherwise waits until none of its pods is
    /// terminating.
    async fn pods_are_gone(
        &self,
        of: &Seen,
        execution: &Execution<'_>,
        until_ns: u64,
    ) -> Result<(), Trouble> {
        let kind = &self.kind.kind;
        let Some(selector) = of.controller().pod_selector(kind) else {
            return Ok(());
        };
        let scope = Scope::namespace(&of.namespace).labels(selector);
        let is_deleted = of.deleted_ns > 0;
        let timeout_ns = until_ns.saturating_sub(run::now_ns());
        execution
            .wait(timeout_ns, |_| {
                let pods = match cluster::list(&Kind::new("v1", "Pod"), &scope) {
                    // There are too many pods to check individually. The controller's status shows that enough are
                    // ready.
                    Err(failure) if failure.code == "too-large" && !is_deleted => return Ok(None),
                    pods => pods?,
                };
                let left = pods
                    .iter()
                    .filter(|pod| is_deleted || is_terminating(pod))
                    .count() as u64;
                let (state, noun) = match is_deleted {
                    true => ("deleted ", "pod"),
                    false => ("", "terminating pod"),
                };
                Ok((left > 0).then(|| Left {
                    done: 0,
                    all: left,
                    why: format!(
                        "{state}{kind} {}/{} still has {}",
                        of.namespace,
                        of.name,
                        kperf_text::count(left, noun)
                    ),
                }))
            })
            .await
    }
}
