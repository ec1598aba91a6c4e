//! Errors from resolving a target. Each message names the location of the setting and the next step. Messages never
//! include a value that may be secret.

use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum TargetError {
    #[error(
        "no cluster given: {searched}. Pass --kubeconfig FILE, set KUBECONFIG, or pass --server URL; --sim needs no cluster"
    )]
    NoTarget {
        /// The locations that were searched.
        searched: String,
    },
    #[error("{origin}: cannot read {}: {source}", path.display())]
    Read {
        /// The setting that refers to the file.
        origin: String,
        path: PathBuf,
        source: std::io::Error,
    },
    #[error(
        "{}{}: not a valid kubeconfig: {reason}. Run `kubectl config view --kubeconfig FILE` to check whether kubectl accepts it",
        path.display(),
        position.map(|(line, column)| format!(":{line}:{column}")).unwrap_or_default()
    )]
    Parse {
        path: PathBuf,
        /// Line and column, 1-based.
        position: Option<(u64, u64)>,
        /// The kind of error, without any of the file's content.
        reason: String,
    },
    #[error("{origin}: current-context is not set; pass --context NAME ({available})")]
    NoCurrentContext { origin: String, available: String },
    #[error("{origin}: {kind} {name:?} does not exist; available: {available}")]
    Unknown {
        /// The kubeconfig, and the context that refers to the name.
        origin: String,
        /// `context` or `cluster`.
        kind: &'static str,
        name: String,
        available: String,
    },
    #[error("{origin}: {key}: {reason}")]
    Setting {
        /// File, context, and the user or cluster the key belongs to.
        origin: String,
        /// The key as it is spelt in a kubeconfig, or the flag.
        key: String,
        /// The problem and how to fix it.
        reason: String,
    },
    #[error("{origin}: exec: {command}: {reason}")]
    Exec {
        /// File, context and user.
        origin: String,
        /// Name of the program, without its arguments and environment.
        command: String,
        reason: String,
    },
    #[error("{origin}: TLS: {reason}")]
    Tls {
        /// File and context, or flags.
        origin: String,
        reason: String,
    },
}

impl TargetError {
    pub(crate) fn setting(origin: &str, key: &str, reason: impl Into<String>) -> Self {
        Self::Setting {
            origin: origin.to_owned(),
            key: key.to_owned(),
            reason: reason.into(),
        }
    }
}
