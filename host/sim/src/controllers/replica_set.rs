//! Controller for ReplicaSets (of pods and of VirtualMachineInstances) and ReplicationControllers: maintains the
//! desired number of replicas.

use serde_json::json;

use super::{
    Kind, Worker,
    object_crud::{BURST, ChildName, from_template, u64_or},
};
use crate::{json_accessors::assign, store::Object, verbs::scale::format_selector};

impl Worker {
    pub(super) fn sync_replica_set(&mut self, kind: Kind, namespace: &str, name: &str) {
        let Some(set) = self.read_active(kind, namespace, name) else {
            return;
        };
        let child_kind = match kind {
            Kind::VirtualMachineInstanceReplicaSet => Kind::VirtualMachineInstance,
            _ => Kind::Pod,
        };
        if set.value["spec"]["paused"] != true {
            self.replace_finished(child_kind, &set);
            let desired = u64_or(&set.value["spec"]["replicas"], 1);
            let active = self.members.counts(set.uid()).active;
            if active < desired {
                self.create_replicas(kind, child_kind, &set, desired - active);
            } else if active > desired {
                let surplus = usize::try_from(active - desired).unwrap_or(usize::MAX);
                self.delete_surplus(child_kind, &set, surplus);
            }
        }
        let counts = self.members.counts(set.uid());
        self.write_status(kind, &set, |value| {
            let mut status = json!({"replicas": counts.active, "readyReplicas": counts.ready});
            if child_kind == Kind::Pod {
                status["fullyLabeledReplicas"] = json!(counts.active);
                status["availableReplicas"] = json!(counts.ready);
                status["observedGeneration"] = value["metadata"]["generation"].clone();
            } else {
                status["labelSelector"] = json!(format_selector(&value["spec"]["selector"]));
            }
            assign(&mut value["status"], status);
        });
    }

    fn create_replicas(&mut self, kind: Kind, child_kind: Kind, set: &Object, missing: u64) {
        let value = from_template(&set.value["spec"]["template"]);
        // In KubeVirt, there is no dash between the set's name and the random suffix.
        let prefix = match child_kind {
            Kind::VirtualMachineInstance => set.name().to_owned(),
            _ => format!("{}-", set.name()),
        };
        for _ in 0..missing.min(BURST) {
            let name = ChildName::Prefix(&prefix);
            let created = self.create_child(child_kind, kind, set, name, value.clone());
            if created.is_none() {
                return;
            }
        }
        if missing > BURST {
            self.requeue(kind, set);
        }
    }

    pub(super) fn delete_surplus(&mut self, kind: Kind, owner: &Object, count: usize) {
        if let Some(group) = self.members.group(owner.uid()) {
            let candidates = group.deletion_candidates(count);
            self.delete_all(kind, owner.namespace(), candidates);
        }
    }

    /// Deletes finished VirtualMachineInstances, so that they are replaced. Finished pods are not deleted, so that
    /// users can inspect them.
    fn replace_finished(&mut self, child_kind: Kind, set: &Object) {
        if child_kind == Kind::VirtualMachineInstance {
            self.delete_finished(child_kind, set);
        }
    }
}
