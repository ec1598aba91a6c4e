//! Creates, deletes and lists data sets.

use kperf_cluster::provisioning::dataset::{self, DataError, DataKind, DataSpec};
use kperf_process::exit_code::{self, Exit, ExitError, OrExit as _};
use kperf_run::{Invocation, output::live_progress::LiveView};
use serde_json::json;

use super::{DeleteArgs, ListArgs};
use crate::cli::{
    TargetArgs,
    cluster_connection::{ClusterConnection, connect_interruptible},
    table,
};

pub(super) fn add(
    spec: &DataSpec,
    (qps, burst): (f64, u32),
    target: &TargetArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    spec.validate().or_exit(Exit::Usage)?;
    let (connection, stop) = connect_interruptible(target, invocation)?;
    let ClusterConnection {
        cluster, runtime, ..
    } = &connection;
    let steps = live.step_progress();
    let label = format!("{} {}", spec.kind.plural(), spec.name);
    let on_progress = |done| steps.set_count(&label, done, spec.total);
    runtime
        .block_on(dataset::add(cluster, spec, qps, burst, &stop, &on_progress))
        .map_err(with_exit_code)?;
    // A larger set may already exist. If the user is not permitted to list sets, report the requested number.
    let names = std::slice::from_ref(&spec.name);
    let sets = dataset::list(cluster, spec.kind, &spec.namespace, names, &stop);
    let sets = runtime.block_on(sets).unwrap_or_default();
    let total = sets.first().map_or(spec.total, |set| set.total);
    let note = match total.saturating_sub(spec.total) {
        0 => String::new(),
        extra => format!(" ({extra} more than requested already existed)"),
    };
    steps.print_message(&format!(
        "{label}: {total} present in namespace {}{note}",
        spec.namespace
    ));
    Ok(Exit::Success)
}

pub(super) fn delete(
    kind: DataKind,
    namespace: &str,
    args: &DeleteArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let (connection, stop) = connect_interruptible(&args.target, invocation)?;
    for name in &args.names {
        let steps = live.step_progress();
        let label = format!("{} {name}", kind.plural());
        let on_progress = |done, total| steps.set_count(&format!("deleting {label}"), done, total);
        let deleted = connection
            .runtime
            .block_on(dataset::delete(
                &connection.cluster,
                kind,
                namespace,
                name,
                args.qps,
                args.burst,
                &stop,
                &on_progress,
            ))
            .map_err(with_exit_code)?;
        steps.print_message(&match deleted {
            0 => format!("{label}: not found in namespace {namespace}"),
            _ => format!("{label}: {deleted} deleted"),
        });
    }
    Ok(Exit::Success)
}

pub(super) fn list(
    kind: DataKind,
    namespace: &str,
    args: &ListArgs,
    invocation: &Invocation,
) -> Result<Exit, ExitError> {
    let (connection, stop) = connect_interruptible(&args.target, invocation)?;
    let sets = dataset::list(&connection.cluster, kind, namespace, &args.names, &stop);
    let sets = connection.runtime.block_on(sets).map_err(with_exit_code)?;
    let columns: &[&str] = match kind {
        DataKind::DaemonSet => &["NAME", "NAMESPACE", "COUNT"],
        _ => &["NAME", "SIZE", "GROUP_SIZE", "TOTAL"],
    };
    let rows: Vec<Vec<String>> = sets
        .iter()
        .map(|set| {
            let (name, total) = (set.name.clone(), set.total.to_string());
            match kind {
                DataKind::DaemonSet => vec![name, set.namespace.clone(), total],
                _ => vec![
                    name,
                    set.size.to_string(),
                    set.group_size.to_string(),
                    total,
                ],
            }
        })
        .collect();
    table::print(args.output, &json!(sets), &table::table(columns, &rows))?;
    Ok(Exit::Success)
}

fn with_exit_code(error: DataError) -> ExitError {
    let exit = match &error {
        DataError::Invalid(_) => Exit::Usage,
        DataError::Api { source, .. } => exit_code::for_api_failure(source),
    };
    exit.with_error(error)
}
