//! `meta.k8s.io/v1` Table, with the columns that `kubectl get` prints.

use serde_json::{Value, json};

use crate::{
    json_accessors::{array_items, object_entries, str_or_empty},
    resource_registry::Resource,
    store::Object,
    verbs::{list_metadata, scale::format_selector},
};

/// The priority of a column that is always shown.
const ALWAYS: u8 = 0;
/// The priority of a column that is shown only with `-o wide`.
const WIDE_ONLY: u8 = 1;

/// A column with its cell for one object.
struct Column {
    name: &'static str,
    /// `string`, `integer` or `date`.
    kind: &'static str,
    priority: u8,
    cell: Value,
}

impl Column {
    fn new(name: &'static str, kind: &'static str, priority: u8, cell: impl Into<Value>) -> Self {
        Self {
            name,
            kind,
            priority,
            cell: cell.into(),
        }
    }
}

/// Renders objects as a table. If `with_definitions` is false, the column definitions are omitted, as in all but the
/// first event of a watch.
pub(crate) fn render<'a>(
    resource: &Resource,
    objects: impl Iterator<Item = &'a Object>,
    with_definitions: bool,
    include_object: &str,
) -> Value {
    let definitions: Vec<Value> = if with_definitions {
        // The columns do not depend on the object; only their cells do.
        columns_for(resource, &Value::Null)
            .iter()
            .map(|column| {
                let Column { name, kind, priority, .. } = column;
                let format = if *name == "Name" { "name" } else { "" };
                json!({"name": name, "type": kind, "format": format, "description": "", "priority": priority})
            })
            .collect()
    } else {
        Vec::new()
    };
    let rows: Vec<Value> = objects
        .map(|object| {
            let cells: Vec<Value> = columns_for(resource, &object.value)
                .into_iter()
                .map(|column| column.cell)
                .collect();
            let object = match include_object {
                "None" => Value::Null,
                "Object" => object.value.clone(),
                _ => json!({
                    "kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1",
                    "metadata": object.value["metadata"],
                }),
            };
            json!({"cells": cells, "object": object})
        })
        .collect();
    json!({
        "kind": "Table", "apiVersion": "meta.k8s.io/v1", "metadata": {}, "columnDefinitions": definitions, "rows": rows,
    })
}

/// Adds the metadata of the list.
pub(crate) fn with_metadata(
    mut table: Value,
    revision: u64,
    continue_token: Option<String>,
    remaining: Option<usize>,
) -> Value {
    table["metadata"] = list_metadata(revision, continue_token, remaining);
    table
}

fn text(name: &'static str, cell: impl Into<Value>) -> Column {
    Column::new(name, "string", ALWAYS, cell)
}

fn wide(name: &'static str, cell: impl Into<Value>) -> Column {
    Column::new(name, "string", WIDE_ONLY, cell)
}

fn count(name: &'static str, value: &Value) -> Column {
    Column::new(name, "integer", ALWAYS, number(value))
}

fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or(0)
}

fn selector(spec: &Value) -> Column {
    wide("Selector", or_none(format_selector(&spec["selector"])))
}

fn columns_for(resource: &Resource, value: &Value) -> Vec<Column> {
    let (metadata, spec) = (&value["metadata"], &value["spec"]);
    let name = text("Name", str_or_empty(&metadata["name"]));
    let kind = text("Type", str_or_empty(&value["type"]));
    let age = text("Age", age(&metadata["creationTimestamp"]));
    let entries = |field: &str| object_entries(&value[field]).count();
    match (resource.group.as_str(), resource.plural.as_str()) {
        ("", "pods") => pod_columns(value, name, age),
        ("", "nodes") => node_columns(value, name, age),
        ("", "namespaces") => vec![
            name,
            text("Status", str_or_empty(&value["status"]["phase"])),
            age,
        ],
        ("", "configmaps") => vec![
            name,
            text("Data", entries("data") + entries("binaryData")),
            age,
        ],
        ("", "secrets") => vec![name, kind, text("Data", entries("data")), age],
        ("", "services") => vec![
            name,
            text("Type", str_or_empty(&spec["type"])),
            text("Cluster-IP", or_none(str_or_empty(&spec["clusterIP"]))),
            text("External-IP", or_none("")),
            text("Port(s)", or_none(ports(&spec["ports"]))),
            age,
            selector(spec),
        ],
        ("", "events") => {
            let involved = &value["involvedObject"];
            let object = str_or_empty(&involved["kind"]).to_lowercase();
            vec![
                text("Last Seen", self::age(&value["lastTimestamp"])),
                kind,
                text("Reason", str_or_empty(&value["reason"])),
                text(
                    "Object",
                    format!("{object}/{}", str_or_empty(&involved["name"])),
                ),
                text("Message", str_or_empty(&value["message"])),
                wide("Name", str_or_empty(&metadata["name"])),
            ]
        }
        ("coordination.k8s.io", "leases") => {
            vec![
                name,
                text("Holder", str_or_empty(&spec["holderIdentity"])),
                age,
            ]
        }
        ("", "serviceaccounts") => {
            let secrets = array_items(&value["secrets"]).count();
            vec![
                name,
                Column::new("Secrets", "integer", ALWAYS, secrets),
                age,
            ]
        }
        ("apiextensions.k8s.io", _) => {
            let created = str_or_empty(&metadata["creationTimestamp"]);
            vec![name, Column::new("Created At", "date", ALWAYS, created)]
        }
        ("apps" | "batch" | "", plural) => workload_columns(plural, value, name, age),
        _ => vec![name, age],
    }
}

/// Columns for kinds with a pod template.
fn workload_columns(plural: &str, value: &Value, name: Column, age: Column) -> Vec<Column> {
    let (spec, status) = (&value["spec"], &value["status"]);
    let pod = &spec["template"]["spec"];
    let ratio = |name, part: &Value, total| text(name, format!("{}/{total}", number(part)));
    let ready = || ratio("Ready", &status["readyReplicas"], number(&spec["replicas"]));
    let mut columns = vec![name];
    columns.extend(match plural {
        "deployments" => vec![
            ready(),
            text("Up-to-date", number(&status["updatedReplicas"])),
            text("Available", number(&status["availableReplicas"])),
        ],
        "replicasets" | "replicationcontrollers" => vec![
            count("Desired", &spec["replicas"]),
            count("Current", &status["replicas"]),
            count("Ready", &status["readyReplicas"]),
        ],
        "statefulsets" => vec![ready()],
        "daemonsets" => vec![
            count("Desired", &status["desiredNumberScheduled"]),
            count("Current", &status["currentNumberScheduled"]),
            count("Ready", &status["numberReady"]),
            count("Up-to-date", &status["updatedNumberScheduled"]),
            count("Available", &status["numberAvailable"]),
            text(
                "Node Selector",
                or_none(format_selector(&pod["nodeSelector"])),
            ),
        ],
        "jobs" => {
            let started = &status["startTime"];
            let duration = if started.is_null() {
                String::new()
            } else {
                self::age(started)
            };
            let completions = spec["completions"].as_i64().unwrap_or(1);
            vec![
                text("Status", job_status(status)),
                ratio("Completions", &status["succeeded"], completions),
                text("Duration", duration),
            ]
        }
        _ => {
            columns.push(age);
            return columns;
        }
    });
    columns.extend([
        age,
        wide("Containers", join_field(&pod["containers"], "name")),
        wide("Images", join_field(&pod["containers"], "image")),
    ]);
    if plural != "statefulsets" {
        columns.push(selector(spec));
    }
    columns
}

fn pod_columns(value: &Value, name: Column, age: Column) -> Vec<Column> {
    let (spec, status) = (&value["spec"], &value["status"]);
    let total = array_items(&spec["containers"]).count();
    let statuses = || array_items(&status["containerStatuses"]);
    let ready = statuses().filter(|c| c["ready"] == true).count();
    let restarts: i64 = statuses().filter_map(|c| c["restartCount"].as_i64()).sum();
    let waiting = statuses().find_map(|c| c["state"]["waiting"]["reason"].as_str());
    let phase = str_or_empty(&status["phase"]);
    let display_status = if !value["metadata"]["deletionTimestamp"].is_null() {
        "Terminating"
    } else if let Some(reason) = waiting.or(status["reason"].as_str()) {
        reason
    } else {
        match phase {
            "Succeeded" => "Completed",
            "Pending" if spec["nodeName"].is_string() => "ContainerCreating",
            phase => phase,
        }
    };
    vec![
        name,
        text("Ready", format!("{ready}/{total}")),
        text("Status", display_status),
        text("Restarts", restarts.to_string()),
        age,
        wide("IP", or_none(str_or_empty(&status["podIP"]))),
        wide("Node", or_none(str_or_empty(&spec["nodeName"]))),
        wide(
            "Nominated Node",
            or_none(str_or_empty(&status["nominatedNodeName"])),
        ),
        wide("Readiness Gates", or_none("")),
    ]
}

fn node_columns(value: &Value, name: Column, age: Column) -> Vec<Column> {
    let status = &value["status"];
    let ready = array_items(&status["conditions"]).find(|c| c["type"] == "Ready");
    let mut state = match ready.map(|c| c["status"] == "True") {
        Some(true) => "Ready".to_owned(),
        Some(false) => "NotReady".to_owned(),
        None => "Unknown".to_owned(),
    };
    if value["spec"]["unschedulable"] == true {
        state.push_str(",SchedulingDisabled");
    }
    let roles: Vec<&str> = object_entries(&value["metadata"]["labels"])
        .filter_map(|(key, _)| key.strip_prefix("node-role.kubernetes.io/"))
        .collect();
    let address = |kind: &str| {
        let address = array_items(&status["addresses"]).find(|address| address["type"] == kind);
        or_none(address.map_or("", |address| str_or_empty(&address["address"])))
    };
    let info = |field: &str| match str_or_empty(&status["nodeInfo"][field]) {
        "" => "<unknown>",
        text => text,
    };
    vec![
        name,
        text("Status", state),
        text("Roles", or_none(roles.join(","))),
        age,
        text(
            "Version",
            str_or_empty(&status["nodeInfo"]["kubeletVersion"]),
        ),
        wide("Internal-IP", address("InternalIP")),
        wide("External-IP", address("ExternalIP")),
        wide("OS-Image", info("osImage")),
        wide("Kernel-Version", info("kernelVersion")),
        wide("Container-Runtime", info("containerRuntimeVersion")),
    ]
}

fn job_status(status: &Value) -> &'static str {
    let is_true = |kind: &&str| {
        array_items(&status["conditions"]).any(|c| c["type"] == *kind && c["status"] == "True")
    };
    let condition_types = ["Complete", "Failed", "Suspended"];
    condition_types
        .into_iter()
        .find(is_true)
        .unwrap_or("Running")
}

fn or_none(text: impl Into<String>) -> String {
    let text = text.into();
    if text.is_empty() {
        "<none>".to_owned()
    } else {
        text
    }
}

fn join_field(list: &Value, field: &str) -> String {
    let parts: Vec<&str> = array_items(list)
        .map(|item| str_or_empty(&item[field]))
        .collect();
    parts.join(",")
}

fn ports(list: &Value) -> String {
    let port = |port: &Value| {
        let node = port["nodePort"].as_i64();
        let node = node.map_or_else(String::new, |node| format!(":{node}"));
        let protocol = port["protocol"].as_str().unwrap_or("TCP");
        format!("{}{node}/{protocol}", port["port"])
    };
    let parts: Vec<String> = array_items(list).map(port).collect();
    parts.join(",")
}

/// Time since a timestamp in kubectl's format: `5s`, `3m20s`, `2d4h`.
fn age(timestamp: &Value) -> String {
    match str_or_empty(timestamp).parse::<jiff::Timestamp>() {
        Ok(timestamp) => human_duration(jiff::Timestamp::now().as_second() - timestamp.as_second()),
        Err(_) => "<unknown>".to_owned(),
    }
}

fn human_duration(seconds: i64) -> String {
    let s = seconds.max(0);
    let two_units = |big: i64, unit: &str, small: i64, small_unit: &str| {
        if small == 0 {
            format!("{big}{unit}")
        } else {
            format!("{big}{unit}{small}{small_unit}")
        }
    };
    let (minutes, hours, days) = (s / 60, s / 3600, s / 86_400);
    match s {
        _ if s < 120 => format!("{s}s"),
        _ if minutes < 10 => two_units(minutes, "m", s % 60, "s"),
        _ if minutes < 180 => format!("{minutes}m"),
        _ if hours < 8 => two_units(hours, "h", minutes % 60, "m"),
        _ if hours < 48 => format!("{hours}h"),
        _ if days < 8 => two_units(days, "d", hours % 24, "h"),
        _ if days < 730 => format!("{days}d"),
        _ => two_units(days / 365, "y", days % 365, "d"),
    }
}

#[cfg(test)]
mod tests;
