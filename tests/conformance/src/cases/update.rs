//! Updating objects with PUT.

use serde_json::{Value, json};

use crate::{
    api_client::{Api, configmap, deployment},
    case::Case,
};

pub(super) const CASES: &[Case] = &[
    Case::new("update: replaces the whole object", replaces_object),
    Case::new(
        "update: a stale resourceVersion conflicts",
        stale_resource_version,
    ),
    Case::new("update: a uid mismatch conflicts", uid_mismatch),
    Case::new("update: a name mismatch is rejected", name_mismatch),
    Case::new(
        "update: a namespace mismatch is rejected",
        namespace_mismatch,
    ),
    Case::new("update: a missing object returns 404", missing_object),
    Case::new("update: a missing Lease is created", missing_lease),
    Case::new("update: a no-op keeps the resourceVersion", no_op),
    Case::new(
        "update: only spec changes increment the generation",
        generation,
    ),
    Case::new(
        "update: server-owned metadata cannot be changed",
        server_owned_metadata,
    ),
    Case::new(
        "update: an immutable ConfigMap cannot be changed",
        immutable_configmap,
    ),
    Case::new(
        "update: a Deployment's selector is immutable",
        immutable_selector,
    ),
    Case::new("update: dry run", dry_run),
];

fn create(api: &Api, path: String, body: &Value) -> anyhow::Result<Value> {
    Ok(api.post(path, body).expect_status(201)?.value)
}

fn replaces_object(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("update")?;
    let mut body = configmap("a", json!({"k": "1", "l": "1"}));
    body["metadata"]["labels"] = json!({"l": "1"});
    let old = create(api, ns.core("configmaps"), &body)?;
    // Without a resourceVersion, the update is unconditional.
    let new = api
        .put(ns.core("configmaps/a"), &configmap("a", json!({"m": "2"})))
        .expect_status(200)?
        .expect_field("/data", json!({"m": "2"}))?
        .expect_absent("/metadata/labels")?
        .expect_field("/metadata/uid", old["metadata"]["uid"].clone())?;
    let mut third = new.value.clone();
    third["data"] = json!({"n": "3"});
    api.put(ns.core("configmaps/a"), &third)
        .expect_status(200)?
        .expect_field("/data", json!({"n": "3"}))?;
    Ok(())
}

fn stale_resource_version(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("stale")?;
    let old = create(
        api,
        ns.core("configmaps"),
        &configmap("a", json!({"k": "1"})),
    )?;
    let mut new = old.clone();
    new["data"]["k"] = json!("2");
    api.put(ns.core("configmaps/a"), &new).expect_status(200)?;
    new["data"]["k"] = json!("3");
    api.put(ns.core("configmaps/a"), &new)
        .expect_error(409, "Conflict")?
        .expect_message("Operation cannot be fulfilled on configmaps \"a\": the object has been modified; please apply your changes to the latest version and try again")?
        .expect_details("", "configmaps", "a")?;
    Ok(())
}

fn uid_mismatch(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("other-uid")?;
    let old = create(api, ns.core("configmaps"), &configmap("a", json!({})))?;
    let mut body = configmap("a", json!({"k": "v"}));
    body["metadata"]["uid"] = json!("00000000-0000-0000-0000-000000000000");
    let uid = old["metadata"]["uid"].as_str().unwrap_or_default();
    api.put(ns.core("configmaps/a"), &body)
        .expect_error(409, "Conflict")?
        .expect_details("", "configmaps", "a")?
        .expect_message_contains("Operation cannot be fulfilled on configmaps \"a\": ")?
        .expect_message_contains(&format!(
            "Precondition failed: UID in precondition: 00000000-0000-0000-0000-000000000000, UID in object meta: {uid}"
        ))?;
    Ok(())
}

fn name_mismatch(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("other-name")?;
    create(api, ns.core("configmaps"), &configmap("a", json!({})))?;
    api.put(ns.core("configmaps/a"), &configmap("b", json!({})))
        .expect_error(400, "BadRequest")?
        .expect_message("the name of the object (b) does not match the name on the URL (a)")?;
    Ok(())
}

fn namespace_mismatch(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("update-namespace")?;
    create(api, ns.core("configmaps"), &configmap("a", json!({})))?;
    let mut body = configmap("a", json!({}));
    body["metadata"]["namespace"] = json!("default");
    api.put(ns.core("configmaps/a"), &body)
        .expect_error(400, "BadRequest")?
        .expect_message(
            "the namespace of the provided object does not match the namespace sent on the request",
        )?;
    Ok(())
}

fn missing_object(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("update-missing")?;
    api.put(ns.apps("deployments/a"), &deployment("a"))
        .expect_error(404, "NotFound")?
        .expect_message("deployments.apps \"a\" not found")?
        .expect_details("apps", "deployments", "a")?;
    Ok(())
}

fn missing_lease(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("update-lease")?;
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "a"},
        "spec": {"holderIdentity": "me"},
    });
    // Some kinds allow create on update.
    api.put(ns.group("coordination.k8s.io/v1", "leases/a"), &lease)
        .expect_status(201)?
        .expect_present("/metadata/uid")?;
    Ok(())
}

fn no_op(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("unchanged")?;
    let old = create(
        api,
        ns.core("configmaps"),
        &configmap("a", json!({"k": "v"})),
    )?;
    api.put(ns.core("configmaps/a"), &old)
        .expect_status(200)?
        .expect_field(
            "/metadata/resourceVersion",
            old["metadata"]["resourceVersion"].clone(),
        )?;
    Ok(())
}

fn generation(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("generation")?;
    let mut body = deployment("a");
    create(api, ns.apps("deployments"), &body)?;
    body["metadata"]["labels"] = json!({"l": "1"});
    api.put(ns.apps("deployments/a"), &body)
        .expect_status(200)?
        .expect_field("/metadata/generation", 1)?;
    body["spec"]["minReadySeconds"] = json!(3);
    api.put(ns.apps("deployments/a"), &body)
        .expect_status(200)?
        .expect_field("/metadata/generation", 2)?;
    Ok(())
}

fn server_owned_metadata(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("update-owned")?;
    let old = create(api, ns.core("configmaps"), &configmap("a", json!({})))?;
    let mut body = configmap("a", json!({"k": "v"}));
    body["metadata"]["creationTimestamp"] = json!("2001-01-01T00:00:00Z");
    api.put(ns.core("configmaps/a"), &body)
        .expect_status(200)?
        .expect_field(
            "/metadata/creationTimestamp",
            old["metadata"]["creationTimestamp"].clone(),
        )?;
    // An object cannot be deleted by setting its deletionTimestamp.
    body["metadata"]["deletionTimestamp"] = json!("2001-01-01T00:00:00Z");
    api.put(ns.core("configmaps/a"), &body)
        .expect_error(422, "Invalid")?
        .expect_field("/details/causes/0/reason", "FieldValueInvalid")?
        .expect_field("/details/causes/0/field", "metadata.deletionTimestamp")?
        .expect_message("ConfigMap \"a\" is invalid: metadata.deletionTimestamp: Invalid value: \"2001-01-01T00:00:00Z\": field is immutable")?;
    Ok(())
}

fn immutable_configmap(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("immutable")?;
    let mut body = configmap("a", json!({"k": "1"}));
    body["immutable"] = json!(true);
    create(api, ns.core("configmaps"), &body)?;
    body["data"]["k"] = json!("2");
    api.put(ns.core("configmaps/a"), &body)
        .expect_error(422, "Invalid")?
        .expect_causes(&[("FieldValueForbidden", "data")])?
        .expect_message("ConfigMap \"a\" is invalid: data: Forbidden: field is immutable when `immutable` is set")?;
    Ok(())
}

fn immutable_selector(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("update-selector")?;
    let mut body = deployment("a");
    create(api, ns.apps("deployments"), &body)?;
    body["spec"]["selector"]["matchLabels"] = json!({"app": "b"});
    body["spec"]["template"]["metadata"]["labels"] = json!({"app": "b"});
    api.put(ns.apps("deployments/a"), &body)
        .expect_error(422, "Invalid")?
        .expect_causes(&[("FieldValueInvalid", "spec.selector")])?
        .expect_message_contains("field is immutable")?;
    Ok(())
}

fn dry_run(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("update-dry")?;
    let old = create(
        api,
        ns.core("configmaps"),
        &configmap("a", json!({"k": "1"})),
    )?;
    let revision = old["metadata"]["resourceVersion"].clone();
    api.put(ns.core("configmaps/a"), &configmap("a", json!({"k": "2"})))
        .query("dryRun", "All")
        .expect_status(200)?
        .expect_field("/data/k", "2")?
        .expect_field("/metadata/resourceVersion", revision.clone())?;
    api.patch(
        "merge",
        ns.core("configmaps/a"),
        &json!({"data": {"k": "3"}}),
    )
    .query("dryRun", "All")
    .expect_status(200)?
    .expect_field("/data/k", "3")?
    .expect_field("/metadata/resourceVersion", revision.clone())?;
    api.get(ns.core("configmaps/a"))
        .expect_status(200)?
        .expect_field("/data/k", "1")?
        .expect_field("/metadata/resourceVersion", revision)?;
    Ok(())
}
