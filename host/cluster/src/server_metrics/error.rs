//! Errors from scraping an instance.

use std::time::Duration;

use http::StatusCode;
use prometheus_text::MetricsParseError;

#[derive(Clone, Debug, thiserror::Error)]
pub enum ScrapeError {
    #[error(
        "access to the server's metrics is forbidden (403{server_message}); the user needs the RBAC permission `get` on the \
         non-resource URL `/metrics`: run `kubectl create clusterrole metrics-reader --verb=get --non-resource-url=/metrics` \
         and bind the role to the user"
    )]
    Forbidden {
        /// The server's message prefixed with `: `, or empty.
        server_message: String,
    },
    #[error("`/metrics` returned {0}")]
    Status(StatusCode),
    #[error("`/metrics` does not contain API server metrics")]
    NotAnApiServer,
    #[error("the response is not in the Prometheus text format: {0}")]
    Text(#[from] MetricsParseError),
    #[error("the response exceeds the limit of {} MiB", .0 >> 20)]
    TooLarge(usize),
    #[error("{0}")]
    Connection(String),
    #[error("{0}")]
    ConnectionLost(String),
    #[error("timed out after {} s", .0.as_secs_f64())]
    Timeout(Duration),
    #[error(
        "new connections to its address reached only other instances; check whether the instance is running and whether \
         the load balancer considers it healthy"
    )]
    NotReached,
}

impl ScrapeError {
    /// Returns whether the server responded with an error status.
    pub fn is_http_error(&self) -> bool {
        matches!(self, Self::Forbidden { .. } | Self::Status(_))
    }
}
