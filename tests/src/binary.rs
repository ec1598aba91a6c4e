//! Builds the binary under test.
//!
//! This package does not depend on the host's crate, so Cargo does not rebuild the tests after an edit there. Neither does it
//! build the binary for them.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

use kperf_test_support::dirs::{repo_root, target_dir};

/// The binary that `KPERF_TEST_BINARY` names, or else that of the current sources, in the profile of the tests.
#[must_use]
pub fn binary_under_test() -> &'static Path {
    static BINARY: LazyLock<PathBuf> =
        LazyLock::new(|| env::var_os("KPERF_TEST_BINARY").map_or_else(build, PathBuf::from));
    &BINARY
}

/// The directory of the tests' profile in the target directory, such as `debug` or `quick`.
#[must_use]
pub fn profile_directory() -> String {
    let program = env::current_exe().expect("cannot locate the test program");
    let relative = program.strip_prefix(target_dir()).ok();
    let directory = relative
        .and_then(|path| path.iter().next())
        .expect("the test program is not in a target directory; set KPERF_TEST_BINARY");
    directory.to_string_lossy().into_owned()
}

fn build() -> PathBuf {
    let directory = profile_directory();
    let profile = match directory.as_str() {
        "debug" => "dev",
        name => name,
    };
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .args(["build", "--package=kperf-host", "--profile", profile])
        .arg("--target-dir")
        .arg(target_dir())
        .current_dir(repo_root());
    // Build scripts that read these would run again, and their crates would be rebuilt.
    for (name, _) in env::vars_os() {
        if name.to_str().is_some_and(describes_test_package) {
            cargo.env_remove(name);
        }
    }
    let status = cargo.status().expect("cannot run cargo");
    assert!(status.success(), "cannot build kperf-host");
    target_dir().join(directory).join("kperf-host")
}

/// Whether Cargo sets this environment variable to describe the package of a test.
fn describes_test_package(name: &str) -> bool {
    name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") || name == "OUT_DIR"
}
