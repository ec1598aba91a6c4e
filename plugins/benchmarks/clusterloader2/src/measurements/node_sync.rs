//! `LoadBalancerNodeSyncLatency`: how long load balancers take to follow when a node is taken out of them.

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

/// The time of each load balancer that has one, by namespace and name.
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
        times::report("nodesync_start_to_complete", &labels, &known, missing);
        Ok(())
    }
}

async fn measure(
    selector: &Selector,
    timeout_ns: u64,
    execution: &mut Execution<'_>,
) -> Result<(), Trouble> {
    let mut waiting = load_balancers(selector)?;
    let scope = Scope::namespace(&selector.namespace).fields("reason=UpdatedLoadBalancer");
    let events = TrackerOptions::new("updated load balancers", Kind::new("v1", "Event"), scope);
    let events = events.milestone(Milestone::new("seen"));
    let events = Tracker::start(&events.capture("/involvedObject"))?;
    let before = usize::try_from(events.counts().seen).unwrap_or(usize::MAX);
    let node = candidate()?;
    let (all, mut synced) = (waiting.len() as u64, Synced::new());
    let begin_ns = run::now_ns();
    let measured = async {
        label(&node, Some("true"))?;
        let look = |_| {
            for event in objects(&events).skip(before) {
                let of = capture(&event, 0);
                let text = |key: &str| of[key].as_str().unwrap_or_default().to_owned();
                if let Some((key, _)) = waiting.remove_entry(&(text("namespace"), text("name"))) {
                    let seen_ns = event.stamps.first().map_or(0, times::exact);
                    synced.insert(key, seen_ns.checked_sub(begin_ns));
                }
            }
            let names = waiting
                .keys()
                .map(|(space, name)| format!("{space}/{name}"));
            let names: Vec<String> = names.collect();
            Ok(Left::of(&names, all, "load balancers were not updated"))
        };
        execution.wait(timeout_ns, look).await
    };
    let measured = measured.await;
    synced.extend(waiting);
    execution.started.node_sync.keep(synced);
    if let Err(failure) = label(&node, None) {
        let message = format!(
            "node {node} may still be left out of load balancers ({}): kubectl label node {node} {EXCLUDED}-",
            failure.message
        );
        run::report_finding("error", "left-behind", &message);
        return measured.and(Err(failure.into()));
    }
    measured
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

/// The first ready node that is in the load balancers.
fn candidate() -> Result<String, Trouble> {
    let included = Scope::everywhere().labels(format!("!{EXCLUDED}"));
    let nodes = TrackerOptions::new("nodes", Kind::new("v1", "Node"), included);
    let nodes = nodes.milestone(Milestone::new("seen"));
    let nodes = Tracker::start(&nodes.capture("/status/conditions/[type=Ready]/status"))?;
    let ready = objects(&nodes).filter(|node| capture(node, 0) == "True");
    let first = ready.map(|node| node.name).min();
    first.ok_or_else(|| Trouble::Step(format!("no ready node is without the label {EXCLUDED}")))
}

fn label(node: &str, value: Option<&str>) -> Result<(), Failure> {
    let patch = json!({"metadata": {"labels": {EXCLUDED: value}}}).to_string();
    cluster::patch(&Kind::new("v1", "Node"), "", node, "strategic", "", &patch).map(drop)
}
