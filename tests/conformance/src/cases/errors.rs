//! Error responses that are not specific to one verb.

use serde_json::json;

use crate::{
    api_client::{Api, configmap, deployment},
    case::Case,
};

pub(super) const CASES: &[Case] = &[
    Case::new("errors: 404 for a missing object", not_found),
    Case::new(
        "errors: 404 for a missing object in a named group",
        not_found_group,
    ),
    Case::new(
        "errors: 404 for an unknown resource or API version",
        unknown_resource,
    ),
    Case::new("errors: 404 for an unknown path", unknown_path),
    Case::new(
        "errors: 404 for an unknown subresource",
        unknown_subresource,
    ),
    Case::new("errors: 405 for an unsupported method", method_not_allowed),
    Case::new(
        "errors: 406 for an unsupported Accept header",
        not_acceptable,
    ),
    Case::new(
        "errors: 415 for an unsupported content type",
        unsupported_media_type,
    ),
    Case::new("errors: 400 for malformed JSON", malformed_json),
    Case::new("errors: 400 for a body of the wrong kind", wrong_kind),
    Case::new("errors: 400 for an empty body", empty_body),
    Case::new("errors: 422 lists every invalid field", invalid_fields),
    Case::new("errors: 413 for an oversized body", too_large),
];

fn not_found(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("not-found")?;
    for request in [
        api.get(ns.core("configmaps/none")),
        api.delete(ns.core("configmaps/none")),
        api.put(ns.core("configmaps/none"), &configmap("none", json!({}))),
        api.patch("merge", ns.core("configmaps/none"), &json!({})),
        api.patch("json", ns.core("configmaps/none"), &json!([])),
        api.patch("strategic-merge", ns.core("configmaps/none"), &json!({})),
    ] {
        request
            .expect_error(404, "NotFound")?
            .expect_message("configmaps \"none\" not found")?
            .expect_details("", "configmaps", "none")?
            .expect_field("/metadata", json!({}))?
            .expect_header("content-type", "application/json")?;
    }
    Ok(())
}

fn not_found_group(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("not-found-group")?;
    api.get(ns.apps("deployments/none"))
        .expect_error(404, "NotFound")?
        .expect_message("deployments.apps \"none\" not found")?
        .expect_details("apps", "deployments", "none")?;
    Ok(())
}

fn unknown_resource(api: &Api) -> anyhow::Result<()> {
    for path in [
        "/api/v1/namespaces/default/gadgets",
        "/api/v1/gadgets/a",
        "/apis/apps/v1/namespaces/default/gadgets",
        "/apis/apps/v7/deployments",
        "/api/v2",
    ] {
        let response = api.get(path).expect_error(404, "NotFound")?;
        response.expect_message("the server could not find the requested resource")?;
    }
    Ok(())
}

fn unknown_path(api: &Api) -> anyhow::Result<()> {
    for path in [
        "/none",
        "/apis/none.example",
        "/apis/none.example/v1/gadgets",
    ] {
        let response = api.get(path).expect_status(404)?;
        let text = response.text();
        response
            .expect_header("content-type", "text/plain; charset=utf-8")?
            .check("404 page not found", text == "404 page not found\n")?;
    }
    Ok(())
}

fn unknown_subresource(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("no-subresource")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?;
    api.get(ns.core("configmaps/a/status"))
        .expect_error(404, "NotFound")?
        .expect_message("the server could not find the requested resource")?
        .expect_field("/details", json!({}))?;
    Ok(())
}

fn method_not_allowed(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("method")?;
    for request in [
        api.put(ns.core("configmaps"), &configmap("a", json!({}))),
        api.patch("merge", ns.core("configmaps"), &json!({})),
        api.post(ns.core("configmaps/a"), &configmap("a", json!({}))),
        // The selector matches nothing, in case a server allows the deletion.
        api.delete("/api/v1/namespaces?fieldSelector=metadata.name%3Dno-such-namespace"),
    ] {
        request
            .expect_error(405, "MethodNotAllowed")?
            .expect_message("the server does not allow this method on the requested resource")?
            .expect_field("/details", json!({}))?;
    }
    Ok(())
}

fn not_acceptable(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("not-acceptable")?;
    for accept in ["text/html", "application/*"] {
        api.get(ns.core("configmaps"))
            .accept(accept)
            .expect_error(406, "NotAcceptable")?
            .expect_message_contains("406: Not Acceptable\n\nAvailable representations: application/json, application/yaml")?
            .expect_field("/details", json!({}))?;
    }
    for accept in [
        "application/json;as=Gadget;g=meta.k8s.io;v=v1",
        "application/json;as=Table;g=meta.k8s.io;v=v9",
    ] {
        api.get(ns.core("configmaps"))
            .accept(accept)
            .expect_error(406, "NotAcceptable")?
            .expect_message_contains(
                "only the following media types are accepted: application/json",
            )?;
    }
    Ok(())
}

fn unsupported_media_type(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("media-type")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({})))
        .content_type("text/html")
        .expect_error(415, "UnsupportedMediaType")?
        .expect_message_contains("the body of the request was in an unknown format - accepted media types include: application/json")?;
    Ok(())
}

fn malformed_json(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("no-json")?;
    api.request("POST", ns.core("configmaps"))
        .bytes("application/json", b"{\"kind\": ".to_vec())
        .expect_error(400, "BadRequest")?
        .expect_message_contains("the object provided is unrecognized (must be of type ConfigMap): couldn't get version/kind; json parse error")?;
    Ok(())
}

fn wrong_kind(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("other-kind")?;
    api.post(
        ns.core("configmaps"),
        &json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}}),
    )
    .expect_error(400, "BadRequest")?
    .expect_message_contains("Secret in version \"v1\" cannot be handled as a ConfigMap")?;
    api.post(
        ns.apps("deployments"),
        &json!({"apiVersion": "v1", "kind": "Deployment", "metadata": {"name": "a"}}),
    )
    .expect_error(400, "BadRequest")?;
    Ok(())
}

fn empty_body(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("empty-body")?;
    api.request("POST", ns.core("configmaps"))
        .bytes("application/json", Vec::new())
        .expect_error(400, "BadRequest")?;
    Ok(())
}

fn invalid_fields(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("invalid")?;
    let mut mismatched = deployment("a");
    mismatched["spec"]["selector"] = json!({"matchLabels": {"app": "other"}});
    api.post(ns.apps("deployments"), &mismatched)
        .expect_error(422, "Invalid")?
        .expect_details("apps", "Deployment", "a")?
        .expect_causes(&[("FieldValueInvalid", "spec.template.metadata.labels")])?
        .expect_message_contains(
            "Deployment.apps \"a\" is invalid: spec.template.metadata.labels: Invalid value: ",
        )?
        .expect_message_contains("`selector` does not match template `labels`")?;
    api.post(ns.core("configmaps"), &configmap("Not_A_Name", json!({})))
        .expect_error(422, "Invalid")?
        .expect_details("", "ConfigMap", "Not_A_Name")?
        .expect_causes(&[("FieldValueInvalid", "metadata.name")])?
        .expect_message("ConfigMap \"Not_A_Name\" is invalid: metadata.name: Invalid value: \"Not_A_Name\": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')")?;
    api.post(
        ns.core("pods"),
        &json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": {"containers": []}}),
    )
    .expect_error(422, "Invalid")?
    .expect_causes(&[("FieldValueRequired", "spec.containers")])?
    .expect_message("Pod \"a\" is invalid: spec.containers: Required value")?;
    api.post(
        ns.core("pods"),
        &json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"},
            "spec": {"containers": [{"image": "one"}, {"name": "b"}]},
        }),
    )
    .expect_error(422, "Invalid")?
    .expect_causes(&[
        ("FieldValueRequired", "spec.containers[0].name"),
        ("FieldValueRequired", "spec.containers[1].image"),
    ])?;
    Ok(())
}

fn too_large(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("too-large")?;
    let body = configmap("a", json!({"k": "x".repeat(3 * 1024 * 1024)}));
    api.post(ns.core("configmaps"), &body)
        .expect_error(413, "RequestEntityTooLarge")?
        .expect_message("Request entity too large: limit is 3145728")?;
    Ok(())
}
