//! Scheduling constraints: node selectors, node affinity, taints and tolerations.

use serde_json::Value;

use crate::json_accessors::{array_items, str_or_empty};

/// The properties of a node that scheduling constraints are checked against.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct NodeInfo {
    pub(super) name: String,
    pub(super) labels: Value,
    pub(super) taints: Vec<Taint>,
    pub(super) cordoned: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Taint {
    key: String,
    value: String,
    effect: String,
}

impl NodeInfo {
    pub(super) fn from_node(node: &Value) -> Self {
        let text = |value: &Value| str_or_empty(value).to_owned();
        Self {
            name: text(&node["metadata"]["name"]),
            labels: node["metadata"]["labels"].clone(),
            taints: array_items(&node["spec"]["taints"])
                .map(|taint| Taint {
                    key: text(&taint["key"]),
                    value: text(&taint["value"]),
                    effect: text(&taint["effect"]),
                })
                .collect(),
            cordoned: node["spec"]["unschedulable"] == true,
        }
    }

    pub(super) fn has_no_execute_taint(&self) -> bool {
        self.taints.iter().any(|taint| taint.effect == "NoExecute")
    }
}

/// The properties of a pod that decide where it may run.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Constraints {
    selector: Value,
    /// `nodeSelectorTerms` of the required node affinity. At least one of them must match.
    terms: Value,
    tolerations: Value,
}

/// Taints that the pods of all DaemonSets tolerate.
const DAEMON_TAINTS: [(&str, &str); 6] = [
    ("node.kubernetes.io/not-ready", "NoExecute"),
    ("node.kubernetes.io/unreachable", "NoExecute"),
    ("node.kubernetes.io/disk-pressure", "NoSchedule"),
    ("node.kubernetes.io/memory-pressure", "NoSchedule"),
    ("node.kubernetes.io/pid-pressure", "NoSchedule"),
    ("node.kubernetes.io/unschedulable", "NoSchedule"),
];

/// Tolerations that are added to the pods of DaemonSets.
pub(super) fn daemon_tolerations() -> impl Iterator<Item = Value> {
    DAEMON_TAINTS.iter().map(
        |(key, effect)| serde_json::json!({"key": key, "operator": "Exists", "effect": effect}),
    )
}

fn required_terms(spec: &Value) -> &Value {
    &spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
}

/// The single node that a pod's affinity allows, in the form that DaemonSets use; `None` for any other affinity.
pub(super) fn pinned_node(spec: &Value) -> Option<String> {
    let [term] = required_terms(spec).as_array()?.as_slice() else {
        return None;
    };
    let [field] = term["matchFields"].as_array()?.as_slice() else {
        return None;
    };
    let [name] = field["values"].as_array()?.as_slice() else {
        return None;
    };
    (field["key"] == "metadata.name" && field["operator"] == "In")
        .then(|| name.as_str().map(str::to_owned))?
}

impl Constraints {
    pub(super) fn from_pod_spec(spec: &Value) -> Self {
        Self {
            selector: spec["nodeSelector"].clone(),
            terms: required_terms(spec).clone(),
            tolerations: spec["tolerations"].clone(),
        }
    }

    /// A cache key that is equal for equal constraints.
    pub(super) fn signature(&self) -> String {
        format!("{}\n{}\n{}", self.selector, self.terms, self.tolerations)
    }

    /// The reason why the pod cannot run on a node; `None` if it can.
    pub(super) fn unschedulable_reason(&self, node: &NodeInfo) -> Option<&'static str> {
        if node.cordoned && !self.tolerates("node.kubernetes.io/unschedulable", "", "NoSchedule") {
            return Some("node(s) were unschedulable");
        }
        if !self.matches_node(node) {
            return Some("node(s) didn't match Pod's node affinity/selector");
        }
        let untolerated = node.taints.iter().any(|taint| {
            matches!(taint.effect.as_str(), "NoSchedule" | "NoExecute")
                && !self.tolerates(&taint.key, &taint.value, &taint.effect)
        });
        untolerated.then_some("node(s) had untolerated taint(s)")
    }

    /// True if a pod that is already running on the node is not evicted.
    pub(super) fn tolerates_no_execute_taints(&self, node: &NodeInfo) -> bool {
        node.taints
            .iter()
            .filter(|taint| taint.effect == "NoExecute")
            .all(|taint| self.tolerates(&taint.key, &taint.value, &taint.effect))
    }

    fn matches_node(&self, node: &NodeInfo) -> bool {
        let selector_matches = self
            .selector
            .as_object()
            .is_none_or(|selector| selector.iter().all(|(k, v)| node.labels.get(k) == Some(v)));
        let affinity_matches = self.terms.as_array().is_none_or(|terms| {
            terms.iter().any(|term| {
                let labels = |key: &str| node.labels.get(key).and_then(Value::as_str);
                let fields = |key: &str| (key == "metadata.name").then_some(node.name.as_str());
                let (expressions, field_requirements) =
                    (&term["matchExpressions"], &term["matchFields"]);
                // A term without requirements matches nothing.
                let has_requirements = [expressions, field_requirements]
                    .iter()
                    .any(|list| list.as_array().is_some_and(|list| !list.is_empty()));
                has_requirements
                    && all_match(expressions, labels)
                    && all_match(field_requirements, fields)
            })
        });
        selector_matches && affinity_matches
    }

    fn tolerates(&self, key: &str, value: &str, effect: &str) -> bool {
        array_items(&self.tolerations).any(|toleration| {
            let text = |field: &str| str_or_empty(&toleration[field]);
            let exists = text("operator") == "Exists";
            (text("effect").is_empty() || text("effect") == effect)
                && (text("key") == key || (text("key").is_empty() && exists))
                && (exists || text("value") == value)
        })
    }
}

fn all_match<'a>(requirements: &Value, lookup: impl Fn(&str) -> Option<&'a str>) -> bool {
    array_items(requirements).all(|requirement| {
        let value = lookup(str_or_empty(&requirement["key"]));
        let values = &requirement["values"];
        let is_in_values = || {
            let values = array_items(values);
            value.is_some_and(|value| values.into_iter().any(|v| v == value))
        };
        let compare = |op: fn(&i64, &i64) -> bool| {
            let bound: Option<i64> = values[0].as_str().and_then(|v| v.parse().ok());
            let value: Option<i64> = value.and_then(|v| v.parse().ok());
            matches!((value, bound), (Some(value), Some(bound)) if op(&value, &bound))
        };
        match requirement["operator"].as_str() {
            Some("In") => is_in_values(),
            Some("NotIn") => !is_in_values(),
            Some("Exists") => value.is_some(),
            Some("DoesNotExist") => value.is_none(),
            Some("Gt") => compare(i64::gt),
            Some("Lt") => compare(i64::lt),
            _ => false,
        }
    })
}

#[cfg(test)]
mod tests;
