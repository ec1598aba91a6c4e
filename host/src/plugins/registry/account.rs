//! Reads the user's registry credentials from the files of `docker login` and `podman login`.

use std::{env, fs, iter, path::PathBuf};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use docker_credential::{CredentialRetrievalError as Error, DockerCredential};
use kperf_cluster::target::secrets;
use nix::unistd::getuid;
use serde_json::Value;

/// How messages refer to registry credentials and their files.
const SECRET: &str = "the registry credentials";

/// Credentials for a registry.
pub(super) enum Account {
    /// User name and password.
    Password(String, String),
    /// A refresh token.
    Token(String),
}

impl Account {
    /// The value of the `Authorization` header. A refresh token has none, because it must be exchanged for an access
    /// token.
    pub(super) fn basic(&self) -> Option<String> {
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
pub(super) struct Known {
    /// Public plugins need no credentials.
    pub(super) account: Option<Account>,
    /// The reason why stored credentials cannot be read. Omits the output of credential helpers, which may contain
    /// secrets.
    pub(super) problem: Option<String>,
}

/// Finds the credentials with the most specific key: `quay.io/org/image`, then `quay.io/org`, then `quay.io`. For equal
/// keys, the first of the [`auth_files`] wins. `REGISTRY_AUTH_FILE` takes precedence over all other files.
/// <https://github.com/containers/image/blob/main/docs/containers-auth.json.5.md>
pub(super) fn of(host: &str, repository: &str) -> Known {
    let read = |file: PathBuf| {
        secrets::note_file(SECRET, &file);
        // An unreadable file is treated as empty.
        fs::read(file).unwrap_or_default()
    };
    let files: Vec<Vec<u8>> = files().map(read).collect();
    // podman reads only REGISTRY_AUTH_FILE if it is set, so more specific keys in other files must not override it.
    let named = usize::from(env::var_os("REGISTRY_AUTH_FILE").is_some());
    let (named, others) = files.split_at(named);
    let whole = format!("{host}/{repository}");
    let ends = whole.match_indices('/').map(|(end, _)| end);
    let parts = ends.rev().filter_map(|end| whole.get(..end));
    let mut keys: Vec<&str> = iter::once(&*whole).chain(parts).collect();
    if ["docker.io", "index.docker.io"].contains(&host) {
        // Docker stores Docker Hub credentials under this key.
        keys.insert(keys.len() - 1, "https://index.docker.io/v1/");
    }
    let mut problem = None;
    let places = [named, others].into_iter();
    for (files, key) in places.flat_map(|files| keys.iter().map(move |key| (files, *key))) {
        let is_registry = key == host || key.starts_with("https://");
        for text in files {
            // Credential helpers only know whole registries, so do not query them for a repository.
            if !is_registry && !has(text, key) {
                continue;
            }
            match in_file(text, key) {
                Ok(Some(account)) => {
                    return Known {
                        account: Some(account),
                        problem: None,
                    };
                }
                Ok(None) => {}
                Err(why) => problem = Some(why),
            }
        }
    }
    Known {
        account: None,
        problem,
    }
}

/// Reads the credentials for `key` from one auth file.
fn in_file(text: &[u8], key: &str) -> Result<Option<Account>, String> {
    match docker_credential::get_credential_from_reader(text, key) {
        Ok(DockerCredential::UsernamePassword(name, password)) => {
            secrets::note(SECRET, &password);
            Ok(Some(Account::Password(name, password)))
        }
        Ok(DockerCredential::IdentityToken(token)) => {
            secrets::note(SECRET, &token);
            Ok(Some(Account::Token(token)))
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

/// Returns whether the file has credentials with exactly this key.
fn has(text: &[u8], key: &str) -> bool {
    let accounts: Value = serde_json::from_slice(text).unwrap_or_default();
    let account = accounts["auths"][key]["auth"].as_str();
    account.is_some_and(|account| !account.is_empty())
}

/// The files in which docker and podman may store credentials.
fn files() -> impl Iterator<Item = PathBuf> {
    let folder = |variable, below: &str| Some(PathBuf::from(env::var_os(variable)?).join(below));
    let docker = folder("DOCKER_CONFIG", "").or_else(|| folder("HOME", ".docker"));
    let of_docker = |file| Some(docker.as_ref()?.join(file));
    let files = [
        env::var_os("REGISTRY_AUTH_FILE").map(PathBuf::from),
        of_docker("config.json"),
        folder("XDG_RUNTIME_DIR", "containers/auth.json"),
        // podman's location if that variable is unset, as it is for root.
        Some(format!("/run/containers/{}/auth.json", getuid()).into()),
        folder("XDG_CONFIG_HOME", "containers/auth.json"),
        folder("HOME", ".config/containers/auth.json"),
        of_docker("containers/auth.json"),
    ];
    files.into_iter().flatten()
}
