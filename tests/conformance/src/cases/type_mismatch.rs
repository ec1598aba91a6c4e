//! Values of the wrong type in built-in kinds. The real server decodes request bodies into Go types.

use serde_json::{Value, json};

use crate::{
    api_client::{Api, configmap, deployment, unscheduled_pod},
    case::Case,
};

pub(super) const CASES: &[Case] = &[
    Case::new("types: create", create),
    Case::new("types: values that the Go decoder accepts", accepted_values),
    Case::new("types: update", update),
    Case::new("types: JSON and merge patch", json_and_merge_patch),
    Case::new("types: strategic merge patch", strategic),
    Case::new("types: apply", apply),
    Case::new(
        "types: bodies of subresource and delete requests",
        subresources,
    ),
];

/// Returns the object with the value at a JSON pointer replaced.
fn with_value(mut object: Value, pointer: &str, value: Value) -> Value {
    let segments = pointer.trim_start_matches('/').split('/');
    let slot = segments.fold(&mut object, |object, key| match key.parse::<usize>() {
        Ok(index) => &mut object[index],
        Err(_) => &mut object[key],
    });
    *slot = value;
    object
}

fn create(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("types-create")?;
    let pod = |pointer: &str, value: Value| {
        (
            "pods",
            "Pod",
            with_value(unscheduled_pod("a"), pointer, value),
        )
    };
    let config_map = |pointer: &str, value: Value| {
        let object = with_value(configmap("a", json!({})), pointer, value);
        ("configmaps", "ConfigMap", object)
    };
    let volume = json!([{"name": "v", "configMap": {"name": "c", "defaultMode": "0600"}}]);
    let quantity_error = "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'";
    for ((resource, kind, object), message) in [
        (
            pod("/spec/hostNetwork", json!("yes")),
            "json: cannot unmarshal string into Go struct field PodSpec.spec.hostNetwork of type bool",
        ),
        (
            pod("/spec/volumes", volume),
            "json: cannot unmarshal string into Go struct field ConfigMapVolumeSource.spec.volumes.configMap.defaultMode of type int32",
        ),
        (
            pod("/spec/terminationGracePeriodSeconds", json!(1.5)),
            "json: cannot unmarshal number 1.5 into Go struct field PodSpec.spec.terminationGracePeriodSeconds of type int64",
        ),
        (
            pod("/spec/containers/0/env", json!([{"name": "A", "value": 1}])),
            "json: cannot unmarshal number into Go struct field EnvVar.spec.containers.env.value of type string",
        ),
        (
            pod("/spec/containers/0/command", json!("sleep")),
            "json: cannot unmarshal string into Go struct field Container.spec.containers.command of type []string",
        ),
        (
            pod(
                "/spec/containers/0/ports",
                json!([{"containerPort": 1, "protocol": 6}]),
            ),
            "json: cannot unmarshal number into Go struct field ContainerPort.spec.containers.ports.protocol of type v1.Protocol",
        ),
        (
            pod(
                "/spec/containers/0/livenessProbe",
                json!({"httpGet": {"port": true}}),
            ),
            "json: cannot unmarshal bool into Go struct field HTTPGetAction.spec.containers.livenessProbe.httpGet.port of type int32",
        ),
        (
            pod("/spec/containers", json!(["sleep"])),
            "json: cannot unmarshal string into Go struct field PodSpec.spec.containers of type v1.Container",
        ),
        (
            pod(
                "/spec/containers/0/resources",
                json!({"limits": {"cpu": "much"}}),
            ),
            quantity_error,
        ),
        (
            pod("/metadata/labels", json!({"a": 1})),
            "json: cannot unmarshal number into Go struct field ObjectMeta.metadata.labels of type string",
        ),
        (
            pod("/metadata/creationTimestamp", json!(1)),
            "json: cannot unmarshal number into Go struct field ObjectMeta.metadata.creationTimestamp of type string",
        ),
        (
            pod("/spec", json!([])),
            "json: cannot unmarshal array into Go struct field Pod.spec of type v1.PodSpec",
        ),
        (
            config_map("/data", json!({"a": true})),
            "json: cannot unmarshal bool into Go struct field ConfigMap.data of type string",
        ),
        (
            config_map("/binaryData", json!({"a": "!"})),
            "illegal base64 data at input byte 0",
        ),
    ] {
        api.post(ns.core(resource), &object)
            .expect_error(400, "BadRequest")?
            .expect_message(&format!(
                "{kind} in version \"v1\" cannot be handled as a {kind}: {message}"
            ))?;
    }
    let body = json!({"kind": 5, "metadata": {"name": "a"}});
    api.post(ns.core("configmaps"), &body)
        .expect_error(400, "BadRequest")?
        .expect_message_contains(
            "json: cannot unmarshal number into Go struct field .kind of type string",
        )?;
    Ok(())
}

fn accepted_values(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("types-taken")?;
    let container = json!({
        "name": "app", "image": "one", "env": null, "resources": {"limits": {"cpu": 1, "memory": "1.5Gi"}},
        "livenessProbe": {"httpGet": {"port": "http"}}, "readinessProbe": {"httpGet": {"port": 80}},
    });
    let pod = with_value(unscheduled_pod("a"), "/spec/containers/0", container);
    api.post(ns.core("pods"), &pod).expect_status(201)?;
    Ok(())
}

const REPLICAS_ERROR: &str =
    "json: cannot unmarshal string into Go struct field DeploymentSpec.spec.replicas of type int32";

fn update(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("types-update")?;
    let path = ns.apps("deployments/a");
    let invalid = with_value(deployment("a"), "/spec/replicas", json!("3"));
    let message =
        format!("Deployment in version \"v1\" cannot be handled as a Deployment: {REPLICAS_ERROR}");
    api.post(ns.apps("deployments"), &deployment("a"))
        .expect_status(201)?;
    for path in [path.clone(), format!("{path}/status")] {
        api.put(path, &invalid)
            .expect_error(400, "BadRequest")?
            .expect_message(&message)?;
    }
    Ok(())
}

fn json_and_merge_patch(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("types-patch")?;
    api.post(ns.apps("deployments"), &deployment("a"))
        .expect_status(201)?;
    let operations = json!([{"op": "replace", "path": "/spec/replicas", "value": "3"}]);
    for (kind, patch) in [
        ("json", operations),
        ("merge", json!({"spec": {"replicas": "3"}})),
    ] {
        api.patch(kind, ns.apps("deployments/a"), &patch)
            .expect_error(422, "Invalid")?
            .expect_causes(&[("FieldValueInvalid", "patch")])?
            .expect_message_contains(" \"\" is invalid: patch: Invalid value: \"{")?
            .expect_message_contains(&format!("}}\": {REPLICAS_ERROR}"))?;
    }
    Ok(())
}

fn strategic(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("types-strategic")?;
    api.post(ns.apps("deployments"), &deployment("a"))
        .expect_status(201)?;
    for (patch, message) in [
        (
            json!({"spec": {"replicas": "3"}}),
            "\"map[spec:map[replicas:3]]\": unrecognized type: int32",
        ),
        (
            json!({"spec": {"replicas": 1.5}}),
            "\"map[spec:map[replicas:1.5]]\": cannot convert float64 to int32",
        ),
        (
            json!({"spec": {"paused": "yes"}}),
            "\"map[spec:map[paused:yes]]\": unrecognized type: bool",
        ),
        (
            json!({"spec": {"template": "a"}}),
            "\"map[spec:map[template:a]]\": cannot restore struct from: string",
        ),
        (
            json!({"spec": {"strategy": {"type": 5}}}),
            "\"map[spec:map[strategy:map[type:5]]]\": cannot convert int64 to v1.DeploymentStrategyType",
        ),
        (
            json!({"metadata": {"labels": {"a": 1}}}),
            "\"map[metadata:map[labels:map[a:1]]]\": cannot convert int64 to string",
        ),
        (
            json!({"metadata": {"labels": ["a", "b"]}}),
            "\"map[metadata:map[labels:[a b]]]\": cannot restore map from slice",
        ),
    ] {
        api.patch("strategic-merge", ns.apps("deployments/a"), &patch)
            .expect_error(422, "Invalid")?
            .expect_message(&format!(
                " \"\" is invalid: patch: Invalid value: {message}"
            ))?;
    }
    Ok(())
}

fn apply(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("types-apply")?;
    let body = |spec: Value| json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": spec});
    let container = json!({"name": "c", "env": [{"name": "A", "value": 1}]});
    let prefix = "failed to create typed patch object (/; apps/v1, Kind=Deployment): ";
    for (spec, message) in [
        (
            json!({"replicas": "3"}),
            ".spec.replicas: expected numeric (int or float), got string",
        ),
        (
            json!({"paused": "yes"}),
            ".spec.paused: expected boolean, got &{yes}",
        ),
        (
            json!({"template": {"spec": {"containers": [container]}}}),
            ".spec.template.spec.containers[name=\"c\"].env[name=\"A\"].value: expected string, got &value.valueUnstructured{Value:1}",
        ),
    ] {
        api.apply(ns.apps("deployments/a"), "one", &body(spec))
            .expect_error(500, "")?
            .expect_message(&format!("{prefix}{message}"))?;
    }
    Ok(())
}

fn subresources(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("types-subresources")?;
    api.post(ns.apps("deployments"), &deployment("a"))
        .expect_status(201)?;
    api.post(ns.core("pods"), &unscheduled_pod("a"))
        .expect_status(201)?;
    let scale = json!({"spec": {"replicas": "3"}});
    api.put(ns.apps("deployments/a/scale"), &scale)
        .expect_error(400, "BadRequest")?
        .expect_message("Scale in version \"v1\" cannot be handled as a Scale: json: cannot unmarshal string into Go struct field ScaleSpec.spec.replicas of type int32")?;
    api.patch("merge", ns.apps("deployments/a/scale"), &scale)
        .expect_error(422, "Invalid")?;
    api.post(ns.core("pods/a/binding"), &json!({"target": {"name": 5}}))
        .expect_error(400, "BadRequest")?
        .expect_message("Binding in version \"v1\" cannot be handled as a Binding: json: cannot unmarshal number into Go struct field ObjectReference.target.name of type string")?;
    api.delete(ns.core("pods/a"))
        .json(&json!({"gracePeriodSeconds": "1"}))
        .expect_error(500, "")?
        .expect_message("json: cannot unmarshal string into Go struct field DeleteOptions.gracePeriodSeconds of type int64")?;
    Ok(())
}
