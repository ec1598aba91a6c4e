//! Fails the build before the host is compiled if the toolchain cannot build components.

use std::path::Path;
use std::process::ExitCode;

#[path = "src/lib.rs"]
#[allow(unreachable_pub, reason = "these items are public in the library")]
mod toolchain;

fn main() -> ExitCode {
    println!("cargo::rerun-if-changed=src/lib.rs");
    println!("cargo::rerun-if-env-changed=RUSTUP_TOOLCHAIN");
    // Build scripts run in the directory of their crate.
    if !toolchain::is_in_repository(Path::new(".")) {
        return ExitCode::SUCCESS;
    }
    match toolchain::ensure() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
