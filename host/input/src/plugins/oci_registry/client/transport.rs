//! Sends requests to a registry, following redirects and authenticating when challenged.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use kperf_cluster::api::{Idempotent, retry_transient, transient_status};
use kperf_engine::non_api_response::is_non_tls_response;
use kperf_text::with_causes;

use super::{Client, RegistryError};

/// Timeout for a request, including the whole response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);
const MAX_REDIRECTS: u32 = 5;

pub(super) struct RegistryRequest {
    pub(super) method: Method,
    /// An absolute URL.
    pub(super) url: String,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
    pub(super) max_bytes: u64,
}

pub(super) struct RegistryResponse {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

impl Client {
    /// Sends a request about the repository to the first base URL that responds.
    pub(super) async fn request(
        &mut self,
        method: Method,
        path: &str,
        headers: impl IntoIterator<Item = (header::HeaderName, HeaderValue)>,
        body: Bytes,
        max_bytes: u64,
    ) -> Result<RegistryResponse, RegistryError> {
        let headers = HeaderMap::from_iter(headers);
        loop {
            let path = format!("/v2/{}/{path}", self.repository);
            let result = self
                .send_authenticated(RegistryRequest {
                    method: method.clone(),
                    url: self.absolute_url(&path),
                    headers: headers.clone(),
                    body: body.clone(),
                    max_bytes,
                })
                .await;
            match result {
                Err(RegistryError::NoTls(_)) if self.base_urls.len() > 1 => {
                    self.base_urls.remove(0);
                }
                result => return result,
            }
        }
    }

    /// Sends a request, and repeats it with credentials if the registry requires authentication.
    pub(super) async fn send_authenticated(
        &mut self,
        request: RegistryRequest,
    ) -> Result<RegistryResponse, RegistryError> {
        let (response, final_url) = self.send_following_redirects(&request).await?;
        // A server that the registry redirected to must not receive the credentials.
        if response.status != StatusCode::UNAUTHORIZED || !self.is_registry_url(&final_url) {
            return Ok(response);
        }
        let challenge = response.headers.get(header::WWW_AUTHENTICATE);
        let Some(challenge) = challenge.and_then(|challenge| challenge.to_str().ok()) else {
            return Ok(response);
        };
        self.authorization = self.authorize(challenge).await?;
        Ok(self.send_following_redirects(&request).await?.0)
    }

    /// Sends a request, following redirects of GET and HEAD. Also returns the final URL. Only the registry itself
    /// receives the credentials.
    async fn send_following_redirects(
        &self,
        request: &RegistryRequest,
    ) -> Result<(RegistryResponse, String), RegistryError> {
        let may_follow = [Method::GET, Method::HEAD].contains(&request.method);
        let mut url = request.url.clone();
        for _ in 0..=MAX_REDIRECTS {
            let mut headers = request.headers.clone();
            if self.is_registry_url(&url)
                && let Some(authorization) = &self.authorization
            {
                headers.insert(header::AUTHORIZATION, authorization.clone());
            }
            let response = self
                .send_with_retries(
                    &request.method,
                    &url,
                    headers,
                    request.body.clone(),
                    request.max_bytes,
                )
                .await?;
            let location = response.headers.get(header::LOCATION);
            match location.and_then(|location| location.to_str().ok()) {
                Some(location) if response.status.is_redirection() && may_follow => {
                    url = self.absolute_url(location);
                }
                _ => return Ok((response, url)),
            }
        }
        let message = format!("too many redirects from the registry {}", self.host);
        Err(RegistryError::Other(message))
    }

    pub(super) async fn send_with_retries(
        &self,
        method: &Method,
        url: &str,
        headers: HeaderMap,
        body: Bytes,
        max_bytes: u64,
    ) -> Result<RegistryResponse, RegistryError> {
        let attempt = || self.send_once(method, url, headers.clone(), body.clone(), max_bytes);
        retry_transient(Idempotent::from_bool(method.is_safe()), attempt, |result| {
            let response = result.as_ref().ok()?;
            transient_status(response.status, &response.headers)
        })
        .await
    }

    async fn send_once(
        &self,
        method: &Method,
        url: &str,
        headers: HeaderMap,
        body: Bytes,
        max_bytes: u64,
    ) -> Result<RegistryResponse, RegistryError> {
        let unreachable = |reason: String| RegistryError::Unreachable {
            host: self.host.clone(),
            reason,
        };
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = method.clone();
        *request.uri_mut() = url.parse().map_err(|_| {
            RegistryError::Other(format!(
                "the registry {} returned an invalid URL",
                self.host
            ))
        })?;
        *request.headers_mut() = headers;
        request.headers_mut().insert(
            header::USER_AGENT,
            HeaderValue::from_static(concat!("kperf-host/", env!("CARGO_PKG_VERSION"))),
        );
        let exchange = async {
            let response = self.http.request(request).await;
            let response = response.map_err(|error| {
                if is_non_tls_response(&error) {
                    RegistryError::NoTls(self.host.clone())
                } else {
                    unreachable(with_causes(&error))
                }
            })?;
            let (parts, body) = response.into_parts();
            let body = Limited::new(body, usize::try_from(max_bytes).unwrap_or(usize::MAX));
            let body = body.collect().await.map_err(|error| {
                if error.is::<LengthLimitError>() {
                    let host = &self.host;
                    RegistryError::Other(format!(
                        "the response of the registry {host} exceeds the limit of {max_bytes} bytes"
                    ))
                } else {
                    unreachable(error.to_string())
                }
            })?;
            Ok(RegistryResponse {
                status: parts.status,
                headers: parts.headers,
                body: body.to_bytes(),
            })
        };
        tokio::time::timeout(REQUEST_TIMEOUT, exchange)
            .await
            .map_err(|_| unreachable(format!("timed out after {} s", REQUEST_TIMEOUT.as_secs())))?
    }

    pub(super) fn absolute_url(&self, location: &str) -> String {
        match self.base_urls.first() {
            Some(base) if location.starts_with('/') => format!("{base}{location}"),
            _ => location.to_owned(),
        }
    }

    /// Returns whether the URL points to the registry itself.
    pub(super) fn is_registry_url(&self, url: &str) -> bool {
        let mut registry_origins = self.base_urls.iter().filter_map(|base| origin(base));
        origin(url).is_some_and(|origin| registry_origins.any(|other| other == origin))
    }
}

/// Returns the scheme, the host and the effective port. A registry may omit a default port from the URLs that it returns.
fn origin(url: &str) -> Option<(String, String, u16)> {
    let uri: Uri = url.parse().ok()?;
    let scheme = uri.scheme_str()?;
    let default_port = if scheme == "https" { 443 } else { 80 };
    let port = uri.port_u16().unwrap_or(default_port);
    Some((scheme.to_owned(), uri.host()?.to_ascii_lowercase(), port))
}
