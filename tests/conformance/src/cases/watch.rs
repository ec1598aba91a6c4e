//! Watches.

use serde_json::json;

use crate::{
    api_client::{Api, configmap},
    case::Case,
};

pub(super) const CASES: &[Case] = &[
    Case::new("watch: from a resourceVersion", from_revision),
    Case::new(
        "watch: without a resourceVersion starts with existing objects",
        without_resource_version,
    ),
    Case::new("watch: DELETED events carry the last state", deletion),
    Case::new(
        "watch: an object starts and stops matching the selector",
        selector_transitions,
    ),
    Case::new("watch: a single object by name", by_name),
    Case::new("watch: across all namespaces", all_namespaces),
    Case::new("watch: bookmarks", bookmarks),
    Case::new("watch: ends after timeoutSeconds", ends_after_timeout),
    Case::new(
        "watch: objects include kind and apiVersion",
        objects_include_kind,
    ),
    Case::new(
        "watch: a non-numeric resourceVersion is rejected",
        non_numeric_version,
    ),
    Case::new(
        "watch: an unsupported field selector is rejected",
        unsupported_selector,
    ),
    Case::new(
        "watch: resourceVersionMatch requires sendInitialEvents",
        version_match_requires_initial_events,
    ),
];

fn from_revision(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("watch-from")?;
    let first = api
        .post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?;
    api.post(ns.core("secrets"), &json!({"metadata": {"name": "b"}}))
        .expect_status(201)?;
    let patch = json!({"metadata": {"labels": {"l": "1"}}});
    let patched = api
        .patch("merge", ns.core("secrets/a"), &patch)
        .expect_status(200)?;
    api.delete(ns.core("secrets/b")).expect_status(200)?;
    let mut events = api
        .get(ns.core("secrets"))
        .query("resourceVersion", &first.str("/metadata/resourceVersion")?)
        .query("timeoutSeconds", "30")
        .watch()?;
    events.expect("ADDED", "b")?;
    let modified = events.expect("MODIFIED", "a")?;
    patched.check(
        "the patched object in the MODIFIED event",
        modified["metadata"]["resourceVersion"].as_str().is_some()
            && modified["metadata"]["labels"]["l"] == "1",
    )?;
    events.expect("DELETED", "b")?;
    // The watch continues with new changes.
    api.post(ns.core("secrets"), &json!({"metadata": {"name": "c"}}))
        .expect_status(201)?;
    events.expect("ADDED", "c")?;
    Ok(())
}

fn without_resource_version(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("watch-initial")?;
    for name in ["a", "b"] {
        api.post(ns.core("secrets"), &json!({"metadata": {"name": name}}))
            .expect_status(201)?;
    }
    for revision in ["", "0"] {
        let mut request = api.get(ns.core("secrets")).query("timeoutSeconds", "30");
        if !revision.is_empty() {
            request = request.query("resourceVersion", revision);
        }
        let mut events = request.watch()?;
        let mut names = Vec::new();
        for _ in 0..2 {
            let object = events.expect("ADDED", "")?;
            names.push(
                object["metadata"]["name"]
                    .as_str()
                    .unwrap_or_default()
                    .to_owned(),
            );
        }
        // Initial events are unordered.
        names.sort();
        anyhow::ensure!(names == ["a", "b"], "expected a and b, got {names:?}");
        let name = format!("new-{revision}");
        let name = name.trim_end_matches('-');
        api.post(ns.core("secrets"), &json!({"metadata": {"name": name}}))
            .expect_status(201)?;
        events.expect("ADDED", name)?;
        api.delete(ns.core(&format!("secrets/{name}")))
            .expect_status(200)?;
        events.expect("DELETED", name)?;
    }
    Ok(())
}

fn deletion(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("watch-delete")?;
    let created = api
        .post(ns.core("configmaps"), &configmap("a", json!({"k": "v"})))
        .expect_status(201)?;
    let before = created.revision()?;
    let mut events = api
        .get(ns.core("configmaps"))
        .query("resourceVersion", &before.to_string())
        .query("timeoutSeconds", "30")
        .query("fieldSelector", "metadata.name=a")
        .watch()?;
    api.delete(ns.core("configmaps/a")).expect_status(200)?;
    let deleted = events.expect("DELETED", "a")?;
    // The event has the resourceVersion of the deletion, so that a watch can resume from it.
    let after: u64 = deleted["metadata"]["resourceVersion"]
        .as_str()
        .unwrap_or_default()
        .parse()?;
    anyhow::ensure!(
        after > before && deleted["data"] == json!({"k": "v"}),
        "expected the last state at a revision after {before}, got {deleted}"
    );
    Ok(())
}

fn selector_transitions(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("watch-selection")?;
    let created = api
        .post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?;
    let mut events = api
        .get(ns.core("secrets"))
        .query("labelSelector", "on=yes")
        .query(
            "resourceVersion",
            &created.str("/metadata/resourceVersion")?,
        )
        .query("timeoutSeconds", "30")
        .watch()?;
    let set_label = |value: serde_json::Value| {
        api.patch(
            "merge",
            ns.core("secrets/a"),
            &json!({"metadata": {"labels": {"on": value}}}),
        )
        .expect_status(200)
    };
    set_label(json!("yes"))?;
    events.expect("ADDED", "a")?;
    api.patch(
        "merge",
        ns.core("secrets/a"),
        &json!({"stringData": {"k": "v"}}),
    )
    .expect_status(200)?;
    events.expect("MODIFIED", "a")?;
    let unmatched_version = set_label(json!("no"))?.str("/metadata/resourceVersion")?;
    let deleted = events.expect("DELETED", "a")?;
    // The event has the previous state, with the resourceVersion at which the object stopped matching.
    anyhow::ensure!(
        deleted["metadata"]["resourceVersion"] == unmatched_version.as_str()
            && deleted["metadata"]["labels"]["on"] == "yes",
        "expected label on=yes at {unmatched_version}, got {deleted}"
    );
    api.delete(ns.core("secrets/a")).expect_status(200)?;
    api.post(
        ns.core("secrets"),
        &json!({"metadata": {"name": "b", "labels": {"on": "yes"}}}),
    )
    .expect_status(201)?;
    events.expect("ADDED", "b")?;
    Ok(())
}

fn by_name(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("watch-name")?;
    for name in ["a", "b"] {
        api.post(ns.core("secrets"), &json!({"metadata": {"name": name}}))
            .expect_status(201)?;
    }
    let mut events = api
        .get(ns.core("secrets"))
        .query("fieldSelector", "metadata.name=b")
        .query("timeoutSeconds", "30")
        .watch()?;
    events.expect("ADDED", "b")?;
    api.delete(ns.core("secrets/a")).expect_status(200)?;
    api.delete(ns.core("secrets/b")).expect_status(200)?;
    events.expect("DELETED", "b")?;
    Ok(())
}

fn all_namespaces(api: &Api) -> anyhow::Result<()> {
    let (first, second) = (api.namespace("watch-one")?, api.namespace("watch-two")?);
    let label = first.name.as_str();
    let mut events = api
        .get("/api/v1/secrets")
        .query("labelSelector", &format!("case={label}"))
        .query("timeoutSeconds", "30")
        .watch()?;
    for ns in [&first, &second] {
        let secret = json!({"metadata": {"name": "a", "labels": {"case": label}}});
        api.post(ns.core("secrets"), &secret).expect_status(201)?;
        let object = events.expect("ADDED", "a")?;
        anyhow::ensure!(
            object["metadata"]["namespace"] == ns.name.as_str(),
            "expected namespace {}, got {object}",
            ns.name
        );
    }
    Ok(())
}

fn bookmarks(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("watch-bookmarks")?;
    let created = api
        .post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?;
    // The server sends a bookmark shortly before the timeout.
    let mut events = api
        .get(ns.core("secrets"))
        .query(
            "resourceVersion",
            &created.str("/metadata/resourceVersion")?,
        )
        .query("allowWatchBookmarks", "true")
        .query("timeoutSeconds", "5")
        .watch()?;
    let object = events.expect("BOOKMARK", "")?;
    let revision: u64 = object["metadata"]["resourceVersion"]
        .as_str()
        .unwrap_or_default()
        .parse()?;
    let matches = object["kind"] == "Secret"
        && object["apiVersion"] == "v1"
        && revision >= created.revision()?
        && object["metadata"].get("annotations").is_none()
        && object["metadata"].get("name").is_none();
    anyhow::ensure!(
        matches,
        "expected a Secret with only a resourceVersion, got {object}"
    );
    events.expect_end()
}

fn ends_after_timeout(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("watch-ends")?;
    let mut events = api
        .get(ns.core("secrets"))
        .query("timeoutSeconds", "1")
        .watch()?;
    events.expect_end()
}

fn objects_include_kind(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("watch-kinds")?;
    api.post(ns.apps("deployments"), &crate::api_client::deployment("a"))
        .expect_status(201)?;
    let mut events = api
        .get(ns.apps("deployments"))
        .query("timeoutSeconds", "30")
        .watch()?;
    let object = events.expect("ADDED", "a")?;
    anyhow::ensure!(
        object["kind"] == "Deployment" && object["apiVersion"] == "apps/v1",
        "expected kind and apiVersion, got {object}"
    );
    Ok(())
}

fn non_numeric_version(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("watch-no-number")?;
    api.get(ns.core("secrets"))
        .query("watch", "true")
        .query("resourceVersion", "one")
        .query("timeoutSeconds", "5")
        .expect_error(500, "")?
        .expect_message("resourceVersion: Invalid value: \"one\": strconv.ParseUint: parsing \"one\": invalid syntax")?;
    Ok(())
}

fn unsupported_selector(api: &Api) -> anyhow::Result<()> {
    api.get("/api/v1/pods")
        .query("watch", "true")
        .query("fieldSelector", "spec.color=red")
        .query("timeoutSeconds", "5")
        .expect_error(400, "BadRequest")?
        .expect_message_contains("field label not supported: spec.color")?;
    Ok(())
}

fn version_match_requires_initial_events(api: &Api) -> anyhow::Result<()> {
    api.get("/api/v1/pods")
        .query("watch", "true")
        .query("resourceVersion", "1")
        .query("resourceVersionMatch", "NotOlderThan")
        .query("timeoutSeconds", "5")
        .expect_error(422, "Invalid")?
        .expect_details("meta.k8s.io", "ListOptions", "")?
        .expect_causes(&[("FieldValueForbidden", "resourceVersionMatch")])?
        .expect_message_contains(
            "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided",
        )?;
    Ok(())
}
