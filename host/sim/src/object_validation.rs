//! Validates objects, with the messages of the real server.

use serde_json::{Value, json};

use crate::{
    crd_schema_validation,
    json_accessors::{array_items, has_items, object_entries, str_or_empty},
    resource_registry::Resource,
    status_errors::{FieldError, Status},
};

const INVALID_SUBDOMAIN: &str = "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
const INVALID_LABEL: &str = "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";

/// Validates an object before it is stored.
pub(crate) fn object(resource: &Resource, value: &Value) -> Result<(), Status> {
    let mut errors = Vec::new();
    errors.extend(name_error(
        resource,
        str_or_empty(&value["metadata"]["name"]),
    ));
    let (spec, template) = (&value["spec"], &value["spec"]["template"]);
    match (resource.group.as_str(), resource.plural.as_str()) {
        ("", "pods") => validate_containers("spec", spec, &mut errors),
        ("apps", "deployments" | "replicasets" | "statefulsets" | "daemonsets") => {
            if let Some(replicas) = spec["replicas"].as_i64().filter(|n| *n < 0) {
                let message = "must be greater than or equal to 0";
                errors.push(FieldError::invalid("spec.replicas", replicas, message));
            }
            let labels = &template["metadata"]["labels"];
            if spec["selector"].is_null() {
                errors.push(FieldError::required("spec.selector", ""));
            } else if object_entries(&spec["selector"]["matchLabels"])
                .any(|(k, v)| labels.get(k) != Some(v))
            {
                errors.push(FieldError::invalid(
                    "spec.template.metadata.labels",
                    labels.clone(),
                    "`selector` does not match template `labels`",
                ));
            }
            validate_containers("spec.template.spec", &template["spec"], &mut errors);
        }
        ("batch", "jobs") => {
            validate_containers("spec.template.spec", &template["spec"], &mut errors)
        }
        ("apiextensions.k8s.io", _) => validate_crd(value, &mut errors),
        _ => crd_schema_validation::check(&resource.schema, "", value, &mut errors),
    }
    into_result(resource, value, &errors)
}

fn name_error(resource: &Resource, name: &str) -> Option<FieldError> {
    let field = "metadata.name";
    if name.is_empty() {
        let message = "name or generateName is required";
        return Some(FieldError::required(field, message));
    }
    let is_one_label = resource.is("", "namespaces") || resource.is("", "services");
    let max_len = if is_one_label { 63 } else { 253 };
    let message = if resource.group == "rbac.authorization.k8s.io" {
        let is_path = matches!(name, "." | "..") || name.contains(['/', '%']);
        is_path.then(|| "may not contain '/' or '%'".to_owned())
    } else if name.len() > max_len {
        Some(format!("must be no more than {max_len} characters"))
    } else if is_one_label {
        (!is_label(name)).then(|| INVALID_LABEL.to_owned())
    } else {
        (!name.split('.').all(is_label)).then(|| INVALID_SUBDOMAIN.to_owned())
    };
    message.map(|message| FieldError::invalid(field, name, &message))
}

fn validate_containers(path: &str, spec: &Value, errors: &mut Vec<FieldError>) {
    if !has_items(&spec["containers"]) {
        errors.push(FieldError::required(&format!("{path}.containers"), ""));
    }
    for (i, container) in array_items(&spec["containers"]).enumerate() {
        let field = |name: &str| format!("{path}.containers[{i}].{name}");
        let name = str_or_empty(&container["name"]);
        if name.is_empty() {
            errors.push(FieldError::required(&field("name"), ""));
        } else if !is_label(name) || name.len() > 63 {
            errors.push(FieldError::invalid(&field("name"), name, INVALID_LABEL));
        }
        if str_or_empty(&container["image"]).is_empty() {
            errors.push(FieldError::required(&field("image"), ""));
        }
    }
}

fn validate_crd(value: &Value, errors: &mut Vec<FieldError>) {
    let spec = &value["spec"];
    let (plural, group) = (
        str_or_empty(&spec["names"]["plural"]),
        str_or_empty(&spec["group"]),
    );
    for (field, text) in [
        ("spec.group", group),
        ("spec.names.plural", plural),
        ("spec.names.kind", str_or_empty(&spec["names"]["kind"])),
    ] {
        if text.is_empty() {
            errors.push(FieldError::required(field, ""));
        }
    }
    let (scope, scopes) = (str_or_empty(&spec["scope"]), ["Cluster", "Namespaced"]);
    if !scopes.contains(&scope) {
        errors.push(FieldError::unsupported("spec.scope", scope, &scopes));
    }
    let name = &value["metadata"]["name"];
    if *name != format!("{plural}.{group}") {
        let message = "must be spec.names.plural+\".\"+spec.group";
        errors.push(FieldError::invalid("metadata.name", name.clone(), message));
    }
    let stored = array_items(&spec["versions"]).filter(|version| version["storage"] == true);
    if stored.count() != 1 {
        let message = "must have exactly one version marked as storage version";
        errors.push(FieldError::invalid("spec.versions", json!([]), message));
    }
}

fn is_label(text: &str) -> bool {
    let is_alphanumeric =
        |c: Option<char>| c.is_some_and(|c| c.is_ascii_lowercase() || c.is_ascii_digit());
    is_alphanumeric(text.chars().next())
        && is_alphanumeric(text.chars().next_back())
        && text
            .chars()
            .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

/// Rejects changes to `deletionTimestamp`, and new finalizers on a terminating object.
pub(crate) fn metadata_update(
    resource: &Resource,
    current: &Value,
    next: &Value,
) -> Result<(), Status> {
    let (old, new) = (&current["metadata"], &next["metadata"]);
    let mut errors = Vec::new();
    let deletion = &new["deletionTimestamp"];
    if !deletion.is_null() && *deletion != old["deletionTimestamp"] {
        let field = "metadata.deletionTimestamp";
        errors.push(FieldError::invalid(
            field,
            deletion.clone(),
            "field is immutable",
        ));
    }
    let added: Vec<String> = array_items(&new["finalizers"])
        .filter(|finalizer| !array_items(&old["finalizers"]).any(|existing| existing == *finalizer))
        .map(Value::to_string)
        .collect();
    if !old["deletionTimestamp"].is_null() && !added.is_empty() {
        errors.push(FieldError::forbidden(
            "metadata.finalizers",
            &format!(
                "no new finalizers can be added if the object is being deleted, found new finalizers []string{{{}}}",
                added.join(", ")
            ),
        ));
    }
    into_result(resource, next, &errors)
}

/// Rejects changes of a workload's selector.
pub(crate) fn selector_update(
    resource: &Resource,
    current: &Value,
    next: &Value,
) -> Result<(), Status> {
    let selector = &next["spec"]["selector"];
    if resource.group != "apps" || *selector == current["spec"]["selector"] {
        return Ok(());
    }
    let error = FieldError::invalid("spec.selector", selector.clone(), "field is immutable");
    into_result(resource, next, &[error])
}

fn into_result(resource: &Resource, value: &Value, errors: &[FieldError]) -> Result<(), Status> {
    if errors.is_empty() {
        return Ok(());
    }
    let name = str_or_empty(&value["metadata"]["name"]);
    Err(Status::invalid(
        &resource.group,
        &resource.kind,
        name,
        errors,
    ))
}

/// Rejects changes of a pod's spec, except for images, deadlines, the grace period, tolerations and scheduling gates.
pub(crate) fn pod_update(resource: &Resource, current: &Value, next: &Value) -> Result<(), Status> {
    // Returns the spec with null in place of every field that may change.
    let immutable_spec = |pod: &Value| {
        let mut spec = pod["spec"].clone();
        for field in [
            "activeDeadlineSeconds",
            "tolerations",
            "terminationGracePeriodSeconds",
            "schedulingGates",
        ] {
            spec[field].take();
        }
        for list in ["containers", "initContainers"] {
            for container in spec[list].as_array_mut().into_iter().flatten() {
                container["image"].take();
            }
        }
        spec
    };
    if immutable_spec(current) == immutable_spec(next) {
        return Ok(());
    }
    let error = FieldError::forbidden(
        "spec",
        "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)",
    );
    into_result(resource, next, &[error])
}

#[cfg(test)]
mod tests;
