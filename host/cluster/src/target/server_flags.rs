//! A server specified by flags: `--server URL` with a token, CA and client certificate.

use std::path::PathBuf;

use http::Uri;

use crate::target::{error::TargetError, loaded_config::LoadedConfig, tls, validation::check_user};

/// Does not implement `Debug`: the token is a secret, and the URL may contain a password.
#[derive(Clone, Default)]
pub struct ServerFlags {
    /// The scheme defaults to `https`.
    pub url: String,
    pub token: Option<String>,
    /// A file that contains a bearer token. It is re-read during the run.
    pub token_file: Option<PathBuf>,
    /// A PEM file with the CA certificates to trust. `None` uses the system's root certificates.
    pub ca_file: Option<PathBuf>,
    /// A PEM file, like the key.
    pub client_certificate: Option<PathBuf>,
    pub client_key: Option<PathBuf>,
    pub insecure_skip_tls_verify: bool,
}

pub(crate) fn load(source: &ServerFlags) -> Result<LoadedConfig, TargetError> {
    let origin = "command line";
    let invalid_setting = |key: &str, reason: &str| TargetError::setting(origin, key, reason);
    if source.token.is_some() && source.token_file.is_some() {
        return Err(invalid_setting(
            "--token",
            "cannot be used together with --token-file",
        ));
    }
    if source.insecure_skip_tls_verify && source.ca_file.is_some() {
        return Err(invalid_setting(
            "--insecure-skip-tls-verify",
            "cannot be used together with --ca-file",
        ));
    }
    let url: Uri = with_default_scheme(&source.url, "https")
        .parse()
        .map_err(|error| invalid_setting("--server", &format!("is not a URL ({error})")))?;
    let mut config = kube::Config::new(url);
    config.accept_invalid_certs = source.insecure_skip_tls_verify;
    let path_string = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
    let ca_file = path_string(&source.ca_file);
    // No flag takes the certificates as inline data.
    let no_inline_data = ("", None);
    config.root_cert =
        tls::load_certificates(origin, no_inline_data, ("--ca-file", ca_file.as_deref()))?;
    let user = &mut config.auth_info;
    user.client_certificate = path_string(&source.client_certificate);
    user.client_key = path_string(&source.client_key);
    user.token_file = path_string(&source.token_file);
    user.token = source.token.as_deref().map(Into::into);
    check_user(user, origin)?;
    // `check_user` removes an empty token.
    if source.token.is_some() && user.token.is_none() {
        return Err(invalid_setting("--token", "is empty"));
    }
    let description = kperf_text::flag("--server", without_userinfo(&source.url));
    let user = if source.client_certificate.is_some() {
        "from the client certificate"
    } else if source.token.is_some() || source.token_file.is_some() {
        "from the bearer token"
    } else {
        "anonymous"
    };
    Ok(LoadedConfig::without_kubeconfig(
        config,
        origin,
        description,
        user,
    ))
}

pub(crate) fn with_default_scheme(url: &str, scheme: &str) -> String {
    let url = url.trim();
    if url.contains("://") {
        url.to_owned()
    } else {
        format!("{scheme}://{url}")
    }
}

/// Removes the userinfo, which may contain a password, so that the URL can be printed.
pub(crate) fn without_userinfo(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    let end = rest.find('/').unwrap_or(rest.len());
    let (authority, path) = rest.split_at(end);
    let host = authority.rsplit('@').next().unwrap_or(authority);
    if scheme.is_empty() {
        format!("{host}{path}")
    } else {
        format!("{scheme}://{host}{path}")
    }
}
