//! Finds runner groups in a cluster.

use kperf_pods::group::{Found, find};
use tokio::task::JoinSet;

use crate::{
    cli::{
        TargetArgs,
        cluster::{self, Connected},
    },
    process::{
        exit::{Exit, Failed, OrExit as _, bail_usage},
        waiter::Waiter,
    },
};

pub(super) fn connect(args: &TargetArgs) -> Result<Connected, Failed> {
    if args.sim.is_some() {
        bail_usage!(
            "the simulator does not run pods; use --sim with `rg run --local N`, or start `kperf-host sim` and pass its kubeconfig"
        );
    }
    cluster::connect(args, Waiter::with_threads(2).or_exit(Exit::Failure)?)
}

/// Returns the named groups, or all groups if `names` is empty.
pub(super) fn named(
    connected: &Connected,
    namespace: &str,
    names: &[String],
) -> Result<Vec<Found>, Failed> {
    let found = connected.waiter.wait(find(&connected.cluster, namespace))?;
    if names.is_empty() {
        return Ok(found);
    }
    let mut groups = Vec::with_capacity(names.len());
    for name in names {
        let Some(group) = found.iter().find(|group| group.name == *name) else {
            let available: Vec<&str> = found.iter().map(|group| group.name.as_str()).collect();
            let available = match available.as_slice() {
                [] => "none".to_owned(),
                available => available.join(", "),
            };
            bail_usage!(
                "runner group {name} not found in namespace {namespace}; available groups: {available}"
            );
        };
        groups.push(group.clone());
    }
    Ok(groups)
}

/// Runs all futures concurrently and returns their outputs in the original order.
pub(super) async fn all<T: Send + 'static>(
    work: impl IntoIterator<Item = impl Future<Output = T> + Send + 'static>,
) -> Vec<T> {
    let mut working = JoinSet::new();
    for (number, one) in work.into_iter().enumerate() {
        working.spawn(async move { (number, one.await) });
    }
    let mut done = working.join_all().await;
    done.sort_by_key(|(number, _)| *number);
    done.into_iter().map(|(_, value)| value).collect()
}
