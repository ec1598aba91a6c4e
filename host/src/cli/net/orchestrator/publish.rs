//! `--results-to`: publishes progress and results to ConfigMaps in the orchestrator's cluster.

use kperf_engine::StopSignal;
use kperf_network::{NetworkRun, ResultsFile, RunEnd, TaskState};
use kperf_network_benchmark::ProgressPublisher;
use kperf_pods::{ClusterStore, DeliverError, PodState, Store, StoreLocation};
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
};
use kperf_run::{Invocation, target};
use kperf_text::flag;

use crate::cli::TargetArgs;

/// Starts publishing progress.
pub(super) fn start(
    destination: &StoreLocation,
    allow_protected_context: bool,
    runtime: &BlockingRuntime,
    invocation: &Invocation,
) -> Result<ProgressPublisher, ExitError> {
    let StoreLocation::Cluster { namespace, group } = destination else {
        bail_usage!(
            "{}: expected kube:NAMESPACE/NAME; use --results FILE to write the results to a file",
            flag("--results-to", destination)
        );
    };
    // Uses the pod's service account or $KUBECONFIG.
    let flags = TargetArgs {
        allow_protected_context,
        ..TargetArgs::default()
    };
    let resolved = target::resolve(
        &flags.choice(&invocation.warnings).or_exit(Exit::Target)?,
        invocation,
    )?;
    let cluster = resolved.cluster(runtime).or_exit(Exit::Target)?;
    // Use a separate stop signal, so that an interrupted run still publishes its partial results.
    let store = ClusterStore::new(cluster, namespace, group, StopSignal::new());
    let _runtime_guard = runtime.enter();
    Ok(ProgressPublisher::start(Store::Cluster(store)))
}

/// The final status of a run, which `net launch` reads from the ConfigMap.
pub(super) struct FinalStatus {
    state: PodState,
    pub(super) message: String,
    results: Option<ResultsFile>,
}

impl FinalStatus {
    pub(super) fn from_result(run: Result<NetworkRun, ExitError>) -> Self {
        match run {
            Ok(run) => Self {
                state: final_state(&run),
                message: summarise(&run),
                results: Some(ResultsFile::from_run(&run)),
            },
            Err(failure) => Self {
                state: PodState::Failed,
                message: failure.to_line(),
                results: None,
            },
        }
    }

    /// Publishes the status. If the results are too large, retries without the raw output of tasks that were parsed
    /// successfully.
    pub(super) async fn publish(self, publisher: ProgressPublisher) -> Result<(), DeliverError> {
        let Self {
            state,
            message,
            results,
        } = self;
        let full = results.as_ref().map(ResultsFile::to_bytes);
        let store = publisher.stop().await;
        let delivered = store.finish(state, &message, full.as_deref()).await;
        let (Err(DeliverError::TooLarge { .. }), Some(results)) = (&delivered, results) else {
            return delivered;
        };
        let message = format!(
            "{message}; the full results are too large to publish, so the measurement tool's raw output is kept only for samples that could not be parsed"
        );
        let reduced = results.without_parsed_outputs().to_bytes();
        match store.finish(state, &message, Some(&reduced)).await {
            Err(error @ DeliverError::TooLarge { .. }) => {
                let message =
                    format!("cannot publish the results: {error}; measure fewer worker pairs");
                store.finish(PodState::Failed, &message, None).await?;
                Err(error)
            }
            delivered => delivered,
        }
    }
}

fn final_state(run: &NetworkRun) -> PodState {
    match run.end {
        RunEnd::Complete => PodState::Done,
        RunEnd::Deadline | RunEnd::Stopped => PodState::Failed,
    }
}

fn summarise(run: &NetworkRun) -> String {
    let done = run
        .tasks
        .iter()
        .filter(|task| task.state == TaskState::Done && task.error.is_none())
        .count();
    let prefix = match run.end {
        RunEnd::Complete => "",
        RunEnd::Deadline => "deadline exceeded: ",
        RunEnd::Stopped => "stopped: ",
    };
    let mut text = format!("{prefix}{done} of {} tasks done", run.tasks.len());
    let cancelled = run.tasks.iter().filter(|task| task.is_cancelled()).count();
    if cancelled > 0 {
        text.push_str(&format!(", {cancelled} cancelled"));
    }
    if !run.lost.is_empty() {
        text.push_str(&format!("; lost workers: {}", run.lost.join(", ")));
    }
    text
}

#[cfg(test)]
mod tests;
