//! Links the binary under test at a fixed address. The tests start it thousands of times, and applying the relocations of
//! its unoptimised code takes a third of each start.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let target = std::env::var("TARGET").unwrap_or_default();
    if target.ends_with("-linux-gnu") {
        println!("cargo::rustc-link-arg-bin=kperf-host-under-test=-no-pie");
    }
}
