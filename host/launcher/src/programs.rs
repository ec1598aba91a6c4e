//! Finds the binaries of a control plane. Nothing is downloaded.

use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{self, Path, PathBuf},
};

use anyhow::{Context as _, bail};

use crate::Component;

/// The environment variable with the directory of the programs, as in envtest.
pub const ASSETS_VARIABLE: &str = "KUBEBUILDER_ASSETS";

/// Every control plane has these components.
const REQUIRED: [Component; 2] = [Component::Etcd, Component::ApiServer];

/// The absolute paths of a control plane's binaries.
#[derive(Clone, Debug, Default)]
pub struct Programs(BTreeMap<Component, PathBuf>);

impl Programs {
    /// Takes the programs from the first of `directory`, `KUBEBUILDER_ASSETS`, the newest version in the store of
    /// `setup-envtest`, and `PATH`. Places are never mixed, because the versions must match. Only kwok, which has its
    /// own releases, may come from `PATH` too.
    pub fn find(directory: Option<&Path>) -> anyhow::Result<Self> {
        let search_path = Vec::from_iter(env::split_paths(&variable("PATH").unwrap_or_default()));
        let (directories, place) = if let Some(directory) = directory {
            (vec![directory.to_owned()], directory.display().to_string())
        } else if let Some(assets) = variable(ASSETS_VARIABLE) {
            let place = format!("{} ({ASSETS_VARIABLE})", assets.display());
            (vec![assets.into()], place)
        } else if let Some(newest) = envtest_store().and_then(|store| newest_version(&store)) {
            let place = newest.display().to_string();
            (vec![newest], place)
        } else {
            let place =
                format!("the store of setup-envtest or PATH, and {ASSETS_VARIABLE} is not set");
            (search_path.clone(), place)
        };
        let mut programs = Self::in_directories(&directories);
        let missing: Vec<&str> = REQUIRED
            .into_iter()
            .filter(|component| programs.get(*component).is_none())
            .map(Component::program)
            .collect();
        if !missing.is_empty() {
            bail!(
                "no executable {} in {place}; {}",
                missing.join(" or "),
                installation_hint(Component::ApiServer)
            );
        }
        if let Some(kwok) = locate(Component::Kwok, &search_path) {
            programs.0.entry(Component::Kwok).or_insert(kwok);
        }
        Ok(programs)
    }

    /// Takes each program from the first directory that has it.
    pub fn in_directories(directories: &[PathBuf]) -> Self {
        Component::ALL
            .into_iter()
            .filter_map(|component| Some((component, locate(component, directories)?)))
            .collect()
    }

    pub fn get(&self, component: Component) -> Option<&Path> {
        self.0.get(&component).map(PathBuf::as_path)
    }

    /// Like [`Self::get`], but the error has installation instructions.
    pub fn require(&self, component: Component) -> anyhow::Result<&Path> {
        self.get(component).with_context(|| {
            let directory = self.get(Component::ApiServer).and_then(Path::parent);
            format!(
                "no executable {component} in {}; {}",
                directory.unwrap_or(Path::new("PATH")).display(),
                installation_hint(component)
            )
        })
    }
}

impl FromIterator<(Component, PathBuf)> for Programs {
    fn from_iter<I: IntoIterator<Item = (Component, PathBuf)>>(items: I) -> Self {
        Self(items.into_iter().collect())
    }
}

fn installation_hint(component: Component) -> &'static str {
    match component {
        Component::Etcd | Component::ApiServer => {
            "`go run sigs.k8s.io/controller-runtime/tools/setup-envtest@latest use` installs etcd and kube-apiserver, and prints their directory"
        }
        Component::ControllerManager | Component::Scheduler => {
            "download the version of your kube-apiserver from https://kubernetes.io/releases/download/ into that directory"
        }
        Component::Kwok => {
            "download it from https://github.com/kubernetes-sigs/kwok/releases into that directory or into PATH"
        }
    }
}

fn locate(component: Component, directories: &[PathBuf]) -> Option<PathBuf> {
    // An empty entry of PATH must not select a control plane in the working directory.
    let directories = directories
        .iter()
        .filter(|directory| !directory.as_os_str().is_empty());
    first_executable(directories.map(|directory| directory.join(component.program())))
}

/// Returns the absolute path of an executable file. A name without a directory is searched in `PATH`.
pub fn find_executable(program: &Path) -> Option<PathBuf> {
    if program.components().count() > 1 {
        return first_executable([program.to_owned()]);
    }
    let search_path = variable("PATH")?;
    first_executable(env::split_paths(&search_path).map(|directory| directory.join(program)))
}

fn first_executable(candidates: impl IntoIterator<Item = PathBuf>) -> Option<PathBuf> {
    let found = candidates.into_iter().find(|path| {
        fs::metadata(path)
            .is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
    })?;
    path::absolute(found).ok()
}

/// Treats an empty variable as unset, like the tools that define these variables.
fn variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

fn envtest_store() -> Option<PathBuf> {
    if cfg!(target_os = "macos") {
        return Some(
            env::home_dir()?.join("Library/Application Support/io.kubebuilder.envtest/k8s"),
        );
    }
    let data = match variable("XDG_DATA_HOME") {
        Some(data) => PathBuf::from(data),
        None => env::home_dir()?.join(".local/share"),
    };
    Some(data.join("kubebuilder-envtest/k8s"))
}

/// The store has a directory such as `1.34.1-linux-amd64` for each version and platform.
fn newest_version(store: &Path) -> Option<PathBuf> {
    let suffix = platform_suffix();
    fs::read_dir(store)
        .ok()?
        .flatten()
        .filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            let numbers = name.strip_suffix(&suffix)?.split('.').map(str::parse);
            let version: Vec<u32> = numbers.collect::<Result<_, _>>().ok()?;
            Some((version, entry.path()))
        })
        .max()
        .map(|(_, directory)| directory)
}

/// This platform, with the names that Go uses.
fn platform_suffix() -> String {
    let os = match env::consts::OS {
        "macos" => "darwin",
        other => other,
    };
    let arch = match env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64le",
        other => other,
    };
    format!("-{os}-{arch}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_newest_version_for_this_platform() {
        let store = tempfile::tempdir().unwrap();
        let suffix = platform_suffix();
        let names = [
            format!("1.9.11{suffix}"),
            format!("1.34.1{suffix}"),
            "1.35.0-plan9-amd64".to_owned(),
        ];
        for name in &names {
            fs::create_dir(store.path().join(name)).unwrap();
        }
        assert_eq!(
            newest_version(store.path()),
            Some(store.path().join(&names[1]))
        );
    }
}
