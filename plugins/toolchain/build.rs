//! Ends the build before the host is compiled when components cannot be built.

use std::path::Path;
use std::process::ExitCode;

#[path = "src/lib.rs"]
#[allow(unreachable_pub, reason = "they are the library's")]
mod toolchain;

fn main() -> ExitCode {
    println!("cargo::rerun-if-changed=src/lib.rs");
    println!("cargo::rerun-if-env-changed=RUSTUP_TOOLCHAIN");
    // Build scripts run in the folder of their crate.
    if !toolchain::is_in_repository(Path::new(".")) {
        return ExitCode::SUCCESS;
    }
    match toolchain::ensure() {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("{why}");
            ExitCode::FAILURE
        }
    }
}
