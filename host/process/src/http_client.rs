//! HTTP client for traffic that is not measured: exporters, Prometheus and registries.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::Uri;
use http_body_util::Full;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use kperf_cluster::target::tcp_connector::Dialer;
use kperf_text::with_causes;
use rustls::{
    ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature},
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tower::ServiceExt as _;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

pub type HttpsClient = Client<HttpsConnector<Dialer>, Full<Bytes>>;

/// The CAs that a client trusts.
pub enum Trust {
    /// The system's CAs, plus the given certificates. Respects `SSL_CERT_FILE`. Loading the system's CAs is slow.
    System(Vec<CertificateDer<'static>>),
    Custom(RootCertStore),
    /// Accepts any certificate.
    Unverified,
    /// Accepts no certificate, so the system's CAs are not loaded.
    PlainHttp,
}

/// Creates a client with a connection pool. No connection is opened before the first request.
pub fn build_client(trust: Trust) -> Result<HttpsClient, String> {
    Ok(Client::builder(TokioExecutor::new()).build(connector(trust)?))
}

/// Checks that a server can be reached, with TLS if the URL is https.
pub async fn connect(uri: Uri, trust: Trust) -> Result<(), String> {
    let connected = connector(trust)?.oneshot(uri).await;
    connected.map(drop).map_err(|error| with_causes(&*error))
}

fn connector(trust: Trust) -> Result<HttpsConnector<Dialer>, String> {
    let provider = Arc::new(kperf_engine::config::crypto_provider());
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(|error| format!("cannot set up TLS: {error}"))?;
    let config = match trust {
        Trust::System(extra) => builder.with_root_certificates(system_roots(extra)?),
        Trust::Custom(roots) => builder.with_root_certificates(roots),
        Trust::Unverified => builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(InsecureVerifier(provider))),
        Trust::PlainHttp => builder.with_root_certificates(RootCertStore::empty()),
    };
    Ok(HttpsConnectorBuilder::new()
        .with_tls_config(config.with_no_client_auth())
        .https_or_http()
        .enable_http1()
        .wrap_connector(Dialer::from_env(CONNECT_TIMEOUT)))
}

fn system_roots(extra: Vec<CertificateDer<'static>>) -> Result<RootCertStore, String> {
    let native = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    // Some systems have certificates that cannot be parsed; ignore them.
    roots.add_parsable_certificates(native.certs.into_iter().chain(extra));
    if roots.is_empty() {
        let reason = native
            .errors
            .first()
            .map(ToString::to_string)
            .unwrap_or_else(|| "no certificates found".to_owned());
        return Err(format!(
            "cannot load the system's CA certificates: {reason}"
        ));
    }
    Ok(roots)
}

/// Encodes pairs for an `application/x-www-form-urlencoded` body or a URL query.
pub fn form_encode(form: &[(&str, String)]) -> String {
    form_urlencoded::Serializer::new(String::new())
        .extend_pairs(form)
        .finish()
}

/// Accepts any certificate, for flags such as `--prometheus-insecure-skip-tls-verify`.
#[derive(Debug)]
struct InsecureVerifier(Arc<CryptoProvider>);

impl ServerCertVerifier for InsecureVerifier {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
