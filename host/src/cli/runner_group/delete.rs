//! `rg delete`: deletes runner groups and their objects, and the namespace with the last group.

use kperf_pods::group;

use super::{
    DeleteArgs,
    groups::{all, connect, named},
};
use crate::{
    benchmark::say_clean,
    cli::cluster::Connected,
    output::live::Live,
    process::exit::{Exit, Failed, OrExit as _},
};

pub(super) fn run(args: &DeleteArgs, live: &Live) -> Result<Exit, Failed> {
    let connected = connect(&args.place.target)?;
    let namespace = &args.place.namespace;
    let groups = named(&connected, namespace, &args.groups)?;
    if groups.is_empty() {
        live.say(&format!("no runner groups found in namespace {namespace}"));
    }
    let Connected {
        waiter, cluster, ..
    } = &connected;
    let cleaning = groups.into_iter().map(|found| {
        let (cluster, timeout) = (cluster.clone(), args.timeout);
        async move {
            let clean = group::delete(&cluster, &found, timeout).await;
            (found.run, clean)
        }
    });
    let cleaned = waiter.wait(all(cleaning));
    for (run, clean) in &cleaned {
        say_clean(clean, run, live);
    }
    if !cleaned.iter().all(|(_, clean)| clean.is_complete()) {
        return Ok(Exit::LeftBehind);
    }
    let deleted = group::delete_namespace(cluster, namespace, args.timeout);
    if waiter.wait(deleted).or_exit(Exit::LeftBehind)? {
        live.say(&format!("deleted namespace {namespace}"));
    }
    Ok(Exit::Success)
}
