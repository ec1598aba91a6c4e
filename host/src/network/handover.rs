//! Publishes an orchestrator's progress and results to the command that launched it.

use std::time::Duration;

use kperf_pods::{DeliverError, Mail, MailState, Store, network::REPORT_PARTS};
use tokio::{sync::watch, task::JoinHandle, time::sleep};
use tracing::warn;

/// Minimum interval between messages, each of which is a request to the API server.
const PAUSE: Duration = Duration::from_millis(500);
/// Longer messages are truncated.
const MAX_MESSAGE_BYTES: usize = 4096;
/// The orchestrator is the only writer of its store.
const ORCHESTRATOR: u32 = 0;

pub struct ProgressPublisher {
    store: ProgressStore,
    news: watch::Sender<News>,
    telling: JoinHandle<()>,
}

#[derive(Clone)]
pub struct ProgressStore(Store);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum News {
    #[default]
    None,
    /// A human-readable progress line. A new line replaces one that has not been sent yet.
    Line(String),
    End,
}

/// Sends progress lines to the publisher without blocking.
#[derive(Clone)]
pub struct ProgressSender(watch::Sender<News>);

impl ProgressSender {
    pub fn say(&self, line: &str) {
        self.0.send_replace(News::Line(line.to_owned()));
    }
}

impl ProgressPublisher {
    /// Must be called within a tokio runtime.
    pub fn start(store: Store) -> Self {
        let store = ProgressStore(store);
        let (news, heard) = watch::channel(News::None);
        let telling = tokio::spawn(tell(store.clone(), heard));
        Self {
            store,
            news,
            telling,
        }
    }

    pub fn sender(&self) -> ProgressSender {
        ProgressSender(self.news.clone())
    }

    /// Stops publishing. Waits for a message in flight, so that the message cannot overwrite the results.
    pub async fn end(self) -> ProgressStore {
        self.news.send_replace(News::End);
        // An error means that the task panicked, so it sends no more messages either.
        let _ = self.telling.await;
        self.store
    }
}

impl ProgressStore {
    /// Sends the last message, with the results if there are any.
    pub async fn finish(
        &self,
        state: MailState,
        message: &str,
        results: Option<&[u8]>,
    ) -> Result<(), DeliverError> {
        let mail = mail(state, message);
        self.0
            .deliver(ORCHESTRATOR, REPORT_PARTS, mail, results)
            .await
    }
}

fn mail(state: MailState, message: &str) -> Mail {
    let end = message.floor_char_boundary(MAX_MESSAGE_BYTES);
    Mail {
        message: message[..end].to_owned(),
        ..Mail::new(state, "orchestrator", "")
    }
}

async fn tell(store: ProgressStore, mut heard: watch::Receiver<News>) {
    let mut failed = false;
    while heard.changed().await.is_ok() {
        let news = heard.borrow_and_update().clone();
        match news {
            News::None => {}
            News::End => return,
            News::Line(line) => {
                let mail = mail(MailState::Ready, &line);
                match store.0.post(ORCHESTRATOR, &mail).await {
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
        sleep(PAUSE).await;
    }
}
