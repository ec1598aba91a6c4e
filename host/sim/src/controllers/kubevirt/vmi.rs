//! Controller for VirtualMachineInstances. Phases: Pending; Scheduling, while the launcher pod starts; Scheduled, once
//! the pod runs; Running, once virt-handler has booted the VM; and Succeeded, before the object is removed.
//!
//! As in KubeVirt, the condition Ready follows the phase Running in a separate write.

use serde_json::{Value, json};

use super::{add_finalizer, launcher_pod};
use crate::{
    controllers::{
        Kind, Worker, condition,
        delay_queue::{Step, Task},
        object_crud::ChildName,
        owner_index::{Member, Phase},
    },
    json_accessors::{array_field_mut, assign, object_field_mut},
    store::Object,
    timestamps::now_rfc3339,
};

const FINALIZER: &str = "foregroundDeleteVirtualMachine";

impl Worker {
    pub(in crate::controllers) fn sync_vmi(&mut self, namespace: &str, name: &str) {
        let Some(instance) = self.read(Kind::VirtualMachineInstance, namespace, name) else {
            return;
        };
        if instance.is_terminating() {
            self.terminate_vmi(&instance);
            return;
        }
        let pod = self.find_launcher_pod(&instance);
        let phase = instance.value["status"]["phase"].as_str();
        match (phase.unwrap_or_default(), pod) {
            ("", _) => self.transition_vmi(&instance, "Pending", |value| {
                add_finalizer(value, FINALIZER);
                set_ready(value, false, "PodNotExists");
            }),
            ("Pending", None) => {
                let prefix = format!("virt-launcher-{name}-");
                let created = self.create_child(
                    Kind::Pod,
                    Kind::VirtualMachineInstance,
                    &instance,
                    ChildName::Prefix(&prefix),
                    launcher_pod::launcher_pod(&instance),
                );
                if created.is_some() {
                    self.transition_vmi(&instance, "Scheduling", |value| {
                        set_ready(value, false, "GuestNotRunning");
                    });
                }
            }
            ("Pending", Some(_)) => self.transition_vmi(&instance, "Scheduling", |_| {}),
            ("Scheduling", Some((pod, member))) if member.ready => {
                let node = member.node.unwrap_or_default();
                self.transition_vmi(&instance, "Scheduled", |value| {
                    set_node(value, &node, &member.uid);
                    copy_pod_ip(value, &pod.value);
                });
            }
            ("Scheduled", Some((_, member))) if member.phase == Phase::Unfinished => {
                let delay = self.config.delays.boot + self.jitter(&instance);
                self.enqueue_after(delay, Step::Boot, &instance);
            }
            ("Scheduling" | "Scheduled" | "Running", None) => {
                self.transition_vmi(&instance, "Failed", |value| {
                    set_ready(value, false, "PodTerminating");
                });
            }
            ("Scheduling" | "Scheduled" | "Running", Some((_, member)))
                if member.phase != Phase::Unfinished =>
            {
                let phase = match member.phase {
                    Phase::Succeeded => "Succeeded",
                    Phase::Failed | Phase::Unfinished => "Failed",
                };
                self.transition_vmi(&instance, phase, |value| {
                    set_ready(value, false, "PodTerminating");
                });
            }
            ("Running", Some((pod, member))) if member.ready => {
                self.copy_ready_condition(&instance, &pod)
            }
            _ => {}
        }
    }

    /// The condition keeps the transition time of the pod, which precedes the phase Running.
    fn copy_ready_condition(&mut self, instance: &Object, pod: &Object) {
        let since =
            condition::transition_time(&pod.value, "Ready").map_or_else(now_rfc3339, str::to_owned);
        self.write_status(Kind::VirtualMachineInstance, instance, |value| {
            if value["status"]["phase"] == "Running" {
                condition::set(value, "Ready", true, ("", ""), &since);
            }
        });
    }

    /// Sets an instance to Running, as virt-handler on the node does.
    pub(in crate::controllers) fn boot_vmi(&mut self, task: &Task) {
        let instance = self.read_active(Kind::VirtualMachineInstance, &task.namespace, &task.name);
        if let Some(instance) = instance.filter(|instance| {
            instance.uid() == task.uid && instance.value["status"]["phase"] == "Scheduled"
        }) {
            self.transition_vmi(&instance, "Running", |value| {
                condition::set(value, "LiveMigratable", true, ("", ""), &now_rfc3339());
                if value["spec"]["startStrategy"] == "Paused" {
                    condition::set(value, "Paused", true, ("PausedByUser", ""), &now_rfc3339());
                }
            });
        }
    }

    /// Terminates an instance: deletes its launcher pod, then sets the phase to Succeeded, then removes the object.
    fn terminate_vmi(&mut self, instance: &Object) {
        if let Some((pod, member)) = self.find_launcher_pod(instance) {
            if !member.terminating {
                self.delete(Kind::Pod, pod.namespace(), pod.name(), pod.uid());
            }
            return;
        }
        let finished = matches!(
            instance.value["status"]["phase"].as_str(),
            Some("Succeeded" | "Failed")
        );
        if !finished {
            self.transition_vmi(instance, "Succeeded", |value| {
                set_ready(value, false, "PodTerminating");
            });
            return;
        }
        self.remove_finalizer(Kind::VirtualMachineInstance, instance, FINALIZER);
    }

    fn find_launcher_pod(&self, instance: &Object) -> Option<(std::sync::Arc<Object>, Member)> {
        let group = self.members.group(instance.uid())?;
        let (name, member) = group.members.iter().next()?;
        let pod = self.read(Kind::Pod, instance.namespace(), name)?;
        Some((pod, member.clone()))
    }

    /// Changes the phase of an instance, unless another writer has changed it in the meantime.
    fn transition_vmi(&mut self, instance: &Object, phase: &str, update: impl Fn(&mut Value)) {
        let expected_phase = &instance.value["status"]["phase"];
        self.write_status(Kind::VirtualMachineInstance, instance, |value| {
            if value["status"]["phase"] != *expected_phase {
                return;
            }
            let status = object_field_mut(value, "status");
            status.insert("phase".to_owned(), json!(phase));
            array_field_mut(status, "phaseTransitionTimestamps")
                .push(json!({"phase": phase, "phaseTransitionTimestamp": now_rfc3339()}));
            update(value);
        });
    }
}

fn set_ready(instance: &mut Value, ready: bool, reason: &str) {
    condition::set(instance, "Ready", ready, (reason, ""), &now_rfc3339());
}

fn set_node(instance: &mut Value, node: &str, pod_uid: &str) {
    crate::controllers::object_crud::add_labels(instance, &[("kubevirt.io/nodeName", node)]);
    let status = json!({
        "nodeName": node, "activePods": {pod_uid: node}, "qosClass": "Burstable", "guestOSInfo": {},
    });
    assign(&mut instance["status"], status);
}

fn copy_pod_ip(instance: &mut Value, pod: &Value) {
    let ip = pod["status"]["podIP"].clone();
    instance["status"]["interfaces"] =
        json!([{"name": "default", "infoSource": "domain", "ipAddress": ip, "ipAddresses": [ip]}]);
}
