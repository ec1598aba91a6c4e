//! Ensures that the active Rust toolchain can build WebAssembly components.
//!
//! `rustup target add` adds the target's standard library to the active toolchain, in the same version. It updates
//! nothing and does not change other toolchains. A `rust-toolchain.toml` that names the target could not do this: if
//! rustup installs toolchains automatically, it would also update the user's `stable`, and otherwise the build would
//! fail.
//!
//! The host crates depend on this crate without using it, so that the build fails before compiling them if the target
//! cannot be installed.

use std::env;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The target for which components are built.
pub const TARGET: &str = "wasm32-wasip2";

/// Returns true if `crate_dir` is in `plugins/` of the repository rather than an unpacked package. Packages ship
/// precompiled plugins, so they do not need [`TARGET`].
#[must_use]
pub fn is_in_repository(crate_dir: &Path) -> bool {
    crate_dir
        .join("../bundle/build/project_templates.rs")
        .is_file()
}

/// Installs the standard library for [`TARGET`] into the active toolchain if it is missing.
///
/// # Errors
/// Returns a message with instructions if the library is missing and cannot be installed.
pub fn ensure() -> Result<(), String> {
    install_if_missing().map_err(|reason| {
        format!(
            "The plugins of kperf-host are WebAssembly components. Building them requires the Rust standard library for the \
             target {TARGET}, which is missing: {reason}\n\
             Install it with `rustup target add {TARGET}`. Without rustup, install the system package that provides it, or \
             get rustup from https://rustup.rs"
        )
    })
}

fn install_if_missing() -> Result<(), String> {
    let library = target_libdir()?;
    // Lock the toolchain directory, so that only one of several concurrent builds installs the target.
    let toolchain = library
        .ancestors()
        .nth(2)
        .and_then(|dir| File::open(dir).ok());
    if let Some(dir) = &toolchain {
        dir.lock().ok();
    }
    if library.is_dir() {
        return Ok(());
    }
    // rustup sets this variable to the toolchain that it has started.
    let Some(name) = env::var_os("RUSTUP_TOOLCHAIN") else {
        return Err("this toolchain was not started by rustup, so the target cannot be installed automatically.".to_owned());
    };
    let output = Command::new("rustup")
        .args(["target", "add", TARGET, "--toolchain"])
        .arg(name)
        .output()
        .map_err(|error| format!("cannot start rustup: {error}."))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!(
        "rustup could not install it:\n{}",
        String::from_utf8_lossy(&output.stderr)
    ))
}

/// Returns the directory of the target's standard library in the active toolchain. The directory may not exist.
fn target_libdir() -> Result<PathBuf, String> {
    let rustc = env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let output = Command::new(&rustc)
        .args(["--print", "target-libdir", "--target", TARGET])
        .output()
        .map_err(|error| format!("cannot start {}: {error}.", Path::new(&rustc).display()))?;
    if !output.status.success() {
        return Err(format!(
            "this toolchain does not support the target:\n{}",
            String::from_utf8_lossy(&output.stderr)
        ));
    }
    Ok(PathBuf::from(
        String::from_utf8_lossy(&output.stdout).trim(),
    ))
}
