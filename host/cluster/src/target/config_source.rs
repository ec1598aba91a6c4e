//! The source of a target, and kperf's rule for detecting it if the user specifies none.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use crate::target::{
    environment::Environment,
    error::TargetError,
    kubeconfig::{self, Kubeconfig},
    server_flags::{self, ServerFlags},
};

#[derive(Clone)]
pub enum TargetSource {
    Kubeconfig {
        /// `None` uses the files in `KUBECONFIG`, merged as in kubectl, or `~/.kube/config`.
        path: Option<PathBuf>,
        /// `None` uses `current-context`.
        context: Option<String>,
    },
    /// An in-memory kubeconfig. Its current context is used.
    Text(Box<Kubeconfig>),
    /// The service account of the pod that this process runs in.
    InCluster,
    Server(ServerFlags),
}

impl TargetSource {
    /// Parses an in-memory kubeconfig, for example a simulator's. Relative paths are resolved against the working
    /// directory.
    pub fn from_kubeconfig_text(text: &str) -> Result<Self, TargetError> {
        kubeconfig::parse(text).map(|config| Self::Text(Box::new(config)))
    }
}

// Prints names only, never tokens, keys or passwords.
impl fmt::Debug for TargetSource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kubeconfig { path, context } => formatter
                .debug_struct("Kubeconfig")
                .field("path", path)
                .field("context", context)
                .finish(),
            Self::Text(config) => formatter
                .debug_tuple("Text")
                .field(&config.current_context)
                .finish(),
            Self::InCluster => formatter.write_str("InCluster"),
            Self::Server(ServerFlags { url, .. }) => formatter
                .debug_struct("Server")
                .field("url", &server_flags::without_userinfo(url))
                .finish_non_exhaustive(),
        }
    }
}

/// Detects the target if no server was specified. In order of precedence: `--kubeconfig`, the files in `KUBECONFIG`,
/// `~/.kube/config` if it exists, and the pod's service account.
pub fn detect(
    kubeconfig: Option<PathBuf>,
    context: Option<String>,
) -> Result<TargetSource, TargetError> {
    detect_in(&Environment::from_process(), kubeconfig, context)
}

pub fn detect_in(
    environment: &Environment,
    kubeconfig: Option<PathBuf>,
    context: Option<String>,
) -> Result<TargetSource, TargetError> {
    if kubeconfig.is_some() {
        return Ok(TargetSource::Kubeconfig {
            path: kubeconfig,
            context,
        });
    }
    let home = environment.home_kubeconfig();
    let has_kubeconfig =
        !environment.kubeconfig_files().is_empty() || home.as_deref().is_some_and(Path::exists);
    // A context requires a kubeconfig, and trying to read it produces an error that names the missing file.
    if has_kubeconfig || (context.is_some() && home.is_some()) {
        return Ok(TargetSource::Kubeconfig {
            path: None,
            context,
        });
    }
    if environment.in_pod() {
        return Ok(TargetSource::InCluster);
    }
    let home = home.map_or_else(
        || "there is no home directory".to_owned(),
        |path| format!("{} does not exist", path.display()),
    );
    Err(TargetError::NoTarget {
        searched: format!(
            "KUBECONFIG is not set, {home}, and this process is not running in a pod"
        ),
    })
}

#[cfg(test)]
mod tests;
