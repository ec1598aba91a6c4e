//! `meta.k8s.io/v1` Table, with the columns that `kubectl get` prints.

use serde_json::{Value, json};

use crate::{
    json::{entries_of, items_of, text_of},
    registry::Resource,
    store::Object,
    verbs::{list_metadata, scale::selector_text},
};

/// A column with its cell for one object.
struct Column {
    name: &'static str,
    /// `string`, `integer` or `date`.
    kind: &'static str,
    /// 1 = only with `-o wide`.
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
    columns: bool,
    include_object: &str,
) -> Value {
    let definitions: Vec<Value> = if columns {
        columns_of(resource, &Value::Null)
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
            let columns = columns_of(resource, &object.value).into_iter();
            let cells: Vec<Value> = columns.map(|column| column.cell).collect();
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
    next: Option<String>,
    remaining: Option<usize>,
) -> Value {
    table["metadata"] = list_metadata(revision, next, remaining);
    table
}

fn text(name: &'static str, cell: impl Into<Value>) -> Column {
    Column::new(name, "string", 0, cell)
}

fn wide(name: &'static str, cell: impl Into<Value>) -> Column {
    Column::new(name, "string", 1, cell)
}

fn count(name: &'static str, value: &Value) -> Column {
    Column::new(name, "integer", 0, number(value))
}

fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or(0)
}

fn selector(spec: &Value) -> Column {
    wide("Selector", or_none(selector_text(&spec["selector"])))
}

fn columns_of(resource: &Resource, value: &Value) -> Vec<Column> {
    let (metadata, spec) = (&value["metadata"], &value["spec"]);
    let name = text("Name", text_of(&metadata["name"]));
    let kind = text("Type", text_of(&value["type"]));
    let age = text("Age", age(&metadata["creationTimestamp"]));
    let entries = |field: &str| entries_of(&value[field]).count();
    match (resource.group.as_str(), resource.plural.as_str()) {
        ("", "pods") => pod_columns(value, name, age),
        ("", "nodes") => node_columns(value, name, age),
        ("", "namespaces") => vec![
            name,
            text("Status", text_of(&value["status"]["phase"])),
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
            text("Type", text_of(&spec["type"])),
            text("Cluster-IP", or_none(text_of(&spec["clusterIP"]))),
            text("External-IP", or_none("")),
            text("Port(s)", or_none(ports(&spec["ports"]))),
            age,
            selector(spec),
        ],
        ("", "events") => {
            let about = &value["involvedObject"];
            let object = text_of(&about["kind"]).to_lowercase();
            vec![
                text("Last Seen", self::age(&value["lastTimestamp"])),
                kind,
                text("Reason", text_of(&value["reason"])),
                text("Object", format!("{object}/{}", text_of(&about["name"]))),
                text("Message", text_of(&value["message"])),
                wide("Name", text_of(&metadata["name"])),
            ]
        }
        ("coordination.k8s.io", "leases") => {
            vec![name, text("Holder", text_of(&spec["holderIdentity"])), age]
        }
        ("", "serviceaccounts") => {
            let secrets = items_of(&value["secrets"]).count();
            vec![name, Column::new("Secrets", "integer", 0, secrets), age]
        }
        ("apiextensions.k8s.io", _) => {
            let created = text_of(&metadata["creationTimestamp"]);
            vec![name, Column::new("Created At", "date", 0, created)]
        }
        ("apps" | "batch" | "", plural) => workload_columns(plural, value, name, age),
        _ => vec![name, age],
    }
}

/// Columns for kinds with a pod template.
fn workload_columns(plural: &str, value: &Value, name: Column, age: Column) -> Vec<Column> {
    let (spec, status) = (&value["spec"], &value["status"]);
    let pod = &spec["template"]["spec"];
    let share = |name, part: &Value, whole| text(name, format!("{}/{whole}", number(part)));
    let ready = || share("Ready", &status["readyReplicas"], number(&spec["replicas"]));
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
                or_none(selector_text(&pod["nodeSelector"])),
            ),
        ],
        "jobs" => {
            let started = &status["startTime"];
            let duration = if started.is_null() {
                String::new()
            } else {
                self::age(started)
            };
            let wanted = spec["completions"].as_i64().unwrap_or(1);
            vec![
                text("Status", job_status(status)),
                share("Completions", &status["succeeded"], wanted),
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
        wide("Containers", joined(&pod["containers"], "name")),
        wide("Images", joined(&pod["containers"], "image")),
    ]);
    if plural != "statefulsets" {
        columns.push(selector(spec));
    }
    columns
}

fn pod_columns(value: &Value, name: Column, age: Column) -> Vec<Column> {
    let (spec, status) = (&value["spec"], &value["status"]);
    let all = items_of(&spec["containers"]).count();
    let statuses = || items_of(&status["containerStatuses"]);
    let ready = statuses().filter(|c| c["ready"] == true).count();
    let restarts: i64 = statuses().filter_map(|c| c["restartCount"].as_i64()).sum();
    let waiting = statuses().find_map(|c| c["state"]["waiting"]["reason"].as_str());
    let phase = text_of(&status["phase"]);
    let shown = if !value["metadata"]["deletionTimestamp"].is_null() {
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
        text("Ready", format!("{ready}/{all}")),
        text("Status", shown),
        text("Restarts", restarts.to_string()),
        age,
        wide("IP", or_none(text_of(&status["podIP"]))),
        wide("Node", or_none(text_of(&spec["nodeName"]))),
        wide(
            "Nominated Node",
            or_none(text_of(&status["nominatedNodeName"])),
        ),
        wide("Readiness Gates", or_none("")),
    ]
}

fn node_columns(value: &Value, name: Column, age: Column) -> Vec<Column> {
    let status = &value["status"];
    let ready = items_of(&status["conditions"]).find(|c| c["type"] == "Ready");
    let mut state = match ready.map(|c| c["status"] == "True") {
        Some(true) => "Ready".to_owned(),
        Some(false) => "NotReady".to_owned(),
        None => "Unknown".to_owned(),
    };
    if value["spec"]["unschedulable"] == true {
        state.push_str(",SchedulingDisabled");
    }
    let roles: Vec<&str> = entries_of(&value["metadata"]["labels"])
        .filter_map(|(key, _)| key.strip_prefix("node-role.kubernetes.io/"))
        .collect();
    let address = |kind: &str| {
        let address = items_of(&status["addresses"]).find(|a| a["type"] == kind);
        or_none(address.map_or("", |a| text_of(&a["address"])))
    };
    let info = |field: &str| match text_of(&status["nodeInfo"][field]) {
        "" => "<unknown>",
        text => text,
    };
    vec![
        name,
        text("Status", state),
        text("Roles", or_none(roles.join(","))),
        age,
        text("Version", text_of(&status["nodeInfo"]["kubeletVersion"])),
        wide("Internal-IP", address("InternalIP")),
        wide("External-IP", address("ExternalIP")),
        wide("OS-Image", info("osImage")),
        wide("Kernel-Version", info("kernelVersion")),
        wide("Container-Runtime", info("containerRuntimeVersion")),
    ]
}

fn job_status(status: &Value) -> &'static str {
    let is = |kind: &&str| {
        items_of(&status["conditions"]).any(|c| c["type"] == *kind && c["status"] == "True")
    };
    let ends = ["Complete", "Failed", "Suspended"];
    ends.into_iter().find(is).unwrap_or("Running")
}

fn or_none(text: impl Into<String>) -> String {
    let text = text.into();
    if text.is_empty() {
        "<none>".to_owned()
    } else {
        text
    }
}

fn joined(list: &Value, field: &str) -> String {
    let parts: Vec<&str> = items_of(list).map(|item| text_of(&item[field])).collect();
    parts.join(",")
}

fn ports(list: &Value) -> String {
    let port = |port: &Value| {
        let node = port["nodePort"].as_i64();
        let node = node.map_or_else(String::new, |node| format!(":{node}"));
        let protocol = port["protocol"].as_str().unwrap_or("TCP");
        format!("{}{node}/{protocol}", port["port"])
    };
    let parts: Vec<String> = items_of(list).map(port).collect();
    parts.join(",")
}

/// Time since a timestamp in kubectl's format: `5s`, `3m20s`, `2d4h`.
fn age(timestamp: &Value) -> String {
    match text_of(timestamp).parse::<jiff::Timestamp>() {
        Ok(then) => human(jiff::Timestamp::now().as_second() - then.as_second()),
        Err(_) => "<unknown>".to_owned(),
    }
}

fn human(seconds: i64) -> String {
    let s = seconds.max(0);
    let two = |big: i64, unit: &str, small: i64, small_unit: &str| {
        if small == 0 {
            format!("{big}{unit}")
        } else {
            format!("{big}{unit}{small}{small_unit}")
        }
    };
    let (minutes, hours, days) = (s / 60, s / 3600, s / 86_400);
    match s {
        _ if s < 120 => format!("{s}s"),
        _ if minutes < 10 => two(minutes, "m", s % 60, "s"),
        _ if minutes < 180 => format!("{minutes}m"),
        _ if hours < 8 => two(hours, "h", minutes % 60, "m"),
        _ if hours < 48 => format!("{hours}h"),
        _ if days < 8 => two(days, "d", hours % 24, "h"),
        _ if days < 730 => format!("{days}d"),
        _ => two(days / 365, "y", days % 365, "d"),
    }
}

#[cfg(test)]
mod tests;
