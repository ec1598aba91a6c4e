//! `WaitForNodes`, and ClusterLoader2's definition of a schedulable node.

use kperf_sdk::Failure;
use kperf_sdk::benchmark::cluster::Kind;
use serde_json::Value;

use super::{MINUTE, Selector};
use crate::cl2::decode::Fields;
use crate::execute::{Execution, Followed, Left, Namespaces, Trouble};

#[derive(Clone, Debug)]
pub struct Wanted {
    selector: Selector,
    least: u32,
    most: u32,
    timeout_ns: u64,
}

impl Wanted {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let wanted = Self {
            selector: Selector::read(fields)?,
            least: fields.count("minDesiredNodeCount")?.unwrap_or(0),
            most: fields.count("maxDesiredNodeCount")?.unwrap_or(u32::MAX),
            timeout_ns: fields.duration_ns("timeout")?.unwrap_or(30 * MINUTE),
        };
        // `refreshInterval` has no effect because the nodes are watched, not polled.
        fields.take("refreshInterval");
        Ok(wanted)
    }

    pub(super) async fn wait(&self, execution: &mut Execution<'_>) -> Result<(), Trouble> {
        let Self { least, most, .. } = *self;
        let everywhere = Namespaces::only(vec![String::new()]);
        let nodes = Followed::start(&self.selector, &everywhere, |scope| {
            Followed::present("WaitForNodes", Kind::new("v1", "Node"), scope)
                .capture("/spec")
                .capture("/status/conditions")
        })?;
        let wanted = match most {
            u32::MAX => format!("at least {least}"),
            most => format!("{least} to {most}"),
        };
        execution
            .wait(self.timeout_ns, |_| {
                let mut ready = 0;
                nodes.for_each_present(|node| {
                    let [spec, conditions] = [0, 1].map(|at| {
                        let json = node.captures.get(at).map_or("", String::as_str);
                        serde_json::from_str(json).unwrap_or_default()
                    });
                    ready += u32::from(takes_pods(&spec, &conditions));
                });
                Ok((!(least..=most).contains(&ready)).then(|| Left {
                    done: ready.into(),
                    all: least.into(),
                    why: format!("ready and schedulable nodes: found {ready}, expected {wanted}"),
                }))
            })
            .await
    }
}

/// ClusterLoader2 does not count nodes with one of these taints. Pods may tolerate any other taint.
const KEEP_PODS_OFF: [&str; 10] = [
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/unschedulable",
    "node.kubernetes.io/memory-pressure",
    "node.kubernetes.io/disk-pressure",
    "node.kubernetes.io/network-unavailable",
    "node.kubernetes.io/pid-pressure",
    "node.kubernetes.io/out-of-service",
    "node.cloudprovider.kubernetes.io/uninitialized",
    "node.cloudprovider.kubernetes.io/shutdown",
];

/// True if ClusterLoader2 counts a node with this `spec` and these `status.conditions` as ready and schedulable.
pub(crate) fn takes_pods(spec: &Value, conditions: &Value) -> bool {
    let text = |value: &Value, key: &str| {
        let text = value.get(key).and_then(Value::as_str);
        text.unwrap_or_default().to_owned()
    };
    let list = |value: Option<&Value>| value.and_then(Value::as_array).cloned().unwrap_or_default();
    let keeps_off = |taint: &Value| {
        matches!(&*text(taint, "effect"), "NoSchedule" | "NoExecute")
            && KEEP_PODS_OFF.contains(&&*text(taint, "key"))
    };
    let conditions = list(Some(conditions));
    let status = |kind: &str| {
        let found = conditions.iter().find(|one| text(one, "type") == kind);
        found.map(|condition| text(condition, "status"))
    };
    spec.get("unschedulable") != Some(&Value::Bool(true))
        && !list(spec.get("taints")).iter().any(keeps_off)
        && status("Ready").as_deref() == Some("True")
        && status("NetworkUnavailable").is_none_or(|status| status == "False")
}

#[cfg(test)]
mod tests;
