//! Operations on KubeVirt virtual machines through the KubeVirt API.

use kperf_formats::rfc3339;
use kperf_sdk::benchmark::prelude::*;
use workload::readiness::{Check, Op};

use crate::{
    config_file::Object,
    execute::{JOB_LABEL, JobPlan, RUN_LABEL, UUID_LABEL},
    object_selector::SelectedObject,
    readiness_wait::WaitTarget,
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

const VM_RESOURCE: &str = "virtualmachines";
const VMI_RESOURCE: &str = "virtualmachineinstances";

/// The grants cover all VMs, because a job may operate on VMs from an earlier run.
pub(crate) fn grants() -> impl Iterator<Item = String> {
    SUBRESOURCES
        .into_iter()
        .map(|subresource| format!("update:*/{subresource}.subresources.kubevirt.io"))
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
    let reject = |key: &str, reason: &str| Err((format!("inputVars.{key}"), reason.to_owned()));
    if string_option(object, "volumeName").is_empty() {
        return reject(
            "volumeName",
            "is required: the name of a DataVolume or PersistentVolumeClaim",
        );
    }
    if !["", "disk", "lun"].contains(&string_option(object, "diskType")) {
        return reject("diskType", "must be `disk` or `lun`");
    }
    if !["", "none", "writethrough", "writeback"].contains(&string_option(object, "cache")) {
        return reject("cache", "must be `none`, `writethrough` or `writeback`");
    }
    Ok(())
}

fn string_option<'o>(object: &'o Object, option: &str) -> &'o str {
    let value = object.input_vars.get(option);
    value.and_then(Value::as_str).unwrap_or_default()
}

fn is_enabled(object: &Object, option: &str) -> bool {
    let value = object.input_vars.get(option);
    value.is_some_and(|value| *value == true || value == "true")
}

/// Builds the request for a KubeVirt operation. Fails with `not-found` if the volume to add does not exist.
pub(crate) fn operation(
    plan: JobPlan<'_>,
    run_id: &str,
    object: &Object,
    (iteration, target): (u64, &SelectedObject),
) -> Result<Operation, Failure> {
    let (namespace, name) = (&*target.namespace, &*target.name);
    let request = |resource: &str, subresource: &str, options: &Value| {
        let parent = Kind::new("subresources.kubevirt.io/v1", resource);
        Operation::update(options).subresource(subresource, parent, namespace, name)
    };
    let has_force = is_enabled(object, "force");
    let volume_owner = if is_enabled(object, "persist") {
        VM_RESOURCE
    } else {
        VMI_RESOURCE
    };
    Ok(match &*object.kube_virt_op {
        "start" if is_enabled(object, "startPaused") => {
            request(VM_RESOURCE, "start", &json!({"paused": true}))
        }
        "stop" if has_force => request(VM_RESOURCE, "stop", &json!({"gracePeriod": 0})),
        "restart" if has_force => {
            request(VM_RESOURCE, "restart", &json!({"gracePeriodSeconds": 0}))
        }
        "migrate" => Operation::create(&json!({
            "apiVersion": "kubevirt.io/v1",
            "kind": "VirtualMachineInstanceMigration",
            "metadata": {
                "namespace": namespace,
                "generateName": format!("{name}-{}-{iteration}-", plan.job.name),
                "labels": {
                    UUID_LABEL: run_id,
                    RUN_LABEL: run_id,
                    JOB_LABEL: plan.job.name,
                    "kube-burner.io/job-iteration": iteration.to_string(),
                },
            },
            "spec": {"vmiName": name},
        })),
        "add-volume" => request(
            volume_owner,
            "addvolume",
            &add_volume_options(object, namespace)?,
        ),
        "remove-volume" => {
            let options = json!({"name": string_option(object, "volumeName")});
            request(volume_owner, "removevolume", &options)
        }
        operation @ ("pause" | "unpause") => request(VMI_RESOURCE, operation, &json!({})),
        operation => request(VM_RESOURCE, operation, &json!({})),
    })
}

/// Builds KubeVirt's `AddVolumeOptions` as kube-burner does.
fn add_volume_options(object: &Object, namespace: &str) -> Result<Value, Failure> {
    let name = string_option(object, "volumeName");
    let exists = |api_version: &str, kind: &str| match cluster::get(
        &Kind::new(api_version, kind),
        namespace,
        name,
    ) {
        Ok(_) => Ok(true),
        Err(failure) if matches!(&*failure.code, "not-found" | "no-such-kind") => Ok(false),
        Err(failure) => Err(failure),
    };
    let source = if exists("cdi.kubevirt.io/v1beta1", "DataVolume")? {
        json!({"dataVolume": {"name": name, "hotpluggable": true}})
    } else if exists("v1", "PersistentVolumeClaim")? {
        json!({"persistentVolumeClaim": {"claimName": name, "hotpluggable": true}})
    } else {
        let message =
            format!("no DataVolume or PersistentVolumeClaim named {name} in namespace {namespace}");
        return Err(Failure::new("not-found", message));
    };
    let device = match string_option(object, "diskType") {
        "lun" => "lun",
        _ => "disk",
    };
    let serial = match string_option(object, "serial") {
        "" => name,
        serial => serial,
    };
    let mut disk = json!({"name": "", device: {"bus": "scsi"}, "serial": serial});
    if !string_option(object, "cache").is_empty() {
        disk["cache"] = string_option(object, "cache").into();
    }
    Ok(json!({"name": name, "disk": disk, "volumeSource": source}))
}

/// Sleeps until the next full second. A restart is visible only in the `lastTransitionTime` of the VM's Ready
/// condition, which has a resolution of one second.
pub(crate) fn sleep_until_next_second(start_unix_us: u64) -> Result<(), Failure> {
    let now_us = start_unix_us + run::now_ns() / 1000;
    run::sleep((1_000_000 - now_us % 1_000_000).div_ceil(1000))
}

/// Sets the conditions to wait for after an operation that started at `operation_unix_us`.
pub(crate) fn wait_target(
    object: &Object,
    mut target: WaitTarget,
    operation_unix_us: u64,
) -> WaitTarget {
    let started_at = rfc3339::format_seconds(u128::from(operation_unix_us / 1_000_000));
    let equals = |path: &str, value: Value| Check::new(path, Op::Equals, value);
    let condition = |kind: &str, status: &str| {
        let path = format!("/status/conditions/[type={kind}]/status");
        equals(&path, json!(status))
    };
    match &*object.kube_virt_op {
        "migrate" => {
            if object.wait_options.kind.is_empty() {
                target.kind.kind = "VirtualMachineInstance".to_owned();
            }
            let completed = "/status/migrationState/completed";
            target.checks = vec![equals(completed, json!(true))];
            target.since = Some(("/status/migrationState/endTimestamp", started_at));
            // KubeVirt also sets `completed` if a migration fails.
            target.failure_path = Some("/status/migrationState/failed");
        }
        "stop" => {
            let reason = "/status/conditions/[type=Ready]/reason";
            target.checks = vec![
                condition("Ready", "False"),
                equals(reason, json!("VMINotExists")),
            ];
        }
        "restart" => {
            let changed = "/status/conditions/[type=Ready]/lastTransitionTime";
            target.checks = vec![condition("Ready", "True")];
            target.since = Some((changed, started_at));
        }
        "pause" => target.checks = vec![condition("Paused", "True")],
        "start" if is_enabled(object, "startPaused") => {
            target.checks = vec![condition("Paused", "True")];
        }
        "unpause" => {
            target.checks = vec![Check {
                op: Op::Absent,
                value: None,
                ..condition("Paused", "")
            }];
        }
        _ => target.checks = vec![condition("Ready", "True")],
    }
    target
}
