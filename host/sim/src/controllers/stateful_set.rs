//! Controller for StatefulSets: creates the pods `<name>-<ordinal>` one after another, or in parallel if requested.

use serde_json::{Value, json};

use super::{
    Kind, Worker,
    object_crud::{BURST, ChildName, add_labels, from_template, template_hash, u64_or},
};
use crate::{json_accessors::assign, store::Object};

impl Worker {
    pub(super) fn sync_stateful_set(&mut self, namespace: &str, name: &str) {
        let Some(set) = self.read_active(Kind::StatefulSet, namespace, name) else {
            return;
        };
        let desired = u64_or(&set.value["spec"]["replicas"], 1);
        let revision = format!("{name}-{}", template_hash(&set.value["spec"]["template"]));
        let parallel = set.value["spec"]["podManagementPolicy"] == "Parallel";
        self.reconcile_ordinals(&set, desired, &revision, parallel);
        let counts = self.members.counts(set.uid());
        let updated = self.members.group(set.uid()).map_or(0, |group| {
            group
                .members
                .values()
                .filter(|member| member.is_active() && member.revision == revision)
                .count()
        });
        let all_updated = updated as u64 == desired && counts.ready == desired;
        self.write_status(Kind::StatefulSet, &set, |value| {
            let current = match &value["status"]["currentRevision"] {
                Value::String(current) if !all_updated => current,
                _ => &revision,
            };
            let status = json!({
                "observedGeneration": value["metadata"]["generation"],
                "replicas": counts.active,
                "readyReplicas": counts.ready,
                "availableReplicas": counts.ready,
                "currentReplicas": counts.active,
                "updatedReplicas": updated,
                "currentRevision": current,
                "updateRevision": revision,
                "collisionCount": 0,
            });
            assign(&mut value["status"], status);
        });
    }

    /// Performs one step towards the desired pods. The resulting pod changes trigger the next step.
    fn reconcile_ordinals(&mut self, set: &Object, desired: u64, revision: &str, parallel: bool) {
        let counts = self.members.counts(set.uid());
        // Unless the set is parallel, wait until all its pods are ready.
        if !parallel && counts.ready < counts.total {
            // Replace finished pods, because a StatefulSet's pods should always run.
            self.delete_finished(Kind::Pod, set);
            return;
        }
        let max_creations = if parallel { BURST } else { 1 };
        let mut created = 0;
        if counts.total < desired || self.has_gap(set, counts.total) {
            for ordinal in 0..desired {
                if self.has_ordinal(set, ordinal) {
                    continue;
                }
                if created == max_creations {
                    self.requeue(Kind::StatefulSet, set);
                    return;
                }
                if !self.create_ordinal(set, ordinal, revision) {
                    return;
                }
                created += 1;
            }
        }
        if created == 0 {
            self.delete_ordinals(set, desired, revision, parallel);
        }
    }

    /// Deletes surplus pods or, if there are none, the next pod of a rolling update.
    fn delete_ordinals(&mut self, set: &Object, desired: u64, revision: &str, parallel: bool) {
        // Both lists contain the ordinal, name and uid of a pod.
        let mut surplus: Vec<(u64, String, String)> = Vec::new();
        let mut outdated: Vec<(u64, String, String)> = Vec::new();
        let is_rolling_update = set.value["spec"]["updateStrategy"]["type"] != "OnDelete";
        let group = self.members.group(set.uid());
        let members = group.into_iter().flat_map(|group| &group.members);
        for (name, member) in members.filter(|(_, member)| !member.terminating) {
            let ordinal = name
                .rsplit('-')
                .next()
                .and_then(|suffix| suffix.parse().ok())
                .unwrap_or(u64::MAX);
            let entry = (ordinal, name.clone(), member.uid.clone());
            if ordinal >= desired {
                surplus.push(entry);
            } else if is_rolling_update && member.revision != revision {
                outdated.push(entry);
            }
        }
        // Delete pods with the highest ordinals first.
        surplus.sort_by(|a, b| b.cmp(a));
        outdated.sort_by(|a, b| b.cmp(a));
        let max_deletions = if parallel { usize::MAX } else { 1 };
        let to_delete = if surplus.is_empty() {
            outdated.into_iter().take(1)
        } else {
            surplus.into_iter().take(max_deletions)
        };
        let to_delete = to_delete.map(|(_, name, uid)| (name, uid)).collect();
        self.delete_all(Kind::Pod, set.namespace(), to_delete);
    }

    fn has_ordinal(&self, set: &Object, ordinal: u64) -> bool {
        let name = format!("{}-{ordinal}", set.name());
        self.members
            .group(set.uid())
            .is_some_and(|group| group.members.contains_key(&name))
    }

    /// True if the ordinals are not exactly those below `count`. Checking the last one is enough: if it is missing,
    /// either an ordinal below is missing too, or one above exists.
    fn has_gap(&self, set: &Object, count: u64) -> bool {
        count > 0 && !self.has_ordinal(set, count - 1)
    }

    fn create_ordinal(&mut self, set: &Object, ordinal: u64, revision: &str) -> bool {
        let name = format!("{}-{ordinal}", set.name());
        let mut value = from_template(&set.value["spec"]["template"]);
        let labels = [
            ("statefulset.kubernetes.io/pod-name", name.as_str()),
            ("apps.kubernetes.io/pod-index", &ordinal.to_string()),
            ("controller-revision-hash", revision),
        ];
        add_labels(&mut value, &labels);
        value["spec"]["hostname"] = json!(name);
        if let Value::String(service) = &set.value["spec"]["serviceName"] {
            value["spec"]["subdomain"] = json!(service);
        }
        let name = ChildName::Exact(&name);
        self.create_child(Kind::Pod, Kind::StatefulSet, set, name, value)
            .is_some()
    }
}
