//! List pagination.

use serde_json::json;

use crate::{api_client::Api, case::Case, namespace::Namespace};

pub(super) const CASES: &[Case] = &[
    Case::new("pagination: continue tokens walk through a list", pages),
    Case::new(
        "pagination: all pages show the same snapshot",
        consistent_snapshot,
    ),
    Case::new(
        "pagination: no continue token if all items fit the limit",
        limit_not_reached,
    ),
    Case::new(
        "pagination: no remainingItemCount with a selector",
        selector,
    ),
    Case::new("pagination: across all namespaces", all_namespaces),
    Case::new(
        "pagination: an invalid continue token is rejected",
        invalid_token,
    ),
    Case::new(
        "pagination: continue with a resourceVersion is rejected",
        token_and_revision,
    ),
    Case::new(
        "pagination: continue with resourceVersionMatch is rejected",
        token_and_match,
    ),
    Case::new(
        "pagination: a non-numeric limit is rejected",
        non_numeric_limit,
    ),
    Case::new("pagination: a negative limit is ignored", negative_limit),
    Case::new(
        "pagination: resourceVersion 0 ignores the limit",
        cached_list_ignores_limit,
    ),
];

fn namespace_with_secrets<'a>(api: &'a Api, prefix: &str) -> anyhow::Result<Namespace<'a>> {
    let ns = api.namespace(prefix)?;
    for i in 0..5 {
        let secret = json!({
            "metadata": {"name": format!("s-{i}"), "labels": {"odd": (i % 2 == 1).to_string()}},
        });
        api.post(ns.core("secrets"), &secret).expect_status(201)?;
    }
    Ok(ns)
}

fn pages(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_secrets(api, "pages")?;
    let first = api
        .get(ns.core("secrets"))
        .query("limit", "2")
        .expect_status(200)?
        .expect_names(&["s-0", "s-1"])?
        .expect_field("/metadata/remainingItemCount", 3)?;
    let revision = first.str("/metadata/resourceVersion")?;
    let second = api
        .get(ns.core("secrets"))
        .query("limit", "2")
        .query("continue", &first.str("/metadata/continue")?)
        .expect_status(200)?
        .expect_names(&["s-2", "s-3"])?
        .expect_field("/metadata/remainingItemCount", 1)?
        .expect_field("/metadata/resourceVersion", revision.as_str())?;
    api.get(ns.core("secrets"))
        .query("limit", "2")
        .query("continue", &second.str("/metadata/continue")?)
        .expect_status(200)?
        .expect_names(&["s-4"])?
        .expect_absent("/metadata/remainingItemCount")?
        .expect_absent("/metadata/continue")?
        .expect_field("/metadata/resourceVersion", revision.as_str())?;
    // A token can be reused, and without a limit it returns all remaining items.
    api.get(ns.core("secrets"))
        .query("continue", &first.str("/metadata/continue")?)
        .expect_status(200)?
        .expect_names(&["s-2", "s-3", "s-4"])?
        .expect_absent("/metadata/continue")?;
    Ok(())
}

fn consistent_snapshot(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_secrets(api, "consistent")?;
    let first = api
        .get(ns.core("secrets"))
        .query("limit", "2")
        .expect_status(200)?;
    let token = first.str("/metadata/continue")?;
    api.delete(ns.core("secrets/s-3")).expect_status(200)?;
    api.post(ns.core("secrets"), &json!({"metadata": {"name": "s-33"}}))
        .expect_status(201)?;
    api.patch(
        "merge",
        ns.core("secrets/s-4"),
        &json!({"metadata": {"labels": {"new": "1"}}}),
    )
    .expect_status(200)?;
    api.get(ns.core("secrets"))
        .query("continue", &token)
        .expect_status(200)?
        .expect_names(&["s-2", "s-3", "s-4"])?
        .expect_absent("/items/2/metadata/labels/new")?
        .expect_field(
            "/metadata/resourceVersion",
            first.str("/metadata/resourceVersion")?,
        )?;
    api.get(ns.core("secrets"))
        .expect_status(200)?
        .expect_names(&["s-0", "s-1", "s-2", "s-33", "s-4"])?;
    Ok(())
}

fn limit_not_reached(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_secrets(api, "not-reached")?;
    for limit in ["5", "6"] {
        api.get(ns.core("secrets"))
            .query("limit", limit)
            .expect_status(200)?
            .expect_names(&["s-0", "s-1", "s-2", "s-3", "s-4"])?
            .expect_absent("/metadata/continue")?
            .expect_absent("/metadata/remainingItemCount")?;
    }
    Ok(())
}

fn selector(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_secrets(api, "limit-selector")?;
    let first = api
        .get(ns.core("secrets"))
        .query("limit", "2")
        .query("labelSelector", "odd=false")
        .expect_status(200)?
        .expect_names(&["s-0", "s-2"])?
        .expect_absent("/metadata/remainingItemCount")?;
    api.get(ns.core("secrets"))
        .query("limit", "2")
        .query("labelSelector", "odd=false")
        .query("continue", &first.str("/metadata/continue")?)
        .expect_status(200)?
        .expect_names(&["s-4"])?
        .expect_absent("/metadata/continue")?;
    Ok(())
}

fn all_namespaces(api: &Api) -> anyhow::Result<()> {
    let (first, second) = (
        namespace_with_secrets(api, "every-one")?,
        namespace_with_secrets(api, "every-two")?,
    );
    let mut token = String::new();
    let mut secret_count = 0;
    loop {
        let mut request = api.get("/api/v1/secrets").query("limit", "3");
        if !token.is_empty() {
            request = request.query("continue", &token);
        }
        let page = request.expect_status(200)?;
        for item in crate::api_client::items(page.at("/items")) {
            let namespace = item["metadata"]["namespace"].as_str().unwrap_or_default();
            secret_count += u32::from(
                [&first.name, &second.name]
                    .iter()
                    .any(|name| *name == namespace),
            );
        }
        match page.at("/metadata/continue").as_str() {
            Some(next) => token = next.to_owned(),
            None => {
                page.check(
                    "all 10 secrets of this case across the pages",
                    secret_count == 10,
                )?;
                return Ok(());
            }
        }
    }
}

fn invalid_token(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("garbage")?;
    for token in ["garbage", "!!", "bm9uc2Vuc2U", "e30"] {
        api.get(ns.core("secrets"))
            .query("limit", "2")
            .query("continue", token)
            .expect_error(400, "BadRequest")?
            .expect_message_contains("continue key is not valid")?;
    }
    Ok(())
}

fn token_and_revision(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_secrets(api, "token-revision")?;
    let first = api
        .get(ns.core("secrets"))
        .query("limit", "2")
        .expect_status(200)?;
    let token = first.str("/metadata/continue")?;
    api.get(ns.core("secrets"))
        .query("continue", &token)
        .query("resourceVersion", &first.str("/metadata/resourceVersion")?)
        .expect_error(400, "BadRequest")?
        .expect_message("specifying resource version is not allowed when using continue")?;
    // resourceVersion 0 is allowed, for clients that always send it.
    api.get(ns.core("secrets"))
        .query("continue", &token)
        .query("resourceVersion", "0")
        .expect_status(200)?
        .expect_names(&["s-2", "s-3", "s-4"])?;
    Ok(())
}

fn token_and_match(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_secrets(api, "token-match")?;
    let first = api
        .get(ns.core("secrets"))
        .query("limit", "2")
        .expect_status(200)?;
    api.get(ns.core("secrets"))
        .query("continue", &first.str("/metadata/continue")?)
        .query("resourceVersion", "0")
        .query("resourceVersionMatch", "NotOlderThan")
        .expect_error(422, "Invalid")?
        .expect_details("meta.k8s.io", "ListOptions", "")?
        .expect_causes(&[("FieldValueForbidden", "resourceVersionMatch")])?
        .expect_message_contains("resourceVersionMatch is forbidden when continue is provided")?;
    Ok(())
}

fn non_numeric_limit(api: &Api) -> anyhow::Result<()> {
    api.get("/api/v1/secrets")
        .query("limit", "many")
        .expect_error(400, "BadRequest")?
        .expect_message_contains("strconv.ParseInt: parsing \"many\": invalid syntax")?;
    Ok(())
}

fn negative_limit(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_secrets(api, "negative")?;
    api.get(ns.core("secrets"))
        .query("limit", "-1")
        .expect_status(200)?
        .expect_names(&["s-0", "s-1", "s-2", "s-3", "s-4"])?
        .expect_absent("/metadata/continue")?;
    Ok(())
}

fn cached_list_ignores_limit(api: &Api) -> anyhow::Result<()> {
    let ns = namespace_with_secrets(api, "from-cache")?;
    // The watch cache may lag, and resourceVersion 0 accepts any state. Wait until the cache has the last secret.
    let latest = api.get(ns.core("secrets")).expect_status(200)?;
    api.get(ns.core("secrets"))
        .query("resourceVersion", &latest.str("/metadata/resourceVersion")?)
        .query("resourceVersionMatch", "NotOlderThan")
        .expect_status(200)?;
    // A list served from the watch cache has always ignored the limit.
    api.get(ns.core("secrets"))
        .query("limit", "2")
        .query("resourceVersion", "0")
        .expect_status(200)?
        .expect_names(&["s-0", "s-1", "s-2", "s-3", "s-4"])?
        .expect_absent("/metadata/continue")?;
    Ok(())
}
