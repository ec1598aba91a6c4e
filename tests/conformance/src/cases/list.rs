//! The structure and order of list responses.

use serde_json::{Value, json};

use crate::{
    api_client::{Api, configmap, deployment, items},
    case::Case,
};

pub(super) const CASES: &[Case] = &[
    Case::new("list: response structure", response_structure),
    Case::new("list: empty", empty),
    Case::new("list: all namespaces", all_namespaces),
    Case::new("list: ordered by namespace and name", ordered),
    Case::new("list: named group", named_group),
    Case::new("list: cluster scope", cluster_scope),
    Case::new(
        "list: a missing namespace gives an empty list",
        missing_namespace,
    ),
    Case::new("get: kind, apiVersion and server-set metadata", get),
];

fn response_structure(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("list-shape")?;
    api.post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?;
    let list = api
        .get(ns.core("secrets"))
        .expect_status(200)?
        .expect_header("content-type", "application/json")?
        .expect_field("/kind", "SecretList")?
        .expect_field("/apiVersion", "v1")?
        .expect_absent("/metadata/continue")?
        .expect_absent("/metadata/remainingItemCount")?
        .expect_absent("/metadata/selfLink")?
        .expect_names(&["a"])?
        // Items omit their kind, which is implied by the kind of the list.
        .expect_absent("/items/0/kind")?
        .expect_absent("/items/0/apiVersion")?
        .expect_field("/items/0/metadata/namespace", ns.name.as_str())?;
    let (list_revision, item_version) = (
        list.revision()?,
        list.str("/items/0/metadata/resourceVersion")?,
    );
    let is_not_older = item_version
        .parse::<u64>()
        .is_ok_and(|item_revision| item_revision <= list_revision);
    list.check("a list not older than its items", is_not_older)?;
    Ok(())
}

fn empty(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("list-empty")?;
    let list = api
        .get(ns.core("secrets"))
        .expect_status(200)?
        .expect_field("/items", json!([]))?
        .expect_field("/kind", "SecretList")?;
    list.revision()?;
    Ok(())
}

fn all_namespaces(api: &Api) -> anyhow::Result<()> {
    let (first, second) = (api.namespace("list-one")?, api.namespace("list-two")?);
    for ns in [&first, &second] {
        let mut secret = json!({"metadata": {"name": "a"}});
        secret["metadata"]["labels"] = json!({"list-all": first.name});
        api.post(ns.core("secrets"), &secret).expect_status(201)?;
    }
    api.get("/api/v1/secrets")
        .query("labelSelector", &format!("list-all={}", first.name))
        .expect_status(200)?
        .expect_names(&["a", "a"])?;
    Ok(())
}

fn ordered(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("list-order")?;
    for name in ["b", "a-1", "a", "a.1", "10", "9"] {
        api.post(ns.core("secrets"), &json!({"metadata": {"name": name}}))
            .expect_status(201)?;
    }
    api.get(ns.core("secrets"))
        .expect_status(200)?
        .expect_names(&["10", "9", "a", "a-1", "a.1", "b"])?;
    Ok(())
}

fn named_group(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("list-group")?;
    api.post(ns.apps("deployments"), &deployment("a"))
        .expect_status(201)?;
    api.get(ns.apps("deployments"))
        .expect_status(200)?
        .expect_field("/kind", "DeploymentList")?
        .expect_field("/apiVersion", "apps/v1")?
        .expect_absent("/items/0/kind")?;
    Ok(())
}

fn cluster_scope(api: &Api) -> anyhow::Result<()> {
    let list = api
        .get("/api/v1/namespaces")
        .expect_status(200)?
        .expect_field("/kind", "NamespaceList")?;
    let names: Vec<&Value> = items(list.at("/items"))
        .map(|item| &item["metadata"]["name"])
        .collect();
    let has_system_namespaces = ["default", "kube-system", "kube-public", "kube-node-lease"]
        .iter()
        .all(|name| names.iter().any(|listed| listed == name));
    list.check(
        "the namespaces that every cluster has",
        has_system_namespaces,
    )?;
    Ok(())
}

fn missing_namespace(api: &Api) -> anyhow::Result<()> {
    api.get("/api/v1/namespaces/conformance-there-is-none/secrets")
        .expect_status(200)?
        .expect_field("/items", json!([]))?;
    Ok(())
}

fn get(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("get")?;
    let created = api
        .post(ns.core("configmaps"), &configmap("a", json!({"k": "v"})))
        .expect_status(201)?;
    let fetched = api
        .get(ns.core("configmaps/a"))
        .expect_status(200)?
        .expect_field("/kind", "ConfigMap")?
        .expect_field("/apiVersion", "v1")?
        .expect_field("/metadata/name", "a")?
        .expect_field("/metadata/namespace", ns.name.as_str())?
        .expect_field("/data", json!({"k": "v"}))?
        .expect_present("/metadata/uid")?
        .expect_present("/metadata/creationTimestamp")?
        .expect_absent("/metadata/generation")?;
    let same = [
        "/metadata/uid",
        "/metadata/resourceVersion",
        "/metadata/creationTimestamp",
    ]
    .iter()
    .all(|pointer| fetched.at(pointer) == created.at(pointer));
    fetched.check("the same metadata as in the create response", same)?;
    Ok(())
}
