//! Enables the linker options that make the binary smaller, where the platform supports them, and passes the
//! optimisation level and the profile to the code.

use std::{env, fs, path::PathBuf, process::Command};

/// Identical code folding, which LLD and mold support, but GNU ld does not.
const FOLD_IDENTICAL_CODE: &str = "-Wl,--icf=all";
/// The first glibc version that supports `DT_RELR`.
const MIN_GLIBC_VERSION: (u32, u32) = (2, 36);

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    for name in ["OPT_LEVEL", "PROFILE"] {
        let value = env::var(name).unwrap_or_default();
        println!("cargo::rustc-env={name}={value}");
    }
    let target = env::var("TARGET").unwrap_or_default();
    let is_native_build = env::var("HOST").is_ok_and(|host| host == target);
    if !is_native_build || !target.ends_with("-linux-gnu") {
        return;
    }
    if glibc_version() >= Some(MIN_GLIBC_VERSION) {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
    if linker_accepts(FOLD_IDENTICAL_CODE) == Some(true) {
        println!("cargo::rustc-link-arg-bins={FOLD_IDENTICAL_CODE}");
    }
}

/// Links an empty program with the linker and flags of this build.
fn linker_accepts(argument: &str) -> Option<bool> {
    let out_dir = PathBuf::from(env::var_os("OUT_DIR")?);
    fs::write(out_dir.join("probe.rs"), "fn main() {}").ok()?;
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    let linker = env::var("RUSTC_LINKER").ok();
    let output = Command::new(env::var_os("RUSTC")?)
        .arg(out_dir.join("probe.rs"))
        .arg("--out-dir")
        .arg(&out_dir)
        .args(flags.split('\x1f').filter(|flag| !flag.is_empty()))
        .args(linker.map(|linker| format!("-Clinker={linker}")))
        .arg(format!("-Clink-arg={argument}"))
        .output();
    Some(output.ok()?.status.success())
}

fn glibc_version() -> Option<(u32, u32)> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output();
    let stdout = String::from_utf8(output.ok()?.stdout).ok()?;
    let mut numbers = stdout.trim().strip_prefix("glibc ")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}
