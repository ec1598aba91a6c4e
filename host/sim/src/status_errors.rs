//! `metav1.Status`: all errors of the server, with the same messages as in kube-apiserver.

use std::fmt;

use serde_json::{Value, json};

use crate::resource_registry::Resource;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Status {
    pub(crate) code: u16,
    /// Empty if the real server omits the reason.
    pub(crate) reason: &'static str,
    pub(crate) message: String,
    /// `null` if there are no details.
    pub(crate) details: Value,
    pub(crate) retry_after_secs: Option<u64>,
    /// `metadata.continue`; only set when a list has expired.
    pub(crate) continue_token: Option<String>,
}

/// An entry in `details.causes` of an error with the reason Invalid, with its part of the message.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct FieldError {
    reason: &'static str,
    field: String,
    text: String,
}

impl FieldError {
    pub(crate) fn required(field: &str, message: &str) -> Self {
        let text = match message {
            "" => "Required value".to_owned(),
            message => format!("Required value: {message}"),
        };
        Self::new("FieldValueRequired", field, text)
    }

    pub(crate) fn invalid(field: &str, value: impl Into<Value>, message: &str) -> Self {
        let text = format!("Invalid value: {}: {message}", value.into());
        Self::new("FieldValueInvalid", field, text)
    }

    pub(crate) fn forbidden(field: &str, message: &str) -> Self {
        let text = format!("Forbidden: {message}");
        Self::new("FieldValueForbidden", field, text)
    }

    pub(crate) fn unsupported(field: &str, value: &str, supported: &[&str]) -> Self {
        let list: Vec<String> = supported.iter().map(|s| format!("{s:?}")).collect();
        let list = list.join(", ");
        let text = format!("Unsupported value: {value:?}: supported values: {list}");
        Self::new("FieldValueNotSupported", field, text)
    }

    /// A field has another type than in the schema of its CustomResourceDefinition.
    pub(crate) fn wrong_type(field: &str, expected: &str, found: &str) -> Self {
        let text = format!(
            "Invalid value: {found:?}: {field} in body must be of type {expected}: {found:?}"
        );
        Self::new("FieldValueTypeInvalid", field, text)
    }

    fn new(reason: &'static str, field: &str, text: String) -> Self {
        Self {
            reason,
            field: field.to_owned(),
            text,
        }
    }
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.text)
    }
}

impl Status {
    pub(crate) const INJECTED_CAUSE: &str = "fault injected by the simulator";

    fn new(code: u16, reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            code,
            reason,
            message: message.into(),
            details: Value::Null,
            retry_after_secs: None,
            continue_token: None,
        }
    }

    fn with_details(mut self, details: Value) -> Self {
        self.details = details;
        self
    }

    fn with_object_details(self, resource: &Resource, name: &str) -> Self {
        self.with_details(object_details(name, &resource.group, &resource.plural))
    }

    pub(crate) fn not_found(resource: &Resource, name: &str) -> Self {
        let message = format!("{} {name:?} not found", resource.qualified_name());
        Self::new(404, "NotFound", message).with_object_details(resource, name)
    }

    pub(crate) fn already_exists(resource: &Resource, name: &str) -> Self {
        let message = format!("{} {name:?} already exists", resource.qualified_name());
        Self::new(409, "AlreadyExists", message).with_object_details(resource, name)
    }

    pub(crate) fn conflict(resource: &Resource, name: &str, cause: &str) -> Self {
        Self::conflict_on(&resource.group, &resource.plural, name, cause)
    }

    /// A precondition of a deletion failed. The message names the kind instead of the resource.
    pub(crate) fn precondition_failed(resource: &Resource, name: &str, cause: &str) -> Self {
        Self::conflict_on(&resource.group, &resource.kind, name, cause)
    }

    pub(crate) fn conflict_on(
        group: &str,
        kind_or_resource: &str,
        name: &str,
        cause: &str,
    ) -> Self {
        let subject = qualified_name(kind_or_resource, group);
        let message = format!("Operation cannot be fulfilled on {subject} {name:?}: {cause}");
        Self::new(409, "Conflict", message).with_details(object_details(
            name,
            group,
            kind_or_resource,
        ))
    }

    pub(crate) fn stale_resource_version(resource: &Resource, name: &str) -> Self {
        Self::conflict(
            resource,
            name,
            "the object has been modified; please apply your changes to the latest version and try again",
        )
    }

    /// Server-side apply would change fields of other managers. `conflicts` contains pairs of manager and field path.
    pub(crate) fn apply_conflict(conflicts: &[(String, String)]) -> Self {
        let mut by_manager: Vec<(&str, Vec<&str>)> = Vec::new();
        for (manager, field) in conflicts {
            match by_manager.iter_mut().find(|(m, _)| m == manager) {
                Some((_, fields)) => fields.push(field),
                None => by_manager.push((manager, vec![field])),
            }
        }
        let text: Vec<String> = by_manager
            .iter()
            .map(|(manager, fields)| match fields.as_slice() {
                [field] => format!("conflict with {manager:?}: {field}"),
                fields => format!("conflicts with {manager:?}:\n- {}", fields.join("\n- ")),
            })
            .collect();
        let (count, text) = (conflicts.len(), text.join("\n"));
        let plural = if count == 1 { "" } else { "s" };
        let causes: Vec<Value> = conflicts
            .iter()
            .map(|(manager, field)| {
                let message = format!("conflict with {manager:?}");
                json!({"reason": "FieldManagerConflict", "message": message, "field": field})
            })
            .collect();
        let message = format!("Apply failed with {count} conflict{plural}: {text}");
        Self::new(409, "Conflict", message).with_details(json!({ "causes": causes }))
    }

    pub(crate) fn invalid(group: &str, kind: &str, name: &str, errors: &[FieldError]) -> Self {
        let text = match errors {
            [error] => error.to_string(),
            errors => {
                let texts: Vec<String> = errors.iter().map(ToString::to_string).collect();
                format!("[{}]", texts.join(", "))
            }
        };
        let causes: Vec<Value> = errors
            .iter()
            .map(|e| json!({"reason": e.reason, "message": e.text, "field": e.field}))
            .collect();
        let mut details = object_details(name, group, kind);
        details["causes"] = Value::Array(causes);
        let message = format!(
            "{} {name:?} is invalid: {text}",
            qualified_name(kind, group)
        );
        Self::new(422, "Invalid", message).with_details(details)
    }

    /// Options of a request that contradict each other.
    pub(crate) fn invalid_options(kind: &str, error: FieldError) -> Self {
        Self::invalid("meta.k8s.io", kind, "", &[error])
    }

    /// The patched object is invalid. `value` is the text that the message quotes as the invalid value.
    pub(crate) fn invalid_patch(value: String, cause: &str) -> Self {
        Self::invalid("", "", "", &[FieldError::invalid("patch", value, cause)])
    }

    /// A patch cannot be applied to its object.
    pub(crate) fn rejected_patch() -> Self {
        let message = "the server rejected our request due to an error in our request";
        Self::new(422, "Invalid", message).with_details(json!({}))
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, "BadRequest", message)
    }

    pub(crate) fn unauthorized() -> Self {
        Self::new(401, "Unauthorized", "Unauthorized")
    }

    /// A request is forbidden. `cause` completes the sentence "`pods "a"` is forbidden: …".
    pub(crate) fn forbidden(resource: &Resource, name: &str, cause: &str) -> Self {
        let quoted = match name {
            "" => String::new(),
            name => format!(" {name:?}"),
        };
        let message = format!(
            "{}{quoted} is forbidden: {cause}",
            resource.qualified_name()
        );
        Self::new(403, "Forbidden", message).with_object_details(resource, name)
    }

    pub(crate) fn forbidden_path(path: &str, user: &str, verb: &str) -> Self {
        let message = format!("forbidden: User {user:?} cannot {verb} path {path:?}");
        Self::new(403, "Forbidden", message).with_details(json!({}))
    }

    pub(crate) fn method_not_allowed() -> Self {
        let message = "the server does not allow this method on the requested resource";
        Self::new(405, "MethodNotAllowed", message).with_details(json!({}))
    }

    /// An unknown path within a known API group.
    pub(crate) fn path_not_found() -> Self {
        let message = "the server could not find the requested resource";
        Self::new(404, "NotFound", message).with_details(json!({}))
    }

    /// No media type in `Accept` is supported. kube-apiserver's router checks this first, and ignores media type
    /// parameters.
    pub(crate) fn no_acceptable_representation() -> Self {
        let message =
            "406: Not Acceptable\n\nAvailable representations: application/json, application/yaml";
        Self::new(406, "NotAcceptable", message).with_details(json!({}))
    }

    /// The patch type is not supported.
    pub(crate) fn unsupported_patch_type() -> Self {
        let message = "415: Unsupported Media Type";
        Self::new(415, "UnsupportedMediaType", message).with_details(json!({}))
    }

    pub(crate) fn not_acceptable(accepted: &str) -> Self {
        let message = format!("only the following media types are accepted: {accepted}");
        Self::new(406, "NotAcceptable", message)
    }

    pub(crate) fn unsupported_media_type(accepted: &str) -> Self {
        let message = format!(
            "the body of the request was in an unknown format - accepted media types include: {accepted}"
        );
        Self::new(415, "UnsupportedMediaType", message)
    }

    pub(crate) fn too_large(limit_bytes: usize) -> Self {
        let message = format!("Request entity too large: limit is {limit_bytes}");
        Self::new(413, "RequestEntityTooLarge", message)
    }

    /// The resourceVersion of a watch, or of an exact or continued list, is older than the retained history.
    pub(crate) fn expired(message: impl Into<String>) -> Self {
        Self::new(410, "Expired", message)
    }

    pub(crate) fn too_large_revision(requested: u64, current: u64) -> Self {
        let message =
            format!("Timeout: Too large resource version: {requested}, current: {current}");
        let details = json!({
            "causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}],
            "retryAfterSeconds": 1,
        });
        Self {
            retry_after_secs: Some(1),
            ..Self::new(504, "Timeout", message).with_details(details)
        }
    }

    pub(crate) fn too_many_requests(retry_after_secs: u64) -> Self {
        let message = "Too many requests, please try again later.";
        let details = json!({"retryAfterSeconds": retry_after_secs});
        Self {
            retry_after_secs: Some(retry_after_secs),
            ..Self::new(429, "TooManyRequests", message).with_details(details)
        }
    }

    /// An injected error that concerns no particular object.
    pub(crate) fn injected(code: u16) -> Self {
        let cause = Self::INJECTED_CAUSE;
        match code {
            500 => Self::new(
                500,
                "InternalError",
                format!("Internal error occurred: {cause}"),
            )
            .with_details(json!({"causes": [{"message": cause}]})),
            503 => Self::new(503, "ServiceUnavailable", cause),
            504 => Self::new(504, "Timeout", format!("Timeout: {cause}")),
            400 => Self::bad_request(cause),
            410 => Self::expired(cause),
            422 => Self::new(422, "Invalid", cause),
            _ => Self::new(code, "", cause),
        }
    }

    /// An error for which kube-apiserver has no reason, only the code 500.
    pub(crate) fn unclassified(message: impl Into<String>) -> Self {
        Self::new(500, "", message)
    }

    pub(crate) fn with_cause(mut self, reason: &str, message: &str, field: &str) -> Self {
        self.details["causes"] = json!([{"reason": reason, "message": message, "field": field}]);
        self
    }

    pub(crate) fn to_value(&self) -> Value {
        let mut value = json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": self.message, "code": self.code,
        });
        if let Some(token) = &self.continue_token {
            value["metadata"]["continue"] = json!(token);
        }
        if !self.reason.is_empty() {
            value["reason"] = json!(self.reason);
        }
        if !self.details.is_null() {
            value["details"] = self.details.clone();
        }
        value
    }
}

/// The response to a completed deletion.
pub(crate) fn deleted(resource: &Resource, name: &str, uid: &str) -> Value {
    let mut details = object_details(name, &resource.group, &resource.plural);
    details["uid"] = json!(uid);
    json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details})
}

/// The group-qualified name used in messages, such as `pods` or `deployments.apps`.
pub(crate) fn qualified_name(name: &str, group: &str) -> String {
    match group {
        "" => name.to_owned(),
        group => format!("{name}.{group}"),
    }
}

fn object_details(name: &str, group: &str, kind: &str) -> Value {
    let parts = [("name", name), ("group", group), ("kind", kind)];
    let present = parts.into_iter().filter(|(_, value)| !value.is_empty());
    present
        .map(|(key, value)| (key.to_owned(), json!(value)))
        .collect()
}

#[cfg(test)]
mod tests;
