//! Captured outputs of fortio 1.38 and 1.60, intact and corrupted.

use fortio::{FortioHttp, FortioTcp};

#[test]
fn captured_outputs_parse_as_expected() {
    tool_samples::assert_parses_samples::<FortioTcp>();
    tool_samples::assert_parses_samples::<FortioHttp>();
}

#[test]
fn rejects_output_of_other_tools_and_protocols() {
    tool_samples::assert_rejects_other_benchmarks::<FortioTcp>();
    tool_samples::assert_rejects_other_benchmarks::<FortioHttp>();
}

#[test]
fn corrupt_tcp_output_yields_no_bogus_metrics() {
    tool_samples::assert_handles_mutations::<FortioTcp>(40_000);
}

#[test]
fn corrupt_http_output_yields_no_bogus_metrics() {
    tool_samples::assert_handles_mutations::<FortioHttp>(40_000);
}

#[test]
fn rejects_huge_repetitive_output() {
    tool_samples::assert_rejects_large_repetitive_input::<FortioTcp>();
    tool_samples::assert_rejects_large_repetitive_input::<FortioHttp>();
}
