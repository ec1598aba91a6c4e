//! Creates a pool. Existing nodes are retained, and missing nodes are created.

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
    time::Duration,
};

use kperf_load::Stop;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    PoolEvent, PoolOptions, Progress, controller,
    error::PoolError,
    names::{
        CLUSTER_WIDE, NAMESPACE, POOL_LABEL, cluster_wide, is_node_of, is_of, is_unserved, nodes_of,
    },
    node, shared,
    spec::PoolSpec,
};
use crate::{
    api::{ApiFailure, Cluster, Code, Resource, Scope, json},
    session::{
        Session,
        bulk::{self, BulkOptions},
        operation::{Change, Operation},
    },
    track::trouble::trouble,
};

/// The initial interval between node polls.
const POLL: Duration = Duration::from_millis(500);
/// The maximum interval between node polls. Readiness is only visible in full Node objects, and serving them must not
/// dominate the server's load.
const SLOWEST_POLL: Duration = Duration::from_secs(3);
/// If no node becomes ready for this long, the controller pods are inspected for the cause.
const SILENCE: Duration = Duration::from_secs(15);
const LOOKING: &str = "listing nodes";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Added {
    pub created: u32,
    /// The number of nodes that already existed.
    pub found: u32,
    /// True if any object of the pool already existed.
    pub existed: bool,
}

/// Creates a pool and waits until all its nodes are ready. An existing pool with the same spec is completed; a
/// different spec is an error. Created objects remain after a failure. Requires a tokio runtime.
pub async fn add(
    cluster: &Cluster,
    spec: &PoolSpec,
    options: &PoolOptions,
    stop: &Stop,
    progress: Progress<'_>,
) -> Result<Added, PoolError> {
    spec.validate()?;
    let adding = Adding::new(cluster, spec, options, stop, progress);
    adding.run().await
}

pub(super) struct Adding<'a> {
    pub(super) session: Arc<Session>,
    pub(super) spec: &'a PoolSpec,
    options: &'a PoolOptions,
    progress: Progress<'a>,
    deadline: Instant,
    /// The number of ready nodes, and the time at which it last changed or a stall was last reported.
    silence: Mutex<(u32, Instant)>,
    poll: Mutex<Duration>,
}

#[derive(Default)]
struct Seen {
    present: HashSet<String>,
    ready: u32,
    /// The number of terminating nodes, and the name of one of them. Finalizers may block their deletion.
    leaving: u32,
    one_leaving: String,
}

impl<'a> Adding<'a> {
    pub(super) fn new(
        cluster: &Cluster,
        spec: &'a PoolSpec,
        options: &'a PoolOptions,
        stop: &Stop,
        progress: Progress<'a>,
    ) -> Self {
        Self {
            session: Arc::new(Session::upkeep(cluster.clone(), stop.clone())),
            spec,
            options,
            progress,
            deadline: Instant::now() + options.timeout,
            silence: Mutex::new((0, Instant::now())),
            poll: Mutex::new(POLL),
        }
    }

    async fn run(&self) -> Result<Added, PoolError> {
        let existed = self.check().await?;
        self.namespace().await?;
        self.controllers().await?;
        let found = self.look().await?.present.len();
        self.first().await?;
        let mut created = 0;
        let mut is_again = false;
        // A cloud provider may delete unknown nodes before they are ready, and may do so repeatedly. Such nodes are
        // recreated after a delay, until the deadline.
        loop {
            let seen = self.look().await?;
            let missing = self.missing(0..self.spec.nodes, &seen);
            created = created.max(self.spec.nodes.saturating_sub(count(found)));
            if !missing.is_empty() {
                if std::mem::replace(&mut is_again, true) {
                    self.pause(&seen).await?;
                }
                self.create(&missing, &seen).await?;
                continue;
            }
            (self.progress)(&PoolEvent::Waiting {
                ready: seen.ready,
                total: self.spec.nodes,
            });
            if seen.ready >= self.spec.nodes {
                break;
            }
            self.pause(&seen).await?;
        }
        Ok(Added {
            created,
            found: count(found),
            existed,
        })
    }

    /// Fails if unrelated objects use the pool's names, or if the pool exists with a different spec. Returns whether
    /// the pool exists.
    pub(super) async fn check(&self) -> Result<bool, PoolError> {
        let (session, spec) = (&self.session, self.spec);
        let foreign = |what: String| PoolError::Foreign {
            name: spec.name.clone(),
            what,
            advice: "choose another name, or delete the object with the tool that created it",
        };
        let mut existed = false;
        let wide = cluster_wide(&spec.name);
        let here = [("v1", "ConfigMap"), ("apps/v1", "StatefulSet")]
            .map(|(api_version, kind)| (api_version, kind, NAMESPACE, spec.name.as_str()));
        let at_large =
            CLUSTER_WIDE.map(|(api_version, kind)| (api_version, kind, "", wide.as_str()));
        for (api_version, kind, namespace, name) in here.into_iter().chain(at_large) {
            let what = format!("{kind} {}", json::full_name(namespace, name));
            let object = match session.get(api_version, kind, namespace, name).await {
                Err(failure) if failure.code == Code::NotFound || is_unserved(&failure) => continue,
                object => object.map_err(|failure| self.failed(&what, failure))?,
            };
            if !is_of(&spec.name, &object["metadata"]) {
                return Err(foreign(what));
            }
            existed = true;
            if let Some(there) = controller::recorded(&object)
                && let Some(difference) = there.difference(spec)
            {
                return Err(PoolError::Exists {
                    name: spec.name.clone(),
                    difference,
                });
            }
        }
        let names: HashSet<String> = (0..spec.nodes).map(|index| spec.node(index)).collect();
        let mut stranger = None;
        let resource = self.nodes().await?;
        session
            .for_each_metadata(&resource, &Scope::default(), |metadata| {
                let name = metadata["name"].as_str().unwrap_or_default();
                let is_of_pool = metadata["labels"][POOL_LABEL] == spec.name.as_str();
                if is_node_of(&spec.name, metadata) {
                    existed = true;
                } else if is_of_pool || names.contains(name) {
                    stranger.get_or_insert_with(|| name.to_owned());
                }
            })
            .await
            .map_err(|failure| self.failed(LOOKING, failure))?;
        match stranger {
            Some(name) => Err(foreign(format!("node {name}"))),
            None => Ok(existed),
        }
    }

    /// Creates the namespace and the other shared objects. If the last pool was just deleted, first waits for the
    /// namespace to terminate.
    pub(super) async fn namespace(&self) -> Result<(), PoolError> {
        while shared::is_terminating(&self.session)
            .await
            .map_err(PoolError::api(format!("namespace {NAMESPACE}")))?
        {
            if Instant::now() >= self.deadline {
                return Err(PoolError::Left {
                    name: self.spec.name.clone(),
                    left: format!("the namespace {NAMESPACE} of earlier pools"),
                    within: self.options.timeout,
                });
            }
            self.pause(&Seen::default()).await?;
        }
        shared::ensure(&self.session).await
    }

    async fn controllers(&self) -> Result<(), PoolError> {
        (self.progress)(&PoolEvent::Controllers {
            count: self.spec.controllers(),
        });
        let mut objects = vec![controller::record(self.spec)?];
        objects.extend(controller::objects(self.spec));
        for object in objects {
            let what = format!(
                "{} {}",
                object["kind"].as_str().unwrap_or_default(),
                object["metadata"]["name"].as_str().unwrap_or_default()
            );
            match self.session.apply(&object.to_string()).await {
                Ok(_) => {}
                Err(failure) if is_unserved(&failure) && object["kind"] == "FlowSchema" => {}
                Err(failure) => return Err(PoolError::api(what)(failure)),
            }
        }
        Ok(())
    }

    /// Creates one node for each controller, and waits until these nodes are ready or the controllers are running. If
    /// all nodes were created at once, they would stay NotReady for a long time, and a cloud provider may delete such
    /// nodes.
    async fn first(&self) -> Result<(), PoolError> {
        let firsts: Vec<u32> = (0..self.spec.nodes)
            .step_by(usize::try_from(self.spec.nodes_per_controller).unwrap_or(usize::MAX))
            .collect();
        let mut is_again = false;
        loop {
            let seen = self.look().await?;
            if seen.ready >= count(firsts.len()) || self.do_controllers_run().await? {
                return Ok(());
            }
            let missing = self.missing(firsts.iter().copied(), &seen);
            if missing.is_empty() || is_again {
                self.pause(&seen).await?;
            }
            if !missing.is_empty() {
                is_again = true;
                self.create(&missing, &seen).await?;
            }
        }
    }

    fn missing(&self, indices: impl Iterator<Item = u32>, seen: &Seen) -> Vec<u32> {
        let is_missing = |index: &u32| !seen.present.contains(&self.spec.node(*index));
        indices.filter(is_missing).collect()
    }

    async fn do_controllers_run(&self) -> Result<bool, PoolError> {
        let set = self
            .session
            .get("apps/v1", "StatefulSet", NAMESPACE, &self.spec.name)
            .await
            .map_err(PoolError::api(format!("StatefulSet {}", self.spec.name)))?;
        let ready = set["status"]["readyReplicas"].as_u64().unwrap_or_default();
        Ok(ready >= u64::from(self.spec.controllers()))
    }

    /// Creates nodes, and fails if the deadline passes.
    async fn create(&self, indices: &[u32], seen: &Seen) -> Result<(), PoolError> {
        let present = seen.present.len() as u64;
        let operations = indices.iter().map(|index| {
            Operation::of_manifest(Change::Apply, node::node(self.spec, *index).to_string())
        });
        let bulk = BulkOptions {
            name: format!("nodes of {}", self.spec.name),
            rate_per_sec: self.options.rate_per_sec,
            burst: self.options.burst,
            in_flight: 20,
            scheduled: false,
            stop_on_failure: true,
        };
        let progress = |done, _| {
            (self.progress)(&PoolEvent::Creating {
                done: present + done,
                total: u64::from(self.spec.nodes),
            });
        };
        let created = bulk::perform_each(&self.session, &bulk, operations, &progress);
        let Ok(outcome) = tokio::time::timeout_at(self.deadline, created).await else {
            return Err(self.not_ready(seen).await);
        };
        match outcome.map_err(PoolError::api("creating nodes"))?.error {
            Some(failure) => Err(self.failed("creating nodes", failure)),
            None => Ok(()),
        }
    }

    async fn look(&self) -> Result<Seen, PoolError> {
        let scope = Scope::default().labels(nodes_of(&self.spec.name));
        let mut seen = Seen::default();
        let resource = self.nodes().await?;
        self.session
            .for_each(&resource, &scope, |object| {
                let metadata = &object["metadata"];
                let name = metadata["name"].as_str().unwrap_or_default();
                if !metadata["deletionTimestamp"].is_null() {
                    seen.leaving += 1;
                    name.clone_into(&mut seen.one_leaving);
                    return;
                }
                if seen.present.insert(name.to_owned()) {
                    seen.ready += u32::from(json::is_node_ready(object));
                }
            })
            .await
            .map_err(|failure| self.failed(LOOKING, failure))?;
        Ok(seen)
    }

    pub(super) fn failed(&self, what: &str, failure: ApiFailure) -> PoolError {
        PoolError::of(&self.spec.name, what, failure)
    }

    async fn nodes(&self) -> Result<Arc<Resource>, PoolError> {
        self.session
            .resource("v1", "Node")
            .await
            .map_err(|failure| self.failed(LOOKING, failure))
    }

    /// Waits before the next poll, with exponential backoff. Fails if the deadline has passed.
    async fn pause(&self, seen: &Seen) -> Result<(), PoolError> {
        if Instant::now() >= self.deadline {
            return Err(self.not_ready(seen).await);
        }
        if self.is_silent(seen.ready) {
            let why = self.what_controllers_say().await;
            (self.progress)(&PoolEvent::Trouble { why });
        }
        let poll = {
            let mut next = self.poll.lock();
            let poll = *next;
            *next = (poll * 2).min(SLOWEST_POLL);
            poll
        };
        tokio::select! {
            () = self.session.stop().stopped() => Err(PoolError::Interrupted {
                name: self.spec.name.clone(),
            }),
            () = tokio::time::sleep(poll) => Ok(()),
        }
    }

    async fn not_ready(&self, seen: &Seen) -> PoolError {
        let said = self.what_controllers_say().await;
        PoolError::NotReady {
            name: self.spec.name.clone(),
            ready: seen.ready,
            total: self.spec.nodes,
            within: self.options.timeout,
            why: match seen.leaving {
                0 => said,
                leaving => format!(
                    "{} stuck terminating, for example {} (check its finalizers); {said}",
                    kperf_text::count_as(leaving, "node is", "nodes are"),
                    seen.one_leaving
                ),
            },
        }
    }

    /// True if no node has become ready for [`STALL_TIMEOUT`]. Returns true at most once in each such period.
    fn is_silent(&self, ready: u32) -> bool {
        let (known, since) = &mut *self.silence.lock();
        if ready == *known && since.elapsed() < SILENCE {
            return false;
        }
        let is_silent = ready == *known;
        (*known, *since) = (ready, Instant::now());
        is_silent
    }

    /// Describes the controller pods, for messages about nodes that do not become ready.
    async fn what_controllers_say(&self) -> String {
        let scope = Scope::namespace(NAMESPACE).labels(super::names::ours_of(&self.spec.name));
        let pods = match self.session.list("v1", "Pod", &scope).await {
            Ok(pods) => pods,
            Err(failure) => return format!("cannot list the controller pods: {failure}"),
        };
        if pods.is_empty() {
            return format!("no controller pods found in namespace {NAMESPACE}");
        }
        let mut troubles = BTreeSet::new();
        for pod in &pods {
            troubles.extend(why_not(pod));
        }
        if troubles.is_empty() {
            format!("the controllers are running; check their logs in namespace {NAMESPACE}")
        } else {
            let shown: Vec<String> = troubles.into_iter().take(3).collect();
            format!(
                "controller pods in namespace {NAMESPACE}: {}",
                shown.join("; ")
            )
        }
    }
}

/// Returns the reason why a controller pod is not running, or `None` if it is running. A pod that is still being
/// created is reported too, because this is only called when no node has become ready for a while.
fn why_not(pod: &Value) -> Option<String> {
    if let Some(trouble) = trouble(pod) {
        return Some(trouble.to_string());
    }
    let phase = pod["status"]["phase"].as_str().unwrap_or("Unknown");
    let name = pod["metadata"]["name"].as_str().unwrap_or_default();
    (phase != "Running").then(|| format!("{name}: {phase}"))
}

fn count(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
