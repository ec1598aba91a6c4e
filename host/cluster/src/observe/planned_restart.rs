//! Lets the observers of a local process follow its planned restart, so that they lose no counts.

use tokio::sync::watch;

/// The stages of a restart, in their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum RestartStage {
    #[default]
    Planned,
    /// The observers take the last values of the old process.
    Announced,
    Killing,
    /// The new process exists.
    Starting,
    /// The new process is ready, or has failed.
    Over,
}

/// Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct PlannedRestart {
    pub stage: watch::Sender<RestartStage>,
    /// Each observer holds a receiver until it has the last values of the old process.
    pub observers: watch::Sender<()>,
}

impl PlannedRestart {
    pub fn stage(&self) -> RestartStage {
        *self.stage.borrow()
    }

    /// Waits for this stage, or a later one.
    pub async fn wait_for(&self, stage: RestartStage) {
        let mut stages = self.stage.subscribe();
        stages.wait_for(|current| *current >= stage).await.ok();
    }
}
