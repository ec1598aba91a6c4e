//! Measures the time between two watch events.
//!
//! After a stall of the server or of this machine, events arrive together. The time between such events is unknown,
//! although the host reads them one after another.

use kperf_formats::host_captures;
use kperf_sdk::benchmark::prelude::*;

/// [`receive_times`] expects this path as the last capture of the tracker.
pub const CAPTURE_PATH: &str = host_captures::BURSTS;

/// The instant of an event, in nanoseconds from the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceiveTime {
    ns: u64,
    burst_ns: u64,
}

impl ReceiveTime {
    /// An event that arrived separately.
    pub fn new(ns: u64) -> Self {
        Self { ns, burst_ns: ns }
    }

    /// Returns `None` if the events arrived together, and 0 if this event came first.
    fn elapsed_since(self, start: Self) -> Option<u64> {
        (self.burst_ns != start.burst_ns).then(|| self.ns.saturating_sub(start.ns))
    }
}

/// Returns the receive time of each milestone, if the object has reached it and the timestamp is exact.
pub fn receive_times(object: &Tracked) -> Vec<Option<ReceiveTime>> {
    let bursts = object.captures.last().filter(|json| !json.is_empty());
    let bursts_ns: Vec<u64> = bursts
        .and_then(|json| serde_json::from_str(json).ok())
        .unwrap_or_default();
    object
        .stamps
        .iter()
        .enumerate()
        .map(|(milestone, stamp)| {
            (stamp.exact && stamp.received_ns > 0).then(|| ReceiveTime {
                ns: stamp.received_ns,
                burst_ns: bursts_ns
                    .get(milestone)
                    .copied()
                    .unwrap_or(stamp.received_ns),
            })
        })
        .collect()
}

/// Returns the time between two milestones, if it was measured.
pub fn latency_ns(times: &[Option<ReceiveTime>], from: usize, to: usize) -> Option<u64> {
    let time = |milestone: usize| *times.get(milestone)?;
    time(to)?.elapsed_since(time(from)?)
}
