//! Builds the plugins that tests use. Each project is built once per test process.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, PoisonError},
};

use crate::{
    child_process::fail,
    dirs::{repo_root, target_dir},
};

/// Maps each built project to the directory that contains its components.
static BUILT: Mutex<Option<HashMap<PathBuf, PathBuf>>> = Mutex::new(None);

/// A plugin that misbehaves as configured. `kind` is `generator`, `exporter` or `benchmark`.
#[track_caller]
pub fn hostile(kind: &str) -> PathBuf {
    build(
        &repo_root().join("tests/fixture-plugins"),
        &format!("hostile_{kind}"),
    )
}

/// A plugin that executes the steps in its configuration, to simulate a malicious author. `kind` is `generator`,
/// `exporter`, `benchmark` or `tool`.
#[track_caller]
pub fn scripted(kind: &str) -> PathBuf {
    build(
        &repo_root().join("tests/fixture-plugins"),
        &format!("scripted_{kind}"),
    )
}

/// A generator whose configuration schema takes practically forever to validate against.
#[track_caller]
pub fn endless_schema() -> PathBuf {
    build(&repo_root().join("tests/fixture-plugins"), "endless_schema")
}

/// The built-in incident benchmark, built as the third-party plugin `drill`. Its files have the key `drill` instead of
/// `incident`.
#[track_caller]
pub fn incident_fork() -> PathBuf {
    build_packages(&repo_root(), &["--package", "drill"], "drill")
}

/// The example third-party benchmark.
#[track_caller]
pub fn watch_propagation() -> PathBuf {
    build(
        &repo_root().join("examples/benchmark-third-party"),
        "watch_propagation",
    )
}

/// The example third-party generator.
#[track_caller]
pub fn hot_configmaps() -> PathBuf {
    build(
        &repo_root().join("examples/plugin-third-party"),
        "hot_configmaps",
    )
}

/// The example third-party tool.
#[track_caller]
pub fn nuttcp() -> PathBuf {
    build(&repo_root().join("examples/tool-third-party"), "nuttcp")
}

/// Builds a project outside the workspace, unless it is already built, and returns the path of the named component.
#[track_caller]
pub fn build(project: &Path, name: &str) -> PathBuf {
    build_packages(project, &[], name)
}

#[track_caller]
fn build_packages(project: &Path, selection: &[&str], name: &str) -> PathBuf {
    // Hold the lock during the build: concurrent builds would block on Cargo's own lock anyway.
    let mut built = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
    let output_dir = built
        .get_or_insert_default()
        .entry(project.to_owned())
        .or_insert_with(|| cargo_build(project, selection));
    let component = output_dir.join(format!("{name}.wasm"));
    assert!(
        component.is_file(),
        "cargo did not produce {}",
        component.display()
    );
    component
}

/// Uses the profile and the target directory of the built-in plugins, whose dependencies are already compiled.
#[track_caller]
fn cargo_build(project: &Path, selection: &[&str]) -> PathBuf {
    let target = target_dir().join("plugins");
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    let lock_file = project.join("Cargo.lock");
    let is_new_project = !lock_file.is_file();
    if is_new_project {
        // With other versions, the SDK's dependencies would be built again.
        std::fs::copy(repo_root().join("Cargo.lock"), lock_file)
            .unwrap_or_else(|error| fail(&format!("cannot copy the lock file: {error}")));
    }
    command
        .args(["build", "--profile", "plugin", "--target", "wasm32-wasip2"])
        .args(selection)
        // Profiles have the same keys in a manifest and in a configuration file.
        .arg("--config")
        .arg(repo_root().join("Cargo.toml"))
        .args((!is_new_project).then_some("--locked"))
        .current_dir(project)
        .env("CARGO_TARGET_DIR", &target)
        .env_remove("RUSTFLAGS")
        .env_remove("CARGO_ENCODED_RUSTFLAGS")
        .env_remove("CARGO_BUILD_TARGET");
    // No timeout: on a busy machine, a first build can take longer than `WAIT_TIMEOUT`.
    let output = command.output();
    let output = output.unwrap_or_else(|error| fail(&format!("cannot start cargo: {error}")));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}: {stderr}", project.display());
    target.join("wasm32-wasip2/plugin")
}
