//! The connection pool, its connections, and the HTTP exchanges on them.
//!
//! [`in_flight_request`] is the interface: a client opens a stream on its [`connection::Connection`] with a prepared request,
//! and receives one [`in_flight_request::Completion`]. This module handles streams, flow control, GOAWAY and reconnects. It does
//! not know how results are counted or named. All of its code runs on the thread of one shard.
//!
//! Invariants:
//!
//! - The server's concurrent stream limit is never exceeded.
//! - A receive timestamp is never in the future and never earlier than the send.
//! - Bodies are counted and discarded, except for bounded parts.
//! - Without a `Retry-After`, a request is resent only if the server has not processed it.

mod body_inspector;
pub(crate) mod byte_stream;
mod cbor_lookup;
pub(crate) mod connection;
pub(crate) mod connection_pool;
mod dial;
pub(crate) mod error;
pub(crate) mod error_message;
pub(crate) mod gzip;
mod http1_socket;
pub(crate) mod http2;
mod http2_socket;
pub(crate) mod in_flight_request;
mod metadata_extraction;
pub(crate) mod prepared_request;
mod proxy;
pub(crate) mod response_capture;
mod tcp_keepalive;
pub(crate) mod timestamping_socket;
mod tls;
pub(crate) mod watch_event_counter;

pub use error::{ConnectError, ConnectStage};
pub use timestamping_socket::SUPPORTS_KERNEL_TIMESTAMPS;
