//! Lists at compacted revisions: 410 responses, and how clients recover.

use serde_json::json;

use crate::{api_client::Api, case::Case};

pub(super) const CASES: &[Case] = &[
    Case::new(
        "expiry: an expired continue token resumes at the latest revision",
        expired_continue_token,
    )
    .compacts(),
    Case::new(
        "expiry: an exact list at a compacted revision gets 410",
        expired_exact_list,
    )
    .compacts(),
];

fn expired_continue_token(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("expired-token")?;
    for name in ["a", "b", "c"] {
        api.post(ns.core("secrets"), &json!({"metadata": {"name": name}}))
            .expect_status(201)?;
    }
    let first = api
        .get(ns.core("secrets"))
        .query("limit", "1")
        .expect_status(200)?
        .expect_names(&["a"])?;
    let token = first.str("/metadata/continue")?;
    api.post(ns.core("secrets"), &json!({"metadata": {"name": "d"}}))
        .expect_status(201)?;
    let stale_request = || api.get(ns.core("secrets")).query("continue", &token);
    api.wait_until_compacted(|| Ok(stale_request().send()?.status != 200))?;
    let expired = stale_request()
        .expect_error(410, "Expired")?
        .expect_message_contains(
            "The provided continue parameter is too old to display a consistent list result.",
        )?;
    let list = api
        .get(ns.core("secrets"))
        .query("continue", &expired.str("/metadata/continue")?)
        .expect_status(200)?
        .expect_names(&["b", "c", "d"])?;
    let is_newer = list.revision()? > first.revision()?;
    list.check("a newer resourceVersion than the first page", is_newer)?;
    Ok(())
}

fn expired_exact_list(api: &Api) -> anyhow::Result<()> {
    let ns = api.namespace("expired-exact")?;
    let created_version = api
        .post(ns.core("secrets"), &json!({"metadata": {"name": "a"}}))
        .expect_status(201)?
        .str("/metadata/resourceVersion")?;
    api.delete(ns.core("secrets/a")).expect_status(200)?;
    let stale_request = || {
        api.get(ns.core("secrets"))
            .query("resourceVersion", &created_version)
            .query("resourceVersionMatch", "Exact")
    };
    api.wait_until_compacted(|| Ok(stale_request().send()?.status != 200))?;
    stale_request()
        .expect_error(410, "Expired")?
        .expect_message("The resourceVersion for the provided list is too old.")?;
    Ok(())
}
