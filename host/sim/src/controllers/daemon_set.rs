//! Controller for DaemonSets: one pod on each eligible node.

use std::collections::{HashMap, HashSet};

use serde_json::{Value, json};

use super::{
    Kind, Worker,
    object_crud::{BURST, ChildName, add_labels, from_template, template_hash, u64_or},
    scheduling_constraints::{self, Constraints},
};
use crate::{
    json_accessors::{array_field_mut, assign, object_field_mut},
    store::Object,
};

/// The difference between a DaemonSet's current and desired pods.
#[derive(Debug, Default)]
struct Plan {
    /// Number of nodes that should have a pod.
    desired: u64,
    /// Nodes that should have a pod, but have none.
    missing: Vec<String>,
    /// Names and uids of the pods to delete: duplicates, finished pods, and pods on ineligible nodes.
    to_delete: Vec<(String, String)>,
    /// Number of pods on ineligible nodes.
    misscheduled: u64,
    /// Names and uids of the pods that were created from an older template.
    outdated: Vec<(String, String)>,
    /// Number of pods that were created from the current template.
    updated: u64,
}

impl Worker {
    pub(super) fn sync_daemon_set(&mut self, namespace: &str, name: &str) {
        let Some(set) = self.read_active(Kind::DaemonSet, namespace, name) else {
            return;
        };
        let template = daemon_template(&set.value["spec"]["template"]);
        let revision = template_hash(&set.value["spec"]["template"]);
        let constraints = Constraints::from_pod_spec(&template["spec"]);
        let plan = self.plan(&set, &constraints, &revision);
        self.delete_all(Kind::Pod, namespace, plan.to_delete);
        let mut created = 0;
        for node in &plan.missing {
            if created == BURST {
                self.requeue(Kind::DaemonSet, &set);
                break;
            }
            if !self.create_daemon_pod(&set, &template, &revision, node) {
                break;
            }
            created += 1;
        }
        let counts = self.members.counts(set.uid());
        if set.value["spec"]["updateStrategy"]["type"] != "OnDelete" {
            // A rolling update deletes outdated pods, as far as `maxUnavailable` allows. A later sync replaces them.
            let max_unavailable =
                &set.value["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"];
            let unavailable = plan.desired.saturating_sub(counts.ready);
            let budget = u64_or(max_unavailable, 1)
                .max(1)
                .saturating_sub(unavailable);
            let mut outdated = plan.outdated;
            outdated.truncate(usize::try_from(budget).unwrap_or(usize::MAX));
            self.delete_all(Kind::Pod, namespace, outdated);
        }
        // The rolling update may have changed the counts.
        let counts = self.members.counts(set.uid());
        self.write_status(Kind::DaemonSet, &set, |value| {
            let status = json!({
                "observedGeneration": value["metadata"]["generation"],
                "desiredNumberScheduled": plan.desired,
                "currentNumberScheduled": counts.active.min(plan.desired),
                "updatedNumberScheduled": plan.updated + created,
                "numberMisscheduled": plan.misscheduled,
                "numberReady": counts.ready,
                "numberAvailable": counts.ready,
                "numberUnavailable": plan.desired.saturating_sub(counts.ready),
            });
            assign(&mut value["status"], status);
        });
    }

    fn plan(&self, set: &Object, constraints: &Constraints, revision: &str) -> Plan {
        let mut plan = Plan::default();
        let eligible_nodes: HashSet<&str> = self
            .nodes
            .iter()
            .filter(|node| constraints.unschedulable_reason(node).is_none())
            .map(|node| node.name.as_str())
            .collect();
        let mut pod_by_node: HashMap<&str, &str> = HashMap::new();
        let group = self.members.group(set.uid());
        for (name, member) in group.into_iter().flat_map(|group| &group.members) {
            let node = member.node.as_deref().unwrap_or_default();
            let name_and_uid = || (name.clone(), member.uid.clone());
            let is_eligible = eligible_nodes.contains(node);
            if !is_eligible {
                plan.misscheduled += 1;
            }
            // A terminating pod still counts as the pod of its node.
            let is_duplicate = is_eligible && pod_by_node.insert(node, name).is_some();
            if member.terminating {
                continue;
            }
            if !is_eligible || is_duplicate || !member.is_active() {
                plan.to_delete.push(name_and_uid());
            } else if member.revision == revision {
                plan.updated += 1;
            } else {
                plan.outdated.push(name_and_uid());
            }
        }
        plan.missing = eligible_nodes
            .iter()
            .filter(|node| !pod_by_node.contains_key(**node))
            .map(|node| (*node).to_owned())
            .collect();
        plan.missing.sort_unstable();
        plan.desired = eligible_nodes.len() as u64;
        plan
    }

    fn create_daemon_pod(
        &mut self,
        set: &Object,
        template: &Value,
        revision: &str,
        node: &str,
    ) -> bool {
        let mut value = template.clone();
        let labels = [
            ("controller-revision-hash", revision),
            ("pod-template-generation", "1"),
        ];
        add_labels(&mut value, &labels);
        let field = json!({"key": "metadata.name", "operator": "In", "values": [node]});
        value["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
            json!({"nodeSelectorTerms": [{"matchFields": [field]}]});
        let prefix = format!("{}-", set.name());
        let name = ChildName::Prefix(&prefix);
        self.create_child(Kind::Pod, Kind::DaemonSet, set, name, value)
            .is_some()
    }
}

/// The pod template, with the tolerations that all DaemonSets add.
fn daemon_template(template: &Value) -> Value {
    let mut value = from_template(template);
    let tolerations = array_field_mut(object_field_mut(&mut value, "spec"), "tolerations");
    tolerations.extend(scheduling_constraints::daemon_tolerations());
    value
}
