//! JSON patch, merge patch and strategic merge patch.

use serde_json::{Value, json};

use crate::{
    api_client::{Api, configmap, deployment},
    case::Case,
    namespace::Namespace,
};

pub(super) const CASES: &[Case] = &[
    Case::new("patch: JSON", json_patch),
    Case::new(
        "patch: JSON patch with a failing test operation",
        json_failing_test,
    ),
    Case::new("patch: JSON patch of a missing path", json_missing_path),
    Case::new("patch: malformed JSON patch", json_malformed),
    Case::new("patch: merge", merge),
    Case::new("patch: malformed merge patch", merge_malformed),
    Case::new("patch: strategic merge by key", strategic),
    Case::new("patch: strategic merge delete directive", strategic_delete),
    Case::new(
        "patch: strategic merge replace directive",
        strategic_replace,
    ),
    Case::new(
        "patch: strategic merge without the merge key",
        strategic_no_key,
    ),
    Case::new("patch: strategic merge of finalizers", strategic_finalizers),
    Case::new("patch: merge replaces lists", merge_lists),
    Case::new(
        "patch: an unsupported media type gets 415",
        unsupported_media_type,
    ),
    Case::new(
        "patch: a stale resourceVersion conflicts",
        stale_resource_version,
    ),
    Case::new("patch: dry run", dry_run),
    Case::new("patch: changing the name is rejected", name_mismatch),
    Case::new("patch: an invalid result is rejected", invalid_result),
];

fn namespace_with_configmap<'a>(api: &'a Api, prefix: &str) -> anyhow::Result<Namespace<'a>> {
    let ns = api.namespace(prefix)?;
    let mut body = configmap("a", json!({"k": "1", "l": "1"}));
    body["metadata"]["labels"] = json!({"one": "1"});
    api.post(ns.core("configmaps"), &body).expect_status(201)?;
    Ok(ns)
}

/// A dry-run response has the resourceVersion that the patch was applied to.
fn dry_run(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_configmap(api, "patch-dry")?;
    let path = || ns.core("configmaps/a");
    let revision = api
        .get(path())
        .expect_status(200)?
        .str("/metadata/resourceVersion")?;
    let operations = json!([{"op": "copy", "from": "/metadata/labels", "path": "/data"}]);
    for (kind, patch) in [
        ("json", operations),
        ("merge", json!({"data": {"k": null, "l": null, "one": "1"}})),
    ] {
        api.patch(kind, path(), &patch)
            .query("dryRun", "All")
            .expect_status(200)?
            .expect_field("/data", json!({"one": "1"}))?
            .expect_field("/metadata/resourceVersion", revision.as_str())?;
    }
    api.get(path())
        .expect_status(200)?
        .expect_field("/data", json!({"k": "1", "l": "1"}))?
        .expect_field("/metadata/resourceVersion", revision.as_str())?;
    Ok(())
}

fn json_patch(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_configmap(api, "json-patch")?;
    api.patch(
        "json",
        ns.core("configmaps/a"),
        &json!([
            {"op": "test", "path": "/data/k", "value": "1"},
            {"op": "replace", "path": "/data/k", "value": "2"},
            {"op": "add", "path": "/data/m", "value": "3"},
            {"op": "copy", "from": "/data/m", "path": "/data/n"},
            {"op": "move", "from": "/data/l", "path": "/data/o"},
            {"op": "remove", "path": "/metadata/labels/one"},
            {"op": "add", "path": "/metadata/annotations", "value": {}},
            {"op": "add", "path": "/metadata/annotations/example.com~1a", "value": "b"},
        ]),
    )
    .expect_status(200)?
    .expect_field("/data", json!({"k": "2", "m": "3", "n": "3", "o": "1"}))?
    .expect_field("/metadata/annotations", json!({"example.com/a": "b"}))?
    .expect_absent("/metadata/labels/one")?;
    Ok(())
}

fn json_failing_test(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_configmap(api, "json-test")?;
    api.patch(
        "json",
        ns.core("configmaps/a"),
        &json!([
            {"op": "replace", "path": "/data/k", "value": "2"},
            {"op": "test", "path": "/data/l", "value": "9"},
        ]),
    )
    .expect_error(422, "Invalid")?
    .expect_message("the server rejected our request due to an error in our request")?
    .expect_field("/details", json!({}))?;
    api.get(ns.core("configmaps/a"))
        .expect_status(200)?
        .expect_field("/data/k", "1")?;
    Ok(())
}

fn json_missing_path(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_configmap(api, "json-path")?;
    for op in [
        json!({"op": "remove", "path": "/data/none"}),
        json!({"op": "replace", "path": "/none/none", "value": "1"}),
        json!({"op": "add", "path": "/none/none", "value": "1"}),
    ] {
        api.patch("json", ns.core("configmaps/a"), &json!([op]))
            .expect_error(422, "Invalid")?
            .expect_message("the server rejected our request due to an error in our request")?;
    }
    Ok(())
}

fn json_malformed(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_configmap(api, "json-malformed")?;
    for body in ["{}", "[", "1"] {
        api.request("PATCH", ns.core("configmaps/a"))
            .bytes("application/json-patch+json", body.into())
            .expect_error(400, "BadRequest")?;
    }
    Ok(())
}

fn merge(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_configmap(api, "merge")?;
    api.patch(
        "merge",
        ns.core("configmaps/a"),
        &json!({"data": {"k": null, "m": "3"}, "metadata": {"labels": {"two": "2"}}}),
    )
    .expect_status(200)?
    .expect_field("/data", json!({"l": "1", "m": "3"}))?
    .expect_field("/metadata/labels", json!({"one": "1", "two": "2"}))?;
    api.patch("merge", ns.core("configmaps/a"), &json!({"data": null}))
        .expect_status(200)?
        .expect_absent("/data")?;
    Ok(())
}

fn merge_malformed(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_configmap(api, "merge-malformed")?;
    for kind in ["merge", "strategic-merge"] {
        for body in ["[]", "{", "1"] {
            api.request("PATCH", ns.core("configmaps/a"))
                .bytes(&format!("application/{kind}-patch+json"), body.into())
                .expect_error(400, "BadRequest")?;
        }
    }
    Ok(())
}

/// Creates a namespace with a Deployment that has two containers, one of them with environment variables.
fn namespace_with_deployment<'a>(api: &'a Api, prefix: &str) -> anyhow::Result<Namespace<'a>> {
    let ns = api.namespace(prefix)?;
    let mut body = deployment("a");
    body["spec"]["template"]["spec"]["containers"] = json!([
        {"name": "app", "image": "one", "env": [{"name": "X", "value": "1"}], "args": ["a", "b"]},
        {"name": "side", "image": "two"},
    ]);
    api.post(ns.apps("deployments"), &body).expect_status(201)?;
    Ok(ns)
}

fn containers_patch(value: Value) -> Value {
    json!({"spec": {"template": {"spec": {"containers": value}}}})
}

const CONTAINERS: &str = "/spec/template/spec/containers";

fn strategic(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_deployment(api, "strategic")?;
    let response = api
        .patch(
            "strategic-merge",
            ns.apps("deployments/a"),
            &containers_patch(json!([
                {"name": "app", "image": "three", "env": [{"name": "Y", "value": "2"}], "args": ["c"]},
                {"name": "new", "image": "four"},
            ])),
        )
        .expect_status(200)?;
    let field = |pointer: &str| response.at(&format!("{CONTAINERS}{pointer}")).clone();
    let count = response.at(CONTAINERS).as_array().map_or(0, Vec::len);
    // New items are placed before existing items.
    let actual = json!([count, field("/0/name"), field("/1/name"), field("/2/name")]);
    let app = crate::api_client::items(response.at(CONTAINERS))
        .find(|container| container["name"] == "app")
        .cloned()
        .unwrap_or_default();
    let matches = count == 3
        && app["image"] == "three"
        && app["args"] == json!(["c"])
        && app["env"] == json!([{"name": "Y", "value": "2"}, {"name": "X", "value": "1"}]);
    if !matches {
        return Err(response.mismatch(
            "3 containers, with app having image \"three\", env Y and X, and args [\"c\"]",
            app,
        ));
    }
    if actual != json!([3, "app", "new", "side"]) {
        return Err(response.mismatch("containers in the order app, new, side", actual));
    }
    Ok(())
}

fn strategic_delete(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_deployment(api, "strategic-delete")?;
    api.patch(
        "strategic-merge",
        ns.apps("deployments/a"),
        &containers_patch(json!([
            {"name": "side", "$patch": "delete"},
            {"name": "app", "env": [{"name": "X", "$patch": "delete"}]},
        ])),
    )
    .expect_status(200)?
    .expect_field(&format!("{CONTAINERS}/0/name"), "app")?
    .expect_absent(&format!("{CONTAINERS}/0/env"))?
    .expect_absent(&format!("{CONTAINERS}/1"))?;
    Ok(())
}

fn strategic_replace(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_deployment(api, "strategic-replace")?;
    api.patch(
        "strategic-merge",
        ns.apps("deployments/a"),
        &containers_patch(json!([{"name": "only", "image": "five"}, {"$patch": "replace"}])),
    )
    .expect_status(200)?
    .expect_field(&format!("{CONTAINERS}/0/name"), "only")?
    .expect_absent(&format!("{CONTAINERS}/1"))?;
    api.patch(
        "strategic-merge",
        ns.apps("deployments/a"),
        &json!({"spec": {"strategy": {"$patch": "replace", "type": "Recreate"}}}),
    )
    .expect_status(200)?
    .expect_field("/spec/strategy", json!({"type": "Recreate"}))?;
    Ok(())
}

fn strategic_no_key(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_deployment(api, "strategic-no-key")?;
    api.patch(
        "strategic-merge",
        ns.apps("deployments/a"),
        &containers_patch(json!([{"image": "five"}])),
    )
    .expect_error(500, "")?
    .expect_message_contains("does not contain declared merge key: name")?;
    Ok(())
}

fn strategic_finalizers(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_configmap(api, "strategic-set")?;
    let _guard = ns.force_delete_on_drop("configmaps/a");
    let path = ns.core("configmaps/a");
    let patch_metadata = |patch: Value| {
        api.patch("strategic-merge", path.clone(), &json!({"metadata": patch}))
            .expect_status(200)
    };
    patch_metadata(json!({"finalizers": ["example.com/a"]}))?;
    patch_metadata(json!({"finalizers": ["example.com/b", "example.com/a"]}))?.expect_field(
        "/metadata/finalizers",
        json!(["example.com/b", "example.com/a"]),
    )?;
    patch_metadata(json!({"$deleteFromPrimitiveList/finalizers": ["example.com/a"]}))?
        .expect_field("/metadata/finalizers", json!(["example.com/b"]))?;
    patch_metadata(json!({"finalizers": null}))?.expect_absent("/metadata/finalizers")?;
    Ok(())
}

fn merge_lists(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_deployment(api, "merge-lists")?;
    api.patch(
        "merge",
        ns.apps("deployments/a"),
        &containers_patch(json!([{"name": "only", "image": "five"}])),
    )
    .expect_status(200)?
    .expect_field(&format!("{CONTAINERS}/0/name"), "only")?
    .expect_absent(&format!("{CONTAINERS}/1"))?;
    Ok(())
}

fn unsupported_media_type(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_configmap(api, "patch-type")?;
    for content_type in ["application/json", "text/plain"] {
        api.request("PATCH", ns.core("configmaps/a"))
            .bytes(content_type, b"{}".to_vec())
            .expect_error(415, "UnsupportedMediaType")?
            .expect_message("415: Unsupported Media Type")?
            .expect_field("/details", json!({}))?;
    }
    Ok(())
}

fn stale_resource_version(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_configmap(api, "patch-stale")?;
    api.patch(
        "merge",
        ns.core("configmaps/a"),
        &json!({"metadata": {"resourceVersion": "1"}, "data": {"k": "9"}}),
    )
    .expect_error(409, "Conflict")?
    .expect_message_contains("the object has been modified")?
    .expect_details("", "configmaps", "a")?;
    Ok(())
}

fn name_mismatch(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_configmap(api, "patch-name")?;
    api.patch(
        "merge",
        ns.core("configmaps/a"),
        &json!({"metadata": {"name": "b"}}),
    )
    .expect_error(400, "BadRequest")?
    .expect_message("the name of the object (b) does not match the name on the URL (a)")?;
    Ok(())
}

fn invalid_result(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_deployment(api, "patch-invalid")?;
    api.patch(
        "merge",
        ns.apps("deployments/a"),
        &json!({"spec": {"replicas": -1}}),
    )
    .expect_error(422, "Invalid")?
    .expect_details("apps", "Deployment", "a")?
    .expect_causes(&[("FieldValueInvalid", "spec.replicas")])?
    .expect_message("Deployment.apps \"a\" is invalid: spec.replicas: Invalid value: -1: must be greater than or equal to 0")?;
    Ok(())
}
