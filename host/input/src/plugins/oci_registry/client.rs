//! The subset of the OCI distribution protocol that plugins need: pulling and pushing manifests and blobs.
//! <https://github.com/opencontainers/distribution-spec/blob/main/spec.md>
//!
//! The crates `oci-client` 0.18 and `oci-wasm` 0.6 would break guarantees of the security policy, and lengthen the first build:
//!
//! - `oci-client` sends the user's credentials to the token server that the registry names, even over plain HTTP. It also
//!   reads manifests and token responses without a size limit. Its HTTP client is private, so a caller cannot add either check.
//! - `oci-client` cannot exchange the identity tokens that `docker login` stores for some registries.
//! - `oci-wasm` adds 50 crates to the build, including reqwest, aws-lc, and second versions of wasmparser and wit-component.
//!   `oci-client` alone can use ring, and adds 34 crates.

mod authentication;
mod transport;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use kperf_cluster::target::proxy::is_loopback;
use kperf_process::http_client::{HttpsClient, Trust, build_client};
use kperf_text::one_line;
use serde_json::Value;
use thiserror::Error;

use self::transport::{RegistryRequest, RegistryResponse};
use super::{Reference, ca_certs, digest as digest_of};

/// Size limit for manifests, and for responses that carry no blob. The specification recommends that registries accept
/// manifests of this size.
pub(super) const MAX_MANIFEST_BYTES: u64 = 4 << 20;
#[derive(Debug, Error)]
pub(super) enum RegistryError {
    #[error("cannot reach the registry {host}: {reason}")]
    Unreachable { host: String, reason: String },
    #[error(
        "the registry {0} does not support TLS; plain HTTP is only allowed for a registry on localhost"
    )]
    NoTls(String),
    #[error("{0}")]
    Other(String),
}

/// A client for one repository of one registry.
pub(super) struct Client {
    http: HttpsClient,
    /// The host as written in references. The actual address may differ.
    host: String,
    repository: String,
    /// Base URLs, tried in order until one responds.
    base_urls: Vec<String>,
    /// The actions to request a token for: `pull` or `pull,push`.
    actions: &'static str,
    authorization: Option<HeaderValue>,
    /// The reason why the user's credentials could not be read.
    credentials_error: Option<String>,
}

impl Client {
    /// Creates a client for pulling. No connection is opened yet.
    pub(super) fn new(reference: &Reference) -> Result<Self, RegistryError> {
        Self::with_actions(reference, "pull")
    }

    /// Creates a client for pulling and pushing. Some registries reject a pull-only token without indicating that a
    /// wider scope would work.
    pub(super) fn for_push(reference: &Reference) -> Result<Self, RegistryError> {
        Self::with_actions(reference, "pull,push")
    }

    fn with_actions(reference: &Reference, actions: &'static str) -> Result<Self, RegistryError> {
        let host = &reference.host;
        let address = match &**host {
            "docker.io" | "index.docker.io" => "registry-1.docker.io",
            host => host,
        };
        // As in docker and podman, plain HTTP is only allowed on loopback, where traffic cannot be intercepted.
        let schemes: &[&str] = if is_local_registry(host) {
            &["https", "http"]
        } else {
            &["https"]
        };
        let trust = Trust::System(ca_certs::load(host).map_err(RegistryError::Other)?);
        Ok(Self {
            http: build_client(trust).map_err(RegistryError::Other)?,
            host: host.clone(),
            repository: reference.repository.clone(),
            base_urls: schemes
                .iter()
                .map(|scheme| format!("{scheme}://{address}"))
                .collect(),
            actions,
            authorization: None,
            credentials_error: None,
        })
    }

    /// Fetches a manifest by tag or digest. Returns its digest and its bytes.
    pub(super) async fn manifest(
        &mut self,
        version: &str,
        accept: &'static str,
    ) -> Result<(String, Bytes), RegistryError> {
        let headers = [(header::ACCEPT, HeaderValue::from_static(accept))];
        let path = format!("manifests/{version}");
        let response = self
            .request(
                Method::GET,
                &path,
                headers,
                Bytes::new(),
                MAX_MANIFEST_BYTES,
            )
            .await?;
        if response.status != StatusCode::OK {
            return Err(self.status_error(version, &response));
        }
        let digest = digest_of(&response.body);
        if version.starts_with("sha256:") && version != digest {
            return Err(self.digest_mismatch(version, &digest));
        }
        Ok((digest, response.body))
    }

    /// Fetches a blob and verifies its digest.
    pub(super) async fn blob(
        &mut self,
        digest: &str,
        max_bytes: u64,
    ) -> Result<Bytes, RegistryError> {
        let path = format!("blobs/{digest}");
        let response = self
            .request(Method::GET, &path, [], Bytes::new(), max_bytes)
            .await?;
        if response.status != StatusCode::OK {
            return Err(self.status_error(digest, &response));
        }
        let actual = digest_of(&response.body);
        if actual != digest {
            return Err(self.digest_mismatch(digest, &actual));
        }
        Ok(response.body)
    }

    /// Uploads a blob, unless the repository already has it.
    pub(super) async fn put_blob(
        &mut self,
        digest: &str,
        bytes: Bytes,
    ) -> Result<(), RegistryError> {
        let path = format!("blobs/{digest}");
        let existing = self
            .request(Method::HEAD, &path, [], Bytes::new(), 0)
            .await?;
        if existing.status == StatusCode::OK {
            return Ok(());
        }
        let max_bytes = MAX_MANIFEST_BYTES;
        // Some registries require this header, which hyper omits from requests without a body.
        let empty = [(header::CONTENT_LENGTH, HeaderValue::from_static("0"))];
        let upload = self
            .request(
                Method::POST,
                "blobs/uploads/",
                empty,
                Bytes::new(),
                max_bytes,
            )
            .await?;
        let location = upload.headers.get(header::LOCATION);
        let location = location.and_then(|location| location.to_str().ok());
        let (StatusCode::ACCEPTED, Some(location)) = (upload.status, location) else {
            return Err(self.status_error(digest, &upload));
        };
        let separator = if location.contains('?') { '&' } else { '?' };
        let location = format!("{location}{separator}digest={}", digest.replace(':', "%3A"));
        let content = HeaderValue::from_static("application/octet-stream");
        let url = self.absolute_url(&location);
        let response = self
            .send_authenticated(RegistryRequest {
                method: Method::PUT,
                url,
                headers: HeaderMap::from_iter([(header::CONTENT_TYPE, content)]),
                body: bytes,
                max_bytes,
            })
            .await?;
        match response.status {
            StatusCode::CREATED => Ok(()),
            _ => Err(self.status_error(digest, &response)),
        }
    }

    /// Uploads a manifest under its tag or digest.
    pub(super) async fn put_manifest(
        &mut self,
        version: &str,
        media_type: &'static str,
        bytes: Bytes,
    ) -> Result<(), RegistryError> {
        let headers = [(header::CONTENT_TYPE, HeaderValue::from_static(media_type))];
        let path = format!("manifests/{version}");
        let response = self
            .request(Method::PUT, &path, headers, bytes, MAX_MANIFEST_BYTES)
            .await?;
        match response.status {
            StatusCode::CREATED => Ok(()),
            _ => Err(self.status_error(version, &response)),
        }
    }

    fn status_error(&self, version: &str, response: &RegistryResponse) -> RegistryError {
        let (host, repository, status) = (&self.host, &self.repository, response.status);
        let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let detail = body["errors"][0]["message"].as_str().unwrap_or_default();
        let mut message = match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => format!(
                "the registry {host} denied access to {repository} ({status}); try `docker login {host}` or `podman login \
                 {host}`"
            ),
            StatusCode::NOT_FOUND => {
                format!("{repository} {version} not found in the registry {host} ({status})")
            }
            _ => format!("the registry {host} responded with {status}"),
        };
        if !detail.is_empty() {
            message = format!("{message}: {}", one_line(detail, 300));
        }
        if let Some(error) = &self.credentials_error {
            message =
                format!("{message}; your credentials for this registry could not be read: {error}");
        }
        RegistryError::Other(message)
    }

    fn digest_mismatch(&self, expected: &str, actual: &str) -> RegistryError {
        let host = &self.host;
        RegistryError::Other(format!(
            "digest mismatch from the registry {host}: expected {expected}, received {actual}"
        ))
    }
}

/// Returns whether the registry is on loopback, on any port.
fn is_local_registry(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    is_loopback(name)
}

#[cfg(test)]
mod tests;
