//! Why there is no target. Each message names where the setting stands and what to do next; none repeats
//! a value that may be secret.

use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum TargetError {
    #[error(
        "no cluster given: {looked}. Pass --kubeconfig FILE, set KUBECONFIG, or pass --server URL; --sim needs no cluster"
    )]
    NoTarget {
        /// What was looked for and not found.
        looked: String,
    },
    #[error("{origin}: cannot read {}: {source}", path.display())]
    Read {
        /// What asked for the file.
        origin: String,
        path: PathBuf,
        source: std::io::Error,
    },
    #[error(
        "{}{}: not a valid kubeconfig: {reason}. `kubectl config view --kubeconfig FILE` shows whether kubectl reads it",
        path.display(),
        position.map(|(line, column)| format!(":{line}:{column}")).unwrap_or_default()
    )]
    Parse {
        path: PathBuf,
        /// Line and column, from 1.
        position: Option<(u64, u64)>,
        /// The kind of mistake, never the text itself.
        reason: String,
    },
    #[error("{origin}: current-context is not set; pass --context NAME ({available})")]
    NoCurrentContext { origin: String, available: String },
    #[error("{origin}: {kind} {name:?} does not exist; there is {available}")]
    Unknown {
        /// The kubeconfig, and the context that names it.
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
        /// What is wrong and what to do.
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
