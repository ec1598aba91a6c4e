//! Registry of this run's credentials and of the files that contain them.
//!
//! Code that reads a secret registers it here. A third-party plugin never receives a registered secret, whichever of
//! the user's files it reads.

use std::{
    fs::{self, Metadata},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::{Arc, LazyLock},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::HeaderValue;
use kperf_engine::request::redaction;
use kube::config::AuthInfo;
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use rustls_pki_types::{PrivateKeyDer, pem::PemObject as _};
use secrecy::{ExposeSecret as _, SecretString};

use crate::target::tls;

/// Maximum number of secrets stored under one name. A long run gets a new token every few minutes, and the earlier
/// tokens have expired.
const MAX_SECRETS_PER_NAME: usize = 8;
/// Length of the private key prefix that is searched for: the first line of the key's PEM file. Keys of the same type
/// share up to 38 bytes.
const KEY_PREFIX_BYTES: usize = 48;
/// The `auth-provider` settings in a kubeconfig that are secrets.
const AUTH_PROVIDER_SECRET_KEYS: [&str; 4] =
    ["access-token", "id-token", "refresh-token", "client-secret"];

const TOKEN: &str = "the token for the API server";
const CLIENT_KEY: &str = "the client key for the API server";

#[derive(Clone, Debug)]
pub struct Secret {
    pub name: String,
    pub text: SecretString,
}

#[derive(Default)]
struct Registry {
    files: Vec<(&'static str, PathBuf)>,
    secrets: Arc<Vec<Secret>>,
}

/// A static, because any thread may read a secret, and a secret in the memory of this process must not reach a plugin
/// through a handle that never saw it.
static REGISTRY: LazyLock<Mutex<Registry>> = LazyLock::new(Mutex::default);

/// Returns all secrets registered so far. The same `Arc` is returned until another secret is registered.
pub fn registered() -> Arc<Vec<Secret>> {
    Arc::clone(&REGISTRY.lock().secrets)
}

/// Returns the registered name of a file that contains a secret, whichever path or link it was opened through. `None`
/// for other files.
pub fn secret_file_name(file: &Metadata) -> Option<&'static str> {
    let is_same = |path: &Path| {
        let metadata = fs::metadata(path);
        metadata.is_ok_and(|metadata| (metadata.dev(), metadata.ino()) == (file.dev(), file.ino()))
    };
    let files = REGISTRY.lock().files.clone();
    let entry = files.iter().find(|(_, path)| is_same(path));
    entry.map(|(name, _)| *name)
}

pub fn register_file(name: &'static str, path: &Path) {
    let files = &mut REGISTRY.lock().files;
    if !files
        .iter()
        .any(|(_, registered_path)| registered_path == path)
    {
        files.push((name, path.to_owned()));
    }
}

pub fn register(name: &str, secret: &str) {
    let secret = secret.trim();
    redaction::register_secret(secret);
    let secrets = &mut REGISTRY.lock().secrets;
    let is_duplicate = |existing: &Secret| existing.text.expose_secret() == secret;
    if secret.is_empty() || secrets.iter().any(is_duplicate) {
        return;
    }
    let has_name = |existing: &Secret| existing.name == name;
    let mut updated = Vec::clone(secrets);
    if updated.iter().filter(|existing| has_name(existing)).count() >= MAX_SECRETS_PER_NAME
        && let Some(oldest) = updated.iter().position(has_name)
    {
        updated.remove(oldest);
    }
    updated.push(Secret {
        name: name.to_owned(),
        text: secret.into(),
    });
    *secrets = Arc::new(updated);
}

/// Registers the password in `USER:PASSWORD`, and also its percent-decoded form, because it may come from a URL.
pub fn register_userinfo(name: &str, userinfo: &str) {
    let Some((_, password)) = userinfo.trim().split_once(':') else {
        return;
    };
    register(name, password);
    register(name, &percent_decode_str(password).decode_utf8_lossy());
}

/// Registers the bearer token in an `authorization` header.
pub(crate) fn register_header(value: &HeaderValue) {
    let value = value.to_str().unwrap_or_default();
    if let Some(token) = value.strip_prefix("Bearer ") {
        register(TOKEN, token);
    }
}

pub(crate) fn register_user(user: &AuthInfo) {
    const CERTIFICATE: &str = "the client certificate for the API server";
    for (name, file) in [
        (TOKEN, &user.token_file),
        (CLIENT_KEY, &user.client_key),
        (CERTIFICATE, &user.client_certificate),
    ] {
        if let Some(file) = file {
            register_file(name, Path::new(file));
        }
    }
    let token = user.token_file.as_ref();
    register(
        TOKEN,
        &token
            .and_then(|file| fs::read_to_string(file).ok())
            .unwrap_or_default(),
    );
    for (name, secret) in [
        (TOKEN, &user.token),
        ("the password for the API server", &user.password),
    ] {
        register(
            name,
            secret.as_ref().map_or("", |secret| secret.expose_secret()),
        );
    }
    let provider = user
        .auth_provider
        .iter()
        .flat_map(|provider| &provider.config);
    for (_, secret) in provider.filter(|(key, _)| AUTH_PROVIDER_SECRET_KEYS.contains(&key.as_str()))
    {
        // Use a different name from tokens, which are renewed often: only the most recent secrets of each name are
        // stored.
        register("an auth-provider secret for the API server", secret);
    }
    let key = match (&user.client_key_data, &user.client_key) {
        (Some(data), _) => tls::decode_base64(data.expose_secret()),
        (None, Some(file)) => fs::read(file).ok(),
        (None, None) => None,
    };
    if let Some(key) = key.and_then(|pem| PrivateKeyDer::from_pem_slice(&pem).ok()) {
        let key = key.secret_der();
        register(
            CLIENT_KEY,
            &STANDARD.encode(key.get(..KEY_PREFIX_BYTES).unwrap_or(key)),
        );
    }
}
