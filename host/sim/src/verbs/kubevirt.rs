//! KubeVirt's subresource API, `subresources.kubevirt.io`: starts, stops and pauses VMs, and changes their volumes. As
//! in virt-api, each request changes the stored VM or its instance, and the controllers do the rest.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, StatusCode, header::ACCEPT};
use serde_json::{Value, json};

use crate::{
    handler::ApiCall,
    json_accessors::{
        array_field_mut, array_items, assign, ensure_object, object_field_mut, str_or_empty,
    },
    resource_registry::Resource,
    response::ApiResponse,
    status_errors::Status,
    store::{Change, Object},
    timestamps::now_rfc3339,
};

pub(crate) const GROUP: &str = "subresources.kubevirt.io";

const VM_SUBRESOURCES: &[&str] = &["start", "stop", "restart", "addvolume", "removevolume"];
const VMI_SUBRESOURCES: &[&str] = &["pause", "unpause", "addvolume", "removevolume"];

/// Definitions for the registry. The group has no objects of its own, and therefore no kinds.
pub(crate) fn definitions() -> [Value; 2] {
    let resources = [
        ("virtualmachines", VM_SUBRESOURCES),
        ("virtualmachineinstances", VMI_SUBRESOURCES),
    ];
    resources.map(|(plural, subresources)| {
        let served: Value = subresources
            .iter()
            .map(|name| ((*name).to_owned(), json!({})))
            .collect::<serde_json::Map<_, _>>()
            .into();
        json!({"spec": {
            "group": GROUP, "names": {"plural": plural}, "scope": "Namespaced",
            "versions": [{"name": "v1", "subresources": served}],
        }})
    })
}

pub(super) fn run(call: &ApiCall<'_>, verb: &str, body: &Bytes) -> Result<ApiResponse, Status> {
    if !call.resource.has_subresource(call.subresource) {
        return Err(Status::path_not_found());
    }
    if verb != "update" {
        return Err(Status::method_not_allowed());
    }
    if !accepts_any_media_type(call.headers) {
        let message = "406: Not Acceptable\n\nAvailable representations: ";
        return Ok(ApiResponse::text(StatusCode::NOT_ACCEPTABLE, message));
    }
    let options = super::decode(call, body)?;
    let stored = |plural: &str| {
        let resource = call.shared.store.resource("kubevirt.io", "v1", plural);
        resource.ok_or_else(Status::path_not_found)
    };
    let resource = stored(&call.resource.plural)?;
    let instances = stored("virtualmachineinstances")?;
    // A VM with the Manual strategy keeps that strategy, and starts only on request.
    let is_manual = find(call, &resource).is_some_and(|vm| run_strategy(&vm.value) == "Manual");
    match call.subresource {
        "restart" => {
            delete_instance(call, &instances)?;
            if is_manual {
                modify(call, &resource, |vm| {
                    let starts_paused = false;
                    request_start(vm, starts_paused);
                    Ok(())
                })?;
            }
        }
        "start" => {
            let instance = find(call, &instances);
            let is_running = instance.is_some_and(|instance| !is_final(&instance.value));
            let starts_paused = options["paused"] == true;
            modify(call, &resource, |vm| {
                if is_running || !(is_manual || run_strategy(vm) == "Halted") {
                    return Err("VM is already running".to_owned());
                }
                if !is_manual {
                    set_running(vm, true);
                }
                if is_manual || starts_paused {
                    request_start(vm, starts_paused);
                }
                Ok(())
            })?;
        }
        "stop" if is_manual => delete_instance(call, &instances)?,
        "stop" => modify(call, &resource, |vm| {
            if run_strategy(vm) == "Halted" {
                return Err("VM is not running".to_owned());
            }
            set_running(vm, false);
            Ok(())
        })?,
        "pause" | "unpause" => modify(call, &resource, |instance| {
            set_paused(instance, call.subresource == "pause")
        })?,
        // `addvolume` and `removevolume` change the spec of an instance, or of a VM's template.
        _ => modify(call, &resource, |value| {
            let instance = match &*resource.plural {
                "virtualmachines" => object_field_mut(value, "spec")
                    .entry("template")
                    .or_insert(Value::Null),
                _ => value,
            };
            let spec = ensure_object(instance).entry("spec").or_insert(Value::Null);
            change_volumes(spec, &options, call.subresource == "addvolume")
        })?,
    }
    Ok(ApiResponse::empty(StatusCode::ACCEPTED))
}

/// virt-api declares no media type for these responses, so its router matches only `*/*`, which is also the default.
fn accepts_any_media_type(headers: &HeaderMap) -> bool {
    headers.get(ACCEPT).is_none_or(|header| {
        let mut media_types = header.to_str().unwrap_or_default().split(',');
        media_types.any(|media| media.trim_start().starts_with("*/*"))
    })
}

fn find(call: &ApiCall<'_>, resource: &Arc<Resource>) -> Option<Arc<Object>> {
    let store = &call.shared.store;
    // An update that changes nothing only reads the object.
    let outcome = store.update_infallible(resource, call.namespace, call.name, |_| Change::Keep);
    outcome.map(|outcome| Arc::clone(outcome.object()))
}

/// Modifies the stored object. If `mutate` fails, its message becomes a 409 Conflict.
fn modify(
    call: &ApiCall<'_>,
    resource: &Arc<Resource>,
    mutate: impl Fn(&mut Value) -> Result<(), String>,
) -> Result<(), Status> {
    let store = &call.shared.store;
    let outcome = store.update(resource, call.namespace, call.name, |current| {
        let mut value = current.value.clone();
        mutate(&mut value).map_err(|reason| Status::conflict(resource, call.name, &reason))?;
        if value["spec"] != current.value["spec"] {
            let generation = value["metadata"]["generation"].as_i64().unwrap_or(0) + 1;
            value["metadata"]["generation"] = json!(generation);
        }
        Ok(Change::Replace(value))
    })?;
    outcome.map_or_else(|| Err(Status::not_found(resource, call.name)), |_| Ok(()))
}

fn request_start(vm: &mut Value, paused: bool) {
    let request = json!({"action": "Start", "data": {"paused": paused.to_string()}});
    object_field_mut(vm, "status").insert("stateChangeRequests".to_owned(), json!([request]));
}

/// Deletes a VM's instance. The VM's controller creates a new instance if the VM should run.
fn delete_instance(call: &ApiCall<'_>, instances: &Arc<Resource>) -> Result<(), Status> {
    let Some(instance) = find(call, instances) else {
        return Err(Status::conflict(instances, call.name, "VM is not running"));
    };
    let store = &call.shared.store;
    super::delete_with_defaults(store, instances, call.namespace, call.name, instance.uid());
    Ok(())
}

fn is_final(instance: &Value) -> bool {
    matches!(
        str_or_empty(&instance["status"]["phase"]),
        "Succeeded" | "Failed"
    )
}

/// The VM's `runStrategy`, or the equivalent of its older `running` field.
fn run_strategy(vm: &Value) -> &str {
    match vm["spec"]["runStrategy"].as_str() {
        Some(strategy) => strategy,
        None if vm["spec"]["running"] == true => "Always",
        None => "Halted",
    }
}

/// Sets `runStrategy` or `running`, whichever the VM uses: KubeVirt rejects VMs with both.
fn set_running(vm: &mut Value, running: bool) {
    if vm["spec"]["runStrategy"].is_string() {
        vm["spec"]["runStrategy"] = json!(if running { "Always" } else { "Halted" });
    } else {
        assign(&mut vm["spec"], json!({"running": running}));
    }
}

fn set_paused(instance: &mut Value, pause: bool) -> Result<(), String> {
    if instance["status"]["phase"] != "Running" {
        return Err("VMI is not running".to_owned());
    }
    let conditions = array_field_mut(object_field_mut(instance, "status"), "conditions");
    let paused_index = conditions
        .iter()
        .position(|condition| condition["type"] == "Paused");
    match (paused_index, pause) {
        (None, true) => conditions.push(json!({
            "type": "Paused", "status": "True", "reason": "PausedByUser", "lastTransitionTime": now_rfc3339(),
        })),
        (Some(index), false) => drop(conditions.remove(index)),
        (Some(_), true) => return Err("VMI is already paused".to_owned()),
        (None, false) => return Err("VMI is not paused".to_owned()),
    }
    Ok(())
}

fn change_volumes(spec: &mut Value, options: &Value, add: bool) -> Result<(), String> {
    let name = str_or_empty(&options["name"]);
    let exists = array_items(&spec["volumes"]).any(|volume| volume["name"] == name);
    if exists == add {
        let reason = if add {
            "already exists"
        } else {
            "does not exist"
        };
        return Err(format!("volume [{name}] {reason}"));
    }
    let mut volume = options["volumeSource"].clone();
    let mut disk = options["disk"].clone();
    let devices = object_field_mut(spec, "domain")
        .entry("devices")
        .or_insert(Value::Null);
    let disks = array_field_mut(ensure_object(devices), "disks");
    if add {
        assign(&mut disk, json!({"name": name}));
        disks.push(disk);
    } else {
        disks.retain(|disk| disk["name"] != name);
    }
    let volumes = array_field_mut(ensure_object(spec), "volumes");
    if add {
        assign(&mut volume, json!({"name": name}));
        volumes.push(volume);
    } else {
        volumes.retain(|volume| volume["name"] != name);
    }
    Ok(())
}
