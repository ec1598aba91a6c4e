//! Selects the source of the control plane: an existing cluster, a directory of binaries, or Go modules.

use std::{
    env,
    ffi::OsString,
    path::{Path, PathBuf},
};

use crate::{ASSETS_VARIABLE, Component, Programs, go_build::GoModule};

/// The environment variable with the kubeconfig path of an existing cluster to test against.
pub const KUBECONFIG_VARIABLE: &str = "KPERF_TEST_KUBECONFIG";

/// Where a control plane comes from.
#[derive(Clone, Debug)]
pub enum Source {
    /// An existing cluster: nothing is started or stopped.
    Existing(PathBuf),
    Programs(Programs),
}

impl Source {
    /// Finds a source that provides the `needed` components, building them if necessary.
    pub fn find(needed: &[Component]) -> Result<Self, String> {
        if let Some(kubeconfig) = non_empty_variable(KUBECONFIG_VARIABLE) {
            return existing(resolve_path(Path::new(&kubeconfig)));
        }
        if let Some(directory) = non_empty_variable(ASSETS_VARIABLE) {
            return find_assets(&resolve_path(Path::new(&directory)), needed).map(Self::Programs);
        }
        GoModule::control_plane()
            .map(Self::Programs)
            .map_err(|error| {
                format!("{error:#}; without Go, set {ASSETS_VARIABLE} or {KUBECONFIG_VARIABLE}")
            })
    }
}

/// Treats an empty variable as unset, like the tools that define these variables.
fn non_empty_variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

/// Makes a path absolute. A relative path is resolved against the current directory, or else against the workspace
/// root, because cargo runs tests in their package's directory.
fn resolve_path(path: &Path) -> PathBuf {
    let workspace = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    let from_workspace = workspace.join(path);
    let resolved = if !path.exists() && from_workspace.exists() {
        &from_workspace
    } else {
        path
    };
    std::path::absolute(resolved).unwrap_or_else(|_| resolved.to_owned())
}

fn existing(kubeconfig: PathBuf) -> Result<Source, String> {
    if kubeconfig.is_file() {
        Ok(Source::Existing(kubeconfig))
    } else {
        Err(format!(
            "{KUBECONFIG_VARIABLE} is set to {}, which is not a file",
            kubeconfig.display()
        ))
    }
}

fn find_assets(directory: &Path, needed: &[Component]) -> Result<Programs, String> {
    let programs = Programs::in_directories(&[directory.to_owned()]);
    let missing: Vec<&str> = needed
        .iter()
        .filter(|component| programs.get(**component).is_none())
        .map(|component| component.program())
        .collect();
    if missing.is_empty() {
        Ok(programs)
    } else {
        Err(format!(
            "{ASSETS_VARIABLE} has no {} in {}",
            missing.join(", "),
            directory.display()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_binaries_missing_from_assets_directory() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["etcd", "kube-apiserver"] {
            std::os::unix::fs::symlink("/bin/sh", directory.path().join(name)).unwrap();
        }
        let programs =
            find_assets(directory.path(), &[Component::Etcd, Component::ApiServer]).unwrap();
        assert!(programs.get(Component::ApiServer).is_some());
        assert!(programs.get(Component::Kwok).is_none());
        let error = find_assets(directory.path(), &Component::ALL).unwrap_err();
        assert!(
            error.contains("no kube-controller-manager, kube-scheduler, kwok in"),
            "{error}"
        );
    }

    #[test]
    fn rejects_missing_kubeconfig() {
        let error = existing(PathBuf::from("/nowhere/config")).unwrap_err();
        assert!(error.contains(KUBECONFIG_VARIABLE), "{error}");
    }

    #[test]
    fn resolves_relative_paths_against_package_or_workspace() {
        // Relative to this package, where its tests run, and to the workspace, where cargo was invoked.
        for path in [
            "src/binary_source.rs",
            "tests/control-plane/src/binary_source.rs",
        ] {
            let resolved = resolve_path(Path::new(path));
            assert!(resolved.is_absolute() && resolved.is_file(), "{resolved:?}");
        }
        assert!(resolve_path(Path::new("no/such/file")).is_absolute());
    }
}
