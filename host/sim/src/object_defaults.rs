//! Default values that the real server fills in when an object is created, for the kinds where clients rely on them.

use base64::Engine as _;
use serde_json::{Value, json};

use crate::{
    go_types::LINE_BREAKS,
    json_accessors::{array_items, ensure_object, object_entries, str_or_empty},
    name_generation::hash,
    resource_registry::Resource,
    timestamps::now_rfc3339,
};

/// Fills in the default values. Objects of unknown kinds are not changed.
pub(crate) fn apply(resource: &Resource, value: &mut Value) {
    match (resource.group.as_str(), resource.plural.as_str()) {
        ("", "pods") => default_pod(value),
        ("", "namespaces") => {
            let name = value["metadata"]["name"].clone();
            value["metadata"]["labels"]["kubernetes.io/metadata.name"] = name;
            fill(&mut value["spec"], json!({"finalizers": ["kubernetes"]}));
            fill(&mut value["status"], json!({"phase": "Active"}));
        }
        ("", "services") => default_service(value),
        ("", "secrets") => default_secret(value),
        ("", "persistentvolumeclaims" | "persistentvolumes") => {
            fill(&mut value["status"], json!({"phase": "Pending"}));
        }
        ("apps", "deployments") => default_workload(
            value,
            json!({
                "replicas": 1, "revisionHistoryLimit": 10, "progressDeadlineSeconds": 600,
                "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}},
            }),
        ),
        ("apps", "replicasets" | "statefulsets") | ("", "replicationcontrollers") => {
            default_workload(value, json!({"replicas": 1}));
        }
        ("apps", "daemonsets") => default_workload(
            value,
            json!({
                "revisionHistoryLimit": 10,
                "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}},
            }),
        ),
        ("batch", "jobs") => {
            default_workload(
                value,
                json!({
                    "backoffLimit": 6, "completionMode": "NonIndexed", "completions": 1, "parallelism": 1,
                    "podReplacementPolicy": "TerminatingOrFailed", "suspend": false,
                }),
            );
            default_job_selector(value);
        }
        ("apiextensions.k8s.io", _) => default_crd(value),
        _ => {}
    }
}

pub(crate) fn fill(value: &mut Value, defaults: Value) {
    let map = ensure_object(value);
    let Value::Object(defaults) = defaults else {
        return;
    };
    for (key, default) in defaults {
        let slot = map.entry(key).or_insert(Value::Null);
        if slot.is_null() {
            *slot = default;
        }
    }
}

pub(crate) fn default_pod(value: &mut Value) {
    default_pod_spec(&mut value["spec"]);
    let qos_class = qos_class(&value["spec"]);
    let status = json!({"phase": "Pending", "qosClass": qos_class});
    fill(&mut value["status"], status);
}

fn qos_class(spec: &Value) -> &'static str {
    let mut has_resources = false;
    let mut is_guaranteed = true;
    for container in array_items(&spec["containers"]) {
        let (requests, limits) = (
            &container["resources"]["requests"],
            &container["resources"]["limits"],
        );
        has_resources |= requests.is_object() || limits.is_object();
        is_guaranteed &= ["cpu", "memory"].iter().all(|key| {
            let (request, limit) = (&requests[key], &limits[key]);
            !limit.is_null() && (request.is_null() || request == limit)
        });
    }
    match (has_resources, is_guaranteed) {
        (false, _) => "BestEffort",
        (true, true) => "Guaranteed",
        (true, false) => "Burstable",
    }
}

/// Makes a Job select its pods by its uid, unless it already has a selector.
fn default_job_selector(job: &mut Value) {
    if job["spec"]["manualSelector"] == true || !job["spec"]["selector"].is_null() {
        return;
    }
    let (uid, name) = (
        job["metadata"]["uid"].clone(),
        job["metadata"]["name"].clone(),
    );
    let spec = &mut job["spec"];
    spec["selector"] = json!({"matchLabels": {"batch.kubernetes.io/controller-uid": uid}});
    let labels = &mut spec["template"]["metadata"]["labels"];
    for prefix in ["batch.kubernetes.io/", ""] {
        labels[format!("{prefix}controller-uid")] = uid.clone();
        labels[format!("{prefix}job-name")] = name.clone();
    }
}

fn default_workload(value: &mut Value, spec_defaults: Value) {
    fill(&mut value["spec"], spec_defaults);
    let pod = &mut value["spec"]["template"]["spec"];
    if pod.is_object() {
        default_pod_spec(pod);
    }
}

fn default_pod_spec(spec: &mut Value) {
    fill(
        spec,
        json!({
            "dnsPolicy": "ClusterFirst", "enableServiceLinks": true, "preemptionPolicy": "PreemptLowerPriority",
            "priority": 0, "restartPolicy": "Always", "schedulerName": "default-scheduler", "securityContext": {},
            "serviceAccount": "default", "serviceAccountName": "default", "terminationGracePeriodSeconds": 30,
        }),
    );
    for list in ["containers", "initContainers"] {
        for container in items_mut(spec, list) {
            let name = str_or_empty(&container["image"]).rsplit('/').next();
            let is_tagged =
                name.is_some_and(|name| name.contains(':') && !name.ends_with(":latest"));
            fill(
                container,
                json!({
                    "imagePullPolicy": if is_tagged { "IfNotPresent" } else { "Always" },
                    "resources": {}, "terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File",
                }),
            );
            for port in items_mut(container, "ports") {
                fill(port, json!({"protocol": "TCP"}));
            }
        }
    }
}

fn items_mut<'a>(value: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> {
    let list = value.get_mut(key).and_then(Value::as_array_mut);
    list.into_iter().flatten()
}

fn default_service(value: &mut Value) {
    let uid = value["metadata"]["uid"].to_string();
    let spec = &mut value["spec"];
    fill(
        spec,
        json!({"type": "ClusterIP", "sessionAffinity": "None", "internalTrafficPolicy": "Cluster"}),
    );
    for port in items_mut(spec, "ports") {
        let target = port["port"].clone();
        fill(port, json!({"protocol": "TCP", "targetPort": target}));
    }
    if spec["type"] != "ExternalName" && spec.get("clusterIP").is_none() {
        spec["clusterIP"] = json!(cluster_ip(&uid));
    }
    if let Some(ip) = spec.get("clusterIP").cloned() {
        fill(
            spec,
            json!({"clusterIPs": [ip], "ipFamilies": ["IPv4"], "ipFamilyPolicy": "SingleStack"}),
        );
    }
    fill(&mut value["status"], json!({"loadBalancer": {}}));
}

/// A pseudo-random address in 10.96.0.0/12.
fn cluster_ip(uid: &str) -> String {
    let [a, b, c, ..] = hash(uid, 0).to_le_bytes();
    format!("10.{}.{b}.{}", 96 + a % 16, 1 + c % 254)
}

/// Moves the values from `stringData` to `data`, and sets the type. The server stores bytes, so `data` loses its line breaks.
pub(crate) fn default_secret(value: &mut Value) {
    fill(value, json!({"type": "Opaque"}));
    let data = value.get_mut("data").and_then(Value::as_object_mut);
    for encoded in data.into_iter().flat_map(|data| data.values_mut()) {
        if let Value::String(text) = encoded {
            text.retain(|character| !LINE_BREAKS.contains(&character));
        }
    }
    let plain = ensure_object(value)
        .remove("stringData")
        .unwrap_or_default();
    for (key, text) in object_entries(&plain) {
        let encoded = base64::engine::general_purpose::STANDARD.encode(str_or_empty(text));
        value["data"][key] = json!(encoded);
    }
}

pub(crate) fn default_crd(value: &mut Value) {
    let spec = &mut value["spec"];
    fill(spec, json!({"conversion": {"strategy": "None"}}));
    let kind = str_or_empty(&spec["names"]["kind"]).to_owned();
    let names = json!({"listKind": format!("{kind}List"), "singular": kind.to_lowercase()});
    fill(&mut spec["names"], names);
    let stored_versions: Vec<&Value> = array_items(&spec["versions"])
        .filter(|version| version["storage"] == true)
        .map(|version| &version["name"])
        .collect();
    let now = now_rfc3339();
    let condition = |kind: &str, reason: &str, message: &str| json!({"type": kind, "status": "True", "reason": reason, "message": message, "lastTransitionTime": now});
    value["status"] = json!({
        "acceptedNames": spec["names"],
        "storedVersions": stored_versions,
        "conditions": [
            condition("NamesAccepted", "NoConflicts", "no conflicts found"),
            condition("Established", "InitialNamesAccepted", "the initial names have been accepted"),
        ],
    });
}
