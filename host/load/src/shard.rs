//! One thread with its runtime, its connections, a source of requests, and the clients that send them.
//!
//! Shards share nothing. The engine sends commands between phases; during a phase a shard delivers a recorder per interval, and
//! a report at the end. All tasks call [`phase::Phase`], which never waits: connections call it when data has arrived, and
//! [`run`] when an arrival or an alarm is due, an interval is over or the phase is stopped.

mod alarms;
mod credentials;
mod drain;
mod feed;
pub(crate) mod intervals;
pub(crate) mod outage;
mod park;
mod phase;
pub(crate) mod run;
mod templates;
mod thread_time;
