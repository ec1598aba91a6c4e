//! Waits until a new namespace accepts pods, which need its service account `default`. kube-controller-manager may create
//! that account seconds late, as after a restart of the API server. Unlike other requests, those of a load are not retried.

use std::time::Duration;

use kperf_cluster::{Session, api::Code};
use kperf_process::exit_code::ExitError;
use kperf_run::Run;

use super::phases::PreparedPhase;

/// The user may lack the permission to find out that the cluster has no kube-controller-manager.
const TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The simulator needs no service accounts.
pub fn is_needed(run: &Run) -> bool {
    !run.target.is_simulator && !run.has_own_simulator()
}

pub fn wait_in_run(run: &Run, phases: &[PreparedPhase]) -> Result<(), ExitError> {
    if is_needed(run) && run.job.setup.namespace().is_some() {
        run.runtime()?.block_on(wait(run.session()?, phases));
    }
    Ok(())
}

/// Returns at once if the load creates no pods, if its namespace is not the run's own, or after any other error than 404.
/// A control plane without kube-controller-manager never creates the account, and may accept pods without it.
pub async fn wait(session: &Session, phases: &[PreparedPhase]) {
    let mut entries = phases.iter().flat_map(|phase| &phase.generators);
    let namespace = entries
        .find(|entry| entry.object_hints.creates_pods)
        .and_then(|entry| entry.scope.namespace.as_deref());
    let Some(namespace) = namespace.filter(|name| session.gate().owns_namespace(name)) else {
        return;
    };
    let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/default");
    let cluster = session.cluster();
    let is_missing = || async {
        let account = cluster.get_json(&path).await;
        account.is_err_and(|failure| failure.code == Code::NotFound)
    };
    let poll = async {
        if is_missing().await && cluster.has_controller_manager().await != Ok(false) {
            while session.sleep(POLL_INTERVAL).await.is_ok() && is_missing().await {}
        }
    };
    tokio::time::timeout(TIMEOUT, poll).await.ok();
}
