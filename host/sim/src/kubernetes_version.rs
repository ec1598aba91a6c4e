//! The Kubernetes version that the simulator emulates.

use std::{fmt, str::FromStr};

/// A Kubernetes version, parsed from `1.36`, `1.36.3` or `v1.36.3`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version {
    pub(crate) minor: u32,
    patch: u32,
}

/// The first minor version that supports `sendInitialEvents`.
const MIN_MINOR: u32 = 27;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be Kubernetes 1.{MIN_MINOR} or later, such as 1.36 or 1.36.3")]
pub struct VersionError;

impl Version {
    /// The default of the feature gate `WatchList`, as in kube-apiserver's `pkg/features/kube_features.go`.
    pub(crate) fn has_watch_list(self) -> bool {
        self.minor == 32 || self.minor >= 34
    }

    /// The default of the feature gate `WatchListCompression`.
    pub(crate) fn compresses_watch_lists(self) -> bool {
        self.minor >= 37
    }
}

impl Default for Version {
    /// The version that the conformance tests compare the simulator with.
    fn default() -> Self {
        Self {
            minor: 36,
            patch: 3,
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v1.{}.{}", self.minor, self.patch)
    }
}

impl FromStr for Version {
    type Err = VersionError;

    fn from_str(text: &str) -> Result<Self, VersionError> {
        let text = text.strip_prefix('v').unwrap_or(text);
        let rest = text.strip_prefix("1.").ok_or(VersionError)?;
        let (minor, patch) = rest.split_once('.').unwrap_or((rest, "0"));
        let number = |text: &str| text.parse().map_err(|_| VersionError);
        let version = Self {
            minor: number(minor)?,
            patch: number(patch)?,
        };
        if version.minor < MIN_MINOR {
            return Err(VersionError);
        }
        Ok(version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_supported_kubernetes_versions_and_rejects_others() {
        for (text, expected) in [
            ("1.33", Some("v1.33.0")),
            ("v1.34.3", Some("v1.34.3")),
            ("1.26.9", None),
            ("2.0", None),
            ("1.", None),
            ("1.36.x", None),
        ] {
            let version: Option<Version> = text.parse().ok();
            let version = version.map(|version| version.to_string());
            assert_eq!(version.as_deref(), expected, "{text}");
        }
    }
}
