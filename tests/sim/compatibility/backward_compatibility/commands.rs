//! Backward compatibility of commands, flags (including hidden ones), defaults and allowed values, and of the names and
//! configuration keys of built-in plugins.

use std::path::Path;

use kperf_tests::{
    kperf,
    public_interface::{InterfaceSnapshot, commands, plugins},
};

use super::{read_text, release_paths};

#[track_caller]
fn assert_compatible(file: &Path, current: &InterfaceSnapshot) {
    let broken = InterfaceSnapshot::parse(&read_text(file)).breaking_changes(current);
    assert!(broken.is_empty(), "{}: {broken:#?}", file.display());
}

#[test]
fn released_commands_and_flags_are_still_accepted() {
    for snapshot in release_paths("commands.txt") {
        assert_compatible(&snapshot, &commands::snapshot());
    }
}

/// `bench` derives a flag from each configuration key of a benchmark.
#[test]
fn released_plugin_config_keys_are_still_accepted() {
    let kperf = kperf!();
    for snapshot in release_paths("plugins.txt") {
        let names = InterfaceSnapshot::parse(&read_text(&snapshot));
        let names = plugins::plugin_names(&names);
        assert_compatible(&snapshot, &plugins::snapshot(&kperf, names));
    }
}
