//! Reports the start and the end of each action to the owner of a bulk.

use std::sync::atomic::Ordering;

use super::{Bulk, Shared};
use crate::{api::ApiFailure, session::object_operation::WrittenObject};

#[derive(Clone, Debug)]
pub struct ActionEvent {
    /// The position of the action in its bulk.
    pub index: u64,
    /// When the first request of the action was sent, in nanoseconds since the start of the run.
    pub sent_ns: u64,
    /// `None` at the start of the action.
    pub outcome: Option<Result<WrittenObject, ApiFailure>>,
}

/// The reason why a bulk has no further events.
#[derive(Debug)]
pub enum EarlyEnd {
    /// [`Bulk::end_signal`] has ended the bulk.
    Halted,
    Failed(ApiFailure),
}

impl Bulk {
    /// Returns the events since the previous call. The first call starts their recording.
    pub fn take_events(&self) -> Result<Vec<ActionEvent>, EarlyEnd> {
        let mut recorder = self.shared.recorder.lock();
        let events = recorder.events.replace(Vec::new()).unwrap_or_default();
        let unstarted = recorder.actions.saturating_sub(recorder.started_actions);
        let has_ended =
            recorder.is_closed && self.shared.unfinished.load(Ordering::Relaxed) <= unstarted;
        drop(recorder);
        if events.is_empty() && has_ended {
            return Err(self
                .shared
                .stopped_push()
                .map_or_else(EarlyEnd::Failed, |()| EarlyEnd::Halted));
        }
        Ok(events)
    }
}

impl Shared {
    /// Calls `event` only if the owner reads the events.
    pub(super) fn record_event(&self, event: impl FnOnce() -> ActionEvent) {
        if let Some(events) = &mut self.recorder.lock().events {
            events.push(event());
        }
    }
}
