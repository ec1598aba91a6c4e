//! Measures transaction rate and bandwidth between two hosts with netperf: command lines and output parsing.
//!
//! A result has one of four layouts: `NAME=value` lines (`-k`, which the plans request), comma-separated values with a
//! header line (`-o`), columns with headers (`-O`), and the classic table of each test. `-P 0` omits headers and units;
//! only in that case are the client's arguments used to interpret the values. Version 2.7.1 is supported.

mod args_parser;
mod base_command_plan;
mod classic_output;
mod error_messages;
mod result_fields;
mod tabular_output;
mod tcp_rr;
mod tcp_stream;

pub use tcp_rr::{RrParams, TcpRr};
pub use tcp_stream::{Direction, StreamParams, TcpStream};

use multi_plugin::tool::{Tool, Tools};
use net_tool::Component;

struct Netperf;

impl Tools for Netperf {
    const ALL: &'static [Tool] = &[
        Tool::new::<Component<TcpRr>>(
            "netperf_tcp_rr",
            "Measures transaction rate and latency between two hosts with netperf.",
        ),
        Tool::new::<Component<TcpStream>>(
            "netperf_tcp_stream",
            "Measures bandwidth between two hosts with netperf.",
        ),
    ];
}

multi_plugin::export_tools!(Netperf);
