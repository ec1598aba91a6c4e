//! `LoadBalancerNodeSyncLatency`: how long load balancers take to update after a node is excluded from them.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::tracked_objects::capture;

use super::{MINUTE, Selector};
use crate::test_config::decode::Fields;
use crate::{
    execute::{Execution, StepError, WaitProgress},
    names::{code, metric},
};

const EXCLUDE_LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

#[derive(Clone, Debug)]
pub enum Task {
    Measure { selector: Selector, timeout_ns: u64 },
    Gather,
}

/// The namespace and the name of a Service.
type ServiceKey = (String, String);

/// The sync latency of each load balancer, if known.
pub(crate) type SyncLatencies = BTreeMap<ServiceKey, Option<u64>>;

impl Task {
    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let measure = Self::Measure {
            selector: Selector::read(fields)?,
            timeout_ns: fields.duration_ns("waitTimeout")?.unwrap_or(30 * MINUTE),
        };
        Ok(match action {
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
        let (kind, node) = (Kind::new("v1", "Node"), select_node().ok()?);
        Some(Operation::merge_patch(kind, "", node, &json!({})))
    }

    pub(super) async fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        if let Self::Measure {
            selector,
            timeout_ns,
        } = self
        {
            return measure(selector, *timeout_ns, execution).await;
        }
        let latencies = execution.state.node_sync.take()?;
        let measured = LatencySamples::from_iter(latencies.values().flatten().copied());
        let labels = execution.distribution_labels("LoadBalancerNodeSyncLatency", identifier);
        let samples = measured.padded_to(latencies.len() as u64);
        tracking::report_latencies(metric::NODESYNC_START_TO_COMPLETE, &labels, &samples);
        Ok(())
    }
}

/// Excludes a node, waits until every load balancer is updated, and includes the node again.
async fn measure(
    selector: &Selector,
    timeout_ns: u64,
    execution: &mut Execution<'_>,
) -> Result<(), StepError> {
    let mut waiting = load_balancers(selector)?;
    execution.state.node_sync.set(SyncLatencies::new());
    if waiting.is_empty() {
        execution.report_no_samples("matched no load balancer; check its selectors");
        return Ok(());
    }
    let updates = UpdateEvents::watch(&selector.namespace)?;
    let node = select_node()?;
    let undo = format!("kubectl label node {node} {EXCLUDE_LABEL}-");
    // Warn in advance, because a run that is killed cannot report anything.
    let message = format!(
        "excluding node {node} from all load balancers; if the run is killed, undo this with `{undo}`"
    );
    findings::warning(code::NODE_EXCLUDED, &message);
    let (total, mut latencies) = (waiting.len() as u64, SyncLatencies::new());
    let start_ns = run::now_ns();
    let result = match set_exclude_label(&node, Some("true")) {
        // A denied patch changed nothing. After any other failure the label may be set, so it is removed below.
        Err(failure) if matches!(&*failure.code, "denied" | "forbidden") => {
            return Err(failure.into());
        }
        Err(failure) => Err(failure.into()),
        Ok(()) => {
            let poll = |_| {
                for (service, seen_ns) in updates.updated_services() {
                    if waiting.remove(&service).is_some() {
                        // The latency is unknown if the time precedes the start, as `UNKNOWN_TIME_NS` does.
                        latencies.insert(service, seen_ns.checked_sub(start_ns));
                    }
                }
                let names: Vec<String> = waiting
                    .keys()
                    .map(|(namespace, name)| format!("{namespace}/{name}"))
                    .collect();
                Ok(WaitProgress::from_pending(
                    &names,
                    total,
                    "load balancers were not updated",
                ))
            };
            execution.wait(timeout_ns, poll).await
        }
    };
    latencies.extend(waiting);
    execution.state.node_sync.set(latencies);
    if let Err(failure) = set_exclude_label(&node, None) {
        let reason = &failure.message;
        let message = format!(
            "node {node} may still be excluded from load balancers ({reason}); run `{undo}`"
        );
        findings::error(code::LEFT_BEHIND, &message);
        return result.and(Err(failure.into()));
    }
    result
}

/// Indices of the fields that are captured from an Event.
const INVOLVED_OBJECT: usize = 0;
const COUNT: usize = 1;

/// Stands for the time of an update that the watch did not see as it happened. It is the start of the run.
const UNKNOWN_TIME_NS: u64 = 0;

/// Watches the events that a cloud controller emits after it has updated a load balancer's nodes.
struct UpdateEvents {
    events: Tracker,
    /// The `count` of each event that existed at the start. A recurring event is not recreated; its count increases.
    /// A tracker returns its records in the order first seen, including deleted objects, so each event keeps its index.
    initial_counts: Vec<Value>,
}

impl UpdateEvents {
    fn watch(namespace: &str) -> Result<Self, Failure> {
        let scope = Scope::namespace(namespace).fields("reason=UpdatedLoadBalancer");
        let events = TrackerOptions::new("updated load balancers", Kind::new("v1", "Event"), scope);
        let events = events.milestone(Milestone::new("seen"));
        let events = Tracker::start(&events.capture("/involvedObject").capture("/count"))?;
        let initial_counts = events
            .all_records()
            .map(|event| capture(&event, COUNT))
            .collect();
        Ok(Self {
            events,
            initial_counts,
        })
    }

    /// Returns each Service that was updated since the start, with the time of the update or [`UNKNOWN_TIME_NS`].
    fn updated_services(&self) -> impl Iterator<Item = (ServiceKey, u64)> {
        self.events
            .all_records()
            .enumerate()
            .filter_map(|(index, event)| {
                let seen_ns = match self.initial_counts.get(index) {
                    // A new event. Its only timestamp is that of the milestone `seen`.
                    None => event
                        .timestamps
                        .first()
                        .filter(|stamp| stamp.exact)
                        .map_or(UNKNOWN_TIME_NS, |stamp| stamp.received_ns),
                    // An old event has recurred. Its timestamp is that of the first occurrence, so use the time of this poll.
                    Some(count) if *count != capture(&event, COUNT) => run::now_ns(),
                    Some(_) => return None,
                };
                let service = capture(&event, INVOLVED_OBJECT);
                let text = |key: &str| service[key].as_str().unwrap_or_default().to_owned();
                Some(((text("namespace"), text("name")), seen_ns))
            })
    }
}

/// Returns the selected Services of type `LoadBalancer`, each without a latency.
fn load_balancers(selector: &Selector) -> Result<SyncLatencies, Failure> {
    let scope = Scope::namespace(&selector.namespace);
    let scope = scope.labels(&selector.labels).fields(&selector.fields);
    let services = TrackerOptions::new("load balancers", Kind::new("v1", "Service"), scope);
    let services = services.milestone(Milestone::new("seen"));
    let services = Tracker::start(&services.capture("/spec/type"))?;
    let load_balancers = services
        .all_records()
        .filter(|service| capture(service, 0) == "LoadBalancer");
    Ok(load_balancers
        .map(|service| ((service.namespace, service.name), None))
        .collect())
}

/// Returns the first ready node that is not excluded from load balancers.
fn select_node() -> Result<String, StepError> {
    let included = Scope::everywhere().labels(format!("!{EXCLUDE_LABEL}"));
    let nodes = TrackerOptions::new("nodes", Kind::new("v1", "Node"), included);
    let nodes = nodes.milestone(Milestone::new("seen"));
    let nodes = Tracker::start(&nodes.capture("/status/conditions/[type=Ready]/status"))?;
    let ready = nodes
        .all_records()
        .filter(|node| capture(node, 0) == "True");
    let first = ready.map(|node| node.name).min();
    first.ok_or_else(|| {
        StepError::Failed(format!(
            "cannot find a ready node without the label {EXCLUDE_LABEL}"
        ))
    })
}

fn set_exclude_label(node: &str, value: Option<&str>) -> Result<(), Failure> {
    let patch = json!({"metadata": {"labels": {EXCLUDE_LABEL: value}}}).to_string();
    cluster::patch(&Kind::new("v1", "Node"), "", node, "strategic", "", &patch).map(drop)
}
