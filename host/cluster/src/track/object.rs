//! One tracked object, and when it reached each milestone.

use std::{fmt, sync::Arc};

/// When an object reached a milestone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each says by itself what a stamp is worth"
)]
pub struct Stamp {
    /// When this host read the event, in nanoseconds since the tracker's epoch.
    pub received_ns: u64,
    /// The event was there when that of an earlier milestone was read, and has its time: how far apart the two are is
    /// not known.
    pub together: bool,
    /// The API's own time, in microseconds since 1970, if the spec names a field that holds one.
    pub api_unix_us: Option<i64>,
    /// The milestone was reached before tracking began; `received_ns` is the time of the first list.
    pub initial: bool,
    /// Found by listing again after the watch had lost its place: the milestone was reached some time before.
    pub inferred: bool,
    /// Read after the watch had been away: the milestone may have been reached during the gap.
    pub resumed: bool,
}

impl Stamp {
    /// True if `received_ns` is the time of the event, and not only of learning about it.
    pub fn exact(&self) -> bool {
        !(self.initial || self.inferred || self.resumed)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectRecord {
    /// Empty for objects without one.
    pub namespace: Arc<str>,
    pub name: String,
    pub uid: String,
    /// True if the object exists and is selected.
    pub alive: bool,
    /// One for each milestone of the spec, in its order.
    pub stamps: Vec<Option<Stamp>>,
    /// JSON text of each capture of the spec, in its order; `None` if the field is absent or there was no room.
    pub captures: Vec<Option<Arc<str>>>,
}

impl ObjectRecord {
    /// Nanoseconds from one milestone to another; 0 if the second was reached first. `None` if a stamp is not
    /// [`Stamp::exact`], or if both events came at once, so that nothing was measured, unless the object was created in
    /// that state.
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

/// UIDs are UUIDs; anything else is kept as text.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Uid {
    Uuid(u128),
    Text(Box<str>),
}

/// Digits in each group of a UUID.
const GROUPS: [usize; 5] = [8, 4, 4, 4, 12];

impl Uid {
    pub(crate) fn new(text: &str) -> Self {
        uuid(text).map_or_else(|| Self::Text(text.into()), Self::Uuid)
    }
}

/// The number of a UUID in lower case. Other spellings are refused, so that a UID prints as it was read.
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
    /// True for a pod for which the scheduler finds no node.
    pub(crate) lacks_node: bool,
    /// Number of the last list that had the object.
    pub(crate) round: u32,
    /// A bit for each milestone that holds now.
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
