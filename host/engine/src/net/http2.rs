//! A sans-I/O HTTP/2 client: bytes in, bytes out, and a handler for each response.
//!
//! A library such as h2 is not used, because its CPU cost per request and its delayed writes would distort the measured
//! latencies. [`state_machine`] implements one connection; [`super::http2_socket`] connects it to a socket.

use http::uri::{Authority, Scheme};

mod frame;
#[cfg(fuzzing)]
pub(crate) mod fuzz;
mod hpack;
mod huffman;
mod state_machine;

pub(crate) use frame::ErrorCode;
pub(crate) use hpack::{RequestHead, ResponseHead};
pub(crate) use state_machine::{
    GoAway, ProtocolViolation, ResponseHandler, StateMachine, Step, StreamEnd,
};

#[derive(Clone, Debug)]
pub(crate) struct Origin {
    pub(crate) scheme: Scheme,
    pub(crate) authority: Authority,
}
