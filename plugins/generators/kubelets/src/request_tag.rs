//! A single kubelet request, and the tag that identifies its response.

use crate::{SECOND_NS, reflectors::Reflector};

/// The actions of a node that have the same send time are sent in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Action {
    Status,
    List(Reflector),
    Watch(Reflector),
    Register,
    CreateLease,
    RenewLease,
    /// Renews a lease whose resource version is unknown.
    PatchLease,
}

/// A scheduled or completed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Step {
    pub(crate) scheduled_ns: u64,
    pub(crate) node: u32,
    pub(crate) action: Action,
}

impl Step {
    /// Encodes the step as a tag, which is returned with the response: 28 bits for the time in hundredths of a second,
    /// 8 for the action and 17 for the node.
    pub(crate) fn tag(self) -> u64 {
        let action = match self.action {
            Action::Register => 0,
            Action::CreateLease => 1,
            Action::RenewLease => 2,
            Action::PatchLease => 3,
            Action::Status => 4,
            Action::List(Reflector(index)) => 5 + 2 * u64::from(index),
            Action::Watch(Reflector(index)) => 6 + 2 * u64::from(index),
        };
        (self.scheduled_ns / (SECOND_NS / 100)) << 25 | action << 17 | u64::from(self.node)
    }

    pub(crate) fn from_tag(tag: u64) -> Self {
        Self {
            scheduled_ns: (tag >> 25) * (SECOND_NS / 100),
            node: (tag & 0x1_ffff) as u32,
            action: match (tag >> 17 & 0xff) as u32 {
                0 => Action::Register,
                1 => Action::CreateLease,
                2 => Action::RenewLease,
                3 => Action::PatchLease,
                4 => Action::Status,
                code if code % 2 == 1 => Action::List(Reflector((code - 5) / 2)),
                code => Action::Watch(Reflector((code - 6) / 2)),
            },
        }
    }
}
