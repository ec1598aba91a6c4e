//! Fuzzes the output parsers of network tools: arbitrary text yields an error or finite, non-negative metrics.
#![no_main]

use fortio::{FortioHttp, FortioTcp};
use iperf3_tcp::Iperf3Tcp;
use libfuzzer_sys::fuzz_target;
use net_tool::{Exit, Output, Tool};
use netperf::{TcpRr, TcpStream};
use qperf_tcp::QperfTcp;

fn check_parser<T: Tool>(output: &Output) {
    for metric in T::parse(output).unwrap_or_default() {
        assert!(
            metric.value.is_finite() && metric.value >= 0.0,
            "{metric:?}"
        );
    }
}

fuzz_target!(|text: &str| {
    let (stdout, stderr) = text.split_once('\0').unwrap_or((text, ""));
    let output = Output {
        stdout: stdout.to_owned(),
        stderr: stderr.to_owned(),
        exit: Exit::Code(0),
        ..Output::default()
    };
    check_parser::<Iperf3Tcp>(&output);
    check_parser::<TcpRr>(&output);
    check_parser::<TcpStream>(&output);
    check_parser::<QperfTcp>(&output);
    check_parser::<FortioHttp>(&output);
    check_parser::<FortioTcp>(&output);
});
