//! `rg status`: prints kperf's status table, or the same data in a machine-readable format.

use kperf_cluster::pod_problems::{Persistence, PodProblem};
use kperf_pods::runner_group::{GroupStatus, diagnose_start, list_statuses};
use kperf_process::exit_code::{Exit, ExitError};
use kperf_run::Invocation;
use kperf_workloads::runner_group::find_groups;
use serde_json::{Value, json};

use super::StatusArgs;
use crate::cli::table;

pub(super) fn run(args: &StatusArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    let connection = args.place.connect(invocation)?;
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
    let mut diagnosed = Vec::with_capacity(groups.len());
    for status in groups {
        let diagnosis = diagnose_start(&connection.cluster, namespace, &status);
        let mut problems = match connection.runtime.block_on(diagnosis) {
            Ok(diagnosis) => diagnosis.problems,
            Err(error) => {
                invocation.warnings.warn(error);
                Vec::new()
            }
        };
        // The pods of a large group all have the same problem.
        problems.sort_by(|a, b| a.reason.cmp(&b.reason));
        problems.dedup_by(|a, b| a.reason == b.reason);
        diagnosed.push((status, problems));
    }
    let data = diagnosed
        .iter()
        .map(|(status, problems)| to_json(status, problems));
    table::print(args.output, &data.collect(), &render_table(&diagnosed))?;
    Ok(Exit::Success)
}

fn to_json(status: &GroupStatus, problems: &[PodProblem]) -> Value {
    let mut data = json!(status);
    data["problems"] = problems
        .iter()
        .map(|problem| {
            json!({
                "object": problem.object, "reason": problem.reason, "message": problem.message,
                "permanent": problem.persistence == Persistence::Permanent,
            })
        })
        .collect();
    data
}

/// Renders kperf's columns and the number of ready runners, followed by the problems of each group.
fn render_table(groups: &[(GroupStatus, Vec<PodProblem>)]) -> String {
    let rows: Vec<Vec<String>> = groups
        .iter()
        .map(|(status, problems)| {
            let state = if problems.is_empty() || status.may_have_reports() {
                status.state.as_str()
            } else {
                "pending"
            };
            vec![
                status.name.clone(),
                status.count.to_string(),
                status.succeeded.to_string(),
                status.failed.to_string(),
                state.to_owned(),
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
    let mut text = table::table(&header, &rows);
    for (status, problems) in groups {
        for problem in problems {
            let name = kperf_text::line(&status.name);
            text.push_str(&format!("\nrunner group {name}: {problem}\n"));
        }
    }
    text
}
