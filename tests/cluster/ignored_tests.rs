//! An environment variable cannot select ignored tests, so `KPERF_TESTS=all` alone must not pass without them.

use std::env;

#[test]
fn kperf_tests_variable_requires_include_ignored() {
    let expects_all = env::var_os("KPERF_TESTS").is_some_and(|value| !value.is_empty());
    assert!(
        !expects_all || env::args().any(|arg| arg == "--include-ignored"),
        "KPERF_TESTS does not select the ignored tests; run `cargo test --profile quick --workspace -- --include-ignored`"
    );
}
