//! Sends a single request, with a timeout and a limit on the response size.

use std::{error::Error, io::Read as _, time::Duration};

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use http::{
    HeaderMap,
    header::{CONTENT_ENCODING, CONTENT_TYPE},
};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use kperf_engine::{
    config::Target,
    non_api_response::{self, UnexpectedType},
};
use serde_json::Value;

use super::{
    client::{ConnectionMode, connect},
    default_retry::retry_transient,
    error::{ApiFailure, Code},
    request::PreparedRequest,
};

pub(crate) const JSON: &str = "application/json";
/// Maximum size of a response body, unless the caller sets a lower limit.
pub(crate) const MAX_BODY_BYTES: usize = 64 << 20;
/// The same as kube-apiserver's request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A kube client without kube's built-in retries, which could not be counted.
#[derive(Clone)]
pub(crate) struct Transport {
    pub(super) client: kube::Client,
    pub(super) timeout: Duration,
}

impl Transport {
    pub(crate) fn new(target: &Target) -> Result<Self, ApiFailure> {
        let client = connect(target, ConnectionMode::PerRequest).map_err(|error| {
            ApiFailure::invalid(format!(
                "cannot create a client for the API server: {error}"
            ))
        })?;
        Ok(Self {
            client,
            timeout: REQUEST_TIMEOUT,
        })
    }

    /// Like [`Self::send_once`], with the default retries.
    pub(crate) async fn send(
        &self,
        prepared: &PreparedRequest,
        max_body_bytes: usize,
    ) -> Result<(HeaderMap, Bytes), ApiFailure> {
        let attempt = || self.send_once(prepared, max_body_bytes);
        retry_transient(prepared.idempotent(), attempt, |result| {
            result.as_ref().err().cloned()
        })
        .await
    }

    /// Sends the request and reads the whole response. A non-2xx status is an error, as is a web page instead of an API
    /// object.
    pub(super) async fn send_once(
        &self,
        prepared: &PreparedRequest,
        max_body_bytes: usize,
    ) -> Result<(HeaderMap, Bytes), ApiFailure> {
        let request_line = || prepared.method_and_path();
        let max_body_bytes = max_body_bytes.min(MAX_BODY_BYTES);
        let request = prepared
            .to_http()
            .map_err(|error| ApiFailure::invalid(format!("{}: {error}", request_line())))?;
        let too_large = || {
            let message = format!(
                "{}: the response exceeds the limit of {}; select fewer objects",
                request_line(),
                kperf_text::bytes(max_body_bytes as u64)
            );
            ApiFailure::new(Code::TooLarge, message)
        };
        let exchange = async {
            let response = self
                .client
                .send(request)
                .await
                .map_err(|error| ApiFailure::from_connection_error(&request_line(), &error))?;
            let (head, body) = response.into_parts();
            let read_error = |error: &(dyn Error + 'static)| {
                ApiFailure::from_connection_error(&request_line(), error)
            };
            let mut body = match Limited::new(body, max_body_bytes).collect().await {
                Ok(collected) => collected.to_bytes(),
                Err(error) if error.is::<LengthLimitError>() => return Err(too_large()),
                Err(error) => return Err(read_error(error.as_ref())),
            };
            let encoding = head.headers.get(CONTENT_ENCODING);
            if encoding.is_some_and(|name| name == "gzip") {
                let mut text = Vec::new();
                MultiGzDecoder::new(&*body)
                    .take(max_body_bytes as u64 + 1)
                    .read_to_end(&mut text)
                    .map_err(|error| read_error(&error))?;
                body = text.into();
            }
            if body.len() > max_body_bytes {
                return Err(too_large());
            }
            Ok((head.status.as_u16(), head.headers, body))
        };
        let (status, headers, body): (u16, HeaderMap, Bytes) =
            match tokio::time::timeout(self.timeout, exchange).await {
                Ok(response) => response?,
                Err(_) => return Err(ApiFailure::timeout(&request_line(), self.timeout)),
            };
        if !(200..300).contains(&status) {
            return Err(ApiFailure::from_response(
                &request_line(),
                status,
                &headers,
                &body,
            ));
        }
        let content_type = headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
        prepared
            .expected_content()
            .check_headers(JSON.as_bytes(), status, content_type)
            .and_then(|expected| expected.check_body(body.first().copied()))
            .map_err(|unexpected| non_api_response_error(&request_line(), status, &unexpected))?;
        Ok((headers, body))
    }

    pub(crate) async fn json(&self, prepared: &PreparedRequest) -> Result<Value, ApiFailure> {
        let (_, body) = self.send(prepared, MAX_BODY_BYTES).await?;
        parse_json(prepared.series(), &body)
    }
}

/// Builds the error for a 2xx response that did not come from the API server.
pub(crate) fn non_api_response_error(
    request: &str,
    status: u16,
    unexpected: &UnexpectedType,
) -> ApiFailure {
    let message = format!(
        "{request}: the HTTP {status} response is not an API response (content type: {unexpected}); a gateway or a sign-in page may have \
         responded instead of the API server: check the server URL, the proxy and the credentials"
    );
    ApiFailure {
        class: format!("{}/{unexpected}", non_api_response::ERROR_CLASS),
        ..ApiFailure::new(Code::Failed, message)
    }
}

pub(crate) fn parse_json(request: &str, body: &[u8]) -> Result<Value, ApiFailure> {
    serde_json::from_slice(body).map_err(|error| {
        ApiFailure::new(
            Code::Failed,
            format!("{request}: the response is not valid JSON: {error}; check that the URL points to an API server"),
        )
    })
}
