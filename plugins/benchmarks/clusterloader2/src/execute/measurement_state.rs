//! State that a measurement keeps from `start` to `gather`.

use kperf_sdk::Failure;

use super::StepError;

pub(crate) struct StateSlot<T>(Option<T>);

impl<T> Default for StateSlot<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> StateSlot<T> {
    /// Initialises the state, unless the measurement has already started.
    pub(crate) fn start(
        &mut self,
        start: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<(), StepError> {
        if self.0.is_none() {
            self.0 = Some(start()?);
        }
        Ok(())
    }

    pub(crate) fn set(&mut self, state: T) {
        self.0 = Some(state);
    }

    pub(crate) fn get(&self) -> Result<&T, StepError> {
        self.0.as_ref().ok_or_else(not_started)
    }

    pub(crate) fn get_mut(&mut self) -> Option<&mut T> {
        self.0.as_mut()
    }

    /// Removes the state, so that the measurement can start again.
    pub(crate) fn take(&mut self) -> Result<T, StepError> {
        self.0.take().ok_or_else(not_started)
    }
}

fn not_started() -> StepError {
    StepError::Failed(
        "the measurement is not running: its `start` action is missing or failed".to_owned(),
    )
}
