//! Simulates the controllers, the scheduler and the kubelets: pods are bound to a node, start, and are removed;
//! workloads create their pods; and deleting a namespace or an owner deletes the objects that belong to it.
//!
//! One task receives the store's changes and keeps a [`queue`] of scheduled steps. Each step reads the current object
//! and does nothing if the object has already changed, so it never conflicts with a client. Two indexes are updated
//! incrementally with each change, because recomputing them would scan many objects: the pods of each controller
//! ([`members`]) and the free capacity of nodes ([`capacity`]).

mod capacity;
mod child;
mod claim;
mod condition;
mod daemon_set;
mod deployment;
mod event;
mod fit;
mod garbage;
mod job;
mod kind;
mod kubelet;
pub(crate) mod kubevirt;
mod load_balancer;
mod members;
mod queue;
mod replica_set;
mod scheduler;
mod stateful_set;

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use serde_json::Value;
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};

use self::{
    capacity::{Amount, Nodes},
    event::EventLog,
    members::{Member, Members},
    queue::{Queue, Step, Task},
    scheduler::Unscheduled,
};
use crate::{
    config::Lifecycle,
    faults::mix,
    json::text_of,
    names::hash,
    store::{Changed, EventKind, Object, Store},
};

pub(crate) use self::{
    kind::Kind,
    kubelet::{bind, run_pod},
};

/// Delay between a change and the controller's reaction, so that one step covers many changes.
const SYNC_DELAY: Duration = Duration::from_millis(5);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Played {
    pub(crate) delays: Lifecycle,
    /// True if the controllers of Deployments, Jobs and other workloads run.
    pub(crate) controllers: bool,
    pub(crate) kubevirt: bool,
}

/// Runs until `stop` is signalled.
pub(crate) async fn run(
    store: Arc<Store>,
    played: Played,
    mut changes: mpsc::UnboundedReceiver<Changed>,
    mut stop: watch::Receiver<bool>,
) {
    let mut worker = Worker::new(store, played);
    while !*stop.borrow() {
        while let Ok(change) = changes.try_recv() {
            worker.follow(&change);
        }
        if let Some(task) = worker.queue.pop(Instant::now()) {
            worker.act(&task);
            continue;
        }
        let next = worker.queue.next();
        tokio::select! {
            _ = stop.changed() => return,
            () = async {
                match next {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            } => {}
            change = changes.recv() => {
                let Some(change) = change else { return };
                worker.follow(&change);
            }
        }
    }
}

/// The node that a pod is bound to, and the resources that the pod uses there.
#[derive(Debug)]
struct Place {
    node: String,
    amount: Amount,
}

struct Worker {
    store: Arc<Store>,
    played: Played,
    queue: Queue,
    members: Members,
    nodes: Nodes,
    /// All pods that use resources, by namespace and name.
    places: HashMap<(String, String), Place>,
    /// The same pods, by node.
    pods_on: HashMap<String, BTreeSet<(String, String)>>,
    unscheduled: Unscheduled,
    daemon_sets: BTreeSet<(String, String)>,
    events: EventLog,
    /// State of the random generator for names.
    random: u64,
    /// True once the objects that existed before the first change have been indexed.
    primed: bool,
}

impl Worker {
    fn new(store: Arc<Store>, played: Played) -> Self {
        Self {
            store,
            random: mix(played.delays.seed),
            played,
            queue: Queue::default(),
            members: Members::default(),
            nodes: Nodes::default(),
            places: HashMap::new(),
            pods_on: HashMap::new(),
            unscheduled: Unscheduled::default(),
            daemon_sets: BTreeSet::new(),
            events: EventLog::default(),
            primed: false,
        }
    }

    /// Indexes the objects that existed before the first change. This is deferred until that change, because it has to
    /// read all objects.
    fn prime(&mut self) {
        if std::mem::replace(&mut self.primed, true) {
            return;
        }
        for kind in [Kind::Node, Kind::Pod] {
            let Some(resource) = self.resource(kind) else {
                continue;
            };
            let revision = || self.store.revision();
            for object in resource.collection.now(&revision, None, &|_| true).items {
                self.observe(kind, object.namespace(), object.name());
            }
        }
    }

    /// Handles a change: updates the indexes and schedules the necessary steps.
    fn follow(&mut self, change: &Changed) {
        self.prime();
        for dependent in &change.dependents {
            self.collect(dependent, change.object.uid());
        }
        let Some(kind) = Kind::of(&change.resource) else {
            return;
        };
        let object = &change.object;
        let (namespace, name) = (object.namespace(), object.name());
        self.observe(kind, namespace, name);
        let leaving = object.is_leaving();
        match kind {
            Kind::Pod => {
                self.follow_pod(change, leaving);
                self.sync_owner(object);
            }
            Kind::Namespace => {
                if leaving && change.kind != EventKind::Deleted {
                    self.after(self.played.delays.terminate, Step::EmptyNamespace, object);
                }
            }
            Kind::Node => {
                if change.kind == EventKind::Added {
                    self.initialize_node(name);
                }
            }
            _ => {
                self.sync(kind, namespace, name);
                self.sync_owner(object);
            }
        }
    }

    fn follow_pod(&mut self, change: &Changed, leaving: bool) {
        if change.kind == EventKind::Deleted {
            return;
        }
        let pod = &change.object;
        let delays = self.played.delays;
        let bound = is_bound(&pod.value);
        match pod.value["status"]["phase"].as_str() {
            _ if leaving => self.after(delays.terminate, Step::Terminate, pod),
            _ if !bound => self.after(delays.schedule, Step::Schedule, pod),
            Some("Pending") => {
                let delay = delays.start + self.jitter(pod);
                self.after(delay, Step::Start, pod);
            }
            Some("Running") if controller_of(&pod.value).is_some_and(|o| o["kind"] == "Job") => {
                self.after(delays.complete, Step::Complete, pod);
            }
            _ => {}
        }
    }

    fn act(&mut self, task: &Task) {
        let (namespace, name) = (task.namespace.as_str(), task.name.as_str());
        match task.step {
            Step::Schedule => self.schedule(namespace, name),
            Step::Start => self.start(task),
            Step::Complete => self.complete(task),
            Step::Terminate => self.terminate(task),
            Step::Reschedule => self.reschedule(),
            Step::Evict => self.evict(name),
            Step::EmptyNamespace => self.empty_namespace(task),
            Step::Boot => self.boot(task),
            Step::Expire => self.delete(Kind::Job, namespace, name, &task.uid),
            Step::Sync(kind) => match kind {
                Kind::Namespace | Kind::Node | Kind::Pod => {}
                Kind::Deployment => self.sync_deployment(namespace, name),
                Kind::ReplicaSet
                | Kind::ReplicationController
                | Kind::VirtualMachineInstanceReplicaSet => {
                    self.sync_replica_set(kind, namespace, name);
                }
                Kind::PersistentVolumeClaim => self.bind_claim(namespace, name),
                Kind::Service | Kind::Ingress => self.assign_address(kind, namespace, name),
                Kind::StatefulSet => self.sync_stateful_set(namespace, name),
                Kind::DaemonSet => self.sync_daemon_set(namespace, name),
                Kind::Job => self.sync_job(namespace, name),
                Kind::VirtualMachine => self.sync_machine(namespace, name),
                Kind::VirtualMachineInstance => self.sync_instance(namespace, name),
            },
        }
    }

    /// Updates the indexes from an object's current state, so that late and repeated notifications are harmless.
    fn observe(&mut self, kind: Kind, namespace: &str, name: &str) {
        let object = self.read(kind, namespace, name);
        let value = object.as_ref().map(|object| &object.value);
        match kind {
            Kind::Pod => {
                self.observe_place(namespace, name, value);
                self.observe_member(kind, namespace, name, value);
            }
            Kind::VirtualMachineInstance => self.observe_member(kind, namespace, name, value),
            Kind::Node => self.observe_node(name, value),
            Kind::DaemonSet => {
                let key = (namespace.to_owned(), name.to_owned());
                if object.is_some() {
                    self.daemon_sets.insert(key);
                } else {
                    self.daemon_sets.remove(&key);
                }
            }
            _ => {}
        }
    }

    fn observe_node(&mut self, name: &str, value: Option<&Value>) {
        if !self.nodes.set(name, value) {
            return;
        }
        self.at_once(Step::Evict, "", name);
        self.reschedule_soon();
        for (namespace, name) in self.daemon_sets.clone() {
            self.sync(Kind::DaemonSet, &namespace, &name);
        }
    }

    fn observe_member(&mut self, kind: Kind, namespace: &str, name: &str, value: Option<&Value>) {
        let member = value.and_then(|value| {
            let owner = controller_of(value)?["uid"].as_str()?.to_owned();
            Some((owner, Member::read(value)))
        });
        self.members.set(kind, namespace, name, member);
    }

    /// Updates the resources that a pod uses on its node. A finished pod uses none.
    fn observe_place(&mut self, namespace: &str, name: &str, value: Option<&Value>) {
        let key = (namespace.to_owned(), name.to_owned());
        let place = value.and_then(|pod| {
            let finished = matches!(
                pod["status"]["phase"].as_str(),
                Some("Succeeded" | "Failed")
            );
            let node = pod["spec"]["nodeName"].as_str().filter(|n| !n.is_empty());
            node.filter(|_| !finished).map(|node| Place {
                node: node.to_owned(),
                amount: Amount::requested(&pod["spec"]),
            })
        });
        let before = self.places.remove(&key);
        if let Some(before) = &before {
            self.nodes.vacate(&before.node, before.amount);
            if let Some(pods) = self.pods_on.get_mut(&before.node) {
                pods.remove(&key);
                if pods.is_empty() {
                    self.pods_on.remove(&before.node);
                }
            }
        }
        match place {
            Some(place) => {
                self.nodes.occupy(&place.node, place.amount);
                let pods = self.pods_on.entry(place.node.clone()).or_default();
                pods.insert(key.clone());
                self.places.insert(key, place);
            }
            None if before.is_some() => self.reschedule_soon(),
            None => {}
        }
    }

    /// Schedules a sync of an object by its controller.
    fn sync(&mut self, kind: Kind, namespace: &str, name: &str) {
        if !self.played.controllers || (kind.is_kubevirt() && !self.played.kubevirt) {
            return;
        }
        let task = Task::named(Step::Sync(kind), namespace, name);
        self.queue.push(Instant::now() + SYNC_DELAY, task);
    }

    /// Schedules a sync of an object's controlling owner.
    fn sync_owner(&mut self, object: &Object) {
        let Some(owner) = controller_of(&object.value) else {
            return;
        };
        if let (Some(kind), Some(name)) = (Kind::of_reference(owner), owner["name"].as_str()) {
            self.sync(kind, object.namespace(), name);
        }
    }

    fn after(&mut self, delay: Duration, step: Step, object: &Object) {
        self.queue
            .push(Instant::now() + delay, Task::of(step, object));
    }

    fn at_once(&mut self, step: Step, namespace: &str, name: &str) {
        self.queue
            .push(Instant::now(), Task::named(step, namespace, name));
    }

    /// The random part of an object's delay. It depends only on the seed and the object's name, so it is the same in
    /// every run.
    fn jitter(&self, object: &Object) -> Duration {
        let most = u64::try_from(self.played.delays.jitter.as_nanos()).unwrap_or(u64::MAX);
        if most == 0 {
            return Duration::ZERO;
        }
        let name = format!("{}/{}", object.namespace(), object.name());
        Duration::from_nanos(hash(&name, mix(self.played.delays.seed)) % most)
    }

    fn random(&mut self) -> u64 {
        self.random = self.random.wrapping_add(1);
        mix(self.random)
    }
}

/// The owner reference with `controller: true`.
fn controller_of(value: &Value) -> Option<&Value> {
    value["metadata"]["ownerReferences"]
        .as_array()?
        .iter()
        .find(|owner| owner["controller"] == true)
}

fn is_bound(pod: &Value) -> bool {
    !text_of(&pod["spec"]["nodeName"]).is_empty()
}

#[cfg(test)]
mod tests;
