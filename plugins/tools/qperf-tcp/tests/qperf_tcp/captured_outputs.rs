//! Captured outputs of qperf 0.4.11, intact and corrupted.

use qperf_tcp::QperfTcp;

#[test]
fn captured_outputs_parse_as_expected() {
    tool_samples::assert_parses_samples::<QperfTcp>();
}

#[test]
fn rejects_output_of_other_tools() {
    tool_samples::assert_rejects_other_benchmarks::<QperfTcp>();
}

#[test]
fn corrupt_output_yields_no_bogus_metrics() {
    tool_samples::assert_handles_mutations::<QperfTcp>(40_000);
}

#[test]
fn rejects_huge_repetitive_output() {
    tool_samples::assert_rejects_large_repetitive_input::<QperfTcp>();
}
