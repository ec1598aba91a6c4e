//! Builds binaries from pinned Go modules: the control plane from this crate's `go` directory, and other tools.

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

use crate::{Component, Programs, cache::Cache};

/// A Go module whose binaries are built once and cached.
#[derive(Debug)]
pub struct GoModule {
    folder: PathBuf,
    linker_flags: String,
    cache: Cache,
}

impl GoModule {
    /// Opens the control plane's module. The error is a one-line reason why it cannot be built on this host.
    pub(crate) fn open() -> Result<Self, String> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("go");
        let module = read(&folder.join("go.mod"))?;
        let release = release(&module, "k8s.io/kubernetes")
            .ok_or("go.mod does not require k8s.io/kubernetes")?;
        Self::with_flags(&folder, release, linker_flags(release))
    }

    /// Opens the module in a directory. Its binaries are cached under `name`.
    pub fn at(folder: &Path, name: &str) -> Result<Self, String> {
        Self::with_flags(folder, name, "-s -w".to_owned())
    }

    /// Downloads a published module at an exact version. Its binaries are built with the dependencies in its own
    /// `go.mod`.
    pub fn published(path: &str, version: &str, name: &str) -> Result<Self, String> {
        let module = format!("{path}@{version}");
        let output = go(&std::env::temp_dir())
            .args(["mod", "download", "-json", &module])
            .output()
            .map_err(|error| format!("cannot run `go mod download`: {error}"))?;
        let answer: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let folder = answer["Dir"].as_str().ok_or_else(|| {
            let said = String::from_utf8_lossy(&output.stderr);
            format!(
                "`go mod download {module}` failed: {} {}",
                answer["Error"],
                last_lines(&said)
            )
        })?;
        Self::at(Path::new(folder), &format!("{name}-{version}"))
    }

    fn with_flags(folder: &Path, name: &str, linker_flags: String) -> Result<Self, String> {
        let module = read(&folder.join("go.mod"))?;
        let sums = read(&folder.join("go.sum"))?;
        let toolchain = toolchain(folder)?;

        let mut digest = Sha256::new();
        for part in [
            &module,
            &sums,
            &toolchain,
            &arguments(&linker_flags).join(" "),
        ] {
            digest.update(part);
            digest.update([0]);
        }
        let key: String = digest.finalize()[..8]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let cache = Cache::open(&format!("{name}-{key}"))
            .map_err(|error| format!("cannot open the build cache: {error:#}"))?;
        Ok(Self {
            folder: folder.to_owned(),
            linker_flags,
            cache,
        })
    }

    /// The control plane's binaries. They are built together, because they share most of their packages.
    pub(crate) fn control_plane(&self) -> anyhow::Result<Programs> {
        let packages = Component::ALL.map(|component| (component.program(), component.package()));
        let paths = self.programs(&packages)?;
        Ok(Component::ALL.into_iter().zip(paths).collect())
    }

    /// Returns the binaries for these (name, package) pairs. Builds all of them if any is missing from the cache.
    pub fn programs(&self, packages: &[(&str, &str)]) -> anyhow::Result<Vec<PathBuf>> {
        let names: Vec<&str> = packages.iter().map(|(name, _)| *name).collect();
        self.cache
            .get_or_make(&names, |folder| self.build(packages, folder))
    }

    fn build(&self, packages: &[(&str, &str)], folder: &Path) -> anyhow::Result<()> {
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
        let output = go(&self.folder)
            .args(arguments(&self.linker_flags))
            .arg("-o")
            .arg(folder)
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
            fs::rename(folder.join(built_name(package)), folder.join(name))
                .with_context(|| format!("`go build` did not produce {name}"))?;
        }
        writeln!(stderr, "built in {:.0} s", start.elapsed().as_secs_f64()).ok();
        Ok(())
    }
}

/// The name that Go gives a package's binary: the last path segment that is not a major version suffix.
fn built_name(package: &str) -> &str {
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
fn go(folder: &Path) -> Command {
    let mut go = Command::new("go");
    go.current_dir(folder)
        .stdin(Stdio::null())
        .env("CGO_ENABLED", "0")
        .env("GOWORK", "off")
        .env_remove("GOOS")
        .env_remove("GOARCH");
    go
}

fn toolchain(folder: &Path) -> Result<String, String> {
    let output = match go(folder).arg("version").output() {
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

fn arguments(linker_flags: &str) -> Vec<String> {
    [
        "build",
        "-mod=readonly",
        "-trimpath",
        "-buildvcs=false",
        // The linker strips debug information anyway. Not generating it saves 10% of the build time.
        "-gcflags=all=-dwarf=false",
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
    let mut flags = "-s -w".to_owned();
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
fn release<'a>(module: &'a str, path: &str) -> Option<&'a str> {
    module.lines().find_map(|line| {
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
    fn the_release_comes_from_the_module() {
        let module = include_str!("../go/go.mod");
        let release = release(module, "k8s.io/kubernetes").unwrap();
        assert!(release.starts_with("v1."), "{release}");
        // Staging modules have the same minor and patch version.
        let staging = release.replacen("v1.", "v0.", 1);
        for line in module.lines().filter(|line| line.contains("=>")) {
            assert!(line.ends_with(&staging), "{line}");
        }
        assert!(linker_flags("v1.36.3").contains(" -X k8s.io/component-base/version.gitMinor=36"));
    }

    #[test]
    fn programs_have_the_names_that_go_gives_them() {
        assert_eq!(built_name("go.etcd.io/etcd/server/v3"), "server");
        assert_eq!(built_name("sigs.k8s.io/kwok/cmd/kwok"), "kwok");
    }

    #[test]
    fn every_component_is_a_tool_of_the_module() {
        let module = include_str!("../go/go.mod");
        for component in Component::ALL {
            assert!(
                module
                    .lines()
                    .any(|line| line.trim() == component.package()),
                "{component}"
            );
        }
    }
}
