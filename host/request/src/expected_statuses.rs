//! The HTTP statuses that count as successes.

use std::{ops::RangeInclusive, sync::Arc};

/// A non-empty set of final HTTP statuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedStatuses(Arc<[u16]>);

impl ExpectedStatuses {
    /// The statuses that can end a request.
    pub const RANGE: RangeInclusive<u16> = 200..=599;

    /// # Errors
    /// Fails if there is no status, or if a status is outside [`Self::RANGE`].
    pub fn new(statuses: impl IntoIterator<Item = u16>) -> Result<Self, String> {
        let mut statuses: Vec<u16> = statuses.into_iter().collect();
        if let Some(status) = statuses.iter().find(|status| !Self::RANGE.contains(status)) {
            return Err(format!("{status} is not an HTTP status from 200 to 599"));
        }
        if statuses.is_empty() {
            return Err("at least one HTTP status is required".to_owned());
        }
        statuses.sort_unstable();
        statuses.dedup();
        Ok(Self(statuses.into()))
    }

    #[must_use]
    pub fn contains(&self, status: u16) -> bool {
        self.0.binary_search(&status).is_ok()
    }

    /// The statuses in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u16> {
        self.0.iter().copied()
    }
}
