//! Captured outputs of iperf3 3.9 to 3.21, intact and corrupted.

use iperf3_tcp::Iperf3Tcp;

#[test]
fn captured_outputs_parse_as_expected() {
    tool_samples::assert_parses_samples::<Iperf3Tcp>();
}

#[test]
fn rejects_output_of_other_tools() {
    tool_samples::assert_rejects_other_benchmarks::<Iperf3Tcp>();
}

#[test]
fn corrupt_output_yields_no_bogus_metrics() {
    tool_samples::assert_handles_mutations::<Iperf3Tcp>(40_000);
}

#[test]
fn rejects_huge_repetitive_output() {
    tool_samples::assert_rejects_large_repetitive_input::<Iperf3Tcp>();
}
