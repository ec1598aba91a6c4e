//! Sends requests to a registry, following redirects and authenticating when challenged.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use kperf_text::with_causes;

use super::{Client, RegistryError};
use crate::https::speaks_no_tls;

/// Timeout for a request, including the whole response.
const DEADLINE: Duration = Duration::from_secs(300);
const MAX_REDIRECTS: u32 = 5;

pub(super) struct Ask {
    pub(super) method: Method,
    /// An absolute URL.
    pub(super) url: String,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
    pub(super) max_bytes: u64,
}

pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

impl Client {
    /// Sends a request about the repository to the first base URL that responds.
    pub(super) async fn ask(
        &mut self,
        method: Method,
        path: &str,
        headers: impl IntoIterator<Item = (header::HeaderName, HeaderValue)>,
        body: Bytes,
        max_bytes: u64,
    ) -> Result<Answer, RegistryError> {
        let headers = HeaderMap::from_iter(headers);
        loop {
            let path = format!("/v2/{}/{path}", self.repository);
            let answer = self
                .ask_at(Ask {
                    method: method.clone(),
                    url: self.absolute(&path),
                    headers: headers.clone(),
                    body: body.clone(),
                    max_bytes,
                })
                .await;
            match answer {
                Err(RegistryError::NoTls(_)) if self.bases.len() > 1 => {
                    self.bases.remove(0);
                }
                answer => return answer,
            }
        }
    }

    /// Sends a request, and repeats it with credentials if the registry requires authentication.
    pub(super) async fn ask_at(&mut self, ask: Ask) -> Result<Answer, RegistryError> {
        let (answer, from) = self.send(&ask).await?;
        // A server that the registry redirected to must not receive the credentials.
        if answer.status != StatusCode::UNAUTHORIZED || !self.is_own(&from) {
            return Ok(answer);
        }
        let wanted = answer.headers.get(header::WWW_AUTHENTICATE);
        let Some(wanted) = wanted.and_then(|wanted| wanted.to_str().ok()) else {
            return Ok(answer);
        };
        self.authorization = self.authorize(wanted).await?;
        Ok(self.send(&ask).await?.0)
    }

    /// Sends a request, following redirects of GET and HEAD. Also returns the final URL. Only the registry itself
    /// receives the credentials.
    async fn send(&self, ask: &Ask) -> Result<(Answer, String), RegistryError> {
        let may_follow = [Method::GET, Method::HEAD].contains(&ask.method);
        let mut url = ask.url.clone();
        for _ in 0..=MAX_REDIRECTS {
            let mut headers = ask.headers.clone();
            if self.is_own(&url)
                && let Some(authorization) = &self.authorization
            {
                headers.insert(header::AUTHORIZATION, authorization.clone());
            }
            let answer = self
                .exchange(&ask.method, &url, headers, ask.body.clone(), ask.max_bytes)
                .await?;
            let location = answer.headers.get(header::LOCATION);
            match location.and_then(|location| location.to_str().ok()) {
                Some(location) if answer.status.is_redirection() && may_follow => {
                    url = self.absolute(location);
                }
                _ => return Ok((answer, url)),
            }
        }
        let message = format!("too many redirects from the registry {}", self.host);
        Err(RegistryError::Refused(message))
    }

    pub(super) async fn exchange(
        &self,
        method: &Method,
        url: &str,
        headers: HeaderMap,
        body: Bytes,
        max_bytes: u64,
    ) -> Result<Answer, RegistryError> {
        let unreachable = |reason: String| RegistryError::Unreachable {
            host: self.host.clone(),
            reason,
        };
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = method.clone();
        *request.uri_mut() = url.parse().map_err(|_| {
            RegistryError::Refused(format!(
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
                if speaks_no_tls(&error) {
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
                    RegistryError::Refused(format!(
                        "the response of the registry {host} exceeds the limit of {max_bytes} bytes"
                    ))
                } else {
                    unreachable(error.to_string())
                }
            })?;
            Ok(Answer {
                status: parts.status,
                headers: parts.headers,
                body: body.to_bytes(),
            })
        };
        tokio::time::timeout(DEADLINE, exchange)
            .await
            .map_err(|_| unreachable(format!("timed out after {} s", DEADLINE.as_secs())))?
    }

    pub(super) fn absolute(&self, location: &str) -> String {
        match self.bases.first() {
            Some(base) if location.starts_with('/') => format!("{base}{location}"),
            _ => location.to_owned(),
        }
    }

    /// Returns whether the URL points to the registry itself.
    pub(super) fn is_own(&self, url: &str) -> bool {
        let rest = |base: &String| {
            url.strip_prefix(base.as_str())
                .map(|rest| rest.starts_with('/'))
        };
        self.bases.iter().any(|base| rest(base) == Some(true))
    }
}
