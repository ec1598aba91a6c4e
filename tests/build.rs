//! Links the binary under test at a fixed address. The tests start it thousands of times, and in the `quick` profile,
//! it has many relocations to apply at each start.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let target = std::env::var("TARGET").unwrap_or_default();
    let features = std::env::var("CARGO_CFG_TARGET_FEATURE").unwrap_or_default();
    if target.ends_with("-linux-gnu") && !features.contains("crt-static") {
        println!("cargo::rustc-link-arg-bin=kperf-host-under-test=-no-pie");
    }
}
