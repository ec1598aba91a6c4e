//! Server-side apply, with field ownership.
//!
//! `metadata.managedFields` records only managers that use apply. Creations, updates and other patches are not tracked,
//! so they never conflict with an apply. If a manager no longer applies a field, it is removed, unless another manager
//! owns it too.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::strategic;
use crate::{
    json::{entries_of, items_of, text_of},
    status::Status,
    time::now_rfc3339,
};

/// Path to a field, with steps in the notation of fieldsV1: `f:data`, `f:k`, `k:{"name":"a"}`, `v:"x"`.
type FieldPath = Vec<String>;

/// Applies a configuration. `current` is null if the object does not exist yet. As on the real server, fails with 409
/// if another manager owns a field with a different value and `force` is off, and with 500 if a list item lacks its
/// key.
pub(crate) fn apply(
    current: &Value,
    wanted: &Value,
    manager: &str,
    force: bool,
    api_version: &str,
) -> Result<Value, Status> {
    let owned = fields(wanted);
    let mut managers: Vec<Value> = items_of(&current["metadata"]["managedFields"])
        .cloned()
        .collect();
    let is_ours = |entry: &Value| entry["manager"] == manager && entry["operation"] == "Apply";
    let before = managers
        .iter()
        .find(|e| is_ours(e))
        .map(|e| paths(&e["fieldsV1"]))
        .unwrap_or_default();
    managers.retain(|e| !is_ours(e));

    let mut conflicts = Vec::new();
    for entry in &mut managers {
        let mut theirs = paths(&entry["fieldsV1"]);
        let contested: Vec<FieldPath> = theirs
            .intersection(&owned)
            .filter(|p| {
                let (is, wanted) = (lookup(current, p), lookup(wanted, p));
                // An empty map changes nothing when it is merged, so it is no conflict.
                let nothing = wanted.and_then(Value::as_object).is_some_and(Map::is_empty)
                    && is.is_some_and(Value::is_object);
                is != wanted && !nothing
            })
            .cloned()
            .collect();
        if contested.is_empty() {
            continue;
        }
        if force {
            theirs.retain(|p| !contested.contains(p));
            entry["fieldsV1"] = fields_v1(&theirs);
        } else {
            let name = text_of(&entry["manager"]).to_owned();
            conflicts.extend(contested.iter().map(|p| (name.clone(), display(p))));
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
    for path in before.difference(&owned) {
        let shared = managers
            .iter()
            .any(|e| paths(&e["fieldsV1"]).contains(path));
        if !shared {
            remove(&mut result, path);
        }
    }
    overlay("", &mut result, wanted);
    managers.push(json!({
        "manager": manager,
        "operation": "Apply",
        "apiVersion": api_version,
        "time": now_rfc3339(),
        "fieldsType": "FieldsV1",
        "fieldsV1": fields_v1(&owned),
    }));
    managers.retain(|e| e["fieldsV1"].as_object().is_some_and(|f| !f.is_empty()));
    result["metadata"]["managedFields"] = Value::Array(managers);
    Ok(result)
}

/// Paths of all fields that an applied configuration sets.
fn fields(wanted: &Value) -> BTreeSet<FieldPath> {
    let mut out = BTreeSet::new();
    let mut path = Vec::new();
    for (key, value) in entries_of(wanted) {
        if !matches!(key.as_str(), "kind" | "apiVersion") {
            path.push(format!("f:{key}"));
            collect(key, value, &mut path, &mut out);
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

fn collect(field: &str, value: &Value, path: &mut FieldPath, out: &mut BTreeSet<FieldPath>) {
    match value {
        Value::Object(map) if !map.is_empty() => {
            for (key, value) in map {
                path.push(format!("f:{key}"));
                collect(key, value, path, out);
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
                path.push(format!("k:{}", identity(item, &keys)));
                collect("", item, path, out);
                path.pop();
            }
        }
        _ => {
            out.insert(path.clone());
        }
    }
}

fn fields_v1(paths: &BTreeSet<FieldPath>) -> Value {
    let mut root = Map::new();
    for path in paths {
        let mut at = &mut root;
        for step in path {
            let next = at.entry(step.clone()).or_insert_with(|| json!({}));
            let Value::Object(map) = next else { break };
            at = map;
        }
    }
    Value::Object(root)
}

fn paths(fields_v1: &Value) -> BTreeSet<FieldPath> {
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
fn identity(item: &Value, keys: &[&str]) -> Value {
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
fn is_item(item: &Value, step: &str) -> bool {
    if let Some(keys) = step.strip_prefix("k:") {
        let keys: Value = serde_json::from_str(keys).unwrap_or_default();
        let names: Vec<&str> = entries_of(&keys).map(|(name, _)| name.as_str()).collect();
        !names.is_empty() && identity(item, &names) == keys
    } else {
        step.strip_prefix("v:")
            .and_then(|v| serde_json::from_str::<Value>(v).ok())
            .is_some_and(|v| v == *item)
    }
}

fn lookup<'a>(value: &'a Value, path: &[String]) -> Option<&'a Value> {
    path.iter()
        .try_fold(value, |at, step| match step.strip_prefix("f:") {
            Some(key) => at.get(key),
            None => at.as_array()?.iter().find(|item| is_item(item, step)),
        })
}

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
        let Some(at) = list.iter().position(|item| is_item(item, step)) else {
            return;
        };
        // Removing the key of a list item removes the whole item.
        let is_key = |field: &str| {
            step.strip_prefix("k:")
                .is_some_and(|keys| keys.contains(&format!("{field:?}")))
        };
        let gone = match rest {
            [] => true,
            [field] => field.strip_prefix("f:").is_some_and(is_key),
            _ => false,
        };
        if gone {
            list.remove(at);
        } else if let Some(item) = list.get_mut(at) {
            remove(item, rest);
        }
    }
}

fn overlay(field: &str, target: &mut Value, wanted: &Value) {
    match (target, wanted) {
        (Value::Object(target), Value::Object(wanted)) => {
            for (key, value) in wanted {
                overlay(key, target.entry(key.clone()).or_insert(Value::Null), value);
            }
        }
        (Value::Array(target), Value::Array(wanted)) if strategic::is_set(field) => {
            for item in wanted {
                if !target.contains(item) {
                    target.push(item.clone());
                }
            }
        }
        (Value::Array(target), Value::Array(wanted))
            if !strategic::list_keys(field, wanted.first()).is_empty() =>
        {
            let keys = strategic::list_keys(field, wanted.first());
            for item in wanted {
                let this = identity(item, &keys);
                match target.iter_mut().find(|t| identity(t, &keys) == this) {
                    Some(existing) => overlay("", existing, item),
                    None => target.push(item.clone()),
                }
            }
        }
        (target, wanted) => *target = wanted.clone(),
    }
}

/// Formats a path for conflict messages, such as `.data.k` or `.spec.containers[name="a"].image`.
fn display(path: &[String]) -> String {
    path.iter().fold(String::new(), |text, step| {
        if let Some(key) = step.strip_prefix("f:") {
            format!("{text}.{key}")
        } else if let Some(keys) = step.strip_prefix("k:") {
            let keys: Value = serde_json::from_str(keys).unwrap_or_default();
            let parts: Vec<String> = entries_of(&keys).map(|(k, v)| format!("{k}={v}")).collect();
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
