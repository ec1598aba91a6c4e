//! `WaitForNodes`, and ClusterLoader2's definition of a schedulable node.

use kperf_sdk::Failure;
use kperf_sdk::benchmark::cluster::Kind;
use serde_json::Value;

use super::{MINUTE, Selector};
use crate::execute::{DefaultNamespaces, Execution, StepError, TrackerSet, WaitProgress};
use crate::test_config::decode::Fields;

#[derive(Clone, Debug)]
pub struct WaitParams {
    selector: Selector,
    min_count: u32,
    max_count: u32,
    timeout_ns: u64,
}

impl WaitParams {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let params = Self {
            selector: Selector::read(fields)?,
            min_count: fields.count("minDesiredNodeCount")?.unwrap_or(0),
            max_count: fields.count("maxDesiredNodeCount")?.unwrap_or(u32::MAX),
            timeout_ns: fields.duration_ns("timeout")?.unwrap_or(30 * MINUTE),
        };
        // `refreshInterval` has no effect because the nodes are watched, not polled.
        fields.take("refreshInterval");
        Ok(params)
    }

    pub(super) async fn wait(&self, execution: &mut Execution<'_>) -> Result<(), StepError> {
        let Self {
            min_count,
            max_count,
            ..
        } = *self;
        let cluster_scope = DefaultNamespaces::only(vec![String::new()]);
        let nodes = TrackerSet::start(&self.selector, &cluster_scope, |scope| {
            TrackerSet::options_with_deletion("WaitForNodes", Kind::new("v1", "Node"), scope)
                .capture("/spec")
                .capture("/status/conditions")
        })?;
        let expected = match max_count {
            u32::MAX => format!("at least {min_count}"),
            max_count => format!("{min_count} to {max_count}"),
        };
        execution
            .wait(self.timeout_ns, |_| {
                let mut ready = 0;
                nodes.for_each_present(|node| {
                    let [spec, conditions] = [0, 1].map(|index| {
                        let json = node.captures.get(index).map_or("", String::as_str);
                        serde_json::from_str(json).unwrap_or_default()
                    });
                    ready += u32::from(is_schedulable(&spec, &conditions));
                });
                Ok(
                    (!(min_count..=max_count).contains(&ready)).then(|| WaitProgress {
                        done: ready.into(),
                        total: min_count.into(),
                        reason: format!(
                            "ready and schedulable nodes: found {ready}, expected {expected}"
                        ),
                    }),
                )
            })
            .await
    }
}

/// ClusterLoader2 does not count nodes with one of these taints. Pods may tolerate any other taint.
const UNSCHEDULABLE_TAINTS: [&str; 10] = [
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
pub(crate) fn is_schedulable(spec: &Value, conditions: &Value) -> bool {
    let text = |value: &Value, key: &str| {
        let text = value.get(key).and_then(Value::as_str);
        text.unwrap_or_default().to_owned()
    };
    let list = |value: Option<&Value>| value.and_then(Value::as_array).cloned().unwrap_or_default();
    let blocks_scheduling = |taint: &Value| {
        matches!(&*text(taint, "effect"), "NoSchedule" | "NoExecute")
            && UNSCHEDULABLE_TAINTS.contains(&&*text(taint, "key"))
    };
    let conditions = list(Some(conditions));
    let status = |kind: &str| {
        let found = conditions
            .iter()
            .find(|condition| text(condition, "type") == kind);
        found.map(|condition| text(condition, "status"))
    };
    spec.get("unschedulable") != Some(&Value::Bool(true))
        && !list(spec.get("taints")).iter().any(blocks_scheduling)
        && status("Ready").as_deref() == Some("True")
        && status("NetworkUnavailable").is_none_or(|status| status == "False")
}

#[cfg(test)]
mod tests;
