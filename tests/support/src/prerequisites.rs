//! Checks the prerequisites of tests that are marked `#[ignore = "needs …"]`.

use std::env;

/// Asserts that the programs are in `PATH`.
#[track_caller]
pub fn require_programs(programs: &[&str]) {
    let path = env::var_os("PATH").unwrap_or_default();
    for program in programs {
        assert!(
            env::split_paths(&path).any(|dir| dir.join(program).is_file()),
            "this test needs `{program}`, which is not in PATH; see tests/README.md"
        );
    }
}
