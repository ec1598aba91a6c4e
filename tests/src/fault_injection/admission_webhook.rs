//! An admission webhook that allows every request, optionally after a delay.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::TcpStream,
    sync::Arc,
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_control_plane::Client;
use rustls::{ServerConfig, ServerConnection, StreamOwned, pki_types::PrivatePkcs8KeyDer};
use serde_json::{Value, json};

use super::{Delay, Slowdown, created_object::CreatedObject, tcp_server::TcpServer};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WebhookKind {
    Mutating,
    Validating,
    /// A validating webhook that the server skips after one second.
    FailOpen,
}

/// A registered webhook named `mutating.example.com` or `validating.example.com`.
pub struct AdmissionWebhook<'a> {
    // The configuration is deleted before the server stops.
    _configuration: CreatedObject<'a>,
    _server: TcpServer,
    slowdown: Slowdown,
}

impl<'a> AdmissionWebhook<'a> {
    /// Registers a webhook for the ConfigMaps in `namespace`, and waits until the API server calls it.
    pub fn install(client: &'a Client, kind: WebhookKind, namespace: &str) -> anyhow::Result<Self> {
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
        let provider = Arc::new(kperf_engine::config::crypto_provider());
        let tls = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![identity.cert.der().clone()], key.into())?;
        let slowdown = Slowdown::default();
        let server = TcpServer::start({
            let (tls, slowdown) = (Arc::new(tls), slowdown.clone());
            move |stream, _| serve(stream, Arc::clone(&tls), &slowdown)
        })?;

        let prefix = match kind {
            WebhookKind::Mutating => "mutating",
            WebhookKind::Validating | WebhookKind::FailOpen => "validating",
        };
        let name = format!("{prefix}.example.com");
        let (timeout, policy) = match kind {
            WebhookKind::FailOpen => (1, "Ignore"),
            _ => (30, "Fail"),
        };
        let manifest = json!({
            "metadata": {"name": name},
            "webhooks": [{
                "name": name,
                "admissionReviewVersions": ["v1"],
                "sideEffects": "None",
                "timeoutSeconds": timeout,
                "failurePolicy": policy,
                "clientConfig": {
                    "url": format!("https://127.0.0.1:{}/", server.port()),
                    "caBundle": STANDARD.encode(identity.cert.pem()),
                },
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
                "rules": [{
                    "operations": ["CREATE", "UPDATE"],
                    "apiGroups": [""],
                    "apiVersions": ["v1"],
                    "resources": ["configmaps"],
                }],
            }],
        });
        let collection =
            format!("/apis/admissionregistration.k8s.io/v1/{prefix}webhookconfigurations");
        let configuration = CreatedObject::create(client, &collection, &manifest)?;

        // Only delayed calls are counted.
        slowdown.set(Some(Delay::Constant(Duration::ZERO)));
        let probe = format!("/api/v1/namespaces/{namespace}/configmaps?dryRun=All");
        configuration.wait_until_effective(|| {
            client.post(&probe, &json!({"metadata": {"name": "webhook-probe"}}))?;
            Ok(slowdown.take_totals().items > 0)
        })?;
        slowdown.set(None);
        Ok(Self {
            _configuration: configuration,
            _server: server,
            slowdown,
        })
    }

    /// The delay of calls. A throughput is in calls per second.
    #[must_use]
    pub fn slowdown(&self) -> &Slowdown {
        &self.slowdown
    }
}

/// Serves the admission reviews of one HTTP/1.1 connection.
fn serve(stream: TcpStream, tls: Arc<ServerConfig>, slowdown: &Slowdown) -> io::Result<()> {
    let connection = ServerConnection::new(tls).map_err(io::Error::other)?;
    serve_reviews(StreamOwned::new(connection, stream), slowdown, |review| {
        json!({
            "apiVersion": "admission.k8s.io/v1",
            "kind": "AdmissionReview",
            "response": {"uid": review["request"]["uid"], "allowed": true},
        })
    })
}

/// Responds to each JSON request of a connection after the delay.
pub(super) fn serve_reviews(
    stream: impl Read + Write,
    slowdown: &Slowdown,
    respond: impl Fn(Value) -> Value,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let review: Value = serde_json::from_slice(&read_request_body(&mut stream)?)?;
        if let Some(hold) = slowdown.schedule(1) {
            slowdown.wait(hold);
        }
        let body = respond(review).to_string();
        let response = format!(
            "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.get_mut().write_all(response.as_bytes())?;
        stream.get_mut().flush()?;
    }
}

fn read_request_body(stream: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut length = 0;
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if line.trim().is_empty() {
            break;
        }
        if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().map_err(io::Error::other)?;
        }
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body)?;
    Ok(body)
}
