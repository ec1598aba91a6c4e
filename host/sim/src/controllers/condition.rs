//! Reads and writes conditions in an object's status.

use serde_json::{Value, json};

use crate::json_accessors::{array_field_mut, array_items, object_field_mut};

/// Sets a condition. `lastTransitionTime` only changes together with the condition's status.
pub(super) fn set<'a>(
    target: &'a mut Value,
    kind: &str,
    status: bool,
    (reason, message): (&str, &str),
    now: &str,
) -> &'a mut Value {
    let status = if status { "True" } else { "False" };
    let conditions = array_field_mut(object_field_mut(target, "status"), "conditions");
    let position = conditions.iter().position(|c| c["type"] == kind);
    let index = position.unwrap_or_else(|| {
        conditions.push(Value::Null);
        conditions.len() - 1
    });
    let condition = &mut conditions[index];
    let since = match &condition["lastTransitionTime"] {
        Value::String(since) if condition["status"] == status => since.clone(),
        _ => now.to_owned(),
    };
    *condition = json!({"type": kind, "status": status, "lastTransitionTime": since});
    for (key, text) in [("reason", reason), ("message", message)] {
        if !text.is_empty() {
            condition[key] = json!(text);
        }
    }
    condition
}

pub(super) fn transition_time<'a>(object: &'a Value, kind: &str) -> Option<&'a str> {
    let condition = array_items(&object["status"]["conditions"]).find(|c| c["type"] == kind)?;
    condition["lastTransitionTime"].as_str()
}

/// True if a condition has the status True.
pub(super) fn is_true(object: &Value, kind: &str) -> bool {
    array_items(&object["status"]["conditions"]).any(|c| c["type"] == kind && c["status"] == "True")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_transition_time_changes_only_with_status() {
        let mut object = json!({});
        let mut set_ready = |status, now| {
            set(&mut object, "Ready", status, ("R", ""), now);
            object.clone()
        };
        set_ready(true, "1");
        let object = set_ready(true, "2");
        assert_eq!(object["status"]["conditions"][0]["lastTransitionTime"], "1");
        assert!(is_true(&object, "Ready"));
        let object = set_ready(false, "3");
        assert_eq!(
            object["status"]["conditions"],
            json!([{"type": "Ready", "status": "False", "reason": "R", "lastTransitionTime": "3"}])
        );
    }
}
