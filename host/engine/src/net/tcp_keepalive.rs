//! Enables TCP keepalive, so that the kernel detects a dead peer on an idle connection.

use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::TcpStream;

/// Idle time before the kernel probes a connection, as in Go's HTTP client.
const IDLE_SECONDS: u32 = 30;

/// Without these options the connection still works, so their errors are ignored.
pub(super) fn enable(stream: &TcpStream) {
    let _ = setsockopt(stream, sockopt::KeepAlive, &true);
    set_timeouts(stream);
}

#[cfg(target_os = "linux")]
fn set_timeouts(stream: &TcpStream) {
    /// A connection is closed if sent bytes stay unacknowledged for this long; by default Linux waits about 15 minutes.
    /// Go's Kubernetes clients take the same time (a health check after 30 s, with a 15 s timeout).
    const USER_TIMEOUT_MS: u32 = 45_000;
    let _ = setsockopt(stream, sockopt::TcpKeepIdle, &IDLE_SECONDS);
    let _ = setsockopt(stream, sockopt::TcpUserTimeout, &USER_TIMEOUT_MS);
}

/// macOS has no timeout for unacknowledged bytes, so requests end at their own deadline there.
#[cfg(not(target_os = "linux"))]
fn set_timeouts(stream: &TcpStream) {
    let _ = setsockopt(stream, sockopt::TcpKeepAlive, &IDLE_SECONDS);
}
