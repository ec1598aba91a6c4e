//! Sends an exporter's HTTP requests to paths below one URL.
//!
//! A plugin supplies the method, path, headers and body, and receives the response, whatever its status. The path
//! cannot escape the URL that the user declared, and redirects are not followed. Credentials in the URL become a header
//! and are never printed.
//!
//! Each attempt has a timeout, and so do all attempts together. Retries use exponential backoff with jitter. A request
//! is only retried if the plugin allows it, and only after a failure that was not caused by the request itself.

use std::{sync::OnceLock, time::Duration};

use ::http::{
    HeaderName, HeaderValue, Method, Request, StatusCode,
    header::{self, AUTHORIZATION, USER_AGENT},
};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use kperf_cluster::api::{
    backoff::{Backoff, random_fraction, retry_with, with_jitter},
    retry_after,
};
use kperf_process::http_client::{HttpsClient, build_client, connect};
use kperf_runtime::{Delivery, Failure, Label, Receipt, failure};
use kperf_text::with_causes;
use thiserror::Error;
use tokio::time::{Instant, timeout, timeout_at};

mod destination;
mod redactor;

pub use destination::HttpDestination;

/// Timeout of the initial connection check. A run must not wait long for a server that only receives results at the
/// end.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Timeouts and retries.
#[derive(Clone, Debug)]
pub struct HttpLimits {
    /// Timeout of one attempt, including the connection setup.
    pub attempt_timeout: Duration,
    /// Timeout of all attempts, including the backoff between them.
    pub total_timeout: Duration,
    /// Maximum number of attempts for a retryable request.
    pub max_attempts: u32,
    /// Backoff before the second attempt. It doubles with each further attempt.
    pub initial_backoff: Duration,
    /// Maximum number of response body bytes to keep. The rest is not read.
    pub max_response_bytes: usize,
}

impl Default for HttpLimits {
    fn default() -> Self {
        Self {
            attempt_timeout: Duration::from_secs(10),
            total_timeout: Duration::from_secs(30),
            max_attempts: 5,
            initial_backoff: Duration::from_millis(250),
            max_response_bytes: 64 << 10,
        }
    }
}

#[derive(Debug, Error)]
pub(super) enum SendError {
    #[error("{0}")]
    Denied(String),
    /// No attempt received a response.
    #[error("{last_error} ({})", kperf_text::count(attempts, "attempt"))]
    Unreachable {
        /// The error of the last attempt.
        last_error: String,
        attempts: u32,
    },
}

impl SendError {
    pub(super) fn into_failure(self, destination: &HttpDestination) -> Failure {
        match self {
            Self::Denied(_) => failure("denied", format!("{destination}: not sent: {self}")),
            Self::Unreachable { .. } => failure("unreachable", format!("{destination}: {self}")),
        }
    }
}

/// An attempt that failed in a way that allows a retry.
struct FailedAttempt {
    reason: String,
    retry_after: Option<Duration>,
    /// The response, if its status calls for a retry.
    receipt: Option<Receipt>,
}

impl FailedAttempt {
    fn no_response(reason: String) -> Self {
        Self {
            reason,
            retry_after: None,
            receipt: None,
        }
    }
}

/// Sends exporter requests. TLS is set up on first use, because most runs send none.
#[derive(Debug)]
pub(super) struct Client {
    limits: HttpLimits,
    http_client: OnceLock<Result<HttpsClient, String>>,
}

impl Client {
    pub(super) fn new(limits: HttpLimits) -> Self {
        Self {
            limits,
            http_client: OnceLock::new(),
        }
    }

    /// Connects without sending a request.
    pub(super) async fn probe(&self, destination: &HttpDestination) -> Result<(), Failure> {
        let connected = match destination.uri("") {
            Ok(uri) => timeout(PROBE_TIMEOUT, connect(uri, destination.trust())).await,
            Err(error) => return Err(error.into_failure(destination)),
        };
        let reason = match connected {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => error,
            Err(_) => format!("connection timed out after {} s", PROBE_TIMEOUT.as_secs()),
        };
        Err(failure("unreachable", format!("{destination}: {reason}")))
    }

    pub(super) async fn send(
        &self,
        destination: &HttpDestination,
        delivery: Delivery,
    ) -> Result<Receipt, SendError> {
        let mut receipt = self.send_with_retries(destination, delivery).await?;
        destination.redact(&mut receipt);
        Ok(receipt)
    }

    async fn send_with_retries(
        &self,
        destination: &HttpDestination,
        delivery: Delivery,
    ) -> Result<Receipt, SendError> {
        let max_attempts = if delivery.retry {
            self.limits.max_attempts.max(1)
        } else {
            1
        };
        let request = build_request(destination, delivery)?;
        let client = self
            .http_client
            .get_or_init(|| build_client(destination.trust()));
        let client = client.as_ref().map_err(|error| SendError::Unreachable {
            last_error: error.clone(),
            attempts: 0,
        })?;
        let deadline = Instant::now() + self.limits.total_timeout;
        let attempt = || async {
            let attempt_deadline = deadline.min(Instant::now() + self.limits.attempt_timeout);
            let result = timeout_at(attempt_deadline, self.attempt(client, request.clone())).await;
            result.map_err(|_| {
                FailedAttempt::no_response("timed out waiting for a response".to_owned())
            })?
        };
        let mut attempts = 0;
        let result = retry_with(attempt, |result, attempt| {
            attempts = attempt;
            let failed = result.as_ref().err()?;
            let delay = failed.retry_after.unwrap_or_else(|| self.backoff(attempts));
            let remaining = deadline.saturating_duration_since(Instant::now());
            if attempts >= max_attempts || delay >= remaining {
                return None;
            }
            tracing::warn!(
                "{destination}: attempt {attempts} failed, retrying in {} ms: {}",
                delay.as_millis(),
                failed.reason
            );
            Some(delay)
        })
        .await;
        result.or_else(|failed| {
            failed.receipt.ok_or(SendError::Unreachable {
                last_error: failed.reason,
                attempts,
            })
        })
    }

    fn backoff(&self, attempts: u32) -> Duration {
        let initial = self.limits.initial_backoff;
        let delay = Backoff::new(initial, initial.saturating_mul(1024)).delay_after(attempts);
        with_jitter(delay, random_fraction())
    }

    async fn attempt(
        &self,
        client: &HttpsClient,
        request: Request<Full<Bytes>>,
    ) -> Result<Receipt, FailedAttempt> {
        let response = client
            .request(request)
            .await
            .map_err(|error| FailedAttempt::no_response(with_causes(&error)))?;
        let status = response.status();
        let retry_after = retry_after(response.headers());
        let headers = response
            .headers()
            .iter()
            .filter_map(|(name, value)| {
                let (key, value) = (name.as_str().to_owned(), value.to_str().ok()?.to_owned());
                Some(Label { key, value })
            })
            .collect();
        let mut body = response.into_body();
        let mut received = Vec::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| {
                FailedAttempt::no_response(format!(
                    "cannot read the response body: {}",
                    with_causes(&error)
                ))
            })?;
            let Ok(data) = frame.into_data() else {
                continue;
            };
            let capacity = self
                .limits
                .max_response_bytes
                .saturating_sub(received.len());
            received.extend_from_slice(data.get(..capacity).unwrap_or(&data));
            if received.len() >= self.limits.max_response_bytes {
                break;
            }
        }
        let receipt = Receipt {
            status: u32::from(status.as_u16()),
            headers,
            body: received,
        };
        match status {
            StatusCode::TOO_MANY_REQUESTS
            | StatusCode::BAD_GATEWAY
            | StatusCode::SERVICE_UNAVAILABLE
            | StatusCode::GATEWAY_TIMEOUT => Err(FailedAttempt {
                reason: format!("the server responded with {status}"),
                retry_after,
                receipt: Some(receipt),
            }),
            _ => Ok(receipt),
        }
    }
}

/// Headers that belong to the connection or that the host sets.
const RESERVED_HEADERS: [HeaderName; 10] = [
    header::HOST,
    header::CONTENT_LENGTH,
    header::TRANSFER_ENCODING,
    header::CONNECTION,
    header::UPGRADE,
    header::TE,
    header::TRAILER,
    header::EXPECT,
    header::PROXY_AUTHORIZATION,
    HeaderName::from_static("keep-alive"),
];

/// Validates a delivery and converts it to a request.
fn build_request(
    destination: &HttpDestination,
    delivery: Delivery,
) -> Result<Request<Full<Bytes>>, SendError> {
    let method = match delivery.method.as_str() {
        "GET" => Method::GET,
        "PUT" => Method::PUT,
        "POST" => Method::POST,
        "DELETE" => Method::DELETE,
        other => {
            return Err(SendError::Denied(format!(
                "unsupported method `{other}`; expected GET, PUT, POST or DELETE"
            )));
        }
    };
    let uri = destination.uri(&delivery.path)?;
    let mut request = Request::new(Full::new(Bytes::from(delivery.body)));
    *request.method_mut() = method;
    *request.uri_mut() = uri;
    let headers = request.headers_mut();
    for label in &delivery.headers {
        let name = HeaderName::try_from(label.key.as_str())
            .map_err(|_| SendError::Denied(format!("invalid header name `{}`", label.key)))?;
        if RESERVED_HEADERS.contains(&name)
            || (name == AUTHORIZATION && destination.authorization.is_some())
        {
            return Err(SendError::Denied(format!(
                "the header `{name}` is set by kperf-host and cannot be overridden"
            )));
        }
        let value = HeaderValue::try_from(label.value.as_str())
            .map_err(|_| SendError::Denied(format!("invalid value for the header `{name}`")))?;
        headers.append(name, value);
    }
    if let Some(authorization) = &destination.authorization {
        headers.insert(AUTHORIZATION, authorization.clone());
    }
    let agent = concat!("kperf-host/", env!("CARGO_PKG_VERSION"));
    headers
        .entry(USER_AGENT)
        .or_insert(HeaderValue::from_static(agent));
    Ok(request)
}

#[cfg(test)]
mod tests;
