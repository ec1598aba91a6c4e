//! Simulates the API traffic of many kubelets, so that one host generates the load of thousands of nodes.
//!
//! Each kubelet registers its node, starts its watches, and then renews its lease every ten seconds and reports its
//! status every five minutes, as in Kubernetes 1.36 (`pkg/kubelet/kubelet.go`, `pkg/kubelet/kubelet_node_status.go` and
//! `k8s.io/component-helpers/apimachinery/lease`). No pods run on these nodes. The watches on CSIDrivers and
//! RuntimeClasses, which rarely change, are omitted.
//!
//! A kubelet's next request is scheduled when the previous response arrives, because updating a lease requires its
//! current resource version. Watches start in rounds, with one watch per node in each round. A node's watches therefore
//! share a connection if there are as many connections as nodes: the host's n-th client uses connection n modulo the
//! number of connections.

mod request_bodies;
mod request_tag;

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, VecDeque},
    time::Duration,
};

use kperf_sdk::{generator::prelude::*, random::digest};

use request_bodies::ObjectBuilder;
use request_tag::{Action, Step};

/// The nodes to simulate.
#[derive(Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields
)]
#[schemars(extend("x-shares-schedule" = true))]
struct Config {
    /// Number of nodes. Each node needs five clients, plus one for each of its `objects`. If `conns` equals the number
    /// of nodes, each node has its own connection.
    #[schemars(range(min = 1, max = 100_000))]
    nodes: u32,
    /// Time over which all kubelets start, in seconds.
    #[serde(default = "default_start_seconds")]
    #[schemars(range(min = 1, max = 3600))]
    start_seconds: u32,
    /// Number of ConfigMaps and Secrets that the pods of each node use; the node watches each of them. API servers deny
    /// these watches to nodes that have no such pods, so leave this at 0 when using `impersonate`.
    #[serde(default)]
    #[schemars(range(max = 100))]
    objects: u32,
    /// Impersonate each node, so that its requests have the permissions and APF priority of a node. Requires
    /// `--grant impersonate:users` and RBAC permission to impersonate the nodes.
    #[serde(default)]
    impersonate: bool,
}

fn default_start_seconds() -> u32 {
    10
}

const SECOND_NS: u64 = 1_000_000_000;
/// A quarter of the 40-second lease duration.
const LEASE_RENEW_INTERVAL_NS: u64 = 10 * SECOND_NS;
const STATUS_INTERVAL_NS: u64 = 300 * SECOND_NS;
/// A kubelet's maximum backoff after a failure.
const RETRY_BACKOFF_NS: u64 = 7 * SECOND_NS;
/// How far beyond the latest response requests are handed to the host. This must reach past the next lease renewal:
/// plugins have no clock, so time only advances with responses. Retries are sent after the requests that were already
/// handed over.
const LOOKAHEAD_NS: u64 = 11 * SECOND_NS;
/// The maximum watch duration that the host allows. The host closes watches when the load ends.
const WATCH_DURATION: Duration = Duration::from_secs(24 * 3600);
/// The host's limit on the number of templates.
const MAX_TEMPLATES: usize = 10_000;

/// The request templates of one node, or those shared by all nodes.
struct NodeTemplates {
    post: TemplateId,
    put: TemplateId,
    patch: TemplateId,
    watch: TemplateId,
}

struct Node {
    /// Index of the node across all shards.
    number: u32,
    uid: String,
    /// `resourceVersion` of the node's lease.
    lease_version: String,
}

struct Kubelets {
    objects: ObjectBuilder,
    /// With `impersonate` each node has its own templates; otherwise all share the first.
    templates_by_user: Vec<NodeTemplates>,
    nodes: Vec<Node>,
    startup_ns: u64,
    random: Random,
    scheduled: BinaryHeap<Reverse<Step>>,
    /// Send times and requests that the host has not fetched yet.
    send_times_ns: VecDeque<u64>,
    requests: VecDeque<Step>,
    /// Scheduled time of the last request handed to the host.
    last_queued_ns: u64,
    /// Time of the latest known response.
    now_ns: u64,
}

impl NodeTemplates {
    fn new(templates: &mut Templates, user: Option<String>) -> Self {
        let mut add = |template: Template| {
            templates.add(match &user {
                Some(user) => template
                    .header("impersonate-user", user)
                    .header("impersonate-group", "system:nodes"),
                None => template,
            })
        };
        // Captures need JSON responses, whatever content type the load profile requests.
        let write = |series: &str, method: &str, content_type: &str| {
            Template::new(series, method, "")
                .header("accept", "application/json")
                .header("content-type", content_type)
                .capture("/metadata/resourceVersion")
        };
        let post = write("POST /:node-or-lease", "POST", "application/json");
        let renewal = format!("PUT {}/:name", request_bodies::LEASES);
        let patch = "application/strategic-merge-patch+json";
        Self {
            post: add(post
                .capture("/metadata/uid")
                .capture("/metadata/creationTimestamp")),
            put: add(write(&renewal, "PUT", "application/json")),
            patch: add(write("PATCH /:node-status-or-lease", "PATCH", patch)),
            watch: add(Template::watch("WATCH /:of-a-kubelet", "", WATCH_DURATION)),
        }
    }
}

/// Spreads the node registrations, followed by each round of watches, evenly over `startup_ns`.
fn startup_steps(config: &Config, nodes: &[Node], startup_ns: u64) -> BinaryHeap<Reverse<Step>> {
    let watches = (0..request_bodies::BASE_WATCH_COUNT + config.objects).map(Action::Watch);
    let rounds: Vec<Action> = [Action::Register].into_iter().chain(watches).collect();
    let count = u64::from(config.nodes);
    let spacing_ns = startup_ns / (rounds.len() as u64 * count).max(1);
    let mut steps = BinaryHeap::new();
    for (round, action) in (0_u64..).zip(rounds) {
        for (node, state) in (0_u32..).zip(nodes) {
            let scheduled_ns = spacing_ns * (round * count + u64::from(state.number));
            steps.push(Reverse(Step {
                scheduled_ns,
                node,
                action,
            }));
        }
    }
    steps
}

/// Warns about the effects on a cluster that no field of a node can prevent.
fn warn_about_side_effects(nodes: u32) {
    kperf_sdk::warn!(
        "if the cluster allocates pod CIDRs, each simulated node ({nodes} in total) uses one CIDR until the node is deleted; real nodes that \
         join after the range is exhausted get no pod network"
    );
    kperf_sdk::warn!(
        "DaemonSets that tolerate every taint and have no node selector create a pod for each simulated node; these pods never \
         start, and can block a rollout"
    );
}

impl Generator for Kubelets {
    type Config = Config;

    fn default_config() -> Option<Value> {
        Some(json!({"nodes": 100}))
    }

    fn open(
        context: &OpenContext,
        config: Config,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let label = |key| context.label(key).unwrap_or_default();
        // All runners of a group label their objects with the ID of the group.
        let run = context
            .label("owner-run")
            .filter(|_| !label("run-id").is_empty());
        let run = run.unwrap_or(label("run-id"));
        let identity = [label("run-id"), label("phase"), label("entry")].join("\n");
        let objects = ObjectBuilder::new(run, digest(identity.as_bytes()) as u32);
        let nodes: Vec<Node> = (context.shard..config.nodes)
            .step_by(context.shards.max(1) as usize)
            .map(|number| Node {
                number,
                uid: String::new(),
                lease_version: String::new(),
            })
            .collect();
        let users: Vec<Option<String>> = if config.impersonate {
            let names = nodes.iter().map(|node| objects.name(node.number));
            names
                .map(|name| Some(format!("system:node:{name}")))
                .collect()
        } else {
            vec![None]
        };
        let templates_by_user: Vec<NodeTemplates> = users
            .into_iter()
            .map(|user| NodeTemplates::new(templates, user))
            .collect();
        if templates_by_user.len() * 4 > MAX_TEMPLATES {
            let message = format!(
                "a thread can impersonate at most {} nodes, but one thread was assigned {}; use more threads (--shards) or more processes, or disable \
                 `impersonate`",
                MAX_TEMPLATES / 4,
                templates_by_user.len()
            );
            return Err(Failure::invalid_config("impersonate", message));
        }
        if context.label("preflight").is_some() {
            warn_about_side_effects(config.nodes);
        }
        if context.shard == 0 && !run.is_empty() {
            kperf_sdk::warn!(
                "the simulated nodes remain after the load test; delete them with `kperf-host cleanup --run {run}`"
            );
        }
        if context.shard == 0 && context.shards > config.nodes {
            kperf_sdk::warn!(
                "there are more threads ({}) than simulated nodes, so fewer requests are sent than configured; use `--shards {}`",
                context.shards,
                config.nodes
            );
        }
        let startup_ns = u64::from(config.start_seconds) * SECOND_NS;
        Ok(Self {
            objects,
            templates_by_user,
            scheduled: startup_steps(&config, &nodes, startup_ns),
            nodes,
            startup_ns,
            random: context.random(),
            send_times_ns: VecDeque::new(),
            requests: VecDeque::new(),
            last_queued_ns: 0,
            now_ns: 0,
        })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        if self.nodes.is_empty() {
            batch.finish();
        }
        while batch.has_room() && (!self.requests.is_empty() || self.queue_next()) {
            let Some(step) = self.requests.pop_front() else {
                break;
            };
            let templates = self.templates_by_user.get(step.node as usize);
            let templates = templates.or(self.templates_by_user.first());
            let (Some(templates), Some(node)) = (templates, self.nodes.get(step.node as usize))
            else {
                break;
            };
            let (objects, name) = (&self.objects, self.objects.name(node.number));
            let lease = || objects.lease(&name, node, step.scheduled_ns);
            let (template, path, body) = match step.action {
                Action::Register => (
                    templates.post,
                    request_bodies::NODES.to_owned(),
                    objects.node(&name),
                ),
                Action::CreateLease => (templates.post, request_bodies::LEASES.to_owned(), lease()),
                Action::RenewLease => (
                    templates.put,
                    format!("{}/{name}", request_bodies::LEASES),
                    lease(),
                ),
                Action::PatchLease => (
                    templates.patch,
                    format!("{}/{name}", request_bodies::LEASES),
                    objects.renewal(step.scheduled_ns),
                ),
                Action::Status => (
                    templates.patch,
                    format!("{}/{name}/status", request_bodies::NODES),
                    objects.status(step.scheduled_ns),
                ),
                Action::Watch(number) => (
                    templates.watch,
                    request_bodies::watch_path(&name, number),
                    String::new(),
                ),
            };
            let request = batch.request(template).path(&path).tag(step.tag());
            if !body.is_empty() {
                request.body(&body);
            }
        }
        Ok(())
    }
}

impl ReactiveGenerator for Kubelets {
    fn observe(&mut self, outcomes: &Outcomes) -> Result<(), Failure> {
        for outcome in outcomes.iter() {
            let Step {
                scheduled_ns,
                node,
                action,
            } = Step::from_tag(outcome.tag);
            let service_ns = u64::try_from(outcome.service.as_nanos()).unwrap_or(u64::MAX);
            let end_ns = scheduled_ns.saturating_add(service_ns);
            self.now_ns = self.now_ns.max(end_ns);
            let Some(state) = self.nodes.get_mut(node as usize) else {
                continue;
            };
            let captured = |index| outcome.value(index).as_str().unwrap_or_default().to_owned();
            let is_success = outcome.is_success();
            let (next, delay_ns) = match action {
                // After a timeout, the node may already exist.
                Action::Register if is_success || outcome.status == Some(409) => {
                    state.uid = captured(1);
                    self.objects.sync_clock(&captured(2), end_ns);
                    let jitter_ns = self.random.below(STATUS_INTERVAL_NS);
                    self.schedule_step(
                        end_ns + STATUS_INTERVAL_NS / 2 + jitter_ns,
                        node,
                        Action::Status,
                    );
                    // Kubelets that start at different times renew their leases at different times.
                    let stagger_ns =
                        LEASE_RENEW_INTERVAL_NS / self.nodes.len() as u64 * u64::from(node);
                    let first_ns = (self.startup_ns + stagger_ns).saturating_sub(end_ns);
                    (Action::CreateLease, first_ns)
                }
                Action::Register => (Action::Register, RETRY_BACKOFF_NS),
                Action::CreateLease | Action::RenewLease | Action::PatchLease if is_success => {
                    state.lease_version = captured(0);
                    (
                        Action::RenewLease,
                        LEASE_RENEW_INTERVAL_NS + self.random.below(LEASE_RENEW_INTERVAL_NS / 25),
                    )
                }
                Action::PatchLease if outcome.status == Some(404) => {
                    state.lease_version.clear();
                    (Action::CreateLease, 0)
                }
                Action::PatchLease => (Action::PatchLease, RETRY_BACKOFF_NS),
                // Only an existing lease can be patched.
                Action::CreateLease if outcome.status != Some(409) => (action, RETRY_BACKOFF_NS),
                Action::CreateLease | Action::RenewLease => (Action::PatchLease, 0),
                Action::Status if is_success => (Action::Status, STATUS_INTERVAL_NS),
                Action::Status => (Action::Status, LEASE_RENEW_INTERVAL_NS),
                // A watch's service time only covers establishing the watch.
                Action::Watch(_) => (action, self.now_ns - end_ns + SECOND_NS),
            };
            self.schedule_step(end_ns + delay_ns, node, next);
        }
        Ok(())
    }
}

impl ReplayGenerator for Kubelets {
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, Failure> {
        while self.send_times_ns.len() < limit as usize && self.queue_next() {}
        let count = self.send_times_ns.len().min(limit as usize);
        Ok(self.send_times_ns.drain(..count).collect())
    }
}

impl Kubelets {
    fn schedule_step(&mut self, scheduled_ns: u64, node: u32, action: Action) {
        self.scheduled.push(Reverse(Step {
            scheduled_ns,
            node,
            action,
        }));
    }

    /// Queues the next scheduled request for the host. Returns false if none is scheduled within [`LOOKAHEAD_NS`] of
    /// the latest response.
    fn queue_next(&mut self) -> bool {
        let horizon_ns = self.startup_ns.max(self.now_ns + LOOKAHEAD_NS);
        let next = self.scheduled.peek();
        if next.is_none_or(|Reverse(step)| step.scheduled_ns > horizon_ns) {
            return false;
        }
        let Some(Reverse(mut step)) = self.scheduled.pop() else {
            return false;
        };
        step.scheduled_ns = step.scheduled_ns.max(self.last_queued_ns);
        self.last_queued_ns = step.scheduled_ns;
        self.send_times_ns.push_back(step.scheduled_ns);
        self.requests.push_back(step);
        true
    }
}

kperf_sdk::export_generator!(Kubelets: ReactiveGenerator + ReplayGenerator);

#[cfg(test)]
mod tests;
