//! Controller for ReplicaSets (of pods and of VirtualMachineInstances) and ReplicationControllers: maintains the
//! desired number of replicas.

use serde_json::json;

use super::{
    Kind, Worker,
    child::{BURST, ChildName, count, from_template},
};
use crate::{json::assign, store::Object, verbs::scale::selector_text};

impl Worker {
    pub(super) fn sync_replica_set(&mut self, kind: Kind, namespace: &str, name: &str) {
        let Some(set) = self.read_living(kind, namespace, name) else {
            return;
        };
        let child = match kind {
            Kind::VirtualMachineInstanceReplicaSet => Kind::VirtualMachineInstance,
            _ => Kind::Pod,
        };
        if set.value["spec"]["paused"] != true {
            self.replace_finished(child, &set);
            let wanted = count(&set.value["spec"]["replicas"], 1);
            let active = self.members.counts(set.uid()).active;
            if active < wanted {
                self.create_replicas(kind, child, &set, wanted - active);
            } else if active > wanted {
                let surplus = usize::try_from(active - wanted).unwrap_or(usize::MAX);
                self.delete_least_wanted(child, &set, surplus);
            }
        }
        let counts = self.members.counts(set.uid());
        self.write_status(kind, &set, |value| {
            let mut status = json!({"replicas": counts.active, "readyReplicas": counts.ready});
            if child == Kind::Pod {
                status["fullyLabeledReplicas"] = json!(counts.active);
                status["availableReplicas"] = json!(counts.ready);
                status["observedGeneration"] = value["metadata"]["generation"].clone();
            } else {
                status["labelSelector"] = json!(selector_text(&value["spec"]["selector"]));
            }
            assign(&mut value["status"], status);
        });
    }

    fn create_replicas(&mut self, kind: Kind, child: Kind, set: &Object, missing: u64) {
        let value = from_template(&set.value["spec"]["template"]);
        // In KubeVirt, there is no dash between the set's name and the random suffix.
        let prefix = match child {
            Kind::VirtualMachineInstance => set.name().to_owned(),
            _ => format!("{}-", set.name()),
        };
        for _ in 0..missing.min(BURST) {
            let name = ChildName::Prefix(&prefix);
            let made = self.create_child(child, kind, set, name, value.clone());
            if made.is_none() {
                return;
            }
        }
        if missing > BURST {
            self.sync_again(kind, set);
        }
    }

    pub(super) fn delete_least_wanted(&mut self, kind: Kind, owner: &Object, count: usize) {
        if let Some(group) = self.members.group(owner.uid()) {
            let unwanted = group.least_wanted(count);
            self.delete_all(kind, owner.namespace(), unwanted);
        }
    }

    /// Deletes finished VirtualMachineInstances, so that they are replaced. Finished pods are not deleted, so that
    /// users can inspect them.
    fn replace_finished(&mut self, child: Kind, set: &Object) {
        if child == Kind::VirtualMachineInstance {
            self.delete_finished(child, set);
        }
    }
}
