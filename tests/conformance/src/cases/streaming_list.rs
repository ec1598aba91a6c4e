//! Streaming lists: watches that start with a consistent snapshot (`sendInitialEvents`).

use serde_json::{Value, json};

use crate::{
    api_client::{Api, RequestBuilder},
    case::Case,
    namespace::Namespace,
};

pub(super) const CASES: &[Case] = &[
    Case::new(
        "initial events: existing objects, then a bookmark",
        objects_then_bookmark,
    ),
    Case::new("initial events: empty collection", empty_collection),
    Case::new(
        "initial events: not older than a resourceVersion",
        not_older_than,
    ),
    Case::new("initial events: with a label selector", with_selector),
    Case::new("initial events: disabled", disabled),
    Case::new(
        "initial events: resourceVersionMatch is required",
        requires_version_match,
    ),
    Case::new(
        "initial events: resourceVersionMatch=Exact is rejected",
        rejects_exact_match,
    ),
    Case::new("initial events: without bookmarks", without_bookmarks),
    Case::new(
        "initial events: a resourceVersion that is too large gets 504",
        version_too_large,
    ),
];

fn list_watch<'a>(api: &'a Api, ns: &Namespace<'_>) -> RequestBuilder<'a> {
    api.get(ns.core("secrets"))
        .query("sendInitialEvents", "true")
        .query("resourceVersionMatch", "NotOlderThan")
        .query("allowWatchBookmarks", "true")
        .query("timeoutSeconds", "30")
}

fn expect_end_bookmark(object: &Value) -> anyhow::Result<u64> {
    anyhow::ensure!(
        object["kind"] == "Secret"
            && object["metadata"]["annotations"]["k8s.io/initial-events-end"] == "true",
        "expected the bookmark that ends the initial events, got {object}"
    );
    let revision = object["metadata"]["resourceVersion"].as_str();
    Ok(revision.unwrap_or_default().parse()?)
}

fn objects_then_bookmark(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("initial-events")?;
    let mut last = 0;
    for name in ["a", "b"] {
        last = api
            .post(ns.core("secrets"), &json!({"metadata": {"name": name}}))
            .expect_status(201)?
            .revision()?;
    }
    let mut events = list_watch(api, &ns).watch()?;
    events.expect("ADDED", "a")?;
    events.expect("ADDED", "b")?;
    let revision = expect_end_bookmark(&events.expect("BOOKMARK", "")?)?;
    anyhow::ensure!(
        revision >= last,
        "expected a state not older than {last}, got {revision}"
    );
    api.delete(ns.core("secrets/a")).expect_status(200)?;
    events.expect_change("DELETED", "a")?;
    Ok(())
}

fn empty_collection(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("initial-nothing")?;
    let mut events = list_watch(api, &ns).watch()?;
    expect_end_bookmark(&events.expect("BOOKMARK", "")?)?;
    Ok(())
}

fn not_older_than(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("initial-not-older")?;
    let created_version = api
        .post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?
        .str("/metadata/resourceVersion")?;
    let mut events = list_watch(api, &ns)
        .query("resourceVersion", &created_version)
        .watch()?;
    events.expect("ADDED", "a")?;
    expect_end_bookmark(&events.expect("BOOKMARK", "")?)?;
    Ok(())
}

fn with_selector(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("initial-selection")?;
    for name in ["a", "b"] {
        let secret = json!({"metadata": {"name": name, "labels": {"name": name}}});
        api.post(ns.core("secrets"), &secret).expect_status(201)?;
    }
    let mut events = list_watch(api, &ns)
        .query("labelSelector", "name=b")
        .watch()?;
    events.expect("ADDED", "b")?;
    expect_end_bookmark(&events.expect("BOOKMARK", "")?)?;
    Ok(())
}

fn disabled(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("initial-declined")?;
    let created_version = api
        .post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?
        .str("/metadata/resourceVersion")?;
    let mut events = api
        .get(ns.core("secrets"))
        .query("sendInitialEvents", "false")
        .query("resourceVersionMatch", "NotOlderThan")
        .query("resourceVersion", &created_version)
        .query("allowWatchBookmarks", "true")
        .query("timeoutSeconds", "30")
        .watch()?;
    api.post(ns.core("secrets"), &json!({"metadata": {"name": "b"}}))
        .expect_status(201)?;
    events.expect_change("ADDED", "b")?;
    Ok(())
}

fn requires_version_match(api: &Api) -> anyhow::Result<()> {
    for initial in ["true", "false"] {
        api.get("/api/v1/secrets")
            .query("watch", "true")
            .query("sendInitialEvents", initial)
            .query("allowWatchBookmarks", "true")
            .query("timeoutSeconds", "5")
            .expect_error(422, "Invalid")?
            .expect_details("meta.k8s.io", "ListOptions", "")?
            .expect_causes(&[("FieldValueForbidden", "resourceVersionMatch")])?
            .expect_message("ListOptions.meta.k8s.io \"\" is invalid: resourceVersionMatch: Forbidden: sendInitialEvents requires setting resourceVersionMatch to NotOlderThan")?;
    }
    Ok(())
}

fn rejects_exact_match(api: &Api) -> anyhow::Result<()> {
    api.get("/api/v1/secrets")
        .query("watch", "true")
        .query("sendInitialEvents", "true")
        .query("resourceVersion", "1")
        .query("resourceVersionMatch", "Exact")
        .query("allowWatchBookmarks", "true")
        .query("timeoutSeconds", "5")
        .expect_error(422, "Invalid")?
        .expect_causes(&[
            ("FieldValueForbidden", "resourceVersionMatch"),
            ("FieldValueNotSupported", "resourceVersionMatch"),
        ])?;
    Ok(())
}

fn without_bookmarks(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("initial-no-bookmarks")?;
    api.post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?;
    // Without bookmarks the initial events are still sent, but their end is not marked.
    let mut events = api
        .get(ns.core("secrets"))
        .query("sendInitialEvents", "true")
        .query("resourceVersionMatch", "NotOlderThan")
        .query("timeoutSeconds", "3")
        .watch()?;
    events.expect("ADDED", "a")?;
    let next = events.next()?;
    anyhow::ensure!(
        next.is_none(),
        "expected the end of the watch, got {next:?}"
    );
    Ok(())
}

fn version_too_large(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("initial-too-large")?;
    // The response has already started when the server times out, so the error arrives as a watch event.
    let mut events = list_watch(api, &ns)
        .query("resourceVersion", "9000000000")
        .watch()?;
    let status = events.expect("ERROR", "")?;
    let matches = status["code"] == 504
        && status["reason"] == "Timeout"
        && status["details"]["causes"][0]["reason"] == "ResourceVersionTooLarge"
        && status["message"].as_str().is_some_and(|message| {
            message.starts_with("Timeout: Too large resource version: 9000000000, current: ")
        });
    anyhow::ensure!(matches, "expected a Status 504 Timeout, got {status}");
    events.expect_end()
}
