//! Components built for an earlier release, with any compiler, must work without being rebuilt.

use std::collections::BTreeSet;

use kperf_tests::kperf;
use serde_json::Value;

use super::kept_files;

#[test]
fn plugins_still_work() {
    let kperf = kperf!();
    let mut worlds = BTreeSet::new();
    for component in kept_files("components") {
        let component = component.to_str().unwrap();
        let _ = kperf.run(&["plugin", "test", component]).expect(0);
        let words = ["plugin", "inspect", component, "--output", "json"];
        let inspected: Value = serde_json::from_str(&kperf.run(&words).expect(0).stdout).unwrap();
        worlds.insert(inspected["world"].as_str().unwrap().to_owned());
    }
    for kind in [
        "generator",
        "feedback",
        "arrivals",
        "benchmark",
        "exporter",
        "tool",
    ] {
        let has = |world: &String| match kind {
            "feedback" => world.contains("reactive"),
            "arrivals" => world.contains("replay"),
            kind => world == kind,
        };
        assert!(worlds.iter().any(has), "{kind}: {worlds:?}");
    }
}

/// There is one stub component per world, with every import that the interface had. All of its functions trap, so
/// reaching the first trap shows that the imports were linked.
#[test]
fn imports_still_fit() {
    let kperf = kperf!();
    for component in kept_files("worlds") {
        let component = component.to_str().unwrap();
        let tested = kperf.run(&["plugin", "test", component]).expect(5).stdout;
        let failed: Vec<&str> = tested
            .lines()
            .filter(|line| line.starts_with("FAILED"))
            .collect();
        let has_trapped =
            matches!(&failed[..], [line] if line.contains("the plugin panicked or aborted"));
        assert!(has_trapped, "{component}: {tested}");
    }
}
