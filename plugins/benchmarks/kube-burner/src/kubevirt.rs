//! Operations on KubeVirt virtual machines through the KubeVirt API.

use kperf_formats::rfc3339;
use kperf_sdk::benchmark::prelude::*;
use workload::readiness::{Check, Op};

use crate::{
    execute::{JOB_LABEL, RUN_LABEL, UUID_LABEL, Work},
    file::Object,
    found::FoundObject,
    wait::Awaited,
};

pub(crate) const OPERATIONS: [&str; 8] = [
    "start",
    "stop",
    "restart",
    "pause",
    "unpause",
    "migrate",
    "add-volume",
    "remove-volume",
];

/// KubeVirt's subresources of VMs and VM instances.
const SUBRESOURCES: [&str; 7] = [
    "start",
    "stop",
    "restart",
    "pause",
    "unpause",
    "addvolume",
    "removevolume",
];

const MACHINES: &str = "virtualmachines";
const INSTANCES: &str = "virtualmachineinstances";

/// The grants cover all VMs, because a job may operate on VMs from an earlier run.
pub(crate) fn grants() -> impl Iterator<Item = String> {
    let all = SUBRESOURCES.into_iter();
    all.map(|subresource| format!("update:*/{subresource}.subresources.kubevirt.io"))
}

pub(crate) fn changes_run_state(object: &Object) -> bool {
    matches!(
        &*object.kube_virt_op,
        "start" | "stop" | "restart" | "pause" | "unpause"
    )
}

/// Validates `inputVars`, which holds the options of an operation. The error is the key and the reason.
pub(crate) fn check(object: &Object) -> Result<(), (String, String)> {
    if !object.kube_virt_op.ends_with("-volume") {
        return Ok(());
    }
    let refused = |key: &str, why: &str| Err((format!("inputVars.{key}"), why.to_owned()));
    if text(object, "volumeName").is_empty() {
        return refused(
            "volumeName",
            "is required: the name of a DataVolume or PersistentVolumeClaim",
        );
    }
    if !["", "disk", "lun"].contains(&text(object, "diskType")) {
        return refused("diskType", "must be disk or lun");
    }
    if !["", "none", "writethrough", "writeback"].contains(&text(object, "cache")) {
        return refused("cache", "must be none, writethrough or writeback");
    }
    Ok(())
}

fn text<'o>(object: &'o Object, option: &str) -> &'o str {
    let value = object.input_vars.get(option);
    value.and_then(Value::as_str).unwrap_or_default()
}

fn is_on(object: &Object, option: &str) -> bool {
    let value = object.input_vars.get(option);
    value.is_some_and(|value| *value == true || value == "true")
}

/// Builds the request for a KubeVirt operation. Fails with `not-found` if the volume to add does not exist.
pub(crate) fn operation(
    work: Work<'_>,
    run_id: &str,
    object: &Object,
    (iteration, target): (u64, &FoundObject),
) -> Result<Operation, Failure> {
    let (namespace, name) = (&*target.namespace, &*target.name);
    let ask = |resource: &str, subresource: &str, options: &Value| {
        let of = Kind::new("subresources.kubevirt.io/v1", resource);
        Operation::update(options).subresource(subresource, of, namespace, name)
    };
    let has_force = is_on(object, "force");
    let volumes_of = if is_on(object, "persist") {
        MACHINES
    } else {
        INSTANCES
    };
    Ok(match &*object.kube_virt_op {
        "start" if is_on(object, "startPaused") => ask(MACHINES, "start", &json!({"paused": true})),
        "stop" if has_force => ask(MACHINES, "stop", &json!({"gracePeriod": 0})),
        "restart" if has_force => ask(MACHINES, "restart", &json!({"gracePeriodSeconds": 0})),
        "migrate" => Operation::create(&json!({
            "apiVersion": "kubevirt.io/v1",
            "kind": "VirtualMachineInstanceMigration",
            "metadata": {
                "namespace": namespace,
                "generateName": format!("{name}-{}-{iteration}-", work.job.name),
                "labels": {
                    UUID_LABEL: run_id,
                    RUN_LABEL: run_id,
                    JOB_LABEL: work.job.name,
                    "kube-burner.io/job-iteration": iteration.to_string(),
                },
            },
            "spec": {"vmiName": name},
        })),
        "add-volume" => ask(volumes_of, "addvolume", &volume(object, namespace)?),
        "remove-volume" => {
            let options = json!({"name": text(object, "volumeName")});
            ask(volumes_of, "removevolume", &options)
        }
        operation @ ("pause" | "unpause") => ask(INSTANCES, operation, &json!({})),
        operation => ask(MACHINES, operation, &json!({})),
    })
}

/// Builds KubeVirt's `AddVolumeOptions` as kube-burner does.
fn volume(object: &Object, namespace: &str) -> Result<Value, Failure> {
    let name = text(object, "volumeName");
    let is_there = |api_version: &str, kind: &str| match cluster::get(
        &Kind::new(api_version, kind),
        namespace,
        name,
    ) {
        Ok(_) => Ok(true),
        Err(failure) if matches!(&*failure.code, "not-found" | "no-such-kind") => Ok(false),
        Err(failure) => Err(failure),
    };
    let source = if is_there("cdi.kubevirt.io/v1beta1", "DataVolume")? {
        json!({"dataVolume": {"name": name, "hotpluggable": true}})
    } else if is_there("v1", "PersistentVolumeClaim")? {
        json!({"persistentVolumeClaim": {"claimName": name, "hotpluggable": true}})
    } else {
        let message =
            format!("no DataVolume or PersistentVolumeClaim named {name} in namespace {namespace}");
        return Err(Failure::new("not-found", message));
    };
    let device = match text(object, "diskType") {
        "lun" => "lun",
        _ => "disk",
    };
    let serial = match text(object, "serial") {
        "" => name,
        serial => serial,
    };
    let mut disk = json!({"name": "", device: {"bus": "scsi"}, "serial": serial});
    if !text(object, "cache").is_empty() {
        disk["cache"] = text(object, "cache").into();
    }
    Ok(json!({"name": name, "disk": disk, "volumeSource": source}))
}

/// Sleeps until the next full second. A restart is visible only in the `lastTransitionTime` of the VM's Ready
/// condition, which has a resolution of one second.
pub(crate) fn begin_second(start_unix_us: u64) -> Result<(), Failure> {
    let now_us = start_unix_us + run::now_ns() / 1000;
    run::sleep((1_000_000 - now_us % 1_000_000).div_ceil(1000))
}

/// Sets the conditions to wait for after an operation that started at `operation_unix_us`.
pub(crate) fn awaited(object: &Object, mut awaited: Awaited, began_unix_us: u64) -> Awaited {
    let began = rfc3339::to_the_second(u128::from(began_unix_us / 1_000_000));
    let equals = |path: &str, value: Value| Check::new(path, Op::Equals, value);
    let condition = |kind: &str, status: &str| {
        let path = format!("/status/conditions/[type={kind}]/status");
        equals(&path, json!(status))
    };
    match &*object.kube_virt_op {
        "migrate" => {
            if object.wait_options.kind.is_empty() {
                awaited.kind.kind = "VirtualMachineInstance".to_owned();
            }
            let completed = "/status/migrationState/completed";
            awaited.checks = vec![equals(completed, json!(true))];
            awaited.since = Some(("/status/migrationState/endTimestamp", began));
        }
        "stop" => {
            let reason = "/status/conditions/[type=Ready]/reason";
            awaited.checks = vec![
                condition("Ready", "False"),
                equals(reason, json!("VMINotExists")),
            ];
        }
        "restart" => {
            let changed = "/status/conditions/[type=Ready]/lastTransitionTime";
            awaited.checks = vec![condition("Ready", "True")];
            awaited.since = Some((changed, began));
        }
        "pause" => awaited.checks = vec![condition("Paused", "True")],
        "start" if is_on(object, "startPaused") => {
            awaited.checks = vec![condition("Paused", "True")];
        }
        "unpause" => {
            awaited.checks = vec![Check {
                op: Op::Absent,
                value: None,
                ..condition("Paused", "")
            }];
        }
        _ => awaited.checks = vec![condition("Ready", "True")],
    }
    awaited
}
