//! `--results-to`: publishes progress and results to ConfigMaps in the orchestrator's cluster.

use kperf_load::Stop;
use kperf_network::{NetworkRun, ResultsFile, RunEnd, TaskState};
use kperf_pods::{ClusterStore, DeliverError, MailState, Place, Store};
use kperf_text::flag;

use crate::{
    cli::TargetArgs,
    load::target,
    network::ProgressPublisher,
    process::{
        exit::{Exit, Failed, OrExit as _, bail_usage},
        waiter::Waiter,
    },
};

/// Starts publishing progress.
pub(super) fn begin(
    place: &Place,
    allow_protected_context: bool,
    waiter: &Waiter,
) -> Result<ProgressPublisher, Failed> {
    let Place::Cluster { namespace, group } = place else {
        bail_usage!(
            "{}: expected kube:NAMESPACE/NAME; use --results FILE to write the results to a file",
            flag("--results-to", place)
        );
    };
    // Uses the pod's service account or $KUBECONFIG.
    let flags = TargetArgs {
        allow_protected_context,
        ..TargetArgs::default()
    };
    let resolved = target::resolve(&flags.choice().or_exit(Exit::Target)?)?;
    let cluster = resolved.cluster(waiter).or_exit(Exit::Target)?;
    // Use a separate stop signal, so that an interrupted run still publishes its partial results.
    let store = ClusterStore::new(cluster, namespace, group, Stop::new());
    let _within = waiter.enter();
    Ok(ProgressPublisher::start(Store::Cluster(store)))
}

/// The final status of a run, which `net launch` reads from the ConfigMap.
pub(super) struct End {
    state: MailState,
    pub(super) message: String,
    results: Option<ResultsFile>,
}

impl End {
    pub(super) fn of(run: Result<NetworkRun, Failed>) -> Self {
        match run {
            Ok(run) => Self {
                state: state(&run),
                message: sentence(&run),
                results: Some(ResultsFile::of(&run)),
            },
            Err(failed) => Self {
                state: MailState::Failed,
                message: format!("{:#}", failed.error),
                results: None,
            },
        }
    }

    /// Publishes the status. If the results are too large, retries without the raw output of tasks that were parsed
    /// successfully.
    pub(super) async fn hand_over(self, publisher: ProgressPublisher) -> Result<(), DeliverError> {
        let Self {
            state,
            message,
            results,
        } = self;
        let whole = results.as_ref().map(ResultsFile::to_bytes);
        let store = publisher.end().await;
        let delivered = store.finish(state, &message, whole.as_deref()).await;
        let (Err(DeliverError::TooLarge { .. }), Some(results)) = (&delivered, results) else {
            return delivered;
        };
        let message = format!(
            "{message}; the tool output is too large to publish, so it is omitted for tasks that were parsed successfully"
        );
        let less = results.without_read_outputs().to_bytes();
        match store.finish(state, &message, Some(&less)).await {
            Err(error @ DeliverError::TooLarge { .. }) => {
                let message = format!("cannot publish the results: {error}; measure fewer pairs");
                store.finish(MailState::Failed, &message, None).await?;
                Err(error)
            }
            delivered => delivered,
        }
    }
}

fn state(run: &NetworkRun) -> MailState {
    match run.end {
        RunEnd::Complete => MailState::Done,
        RunEnd::Deadline | RunEnd::Stopped => MailState::Failed,
    }
}

fn sentence(run: &NetworkRun) -> String {
    let done = run
        .tasks
        .iter()
        .filter(|task| task.state == TaskState::Done && task.error.is_none())
        .count();
    let why = match run.end {
        RunEnd::Complete => "",
        RunEnd::Deadline => "deadline exceeded: ",
        RunEnd::Stopped => "stopped: ",
    };
    let mut text = format!("{why}{done} of {} tasks done", run.tasks.len());
    if !run.lost.is_empty() {
        text.push_str(&format!("; lost workers: {}", run.lost.join(", ")));
    }
    text
}

#[cfg(test)]
mod tests;
