//! Strategic merge patch. It works like a merge patch, but certain lists are merged by a key.
//!
//! The real server reads the merge keys from its Go types. Here they are looked up by field name, which is unambiguous
//! for built-in kinds, except for `ports`.

use serde_json::{Map, Value};

use crate::{json_accessors::ensure_object, status_errors::Status};

pub(super) fn apply(object: &mut Value, patch: Map<String, Value>) -> Result<(), Status> {
    merge_map(ensure_object(object), patch)
}

/// How a list is merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ListStrategy {
    /// The items are maps, which are identified by this field.
    ByKey(&'static str),
    /// The list is a set of scalars.
    Set,
    Replace,
}

/// How the list in `field` is merged. The merge key of `ports` depends on the items, so `sample` provides one item.
fn list_strategy(field: &str, sample: Option<&Value>) -> ListStrategy {
    ListStrategy::ByKey(match field {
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
        "finalizers" | "podCIDRs" => return ListStrategy::Set,
        _ => return ListStrategy::Replace,
    })
}

/// The fields that identify the items of a list for server-side apply; empty if the list is not merged by key.
pub(super) fn list_keys(field: &str, sample: Option<&Value>) -> Vec<&'static str> {
    match list_strategy(field, sample) {
        // Strategic merge patches ignore the second key, so they treat DNS over UDP and over TCP as the same port.
        ListStrategy::ByKey(port @ ("port" | "containerPort")) => vec![port, "protocol"],
        ListStrategy::ByKey("topologyKey") => vec!["topologyKey", "whenUnsatisfiable"],
        ListStrategy::ByKey(key) => vec![key],
        ListStrategy::Set | ListStrategy::Replace => Vec::new(),
    }
}

/// True if the list in `field` is a set of scalars.
pub(super) fn is_set(field: &str) -> bool {
    list_strategy(field, None) == ListStrategy::Set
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
            if let (Some(Value::Array(list)), Value::Array(to_delete)) =
                (target.get_mut(field), &value)
            {
                list.retain(|item| !to_delete.contains(item));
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
    // The remaining orders belong to lists that the patch only reorders. Merging an empty list applies just the order.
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
            merge_map(
                ensure_object(target.entry(key).or_insert(Value::Null)),
                patch,
            )?;
        }
        Value::Array(items) => {
            let original = match target.get(&key) {
                Some(Value::Array(list)) => list.clone(),
                _ => Vec::new(),
            };
            let strategy = list_strategy(&key, items.first().or(original.first()));
            let order = match order {
                Some(Value::Array(order)) => order,
                _ => items.clone(),
            };
            let mut list = original.clone();
            let merge_key = match strategy {
                ListStrategy::ByKey(merge_key) => {
                    merge_by_key(&mut list, items, merge_key)?;
                    Some(merge_key)
                }
                ListStrategy::Set => {
                    for item in items {
                        if !list.contains(&item) {
                            list.push(item);
                        }
                    }
                    None
                }
                ListStrategy::Replace => {
                    target.insert(key, Value::Array(items));
                    return Ok(());
                }
            };
            let list = order_items(list, &order, &original, merge_key);
            target.insert(key.clone(), Value::Array(list));
            drop_if_empty(target, &key);
        }
        scalar => {
            target.insert(key, scalar);
        }
    }
    Ok(())
}

fn merge_by_key(list: &mut Vec<Value>, items: Vec<Value>, merge_key: &str) -> Result<(), Status> {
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
        let Some(key) = item.get(merge_key).cloned() else {
            return Err(Status::unclassified(format!(
                "map: {} does not contain declared merge key: {merge_key}",
                Value::Object(item)
            )));
        };
        let position = list
            .iter()
            .position(|existing| existing.get(merge_key) == Some(&key));
        if item.get("$patch").is_some_and(|p| p == "delete") {
            list.retain(|existing| existing.get(merge_key) != Some(&key));
            continue;
        }
        match position.and_then(|index| list.get_mut(index)) {
            Some(Value::Object(existing)) => merge_map(existing, item)?,
            _ => {
                item.remove("$patch");
                let mut new_item = Map::new();
                merge_map(&mut new_item, item)?;
                list.push(Value::Object(new_item));
            }
        }
    }
    Ok(())
}

/// Orders a merged list. Items that the patch mentions follow the patch's order, and all others keep their original
/// order. When the two sequences are merged, an unmentioned item goes first only if it came first in the original list.
///
/// For example, the original `[a, b, c]` with the order `[c, a]` becomes `[b, c, a]`.
fn order_items(
    list: Vec<Value>,
    order: &[Value],
    original: &[Value],
    merge_key: Option<&str>,
) -> Vec<Value> {
    let position = |order: &[Value], item: &Value| {
        order.iter().position(|other| match merge_key {
            Some(key) => other.get(key) == item.get(key),
            None => other == item,
        })
    };
    let (mut mentioned, mut unmentioned): (Vec<Value>, Vec<Value>) = list
        .into_iter()
        .partition(|item| position(order, item).is_some());
    mentioned.sort_by_key(|item| position(order, item));
    unmentioned.sort_by_key(|item| position(original, item));
    let mut out = Vec::with_capacity(mentioned.len() + unmentioned.len());
    let (mut mentioned, mut unmentioned) = (
        mentioned.into_iter().peekable(),
        unmentioned.into_iter().peekable(),
    );
    while let (Some(next_mentioned), Some(next_unmentioned)) =
        (mentioned.peek(), unmentioned.peek())
    {
        let unmentioned_first = match (
            position(original, next_unmentioned),
            position(original, next_mentioned),
        ) {
            (Some(unmentioned_index), Some(mentioned_index)) => unmentioned_index < mentioned_index,
            _ => false,
        };
        out.extend(if unmentioned_first {
            unmentioned.next()
        } else {
            mentioned.next()
        });
    }
    out.extend(mentioned);
    out.extend(unmentioned);
    out
}

#[cfg(test)]
mod tests;
