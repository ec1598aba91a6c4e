//! The number of connections that `conns: auto` opens.

use kperf_engine::config::{Growth, PhaseConfig};

use super::MAX_CONNS;

/// A round-robin balancer divides a multiple of this number evenly among 2, 3, 4 or 6 replicas.
const EVEN_SPLIT: u32 = 12;
/// A random balancer leaves one of three replicas without a connection in one of 5,000 runs.
const MIN_CONNS: u32 = 2 * EVEN_SPLIT;
/// The clients of an open loop accumulate on the connections of a slow replica, which may be one of three.
const STREAMS_PER_CLIENT: u32 = 3;

/// Returns the number of connections that spreads a phase over the replicas behind a load balancer, and gives every
/// client a stream. `max_streams` is the server's limit for each connection.
#[must_use]
pub fn auto_conns(phase: &PhaseConfig, max_streams: u32) -> u32 {
    if phase.growth != Growth::Fixed {
        // The engine adds connections together with the clients.
        return MIN_CONNS;
    }
    let streams = phase.clients.saturating_mul(STREAMS_PER_CLIENT);
    let for_streams = streams.div_ceil(max_streams.max(1)).min(MAX_CONNS);
    let conns = for_streams.next_multiple_of(EVEN_SPLIT);
    let conns = conns.clamp(MIN_CONNS, MAX_CONNS);
    if phase.pacing.is_open_loop() {
        conns
    } else {
        // In a closed loop, each client stays on one connection.
        conns.min(phase.clients.max(1))
    }
}
