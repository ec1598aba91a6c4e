//! Simulates the API traffic of many kubelets, so that one host generates the load of thousands of nodes.
//!
//! Each kubelet registers its node, lists and then watches its node, its pods and the services, renews its lease every
//! ten seconds and reports its status every five minutes, as in Kubernetes 1.34 (`pkg/kubelet/kubelet.go`,
//! `pkg/kubelet/kubelet_node_status.go` and `k8s.io/component-helpers/apimachinery/lease`). No pods run on these nodes.
//! `tests/sim/workload/load/kubelet_trace.rs` compares the requests with those of a real kubelet, and lists the omitted requests.
//!
//! A kubelet's next request is scheduled when the previous response arrives, because lease updates and watches require
//! the resource version of that response.
//!
//! As in client-go, a reflector lists and then watches one collection. A [`Step`] is one request of one node. It travels with
//! the request as its tag, which the host returns with the response.

mod protobuf;
mod reflectors;
mod request_bodies;
mod request_queue;
mod request_tag;

use std::time::Duration;

use kperf_sdk::{generator::prelude::*, random::digest};

use reflectors::Reflector;
use request_bodies::{LEASES, NODES, ObjectBuilder};
use request_queue::RequestQueue;
use request_tag::{Action, Step};

/// The nodes to simulate.
#[derive(Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields
)]
#[schemars(extend("x-predictable" = true, "x-shares-schedule" = true, "x-grants" = [
    "create,list,watch:nodes",
    "patch:nodes/status",
    "create,update,patch:leases.coordination.k8s.io@kube-node-lease",
    "list,watch:pods",
    "list,watch:services",
    "list,watch:configmaps@default?{objects}",
    "list,watch:secrets@default?{objects}",
]))]
struct Config {
    /// Number of nodes. Each node needs five clients, plus one for each of its `objects`. If `conns` equals the number
    /// of nodes, the server has one connection for each node.
    #[schemars(range(min = 1, max = 100_000))]
    nodes: u32,
    /// Time over which all kubelets start, in seconds.
    #[serde(default = "default_start_seconds")]
    #[schemars(range(min = 1, max = 3600))]
    start_seconds: u32,
    /// Number of ConfigMaps and Secrets that the pods of each node use; the node lists and watches each of them. API
    /// servers deny these requests to nodes that have no such pods, so leave this at 0 when using `impersonate`.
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
/// The delay before a request that a kubelet sends as soon as it has a response. It covers the rounding of the time in
/// a tag, and the time until the host delivers the response.
const FOLLOW_UP_DELAY_NS: u64 = SECOND_NS / 20;
/// The timeout of the kubelet's client for leases and the node status.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(10);
/// `setContentTypeForClient` in `cmd/kubelet/app/server.go`.
const ACCEPT: &str = "application/vnd.kubernetes.protobuf,application/json";
/// The maximum watch duration that the host allows. The server closes a watch at its `timeoutSeconds`, and the host
/// when the load ends.
const WATCH_DURATION: Duration = Duration::from_secs(24 * 3600);
/// The host's limit on the number of templates.
const MAX_TEMPLATES: usize = 12_500;
const TEMPLATES_PER_USER: usize = 5;

// The indices of the captures in a response, in the order in which `NodeTemplates::new` declares them.
const CAPTURED_VERSION: usize = 0;
const CAPTURED_UID: usize = 1;
const CAPTURED_CREATION_TIME: usize = 2;

/// The request templates of one node, or those shared by all nodes.
struct NodeTemplates {
    post: TemplateId,
    put: TemplateId,
    patch: TemplateId,
    list: TemplateId,
    watch: TemplateId,
}

struct Node {
    /// Index of the node across all shards.
    number: u32,
    uid: String,
    /// `resourceVersion` of the node's lease.
    lease_version: String,
    /// The last resource version that each reflector has seen, or 0.
    reflector_versions: Vec<u64>,
    has_reported_status: bool,
}

struct Kubelets {
    objects: ObjectBuilder,
    /// With `impersonate` each node has its own templates; otherwise all share the first.
    templates_by_user: Vec<NodeTemplates>,
    nodes: Vec<Node>,
    startup_ns: u64,
    random: Random,
    queue: RequestQueue,
}

impl NodeTemplates {
    fn new(templates: &mut Templates, user: Option<String>) -> Self {
        let mut add = |template: Template| {
            let template = template.header("accept", ACCEPT);
            templates.add(match &user {
                Some(user) => template
                    .header("impersonate-user", user)
                    .header("impersonate-group", "system:nodes"),
                None => template,
            })
        };
        let version = "/metadata/resourceVersion";
        let write = |series: &str, method: &str, content_type: &str| {
            Template::new(series, method, "")
                .hint("own-objects", "true")
                .header("content-type", content_type)
                .capture(version)
        };
        let post = write("POST /:node-or-lease", "POST", protobuf::MEDIA_TYPE);
        let renewal = format!("PUT {LEASES}/:name");
        let patch = "application/strategic-merge-patch+json";
        Self {
            post: add(post
                .capture("/metadata/uid")
                .capture("/metadata/creationTimestamp")),
            put: add(write(&renewal, "PUT", protobuf::MEDIA_TYPE)),
            patch: add(write("PATCH /:node-status-or-lease", "PATCH", patch)),
            list: add(Template::get("LIST /:of-a-kubelet", "").capture(version)),
            watch: add(Template::watch("WATCH /:of-a-kubelet", "", WATCH_DURATION).capture(version)),
        }
    }
}

/// Spreads the starts of the kubelets evenly over `startup_ns`.
fn schedule_starts(config: &Config, nodes: &[Node], startup_ns: u64) -> RequestQueue {
    let spacing_ns = startup_ns / u64::from(config.nodes).max(1);
    // The registration, the first status report, and a list and a watch for each reflector.
    let requests_per_node = 2 + 2 * u64::from(Reflector::BASE_COUNT + config.objects);
    let mut queue = RequestQueue::new(startup_ns, requests_per_node * nodes.len() as u64);
    for (node, state) in (0_u32..).zip(nodes) {
        for action in [
            Action::List(Reflector::SERVICES),
            Action::List(Reflector::NODE),
            Action::Register,
        ] {
            queue.push(spacing_ns * u64::from(state.number), node, action);
        }
    }
    queue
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
    kperf_sdk::warn!(
        "simulated nodes that you keep become NotReady after the load, and Cluster Autoscaler stops scaling while more than 45% of \
         all nodes are unready"
    );
    kperf_sdk::warn!(
        "a DNS autoscaler (cluster-proportional-autoscaler) with `includeUnschedulableNodes` adds replicas for the simulated nodes"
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
                reflector_versions: vec![0; (Reflector::BASE_COUNT + config.objects) as usize],
                has_reported_status: false,
            })
            .collect();
        // The host samples the nodes of all shards in one instance. No request is sent, so one user suffices.
        let is_sample = context
            .label("preflight")
            .or(context.label("sample"))
            .is_some();
        let user_count = if is_sample { 1 } else { nodes.len() };
        // A shard without nodes must also declare templates.
        let users: Vec<Option<String>> = if config.impersonate && !nodes.is_empty() {
            let names = nodes
                .iter()
                .take(user_count)
                .map(|node| objects.name(node.number));
            names
                .map(|name| Some(format!("system:node:{name}")))
                .collect()
        } else {
            vec![None]
        };
        if users.len() * TEMPLATES_PER_USER > MAX_TEMPLATES {
            let message = format!(
                "a thread can impersonate at most {} nodes, but one thread was assigned {}; use more threads (--shards, with at least as many --conns) or more processes, or disable \
                 `impersonate`",
                MAX_TEMPLATES / TEMPLATES_PER_USER,
                users.len()
            );
            return Err(Failure::invalid_config("impersonate", message));
        }
        let templates_by_user: Vec<NodeTemplates> = users
            .into_iter()
            .map(|user| NodeTemplates::new(templates, user))
            .collect();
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
            queue: schedule_starts(&config, &nodes, startup_ns),
            nodes,
            startup_ns,
            random: context.random(),
        })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        if self.nodes.is_empty() {
            batch.finish();
        }
        while batch.has_room()
            && let Some(step) = self.queue.pop_request()
        {
            self.add_request(step, batch);
        }
        Ok(())
    }
}

impl ReactiveGenerator for Kubelets {
    fn observe(&mut self, outcomes: &Outcomes) -> Result<(), Failure> {
        for outcome in outcomes.iter() {
            let step = Step::from_tag(outcome.tag);
            let service_ns = u64::try_from(outcome.service.as_nanos()).unwrap_or(u64::MAX);
            let end_ns = step.scheduled_ns.saturating_add(service_ns);
            self.queue.on_response(step, end_ns);
            if let Some((action, delay_ns)) = self.on_outcome(step, &outcome, end_ns) {
                self.queue.push(end_ns + delay_ns, step.node, action);
            }
        }
        Ok(())
    }
}

impl ReplayGenerator for Kubelets {
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, Failure> {
        Ok(self.queue.pop_send_times(limit as usize))
    }
}

impl Kubelets {
    fn add_request(&mut self, step: Step, batch: &mut Batch) {
        let templates = self.templates_by_user.get(step.node as usize);
        let templates = templates.or(self.templates_by_user.first());
        let (Some(templates), Some(node)) = (templates, self.nodes.get(step.node as usize)) else {
            return;
        };
        let (objects, name) = (&self.objects, self.objects.name(node.number));
        let lease = || objects.lease(&name, node, step.scheduled_ns);
        let version = |Reflector(index)| {
            node.reflector_versions
                .get(index as usize)
                .copied()
                .unwrap_or(0)
        };
        let (template, path, body) = match step.action {
            Action::Register => (templates.post, NODES.to_owned(), objects.node(&name)),
            Action::CreateLease => (templates.post, LEASES.to_owned(), lease()),
            Action::RenewLease => (templates.put, format!("{LEASES}/{name}"), lease()),
            Action::PatchLease => (
                templates.patch,
                format!("{LEASES}/{name}"),
                objects.renewal(step.scheduled_ns),
            ),
            Action::Status => (
                templates.patch,
                format!("{NODES}/{name}/status"),
                objects.status(step.scheduled_ns),
            ),
            Action::List(reflector) => (
                templates.list,
                reflector.list_path(&name, version(reflector)),
                Vec::new(),
            ),
            Action::Watch(reflector) => (
                templates.watch,
                reflector.watch_path(&name, version(reflector), &mut self.random),
                Vec::new(),
            ),
        };
        let mut request = batch.request(template).tag(step.tag()).path(&path);
        if !matches!(
            step.action,
            Action::Register | Action::List(_) | Action::Watch(_)
        ) {
            request = request
                .path(("?timeout=", HEARTBEAT_TIMEOUT.as_secs(), "s"))
                .deadline(HEARTBEAT_TIMEOUT);
        }
        if !body.is_empty() {
            request.body(&body);
        }
    }

    /// Updates the node's state. Returns the action that follows `step`, and its delay after `end_ns`.
    fn on_outcome(
        &mut self,
        step: Step,
        outcome: &Outcome<'_>,
        end_ns: u64,
    ) -> Option<(Action, u64)> {
        let Step { node, action, .. } = step;
        let node_count = self.nodes.len() as u64;
        let state = self.nodes.get_mut(node as usize)?;
        let captured = |index| outcome.value(index).as_str().unwrap_or_default().to_owned();
        let is_success = outcome.is_success();
        Some(match action {
            // After a timeout, the node may already exist.
            Action::Register if is_success || outcome.status == Some(409) => {
                state.uid = captured(CAPTURED_UID);
                self.objects
                    .sync_clock(&captured(CAPTURED_CREATION_TIME), end_ns);
                // A kubelet lists its pods about a second after its start, and then the objects that the pods use.
                let reflectors = Reflector::PODS.0..state.reflector_versions.len() as u32;
                let lists = reflectors.map(|index| Action::List(Reflector(index)));
                for action in lists.chain([Action::Status]) {
                    self.queue.push(end_ns + FOLLOW_UP_DELAY_NS, node, action);
                }
                // Kubelets that start at different times renew their leases at different times.
                let stagger_ns = LEASE_RENEW_INTERVAL_NS / node_count * u64::from(node);
                let first_ns = (self.startup_ns + stagger_ns).saturating_sub(end_ns);
                (Action::CreateLease, first_ns.max(FOLLOW_UP_DELAY_NS))
            }
            Action::Register => (Action::Register, RETRY_BACKOFF_NS),
            Action::CreateLease | Action::RenewLease | Action::PatchLease if is_success => {
                state.lease_version = captured(CAPTURED_VERSION);
                // A jitter of up to 4%.
                let jitter_ns = self.random.below(LEASE_RENEW_INTERVAL_NS / 25);
                (Action::RenewLease, LEASE_RENEW_INTERVAL_NS + jitter_ns)
            }
            Action::PatchLease if outcome.status == Some(404) => {
                state.lease_version.clear();
                (Action::CreateLease, 0)
            }
            Action::PatchLease => (Action::PatchLease, RETRY_BACKOFF_NS),
            // Only an existing lease can be patched.
            Action::CreateLease if outcome.status != Some(409) => (action, RETRY_BACKOFF_NS),
            Action::CreateLease | Action::RenewLease => (Action::PatchLease, 0),
            Action::Status if !is_success => (action, LEASE_RENEW_INTERVAL_NS),
            Action::Status if state.has_reported_status => (action, STATUS_INTERVAL_NS),
            Action::Status => {
                state.has_reported_status = true;
                // The second report follows after 0.5 to 1.5 intervals, which spreads the reports of the nodes.
                (
                    action,
                    STATUS_INTERVAL_NS / 2 + self.random.below(STATUS_INTERVAL_NS),
                )
            }
            Action::List(reflector) => {
                // A failed list has no version, so the retry accepts any version that the server has.
                *state.reflector_versions.get_mut(reflector.0 as usize)? =
                    captured(CAPTURED_VERSION).parse().unwrap_or(0);
                if is_success {
                    (Action::Watch(reflector), FOLLOW_UP_DELAY_NS)
                } else {
                    (action, RETRY_BACKOFF_NS)
                }
            }
            Action::Watch(reflector) => {
                if let Ok(version) = captured(CAPTURED_VERSION).parse() {
                    *state.reflector_versions.get_mut(reflector.0 as usize)? = version;
                }
                // An error event, such as 410 for an expired version, is also of the class `http`.
                let must_relist = outcome.failure == Some("http") && outcome.status != Some(429);
                let next = if must_relist {
                    Action::List(reflector)
                } else {
                    action
                };
                // A watch's service time only covers establishing the watch, so `end_ns` may be long past. Continue one
                // second after the latest known response instead.
                (next, self.queue.now_ns() - end_ns + SECOND_NS)
            }
        })
    }
}

kperf_sdk::export_generator!(Kubelets: ReactiveGenerator + ReplayGenerator);

#[cfg(test)]
mod tests;
