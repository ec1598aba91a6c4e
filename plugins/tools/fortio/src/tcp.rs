//! Load test of a TCP echo server.

use net_tool::{Host, Metric, Output, ParamError, Plan, Tool, ToolError, names::metric};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::load_params::params;
use crate::{Protocol, parse};

params! {
    /// TCP load test with fortio against an echo server. Measures throughput (req/s) and latency.
    TcpParams, port: 8_078,
}

/// fortio against its own TCP echo server.
#[derive(Clone, Copy, Debug)]
pub struct FortioTcp;

impl Tool for FortioTcp {
    type Params = TcpParams;

    const NAME: &'static str = "fortio_tcp";
    const MAIN_METRIC: &'static str = metric::REQUESTS_PER_SECOND.as_str();

    fn plan(params: &TcpParams, server: &Host) -> Result<Plan, ParamError> {
        let url = format!("tcp://{}", server.with_port(params.port));
        params.load(0).plan(["-tcp-port", "-http-port"], &[], url)
    }

    fn parse(output: &Output) -> Result<Vec<Metric>, ToolError> {
        parse(output, Protocol::Tcp)
    }
}
