//! A signal that stops a run from outside, for example on Ctrl-C.

use std::sync::Arc;

use tokio::sync::watch;

/// In the order of escalation: no call yet, [`StopSignal::end`], [`StopSignal::stop`] and [`StopSignal::abort`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StopState {
    Running,
    Ended,
    Stopped,
    Aborted,
}

/// Stops a phase from any thread. Clones share one state, which can only escalate.
#[derive(Clone, Debug)]
pub struct StopSignal {
    state: Arc<watch::Sender<StopState>>,
}

impl Default for StopSignal {
    fn default() -> Self {
        Self::new()
    }
}

impl StopSignal {
    #[must_use]
    pub fn new() -> Self {
        Self {
            state: Arc::new(watch::Sender::new(StopState::Running)),
        }
    }

    /// Ends a phase early, with the same drain period as at the planned end.
    pub fn end(&self) {
        self.escalate(StopState::Ended);
    }

    /// Ends a phase with a drain period of at most a few seconds.
    pub fn stop(&self) {
        self.escalate(StopState::Stopped);
    }

    /// Ends a phase immediately, and cancels the in-flight requests.
    pub fn abort(&self) {
        self.escalate(StopState::Aborted);
    }

    /// Applies the calls that `other` has received so far.
    pub fn follow(&self, other: &Self) {
        let state = *other.state.borrow();
        self.escalate(state);
    }

    /// True if [`StopSignal::end`], [`StopSignal::stop`] or [`StopSignal::abort`] was called.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        *self.state.borrow() != StopState::Running
    }

    /// True if [`StopSignal::abort`] was called.
    #[must_use]
    pub fn is_aborted(&self) -> bool {
        *self.state.borrow() == StopState::Aborted
    }

    /// Waits for [`StopSignal::end`], [`StopSignal::stop`] or [`StopSignal::abort`].
    pub async fn stopped(&self) {
        self.wait_for(StopState::Ended).await;
    }

    /// Waits for [`StopSignal::stop`] or [`StopSignal::abort`].
    pub async fn interrupted(&self) {
        self.wait_for(StopState::Stopped).await;
    }

    /// Waits for [`StopSignal::abort`].
    pub async fn aborted(&self) {
        self.wait_for(StopState::Aborted).await;
    }

    async fn wait_for(&self, state: StopState) {
        let mut receiver = self.state.subscribe();
        // This fails only if the sender is dropped, but the sender lives as long as `self`.
        let _ = receiver.wait_for(|current| *current >= state).await;
    }

    fn escalate(&self, target: StopState) {
        self.state.send_if_modified(|state| {
            let is_higher = target > *state;
            *state = target.max(*state);
            is_higher
        });
    }

    /// The receiver also reports a stop that happened before this call.
    pub(crate) fn subscribe(&self) -> watch::Receiver<StopState> {
        let mut receiver = self.state.subscribe();
        if *receiver.borrow() != StopState::Running {
            receiver.mark_changed();
        }
        receiver
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_after_abort_leaves_signal_aborted() {
        let stop = StopSignal::new();
        assert!(!stop.is_stopped());
        stop.abort();
        stop.clone().stop();
        assert_eq!(*stop.subscribe().borrow(), StopState::Aborted);
    }
}
