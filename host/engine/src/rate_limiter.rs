//! The rate limiter: decides when each request of a phase is sent.
//!
//! Its inputs are the rate or the stages, this shard's subset of the clients, and the current time. Its output is arrivals with their
//! scheduled times. The scheduled time depends only on the arrival's index, so a slow server, a late wake-up or a
//! paused process cannot shift the schedule; this avoids coordinated omission.
//!
//! Times are nanoseconds since the start of the phase; [`clock`] converts them to and from [`std::time::Instant`].

pub(crate) mod clock;
pub(crate) mod limiter;
mod poisson;
pub(crate) mod schedule;
pub(crate) mod timer;
pub(crate) mod variable_rate;
