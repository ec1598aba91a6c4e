//! Opt-in for tests that need more than Rust.
//!
//! By default such a test is skipped before it looks for, builds or starts anything. With `KPERF_TESTS=all` it runs,
//! and fails if a prerequisite is missing.

use std::{
    env,
    io::{self, Write as _},
    thread,
};

/// The environment variable that enables all tests. Its only valid value is `all`.
pub const TESTS_ENV_VAR: &str = "KPERF_TESTS";

/// Returns true if the calling test should return immediately because `KPERF_TESTS=all` is not set. In that case,
/// prints a line to stderr that names what the test needs.
pub fn skip(needs: &str) -> bool {
    let value = env::var_os(TESTS_ENV_VAR).unwrap_or_default();
    if value == "all" {
        return false;
    }
    assert!(
        value.is_empty(),
        "invalid {TESTS_ENV_VAR}={}: the only valid value is `all`",
        value.display()
    );
    // Bypass eprintln!, because libtest discards the captured output of passing tests. CI parses these lines, and a
    // single write keeps those of concurrent tests apart.
    let line = skip_message(&current_test_name(), needs) + "\n";
    io::stderr().write_all(line.as_bytes()).ok();
    true
}

/// Like [`skip`], for a test that needs the given programs. If the test is enabled, asserts that they are in `PATH`.
#[track_caller]
pub fn skip_without(programs: &[&str]) -> bool {
    if skip(&programs.join(" and ")) {
        return true;
    }
    for program in programs {
        let path = env::var_os("PATH").unwrap_or_default();
        assert!(
            env::split_paths(&path).any(|dir| dir.join(program).is_file()),
            "`{program}` is not installed, but {TESTS_ENV_VAR}=all requires it"
        );
    }
    false
}

/// Returns the name of the calling test, taken from its thread. With a single test thread, libtest prints the name
/// itself.
fn current_test_name() -> String {
    let thread = thread::current();
    match thread.name().and_then(|name| name.rsplit("::").next()) {
        None | Some("main") => "this test".to_owned(),
        Some(name) => name.to_owned(),
    }
}

fn skip_message(test: &str, needs: &str) -> String {
    format!("skipped: {test}: needs {needs}; {TESTS_ENV_VAR}=all runs it")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skip_message_names_the_test() {
        assert_eq!(
            skip_message(&current_test_name(), "kubectl"),
            "skipped: skip_message_names_the_test: needs kubectl; KPERF_TESTS=all runs it"
        );
    }
}
