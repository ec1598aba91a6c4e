//! `LoadBalancerNodeSyncLatency`: how long load balancers take to update after a node is excluded from them.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::tracked::{capture, objects};

use super::{MINUTE, Selector, times};
use crate::cl2::decode::Fields;
use crate::execute::{Execution, Left, Trouble};

const EXCLUDED: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

#[derive(Clone, Debug)]
pub enum Task {
    Measure { selector: Selector, timeout_ns: u64 },
    Gather,
}

/// The sync latency of each load balancer, if known, by namespace and name.
pub(crate) type Synced = BTreeMap<(String, String), Option<u64>>;

impl Task {
    pub(super) fn read(verb: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let measure = Self::Measure {
            selector: Selector::read(fields)?,
            timeout_ns: fields.duration_ns("waitTimeout")?.unwrap_or(30 * MINUTE),
        };
        Ok(match verb {
            "measure" => Some(measure),
            "gather" => Some(Self::Gather),
            _ => None,
        })
    }

    /// Returns a patch of the node that the task would select now.
    pub(crate) fn preview(&self) -> Option<Operation> {
        let Self::Measure { .. } = self else {
            return None;
        };
        let (kind, node) = (Kind::new("v1", "Node"), candidate().ok()?);
        Some(Operation::merge_patch(kind, "", node, &json!({})))
    }

    pub(super) async fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), Trouble> {
        if let Self::Measure {
            selector,
            timeout_ns,
        } = self
        {
            return measure(selector, *timeout_ns, execution).await;
        }
        let synced = execution.started.node_sync.take()?;
        let known: Vec<u64> = synced.values().flatten().copied().collect();
        let labels = execution.labels_of("LoadBalancerNodeSyncLatency", identifier);
        let missing = synced.len() - known.len();
        workload::report_times("nodesync_start_to_complete", &labels, &known, missing);
        Ok(())
    }
}

async fn measure(
    selector: &Selector,
    timeout_ns: u64,
    execution: &mut Execution<'_>,
) -> Result<(), Trouble> {
    let mut waiting = load_balancers(selector)?;
    execution.started.node_sync.keep(Synced::new());
    if waiting.is_empty() {
        let message = "LoadBalancerNodeSyncLatency is not measured: no load balancers found";
        findings::warning("no-load-balancers", message);
        return Ok(());
    }
    let updates = Updates::follow(&selector.namespace)?;
    let node = candidate()?;
    let undo = format!("kubectl label node {node} {EXCLUDED}-");
    // Warn in advance, because a run that is killed cannot report anything.
    let message = format!(
        "excluding node {node} from all load balancers; if the run is killed, undo this with `{undo}`"
    );
    findings::warning("node-excluded", &message);
    let (all, mut synced) = (waiting.len() as u64, Synced::new());
    let begin_ns = run::now_ns();
    let measured = match label(&node, Some("true")) {
        Err(failure) if matches!(&*failure.code, "denied" | "forbidden") => {
            return Err(failure.into());
        }
        Err(failure) => Err(failure.into()),
        Ok(()) => {
            let look = |_| {
                for (service, seen_ns) in updates.since_the_start() {
                    if waiting.remove(&service).is_some() {
                        synced.insert(service, seen_ns.checked_sub(begin_ns));
                    }
                }
                let names = waiting
                    .keys()
                    .map(|(space, name)| format!("{space}/{name}"));
                let names: Vec<String> = names.collect();
                Ok(Left::of(&names, all, "load balancers were not updated"))
            };
            execution.wait(timeout_ns, look).await
        }
    };
    synced.extend(waiting);
    execution.started.node_sync.keep(synced);
    if let Err(failure) = label(&node, None) {
        let why = &failure.message;
        let message =
            format!("node {node} may still be excluded from load balancers ({why}); run `{undo}`");
        findings::error("left-behind", &message);
        return measured.and(Err(failure.into()));
    }
    measured
}

/// Watches the events that a cloud controller emits after it has updated a load balancer's nodes.
struct Updates {
    events: Tracker,
    /// The `count` of each event that existed at the start. A recurring event is not recreated; its count increases.
    counts: Vec<Value>,
}

impl Updates {
    fn follow(namespace: &str) -> Result<Self, Failure> {
        let scope = Scope::namespace(namespace).fields("reason=UpdatedLoadBalancer");
        let events = TrackerOptions::new("updated load balancers", Kind::new("v1", "Event"), scope);
        let events = events.milestone(Milestone::new("seen"));
        let events = Tracker::start(&events.capture("/involvedObject").capture("/count"))?;
        let counts = objects(&events).map(|event| capture(&event, 1)).collect();
        Ok(Self { events, counts })
    }

    /// Returns the namespace, name and update time of each Service updated since the start. The time is 0 if unknown.
    fn since_the_start(&self) -> impl Iterator<Item = ((String, String), u64)> {
        objects(&self.events).enumerate().filter_map(|(at, event)| {
            let seen_ns = match self.counts.get(at) {
                None => event.stamps.first().map_or(0, times::exact),
                Some(count) if *count != capture(&event, 1) => run::now_ns(),
                Some(_) => return None,
            };
            let service = capture(&event, 0);
            let text = |key: &str| service[key].as_str().unwrap_or_default().to_owned();
            Some(((text("namespace"), text("name")), seen_ns))
        })
    }
}

fn load_balancers(selector: &Selector) -> Result<Synced, Failure> {
    let scope = Scope::namespace(&selector.namespace);
    let scope = scope.labels(&selector.labels).fields(&selector.fields);
    let services = TrackerOptions::new("load balancers", Kind::new("v1", "Service"), scope);
    let services = services.milestone(Milestone::new("seen"));
    let services = Tracker::start(&services.capture("/spec/type"))?;
    let balanced = objects(&services).filter(|service| capture(service, 0) == "LoadBalancer");
    Ok(balanced
        .map(|service| ((service.namespace, service.name), None))
        .collect())
}

/// Returns the first ready node that is not excluded from load balancers.
fn candidate() -> Result<String, Trouble> {
    let included = Scope::everywhere().labels(format!("!{EXCLUDED}"));
    let nodes = TrackerOptions::new("nodes", Kind::new("v1", "Node"), included);
    let nodes = nodes.milestone(Milestone::new("seen"));
    let nodes = Tracker::start(&nodes.capture("/status/conditions/[type=Ready]/status"))?;
    let ready = objects(&nodes).filter(|node| capture(node, 0) == "True");
    let first = ready.map(|node| node.name).min();
    first.ok_or_else(|| {
        Trouble::Step(format!(
            "cannot find a ready node without the label {EXCLUDED}"
        ))
    })
}

fn label(node: &str, value: Option<&str>) -> Result<(), Failure> {
    let patch = json!({"metadata": {"labels": {EXCLUDED: value}}}).to_string();
    cluster::patch(&Kind::new("v1", "Node"), "", node, "strategic", "", &patch).map(drop)
}
