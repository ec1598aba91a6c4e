//! Controller for DaemonSets: one pod on each eligible node.

use std::collections::{HashMap, HashSet};

use serde_json::{Value, json};

use super::{
    Kind, Worker,
    child::{BURST, ChildName, add_labels, count, from_template, template_hash},
    fit::{self, Constraints},
};
use crate::{
    json::{assign, list, object},
    store::Object,
};

/// The difference between a DaemonSet's current and desired pods.
#[derive(Debug, Default)]
struct Plan {
    /// Number of nodes that should have a pod.
    wanted: u64,
    /// Nodes that should have a pod, but have none.
    missing: Vec<String>,
    /// Pods to delete: duplicates, finished pods, and pods on ineligible nodes.
    unwanted: Vec<(String, String)>,
    misplaced: u64,
    /// Pods that were created from an older template.
    outdated: Vec<(String, String)>,
    updated: u64,
}

impl Worker {
    pub(super) fn sync_daemon_set(&mut self, namespace: &str, name: &str) {
        let Some(set) = self.read_living(Kind::DaemonSet, namespace, name) else {
            return;
        };
        let template = daemon_template(&set.value["spec"]["template"]);
        let revision = template_hash(&set.value["spec"]["template"]);
        let constraints = Constraints::read(&template["spec"]);
        let plan = self.plan(&set, &constraints, &revision);
        self.delete_all(Kind::Pod, namespace, plan.unwanted);
        let mut created = 0;
        for node in &plan.missing {
            if created == BURST {
                self.sync_again(Kind::DaemonSet, &set);
                break;
            }
            if !self.create_daemon(&set, &template, &revision, node) {
                break;
            }
            created += 1;
        }
        let counts = self.members.counts(set.uid());
        if set.value["spec"]["updateStrategy"]["type"] != "OnDelete" {
            let limit = &set.value["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"];
            let missing = plan.wanted.saturating_sub(counts.ready);
            let room = count(limit, 1).max(1).saturating_sub(missing);
            let mut outdated = plan.outdated;
            outdated.truncate(usize::try_from(room).unwrap_or(usize::MAX));
            self.delete_all(Kind::Pod, namespace, outdated);
        }
        let counts = self.members.counts(set.uid());
        self.write_status(Kind::DaemonSet, &set, |value| {
            let status = json!({
                "observedGeneration": value["metadata"]["generation"],
                "desiredNumberScheduled": plan.wanted,
                "currentNumberScheduled": counts.active.min(plan.wanted),
                "updatedNumberScheduled": plan.updated + created,
                "numberMisscheduled": plan.misplaced,
                "numberReady": counts.ready,
                "numberAvailable": counts.ready,
                "numberUnavailable": plan.wanted.saturating_sub(counts.ready),
            });
            assign(&mut value["status"], status);
        });
    }

    fn plan(&self, set: &Object, constraints: &Constraints, revision: &str) -> Plan {
        let mut plan = Plan::default();
        let wanted: HashSet<&str> = self
            .nodes
            .facts()
            .filter(|node| constraints.refusal(node).is_none())
            .map(|node| node.name.as_str())
            .collect();
        let mut on: HashMap<&str, &str> = HashMap::new();
        let group = self.members.group(set.uid());
        for (name, member) in group.into_iter().flat_map(|group| &group.members) {
            let node = member.node.as_deref().unwrap_or_default();
            let entry = || (name.clone(), member.uid.clone());
            let belongs = wanted.contains(node);
            if !belongs {
                plan.misplaced += 1;
            }
            // A terminating pod still counts as the pod of its node.
            let first = !belongs || on.insert(node, name).is_none();
            if member.leaving {
                continue;
            }
            if !belongs || !first || !member.is_active() {
                plan.unwanted.push(entry());
            } else if member.revision == revision {
                plan.updated += 1;
            } else {
                plan.outdated.push(entry());
            }
        }
        plan.missing = wanted
            .iter()
            .filter(|node| !on.contains_key(**node))
            .map(|node| (*node).to_owned())
            .collect();
        plan.missing.sort();
        plan.wanted = wanted.len() as u64;
        plan
    }

    fn create_daemon(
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
    let tolerations = list(object(&mut value, "spec"), "tolerations");
    tolerations.extend(fit::daemon_tolerations());
    value
}
