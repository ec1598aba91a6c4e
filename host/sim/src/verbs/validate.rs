//! Validates objects, with the messages of the real server.

use serde_json::{Value, json};

use crate::{
    json::{entries_of, has_items, items_of, text_of},
    registry::Resource,
    schema,
    status::{FieldError, Status},
};

const SUBDOMAIN: &str = "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
const LABEL: &str = "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";

/// Validates an object before it is stored.
pub(crate) fn object(resource: &Resource, value: &Value) -> Result<(), Status> {
    let mut errors = Vec::new();
    errors.extend(name_error(resource, text_of(&value["metadata"]["name"])));
    let (spec, template) = (&value["spec"], &value["spec"]["template"]);
    match (resource.group.as_str(), resource.plural.as_str()) {
        ("", "pods") => containers("spec", spec, &mut errors),
        ("apps", "deployments" | "replicasets" | "statefulsets" | "daemonsets") => {
            if let Some(replicas) = spec["replicas"].as_i64().filter(|n| *n < 0) {
                let why = "must be greater than or equal to 0";
                errors.push(FieldError::invalid("spec.replicas", replicas, why));
            }
            let labels = &template["metadata"]["labels"];
            if spec["selector"].is_null() {
                errors.push(FieldError::required("spec.selector", ""));
            } else if entries_of(&spec["selector"]["matchLabels"])
                .any(|(k, v)| labels.get(k) != Some(v))
            {
                errors.push(FieldError::invalid(
                    "spec.template.metadata.labels",
                    labels.clone(),
                    "`selector` does not match template `labels`",
                ));
            }
            containers("spec.template.spec", &template["spec"], &mut errors);
        }
        ("batch", "jobs") => containers("spec.template.spec", &template["spec"], &mut errors),
        ("apiextensions.k8s.io", _) => definition(value, &mut errors),
        _ => schema::check(&resource.schema, "", value, &mut errors),
    }
    refuse(resource, value, &errors)
}

fn name_error(resource: &Resource, name: &str) -> Option<FieldError> {
    let field = "metadata.name";
    if name.is_empty() {
        let why = "name or generateName is required";
        return Some(FieldError::required(field, why));
    }
    let is_one_label = resource.is("", "namespaces") || resource.is("", "services");
    let most = if is_one_label { 63 } else { 253 };
    let why = if resource.group == "rbac.authorization.k8s.io" {
        let is_path = matches!(name, "." | "..") || name.contains(['/', '%']);
        is_path.then(|| "may not contain '/' or '%'".to_owned())
    } else if name.len() > most {
        Some(format!("must be no more than {most} characters"))
    } else if is_one_label {
        (!is_label(name)).then(|| LABEL.to_owned())
    } else {
        (!name.split('.').all(is_label)).then(|| SUBDOMAIN.to_owned())
    };
    why.map(|why| FieldError::invalid(field, name, &why))
}

fn containers(path: &str, spec: &Value, errors: &mut Vec<FieldError>) {
    if !has_items(&spec["containers"]) {
        errors.push(FieldError::required(&format!("{path}.containers"), ""));
    }
    for (i, container) in items_of(&spec["containers"]).enumerate() {
        let field = |name: &str| format!("{path}.containers[{i}].{name}");
        let name = text_of(&container["name"]);
        if name.is_empty() {
            errors.push(FieldError::required(&field("name"), ""));
        } else if !is_label(name) || name.len() > 63 {
            errors.push(FieldError::invalid(&field("name"), name, LABEL));
        }
        if text_of(&container["image"]).is_empty() {
            errors.push(FieldError::required(&field("image"), ""));
        }
    }
}

fn definition(value: &Value, errors: &mut Vec<FieldError>) {
    let spec = &value["spec"];
    let (plural, group) = (text_of(&spec["names"]["plural"]), text_of(&spec["group"]));
    for (field, text) in [
        ("spec.group", group),
        ("spec.names.plural", plural),
        ("spec.names.kind", text_of(&spec["names"]["kind"])),
    ] {
        if text.is_empty() {
            errors.push(FieldError::required(field, ""));
        }
    }
    let (scope, scopes) = (text_of(&spec["scope"]), ["Cluster", "Namespaced"]);
    if !scopes.contains(&scope) {
        errors.push(FieldError::unsupported("spec.scope", scope, &scopes));
    }
    let name = &value["metadata"]["name"];
    if *name != format!("{plural}.{group}") {
        let why = "must be spec.names.plural+\".\"+spec.group";
        errors.push(FieldError::invalid("metadata.name", name.clone(), why));
    }
    let stored = items_of(&spec["versions"]).filter(|version| version["storage"] == true);
    if stored.count() != 1 {
        let why = "must have exactly one version marked as storage version";
        errors.push(FieldError::invalid("spec.versions", json!([]), why));
    }
}

fn is_label(text: &str) -> bool {
    let edge = |c: Option<char>| c.is_some_and(|c| c.is_ascii_lowercase() || c.is_ascii_digit());
    edge(text.chars().next())
        && edge(text.chars().next_back())
        && text
            .chars()
            .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

/// Rejects changes to `deletionTimestamp`, and new finalizers on a terminating object.
pub(crate) fn metadata_change(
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
    let added: Vec<String> = items_of(&new["finalizers"])
        .filter(|finalizer| !items_of(&old["finalizers"]).any(|known| known == *finalizer))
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
    refuse(resource, next, &errors)
}

/// Rejects changes of a workload's selector.
pub(crate) fn selector_change(
    resource: &Resource,
    current: &Value,
    next: &Value,
) -> Result<(), Status> {
    let selector = &next["spec"]["selector"];
    if resource.group != "apps" || *selector == current["spec"]["selector"] {
        return Ok(());
    }
    let error = FieldError::invalid("spec.selector", selector.clone(), "field is immutable");
    refuse(resource, next, &[error])
}

fn refuse(resource: &Resource, value: &Value, errors: &[FieldError]) -> Result<(), Status> {
    if errors.is_empty() {
        return Ok(());
    }
    let name = text_of(&value["metadata"]["name"]);
    Err(Status::invalid(
        &resource.group,
        &resource.kind,
        name,
        errors,
    ))
}

/// Rejects changes of a pod's spec, except for images, deadlines and tolerations.
pub(crate) fn pod_change(resource: &Resource, current: &Value, next: &Value) -> Result<(), Status> {
    let frozen = |pod: &Value| {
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
    if frozen(current) == frozen(next) {
        return Ok(());
    }
    let error = FieldError::forbidden(
        "spec",
        "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)",
    );
    refuse(resource, next, &[error])
}

#[cfg(test)]
mod tests;
