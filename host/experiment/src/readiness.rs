//! Checks the target between runs. Every check reads the kubeconfig again, which a command may have replaced.

use std::time::{Duration, Instant};

use anyhow::anyhow;
use kperf_cluster::{LoadedTarget, TargetSource};
use kperf_plan::RunRequest;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal::print_message,
};
use kperf_run::{
    protected_contexts,
    target::{ClusterConnection, TargetChoice},
};

use super::variants::Variant;

const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// Most servers are ready before the wait is announced.
const NOTICE_DELAY: Duration = Duration::from_secs(10);

/// Fails unless the first run of the variant can start. A `before` command may yet create the target.
pub(super) fn check_target(request: &RunRequest, variant: &Variant) -> Result<(), ExitError> {
    match variant.before.is_empty() {
        true => probe(request, variant),
        false => check_protection(request),
    }
}

/// Rejects a protected context, even if it does not exist yet.
pub(super) fn check_protection(request: &RunRequest) -> Result<(), ExitError> {
    let context = match &request.target.choice {
        Ok(TargetChoice::Cluster(cluster)) if !cluster.allow_protected => {
            context_of(&cluster.source)
        }
        _ => None,
    };
    context.map_or(Ok(()), |context| {
        protected_contexts::check(&context).or_exit(Exit::Usage)
    })
}

pub(super) fn context_of(source: &TargetSource) -> Option<String> {
    match source {
        TargetSource::Kubeconfig {
            context: Some(context),
            ..
        } => Some(context.clone()),
        _ => LoadedTarget::load(source)
            .ok()?
            .context()
            .map(str::to_owned),
    }
}

pub(super) fn connect(request: &RunRequest) -> Result<ClusterConnection, ExitError> {
    match &request.target.choice {
        Ok(choice) => ClusterConnection::open(
            choice,
            BlockingRuntime::new().or_exit(Exit::Failure)?,
            &request.invocation,
        ),
        Err(reason) => bail_usage!("{reason}"),
    }
}

/// After `before`, the server must be ready. Otherwise any response suffices, as for an ordinary run.
pub(super) fn probe(request: &RunRequest, variant: &Variant) -> Result<(), ExitError> {
    if request.has_disposable_target() {
        return Ok(());
    }
    let ClusterConnection {
        cluster,
        runtime,
        resolved,
    } = connect(request)?;
    let cluster = cluster.with_timeout(PROBE_TIMEOUT);
    match runtime.block_on(cluster.get_path("/readyz", 1 << 20)) {
        // Some proxies deny the path, or do not forward it.
        Err(failure) if matches!(failure.status, 403 | 404) => Ok(()),
        // Status 0 means that there was no response.
        Err(failure) if matches!(failure.status, 0 | 401) || !variant.before.is_empty() => {
            Err(anyhow!("{} is not ready: {failure}", resolved.description)).or_exit(Exit::Target)
        }
        _ => Ok(()),
    }
}

pub(super) fn wait(
    request: &RunRequest,
    variant: &Variant,
    timeout: Duration,
) -> Result<(), ExitError> {
    let (start, mut is_announced) = (Instant::now(), false);
    loop {
        let error = match probe(request, variant) {
            Err(error)
                if error.exit == Exit::Target
                    && start.elapsed() < timeout
                    && !request.invocation.shutdown.is_requested() =>
            {
                error
            }
            result => return result,
        };
        if start.elapsed() > NOTICE_DELAY && !is_announced {
            is_announced = true;
            print_message(format_args!(
                "waiting up to {} s for the target: {error}",
                timeout.as_secs()
            ));
        }
        std::thread::sleep(PROBE_INTERVAL);
    }
}
