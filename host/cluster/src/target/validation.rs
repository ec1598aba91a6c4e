//! Validates cluster and user settings, so that errors name the file, context and key.

use http::HeaderValue;
use kube::config::{AuthInfo, Cluster, ExecConfig, ExecInteractiveMode};
use secrecy::ExposeSecret;

use crate::target::{
    error::TargetError,
    tls::{self, PemKind},
};

pub(super) const INVALID_HEADER_VALUE: &str =
    "cannot be sent as a header: it contains a line break or another control character";

/// Validates a cluster, and returns its CA certificates if it specifies any.
pub(crate) fn check_cluster(
    cluster: &mut Cluster,
    origin: &str,
    warnings: &mut Vec<String>,
) -> Result<Option<Vec<Vec<u8>>>, TargetError> {
    for field in [
        &mut cluster.server,
        &mut cluster.certificate_authority,
        &mut cluster.certificate_authority_data,
        &mut cluster.tls_server_name,
        &mut cluster.proxy_url,
    ] {
        unset_if_empty(field);
    }
    // Go's base64 decoder skips line breaks, which many files contain; kube's decoder does not.
    if let Some(data) = &mut cluster.certificate_authority_data {
        data.retain(|c| !c.is_whitespace());
    }
    if cluster.server.is_none() {
        let reason = "is missing; set it to the URL of the API server";
        return Err(TargetError::setting(origin, "server", reason));
    }
    let ca_certificates = tls::load_certificates(
        origin,
        (
            "certificate-authority-data",
            cluster.certificate_authority_data.as_deref(),
        ),
        (
            "certificate-authority",
            cluster.certificate_authority.as_deref(),
        ),
    )?;
    if cluster.insecure_skip_tls_verify == Some(true) && ca_certificates.is_some() {
        warnings.push(format!(
            "{origin}: insecure-skip-tls-verify is set, so the CA certificate is ignored"
        ));
    }
    Ok(ca_certificates)
}

/// Validates the settings that kube would silently ignore, or reject without naming them.
pub(crate) fn check_user(info: &mut AuthInfo, origin: &str) -> Result<(), TargetError> {
    for field in [
        &mut info.client_certificate,
        &mut info.client_certificate_data,
        &mut info.client_key,
        &mut info.token_file,
        &mut info.username,
        &mut info.impersonate,
    ] {
        unset_if_empty(field);
    }
    let certificate = tls::load_pem(
        origin,
        PemKind::Certificates,
        (
            "client-certificate-data",
            info.client_certificate_data.as_deref(),
        ),
        ("client-certificate", info.client_certificate.as_deref()),
    )?;
    if certificate.is_none() {
        // kubectl ignores a key without a certificate.
        (info.client_key, info.client_key_data) = (None, None);
    }
    let key_data = info.client_key_data.take();
    info.client_key_data = key_data.filter(|key| !key.expose_secret().is_empty());
    info.token = match &info.token {
        Some(token) => validate_token(token.expose_secret().trim(), origin)?,
        None => None,
    };
    // client-go sends a user name even without a password.
    if info.username.is_some() && info.token.is_none() && info.token_file.is_none() {
        info.password.get_or_insert_default();
    }
    let key_data = info.client_key_data.as_ref();
    let key = tls::load_pem(
        origin,
        PemKind::PrivateKey,
        ("client-key-data", key_data.map(ExposeSecret::expose_secret)),
        ("client-key", info.client_key.as_deref()),
    )?;
    if certificate.is_some() && key.is_none() {
        let reason = "is missing; a client certificate requires client-key or client-key-data";
        return Err(TargetError::setting(origin, "client-key", reason));
    }
    // client-go runs an exec plugin only for a user without credentials, and an auth provider only for a user without a
    // token.
    let has_token_or_username =
        info.token.is_some() || info.token_file.is_some() || info.username.is_some();
    if has_token_or_username {
        info.auth_provider = None;
    }
    if has_token_or_username || certificate.is_some() {
        info.exec = None;
    }
    Ok(())
}

/// Disables interactive mode if there is no terminal. A plugin may prompt the user unless the mode is `Never`.
pub(crate) fn apply_interactive_mode(exec: &mut ExecConfig, has_terminal: bool) {
    // This also overrides `Always`: most plugins cache the login, and need no input until it expires.
    if !has_terminal {
        exec.interactive_mode = Some(ExecInteractiveMode::Never);
    }
}

/// Validates a token, because kube's auth layer panics on a token that is not a valid header value.
fn validate_token(token: &str, origin: &str) -> Result<Option<secrecy::SecretString>, TargetError> {
    if HeaderValue::from_str(token).is_err() {
        return Err(TargetError::setting(origin, "token", INVALID_HEADER_VALUE));
    }
    Ok(Some(token)
        .filter(|token| !token.is_empty())
        .map(|token| token.to_owned().into()))
}

fn unset_if_empty(field: &mut Option<String>) {
    if field.as_deref().is_some_and(|text| text.trim().is_empty()) {
        *field = None;
    }
}
