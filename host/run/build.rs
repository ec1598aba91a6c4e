//! Passes the optimisation level and the profile to the code.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    for name in ["OPT_LEVEL", "PROFILE"] {
        let value = env::var(name).unwrap_or_default();
        println!("cargo::rustc-env={name}={value}");
    }
}
