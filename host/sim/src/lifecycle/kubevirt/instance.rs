//! Controller for VirtualMachineInstances. Phases: Pending; Scheduling, while the launcher pod starts; Scheduled, once
//! the pod runs; Running, once virt-handler has booted the VM; and Succeeded, before the object is removed.

use serde_json::{Value, json};

use super::{add_finalizer, launcher};
use crate::{
    json::{assign, list, object},
    lifecycle::{
        Kind, Worker,
        child::ChildName,
        condition,
        members::{Member, Phase},
        queue::{Step, Task},
    },
    store::Object,
    time::now_rfc3339,
};

const FINALIZER: &str = "foregroundDeleteVirtualMachine";

impl Worker {
    pub(in crate::lifecycle) fn sync_instance(&mut self, namespace: &str, name: &str) {
        let Some(instance) = self.read(Kind::VirtualMachineInstance, namespace, name) else {
            return;
        };
        if instance.is_leaving() {
            self.end_instance(&instance);
            return;
        }
        let pod = self.launcher_of(&instance);
        let phase = instance.value["status"]["phase"].as_str();
        match (phase.unwrap_or_default(), pod) {
            ("", _) => self.enter(&instance, "Pending", |value| {
                add_finalizer(value, FINALIZER);
                set_ready(value, false, "PodNotExists");
            }),
            ("Pending", None) => {
                let prefix = format!("virt-launcher-{name}-");
                let made = self.create_child(
                    Kind::Pod,
                    Kind::VirtualMachineInstance,
                    &instance,
                    ChildName::Prefix(&prefix),
                    launcher::launcher(&instance),
                );
                if made.is_some() {
                    self.enter(&instance, "Scheduling", |value| {
                        set_ready(value, false, "GuestNotRunning");
                    });
                }
            }
            ("Pending", Some(_)) => self.enter(&instance, "Scheduling", |_| {}),
            ("Scheduling", Some((pod, member))) if member.ready => {
                let node = member.node.unwrap_or_default();
                self.enter(&instance, "Scheduled", |value| {
                    add_node(value, &node, &member.uid);
                    take_addresses(value, &pod.value);
                });
            }
            ("Scheduled", Some((_, member))) if member.phase == Phase::Underway => {
                let delay = self.played.delays.boot + self.jitter(&instance);
                self.after(delay, Step::Boot, &instance);
            }
            ("Scheduling" | "Scheduled" | "Running", None) => {
                self.enter(&instance, "Failed", |value| {
                    set_ready(value, false, "PodTerminating");
                });
            }
            ("Scheduling" | "Scheduled" | "Running", Some((_, member)))
                if member.phase != Phase::Underway =>
            {
                let phase = match member.phase {
                    Phase::Succeeded => "Succeeded",
                    Phase::Failed | Phase::Underway => "Failed",
                };
                self.enter(&instance, phase, |value| {
                    set_ready(value, false, "PodTerminating");
                });
            }
            _ => {}
        }
    }

    /// Sets an instance to Running, as virt-handler on the node does.
    pub(in crate::lifecycle) fn boot(&mut self, task: &Task) {
        let instance = self.read_living(Kind::VirtualMachineInstance, &task.namespace, &task.name);
        if let Some(instance) = instance.filter(|instance| {
            instance.uid() == task.uid && instance.value["status"]["phase"] == "Scheduled"
        }) {
            self.enter(&instance, "Running", |value| {
                set_ready(value, true, "");
                condition::set(value, "LiveMigratable", true, ("", ""), &now_rfc3339());
                if value["spec"]["startStrategy"] == "Paused" {
                    condition::set(value, "Paused", true, ("PausedByUser", ""), &now_rfc3339());
                }
            });
        }
    }

    /// Terminates an instance: deletes its launcher pod, then sets the phase to Succeeded, then removes the object.
    fn end_instance(&mut self, instance: &Object) {
        if let Some((pod, member)) = self.launcher_of(instance) {
            if !member.leaving {
                self.delete(Kind::Pod, pod.namespace(), pod.name(), pod.uid());
            }
            return;
        }
        let finished = matches!(
            instance.value["status"]["phase"].as_str(),
            Some("Succeeded" | "Failed")
        );
        if !finished {
            self.enter(instance, "Succeeded", |value| {
                set_ready(value, false, "PodTerminating");
            });
            return;
        }
        self.release(Kind::VirtualMachineInstance, instance, FINALIZER);
    }

    fn launcher_of(&self, instance: &Object) -> Option<(std::sync::Arc<Object>, Member)> {
        let group = self.members.group(instance.uid())?;
        let (name, member) = group.members.iter().next()?;
        let pod = self.read(Kind::Pod, instance.namespace(), name)?;
        Some((pod, member.clone()))
    }

    /// Changes the phase of an instance, unless another writer has changed it in the meantime.
    fn enter(&mut self, instance: &Object, phase: &str, also: impl Fn(&mut Value)) {
        let before = &instance.value["status"]["phase"];
        self.write_status(Kind::VirtualMachineInstance, instance, |value| {
            if value["status"]["phase"] != *before {
                return;
            }
            let status = object(value, "status");
            status.insert("phase".to_owned(), json!(phase));
            list(status, "phaseTransitionTimestamps")
                .push(json!({"phase": phase, "phaseTransitionTimestamp": now_rfc3339()}));
            also(value);
        });
    }
}

fn set_ready(instance: &mut Value, ready: bool, reason: &str) {
    condition::set(instance, "Ready", ready, (reason, ""), &now_rfc3339());
}

fn add_node(instance: &mut Value, node: &str, pod_uid: &str) {
    crate::lifecycle::child::add_labels(instance, &[("kubevirt.io/nodeName", node)]);
    let status = json!({
        "nodeName": node, "activePods": {pod_uid: node}, "qosClass": "Burstable", "guestOSInfo": {},
    });
    assign(&mut instance["status"], status);
}

fn take_addresses(instance: &mut Value, pod: &Value) {
    let ip = pod["status"]["podIP"].clone();
    instance["status"]["interfaces"] =
        json!([{"name": "default", "infoSource": "domain", "ipAddress": ip, "ipAddresses": [ip]}]);
}
