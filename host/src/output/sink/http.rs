//! Sends an exporter's HTTP requests to paths below one URL.
//!
//! A plugin supplies the method, path, headers and body, and receives the response, whatever its status. The path
//! cannot escape the URL that the user declared, and redirects are not followed. Credentials in the URL become a header
//! and are never printed.
//!
//! Each attempt has a timeout, and so do all attempts together. Retries use exponential backoff with jitter. A request
//! is only retried if the plugin allows it, and only after a failure that was not caused by the request itself.

use std::{
    sync::OnceLock,
    time::{Duration, SystemTime},
};

use ::http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode,
    header::{self, AUTHORIZATION, RETRY_AFTER, USER_AGENT},
};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use kperf_runtime::{Delivery, Failure, Label, Receipt, failure};
use kperf_text::with_causes;
use thiserror::Error;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::https::{Https, connect, connections};

mod destination;
mod redactor;

pub use destination::HttpDestination;

/// Timeout of the initial connection check. A run must not wait long for a server that only receives results at the
/// end.
const REACHED_WITHIN: Duration = Duration::from_secs(3);

/// Timeouts and retries.
#[derive(Clone, Debug)]
pub struct HttpLimits {
    /// Timeout of one attempt, including the connection setup.
    pub try_deadline: Duration,
    /// Timeout of all attempts, including the backoff between them.
    pub total_deadline: Duration,
    /// Maximum number of attempts for a retryable request.
    pub tries: u32,
    /// Backoff before the second attempt. It doubles with each further attempt.
    pub first_pause: Duration,
    /// Maximum number of response body bytes to keep. The rest is not read.
    pub reply_bytes: usize,
}

impl Default for HttpLimits {
    fn default() -> Self {
        Self {
            try_deadline: Duration::from_secs(10),
            total_deadline: Duration::from_secs(30),
            tries: 5,
            first_pause: Duration::from_millis(250),
            reply_bytes: 64 << 10,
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
        last: String,
        tries: u32,
    },
}

impl SendError {
    pub(super) fn into_failure(self, to: &HttpDestination) -> Failure {
        match self {
            Self::Denied(_) => failure("denied", format!("{to}: not sent: {self}")),
            Self::Unreachable { .. } => failure("unreachable", format!("{to}: {self}")),
        }
    }
}

/// An attempt that failed in a way that allows a retry.
struct Missed {
    why: String,
    retry_after: Option<Duration>,
    /// The response, if its status calls for a retry.
    receipt: Option<Receipt>,
}

impl Missed {
    fn unanswered(why: String) -> Self {
        Self {
            why,
            retry_after: None,
            receipt: None,
        }
    }
}

/// Sends exporter requests. TLS is set up on first use, because most runs send none.
#[derive(Debug)]
pub(super) struct Client {
    limits: HttpLimits,
    connections: OnceLock<Result<Https, String>>,
}

impl Client {
    pub(super) fn new(limits: HttpLimits) -> Self {
        Self {
            limits,
            connections: OnceLock::new(),
        }
    }

    /// Connects without sending a request.
    pub(super) async fn reach(&self, to: &HttpDestination) -> Result<(), Failure> {
        let connected = match to.uri("") {
            Ok(uri) => timeout(REACHED_WITHIN, connect(uri, to.trust())).await,
            Err(error) => return Err(error.into_failure(to)),
        };
        let why = match connected {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(why)) => why,
            Err(_) => format!("connection timed out after {} s", REACHED_WITHIN.as_secs()),
        };
        Err(failure("unreachable", format!("{to}: {why}")))
    }

    pub(super) async fn send(
        &self,
        to: &HttpDestination,
        delivery: Delivery,
    ) -> Result<Receipt, SendError> {
        let mut receipt = self.send_with_retries(to, delivery).await?;
        to.redact(&mut receipt);
        Ok(receipt)
    }

    async fn send_with_retries(
        &self,
        to: &HttpDestination,
        delivery: Delivery,
    ) -> Result<Receipt, SendError> {
        let tries_allowed = if delivery.retry {
            self.limits.tries.max(1)
        } else {
            1
        };
        let request = prepared(to, delivery)?;
        let client = self.connections.get_or_init(|| connections(to.trust()));
        let client = client.as_ref().map_err(|why| SendError::Unreachable {
            last: why.clone(),
            tries: 0,
        })?;
        let end = Instant::now() + self.limits.total_deadline;
        let mut tries = 0;
        loop {
            tries += 1;
            let try_end = end.min(Instant::now() + self.limits.try_deadline);
            let missed = match timeout_at(try_end, self.exchange(client, request.clone())).await {
                Ok(Ok(receipt)) => return Ok(receipt),
                Ok(Err(missed)) => missed,
                Err(_) => Missed::unanswered("timed out waiting for a response".to_owned()),
            };
            let pause = missed.retry_after.unwrap_or_else(|| self.pause(tries));
            let left = end.saturating_duration_since(Instant::now());
            if tries >= tries_allowed || pause >= left {
                return missed.receipt.ok_or(SendError::Unreachable {
                    last: missed.why,
                    tries,
                });
            }
            tracing::warn!(
                "{to}: attempt {tries} failed, retrying in {} ms: {}",
                pause.as_millis(),
                missed.why
            );
            sleep(pause).await;
        }
    }

    /// Exponential backoff with jitter (50 % to 100 %), so that many clients do not retry at the same time.
    fn pause(&self, tries: u32) -> Duration {
        let whole = self
            .limits
            .first_pause
            .saturating_mul(1 << tries.saturating_sub(1).min(10));
        let clock = SystemTime::now()
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        let jitter = f64::from(clock.subsec_micros() % 1_000) / 1_000.0;
        whole.mul_f64(0.5 + jitter / 2.0)
    }

    async fn exchange(
        &self,
        client: &Https,
        request: Request<Full<Bytes>>,
    ) -> Result<Receipt, Missed> {
        let response = client
            .request(request)
            .await
            .map_err(|error| Missed::unanswered(with_causes(&error)))?;
        let status = response.status();
        let retry_after = retry_after(response.headers());
        let headers = response.headers().iter().filter_map(|(name, value)| {
            let (key, value) = (name.as_str().to_owned(), value.to_str().ok()?.to_owned());
            Some(Label { key, value })
        });
        let headers = headers.collect();
        let mut body = response.into_body();
        let mut kept = Vec::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| {
                Missed::unanswered(format!(
                    "cannot read the response body: {}",
                    with_causes(&error)
                ))
            })?;
            let Ok(data) = frame.into_data() else {
                continue;
            };
            let room = self.limits.reply_bytes.saturating_sub(kept.len());
            kept.extend_from_slice(data.get(..room).unwrap_or(&data));
            if kept.len() >= self.limits.reply_bytes {
                break;
            }
        }
        let receipt = Receipt {
            status: u32::from(status.as_u16()),
            headers,
            body: kept,
        };
        match status {
            StatusCode::TOO_MANY_REQUESTS
            | StatusCode::BAD_GATEWAY
            | StatusCode::SERVICE_UNAVAILABLE
            | StatusCode::GATEWAY_TIMEOUT => Err(Missed {
                why: format!("the server responded with {status}"),
                retry_after,
                receipt: Some(receipt),
            }),
            _ => Ok(receipt),
        }
    }
}

fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    headers
        .get(RETRY_AFTER)?
        .to_str()
        .ok()?
        .trim()
        .parse()
        .ok()
        .map(Duration::from_secs)
}

/// Headers that belong to the connection or that the host sets.
const REFUSED_HEADERS: [HeaderName; 10] = [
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
fn prepared(to: &HttpDestination, delivery: Delivery) -> Result<Request<Full<Bytes>>, SendError> {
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
    let uri = to.uri(&delivery.path)?;
    let mut request = Request::new(Full::new(Bytes::from(delivery.body)));
    *request.method_mut() = method;
    *request.uri_mut() = uri;
    let headers = request.headers_mut();
    for label in &delivery.headers {
        let name = HeaderName::try_from(label.key.as_str())
            .map_err(|_| SendError::Denied(format!("invalid header name `{}`", label.key)))?;
        if REFUSED_HEADERS.contains(&name) || (name == AUTHORIZATION && to.authorization.is_some())
        {
            return Err(SendError::Denied(format!(
                "the header `{name}` is set by the host"
            )));
        }
        let value = HeaderValue::try_from(label.value.as_str())
            .map_err(|_| SendError::Denied(format!("invalid value for the header `{name}`")))?;
        headers.append(name, value);
    }
    if let Some(authorization) = &to.authorization {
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
