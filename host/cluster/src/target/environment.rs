//! The parts of the process environment that affect target resolution.

use std::{
    env,
    ffi::OsString,
    io::{IsTerminal as _, stdin},
    path::PathBuf,
};

/// The directory in which a pod's service account credentials are mounted.
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Does not implement `Debug`, because a proxy URL may contain a password.
#[derive(Clone, Default)]
pub struct Environment {
    /// `KUBECONFIG`: a list of files.
    pub kubeconfig: Option<OsString>,
    pub home: Option<PathBuf>,
    pub service_host: Option<String>,
    pub service_port: Option<String>,
    pub service_account: PathBuf,
    pub https_proxy: Option<String>,
    pub http_proxy: Option<String>,
    /// Used only for servers other than API servers, because kubectl ignores it.
    pub all_proxy: Option<String>,
    pub no_proxy: Option<String>,
    /// Whether a credential plugin can interact with the user.
    pub has_terminal: bool,
}

impl Environment {
    pub fn from_process() -> Self {
        Self {
            kubeconfig: env::var_os("KUBECONFIG").filter(|value| !value.is_empty()),
            home: env::home_dir(),
            service_host: non_empty_var("KUBERNETES_SERVICE_HOST"),
            service_port: non_empty_var("KUBERNETES_SERVICE_PORT"),
            service_account: PathBuf::from(SERVICE_ACCOUNT_DIR),
            https_proxy: non_empty_var("HTTPS_PROXY").or_else(|| non_empty_var("https_proxy")),
            http_proxy: non_empty_var("HTTP_PROXY").or_else(|| non_empty_var("http_proxy")),
            all_proxy: None,
            no_proxy: non_empty_var("NO_PROXY").or_else(|| non_empty_var("no_proxy")),
            has_terminal: stdin().is_terminal(),
        }
    }

    /// Returns the environment for registries, Prometheus and exporters.
    pub(super) fn for_external_services() -> Self {
        // Users often write https:// for a proxy that speaks plain HTTP. A URL with a password is left unchanged and is
        // rejected later, because the password was meant to be encrypted.
        let to_plain_http = |url: String| match url.strip_prefix("https://") {
            Some(address) if !address.contains('@') => format!("http://{address}"),
            _ => url,
        };
        let process = Self::from_process();
        let all_proxy = non_empty_var("ALL_PROXY").or_else(|| non_empty_var("all_proxy"));
        Self {
            https_proxy: process.https_proxy.map(to_plain_http),
            all_proxy: all_proxy.map(to_plain_http),
            ..process
        }
    }

    /// Returns the paths in `KUBECONFIG`, skipping empty entries.
    pub fn kubeconfig_files(&self) -> Vec<PathBuf> {
        self.kubeconfig
            .iter()
            .flat_map(|list| env::split_paths(list).collect::<Vec<_>>())
            .filter(|path| !path.as_os_str().is_empty())
            .collect()
    }

    /// `~/.kube/config`.
    pub fn home_kubeconfig(&self) -> Option<PathBuf> {
        self.home
            .as_deref()
            .map(|home| home.join(".kube").join("config"))
    }

    pub(super) fn in_pod(&self) -> bool {
        self.service_host.is_some()
            && self.service_port.is_some()
            && self.service_account.join("token").is_file()
    }
}

fn non_empty_var(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}
