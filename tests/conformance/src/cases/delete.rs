//! Deleting objects and collections.

use serde_json::json;

use crate::{
    api_client::{Api, configmap, deployment, unscheduled_pod},
    case::Case,
};

pub(super) const CASES: &[Case] = &[
    Case::new("delete: returns a Status", returns_status),
    Case::new(
        "delete: a failed uid precondition conflicts",
        failed_uid_precondition,
    ),
    Case::new(
        "delete: a failed resourceVersion precondition conflicts",
        failed_resource_version_precondition,
    ),
    Case::new(
        "delete: matching preconditions succeed",
        matching_preconditions,
    ),
    Case::new(
        "delete: a finalizer blocks deletion",
        finalizer_blocks_deletion,
    ),
    Case::new(
        "delete: a pending deletion raises the generation once",
        pending_deletion_raises_generation,
    ),
    Case::new(
        "delete: an unscheduled pod is deleted immediately",
        unscheduled_pod_is_deleted_immediately,
    ),
    Case::new(
        "delete: a scheduled pod gets a grace period",
        graceful_deletion,
    ),
    Case::new(
        "delete: a namespace becomes Terminating",
        terminating_namespace,
    ),
    Case::new("delete: options as query parameters", options_in_query),
    Case::new(
        "delete: an invalid propagationPolicy is rejected",
        invalid_propagation_policy,
    ),
    Case::new("delete: foreground propagation", foreground_propagation).known_limitation(
        kperf_sim::limitations::FOREGROUND,
        "expected \"ConfigMap\" at /kind\n  got \"Status\"",
    ),
    Case::new(
        "delete: a negative grace period becomes one second",
        negative_grace_period,
    ),
    Case::new("delete: dry run", dry_run),
    Case::new(
        "delete: a body replaces the options in the query",
        body_replaces_query,
    ),
    Case::new("delete: eviction dry run", eviction_dry_run),
    Case::new("delete: collection by selector", delete_collection),
    Case::new("delete: collection dry run", delete_collection_dry_run),
];

fn returns_status(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("delete")?;
    let uid = api
        .post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?
        .str("/metadata/uid")?;
    api.delete(ns.core("configmaps/a"))
        .expect_status(200)?
        .expect_field("/kind", "Status")?
        .expect_field("/apiVersion", "v1")?
        .expect_field("/status", "Success")?
        .expect_field("/metadata", json!({}))?
        .expect_field(
            "/details",
            json!({"name": "a", "kind": "configmaps", "uid": uid}),
        )?
        .expect_absent("/code")?;
    api.get(ns.core("configmaps/a"))
        .expect_error(404, "NotFound")?;
    let uid = api
        .post(ns.apps("deployments"), &deployment("a"))
        .expect_status(201)?
        .str("/metadata/uid")?;
    api.delete(ns.apps("deployments/a"))
        .expect_status(200)?
        .expect_field(
            "/details",
            json!({"name": "a", "group": "apps", "kind": "deployments", "uid": uid}),
        )?;
    Ok(())
}

fn failed_uid_precondition(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("delete-uid")?;
    let uid = api
        .post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?
        .str("/metadata/uid")?;
    api.delete(ns.core("configmaps/a"))
        .json(&json!({"preconditions": {"uid": "other"}}))
        .expect_error(409, "Conflict")?
        .expect_details("", "ConfigMap", "a")?
        .expect_message(&format!(
            "Operation cannot be fulfilled on ConfigMap \"a\": the UID in the precondition (other) does not match the UID in record ({uid}). The object might have been deleted and then recreated"
        ))?;
    api.get(ns.core("configmaps/a")).expect_status(200)?;
    Ok(())
}

fn failed_resource_version_precondition(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("delete-revision")?;
    let revision = api
        .post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?
        .str("/metadata/resourceVersion")?;
    api.delete(ns.core("configmaps/a"))
        .json(&json!({"preconditions": {"resourceVersion": "1"}}))
        .expect_error(409, "Conflict")?
        .expect_message(&format!(
            "Operation cannot be fulfilled on ConfigMap \"a\": the ResourceVersion in the precondition (1) does not match the ResourceVersion in record ({revision}). The object might have been modified"
        ))?;
    Ok(())
}

fn matching_preconditions(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("preconditions")?;
    let created = api
        .post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?;
    api.delete(ns.core("configmaps/a"))
        .json(&json!({
            "apiVersion": "v1", "kind": "DeleteOptions",
            "preconditions": {
                "uid": created.str("/metadata/uid")?,
                "resourceVersion": created.str("/metadata/resourceVersion")?,
            },
        }))
        .expect_status(200)?
        .expect_field("/status", "Success")?;
    Ok(())
}

fn finalizer_blocks_deletion(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("finalizer")?;
    let _guard = ns.force_delete_on_drop("configmaps/a");
    let mut body = configmap("a", json!({}));
    body["metadata"]["finalizers"] = json!(["example.com/hold"]);
    api.post(ns.core("configmaps"), &body).expect_status(201)?;
    api.delete(ns.core("configmaps/a"))
        .expect_status(200)?
        .expect_field("/kind", "ConfigMap")?
        .expect_present("/metadata/deletionTimestamp")?
        .expect_field("/metadata/deletionGracePeriodSeconds", 0)?;
    // The object still exists, and a second delete changes nothing.
    let terminating_version = api
        .get(ns.core("configmaps/a"))
        .expect_status(200)?
        .expect_present("/metadata/deletionTimestamp")?
        .str("/metadata/resourceVersion")?;
    api.delete(ns.core("configmaps/a"))
        .expect_status(200)?
        .expect_field("/metadata/resourceVersion", terminating_version)?;
    api.patch(
        "merge",
        ns.core("configmaps/a"),
        &json!({"metadata": {"finalizers": ["example.com/hold", "example.com/more"]}}),
    )
    .expect_error(422, "Invalid")?
    .expect_field("/details/causes/0/reason", "FieldValueForbidden")?
    .expect_field("/details/causes/0/field", "metadata.finalizers")?
    .expect_message("ConfigMap \"a\" is invalid: metadata.finalizers: Forbidden: no new finalizers can be added if the object is being deleted, found new finalizers []string{\"example.com/more\"}")?;
    api.patch(
        "merge",
        ns.core("configmaps/a"),
        &json!({"metadata": {"finalizers": null}}),
    )
    .expect_status(200)?;
    api.get(ns.core("configmaps/a"))
        .expect_error(404, "NotFound")?;
    Ok(())
}

fn pending_deletion_raises_generation(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("deletion-generation")?;
    let mut body = deployment("a");
    body["metadata"]["finalizers"] = json!(["example.com/hold"]);
    api.post(ns.apps("deployments"), &body)
        .expect_status(201)?
        .expect_field("/metadata/generation", 1)?;
    let path = ns.apps("deployments/a");
    api.delete(path.clone()).expect_status(200)?;
    api.delete(path.clone()).expect_status(200)?;
    let terminating = api.get(path.clone()).expect_status(200)?;
    api.patch("merge", path, &json!({"metadata": {"finalizers": null}}))
        .expect_status(200)?;
    terminating.expect_field("/metadata/generation", 2)?;
    Ok(())
}

fn unscheduled_pod_is_deleted_immediately(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("delete-pod")?;
    api.post(ns.core("pods"), &unscheduled_pod("a"))
        .expect_status(201)?;
    // Deleting a pod returns the pod instead of a Status.
    api.delete(ns.core("pods/a"))
        .expect_status(200)?
        .expect_field("/kind", "Pod")?
        .expect_field("/metadata/name", "a")?
        .expect_present("/metadata/deletionTimestamp")?
        .expect_field("/metadata/deletionGracePeriodSeconds", 0)?;
    api.get(ns.core("pods/a")).expect_error(404, "NotFound")?;
    Ok(())
}

fn graceful_deletion(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("delete-graceful")?;
    for (name, grace) in [("default", None), ("own", Some("7"))] {
        let mut pod = unscheduled_pod(name);
        pod["spec"]["nodeName"] = json!("nowhere");
        // The finalizer keeps the pod until the case has checked it, regardless of what runs on its node.
        pod["metadata"]["finalizers"] = json!(["example.com/hold"]);
        let path = format!("pods/{name}");
        let _guard = ns.force_delete_on_drop(&path);
        api.post(ns.core("pods"), &pod).expect_status(201)?;
        let mut request = api.delete(ns.core(&path));
        if let Some(grace) = grace {
            request = request.query("gracePeriodSeconds", grace);
        }
        let expected: i64 = grace.unwrap_or("30").parse()?;
        request
            .expect_status(200)?
            .expect_field("/kind", "Pod")?
            .expect_present("/metadata/deletionTimestamp")?
            .expect_field("/metadata/deletionGracePeriodSeconds", expected)?;
    }
    Ok(())
}

fn terminating_namespace(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("terminates")?;
    let _guard = ns.force_delete_on_drop("configmaps/a");
    // The finalizer keeps the namespace until the case has checked it.
    let mut body = configmap("a", json!({}));
    body["metadata"]["finalizers"] = json!(["example.com/hold"]);
    api.post(ns.core("configmaps"), &body).expect_status(201)?;
    let path = format!("/api/v1/namespaces/{}", ns.name);
    api.delete(path.clone())
        .expect_status(200)?
        .expect_field("/kind", "Namespace")?
        .expect_field("/status/phase", "Terminating")?
        .expect_present("/metadata/deletionTimestamp")?;
    api.get(path)
        .expect_status(200)?
        .expect_field("/status/phase", "Terminating")?;
    api.post(ns.core("secrets"), &json!({"metadata": {"name": "late"}}))
        .expect_error(403, "Forbidden")?
        .expect_details("", "secrets", "late")?
        .expect_field("/details/causes/0/reason", "NamespaceTerminating")?
        .expect_message(&format!(
            "secrets \"late\" is forbidden: unable to create new content in namespace {} because it is being terminated",
            ns.name
        ))?;
    Ok(())
}

fn options_in_query(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("delete-query")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?;
    api.delete(ns.core("configmaps/a"))
        .query("propagationPolicy", "Background")
        .query("gracePeriodSeconds", "5")
        .expect_status(200)?
        .expect_field("/status", "Success")?;
    Ok(())
}

fn invalid_propagation_policy(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("bad-policy")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?;
    api.delete(ns.core("configmaps/a"))
        .json(&json!({"propagationPolicy": "Sideways"}))
        .expect_error(422, "Invalid")?
        .expect_details("meta.k8s.io", "DeleteOptions", "")?
        .expect_causes(&[("FieldValueNotSupported", "propagationPolicy")])?;
    Ok(())
}

fn foreground_propagation(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("foreground")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?;
    // The object remains; the garbage collector deletes it after its dependents.
    api.delete(ns.core("configmaps/a"))
        .json(&json!({"propagationPolicy": "Foreground"}))
        .expect_status(200)?
        .expect_field("/kind", "ConfigMap")?
        .expect_field("/metadata/finalizers", json!(["foregroundDeletion"]))?
        .expect_present("/metadata/deletionTimestamp")?;
    Ok(())
}

fn negative_grace_period(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("negative-grace")?;
    let _guard = ns.force_delete_on_drop("pods/a");
    let mut pod = unscheduled_pod("a");
    pod["spec"]["nodeName"] = json!("nowhere");
    pod["metadata"]["finalizers"] = json!(["example.com/hold"]);
    api.post(ns.core("pods"), &pod).expect_status(201)?;
    // A negative grace period means one second.
    api.delete(ns.core("pods/a"))
        .json(&json!({"gracePeriodSeconds": -1}))
        .expect_status(200)?
        .expect_field("/metadata/deletionGracePeriodSeconds", 1)?;
    Ok(())
}

fn dry_run(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("delete-dry")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?;
    api.delete(ns.core("configmaps/a"))
        .query("dryRun", "All")
        .expect_status(200)?
        .expect_field("/status", "Success")?
        .expect_field("/details/name", "a")?;
    api.delete(ns.core("configmaps/a"))
        .json(&json!({"dryRun": ["All"]}))
        .expect_status(200)?;
    api.get(ns.core("configmaps/a"))
        .expect_status(200)?
        .expect_absent("/metadata/deletionTimestamp")?;
    Ok(())
}

fn body_replaces_query(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("delete-body")?;
    for path in ["secrets/a", "secrets"] {
        api.post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
            .expect_status(201)?;
        api.delete(ns.core(path))
            .json(&json!({"dryRun": ["Some"]}))
            .expect_status(422)?;
        api.delete(ns.core(path))
            .query("dryRun", "All")
            .query("propagationPolicy", "Invalid")
            .json(&json!({}))
            .expect_status(200)?;
        api.get(ns.core("secrets/a")).expect_status(404)?;
    }
    Ok(())
}

fn eviction_dry_run(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("evict-dry")?;
    api.post(ns.core("pods"), &unscheduled_pod("a"))
        .expect_status(201)?;
    let mut eviction =
        json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "a"}});
    api.post(ns.core("pods/a/eviction"), &eviction)
        .query("dryRun", "All")
        .expect_status(201)?;
    eviction["deleteOptions"] = json!({"dryRun": ["All"]});
    api.post(ns.core("pods/a/eviction"), &eviction)
        .expect_status(201)?;
    api.get(ns.core("pods/a"))
        .expect_status(200)?
        .expect_absent("/metadata/deletionTimestamp")?;
    Ok(())
}

fn delete_collection(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("delete-many")?;
    for (name, on) in [("a", "yes"), ("b", "no"), ("c", "yes"), ("d", "yes")] {
        let secret = json!({"metadata": {"name": name, "labels": {"on": on}}});
        api.post(ns.core("secrets"), &secret).expect_status(201)?;
    }
    // The response lists the deleted objects.
    api.delete(ns.core("secrets"))
        .query("labelSelector", "on=yes")
        .query("fieldSelector", "metadata.name!=d")
        .expect_status(200)?
        .expect_field("/kind", "SecretList")?
        .expect_names(&["a", "c"])?;
    api.get(ns.core("secrets"))
        .expect_status(200)?
        .expect_names(&["b", "d"])?;
    api.delete(ns.core("secrets"))
        .expect_status(200)?
        .expect_names(&["b", "d"])?;
    api.get(ns.core("secrets"))
        .expect_status(200)?
        .expect_names(&[])?;
    api.delete(ns.core("secrets"))
        .expect_status(200)?
        .expect_names(&[])?;
    Ok(())
}

fn delete_collection_dry_run(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("delete-many-dry")?;
    api.post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?;
    api.delete(ns.core("secrets"))
        .query("dryRun", "All")
        .expect_status(200)?
        .expect_names(&["a"])?;
    api.get(ns.core("secrets"))
        .expect_status(200)?
        .expect_names(&["a"])?;
    Ok(())
}
