//! The address and credentials of a local server, as a kubeconfig or for single requests.

use std::{
    io::{self, Read as _, Write as _},
    net::TcpStream,
    path::Path,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, ensure};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject as _},
};
use serde_json::{Value, json};

use crate::{Identity, write_private};

/// The name of the cluster, user and context in every generated kubeconfig.
pub const CONTEXT: &str = "kperf-control-plane";

const READ_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Clone)]
pub enum Credentials {
    Certificate(Identity),
    Token(String),
}

/// The settings for connecting to a server.
#[derive(Clone)]
pub struct Connection {
    pub url: String,
    pub ca_pem: String,
    pub credentials: Credentials,
}

#[derive(Clone, Debug)]
pub struct Response {
    pub status: u16,
    pub body: String,
}

impl Response {
    /// Parses the body. Fails unless the status is 2xx.
    pub fn json(&self) -> anyhow::Result<Value> {
        let is_success = (200..300).contains(&self.status);
        ensure!(is_success, "HTTP {}: {}", self.status, self.body.trim());
        Ok(serde_json::from_str(&self.body)?)
    }
}

impl Connection {
    /// A self-contained kubeconfig. The format is JSON, which is valid YAML.
    pub fn kubeconfig(&self) -> String {
        let user = match &self.credentials {
            Credentials::Certificate(identity) => json!({
                "client-certificate-data": STANDARD.encode(&identity.certificate_pem),
                "client-key-data": STANDARD.encode(&identity.key_pem),
            }),
            Credentials::Token(token) => json!({ "token": token }),
        };
        let document = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": CONTEXT,
            "clusters": [{
                "name": CONTEXT,
                "cluster": {
                    "server": self.url,
                    "certificate-authority-data": STANDARD.encode(&self.ca_pem),
                },
            }],
            "users": [{ "name": CONTEXT, "user": user }],
            "contexts": [{ "name": CONTEXT, "context": { "cluster": CONTEXT, "user": CONTEXT } }],
        });
        format!("{document:#}\n")
    }

    /// Writes a kubeconfig that only its owner can read.
    pub fn write_kubeconfig(&self, path: &Path) -> anyhow::Result<()> {
        write_private(path, &self.kubeconfig())
    }

    pub fn get(&self, path: &str) -> anyhow::Result<Response> {
        self.send("GET", path, "")
    }

    pub fn post(&self, path: &str, object: &Value) -> anyhow::Result<Response> {
        self.send("POST", path, &object.to_string())
    }

    fn send(&self, method: &str, path: &str, body: &str) -> anyhow::Result<Response> {
        self.exchange(method, path, body)
            .with_context(|| format!("{method} {}{path}", self.url))
    }

    /// Uses HTTP/1.0, whose response ends with the connection, so that the launcher needs no async runtime.
    fn exchange(&self, method: &str, path: &str, body: &str) -> anyhow::Result<Response> {
        let address = self.url.trim_start_matches("https://");
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(READ_TIMEOUT))?;
        let server_name = ServerName::from(socket.peer_addr()?.ip());
        let session = ClientConnection::new(Arc::new(self.tls_config()?), server_name)?;
        let mut stream = StreamOwned::new(session, socket);

        let authorization = match &self.credentials {
            Credentials::Token(token) => format!("Authorization: Bearer {token}\r\n"),
            Credentials::Certificate(_) => String::new(),
        };
        let request = format!(
            "{method} {path} HTTP/1.0\r\nHost: {address}\r\nUser-Agent: kperf-launcher\r\n{authorization}\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes())?;
        let mut bytes = Vec::new();
        // A server may close the connection without the alert `close_notify`.
        if let Err(error) = stream.read_to_end(&mut bytes)
            && error.kind() != io::ErrorKind::UnexpectedEof
        {
            return Err(error.into());
        }
        parse_response(&String::from_utf8_lossy(&bytes)).context("invalid HTTP response")
    }

    fn tls_config(&self) -> anyhow::Result<ClientConfig> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.ca_pem.as_bytes())?)?;
        #[expect(deprecated, reason = "loopback needs no post-quantum key exchange")]
        let mut provider = rustls::crypto::ring::default_provider();
        // Every readiness probe is a handshake, which would be slow with P-384.
        provider
            .kx_groups
            .retain(|group| group.name() != rustls::NamedGroup::secp384r1);
        let builder = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        Ok(match &self.credentials {
            Credentials::Token(_) => builder.with_no_client_auth(),
            Credentials::Certificate(identity) => builder.with_client_auth_cert(
                vec![CertificateDer::from_pem_slice(
                    identity.certificate_pem.as_bytes(),
                )?],
                PrivateKeyDer::from_pem_slice(identity.key_pem.as_bytes())?,
            )?,
        })
    }
}

fn parse_response(text: &str) -> Option<Response> {
    let (head, body) = text.split_once("\r\n\r\n")?;
    Some(Response {
        status: head.split_whitespace().nth(1)?.parse().ok()?,
        body: body.to_owned(),
    })
}
