//! Publishes an orchestrator's progress and results to the command that launched it.

use std::time::Duration;

use kperf_pods::{DeliverError, PodState, StatusMessage, Store, network_benchmark::REPORT_PARTS};
use tokio::{sync::watch, task::JoinHandle, time::sleep};
use tracing::warn;

/// Minimum interval between messages, each of which is a request to the API server.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(500);
/// Longer messages are truncated.
const MAX_MESSAGE_BYTES: usize = 4096;
/// The orchestrator is the only writer of its store.
const ORCHESTRATOR_INDEX: u32 = 0;

pub struct ProgressPublisher {
    store: ProgressStore,
    updates: watch::Sender<Update>,
    task: JoinHandle<()>,
}

#[derive(Clone)]
pub struct ProgressStore(Store);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Update {
    #[default]
    None,
    /// A human-readable progress line. A new line replaces one that has not been sent yet.
    Line(String),
    End,
}

/// Sends progress lines to the publisher without blocking.
#[derive(Clone)]
pub struct ProgressSender(watch::Sender<Update>);

impl ProgressSender {
    pub fn send(&self, line: &str) {
        self.0.send_replace(Update::Line(line.to_owned()));
    }
}

impl ProgressPublisher {
    /// Must be called within a tokio runtime.
    pub fn start(store: Store) -> Self {
        let store = ProgressStore(store);
        let (updates, receiver) = watch::channel(Update::None);
        let task = tokio::spawn(publish_updates(store.clone(), receiver));
        Self {
            store,
            updates,
            task,
        }
    }

    pub fn sender(&self) -> ProgressSender {
        ProgressSender(self.updates.clone())
    }

    /// Stops publishing. Waits for a message in flight, so that the message cannot overwrite the results.
    pub async fn stop(self) -> ProgressStore {
        self.updates.send_replace(Update::End);
        // An error means that the task panicked, so it sends no more messages either.
        let _ = self.task.await;
        self.store
    }
}

impl ProgressStore {
    /// Sends the last message, with the results if there are any.
    pub async fn finish(
        &self,
        state: PodState,
        message: &str,
        results: Option<&[u8]>,
    ) -> Result<(), DeliverError> {
        let status = build_message(state, message);
        self.0
            .deliver(ORCHESTRATOR_INDEX, REPORT_PARTS, status, results)
            .await
    }
}

fn build_message(state: PodState, message: &str) -> StatusMessage {
    let end = message.floor_char_boundary(MAX_MESSAGE_BYTES);
    StatusMessage {
        message: message[..end].to_owned(),
        ..StatusMessage::new(state, "orchestrator", "")
    }
}

async fn publish_updates(store: ProgressStore, mut receiver: watch::Receiver<Update>) {
    let mut failed = false;
    while receiver.changed().await.is_ok() {
        let update = receiver.borrow_and_update().clone();
        match update {
            Update::None => {}
            Update::End => return,
            Update::Line(line) => {
                let status = build_message(PodState::Ready, &line);
                match store.0.post_status(ORCHESTRATOR_INDEX, &status).await {
                    Ok(()) => failed = false,
                    // The run does not depend on progress messages, so warn once and continue.
                    Err(error) if !failed => {
                        failed = true;
                        warn!("{error}");
                    }
                    Err(_) => {}
                }
            }
        }
        sleep(PUBLISH_INTERVAL).await;
    }
}
