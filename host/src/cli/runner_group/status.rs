//! `rg status`: prints kperf's status table, or the same data in a machine-readable format.

use kperf_pods::group::{Status, statuses};
use serde_json::json;

use super::{
    StatusArgs,
    groups::{connect, named},
};
use crate::{
    cli::table,
    process::exit::{Exit, Failed},
};

pub(super) fn run(args: &StatusArgs) -> Result<Exit, Failed> {
    let connected = connect(&args.place.target)?;
    let namespace = &args.place.namespace;
    // Fail if a name is unknown.
    if !args.groups.is_empty() {
        named(&connected, namespace, &args.groups)?;
    }
    let mut found = connected
        .waiter
        .wait(statuses(&connected.cluster, namespace, None))?;
    found.retain(|status| args.groups.is_empty() || args.groups.contains(&status.name));
    table::print(args.output, &json!(found), &text(&found))?;
    Ok(Exit::Success)
}

/// Renders kperf's columns, plus the number of ready runners.
fn text(found: &[Status]) -> String {
    let rows: Vec<Vec<String>> = found
        .iter()
        .map(|status| {
            vec![
                status.name.clone(),
                status.count.to_string(),
                status.succeeded.to_string(),
                status.failed.to_string(),
                status.state.as_str().to_owned(),
                status.start.clone().unwrap_or_else(|| "unknown".to_owned()),
                status.ready.to_string(),
            ]
        })
        .collect();
    let head = [
        "NAME",
        "COUNT",
        "SUCCEEDED",
        "FAILED",
        "STATE",
        "START",
        "READY",
    ];
    table::table(&head, &rows)
}
