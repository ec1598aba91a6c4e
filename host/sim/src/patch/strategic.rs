//! Strategic merge patch. It works like a merge patch, but certain lists are merged by a key.
//!
//! The real server reads the merge keys from its Go types. Here they are looked up by field name, which is unambiguous
//! for built-in kinds, except for `ports`.

use serde_json::{Map, Value};

use crate::{json::as_object, status::Status};

pub(super) fn apply(object: &mut Value, patch: Map<String, Value>) -> Result<(), Status> {
    merge_map(as_object(object), patch)
}

/// How a list is merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lists {
    /// The items are maps, which are identified by this field.
    ByKey(&'static str),
    /// The list is a set of scalars.
    Set,
    Replace,
}

/// How the list in `field` is merged. The merge key of `ports` depends on the items, so `sample` provides one item.
fn lists(field: &str, sample: Option<&Value>) -> Lists {
    Lists::ByKey(match field {
        "containers"
        | "initContainers"
        | "ephemeralContainers"
        | "env"
        | "volumes"
        | "imagePullSecrets"
        | "secrets"
        | "resourceClaims"
        | "webhooks" => "name",
        "volumeMounts" => "mountPath",
        "volumeDevices" => "devicePath",
        "ports" => {
            if sample.is_some_and(|item| item.get("containerPort").is_some()) {
                "containerPort"
            } else {
                "port"
            }
        }
        "conditions" | "addresses" => "type",
        "ownerReferences" => "uid",
        "hostAliases" | "podIPs" | "hostIPs" => "ip",
        "topologySpreadConstraints" => "topologyKey",
        "finalizers" | "podCIDRs" => return Lists::Set,
        _ => return Lists::Replace,
    })
}

/// The fields that identify the items of a list for server-side apply; empty if the list is not merged by key.
pub(super) fn list_keys(field: &str, sample: Option<&Value>) -> Vec<&'static str> {
    match lists(field, sample) {
        // Strategic merge patches ignore the second key, so they treat DNS over UDP and over TCP as the same port.
        Lists::ByKey(port @ ("port" | "containerPort")) => vec![port, "protocol"],
        Lists::ByKey("topologyKey") => vec!["topologyKey", "whenUnsatisfiable"],
        Lists::ByKey(key) => vec![key],
        Lists::Set | Lists::Replace => Vec::new(),
    }
}

/// True if the list in `field` is a set of scalars.
pub(super) fn is_set(field: &str) -> bool {
    lists(field, None) == Lists::Set
}

fn merge_map(target: &mut Map<String, Value>, mut patch: Map<String, Value>) -> Result<(), Status> {
    match patch.remove("$patch").as_ref().and_then(Value::as_str) {
        None | Some("merge") => {}
        Some("replace") => {
            *target = patch;
            return Ok(());
        }
        Some("delete") => {
            target.clear();
            return Ok(());
        }
        Some(other) => {
            return Err(Status::unclassified(format!(
                "unknown patch type found: {other}"
            )));
        }
    }
    if let Some(Value::Array(keep)) = patch.remove("$retainKeys") {
        target.retain(|key, _| keep.iter().any(|k| k == key));
    }
    let mut orders = Map::new();
    let mut fields = Vec::new();
    for (key, value) in patch {
        if let Some(field) = key.strip_prefix("$setElementOrder/") {
            orders.insert(field.to_owned(), value);
        } else if let Some(field) = key.strip_prefix("$deleteFromPrimitiveList/") {
            if let (Some(Value::Array(list)), Value::Array(gone)) = (target.get_mut(field), &value)
            {
                list.retain(|item| !gone.contains(item));
            }
            drop_if_empty(target, field);
        } else {
            fields.push((key, value));
        }
    }
    for (key, value) in fields {
        let order = orders.remove(&key);
        merge_field(target, key, value, order)?;
    }
    // The remaining orders belong to lists that the patch only reorders.
    for (field, order) in orders {
        merge_field(target, field, Value::Array(Vec::new()), Some(order))?;
    }
    Ok(())
}

/// Removes a list that has become empty, as the real server does.
fn drop_if_empty(target: &mut Map<String, Value>, field: &str) {
    if target
        .get(field)
        .is_some_and(|list| list.as_array().is_some_and(Vec::is_empty))
    {
        target.remove(field);
    }
}

fn merge_field(
    target: &mut Map<String, Value>,
    key: String,
    value: Value,
    order: Option<Value>,
) -> Result<(), Status> {
    match value {
        Value::Null => {
            target.remove(&key);
        }
        Value::Object(patch) => {
            merge_map(as_object(target.entry(key).or_insert(Value::Null)), patch)?;
        }
        Value::Array(items) => {
            let before = match target.get(&key) {
                Some(Value::Array(list)) => list.clone(),
                _ => Vec::new(),
            };
            let how = lists(&key, items.first().or(before.first()));
            let order = match order {
                Some(Value::Array(order)) => order,
                _ => items.clone(),
            };
            let mut list = before.clone();
            let by = match how {
                Lists::ByKey(by) => {
                    merge_by_key(&mut list, items, by)?;
                    Some(by)
                }
                Lists::Set => {
                    for item in items {
                        if !list.contains(&item) {
                            list.push(item);
                        }
                    }
                    None
                }
                Lists::Replace => {
                    target.insert(key, Value::Array(items));
                    return Ok(());
                }
            };
            let list = arrange(list, &order, &before, by);
            target.insert(key.clone(), Value::Array(list));
            drop_if_empty(target, &key);
        }
        scalar => {
            target.insert(key, scalar);
        }
    }
    Ok(())
}

fn merge_by_key(list: &mut Vec<Value>, items: Vec<Value>, by: &str) -> Result<(), Status> {
    if items
        .iter()
        .any(|item| item.get("$patch").is_some_and(|p| p == "replace"))
    {
        *list = items
            .into_iter()
            .filter(|item| item.get("$patch").is_none())
            .collect();
        return Ok(());
    }
    for item in items {
        let Value::Object(mut item) = item else {
            return Err(Status::unclassified(
                "invalid object type in a list of maps",
            ));
        };
        let Some(key) = item.get(by).cloned() else {
            return Err(Status::unclassified(format!(
                "map: {} does not contain declared merge key: {by}",
                Value::Object(item)
            )));
        };
        let position = list
            .iter()
            .position(|existing| existing.get(by) == Some(&key));
        if item.get("$patch").is_some_and(|p| p == "delete") {
            list.retain(|existing| existing.get(by) != Some(&key));
            continue;
        }
        match position.and_then(|at| list.get_mut(at)) {
            Some(Value::Object(existing)) => merge_map(existing, item)?,
            _ => {
                item.remove("$patch");
                let mut fresh = Map::new();
                merge_map(&mut fresh, item)?;
                list.push(Value::Object(fresh));
            }
        }
    }
    Ok(())
}

/// Orders a merged list. Items that the patch mentions follow the patch's order, and all others keep their original
/// order. When the two sequences are merged, an unmentioned item goes first only if it came first in the original list.
fn arrange(list: Vec<Value>, order: &[Value], before: &[Value], by: Option<&str>) -> Vec<Value> {
    let place = |order: &[Value], item: &Value| {
        order.iter().position(|other| match by {
            Some(key) => other.get(key) == item.get(key),
            None => other == item,
        })
    };
    let (mut named, mut rest): (Vec<Value>, Vec<Value>) = list
        .into_iter()
        .partition(|item| place(order, item).is_some());
    named.sort_by_key(|item| place(order, item));
    rest.sort_by_key(|item| place(before, item));
    let mut out = Vec::with_capacity(named.len() + rest.len());
    let (mut named, mut rest) = (named.into_iter().peekable(), rest.into_iter().peekable());
    while let (Some(new), Some(old)) = (named.peek(), rest.peek()) {
        let first = match (place(before, old), place(before, new)) {
            (Some(old), Some(new)) => old < new,
            _ => false,
        };
        out.extend(if first { rest.next() } else { named.next() });
    }
    out.extend(named);
    out.extend(rest);
    out
}

#[cfg(test)]
mod tests;
