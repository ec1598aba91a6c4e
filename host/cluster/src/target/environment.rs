//! What decides about targets in the surroundings of this process.

use std::{
    env,
    ffi::OsString,
    io::{IsTerminal as _, stderr, stdin},
    path::PathBuf,
};

/// Folder of a pod's mounted credentials.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// No `Debug`: a proxy's URL may hold a password.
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
    /// For servers other than those of clusters; kubectl does not read it.
    pub all_proxy: Option<String>,
    pub no_proxy: Option<String>,
    /// True if a credential plugin can reach the user.
    pub has_terminal: bool,
}

impl Environment {
    pub fn of_process() -> Self {
        Self {
            kubeconfig: env::var_os("KUBECONFIG").filter(|value| !value.is_empty()),
            home: env::home_dir(),
            service_host: text("KUBERNETES_SERVICE_HOST"),
            service_port: text("KUBERNETES_SERVICE_PORT"),
            service_account: PathBuf::from(SERVICE_ACCOUNT),
            https_proxy: text("HTTPS_PROXY").or_else(|| text("https_proxy")),
            http_proxy: text("HTTP_PROXY").or_else(|| text("http_proxy")),
            all_proxy: None,
            no_proxy: text("NO_PROXY").or_else(|| text("no_proxy")),
            // kube hides what a plugin writes to standard error, such as the code for a login, unless the plugin may ask
            // the user.
            has_terminal: stdin().is_terminal() || stderr().is_terminal(),
        }
    }

    /// The environment for registries, Prometheus and exporters.
    pub(super) fn beside_clusters() -> Self {
        // Many write https:// before the address of a proxy that speaks plain HTTP. With a password the URL stays as it
        // is, and is refused: the password was meant to be encrypted.
        let plain = |url: String| match url.strip_prefix("https://") {
            Some(address) if !address.contains('@') => format!("http://{address}"),
            _ => url,
        };
        let process = Self::of_process();
        let all_proxy = text("ALL_PROXY").or_else(|| text("all_proxy"));
        Self {
            https_proxy: process.https_proxy.map(plain),
            all_proxy: all_proxy.map(plain),
            ..process
        }
    }

    /// Without empty names.
    pub(crate) fn kubeconfig_files(&self) -> Vec<PathBuf> {
        self.kubeconfig
            .iter()
            .flat_map(|list| env::split_paths(list).collect::<Vec<_>>())
            .filter(|path| !path.as_os_str().is_empty())
            .collect()
    }

    /// `~/.kube/config`.
    pub(crate) fn home_kubeconfig(&self) -> Option<PathBuf> {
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

fn text(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}
