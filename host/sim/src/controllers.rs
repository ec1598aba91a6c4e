//! Simulates the controllers, the scheduler and the kubelets: pods are bound to a node, start, and are removed;
//! workloads create their pods; and deleting a namespace or an owner deletes the objects that belong to it.
//!
//! One task receives the store's changes and keeps a [`delay_queue`] of scheduled steps. Each step reads the current object
//! and does nothing if the object has already changed, so it never conflicts with a client. Two indexes are updated
//! incrementally with each change, because recomputing them would scan many objects: the pods of each controller
//! ([`owner_index`]) and the free capacity of nodes ([`node_capacity`]).

mod condition;
mod daemon_set;
mod delay_queue;
mod deployment;
mod event_recorder;
mod garbage_collector;
mod job;
mod kubelet;
pub(crate) mod kubevirt;
mod load_balancer;
mod node_capacity;
mod object_crud;
mod owner_index;
mod replica_set;
mod scheduler;
mod scheduling_constraints;
mod stateful_set;
mod volume_claim;
mod watched_kinds;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use serde_json::Value;
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};

use self::{
    delay_queue::{Queue, Step, Task},
    event_recorder::EventLog,
    node_capacity::{Nodes, ResourceAmounts},
    owner_index::{Member, Members},
    scheduler::Unscheduled,
};
use crate::{
    config::Lifecycle,
    faults::mix,
    json_accessors::str_or_empty,
    name_generation::hash,
    store::{ChangeNotification, EventKind, Object, Store},
};

pub(crate) use self::{
    kubelet::{bind, mark_running},
    watched_kinds::Kind,
};

/// Delay between a change and the controller's reaction, so that one step covers many changes.
const SYNC_DELAY: Duration = Duration::from_millis(5);

#[derive(Clone, Copy, Debug)]
pub(crate) struct ControllerConfig {
    pub(crate) delays: Lifecycle,
    /// True if the controllers of Deployments, Jobs and other workloads run.
    pub(crate) controllers: bool,
    pub(crate) kubevirt: bool,
}

/// Runs until `stop` is signalled.
pub(crate) async fn run(
    store: Arc<Store>,
    config: ControllerConfig,
    mut changes: mpsc::UnboundedReceiver<ChangeNotification>,
    mut stop: watch::Receiver<bool>,
) {
    let mut worker = Worker::new(store, config);
    while !*stop.borrow() {
        while let Ok(change) = changes.try_recv() {
            worker.on_change(&change);
        }
        if let Some(task) = worker.queue.pop(Instant::now()) {
            worker.run_task(&task);
            continue;
        }
        let next_deadline = worker.queue.next_deadline();
        tokio::select! {
            _ = stop.changed() => return,
            () = async {
                match next_deadline {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            } => {}
            change = changes.recv() => {
                let Some(change) = change else { return };
                worker.on_change(&change);
            }
        }
    }
}

/// The node that a pod is bound to, and the resources that the pod uses there.
#[derive(Debug)]
struct Placement {
    node: String,
    requests: ResourceAmounts,
}

/// The state of all controllers. Each child module adds the methods of its controller.
struct Worker {
    store: Arc<Store>,
    config: ControllerConfig,
    queue: Queue,
    /// The pods and VirtualMachineInstances of each controlling owner.
    members: Members,
    nodes: Nodes,
    /// All pods that use resources, by namespace and name. A hash table would pause the controllers whenever it doubles.
    placements: BTreeMap<(String, String), Placement>,
    /// The same pods, by node.
    pods_by_node: HashMap<String, BTreeSet<(String, String)>>,
    unscheduled: Unscheduled,
    /// Namespaces and names of all DaemonSets, which are synced whenever a node changes.
    daemon_sets: BTreeSet<(String, String)>,
    events: EventLog,
    /// State of the random generator for names.
    rng_state: u64,
    /// True once the objects that existed before the first change have been indexed.
    primed: bool,
}

impl Worker {
    fn new(store: Arc<Store>, config: ControllerConfig) -> Self {
        Self {
            store,
            rng_state: mix(config.delays.seed),
            config,
            queue: Queue::default(),
            members: Members::default(),
            nodes: Nodes::default(),
            placements: BTreeMap::new(),
            pods_by_node: HashMap::new(),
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
            for object in resource
                .collection
                .list_current(&revision, None, &|_| true)
                .items
            {
                self.observe(kind, object.namespace(), object.name());
            }
        }
    }

    /// Handles a change: updates the indexes and schedules the necessary steps.
    fn on_change(&mut self, change: &ChangeNotification) {
        self.prime();
        for dependent in &change.dependents {
            self.collect_dependent(dependent, change.object.uid());
        }
        let Some(kind) = Kind::from_resource(&change.resource) else {
            return;
        };
        let object = &change.object;
        let (namespace, name) = (object.namespace(), object.name());
        self.observe(kind, namespace, name);
        let terminating = object.is_terminating();
        match kind {
            Kind::Pod => {
                self.on_pod_change(change, terminating);
                self.enqueue_owner_sync(object);
            }
            Kind::Namespace => {
                if terminating && change.kind != EventKind::Deleted {
                    self.enqueue_after(self.config.delays.terminate, Step::EmptyNamespace, object);
                }
            }
            Kind::Node => {
                if change.kind == EventKind::Added {
                    self.initialize_node(name);
                }
            }
            _ => {
                self.enqueue_sync(kind, namespace, name);
                self.enqueue_owner_sync(object);
            }
        }
    }

    fn on_pod_change(&mut self, change: &ChangeNotification, terminating: bool) {
        if change.kind == EventKind::Deleted {
            return;
        }
        let pod = &change.object;
        let delays = self.config.delays;
        let bound = is_bound(&pod.value);
        match pod.value["status"]["phase"].as_str() {
            _ if terminating => self.enqueue_after(delays.terminate, Step::Terminate, pod),
            _ if !bound => self.enqueue_after(delays.schedule, Step::Schedule, pod),
            Some("Pending") => {
                let delay = delays.start + self.jitter(pod);
                self.enqueue_after(delay, Step::Start, pod);
            }
            Some("Running")
                if controller_ref(&pod.value).is_some_and(|owner| owner["kind"] == "Job") =>
            {
                self.enqueue_after(delays.complete, Step::Complete, pod);
            }
            _ => {}
        }
    }

    fn run_task(&mut self, task: &Task) {
        let (namespace, name) = (task.namespace.as_str(), task.name.as_str());
        match task.step {
            Step::Schedule => self.schedule(namespace, name),
            Step::Start => self.start_pod(task),
            Step::Complete => self.complete_pod(task),
            Step::Terminate => self.terminate_pod(task),
            Step::Reschedule => self.reschedule(),
            Step::Evict => self.evict(name),
            Step::EmptyNamespace => self.empty_namespace(task),
            Step::Boot => self.boot_vmi(task),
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
                Kind::VirtualMachine => self.sync_vm(namespace, name),
                Kind::VirtualMachineInstance => self.sync_vmi(namespace, name),
            },
        }
    }

    /// Updates the indexes from an object's current state, so that late and repeated notifications are harmless.
    fn observe(&mut self, kind: Kind, namespace: &str, name: &str) {
        let object = self.read(kind, namespace, name);
        let value = object.as_ref().map(|object| &object.value);
        match kind {
            Kind::Pod => {
                self.observe_placement(namespace, name, value);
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
        let may_affect_pods = self.nodes.set(name, value);
        if !may_affect_pods {
            return;
        }
        self.enqueue_now(Step::Evict, "", name);
        self.reschedule_soon();
        for (namespace, name) in self.daemon_sets.clone() {
            self.enqueue_sync(Kind::DaemonSet, &namespace, &name);
        }
    }

    fn observe_member(&mut self, kind: Kind, namespace: &str, name: &str, value: Option<&Value>) {
        let member = value.and_then(|value| {
            let owner = controller_ref(value)?["uid"].as_str()?.to_owned();
            Some((owner, Member::from_object(value)))
        });
        self.members.set(kind, namespace, name, member);
    }

    /// Updates the resources that a pod uses on its node. A finished pod uses none.
    fn observe_placement(&mut self, namespace: &str, name: &str, value: Option<&Value>) {
        let key = (namespace.to_owned(), name.to_owned());
        let placement = value.and_then(|pod| {
            let finished = matches!(
                pod["status"]["phase"].as_str(),
                Some("Succeeded" | "Failed")
            );
            let node = pod["spec"]["nodeName"].as_str().filter(|n| !n.is_empty());
            node.filter(|_| !finished).map(|node| Placement {
                node: node.to_owned(),
                requests: ResourceAmounts::requested(&pod["spec"]),
            })
        });
        let previous = self.placements.remove(&key);
        if let Some(previous) = &previous {
            self.nodes.release(&previous.node, previous.requests);
            if let Some(pods) = self.pods_by_node.get_mut(&previous.node) {
                pods.remove(&key);
                if pods.is_empty() {
                    self.pods_by_node.remove(&previous.node);
                }
            }
        }
        match placement {
            Some(placement) => {
                self.nodes.reserve(&placement.node, placement.requests);
                let pods = self.pods_by_node.entry(placement.node.clone()).or_default();
                pods.insert(key.clone());
                self.placements.insert(key, placement);
            }
            // The pod has released its resources, so a waiting pod may fit now.
            None if previous.is_some() => self.reschedule_soon(),
            None => {}
        }
    }

    /// Schedules a sync of an object by its controller.
    fn enqueue_sync(&mut self, kind: Kind, namespace: &str, name: &str) {
        if !self.config.controllers || (kind.is_kubevirt() && !self.config.kubevirt) {
            return;
        }
        let task = Task::for_name(Step::Sync(kind), namespace, name);
        self.queue.push(Instant::now() + SYNC_DELAY, task);
    }

    /// Schedules a sync of an object's controlling owner.
    fn enqueue_owner_sync(&mut self, object: &Object) {
        let Some(owner) = controller_ref(&object.value) else {
            return;
        };
        if let (Some(kind), Some(name)) =
            (Kind::from_owner_reference(owner), owner["name"].as_str())
        {
            self.enqueue_sync(kind, object.namespace(), name);
        }
    }

    fn enqueue_after(&mut self, delay: Duration, step: Step, object: &Object) {
        self.queue
            .push(Instant::now() + delay, Task::for_object(step, object));
    }

    fn enqueue_now(&mut self, step: Step, namespace: &str, name: &str) {
        self.queue
            .push(Instant::now(), Task::for_name(step, namespace, name));
    }

    /// The random part of an object's delay. It depends only on the seed and the object's name, so it is the same in
    /// every run.
    fn jitter(&self, object: &Object) -> Duration {
        let max_ns = u64::try_from(self.config.delays.jitter.as_nanos()).unwrap_or(u64::MAX);
        if max_ns == 0 {
            return Duration::ZERO;
        }
        let name = format!("{}/{}", object.namespace(), object.name());
        Duration::from_nanos(hash(&name, mix(self.config.delays.seed)) % max_ns)
    }

    fn next_random(&mut self) -> u64 {
        self.rng_state = self.rng_state.wrapping_add(1);
        mix(self.rng_state)
    }
}

/// The owner reference with `controller: true`.
fn controller_ref(value: &Value) -> Option<&Value> {
    value["metadata"]["ownerReferences"]
        .as_array()?
        .iter()
        .find(|owner| owner["controller"] == true)
}

fn is_bound(pod: &Value) -> bool {
    !str_or_empty(&pod["spec"]["nodeName"]).is_empty()
}

#[cfg(test)]
mod tests;
