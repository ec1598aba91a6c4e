//! Plugins may be built with any Rust version, so the test data includes components compiled by several versions.

use std::{fs, path::Path};

use kperf_runtime::World;

use crate::plugin_fixtures::{limits, runtime};

/// Uses a benchmark, because it has the most imports, including imports that are denied while `describe` runs.
#[test]
fn loads_benchmarks_built_by_old_and_new_rust() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../tests/data/released/2026-12-24/components");
    let mut versions = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        let Some(version) = name.strip_prefix("benchmark-rust-") else {
            continue;
        };
        let plugin = runtime(limits())
            .load(&name, &fs::read(&path).unwrap())
            .unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(plugin.world(), World::Benchmark);
        assert_eq!(plugin.manifest().name, "hostile-benchmark");
        assert!(!plugin.manifest().wanted_grants.is_empty());
        versions.push(version.to_owned());
    }
    versions.sort();
    assert_eq!(versions, ["1.100", "1.95"]);
}
