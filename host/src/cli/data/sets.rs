//! Creates, deletes and lists data sets.

use kperf_cluster::virtual_nodes::dataset::{self, DataError, DataKind, DataSpec};
use serde_json::json;

use super::{DeleteArgs, ListArgs};
use crate::{
    cli::{
        TargetArgs,
        cluster::{Connected, open},
        table,
    },
    output::live::Live,
    process::exit::{self, Exit, Failed, OrExit as _},
};

pub(super) fn add(
    spec: &DataSpec,
    (qps, burst): (f64, u32),
    target: &TargetArgs,
    live: &Live,
) -> Result<Exit, Failed> {
    spec.validate().or_exit(Exit::Usage)?;
    let (connected, stop) = open(target)?;
    let Connected {
        cluster, waiter, ..
    } = &connected;
    let steps = live.steps();
    let what = format!("{} {}", spec.kind.plural(), spec.name);
    let news = |done| steps.count(&what, done, spec.total);
    waiter
        .wait(dataset::add(cluster, spec, qps, burst, &stop, &news))
        .map_err(failed)?;
    // A larger set may already exist. If the user may not list sets, report the requested number.
    let names = std::slice::from_ref(&spec.name);
    let sets = dataset::list(cluster, spec.kind, &spec.namespace, names, &stop);
    let sets = waiter.wait(sets).unwrap_or_default();
    let there = sets.first().map_or(spec.total, |set| set.total);
    let more = match there.saturating_sub(spec.total) {
        0 => String::new(),
        more => format!(" ({more} more than requested already existed)"),
    };
    steps.say(&format!(
        "{what}: {there} present in namespace {}{more}",
        spec.namespace
    ));
    Ok(Exit::Success)
}

pub(super) fn delete(
    kind: DataKind,
    namespace: &str,
    args: &DeleteArgs,
    live: &Live,
) -> Result<Exit, Failed> {
    let (connected, stop) = open(&args.target)?;
    for name in &args.names {
        let steps = live.steps();
        let what = format!("{} {name}", kind.plural());
        let news = |done, total| steps.count(&format!("deleting {what}"), done, total);
        let deleted = connected
            .waiter
            .wait(dataset::delete(
                &connected.cluster,
                kind,
                namespace,
                name,
                args.qps,
                args.burst,
                &stop,
                &news,
            ))
            .map_err(failed)?;
        steps.say(&match deleted {
            0 => format!("{what}: not found in namespace {namespace}"),
            _ => format!("{what}: {deleted} deleted"),
        });
    }
    Ok(Exit::Success)
}

pub(super) fn list(kind: DataKind, namespace: &str, args: &ListArgs) -> Result<Exit, Failed> {
    let (connected, stop) = open(&args.target)?;
    let sets = dataset::list(&connected.cluster, kind, namespace, &args.names, &stop);
    let sets = connected.waiter.wait(sets).map_err(failed)?;
    let columns: &[&str] = match kind {
        DataKind::DaemonSet => &["NAME", "NAMESPACE", "COUNT"],
        _ => &["NAME", "SIZE", "GROUP_SIZE", "TOTAL"],
    };
    let rows = sets.iter().map(|set| {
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
    });
    let rows: Vec<Vec<String>> = rows.collect();
    table::print(args.output, &json!(sets), &table::table(columns, &rows))?;
    Ok(Exit::Success)
}

fn failed(error: DataError) -> Failed {
    let exit = match &error {
        DataError::Invalid(_) => Exit::Usage,
        DataError::Api { source, .. } => exit::of_api(source),
    };
    exit.because(error)
}
