//! A tracked object, and the times at which it reached each milestone.
//!
//! A *burst* is a group of watch events that were available together, so their read times do not show how far apart they
//! happened.

use std::{fmt, sync::Arc};

/// The time at which an object reached a milestone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent, and each qualifies the accuracy of the timestamp"
)]
pub struct MilestoneTimestamp {
    /// The time at which this host read the event, in nanoseconds since the tracker's epoch.
    pub received_ns: u64,
    /// The receive time of the object's first milestone in the same burst of events. The time between two milestones of
    /// one burst is unknown.
    pub burst_ns: u64,
    /// The event followed the event of an earlier milestone in its burst.
    pub same_burst: bool,
    /// The object's first event was read after a pause or during a backlog, so the latency to a later event would be too low.
    pub late: bool,
    /// The time reported by the API, in microseconds since the Unix epoch, if the spec names a field that contains it.
    pub api_unix_us: Option<i64>,
    /// The milestone was reached before tracking started; `received_ns` is the time of the first list.
    pub initial: bool,
    /// The milestone was discovered by a relist after the watch lost its resource version, so it was reached at an
    /// unknown earlier time.
    pub inferred: bool,
    /// The event was read after the watch reconnected, so the milestone may have been reached during the gap.
    pub resumed: bool,
}

impl MilestoneTimestamp {
    /// True if `received_ns` is the time of the event, and not only the time at which it was discovered.
    pub fn is_exact(&self) -> bool {
        !(self.initial || self.inferred || self.resumed)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectRecord {
    /// Empty for cluster-scoped objects.
    pub namespace: Arc<str>,
    pub name: String,
    pub uid: String,
    /// True if the object exists and matches the selectors.
    pub alive: bool,
    /// One entry for each milestone, in the order of the spec.
    pub timestamps: Vec<Option<MilestoneTimestamp>>,
    /// The JSON text of each capture, in the order of the spec. `None` if the field is absent or the size limit was
    /// reached.
    pub captures: Vec<Option<Arc<str>>>,
}

impl ObjectRecord {
    /// Returns when the object reached its first milestone.
    fn first_received_ns(&self) -> Option<u64> {
        self.timestamps
            .iter()
            .flatten()
            .map(|timestamp| timestamp.received_ns)
            .min()
    }

    /// Gives the milestones of each burst equal receive times, for readers that have no other sign of a burst. The first
    /// burst gets its earliest time and the others their latest, so that no latency from the first event is shortened.
    pub fn timestamps_by_burst(&self) -> Vec<Option<MilestoneTimestamp>> {
        let first_ns = self.first_received_ns();
        let mut timestamps = self.timestamps.clone();
        for timestamp in timestamps.iter_mut().flatten() {
            let burst_ns = timestamp.burst_ns;
            let burst = self
                .timestamps
                .iter()
                .flatten()
                .filter(|other| other.burst_ns == burst_ns);
            timestamp.received_ns = match Some(burst_ns) == first_ns {
                true => burst_ns,
                false => burst
                    .map(|other| other.received_ns)
                    .fold(burst_ns, u64::max),
            };
        }
        timestamps
    }

    /// Returns the nanoseconds from one milestone to another, or 0 if the second was reached first.
    ///
    /// Returns `None` if a timestamp is not exact ([`MilestoneTimestamp::is_exact`]), the start is late, or both events were read in
    /// the same burst, so that no duration was measured. The exception is an object that was created in that state.
    pub fn latency_ns(&self, from: usize, to: usize) -> Option<u64> {
        let exact_timestamp = |milestone: usize| {
            let timestamp = self.timestamps.get(milestone)?.as_ref()?;
            timestamp.is_exact().then_some(timestamp)
        };
        let (start, end) = (
            exact_timestamp(from).filter(|start| !start.late)?,
            exact_timestamp(to)?,
        );
        // Both milestones were reached by the first event of the object, so the latency is really 0.
        let created_in_state = Some(end.received_ns) == self.first_received_ns()
            && !start.same_burst
            && !end.same_burst;
        (from == to || start.burst_ns != end.burst_ns || created_in_state)
            .then(|| end.received_ns.saturating_sub(start.received_ns))
    }
}

/// UIDs are normally UUIDs. Any other UID is stored as text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Uid {
    Uuid(u128),
    Text(Box<str>),
}

/// The number of hex digits in each group of a UUID.
const UUID_GROUP_DIGITS: [usize; 5] = [8, 4, 4, 4, 12];

impl Uid {
    pub(crate) fn new(text: &str) -> Self {
        parse_uuid(text).map_or_else(|| Self::Text(text.into()), Self::Uuid)
    }
}

/// Parses a lower-case UUID. Other spellings are rejected, so that a UID is printed exactly as it was read.
fn parse_uuid(text: &str) -> Option<u128> {
    let bytes: &[u8; 36] = text.as_bytes().try_into().ok()?;
    let mut number = 0_u128;
    for (i, byte) in bytes.iter().enumerate() {
        let digit = match (i, byte) {
            (8 | 13 | 18 | 23, b'-') => continue,
            (8 | 13 | 18 | 23, _) => return None,
            (_, b'0'..=b'9') => byte - b'0',
            (_, b'a'..=b'f') => byte - b'a' + 10,
            _ => return None,
        };
        number = number << 4 | u128::from(digit);
    }
    Some(number)
}

impl fmt::Display for Uid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Uuid(number) => {
                let mut remaining_digits = 32;
                for (i, digits) in UUID_GROUP_DIGITS.into_iter().enumerate() {
                    remaining_digits -= digits;
                    let group = number >> (4 * remaining_digits) & ((1 << (4 * digits)) - 1);
                    if i > 0 {
                        f.write_str("-")?;
                    }
                    write!(f, "{group:0digits$x}")?;
                }
                Ok(())
            }
        }
    }
}

#[derive(Debug)]
pub(crate) struct TrackedObject {
    pub(crate) uid: Uid,
    pub(crate) namespace: Arc<str>,
    pub(crate) name: Box<str>,
    pub(crate) alive: bool,
    /// True for a pod that the scheduler cannot place on a node.
    pub(crate) is_unschedulable: bool,
    /// See [`MilestoneTimestamp::late`].
    pub(crate) was_seen_late: bool,
    /// The sequence number of the last list that contained the object.
    pub(crate) list_generation: u32,
    /// One bit for each milestone that the object currently satisfies.
    pub(crate) satisfied: u64,
    pub(crate) timestamps: Box<[Option<MilestoneTimestamp>]>,
    pub(crate) captures: Box<[Option<Arc<str>>]>,
}

impl TrackedObject {
    pub(crate) fn to_record(&self) -> ObjectRecord {
        ObjectRecord {
            namespace: Arc::clone(&self.namespace),
            name: self.name.to_string(),
            uid: self.uid.to_string(),
            alive: self.alive,
            timestamps: self.timestamps.to_vec(),
            captures: self.captures.to_vec(),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
