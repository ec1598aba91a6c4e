//! Reads the user's registry credentials from the files of `docker login` and `podman login`.

use std::{env, fs, iter, path::PathBuf};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use docker_credential::{CredentialRetrievalError as Error, DockerCredential};
use kperf_cluster::target::known_credentials;
use nix::unistd::getuid;
use serde_json::Value;

/// How messages refer to registry credentials and their files.
const SECRET_NAME: &str = "the registry credentials";

/// Credentials for a registry.
pub(super) enum Credentials {
    /// User name and password.
    Password(String, String),
    /// A refresh token.
    Token(String),
}

impl Credentials {
    /// The value of the `Authorization` header. A refresh token has none, because it must be exchanged for an access
    /// token.
    pub(super) fn basic_auth(&self) -> Option<String> {
        match self {
            Self::Password(name, password) => Some(format!(
                "Basic {}",
                STANDARD.encode(format!("{name}:{password}"))
            )),
            Self::Token(_) => None,
        }
    }
}

/// The result of a credentials lookup.
#[derive(Default)]
pub(super) struct Lookup {
    /// Public plugins need no credentials.
    pub(super) credentials: Option<Credentials>,
    /// The reason why stored credentials cannot be read. Omits the output of credential helpers, which may contain
    /// secrets.
    pub(super) error: Option<String>,
}

/// Finds the credentials with the most specific key: `quay.io/org/image`, then `quay.io/org`, then `quay.io`. For equal
/// keys, the first of the [`auth_files`] wins. `REGISTRY_AUTH_FILE` takes precedence over all other files.
/// <https://github.com/containers/image/blob/main/docs/containers-auth.json.5.md>
pub(super) fn lookup(host: &str, repository: &str) -> Lookup {
    let read = |file: PathBuf| {
        known_credentials::register_file(SECRET_NAME, &file);
        // An unreadable file is treated as empty.
        fs::read(file).unwrap_or_default()
    };
    let files: Vec<Vec<u8>> = auth_files().map(read).collect();
    // podman reads only REGISTRY_AUTH_FILE if it is set, so more specific keys in other files must not override it.
    let explicit_count = usize::from(env::var_os("REGISTRY_AUTH_FILE").is_some());
    let (explicit, others) = files.split_at(explicit_count);
    let full_name = format!("{host}/{repository}");
    let ends = full_name.match_indices('/').map(|(end, _)| end);
    let prefixes = ends.rev().filter_map(|end| full_name.get(..end));
    let mut keys: Vec<&str> = iter::once(&*full_name).chain(prefixes).collect();
    if ["docker.io", "index.docker.io"].contains(&host) {
        // Docker stores Docker Hub credentials under this key. It goes just before the last key, which is the host.
        keys.insert(keys.len() - 1, "https://index.docker.io/v1/");
    }
    let mut last_error = None;
    let file_groups = [explicit, others].into_iter();
    for (files, key) in file_groups.flat_map(|files| keys.iter().map(move |key| (files, *key))) {
        let is_registry = key == host || key.starts_with("https://");
        for text in files {
            // Credential helpers only know whole registries, so do not query them for a repository.
            if !is_registry && !has_key(text, key) {
                continue;
            }
            let stored = is_registry.then(|| read_from_store(text, key)).flatten();
            match stored.map_or_else(|| read_credentials(text, key), |stored| Ok(Some(stored))) {
                Ok(Some(credentials)) => {
                    return Lookup {
                        credentials: Some(credentials),
                        error: None,
                    };
                }
                Ok(None) => {}
                Err(reason) => last_error = Some(reason),
            }
        }
    }
    Lookup {
        credentials: None,
        error: last_error,
    }
}

/// Reads the credentials for `key` from one auth file.
fn read_credentials(text: &[u8], key: &str) -> Result<Option<Credentials>, String> {
    match docker_credential::get_credential_from_reader(text, key) {
        Ok(DockerCredential::UsernamePassword(name, password)) => {
            known_credentials::register(SECRET_NAME, &password);
            Ok(Some(Credentials::Password(name, password)))
        }
        Ok(DockerCredential::IdentityToken(token)) => {
            known_credentials::register(SECRET_NAME, &token);
            Ok(Some(Credentials::Token(token)))
        }
        Err(Error::NoCredentialConfigured | Error::ConfigNotFound | Error::ConfigReadError) => {
            Ok(None)
        }
        // Credential helpers have no other way to report missing credentials.
        Err(Error::HelperFailure { stdout, .. }) if stdout.contains("not found") => Ok(None),
        Err(Error::HelperFailure { helper, .. }) => {
            Err(format!("credential helper `{helper}` failed"))
        }
        Err(error) => Err(error.to_string()),
    }
}

/// Docker prefers its `credsStore` to an entry of `auths`, which may be stale. The library has the opposite order.
fn read_from_store(text: &[u8], key: &str) -> Option<Credentials> {
    let mut config: Value = serde_json::from_slice(text).ok()?;
    config.get("credsStore")?;
    config.as_object_mut()?.remove("auths")?;
    read_credentials(config.to_string().as_bytes(), key).ok()?
}

/// Returns whether the file has credentials with exactly this key.
fn has_key(text: &[u8], key: &str) -> bool {
    let config: Value = serde_json::from_slice(text).unwrap_or_default();
    let auth = config["auths"][key]["auth"].as_str();
    auth.is_some_and(|auth| !auth.is_empty())
}

/// The files in which docker and podman may store credentials.
fn auth_files() -> impl Iterator<Item = PathBuf> {
    let env_path =
        |variable, relative: &str| Some(PathBuf::from(env::var_os(variable)?).join(relative));
    let docker = env_path("DOCKER_CONFIG", "").or_else(|| env_path("HOME", ".docker"));
    let docker_file = |file| Some(docker.as_ref()?.join(file));
    let files = [
        env::var_os("REGISTRY_AUTH_FILE").map(PathBuf::from),
        docker_file("config.json"),
        env_path("XDG_RUNTIME_DIR", "containers/auth.json"),
        // podman's location if that variable is unset, as it is for root.
        Some(format!("/run/containers/{}/auth.json", getuid()).into()),
        env_path("XDG_CONFIG_HOME", "containers/auth.json"),
        env_path("HOME", ".config/containers/auth.json"),
        docker_file("containers/auth.json"),
    ];
    files.into_iter().flatten()
}
