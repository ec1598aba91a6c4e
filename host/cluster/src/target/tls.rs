//! TLS configuration for a target. kube builds everything except the client certificate, so that CA rotation works in a
//! pod. The inputs are validated here first, so that errors name the setting.

mod self_signed;

use std::{path::PathBuf, sync::Arc};

use self::self_signed::SelfSignedVerifier;
use base64::Engine;
use kperf_engine::config::TlsConfig;
use kube::{client::ConfigExt, config::AuthInfo};
use rustls::sign::SingleCertAndKey;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject};

use crate::target::{client_certificate, credentials::RenewedCertificate, error::TargetError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PemKind {
    /// One or more certificates.
    Certificates,
    PrivateKey,
}

/// Decodes base64, skipping line breaks as Go does.
pub(crate) fn decode_base64(data: &str) -> Option<Vec<u8>> {
    let stripped: String = data.split_whitespace().collect();
    base64::engine::general_purpose::STANDARD
        .decode(stripped)
        .ok()
}

/// Reads and validates PEM data from a base64 string or a file. As in kubectl, inline data takes precedence.
/// Each pair is the name of a setting, for error messages, and its value.
pub(crate) fn load_pem(
    origin: &str,
    kind: PemKind,
    (data_key, data): (&str, Option<&str>),
    (file_key, file): (&str, Option<&str>),
) -> Result<Option<Vec<u8>>, TargetError> {
    let invalid_setting = |key: &str, reason: String| TargetError::setting(origin, key, reason);
    let (key, pem) = match (data, file) {
        (Some(data), _) => {
            // The decoder's own message would reveal a byte of the key and its offset.
            let pem = decode_base64(data).ok_or_else(|| {
                invalid_setting(
                    data_key,
                    "is not base64; expected base64-encoded PEM data".into(),
                )
            })?;
            (data_key, pem)
        }
        (None, Some(file)) => {
            let pem = std::fs::read(file).map_err(|source| TargetError::Read {
                origin: format!("{origin}: {file_key}"),
                path: PathBuf::from(file),
                source,
            })?;
            (file_key, pem)
        }
        (None, None) => return Ok(None),
    };
    let file_prefix = file
        .filter(|_| data.is_none())
        .map(|file| format!("{file} "))
        .unwrap_or_default();
    let (expected, is_valid) = match kind {
        PemKind::Certificates => (
            "certificate",
            matches!(CertificateDer::pem_slice_iter(&pem).next(), Some(Ok(_)))
                && CertificateDer::pem_slice_iter(&pem).all(|certificate| certificate.is_ok()),
        ),
        PemKind::PrivateKey => ("private key", PrivateKeyDer::from_pem_slice(&pem).is_ok()),
    };
    if !is_valid {
        return Err(invalid_setting(
            key,
            format!("{file_prefix}contains no PEM-encoded {expected}"),
        ));
    }
    Ok(Some(pem))
}

/// Loads PEM certificates from a base64 string or a file, and returns them as DER.
pub(crate) fn load_certificates(
    origin: &str,
    data: (&str, Option<&str>),
    file: (&str, Option<&str>),
) -> Result<Option<Vec<Vec<u8>>>, TargetError> {
    let pem = load_pem(origin, PemKind::Certificates, data, file)?;
    Ok(pem.map(|pem| {
        let certificates = CertificateDer::pem_slice_iter(&pem).flatten();
        certificates.map(|der| der.as_ref().to_vec()).collect()
    }))
}

/// Builds the TLS configuration. The system's root certificates are not loaded if a CA is configured or verification is
/// disabled: loading them takes longer than the rest of startup.
pub(crate) fn build(
    config: &kube::Config,
    host: &str,
    certificate: RenewedCertificate,
    (cluster_origin, user_origin): (&str, &str),
) -> Result<TlsConfig, TargetError> {
    install_ring_provider();
    let mut config = config.clone();
    if config.accept_invalid_certs && config.root_cert.is_none() {
        config.root_cert = Some(Vec::new());
    }
    let name = config.tls_server_name.as_deref().unwrap_or(host);
    let server_name = ServerName::try_from(name.to_owned()).map_err(|_| TargetError::Setting {
        origin: cluster_origin.into(),
        key: if config.tls_server_name.is_some() {
            "tls-server-name".into()
        } else {
            "server".into()
        },
        reason: format!("{name:?} is neither a host name nor an IP address"),
    })?;
    let mut tls_config = client_config(&config).map_err(|error| TargetError::Tls {
        // After validation, only these errors remain: a key that does not match its certificate, a certificate that is
        // not X.509, or no usable root certificates on this machine.
        origin: if config.root_cert.is_none() {
            cluster_origin.into()
        } else {
            user_origin.into()
        },
        reason: format!("{error}; check the client certificate, its key and the CA certificate"),
    })?;
    if let Some(certificate) = certificate {
        tls_config.client_auth_cert_resolver = certificate;
        // A resumed session would still be authenticated with the certificate that established it.
        tls_config.resumption = rustls::client::Resumption::disabled();
    }
    Ok(TlsConfig {
        config: Arc::new(tls_config),
        server_name,
        is_verified: !config.accept_invalid_certs,
    })
}

/// Configures the root certificates, the verifier and the kubeconfig's client certificate.
pub(crate) fn client_config(config: &kube::Config) -> Result<rustls::ClientConfig, String> {
    install_ring_provider();
    let mut anonymous = config.clone();
    anonymous.auth_info = AuthInfo::default();
    let to_message = |error: kube::Error| error.to_string();
    let mut tls_config = anonymous.rustls_client_config().map_err(to_message)?;
    // With a CA file, as in a pod, kube's own verifier reloads the CA when it changes.
    if let Some(ca_certificates) = &config.root_cert
        && config.root_cert_file.is_none()
        && !config.accept_invalid_certs
    {
        let verifier = SelfSignedVerifier::new(ca_certificates)?;
        let mut tls_config = tls_config.dangerous();
        tls_config.set_certificate_verifier(Arc::new(verifier));
    }
    if let Some(certificate) = client_certificate::from_kubeconfig(&config.auth_info)? {
        tls_config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(certificate));
    }
    Ok(tls_config)
}

/// Installs ring as the default rustls crypto provider, which kube's client uses too. Otherwise a second provider
/// anywhere in the build would make the first connection panic.
pub(crate) fn install_ring_provider() {
    // This fails if a provider is already installed, which is fine.
    let _ = kperf_engine::config::crypto_provider().install_default();
}
