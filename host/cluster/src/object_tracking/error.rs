//! Errors that prevent tracking from starting or continuing.

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrackError {
    #[error("tracker {name:?}: {reason}")]
    InvalidSpec {
        name: String,
        /// The invalid part of the spec, and how to fix it.
        reason: String,
    },
    /// The server rejected the request, and retrying would not help.
    #[error(
        "tracker {name:?}: the server returned {status} for GET {path}: {message}{}",
        status_hint(*status)
    )]
    Rejected {
        name: String,
        /// HTTP status: 400, 401, 403, 404, 405 or 422.
        status: u16,
        path: String,
        message: String,
    },
    #[error("tracker {name:?}: cannot list and watch {path} within {seconds} s: {reason}")]
    Unavailable {
        name: String,
        path: String,
        seconds: u64,
        reason: String,
    },
    #[error("tracker {name:?}: the server sent {item} that exceeds the limit of {}", kperf_text::bytes(*limit_bytes as u64))]
    TooLarge {
        name: String,
        /// `an event` or `a page`.
        item: &'static str,
        limit_bytes: usize,
    },
    #[error(
        "tracker {name:?}: more than {limit} objects to track; narrow the selection with a namespace or selector"
    )]
    TooManyObjects { name: String, limit: usize },
    #[error("tracker {name:?}: too many unread events; lower the rate")]
    TooManyEvents { name: String },
    #[error("tracker {name:?}: cannot start: {reason}")]
    Start { name: String, reason: String },
    #[error(
        "milestone index {index} is out of range: it must be less than the number of milestones ({count})"
    )]
    UnknownMilestone { index: usize, count: usize },
    #[error("the tracker thread exited unexpectedly; please report this bug with the log")]
    ThreadExited,
    #[error("the tracker was stopped")]
    Stopped,
}

fn status_hint(status: u16) -> &'static str {
    match status {
        401 => ". Check the credentials of this context",
        403 => ". RBAC permission to list and watch this resource is required",
        404 => ". Run `kubectl api-resources` to list the available resources",
        _ => "",
    }
}
