//! Controller for VirtualMachines. A VM that should run has a VirtualMachineInstance with the same name.

use serde_json::{Value, json};

use super::add_finalizer;
use crate::{
    controllers::{
        Kind, Worker, condition,
        object_crud::{ChildName, add_labels, from_template},
    },
    json_accessors::{array_field_mut, assign, object_field_mut},
    store::Object,
    timestamps::now_rfc3339,
};

const FINALIZER: &str = "kubevirt.io/virtualMachineControllerFinalize";

/// When a VM should run (`runStrategy`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RunStrategy {
    /// The VM is restarted whenever its instance finishes.
    Always,
    /// The VM is restarted only if its instance failed.
    RerunOnFailure,
    Once,
    /// Started and stopped only on request.
    Manual,
    Halted,
}

impl RunStrategy {
    fn from_vm(vm: &Value) -> Self {
        let spec = &vm["spec"];
        match spec["runStrategy"].as_str() {
            Some("Always") => Self::Always,
            Some("RerunOnFailure") => Self::RerunOnFailure,
            Some("Once") => Self::Once,
            Some("Manual") => Self::Manual,
            Some(_) => Self::Halted,
            None if spec["running"] == true => Self::Always,
            None => Self::Halted,
        }
    }
}

impl Worker {
    pub(in crate::controllers) fn sync_vm(&mut self, namespace: &str, name: &str) {
        let Some(vm) = self.read(Kind::VirtualMachine, namespace, name) else {
            return;
        };
        let instance = self
            .read(Kind::VirtualMachineInstance, namespace, name)
            .filter(|instance| is_controlled_by(instance, &vm));
        let terminating = vm.is_terminating();
        let phase = instance
            .as_ref()
            .and_then(|instance| instance.value["status"]["phase"].as_str())
            .unwrap_or_default();
        let strategy = RunStrategy::from_vm(&vm.value);
        let should_stop = match strategy {
            RunStrategy::Always => matches!(phase, "Succeeded" | "Failed"),
            RunStrategy::RerunOnFailure => phase == "Failed",
            RunStrategy::Halted => true,
            RunStrategy::Once | RunStrategy::Manual => false,
        };
        match &instance {
            Some(instance) if (terminating || should_stop) && !instance.is_terminating() => {
                let kind = Kind::VirtualMachineInstance;
                self.delete(kind, namespace, name, instance.uid());
            }
            None if terminating => {
                self.remove_finalizer(Kind::VirtualMachine, &vm, FINALIZER);
                return;
            }
            None if wants_instance(strategy, &vm.value) => self.create_vmi(&vm),
            _ => {}
        }
        self.write_vm_status(&vm, terminating, strategy);
    }

    fn create_vmi(&mut self, vm: &Object) {
        let mut value = from_template(&vm.value["spec"]["template"]);
        add_labels(&mut value, &[("kubevirt.io/vm", vm.name())]);
        let request = &vm.value["status"]["stateChangeRequests"][0];
        if request["data"]["paused"] == "true" {
            value["spec"]["startStrategy"] = json!("Paused");
        }
        self.create_child(
            Kind::VirtualMachineInstance,
            Kind::VirtualMachine,
            vm,
            ChildName::Exact(vm.name()),
            value,
        );
    }

    fn write_vm_status(&mut self, vm: &Object, terminating: bool, strategy: RunStrategy) {
        let kind = Kind::VirtualMachineInstance;
        let instance = self.read(kind, vm.namespace(), vm.name());
        let instance = instance.filter(|instance| is_controlled_by(instance, vm));
        let ready = instance.as_ref().is_some_and(|instance| {
            instance.value["status"]["phase"] == "Running"
                && condition::is_true(&instance.value, "Ready")
        });
        let stopping = instance
            .as_ref()
            .is_some_and(|instance| instance.is_terminating());
        let printable = match (&instance, stopping) {
            _ if terminating => "Terminating",
            (None, _) if strategy == RunStrategy::Always => "Starting",
            (None, _) => "Stopped",
            (Some(_), true) => "Stopping",
            (Some(_), false) if ready => "Running",
            (Some(_), false) => "Starting",
        };
        self.write_status(Kind::VirtualMachine, vm, |value| {
            if !terminating {
                add_finalizer(value, FINALIZER);
            }
            let generation = &value["metadata"]["generation"];
            let status = json!({
                "created": instance.is_some(), "ready": ready, "printableStatus": printable,
                "observedGeneration": generation, "desiredGeneration": generation,
            });
            assign(&mut value["status"], status);
            let reason = match (&instance, ready) {
                (_, true) => "",
                (None, _) => "VMINotExists",
                (Some(_), false) => "GuestNotRunning",
            };
            let since = instance
                .as_ref()
                .and_then(|instance| condition::transition_time(&instance.value, "Ready"))
                .map_or_else(now_rfc3339, str::to_owned);
            condition::set(value, "Ready", ready, (reason, ""), &since);
            let paused = instance
                .as_ref()
                .is_some_and(|instance| condition::is_true(&instance.value, "Paused"));
            if paused {
                condition::set(value, "Paused", true, ("PausedByUser", ""), &now_rfc3339());
            } else {
                let conditions = array_field_mut(object_field_mut(value, "status"), "conditions");
                conditions.retain(|condition| condition["type"] != "Paused");
            }
            if instance.is_some() && !stopping {
                object_field_mut(value, "status").remove("stateChangeRequests");
            }
        });
    }
}

/// True if a VM without an instance must create one.
fn wants_instance(strategy: RunStrategy, vm: &Value) -> bool {
    let is_first_run = vm["status"]["created"].is_null();
    match strategy {
        RunStrategy::Always | RunStrategy::RerunOnFailure => true,
        RunStrategy::Once => is_first_run,
        RunStrategy::Manual => vm["status"]["stateChangeRequests"][0]["action"] == "Start",
        RunStrategy::Halted => false,
    }
}

fn is_controlled_by(instance: &Object, vm: &Object) -> bool {
    crate::controllers::controller_ref(&instance.value)
        .is_some_and(|owner| owner["uid"] == vm.uid())
}
