//! Gets a URL outside the API server for a benchmark. The client is not that of the cluster, and has no credentials.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request, Uri, header};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use kperf_process::http_client::{HttpsClient, Trust, build_client};
use kperf_runtime::{Failure, failure};
use kperf_text::with_causes;

use crate::benchmark::Benchmark;

const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RESPONSE_BYTES: usize = 8 << 20;
const USER_AGENT: &str = concat!("kperf-host/", env!("CARGO_PKG_VERSION"));

/// A GET request that the benchmark is allowed to send.
pub(in crate::benchmark) struct UrlFetch {
    uri: Uri,
    client: HttpsClient,
}

impl UrlFetch {
    pub(in crate::benchmark) fn authorized_uri(
        url: &str,
        benchmark: &Benchmark,
    ) -> Result<Uri, Failure> {
        let uri = parse(url).map_err(|reason| failure("invalid", reason))?;
        // A built-in plugin gets only the URLs that the user's configuration names.
        if !benchmark.plugin.is_trusted() {
            authorize(&uri, &benchmark.allowed_urls)?;
        }
        Ok(uri)
    }

    pub(super) fn new(url: &str, benchmark: &Benchmark) -> Result<Self, Failure> {
        let uri = Self::authorized_uri(url, benchmark)?;
        let trust = match uri.scheme_str() {
            Some("https") => Trust::System(Vec::new()),
            _ => Trust::PlainHttp,
        };
        let client = build_client(trust).map_err(|reason| failure("failed", reason))?;
        Ok(Self { uri, client })
    }

    pub(super) async fn send(&self) -> Result<Bytes, Failure> {
        let result = tokio::time::timeout(TIMEOUT, self.exchange()).await;
        result.unwrap_or_else(|_| {
            let reason = format!("timed out after {} s", TIMEOUT.as_secs());
            Err(self.failure("timeout", &reason))
        })
    }

    async fn exchange(&self) -> Result<Bytes, Failure> {
        let mut request = Request::new(Full::default());
        *request.uri_mut() = self.uri.clone();
        let user_agent = HeaderValue::from_static(USER_AGENT);
        request.headers_mut().insert(header::USER_AGENT, user_agent);
        let response = self.client.request(request).await;
        let response =
            response.map_err(|error| self.failure("unreachable", &with_causes(&error)))?;
        let status = response.status();
        if !status.is_success() {
            let code = match status.as_u16() {
                401 => "unauthorized",
                403 => "forbidden",
                404 => "not-found",
                429 => "throttled",
                _ => "failed",
            };
            return Err(self.failure(code, &format!("HTTP {status}")));
        }
        match Limited::new(response.into_body(), MAX_RESPONSE_BYTES)
            .collect()
            .await
        {
            Ok(body) => Ok(body.to_bytes()),
            Err(error) if error.is::<LengthLimitError>() => {
                let reason = format!("the response exceeds {} MiB", MAX_RESPONSE_BYTES >> 20);
                Err(self.failure("too-large", &reason))
            }
            Err(error) => Err(self.failure("unreachable", &error.to_string())),
        }
    }

    fn failure(&self, code: &str, reason: &str) -> Failure {
        failure(code, format!("GET {}: {reason}", self.uri))
    }
}

/// The errors do not repeat the URL, which may contain a password.
fn parse(url: &str) -> Result<Uri, &'static str> {
    let uri = url.parse::<Uri>().ok();
    let uri = uri
        .filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")))
        .filter(|uri| uri.host().is_some_and(|host| !host.is_empty()))
        .ok_or("expected a URL such as http://HOST:8080/metrics")?;
    if uri
        .authority()
        .is_some_and(|authority| authority.as_str().contains('@'))
    {
        return Err("the URL must not contain a user name or password");
    }
    Ok(uri)
}

/// Compares whole URLs, because a plugin could otherwise send data in the path or the query.
fn authorize(uri: &Uri, allowed_urls: &[String]) -> Result<(), Failure> {
    if allowed_urls
        .iter()
        .any(|allowed| parse(allowed).as_ref() == Ok(uri))
    {
        return Ok(());
    }
    let flag = kperf_text::flag("--allow-url", uri);
    let message = format!("the run is not allowed to get {uri}; to allow it, add {flag}");
    Err(failure("denied", message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allows_only_the_exact_url() {
        let allowed = ["http://127.0.0.1:8080/metrics".to_owned()];
        let check = |url| authorize(&parse(url).unwrap(), &allowed).map_err(|denied| denied.code);
        assert_eq!(check("http://127.0.0.1:8080/metrics"), Ok(()));
        for url in [
            "http://127.0.0.1:8080/metrics?data=1",
            "http://127.0.0.1:8080/metrics/more",
            "http://127.0.0.1:8081/metrics",
            "https://127.0.0.1:8080/metrics",
        ] {
            assert_eq!(check(url), Err("denied".to_owned()), "{url}");
        }
    }

    #[test]
    fn rejects_credentials_and_other_schemes() {
        for url in [
            "/metrics",
            "127.0.0.1:8080",
            "ftp://127.0.0.1/",
            "http://user:secret@127.0.0.1/",
        ] {
            assert!(parse(url).is_err(), "{url}");
        }
    }
}
