//! `rg status`: prints kperf's status table, or the same data in a machine-readable format.

use kperf_pods::runner_group::{GroupStatus, list_statuses};
use serde_json::json;

use super::{
    StatusArgs,
    lookup::{connect, find_groups},
};
use crate::{
    cli::table,
    process::exit_code::{Exit, ExitError},
};

pub(super) fn run(args: &StatusArgs) -> Result<Exit, ExitError> {
    let connection = connect(&args.place.target)?;
    let namespace = &args.place.namespace;
    // Fail if a name is unknown.
    if !args.groups.is_empty() {
        find_groups(&connection, namespace, &args.groups)?;
    }
    let mut groups =
        connection
            .runtime
            .block_on(list_statuses(&connection.cluster, namespace, None))?;
    groups.retain(|status| args.groups.is_empty() || args.groups.contains(&status.name));
    table::print(args.output, &json!(groups), &render_table(&groups))?;
    Ok(Exit::Success)
}

/// Renders kperf's columns, plus the number of ready runners.
fn render_table(groups: &[GroupStatus]) -> String {
    let rows: Vec<Vec<String>> = groups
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
    let header = [
        "NAME",
        "COUNT",
        "SUCCEEDED",
        "FAILED",
        "STATE",
        "START",
        "READY",
    ];
    table::table(&header, &rows)
}
