//! Backward compatibility of commands, flags (including hidden ones), defaults and allowed values, and of the names and
//! configuration keys of built-in plugins.

use std::path::Path;

use kperf_tests::{
    kperf,
    promise::{Promises, commands, plugins},
};

use super::{kept, text};

#[track_caller]
fn assert_kept(file: &Path, today: &Promises) {
    let broken = Promises::parse(&text(file)).broken_by(today);
    assert!(broken.is_empty(), "{}: {broken:#?}", file.display());
}

#[test]
fn commands_take_what_they_took() {
    for kept in kept("commands.txt") {
        assert_kept(&kept, &commands::promises());
    }
}

/// `bench` derives a flag from each configuration key of a benchmark.
#[test]
fn plugins_take_what_they_took() {
    let kperf = kperf!();
    for kept in kept("plugins.txt") {
        let names = Promises::parse(&text(&kept));
        let names = plugins::names(&names);
        assert_kept(&kept, &plugins::promises(&kperf, names));
    }
}
