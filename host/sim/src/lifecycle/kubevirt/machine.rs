//! Controller for VirtualMachines. A VM that should run has a VirtualMachineInstance with the same name.

use serde_json::{Value, json};

use super::add_finalizer;
use crate::{
    json::{assign, list, object},
    lifecycle::{
        Kind, Worker,
        child::{ChildName, add_labels, from_template},
        condition,
    },
    store::Object,
    time::now_rfc3339,
};

const FINALIZER: &str = "kubevirt.io/virtualMachineControllerFinalize";

/// When a VM should run (`runStrategy`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Strategy {
    /// The VM is restarted whenever its instance finishes.
    Run,
    /// The VM is restarted only if its instance failed.
    RerunOnFailure,
    Once,
    /// Started and stopped only on request.
    Manual,
    Halt,
}

impl Strategy {
    fn read(machine: &Value) -> Self {
        let spec = &machine["spec"];
        match spec["runStrategy"].as_str() {
            Some("Always") => Self::Run,
            Some("RerunOnFailure") => Self::RerunOnFailure,
            Some("Once") => Self::Once,
            Some("Manual") => Self::Manual,
            Some(_) => Self::Halt,
            None if spec["running"] == true => Self::Run,
            None => Self::Halt,
        }
    }
}

impl Worker {
    pub(in crate::lifecycle) fn sync_machine(&mut self, namespace: &str, name: &str) {
        let Some(machine) = self.read(Kind::VirtualMachine, namespace, name) else {
            return;
        };
        let instance = self
            .read(Kind::VirtualMachineInstance, namespace, name)
            .filter(|instance| is_of(instance, &machine));
        let leaving = machine.is_leaving();
        let phase = instance
            .as_ref()
            .and_then(|instance| instance.value["status"]["phase"].as_str())
            .unwrap_or_default();
        let strategy = Strategy::read(&machine.value);
        let ended = match strategy {
            Strategy::Run => matches!(phase, "Succeeded" | "Failed"),
            Strategy::RerunOnFailure => phase == "Failed",
            Strategy::Halt => true,
            Strategy::Once | Strategy::Manual => false,
        };
        match &instance {
            Some(instance) if (leaving || ended) && !instance.is_leaving() => {
                let kind = Kind::VirtualMachineInstance;
                self.delete(kind, namespace, name, instance.uid());
            }
            None if leaving => {
                self.release(Kind::VirtualMachine, &machine, FINALIZER);
                return;
            }
            None if wants_instance(strategy, &machine.value) => self.create_instance(&machine),
            _ => {}
        }
        self.write_machine_status(&machine, leaving, strategy);
    }

    fn create_instance(&mut self, machine: &Object) {
        let mut value = from_template(&machine.value["spec"]["template"]);
        add_labels(&mut value, &[("kubevirt.io/vm", machine.name())]);
        let request = &machine.value["status"]["stateChangeRequests"][0];
        if request["data"]["paused"] == "true" {
            value["spec"]["startStrategy"] = json!("Paused");
        }
        self.create_child(
            Kind::VirtualMachineInstance,
            Kind::VirtualMachine,
            machine,
            ChildName::Exact(machine.name()),
            value,
        );
    }

    fn write_machine_status(&mut self, machine: &Object, leaving: bool, strategy: Strategy) {
        let kind = Kind::VirtualMachineInstance;
        let instance = self.read(kind, machine.namespace(), machine.name());
        let instance = instance.filter(|instance| is_of(instance, machine));
        let ready = instance.as_ref().is_some_and(|instance| {
            instance.value["status"]["phase"] == "Running"
                && condition::is_true(&instance.value, "Ready")
        });
        let stopping = instance.as_ref().is_some_and(|i| i.is_leaving());
        let printable = match (&instance, stopping) {
            _ if leaving => "Terminating",
            (None, _) if strategy == Strategy::Run => "Starting",
            (None, _) => "Stopped",
            (Some(_), true) => "Stopping",
            (Some(_), false) if ready => "Running",
            (Some(_), false) => "Starting",
        };
        self.write_status(Kind::VirtualMachine, machine, |value| {
            if !leaving {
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
            condition::set(value, "Ready", ready, (reason, ""), &now_rfc3339());
            let paused = instance
                .as_ref()
                .is_some_and(|i| condition::is_true(&i.value, "Paused"));
            if paused {
                condition::set(value, "Paused", true, ("PausedByUser", ""), &now_rfc3339());
            } else {
                let conditions = list(object(value, "status"), "conditions");
                conditions.retain(|condition| condition["type"] != "Paused");
            }
            if instance.is_some() && !stopping {
                object(value, "status").remove("stateChangeRequests");
            }
        });
    }
}

/// True if a VM without an instance must create one.
fn wants_instance(strategy: Strategy, machine: &Value) -> bool {
    let first = machine["status"]["created"].is_null();
    match strategy {
        Strategy::Run | Strategy::RerunOnFailure => true,
        Strategy::Once => first,
        Strategy::Manual => machine["status"]["stateChangeRequests"][0]["action"] == "Start",
        Strategy::Halt => false,
    }
}

fn is_of(instance: &Object, machine: &Object) -> bool {
    crate::lifecycle::controller_of(&instance.value)
        .is_some_and(|owner| owner["uid"] == machine.uid())
}
