//! The commands, flags, plugin keys and input files of the latest release are still accepted, except for the deliberate
//! breaks in `breaks.txt`.

use std::path::Path;

use kperf_library_tests::public_interface::{InterfaceSnapshot, commands, plugins};
use kperf_tests::{
    Kperf, kperf,
    released_data::{latest_release_path, read_text, sorted_entries},
};

fn released_snapshot(name: &str) -> InterfaceSnapshot {
    InterfaceSnapshot::parse(&read_text(&latest_release_path(name)))
}

/// Returns a line for each input file that `validate` rejects.
fn rejected_files(kperf: &Kperf) -> Vec<String> {
    let release = latest_release_path("");
    let is_input = |file: &Path| file.is_file() && file.extension().is_none_or(|end| end != "sh");
    let kinds = sorted_entries(&release.join("files"));
    let files = kinds.iter().flat_map(|kind| sorted_entries(kind));
    let files: Vec<_> = files.filter(|file| is_input(file)).collect();
    assert!(!files.is_empty());
    files
        .iter()
        .filter(|file| kperf.run(&["validate", file.to_str().unwrap()]).code != Some(0))
        .map(|file| {
            let name = file.strip_prefix(&release).unwrap();
            format!("{}: is rejected", name.display())
        })
        .collect()
}

#[test]
fn only_the_listed_breaks_differ_from_the_latest_release() {
    let kperf = kperf!();
    let released_plugins = released_snapshot("plugins.txt");
    // `bench` derives a flag from each configuration key of a benchmark.
    let current_plugins = plugins::snapshot(&kperf, plugins::plugin_names(&released_plugins));
    let mut found = [
        released_snapshot("commands.txt").breaking_changes(&commands::snapshot()),
        released_plugins.breaking_changes(&current_plugins),
        rejected_files(&kperf),
    ]
    .concat();
    found.sort_unstable();

    let list = read_text(&latest_release_path("../breaks.txt"));
    let is_entry = |line: &&str| !line.is_empty() && !line.starts_with('#');
    let mut listed: Vec<&str> = list.lines().filter(is_entry).collect();
    listed.sort_unstable();
    assert_eq!(
        found, listed,
        "a deliberate break needs a line in tests/data/released/breaks.txt, and an upgrade step in CHANGELOG.md"
    );
}
