//! Captured outputs of netperf 2.7.1, intact and corrupted.

use netperf::{TcpRr, TcpStream};

#[test]
fn captured_outputs_parse_as_expected() {
    tool_samples::assert_parses_samples::<TcpRr>();
    tool_samples::assert_parses_samples::<TcpStream>();
}

#[test]
fn rejects_output_of_other_tools_and_test_types() {
    tool_samples::assert_rejects_other_benchmarks::<TcpRr>();
    tool_samples::assert_rejects_other_benchmarks::<TcpStream>();
}

#[test]
fn corrupt_tcp_rr_output_yields_no_bogus_metrics() {
    tool_samples::assert_handles_mutations::<TcpRr>(40_000);
}

#[test]
fn corrupt_tcp_stream_output_yields_no_bogus_metrics() {
    tool_samples::assert_handles_mutations::<TcpStream>(40_000);
}

#[test]
fn rejects_huge_repetitive_output() {
    tool_samples::assert_rejects_large_repetitive_input::<TcpRr>();
    tool_samples::assert_rejects_large_repetitive_input::<TcpStream>();
}
