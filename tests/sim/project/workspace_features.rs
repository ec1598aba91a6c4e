//! `cargo build`, `cargo test --workspace` and `cargo test -p NAME` share the builds of third-party crates, and so do
//! the plugin projects that the tests build.

use std::{collections::BTreeSet, fs, process::Command};

use kperf_tests::repo_root;

/// Returns the third-party crates that Cargo builds for a selection, each with its features.
fn crates_with_features(selection: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--offline", "--prefix=none", "--format={p} {f}"])
        .args(selection.split(' '))
        .current_dir(repo_root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter(|line| !line.contains("(/"))
        .map(|line| line.trim_end_matches(" (*)").to_owned())
        .collect()
}

#[test]
fn package_selection_does_not_change_third_party_features() {
    let workspace = crates_with_features("--workspace");
    for selection in ["-p kperf-host --edges=no-dev", "-p workspace-hack"] {
        let selected = crates_with_features(selection);
        let rebuilt: Vec<_> = selected.difference(&workspace).collect();
        assert!(
            rebuilt.is_empty(),
            "`{selection}` lacks features of {rebuilt:?}"
        );
    }
}

#[test]
fn plugin_projects_lock_the_versions_of_the_workspace() {
    let read_lock_file =
        |project| fs::read_to_string(repo_root().join(project).join("Cargo.lock")).unwrap();
    let workspace = read_lock_file(".");
    for project in [
        "examples/benchmark-third-party",
        "examples/exporter-third-party",
        "examples/plugin-third-party",
        "examples/tool-third-party",
        "tests/fixture-plugins",
    ] {
        let lock_file = read_lock_file(project);
        let mut checksums = lock_file
            .lines()
            .filter(|line| line.starts_with("checksum"));
        assert!(
            checksums.all(|checksum| workspace.contains(checksum)),
            "copy Cargo.lock to {project}, and run `cargo update --workspace` there"
        );
    }
}
