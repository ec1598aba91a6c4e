//! Server-side apply.

use serde_json::{Value, json};

use crate::{
    api_client::{Api, RequestBuilder, configmap},
    case::Case,
    namespace::Namespace,
};

pub(super) const CASES: &[Case] = &[
    Case::new("apply: creates a missing object", creates_missing_object),
    Case::new("apply: is idempotent", is_idempotent),
    Case::new("apply: omitted fields are removed", removes_omitted_fields),
    Case::new("apply: reports a field manager conflict", reports_conflict),
    Case::new(
        "apply: reports multiple conflicts",
        reports_multiple_conflicts,
    ),
    Case::new("apply: force takes ownership", force_takes_ownership),
    Case::new(
        "apply: managers share ownership of equal values",
        shared_ownership,
    ),
    Case::new(
        "apply: a stale resourceVersion conflicts",
        stale_resource_version,
    ),
    Case::new("apply: lists are merged by key", merges_lists_by_key),
    Case::new(
        "apply: ports are keyed by number and protocol",
        merges_ports_by_number_and_protocol,
    ),
    Case::new(
        "apply: conflicts with an Update manager",
        conflicts_with_update_manager,
    )
    .known_limitation(
        kperf_sim::limitations::MANAGED_FIELDS,
        "expected status 409\n  got 200",
    ),
    Case::new("apply: fieldManager is required", requires_field_manager),
    Case::new("apply: apiVersion and kind are required", requires_kind),
    Case::new(
        "apply: managedFields in the body are rejected",
        rejects_managed_fields,
    ),
    Case::new(
        "apply: force is rejected for other patch types",
        rejects_force_for_other_patch_types,
    ),
    Case::new("apply: dry run", dry_run),
];

/// Applies a ConfigMap named `a` with this data.
fn apply<'a>(api: &'a Api, ns: &Namespace<'_>, manager: &str, data: Value) -> RequestBuilder<'a> {
    api.apply(ns.core("configmaps/a"), manager, &configmap("a", data))
}

fn creates_missing_object(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply")?;
    apply(api, &ns, "one", json!({"k": "v"}))
        .expect_status(201)?
        .expect_field("/data/k", "v")?
        .expect_present("/metadata/uid")?
        .expect_field("/metadata/managedFields/0/manager", "one")?
        .expect_field("/metadata/managedFields/0/operation", "Apply")?
        .expect_field("/metadata/managedFields/0/apiVersion", "v1")?
        .expect_field("/metadata/managedFields/0/fieldsType", "FieldsV1")?
        .expect_present("/metadata/managedFields/0/time")?
        .expect_field(
            "/metadata/managedFields/0/fieldsV1",
            json!({"f:data": {"f:k": {}}}),
        )?
        .expect_absent("/metadata/managedFields/1")?;
    Ok(())
}

fn is_idempotent(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-again")?;
    let apply = || apply(api, &ns, "one", json!({"k": "v"}));
    let first = apply()
        .expect_status(201)?
        .str("/metadata/resourceVersion")?;
    apply()
        .expect_status(200)?
        .expect_field("/metadata/resourceVersion", first)?;
    Ok(())
}

fn removes_omitted_fields(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-removes")?;
    let apply = |data: Value| apply(api, &ns, "one", data).send();
    apply(json!({"k": "1", "l": "1"}))?.expect_field("/data", json!({"k": "1", "l": "1"}))?;
    apply(json!({"k": "2"}))?.expect_field("/data", json!({"k": "2"}))?;
    Ok(())
}

fn reports_conflict(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-conflict")?;
    apply(api, &ns, "one", json!({"k": "1"})).expect_status(201)?;
    apply(api, &ns, "two", json!({"k": "2"}))
        .expect_error(409, "Conflict")?
        .expect_message("Apply failed with 1 conflict: conflict with \"one\": .data.k")?
        .expect_causes(&[("FieldManagerConflict", ".data.k")])?
        .expect_field("/details/causes/0/message", "conflict with \"one\"")?
        .expect_absent("/details/kind")?;
    api.get(ns.core("configmaps/a"))
        .expect_status(200)?
        .expect_field("/data/k", "1")?;
    Ok(())
}

fn reports_multiple_conflicts(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-conflicts")?;
    apply(api, &ns, "one", json!({"k": "1", "l": "1"})).expect_status(201)?;
    apply(api, &ns, "two", json!({"k": "2", "l": "2"}))
        .expect_error(409, "Conflict")?
        .expect_message(
            "Apply failed with 2 conflicts: conflicts with \"one\":\n- .data.k\n- .data.l",
        )?
        .expect_causes(&[
            ("FieldManagerConflict", ".data.k"),
            ("FieldManagerConflict", ".data.l"),
        ])?;
    Ok(())
}

fn force_takes_ownership(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-force")?;
    apply(api, &ns, "one", json!({"k": "1"})).expect_status(201)?;
    apply(api, &ns, "two", json!({"k": "2"}))
        .query("force", "true")
        .expect_status(200)?
        .expect_field("/data/k", "2")?
        .expect_field("/metadata/managedFields/0/manager", "two")?
        .expect_absent("/metadata/managedFields/1")?;
    Ok(())
}

fn shared_ownership(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-shared")?;
    for manager in ["one", "two"] {
        apply(api, &ns, manager, json!({"k": "1"}))
            .send()?
            .expect_field("/data/k", "1")?;
    }
    // A field is removed when its last owner stops applying it.
    apply(api, &ns, "one", json!({}))
        .expect_status(200)?
        .expect_field("/data/k", "1")?;
    apply(api, &ns, "two", json!({}))
        .expect_status(200)?
        .expect_absent("/data/k")?;
    Ok(())
}

fn merges_lists_by_key(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-lists")?;
    let apply = |manager: &str, containers: Value| {
        let mut body = crate::api_client::deployment("a");
        body["spec"]["template"]["spec"]["containers"] = containers;
        api.apply(ns.apps("deployments/a"), manager, &body).send()
    };
    apply(
        "one",
        json!([{"name": "a", "image": "1"}, {"name": "b", "image": "1"}]),
    )?;
    let path = "/spec/template/spec/containers";
    apply("one", json!([{"name": "b", "image": "2"}]))?
        .expect_field(&format!("{path}/0/name"), "b")?
        .expect_field(&format!("{path}/0/image"), "2")?
        .expect_absent(&format!("{path}/1"))?;
    apply("two", json!([{"name": "b", "image": "3"}]))?
        .expect_field("/code", 409)?
        .expect_message("Apply failed with 1 conflict: conflict with \"one\": .spec.template.spec.containers[name=\"b\"].image")?;
    Ok(())
}

fn merges_ports_by_number_and_protocol(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-ports")?;
    let apply = |ports: Value| {
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "dns"}, "spec": {"ports": ports},
        });
        api.apply(ns.core("services/dns"), "one", &service)
    };
    let tcp = json!({"name": "tcp", "port": 53});
    apply(json!([{"name": "udp", "port": 53, "protocol": "UDP"}, tcp]))
        .expect_status(201)?
        .expect_field("/spec/ports/0/protocol", "UDP")?
        .expect_field("/spec/ports/1/protocol", "TCP")?
        .expect_present("/metadata/managedFields/0/fieldsV1/f:spec/f:ports/k:{\"port\":53,\"protocol\":\"TCP\"}")?;
    apply(json!([tcp]))
        .expect_status(200)?
        .expect_field("/spec/ports/0/name", "tcp")?
        .expect_absent("/spec/ports/1")?;
    Ok(())
}

fn conflicts_with_update_manager(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-update")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({"k": "1"})))
        .query("fieldManager", "maker")
        .expect_status(201)?;
    apply(api, &ns, "one", json!({"k": "2"}))
        .expect_error(409, "Conflict")?
        .expect_message_contains("conflict with \"maker\"")?;
    Ok(())
}

fn requires_field_manager(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-no-manager")?;
    api.request("PATCH", ns.core("configmaps/a"))
        .bytes(
            "application/apply-patch+yaml",
            configmap("a", json!({})).to_string().into_bytes(),
        )
        .expect_error(422, "Invalid")?
        .expect_details("meta.k8s.io", "PatchOptions", "")?
        .expect_causes(&[("FieldValueRequired", "fieldManager")])?
        .expect_message("PatchOptions.meta.k8s.io \"\" is invalid: fieldManager: Required value: is required for apply patch")?;
    Ok(())
}

fn requires_kind(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-no-kind")?;
    api.apply(
        ns.core("configmaps/a"),
        "one",
        &json!({"metadata": {"name": "a"}}),
    )
    .expect_error(400, "BadRequest")?;
    Ok(())
}

fn rejects_managed_fields(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-managed")?;
    let mut body = configmap("a", json!({}));
    body["metadata"]["managedFields"] =
        json!([{"manager": "x", "operation": "Apply", "apiVersion": "v1"}]);
    api.apply(ns.core("configmaps/a"), "one", &body)
        .expect_error(400, "BadRequest")?
        .expect_message("metadata.managedFields must be nil")?;
    Ok(())
}

fn stale_resource_version(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-stale")?;
    let first = apply(api, &ns, "one", json!({"k": "1"}))
        .expect_status(201)?
        .str("/metadata/resourceVersion")?;
    let mut body = configmap("a", json!({"k": "2"}));
    body["metadata"]["resourceVersion"] = json!(first);
    let reapply = || api.apply(ns.core("configmaps/a"), "one", &body);
    reapply().expect_status(200)?.expect_field("/data/k", "2")?;
    body["data"]["k"] = json!("3");
    api.apply(ns.core("configmaps/a"), "one", &body)
        .query("force", "true")
        .expect_error(409, "Conflict")?;
    Ok(())
}

fn rejects_force_for_other_patch_types(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("force-elsewhere")?;
    api.post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?;
    api.patch("merge", ns.core("configmaps/a"), &json!({}))
        .query("force", "true")
        .expect_error(422, "Invalid")?
        .expect_details("meta.k8s.io", "PatchOptions", "")?
        .expect_causes(&[("FieldValueForbidden", "force")])?
        .expect_message("PatchOptions.meta.k8s.io \"\" is invalid: force: Forbidden: may not be specified for non-apply patch")?;
    Ok(())
}

fn dry_run(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("apply-dry")?;
    apply(api, &ns, "one", json!({"k": "v"}))
        .query("dryRun", "All")
        .expect_status(201)?
        .expect_field("/data/k", "v")?;
    api.get(ns.core("configmaps/a"))
        .expect_error(404, "NotFound")?;
    Ok(())
}
