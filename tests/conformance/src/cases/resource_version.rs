//! `resourceVersion` and `resourceVersionMatch` in get and list requests.

use serde_json::json;

use crate::{
    api_client::{Api, Response, configmap},
    case::Case,
    namespace::Namespace,
};

pub(super) const CASES: &[Case] = &[
    Case::new(
        "resourceVersion: increases only when the object changes",
        increases_on_change,
    ),
    Case::new("resourceVersion: get at 0 and at a known version", get),
    Case::new("resourceVersion: list at 0", list_at_zero),
    Case::new("resourceVersion: list with Exact", list_exact),
    Case::new(
        "resourceVersion: list with NotOlderThan",
        list_not_older_than,
    ),
    Case::new(
        "resourceVersion: a limit without resourceVersionMatch implies Exact",
        legacy_exact,
    ),
    Case::new(
        "resourceVersion: invalid option combinations are rejected",
        invalid_combinations,
    ),
    Case::new(
        "resourceVersion: a non-numeric value is rejected",
        non_numeric,
    ),
    Case::new("resourceVersion: too large for a list", too_large_list),
    Case::new("resourceVersion: too large for a get", too_large_get),
    Case::new("resourceVersion: too large with Exact", too_large_exact),
];

fn create_secret(api: &Api, ns: &Namespace<'_>, name: &str) -> anyhow::Result<Response> {
    api.post(ns.core("secrets"), &json!({"metadata": {"name": name}}))
        .expect_status(201)
}

fn increases_on_change(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("revision-grows")?;
    let created_revision = api
        .post(ns.core("configmaps"), &configmap("a", json!({"k": "1"})))
        .expect_status(201)?
        .revision()?;
    let patch = json!({"data": {"k": "2"}});
    let changed = api
        .patch("merge", ns.core("configmaps/a"), &patch)
        .expect_status(200)?;
    let patched_revision = changed.revision()?;
    changed.check(
        "a larger resourceVersion",
        patched_revision > created_revision,
    )?;
    // Repeating the patch is a no-op.
    api.patch("merge", ns.core("configmaps/a"), &patch)
        .expect_status(200)?
        .expect_field("/metadata/resourceVersion", patched_revision.to_string())?;
    Ok(())
}

fn get(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("revision-get")?;
    let created_version = api
        .post(ns.core("configmaps"), &configmap("a", json!({})))
        .expect_status(201)?
        .str("/metadata/resourceVersion")?;
    // resourceVersion 0 is served from the watch cache, which may not have the object yet. A get at the object's own
    // resourceVersion must find it.
    api.get(ns.core("configmaps/a"))
        .query("resourceVersion", &created_version)
        .expect_status(200)?
        .expect_field("/metadata/resourceVersion", created_version.as_str())?;
    api.get(ns.core("configmaps/a"))
        .query("resourceVersion", "0")
        .expect_status(200)?
        .expect_field("/metadata/name", "a")?;
    Ok(())
}

fn list_at_zero(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("revision-zero")?;
    let created = create_secret(api, &ns, "a")?;
    api.get(ns.core("secrets"))
        .query(
            "resourceVersion",
            &created.str("/metadata/resourceVersion")?,
        )
        .expect_status(200)?
        .expect_names(&["a"])?;
    for version_match in ["", "NotOlderThan"] {
        let mut request = api.get(ns.core("secrets")).query("resourceVersion", "0");
        if !version_match.is_empty() {
            request = request.query("resourceVersionMatch", version_match);
        }
        let list = request.expect_status(200)?.expect_names(&["a"])?;
        let is_not_older = list.revision()? >= created.revision()?;
        list.check("a list not older than its items", is_not_older)?;
    }
    Ok(())
}

fn list_exact(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("revision-exact")?;
    let first = create_secret(api, &ns, "a")?.str("/metadata/resourceVersion")?;
    create_secret(api, &ns, "b")?;
    api.delete(ns.core("secrets/a")).expect_status(200)?;
    api.get(ns.core("secrets"))
        .query("resourceVersion", &first)
        .query("resourceVersionMatch", "Exact")
        .expect_status(200)?
        .expect_names(&["a"])?
        .expect_field("/metadata/resourceVersion", first.as_str())?;
    api.get(ns.core("secrets"))
        .expect_status(200)?
        .expect_names(&["b"])?;
    Ok(())
}

fn list_not_older_than(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("revision-not-older")?;
    let first = create_secret(api, &ns, "a")?;
    let second = create_secret(api, &ns, "b")?;
    for (revision, version_match) in [
        (second.str("/metadata/resourceVersion")?, "NotOlderThan"),
        (second.str("/metadata/resourceVersion")?, ""),
        (first.str("/metadata/resourceVersion")?, "NotOlderThan"),
    ] {
        let mut request = api
            .get(ns.core("secrets"))
            .query("resourceVersion", &revision);
        if !version_match.is_empty() {
            request = request.query("resourceVersionMatch", version_match);
        }
        // By now the watch cache has both secrets.
        let list = request.expect_status(200)?.expect_names(&["a", "b"])?;
        let is_not_older = list.revision()? >= second.revision()?;
        list.check(
            "a list not older than the requested resourceVersion",
            is_not_older,
        )?;
    }
    Ok(())
}

fn legacy_exact(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("revision-legacy")?;
    let first = create_secret(api, &ns, "a")?.str("/metadata/resourceVersion")?;
    create_secret(api, &ns, "b")?;
    api.get(ns.core("secrets"))
        .query("resourceVersion", &first)
        .query("limit", "5")
        .expect_status(200)?
        .expect_names(&["a"])?
        .expect_field("/metadata/resourceVersion", first.as_str())?;
    Ok(())
}

fn invalid_combinations(api: &Api) -> anyhow::Result<()> {
    const FORBIDDEN: (&str, &str) = ("FieldValueForbidden", "resourceVersionMatch");
    for (query, causes, message) in [
        (
            "resourceVersionMatch=Exact",
            &[FORBIDDEN][..],
            "resourceVersionMatch is forbidden unless resourceVersion is provided",
        ),
        (
            "resourceVersionMatch=NotOlderThan",
            &[FORBIDDEN],
            "resourceVersionMatch is forbidden unless resourceVersion is provided",
        ),
        (
            "resourceVersion=0&resourceVersionMatch=Exact",
            &[FORBIDDEN],
            "resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"",
        ),
        (
            "resourceVersion=1&resourceVersionMatch=exactly",
            &[("FieldValueNotSupported", "resourceVersionMatch")],
            "Unsupported value: \"exactly\"",
        ),
        (
            "sendInitialEvents=true",
            &[("FieldValueForbidden", "sendInitialEvents")],
            "sendInitialEvents is forbidden for list",
        ),
    ] {
        api.get(format!("/api/v1/secrets?{query}"))
            .expect_error(422, "Invalid")?
            .expect_details("meta.k8s.io", "ListOptions", "")?
            .expect_causes(causes)?
            .expect_message_contains(message)?;
    }
    Ok(())
}

fn non_numeric(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("revision-no-number")?;
    api.get(ns.core("secrets"))
        .query("resourceVersion", "one")
        .expect_error(400, "BadRequest")?
        .expect_message("invalid resource version: resourceVersion: Invalid value: \"one\": strconv.ParseUint: parsing \"one\": invalid syntax")?;
    Ok(())
}

fn too_large_list(api: &Api) -> anyhow::Result<()> {
    api.get("/api/v1/secrets")
        .query("resourceVersion", "9000000000")
        .expect_error(504, "Timeout")?
        .expect_message_contains("Timeout: Too large resource version: 9000000000, current: ")?
        .expect_causes(&[("ResourceVersionTooLarge", "")])?
        .expect_field("/details/retryAfterSeconds", 1)?;
    Ok(())
}

fn too_large_get(api: &Api) -> anyhow::Result<()> {
    api.get("/api/v1/namespaces/default")
        .query("resourceVersion", "9000000000")
        .expect_error(504, "Timeout")?
        .expect_message_contains("Timeout: Too large resource version: 9000000000, current: ")?
        .expect_causes(&[("ResourceVersionTooLarge", "")])?;
    Ok(())
}

fn too_large_exact(api: &Api) -> anyhow::Result<()> {
    api.get("/api/v1/secrets")
        .query("resourceVersion", "9000000000")
        .query("resourceVersionMatch", "Exact")
        .expect_error(504, "Timeout")?
        .expect_causes(&[("ResourceVersionTooLarge", "")])?;
    Ok(())
}
