//! Server-side apply, with field ownership.
//!
//! `metadata.managedFields` records only managers that use apply. Creations, updates and other patches are not tracked,
//! so they never conflict with an apply. If a manager no longer applies a field, it is removed, unless another manager
//! owns it too.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::strategic;
use crate::{
    json_accessors::{array_items, object_entries, str_or_empty},
    status_errors::Status,
    timestamps::now_rfc3339,
};

/// Path to a field, with steps in the notation of fieldsV1: `f:data`, `f:k`, `k:{"name":"a"}`, `v:"x"`.
type FieldPath = Vec<String>;

/// Applies a configuration. `current` is null if the object does not exist yet. As on the real server, fails with 409
/// if another manager owns a field with a different value and `force` is off, and with 500 if a list item lacks its
/// key.
pub(crate) fn apply(
    current: &Value,
    config: &Value,
    manager: &str,
    force: bool,
    api_version: &str,
) -> Result<Value, Status> {
    let owned = applied_fields(config);
    let mut managers: Vec<Value> = array_items(&current["metadata"]["managedFields"])
        .cloned()
        .collect();
    let is_ours = |entry: &Value| entry["manager"] == manager && entry["operation"] == "Apply";
    let previously_owned = managers
        .iter()
        .find(|entry| is_ours(entry))
        .map(|entry| parse_fields_v1(&entry["fieldsV1"]))
        .unwrap_or_default();
    managers.retain(|entry| !is_ours(entry));

    let mut conflicts = Vec::new();
    for entry in &mut managers {
        let mut their_fields = parse_fields_v1(&entry["fieldsV1"]);
        let contested: Vec<FieldPath> = their_fields
            .intersection(&owned)
            .filter(|path| changes_field(current, config, path))
            .cloned()
            .collect();
        if contested.is_empty() {
            continue;
        }
        if force {
            their_fields.retain(|p| !contested.contains(p));
            entry["fieldsV1"] = to_fields_v1(&their_fields);
        } else {
            let name = str_or_empty(&entry["manager"]).to_owned();
            conflicts.extend(contested.iter().map(|p| (name.clone(), format_path(p))));
        }
    }
    if !conflicts.is_empty() {
        return Err(Status::apply_conflict(&conflicts));
    }

    let mut result = if current.is_object() {
        current.clone()
    } else {
        json!({})
    };
    for path in previously_owned.difference(&owned) {
        let shared = managers
            .iter()
            .any(|entry| parse_fields_v1(&entry["fieldsV1"]).contains(path));
        if !shared {
            remove(&mut result, path);
        }
    }
    overlay("", &mut result, config);
    // As on the real server, an apply without a change keeps the time of its manager, and so the resource version.
    if result == *current && owned == previously_owned {
        return Ok(result);
    }
    managers.push(json!({
        "manager": manager,
        "operation": "Apply",
        "apiVersion": api_version,
        "time": now_rfc3339(),
        "fieldsType": "FieldsV1",
        "fieldsV1": to_fields_v1(&owned),
    }));
    managers.retain(|entry| entry["fieldsV1"].as_object().is_some_and(|f| !f.is_empty()));
    result["metadata"]["managedFields"] = Value::Array(managers);
    Ok(result)
}

/// True if applying `config` changes the field at `path`.
fn changes_field(current: &Value, config: &Value, path: &[String]) -> bool {
    let (current_value, applied_value) = (lookup(current, path), lookup(config, path));
    // An empty map changes nothing when it is merged.
    let is_no_op = applied_value
        .and_then(Value::as_object)
        .is_some_and(Map::is_empty)
        && current_value.is_some_and(Value::is_object);
    current_value != applied_value && !is_no_op
}

/// Paths of all fields that an applied configuration sets.
fn applied_fields(config: &Value) -> BTreeSet<FieldPath> {
    let mut out = BTreeSet::new();
    let mut path = Vec::new();
    for (key, value) in object_entries(config) {
        if !matches!(key.as_str(), "kind" | "apiVersion") {
            path.push(format!("f:{key}"));
            collect_fields(key, value, &mut path, &mut out);
            path.pop();
        }
    }
    // Fields that identify the object belong to no manager.
    for name in [
        "name",
        "namespace",
        "uid",
        "resourceVersion",
        "creationTimestamp",
        "generation",
    ] {
        out.remove(&vec!["f:metadata".to_owned(), format!("f:{name}")]);
    }
    out
}

/// Adds the paths of the leaves of `value` to `out`. `field` is the key of `value`, which decides how a list is merged; it is
/// empty for a list item.
fn collect_fields(field: &str, value: &Value, path: &mut FieldPath, out: &mut BTreeSet<FieldPath>) {
    match value {
        Value::Object(map) if !map.is_empty() => {
            for (key, value) in map {
                path.push(format!("f:{key}"));
                collect_fields(key, value, path, out);
                path.pop();
            }
        }
        Value::Array(items) if strategic::is_set(field) => {
            for item in items {
                path.push(format!("v:{item}"));
                out.insert(path.clone());
                path.pop();
            }
        }
        Value::Array(items) => {
            let keys = strategic::list_keys(field, items.first());
            if keys.is_empty() {
                out.insert(path.clone());
                return;
            }
            for item in items {
                path.push(format!("k:{}", item_key(item, &keys)));
                collect_fields("", item, path, out);
                path.pop();
            }
        }
        _ => {
            out.insert(path.clone());
        }
    }
}

fn to_fields_v1(paths: &BTreeSet<FieldPath>) -> Value {
    let mut root = Map::new();
    for path in paths {
        let mut node = &mut root;
        for step in path {
            let next = node.entry(step.clone()).or_insert_with(|| json!({}));
            let Value::Object(map) = next else { break };
            node = map;
        }
    }
    Value::Object(root)
}

fn parse_fields_v1(fields_v1: &Value) -> BTreeSet<FieldPath> {
    fn walk(value: &Value, path: &mut FieldPath, out: &mut BTreeSet<FieldPath>) {
        match value.as_object() {
            Some(map) if !map.is_empty() => {
                for (key, value) in map {
                    path.push(key.clone());
                    walk(value, path, out);
                    path.pop();
                }
            }
            _ if path.is_empty() => {}
            _ => {
                out.insert(path.clone());
            }
        }
    }
    let mut out = BTreeSet::new();
    walk(fields_v1, &mut Vec::new(), &mut out);
    out
}

/// The key fields of a list item, with their values.
fn item_key(item: &Value, keys: &[&str]) -> Value {
    let values = keys.iter().map(|key| {
        let value = match (*key, &item[*key]) {
            // Two ports with the same number differ by their protocol, whose default is TCP.
            ("protocol", Value::Null) => json!("TCP"),
            (_, value) => value.clone(),
        };
        ((*key).to_owned(), value)
    });
    values.collect()
}

/// True if `step`, which begins with `k:` or `v:`, refers to this list item.
fn matches_step(item: &Value, step: &str) -> bool {
    if let Some(keys) = step.strip_prefix("k:") {
        let keys: Value = serde_json::from_str(keys).unwrap_or_default();
        let names: Vec<&str> = object_entries(&keys)
            .map(|(name, _)| name.as_str())
            .collect();
        !names.is_empty() && item_key(item, &names) == keys
    } else {
        step.strip_prefix("v:")
            .and_then(|v| serde_json::from_str::<Value>(v).ok())
            .is_some_and(|v| v == *item)
    }
}

fn lookup<'a>(value: &'a Value, path: &[String]) -> Option<&'a Value> {
    path.iter()
        .try_fold(value, |node, step| match step.strip_prefix("f:") {
            Some(key) => node.get(key),
            None => node
                .as_array()?
                .iter()
                .find(|item| matches_step(item, step)),
        })
}

/// Removes the field at `path`, and the maps and lists that become empty.
fn remove(value: &mut Value, path: &[String]) {
    let Some((step, rest)) = path.split_first() else {
        return;
    };
    if let Some(key) = step.strip_prefix("f:") {
        let Value::Object(map) = value else { return };
        if rest.is_empty() {
            map.remove(key);
        } else if let Some(child) = map.get_mut(key) {
            remove(child, rest);
            if child.as_object().is_some_and(Map::is_empty)
                || child.as_array().is_some_and(Vec::is_empty)
            {
                map.remove(key);
            }
        }
    } else if let Value::Array(list) = value {
        let Some(index) = list.iter().position(|item| matches_step(item, step)) else {
            return;
        };
        // Removing the key of a list item removes the whole item.
        let is_key = |field: &str| {
            step.strip_prefix("k:")
                .is_some_and(|keys| keys.contains(&format!("{field:?}")))
        };
        let removes_item = match rest {
            [] => true,
            [field] => field.strip_prefix("f:").is_some_and(is_key),
            _ => false,
        };
        if removes_item {
            list.remove(index);
        } else if let Some(item) = list.get_mut(index) {
            remove(item, rest);
        }
    }
}

/// Merges `config` into `target`. `field` is the key of both, which decides how a list is merged; it is empty for the root and
/// for a list item.
fn overlay(field: &str, target: &mut Value, config: &Value) {
    match (target, config) {
        (Value::Object(target), Value::Object(config)) => {
            for (key, value) in config {
                overlay(key, target.entry(key.clone()).or_insert(Value::Null), value);
            }
        }
        (Value::Array(target), Value::Array(config)) if strategic::is_set(field) => {
            for item in config {
                if !target.contains(item) {
                    target.push(item.clone());
                }
            }
        }
        (Value::Array(target), Value::Array(config))
            if !strategic::list_keys(field, config.first()).is_empty() =>
        {
            let keys = strategic::list_keys(field, config.first());
            for item in config {
                let applied_key = item_key(item, &keys);
                match target
                    .iter_mut()
                    .find(|existing| item_key(existing, &keys) == applied_key)
                {
                    Some(existing) => overlay("", existing, item),
                    None => target.push(item.clone()),
                }
            }
        }
        (target, config) => *target = config.clone(),
    }
}

/// Formats a path for conflict messages, such as `.data.k` or `.spec.containers[name="a"].image`.
fn format_path(path: &[String]) -> String {
    path.iter().fold(String::new(), |text, step| {
        if let Some(key) = step.strip_prefix("f:") {
            format!("{text}.{key}")
        } else if let Some(keys) = step.strip_prefix("k:") {
            let keys: Value = serde_json::from_str(keys).unwrap_or_default();
            let parts: Vec<String> = object_entries(&keys)
                .map(|(k, v)| format!("{k}={v}"))
                .collect();
            format!("{text}[{}]", parts.join(","))
        } else {
            format!(
                "{text}[{}]",
                step.strip_prefix("v:")
                    .map_or_else(String::new, |v| format!("={v}"))
            )
        }
    })
}

#[cfg(test)]
mod tests;
