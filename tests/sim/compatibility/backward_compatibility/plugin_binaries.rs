//! Components built for an earlier release, with any compiler, must work without being rebuilt.

use std::collections::BTreeSet;

use kperf_tests::{ChildProcess, kperf};
use serde_json::Value;

use super::{release_files, release_paths};

#[test]
fn released_wasm_components_pass_plugin_test() {
    let kperf = kperf!();
    let mut worlds = BTreeSet::new();
    for component in release_files("components") {
        let component = component.to_str().unwrap();
        let _ = kperf
            .run(&["plugin", "test", component, "--timeout", "1s"])
            .assert_exit_code(0);
        let args = ["plugin", "inspect", component, "--output", "json"];
        let inspected: Value =
            serde_json::from_str(&kperf.run(&args).assert_exit_code(0).stdout).unwrap();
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
        let matches_kind = |world: &String| match kind {
            "feedback" => world.contains("reactive"),
            "arrivals" => world.contains("replay"),
            kind => world == kind,
        };
        assert!(worlds.iter().any(matches_kind), "{kind}: {worlds:?}");
    }
}

/// There is one stub component per world, with every import that the interface had. All of its functions trap, so
/// reaching the first trap shows that the imports were linked.
#[test]
fn released_wit_imports_still_link() {
    let kperf = kperf!();
    for component in release_files("worlds") {
        let component = component.to_str().unwrap();
        let stdout = kperf
            .run(&["plugin", "test", component])
            .assert_exit_code(5)
            .stdout;
        let failed: Vec<&str> = stdout
            .lines()
            .filter(|line| line.starts_with("FAILED"))
            .collect();
        let has_trapped =
            matches!(&failed[..], [line] if line.contains("the plugin panicked or aborted"));
        assert!(has_trapped, "{component}: {stdout}");
    }
}

#[test]
fn plugins_installed_by_earlier_releases_still_run_their_files() {
    for installed in release_paths("installed") {
        let kperf = kperf!();
        let mut command = kperf.command(&["run", "--sim", "--total", "5"]);
        command.arg(installed.with_file_name("installed-file.yaml"));
        command.env("KPERF_PLUGIN_DIR", installed);
        ChildProcess::start(command).wait().assert_exit_code(0);
    }
}
