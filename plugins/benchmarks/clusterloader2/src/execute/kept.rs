//! State that a measurement keeps from `start` to `gather`.

use kperf_sdk::Failure;

use super::Trouble;

pub(crate) struct Kept<T>(Option<T>);

impl<T> Default for Kept<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> Kept<T> {
    /// Initialises the state, unless the measurement has already started.
    pub(crate) fn start(
        &mut self,
        start: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<(), Trouble> {
        if self.0.is_none() {
            self.0 = Some(start()?);
        }
        Ok(())
    }

    pub(crate) fn keep(&mut self, started: T) {
        self.0 = Some(started);
    }

    pub(crate) fn get(&self) -> Result<&T, Trouble> {
        self.0.as_ref().ok_or_else(not_started)
    }

    pub(crate) fn get_mut(&mut self) -> Option<&mut T> {
        self.0.as_mut()
    }

    /// Removes the state, so that the measurement can start again.
    pub(crate) fn take(&mut self) -> Result<T, Trouble> {
        self.0.take().ok_or_else(not_started)
    }
}

fn not_started() -> Trouble {
    Trouble::Step("the measurement was not started or failed to start".to_owned())
}
