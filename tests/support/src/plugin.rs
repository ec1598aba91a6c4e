//! Components that tests bring along, built as their authors would build them, each project once for all tests of a
//! process.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, PoisonError},
};

use crate::{
    folders::{repository, target},
    program::fail,
};

/// Folders of projects that were built, with where their components are.
static BUILT: Mutex<Option<HashMap<PathBuf, PathBuf>>> = Mutex::new(None);

/// A guest that misbehaves as its configuration says: a `generator`, an `exporter` or a `benchmark`.
#[track_caller]
pub fn hostile(kind: &str) -> PathBuf {
    build(
        &repository().join("tests/components"),
        &format!("hostile_{kind}"),
    )
}

/// A plugin that does what its configuration says, step by step, as a hostile author would: a `generator`, an
/// `exporter`, a `benchmark` or a `tool`.
#[track_caller]
pub fn scripted(kind: &str) -> PathBuf {
    build(
        &repository().join("tests/components"),
        &format!("scripted_{kind}"),
    )
}

/// A generator whose configuration schema takes forever to check.
#[track_caller]
pub fn endless_schema() -> PathBuf {
    build(&repository().join("tests/components"), "endless_schema")
}

/// A benchmark as a third party would write it.
#[track_caller]
pub fn watch_propagation() -> PathBuf {
    build(
        &repository().join("examples/benchmark-third-party"),
        "watch_propagation",
    )
}

/// A generator as a third party would write it.
#[track_caller]
pub fn hot_configmaps() -> PathBuf {
    build(
        &repository().join("examples/plugin-third-party"),
        "hot_configmaps",
    )
}

/// A tool as a third party would write it.
#[track_caller]
pub fn nuttcp() -> PathBuf {
    build(&repository().join("examples/tool-third-party"), "nuttcp")
}

/// Builds a project outside the workspace, unless that was done, and returns one of its components.
#[track_caller]
pub fn build(project: &Path, name: &str) -> PathBuf {
    // Held while it is built: cargo would let others wait for its own lock, too.
    let mut built = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
    let folder = built
        .get_or_insert_default()
        .entry(project.to_owned())
        .or_insert_with(|| cargo_build(project));
    let component = folder.join(format!("{name}.wasm"));
    assert!(
        component.is_file(),
        "cargo built no {}",
        component.display()
    );
    component
}

#[track_caller]
fn cargo_build(project: &Path) -> PathBuf {
    let target = target().join("plugins-of-strangers");
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command
        .args(["build", "--release", "--target", "wasm32-wasip2"])
        // A new project has no lock file yet; those that are kept must not change.
        .args(project.join("Cargo.lock").is_file().then_some("--locked"))
        .current_dir(project)
        .env("CARGO_TARGET_DIR", &target)
        // The projects ask for the fastest code, which takes the longest to build.
        .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "1")
        .env("CARGO_PROFILE_RELEASE_LTO", "off")
        .env_remove("RUSTFLAGS")
        .env_remove("CARGO_ENCODED_RUSTFLAGS")
        .env_remove("CARGO_BUILD_TARGET");
    // Without a time limit: on a busy machine a first build takes longer than any wait of a test.
    let built = command.output();
    let built = built.unwrap_or_else(|error| fail(&format!("cannot start cargo: {error}")));
    let said = String::from_utf8_lossy(&built.stderr);
    assert!(built.status.success(), "{}: {said}", project.display());
    target.join("wasm32-wasip2/release")
}
