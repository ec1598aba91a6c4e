//! CustomResourceDefinitions and their resources.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::{api_client::Api, case::Case};

pub(super) const CASES: &[Case] = &[
    Case::new("custom: a CRD serves its resource", serves_resource),
    Case::new("custom: patches and updates", patches),
    Case::new("custom: status subresource", status_subresource),
    Case::new(
        "custom: a watch from an expired resourceVersion gets 410",
        expired_watch,
    )
    .compacts(),
    Case::new("custom: an invalid CRD is rejected", invalid_crd),
    Case::new("custom: values of the wrong type are rejected", wrong_types),
];

/// A CRD for one case. Dropping it deletes the CRD and all its objects.
struct Crd<'a> {
    api: &'a Api,
    group: String,
}

impl<'a> Crd<'a> {
    fn create(api: &'a Api, group: &str) -> anyhow::Result<Self> {
        let group = format!("{group}.conformance.example");
        let crds_path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
        let response = api
            .post(crds_path, &Self::body(&group))
            .expect_status(201)?;
        // Create the guard first, so that the CRD is deleted if a later step fails.
        let crd = Self { api, group };
        response.expect_field("/kind", "CustomResourceDefinition")?;
        // After a CRD is established, it takes a short time until every handler serves it.
        let deadline = Instant::now() + Duration::from_secs(60);
        while api.get(crd.path("gadgets")).send()?.status != 200 {
            anyhow::ensure!(
                Instant::now() < deadline,
                "timed out after 60s waiting for gadgets to be served"
            );
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(crd)
    }

    fn body(group: &str) -> Value {
        json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": format!("gadgets.{group}")},
            "spec": {
                "group": group, "scope": "Namespaced",
                "names": {"plural": "gadgets", "singular": "gadget", "kind": "Gadget", "shortNames": ["gd"]},
                "versions": [{
                    "name": "v1", "served": true, "storage": true,
                    "schema": {"openAPIV3Schema": {
                        "type": "object", "x-kubernetes-preserve-unknown-fields": true,
                        "properties": {"spec": {
                            "type": "object", "x-kubernetes-preserve-unknown-fields": true,
                            "properties": {"size": {"type": "integer"}},
                        }},
                    }},
                    "subresources": {"status": {}},
                }],
            },
        })
    }

    fn path(&self, resource: &str) -> String {
        format!("/apis/{}/v1/namespaces/default/{resource}", self.group)
    }

    fn gadget(&self, name: &str) -> Value {
        json!({
            "apiVersion": format!("{}/v1", self.group), "kind": "Gadget",
            "metadata": {"name": name}, "spec": {"size": 1, "parts": ["a", "b"]},
        })
    }
}

impl Drop for Crd<'_> {
    fn drop(&mut self) {
        self.api.remove(&format!(
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/gadgets.{}",
            self.group
        ));
    }
}

fn serves_resource(api: &Api) -> anyhow::Result<()> {
    let crd = Crd::create(api, "resource")?;
    let version = format!("{}/v1", crd.group);
    api.post(crd.path("gadgets"), &crd.gadget("a"))
        .expect_status(201)?
        .expect_field("/kind", "Gadget")?
        .expect_field("/metadata/generation", 1)?;
    // List items of a custom resource include `kind` and `apiVersion`.
    api.get(crd.path("gadgets"))
        .expect_status(200)?
        .expect_field("/kind", "GadgetList")?
        .expect_field("/apiVersion", version.as_str())?
        .expect_field("/items/0/kind", "Gadget")?
        .expect_field("/items/0/apiVersion", version.as_str())?;
    api.get(crd.path("gadgets/none"))
        .expect_error(404, "NotFound")?
        .expect_message(&format!("gadgets.{} \"none\" not found", crd.group))?
        .expect_details(&crd.group, "gadgets", "none")?;
    api.get(format!("/apis/{version}"))
        .expect_status(200)?
        .expect_field("/kind", "APIResourceList")?
        .expect_field("/groupVersion", version.as_str())?
        .expect_field("/resources/0/name", "gadgets")?
        .expect_field("/resources/0/shortNames", json!(["gd"]))?;
    let mut events = api
        .get(crd.path("gadgets"))
        .query("timeoutSeconds", "30")
        .watch()?;
    events.expect("ADDED", "a")?;
    api.delete(crd.path("gadgets/a"))
        .expect_status(200)?
        .expect_field("/status", "Success")?;
    events.expect("DELETED", "a")?;
    Ok(())
}

fn patches(api: &Api) -> anyhow::Result<()> {
    let crd = Crd::create(api, "patches")?;
    api.post(crd.path("gadgets"), &crd.gadget("a"))
        .expect_status(201)?;
    api.patch(
        "merge",
        crd.path("gadgets/a"),
        &json!({"spec": {"size": null, "parts": ["c"]}}),
    )
    .expect_status(200)?
    .expect_field("/spec", json!({"parts": ["c"]}))?
    .expect_field("/metadata/generation", 2)?;
    api.patch(
        "strategic-merge",
        crd.path("gadgets/a"),
        &json!({"spec": {"size": 2}}),
    )
    .expect_error(415, "UnsupportedMediaType")?
    .expect_message_contains(
        "application/json-patch+json, application/merge-patch+json, application/apply-patch+yaml",
    )?;
    api.put(crd.path("gadgets/a"), &crd.gadget("a"))
        .expect_error(422, "Invalid")?
        .expect_causes(&[("FieldValueInvalid", "metadata.resourceVersion")])?
        .expect_message_contains("must be specified for an update")?;
    api.apply(crd.path("gadgets/b"), "one", &crd.gadget("b"))
        .expect_status(201)?
        .expect_field("/spec/size", 1)?;
    Ok(())
}

fn status_subresource(api: &Api) -> anyhow::Result<()> {
    let crd = Crd::create(api, "status")?;
    let mut body = crd.gadget("a");
    body["status"] = json!({"ready": true});
    api.post(crd.path("gadgets"), &body)
        .expect_status(201)?
        .expect_absent("/status")?;
    api.patch(
        "merge",
        crd.path("gadgets/a/status"),
        &json!({"status": {"ready": true}, "spec": {"size": 9}}),
    )
    .expect_status(200)?
    .expect_field("/status", json!({"ready": true}))?
    .expect_field("/spec/size", 1)?
    .expect_field("/metadata/generation", 1)?;
    Ok(())
}

fn expired_watch(api: &Api) -> anyhow::Result<()> {
    let crd = Crd::create(api, "expired-watch")?;
    api.post(crd.path("gadgets"), &crd.gadget("a"))
        .expect_status(201)?;
    // The watch cache of a new resource has no older history. A server without a watch cache must be compacted instead.
    api.compact();
    let mut events = api
        .get(crd.path("gadgets"))
        .query("resourceVersion", "1")
        .query("timeoutSeconds", "5")
        .watch()?;
    let status = events.expect("ERROR", "")?;
    let matches = status["kind"] == "Status"
        && status["code"] == 410
        && status["reason"] == "Expired"
        && status["status"] == "Failure"
        && status["message"]
            .as_str()
            .is_some_and(|message| message.starts_with("too old resource version: 1 ("));
    anyhow::ensure!(matches, "expected a Status 410 Expired, got {status}");
    events.expect_end()
}

fn invalid_crd(api: &Api) -> anyhow::Result<()> {
    api.post(
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
        &json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": "wrong.conformance.example"},
            "spec": {
                "group": "conformance.example", "scope": "Namespaced",
                "names": {"plural": "gadgets", "singular": "gadget", "kind": "Gadget"},
                "versions": [{
                    "name": "v1", "served": true, "storage": true,
                    "schema": {"openAPIV3Schema": {"type": "object"}},
                }],
            },
        }),
    )
    .expect_error(422, "Invalid")?
    .expect_details(
        "apiextensions.k8s.io",
        "CustomResourceDefinition",
        "wrong.conformance.example",
    )?
    .expect_causes(&[("FieldValueInvalid", "metadata.name")])?
    .expect_message_contains("must be spec.names.plural+\".\"+spec.group")?;
    Ok(())
}

fn wrong_types(api: &Api) -> anyhow::Result<()> {
    let crd = Crd::create(api, "wrong-types")?;
    let mut gadget = crd.gadget("a");
    // Fields that the schema does not describe accept any value.
    gadget["spec"]["parts"] = json!("none");
    api.post(crd.path("gadgets"), &gadget).expect_status(201)?;
    let message = format!(
        "Gadget.{} \"a\" is invalid: spec.size: Invalid value: \"string\": spec.size in body must be of type integer: \"string\"",
        crd.group
    );
    gadget["spec"]["size"] = json!("1");
    api.post(crd.path("gadgets"), &gadget)
        .expect_error(422, "Invalid")?
        .expect_message(&message)?
        .expect_causes(&[("FieldValueTypeInvalid", "spec.size")])?;
    let patch = json!({"spec": {"size": "1"}});
    api.patch("merge", crd.path("gadgets/a"), &patch)
        .expect_error(422, "Invalid")?
        .expect_message(&message)?;
    let mut gadget = crd.gadget("b");
    gadget["metadata"]["labels"] = json!({"a": 1});
    api.post(crd.path("gadgets"), &gadget)
        .expect_error(400, "BadRequest")?
        .expect_message("Gadget in version \"v1\" cannot be handled as a Gadget: json: cannot unmarshal number into Go struct field ObjectMeta.labels of type string")?;
    Ok(())
}
