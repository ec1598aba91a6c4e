//! A small blocking client for setting up and inspecting a cluster. It is never used to generate load.

use std::{fmt, io::Read, path::Path, sync::Arc, time::Duration};

use anyhow::Context as _;
use kperf_launcher::{Connection, Credentials};
use serde_json::Value;
use ureq::{
    Agent,
    http::{HeaderValue, Method, Request},
    tls::{Certificate, ClientCert, PrivateKey, RootCerts, TlsConfig, TlsProvider},
};

use crate::kubeconfig;

/// The API server's own default. A server on a busy machine may need many seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// An API server client with the credentials of one user.
pub struct Client {
    agent: Agent,
    url: String,
    token: Option<String>,
}

/// A response with its complete body.
#[derive(Clone, Debug)]
pub struct ApiResponse {
    pub status: u16,
    pub text: String,
}

impl ApiResponse {
    /// The body parsed as JSON; null if the body is not JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_default()
    }

    /// Returns the response if its status is 2xx, and an error otherwise.
    pub fn error_for_status(self) -> anyhow::Result<Self> {
        anyhow::ensure!(
            (200..300).contains(&self.status),
            "{}: {}",
            self.status,
            self.text.trim()
        );
        Ok(self)
    }
}

/// A response whose body has not been read yet, such as a watch.
pub struct StreamingResponse {
    pub status: u16,
    /// Header names (in lower case) and values.
    pub headers: Vec<(String, String)>,
    pub body: Box<dyn Read + Send>,
}

impl fmt::Debug for StreamingResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamingResponse")
            .field("status", &self.status)
            .field("headers", &self.headers)
            .finish_non_exhaustive()
    }
}

impl Client {
    /// Creates a client for the current context of a kubeconfig, which must have a client certificate or a token.
    pub fn from_kubeconfig(path: &Path) -> anyhow::Result<Self> {
        Self::new(&kubeconfig::read(path)?)
    }

    pub(crate) fn new(target: &Connection) -> anyhow::Result<Self> {
        let roots = [Certificate::from_pem(target.ca_pem.as_bytes())?];
        #[expect(deprecated, reason = "tests need no post-quantum key exchange")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut tls = TlsConfig::builder()
            .provider(TlsProvider::Rustls)
            .unversioned_rustls_crypto_provider(provider)
            .root_certs(RootCerts::new_with_certs(&roots));
        let mut token = None;
        match &target.credentials {
            Credentials::Token(secret) => token = Some(format!("Bearer {secret}")),
            Credentials::Certificate(identity) => {
                let chain = [Certificate::from_pem(identity.certificate_pem.as_bytes())?];
                let key = PrivateKey::from_pem(identity.key_pem.as_bytes())?;
                tls = tls.client_cert(Some(ClientCert::new_with_certs(&chain, key)));
            }
        }
        let agent = Agent::config_builder()
            .http_status_as_error(false)
            .proxy(None)
            .timeout_global(Some(REQUEST_TIMEOUT))
            .tls_config(tls.build())
            .build()
            .new_agent();
        Ok(Self {
            agent,
            url: target.url.trim_end_matches('/').to_owned(),
            token,
        })
    }

    /// Sends a GET request for a path such as `/api/v1/nodes`.
    pub fn get(&self, path: &str) -> anyhow::Result<ApiResponse> {
        self.send(Method::GET, path, None)
    }

    /// Sends a POST request with a JSON body.
    pub fn post(&self, path: &str, object: &Value) -> anyhow::Result<ApiResponse> {
        self.send(Method::POST, path, Some(object))
    }

    /// Sends a JSON merge patch.
    pub fn merge_patch(&self, path: &str, patch: &Value) -> anyhow::Result<ApiResponse> {
        self.send(Method::PATCH, path, Some(patch))
    }

    /// Sends a DELETE request.
    pub fn delete(&self, path: &str) -> anyhow::Result<ApiResponse> {
        self.send(Method::DELETE, path, None)
    }

    /// Sends a request with only these headers and the credentials, and returns once the response headers arrive.
    /// `timeout` covers the whole request, including the response body.
    pub fn open(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Option<&[u8]>,
        timeout: Duration,
    ) -> anyhow::Result<StreamingResponse> {
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.url));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(token) = &self.token {
            request = request.header("authorization", token);
        }
        let timeout = Some(timeout);
        let agent = &self.agent;
        let response = match body {
            Some(body) => {
                let request = agent.configure_request(request.body(body)?);
                agent.run(request.timeout_global(timeout).build())
            }
            None => {
                let request = agent.configure_request(request.body(())?);
                agent.run(request.timeout_global(timeout).build())
            }
        }
        .with_context(|| format!("{method} {path}"))?;
        let (head, body) = response.into_parts();
        let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
        Ok(StreamingResponse {
            status: head.status.as_u16(),
            headers: head
                .headers
                .iter()
                .map(|(name, value)| (name.as_str().to_owned(), text(value)))
                .collect(),
            body: Box::new(body.into_reader()),
        })
    }

    fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<ApiResponse> {
        let mut request = Request::builder()
            .method(&method)
            .uri(format!("{}{path}", self.url))
            .header("accept", "application/json");
        if let Some(token) = &self.token {
            request = request.header("authorization", token);
        }
        let content_type = match method {
            Method::PATCH => "application/merge-patch+json",
            _ => "application/json",
        };
        let describe = || format!("{method} {path}");
        let mut response = match body {
            Some(body) => {
                let request = request.header("content-type", content_type);
                self.agent.run(request.body(body.to_string())?)
            }
            None => self.agent.run(request.body(())?),
        }
        .with_context(describe)?;
        Ok(ApiResponse {
            status: response.status().as_u16(),
            text: response
                .body_mut()
                .read_to_string()
                .with_context(describe)?,
        })
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("url", &self.url)
            .finish_non_exhaustive()
    }
}
