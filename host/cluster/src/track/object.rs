//! A tracked object, and the times at which it reached each milestone.

use std::{fmt, sync::Arc};

/// The time at which an object reached a milestone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent, and each qualifies the accuracy of the timestamp"
)]
pub struct Stamp {
    /// The time at which this host read the event, in nanoseconds since the tracker's epoch.
    pub received_ns: u64,
    /// The event was read in the same burst as the event of an earlier milestone, and shares its timestamp. The time
    /// between the two events is unknown.
    pub together: bool,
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

impl Stamp {
    /// True if `received_ns` is the time of the event, and not only the time at which it was discovered.
    pub fn exact(&self) -> bool {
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
    pub stamps: Vec<Option<Stamp>>,
    /// The JSON text of each capture, in the order of the spec. `None` if the field is absent or the size limit was
    /// reached.
    pub captures: Vec<Option<Arc<str>>>,
}

impl ObjectRecord {
    /// Returns the nanoseconds from one milestone to another, or 0 if the second was reached first.
    ///
    /// Returns `None` if a timestamp is not exact ([`MilestoneTimestamp::is_exact`]), or if both events were read in
    /// the same burst, so that no duration was measured. The exception is an object that was created in that state.
    pub fn apart_ns(&self, from: usize, to: usize) -> Option<u64> {
        let stamp = |milestone: usize| {
            let stamp = self.stamps.get(milestone)?.as_ref()?;
            stamp.exact().then_some(stamp)
        };
        let (begun, ended) = (stamp(from)?, stamp(to)?);
        let first_ns = self
            .stamps
            .iter()
            .flatten()
            .map(|stamp| stamp.received_ns)
            .min();
        let is_made_so = Some(ended.received_ns) == first_ns && !begun.together && !ended.together;
        (from == to || begun.received_ns != ended.received_ns || is_made_so)
            .then(|| ended.received_ns.saturating_sub(begun.received_ns))
    }
}

/// UIDs are normally UUIDs. Any other UID is stored as text.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Uid {
    Uuid(u128),
    Text(Box<str>),
}

/// The number of hex digits in each group of a UUID.
const GROUPS: [usize; 5] = [8, 4, 4, 4, 12];

impl Uid {
    pub(crate) fn new(text: &str) -> Self {
        uuid(text).map_or_else(|| Self::Text(text.into()), Self::Uuid)
    }
}

/// Parses a lower-case UUID. Other spellings are rejected, so that a UID is printed exactly as it was read.
fn uuid(text: &str) -> Option<u128> {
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
                let mut left = 32;
                for (i, digits) in GROUPS.into_iter().enumerate() {
                    left -= digits;
                    let group = number >> (4 * left) & ((1 << (4 * digits)) - 1);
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
pub(crate) struct Object {
    pub(crate) uid: Uid,
    pub(crate) namespace: Arc<str>,
    pub(crate) name: Box<str>,
    pub(crate) alive: bool,
    /// True for a pod that the scheduler cannot place on a node.
    pub(crate) lacks_node: bool,
    /// The sequence number of the last list that contained the object.
    pub(crate) round: u32,
    /// One bit for each milestone that the object currently satisfies.
    pub(crate) holds: u64,
    pub(crate) stamps: Box<[Option<Stamp>]>,
    pub(crate) captures: Box<[Option<Arc<str>>]>,
}

impl Object {
    pub(crate) fn record(&self) -> ObjectRecord {
        ObjectRecord {
            namespace: Arc::clone(&self.namespace),
            name: self.name.to_string(),
            uid: self.uid.to_string(),
            alive: self.alive,
            stamps: self.stamps.to_vec(),
            captures: self.captures.to_vec(),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
