//! The differences between batches and flows. Both use the same state machine for their objects.

use crate::{file::MAX_OBJECTS, object::Write};

/// How the objects of a measurement proceed from one write to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// All objects are created, then all are updated, and then all are deleted. Each batch waits for the previous one.
    Batches,
    /// Each object proceeds on its own, and is deleted at the end of its `lifetime`.
    Flow,
}

impl Mode {
    pub(crate) fn from_lifetime(lifetime_ns: Option<u64>) -> Self {
        match lifetime_ns {
            None => Self::Batches,
            Some(_) => Self::Flow,
        }
    }

    /// The limit on the number of arrivals. All objects of a batch exist at once.
    pub(crate) fn max_arrivals(self) -> u64 {
        match self {
            Self::Batches => MAX_OBJECTS,
            Self::Flow => u64::MAX,
        }
    }

    /// True if objects are deleted while others arrive, so that the number of objects reaches a steady state. The objects of the
    /// warm-up then overlap with the measured objects, and the controller is never idle.
    pub(crate) fn has_steady_state(self) -> bool {
        self == Self::Flow
    }

    /// True if a timeout starts at the object's own request. In a batch, the timeouts of all objects start after the last response.
    pub(crate) fn has_timeout_per_object(self) -> bool {
        self == Self::Flow
    }

    /// True if updates and deletes are sent at the rate of the creates. In a flow, each is sent as soon as it is due.
    pub(crate) fn paces_updates_and_deletes(self) -> bool {
        self == Self::Batches
    }

    /// True if a client of a closed loop is busy until its object is gone. In a batch, a client only waits for the response.
    pub(crate) fn clients_hold_objects(self) -> bool {
        self == Self::Flow
    }

    /// True if an update waits until the controller has written a generation into any object. The first object of a flow may be
    /// ready before that, whereas the updates of a batch start after all creates.
    pub(crate) fn waits_for_generation(self) -> bool {
        self == Self::Flow
    }

    /// True if the objects that extend the step of a search have measured deletes. A batch deletes these objects without a rate
    /// limit, which saves half of the added time, but leaves too few deletes to show a trend.
    pub(crate) fn measures_deletes_of_extension(self) -> bool {
        self == Self::Flow
    }

    /// Returns the write whose completions the progress counts, while the driver waits for `current`.
    pub(crate) fn progress_write(self, current: Write) -> Write {
        match self {
            Self::Batches => current,
            Self::Flow => Write::Delete,
        }
    }
}
