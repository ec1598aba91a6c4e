//! Where a target comes from, and kperf's rule for choosing if the user does not say.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use crate::target::{
    environment::Environment,
    error::TargetError,
    kubeconfig::{self, Kubeconfig},
    server::{self, ServerFlags},
};

#[derive(Clone)]
pub enum TargetSource {
    Kubeconfig {
        /// `None` = the files of `KUBECONFIG`, merged as kubectl does, or `~/.kube/config`.
        path: Option<PathBuf>,
        /// `None` = `current-context`.
        context: Option<String>,
    },
    /// A kubeconfig that is not in a file, with its current context.
    Text(Box<Kubeconfig>),
    /// The service account of the pod this process runs in.
    InCluster,
    Server(ServerFlags),
}

impl TargetSource {
    /// A kubeconfig that is not in a file, for example a simulator's. Its relative paths begin in the working
    /// directory.
    pub fn from_kubeconfig_text(text: &str) -> Result<Self, TargetError> {
        kubeconfig::parse(text).map(|config| Self::Text(Box::new(config)))
    }
}

// Names only: tokens, keys and passwords stay out.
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
                .field("url", &server::without_userinfo(url))
                .finish_non_exhaustive(),
        }
    }
}

/// Chooses the target if no server was given: the file of `--kubeconfig`, the files of `KUBECONFIG`, `~/.kube/config`
/// if it exists, or the service account in a pod.
pub fn detect(
    kubeconfig: Option<PathBuf>,
    context: Option<String>,
) -> Result<TargetSource, TargetError> {
    detect_in(&Environment::of_process(), kubeconfig, context)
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
    let found =
        !environment.kubeconfig_files().is_empty() || home.as_deref().is_some_and(Path::exists);
    // Only a kubeconfig has contexts: reading it gives an error that names the missing file.
    if found || (context.is_some() && home.is_some()) {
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
        looked: format!("KUBECONFIG is not set, {home}, and this is not a pod"),
    })
}

#[cfg(test)]
mod tests;
