//! Errors from scraping an instance.

use std::time::Duration;

use http::StatusCode;

use super::text::TextError;

#[derive(Clone, Debug, thiserror::Error)]
pub enum ScrapeError {
    #[error(
        "the server does not show its metrics to this user (403{of_server}); they need the right `get` on the non-resource URL `/metrics`: \
         kubectl create clusterrole metrics-reader --verb=get --non-resource-url=/metrics, bound to the user"
    )]
    Forbidden {
        /// The server's message prefixed with `: `, or empty.
        of_server: String,
    },
    #[error("`/metrics` answers {0}")]
    Status(StatusCode),
    #[error("what `/metrics` shows is not what an API server shows")]
    NotAnApiServer,
    #[error("`/metrics` is not in Prometheus' text format: {0}")]
    Text(#[from] TextError),
    #[error("{0}")]
    Connection(String),
    #[error("no answer within {} s", .0.as_secs_f64())]
    Deadline(Duration),
}

impl ScrapeError {
    /// Returns whether the server responded with an error status.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Forbidden { .. } | Self::Status(_))
    }
}
