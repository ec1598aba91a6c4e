//! KubeVirt's subresource API, `subresources.kubevirt.io`: starts, stops and pauses VMs, and changes their volumes. As
//! in virt-api, each request changes the stored VM or its instance, and the controllers do the rest.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use serde_json::{Value, json};

use crate::{
    answer::Answer,
    handle::Call,
    json::{as_object, assign, items_of, list, object, text_of},
    registry::Resource,
    status::Status,
    store::{Change, Object},
    time::now_rfc3339,
};

pub(crate) const GROUP: &str = "subresources.kubevirt.io";

const OF_MACHINES: &[&str] = &["start", "stop", "restart", "addvolume", "removevolume"];
const OF_INSTANCES: &[&str] = &["pause", "unpause", "addvolume", "removevolume"];

/// Definitions for the registry. The group has no objects of its own, and therefore no kinds.
pub(crate) fn definitions() -> [Value; 2] {
    let resources = [
        ("virtualmachines", OF_MACHINES),
        ("virtualmachineinstances", OF_INSTANCES),
    ];
    resources.map(|(plural, subresources)| {
        let served = subresources
            .iter()
            .map(|name| ((*name).to_owned(), json!({})));
        let served: Value = served.collect::<serde_json::Map<_, _>>().into();
        json!({"spec": {
            "group": GROUP, "names": {"plural": plural}, "scope": "Namespaced",
            "versions": [{"name": "v1", "subresources": served}],
        }})
    })
}

pub(super) fn run(call: &Call<'_>, verb: &str, body: &Bytes) -> Result<Answer, Status> {
    if !call.resource.has_subresource(call.subresource) {
        return Err(Status::nothing_there());
    }
    if verb != "update" {
        return Err(Status::method_not_allowed());
    }
    let options = super::decode(call, body)?;
    let stored = |plural: &str| {
        let found = call.shared.store.resource("kubevirt.io", "v1", plural);
        found.ok_or_else(Status::nothing_there)
    };
    let of = stored(&call.resource.plural)?;
    let instances = stored("virtualmachineinstances")?;
    // A VM with the Manual strategy keeps that strategy, and starts only on request.
    let is_manual = find(call, &of).is_some_and(|machine| strategy(&machine.value) == "Manual");
    match call.subresource {
        "restart" => {
            delete_instance(call, &instances)?;
            if is_manual {
                change(call, &of, |machine| {
                    request_start(machine, false);
                    Ok(())
                })?;
            }
        }
        "start" => {
            let instance = find(call, &instances);
            let is_running = instance.is_some_and(|instance| !is_final(&instance.value));
            let starts_paused = options["paused"] == true;
            change(call, &of, |machine| {
                if is_running || !(is_manual || strategy(machine) == "Halted") {
                    return Err("VM is already running".to_owned());
                }
                if !is_manual {
                    set_running(machine, true);
                }
                if is_manual || starts_paused {
                    request_start(machine, starts_paused);
                }
                Ok(())
            })?;
        }
        "stop" if is_manual => delete_instance(call, &instances)?,
        "stop" => change(call, &of, |machine| {
            if strategy(machine) == "Halted" {
                return Err("VM is not running".to_owned());
            }
            set_running(machine, false);
            Ok(())
        })?,
        "pause" | "unpause" => change(call, &of, |instance| {
            pause(instance, call.subresource == "pause")
        })?,
        _ => change(call, &of, |changed| {
            let instance = match &*of.plural {
                "virtualmachines" => object(changed, "spec")
                    .entry("template")
                    .or_insert(Value::Null),
                _ => changed,
            };
            let spec = as_object(instance).entry("spec").or_insert(Value::Null);
            change_volumes(spec, &options, call.subresource == "addvolume")
        })?,
    }
    Ok(Answer::empty(StatusCode::ACCEPTED))
}

fn find(call: &Call<'_>, of: &Arc<Resource>) -> Option<Arc<Object>> {
    let store = &call.shared.store;
    let found = store.rewrite(of, call.namespace, call.name, |_| Change::Keep);
    found.map(|found| Arc::clone(found.object()))
}

/// Modifies the stored object. If `mutate` fails, its message becomes a 409 Conflict.
fn change(
    call: &Call<'_>,
    of: &Arc<Resource>,
    next: impl Fn(&mut Value) -> Result<(), String>,
) -> Result<(), Status> {
    let store = &call.shared.store;
    let changed = store.update(of, call.namespace, call.name, |current| {
        let mut value = current.value.clone();
        next(&mut value).map_err(|why| Status::conflict(of, call.name, &why))?;
        if value["spec"] != current.value["spec"] {
            let generation = value["metadata"]["generation"].as_i64().unwrap_or(0) + 1;
            value["metadata"]["generation"] = json!(generation);
        }
        Ok(Change::Replace(value))
    })?;
    changed.map_or_else(|| Err(Status::not_found(of, call.name)), |_| Ok(()))
}

fn request_start(machine: &mut Value, paused: bool) {
    let request = json!({"action": "Start", "data": {"paused": paused.to_string()}});
    object(machine, "status").insert("stateChangeRequests".to_owned(), json!([request]));
}

/// Deletes a VM's instance. The VM's controller creates a new instance if the VM should run.
fn delete_instance(call: &Call<'_>, instances: &Arc<Resource>) -> Result<(), Status> {
    let Some(instance) = find(call, instances) else {
        return Err(Status::conflict(instances, call.name, "VM is not running"));
    };
    let store = &call.shared.store;
    super::delete_now_or_gracefully(store, instances, call.namespace, call.name, instance.uid());
    Ok(())
}

fn is_final(instance: &Value) -> bool {
    matches!(
        text_of(&instance["status"]["phase"]),
        "Succeeded" | "Failed"
    )
}

/// The VM's `runStrategy`, or the equivalent of its older `running` field.
fn strategy(machine: &Value) -> &str {
    match machine["spec"]["runStrategy"].as_str() {
        Some(strategy) => strategy,
        None if machine["spec"]["running"] == true => "Always",
        None => "Halted",
    }
}

/// Sets `runStrategy` or `running`, whichever the VM uses: KubeVirt rejects VMs with both.
fn set_running(machine: &mut Value, runs: bool) {
    if machine["spec"]["runStrategy"].is_string() {
        machine["spec"]["runStrategy"] = json!(if runs { "Always" } else { "Halted" });
    } else {
        assign(&mut machine["spec"], json!({"running": runs}));
    }
}

fn pause(instance: &mut Value, pauses: bool) -> Result<(), String> {
    if instance["status"]["phase"] != "Running" {
        return Err("VMI is not running".to_owned());
    }
    let conditions = list(object(instance, "status"), "conditions");
    let paused = conditions.iter().position(|one| one["type"] == "Paused");
    match (paused, pauses) {
        (None, true) => conditions.push(json!({
            "type": "Paused", "status": "True", "reason": "PausedByUser", "lastTransitionTime": now_rfc3339(),
        })),
        (Some(at), false) => drop(conditions.remove(at)),
        (Some(_), true) => return Err("VMI is already paused".to_owned()),
        (None, false) => return Err("VMI is not paused".to_owned()),
    }
    Ok(())
}

fn change_volumes(spec: &mut Value, options: &Value, adds: bool) -> Result<(), String> {
    let name = text_of(&options["name"]);
    let is_there = items_of(&spec["volumes"]).any(|volume| volume["name"] == name);
    if is_there == adds {
        let why = if adds {
            "already exists"
        } else {
            "does not exist"
        };
        return Err(format!("volume [{name}] {why}"));
    }
    let mut volume = options["volumeSource"].clone();
    let mut disk = options["disk"].clone();
    let devices = object(spec, "domain")
        .entry("devices")
        .or_insert(Value::Null);
    let disks = list(as_object(devices), "disks");
    if adds {
        assign(&mut disk, json!({"name": name}));
        disks.push(disk);
    } else {
        disks.retain(|disk| disk["name"] != name);
    }
    let volumes = list(as_object(spec), "volumes");
    if adds {
        assign(&mut volume, json!({"name": name}));
        volumes.push(volume);
    } else {
        volumes.retain(|volume| volume["name"] != name);
    }
    Ok(())
}
