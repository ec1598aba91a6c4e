//! Enables packed relative relocations if glibc supports them, which makes the binary 2.7 MB smaller.

use std::{env, process::Command};

/// The first glibc version that supports `DT_RELR`.
const MIN_GLIBC_VERSION: (u32, u32) = (2, 36);

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let target = env::var("TARGET").unwrap_or_default();
    let is_native_build = env::var("HOST").is_ok_and(|host| host == target);
    if is_native_build
        && target.ends_with("-linux-gnu")
        && glibc_version() >= Some(MIN_GLIBC_VERSION)
    {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}

fn glibc_version() -> Option<(u32, u32)> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output();
    let stdout = String::from_utf8(output.ok()?.stdout).ok()?;
    let mut numbers = stdout.trim().strip_prefix("glibc ")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}
