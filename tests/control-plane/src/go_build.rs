//! Builds binaries from pinned Go modules: the control plane from this crate's `go` and `kwok` directories, and
//! other tools.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Instant,
};

use anyhow::{Context as _, bail};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::{Component, Programs, binary_cache::Cache};

/// The linker strips debug information anyway. Not generating it saves 10% of the build time.
const OPTIMISED: &str = "-gcflags=all=-dwarf=false";
/// kwok's flags in `tests/nodes/fixture/install`, so that Go's cache already has the standard library.
const UNOPTIMISED: &str = "-gcflags=all=-N -l -dwarf=false";
const STRIP_SYMBOLS: &str = "-s -w";

/// A Go module whose binaries are built once and cached.
#[derive(Debug)]
pub struct GoModule {
    directory: PathBuf,
    build_arguments: Vec<String>,
    cache: Cache,
}

impl GoModule {
    /// Opens the control plane's module. The error is a one-line reason why it cannot be built on this host.
    fn open() -> Result<Self, String> {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("go");
        let module = read(&directory.join("go.mod"))?;
        let release = required_version(&module, "k8s.io/kubernetes")
            .ok_or("go.mod does not require k8s.io/kubernetes")?;
        Self::with_flags(&directory, release, OPTIMISED, &linker_flags(release))
    }

    /// Opens the module in a directory. Its binaries are cached under `name`.
    pub fn from_directory(directory: &Path, name: &str) -> Result<Self, String> {
        Self::with_flags(directory, name, OPTIMISED, STRIP_SYMBOLS)
    }

    /// Like [`Self::from_directory`], but quicker to build, for programs whose speed does not matter.
    pub fn unoptimised(directory: &Path, name: &str) -> Result<Self, String> {
        Self::with_flags(directory, name, UNOPTIMISED, STRIP_SYMBOLS)
    }

    /// Like [`Self::from_directory`], for a module whose own Go files may change. `linker_flags` may set its variables.
    pub fn from_sources(directory: &Path, name: &str, linker_flags: &str) -> Result<Self, String> {
        let entries =
            fs::read_dir(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
        let mut paths = Vec::from_iter(entries.flatten().map(|entry| entry.path()));
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "go"));
        paths.sort();
        let mut digest = Sha256::new();
        for path in paths {
            digest.update(read(&path)?);
        }
        let sources = data_encoding::HEXLOWER.encode(&digest.finalize()[..8]);
        let linker_flags = format!("{STRIP_SYMBOLS} {linker_flags}");
        Self::with_flags(
            directory,
            &format!("{name}-{sources}"),
            OPTIMISED,
            &linker_flags,
        )
    }

    /// Downloads a published module at an exact version. Its binaries are built with the dependencies in its own
    /// `go.mod`.
    pub fn download(path: &str, version: &str, name: &str) -> Result<Self, String> {
        let module = format!("{path}@{version}");
        let output = go_command(&std::env::temp_dir())
            .args(["mod", "download", "-json", &module])
            .output()
            .map_err(|error| format!("cannot run `go mod download`: {error}"))?;
        let download: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let directory = download["Dir"].as_str().ok_or_else(|| {
            let stderr = String::from_utf8_lossy(&output.stderr);
            format!(
                "`go mod download {module}` failed: {} {}",
                download["Error"],
                last_lines(&stderr)
            )
        })?;
        Self::from_directory(Path::new(directory), &format!("{name}-{version}"))
    }

    fn with_flags(
        directory: &Path,
        name: &str,
        compiler_flags: &str,
        linker_flags: &str,
    ) -> Result<Self, String> {
        let build_arguments = build_arguments(compiler_flags, linker_flags);
        let module = read(&directory.join("go.mod"))?;
        let sums = read(&directory.join("go.sum"))?;
        let toolchain = toolchain_version(directory)?;

        let mut digest = Sha256::new();
        for part in [&module, &sums, &toolchain, &build_arguments.join(" ")] {
            digest.update(part);
            digest.update([0]);
        }
        let key = data_encoding::HEXLOWER.encode(&digest.finalize()[..8]);
        let cache = Cache::open(&format!("{name}-{key}"))
            .map_err(|error| format!("cannot open the build cache: {error:#}"))?;
        Ok(Self {
            directory: directory.to_owned(),
            build_arguments,
            cache,
        })
    }

    /// The control plane's binaries. All but kwok are built together, because they share most of their packages.
    pub(crate) fn control_plane() -> anyhow::Result<Programs> {
        let kwok_directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("kwok");
        let kwok = Self::from_directory(&kwok_directory, "kwok").map_err(anyhow::Error::msg)?;
        let kubernetes = Self::open().map_err(anyhow::Error::msg)?;
        let mut programs = Vec::new();
        for (module, is_kwok) in [(kubernetes, false), (kwok, true)] {
            let components = Component::ALL
                .into_iter()
                .filter(|component| (*component == Component::Kwok) == is_kwok);
            let packages: Vec<_> = components
                .clone()
                .map(|component| (component.program(), package(component)))
                .collect();
            programs.extend(components.zip(module.programs(&packages)?));
        }
        Ok(programs.into_iter().collect())
    }

    /// Returns the binaries for these (name, package) pairs. Builds all of them if any is missing from the cache.
    pub fn programs(&self, packages: &[(&str, &str)]) -> anyhow::Result<Vec<PathBuf>> {
        let names: Vec<&str> = packages.iter().map(|(name, _)| *name).collect();
        self.cache
            .get_or_build(&names, |directory| self.build(packages, directory))
    }

    fn build(&self, packages: &[(&str, &str)], directory: &Path) -> anyhow::Result<()> {
        // Write to stderr directly: tests capture `eprintln!`, and a wait of several minutes needs an explanation.
        let mut stderr = io::stderr();
        let names: Vec<&str> = packages.iter().map(|(name, _)| *name).collect();
        writeln!(
            stderr,
            "building {} with Go (first run only)",
            names.join(", ")
        )
        .ok();
        let start = Instant::now();
        let output = go_command(&self.directory)
            .args(&self.build_arguments)
            .arg("-o")
            .arg(directory)
            .args(packages.iter().map(|(_, package)| package))
            .output()
            .context("cannot run `go build`")?;
        if !output.status.success() {
            bail!(
                "cannot build {}: {}",
                names.join(", "),
                last_lines(&String::from_utf8_lossy(&output.stderr))
            );
        }
        for (name, package) in packages {
            fs::rename(directory.join(binary_name(package)), directory.join(name))
                .with_context(|| format!("`go build` did not produce {name}"))?;
        }
        writeln!(stderr, "built in {:.0} s", start.elapsed().as_secs_f64()).ok();
        Ok(())
    }
}

/// The Go package that a component's binary is built from.
fn package(component: Component) -> &'static str {
    match component {
        Component::Etcd => "go.etcd.io/etcd/server/v3",
        Component::ApiServer => "k8s.io/kubernetes/cmd/kube-apiserver",
        Component::ControllerManager => "k8s.io/kubernetes/cmd/kube-controller-manager",
        Component::Scheduler => "k8s.io/kubernetes/cmd/kube-scheduler",
        Component::Kwok => "sigs.k8s.io/kwok/cmd/kwok",
    }
}

/// The name that Go gives a package's binary: the last path segment that is not a major version suffix.
fn binary_name(package: &str) -> &str {
    let is_version = |part: &&str| {
        part.strip_prefix('v')
            .is_some_and(|number| number.parse::<u32>().is_ok())
    };
    let mut parts = package.rsplit('/').skip_while(is_version);
    parts.next().unwrap_or(package)
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

/// A `go` command that runs in `directory` and builds for this host, ignoring Go workspaces and cross-compilation
/// settings.
fn go_command(directory: &Path) -> Command {
    let mut command = Command::new("go");
    command
        .current_dir(directory)
        .stdin(Stdio::null())
        .env("CGO_ENABLED", "0")
        .env("GOWORK", "off")
        .env_remove("GOOS")
        .env_remove("GOARCH");
    command
}

fn toolchain_version(directory: &Path) -> Result<String, String> {
    let output = match go_command(directory).arg("version").output() {
        Ok(output) => output,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err("`go` is not installed".to_owned());
        }
        Err(error) => return Err(format!("cannot run `go version`: {error}")),
    };
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    } else {
        Err(format!(
            "`go version` failed: {}",
            last_lines(&String::from_utf8_lossy(&output.stderr))
        ))
    }
}

fn build_arguments(compiler_flags: &str, linker_flags: &str) -> Vec<String> {
    [
        "build",
        "-mod=readonly",
        "-trimpath",
        "-buildvcs=false",
        compiler_flags,
        "-ldflags",
        linker_flags,
    ]
    .map(str::to_owned)
    .to_vec()
}

/// Strips symbols and sets the version that `/version` and the user agents report, which Kubernetes takes from linker
/// flags.
fn linker_flags(release: &str) -> String {
    let mut numbers = release.trim_start_matches('v').split('.');
    let values = [
        ("gitVersion", release),
        ("gitMajor", numbers.next().unwrap_or_default()),
        ("gitMinor", numbers.next().unwrap_or_default()),
        ("gitTreeState", "clean"),
    ];
    let mut flags = STRIP_SYMBOLS.to_owned();
    for package in [
        "k8s.io/component-base/version",
        "k8s.io/client-go/pkg/version",
    ] {
        for (name, value) in values {
            flags.push_str(&format!(" -X {package}.{name}={value}"));
        }
    }
    flags
}

/// The version of a module that a `go.mod` file requires.
fn required_version<'a>(go_mod: &'a str, path: &str) -> Option<&'a str> {
    go_mod.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        (words.next() == Some(path)).then(|| words.next()).flatten()
    })
}

/// Joins the last lines of a tool's output into one line.
fn last_lines(text: &str) -> String {
    let lines: Vec<&str> = text.trim().lines().map(str::trim).collect();
    lines[lines.len().saturating_sub(5)..].join(" | ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_kubernetes_version_from_go_mod() {
        let module = include_str!("../go/go.mod");
        let release = required_version(module, "k8s.io/kubernetes").unwrap();
        assert!(release.starts_with("v1."), "{release}");
        // Staging modules have the same minor and patch version.
        let staging = release.replacen("v1.", "v0.", 1);
        for line in module.lines().filter(|line| line.contains("=>")) {
            assert!(line.ends_with(&staging), "{line}");
        }
        assert!(linker_flags("v1.36.3").contains(" -X k8s.io/component-base/version.gitMinor=36"));
    }

    #[test]
    fn binary_name_skips_major_version_suffix() {
        assert_eq!(binary_name("go.etcd.io/etcd/server/v3"), "server");
        assert_eq!(binary_name("sigs.k8s.io/kwok/cmd/kwok"), "kwok");
    }

    #[test]
    fn go_mod_lists_every_control_plane_component_as_tool() {
        for component in Component::ALL {
            let module = match component {
                Component::Kwok => include_str!("../kwok/go.mod"),
                _ => include_str!("../go/go.mod"),
            };
            let mut lines = module.lines();
            assert!(
                lines.any(|line| line.trim().trim_start_matches("tool ") == package(component)),
                "{component}"
            );
        }
    }
}
