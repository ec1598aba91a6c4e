//! Capture paths of a tracker whose values come from the host, because the released record `tracked` cannot get new
//! fields. Times are on the clock of the object's stamps.

/// When the run requested the object or its owner. Absent if no request of the run is known to have led to the object.
pub const EARLIEST_START: &str = "/kperf-host.io~1earliest-start";

/// A list with one number for each milestone: the receive time of the first of the events that arrived together with
/// its event. Absent if all events arrived separately. With this capture, each stamp has the time of its own event.
/// Without it, the stamps of a burst are equal.
pub const BURSTS: &str = "/kperf-host.io~1bursts";
