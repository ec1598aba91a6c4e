//! Errors that prevent tracking from starting or continuing.

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrackError {
    #[error("track {name:?}: {reason}")]
    Spec {
        name: String,
        /// The invalid part of the spec, and how to fix it.
        reason: String,
    },
    /// The server rejected the request, and retrying would not help.
    #[error(
        "track {name:?}: the server answered {status} to GET {path}: {message}{}",
        advice(*status)
    )]
    Refused {
        name: String,
        /// HTTP status: 400, 401, 403, 404, 405 or 422.
        status: u16,
        path: String,
        message: String,
    },
    #[error("track {name:?}: no list and watch of GET {path} within {seconds} s: {reason}")]
    Unavailable {
        name: String,
        path: String,
        seconds: u64,
        reason: String,
    },
    #[error(
        "track {name:?}: the server sent {what} of more than {limit_bytes} bytes; it is not what it should be"
    )]
    TooLong {
        name: String,
        /// `an event` or `a page`.
        what: &'static str,
        limit_bytes: usize,
    },
    #[error("track {name:?}: more than {limit} objects; select fewer, or raise the limit")]
    TooManyObjects { name: String, limit: usize },
    #[error("track {name:?}: cannot start: {reason}")]
    Start { name: String, reason: String },
    #[error("there is no milestone {index}; the spec has {count}, counted from 0")]
    NoMilestone { index: usize, count: usize },
    #[error("the tracker's thread ended unexpectedly; please report this with the log")]
    Lost,
    #[error("the tracker was stopped")]
    Stopped,
}

fn advice(status: u16) -> &'static str {
    match status {
        401 => ". Check the credentials of this context",
        403 => ". Ask for the verbs list and watch on this resource",
        404 => ". `kubectl api-resources` shows what the server has",
        _ => "",
    }
}
