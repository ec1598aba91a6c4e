//! Connections to the server, and the exchanges on them.
//!
//! [`exchange`] is the interface: a client opens a stream on its [`connection::Connection`] with a prepared request, and gets
//! one [`exchange::Completion`]. Streams, flow control, GOAWAY and redialling are handled inside this module, which does not
//! know how results are counted or named. All of it runs on the thread of one shard.
//!
//! Invariants: the server's limit of streams is never exceeded; a receive time is never later than its use and never earlier
//! than the send; bodies are counted and not kept, except for bounded parts; without a Retry-After, a request is sent again
//! only if the server has not processed it.

mod body;
pub(crate) mod capture;
mod cbor;
pub(crate) mod connection;
mod dial;
pub(crate) mod exchange;
pub(crate) mod gzip;
mod http1_socket;
pub(crate) mod http2;
mod http2_socket;
mod keepalive;
pub(crate) mod lost;
mod metadata;
pub(crate) mod pool;
pub(crate) mod prepared;
mod proxy;
pub(crate) mod socket;
pub(crate) mod stream;
mod tls;
mod watch;

pub use lost::{ConnectError, Stage};
pub use socket::KERNEL_STAMPS;
