//! The part of the plan that all tests share.

use net_tool::{Command, Host, Mesh, ParamError, Plan, Port, Ready};

/// Connection timeout in seconds. netperf has no option for it.
const CONNECT_SECONDS: u32 = 10;

/// Additional time for the tool to start and exit, in seconds.
const MARGIN_SECONDS: u32 = 5;

/// Builds a plan without the client's test-specific arguments.
pub(crate) fn base_plan(
    server: &Host,
    test: &str,
    duration_seconds: u32,
    cpu: bool,
    [port, data_port]: [u16; 2],
) -> Result<Plan, ParamError> {
    ParamError::check_range("durationSeconds", duration_seconds, 1, 86_400)?;
    let control = port.to_string();
    let mut client = Command::new("netperf", ["-H", server.as_str(), "-p", &control]);
    if server.is_ipv4() {
        client.args(["-4"]);
    } else if server.is_ipv6() {
        client.args(["-6"]);
    }
    client.args(["-t", test, "-l", &duration_seconds.to_string(), "-P", "0"]);
    if cpu {
        client.args(["-c", "-C"]);
    }
    Ok(Plan {
        server: Command::new("netserver", ["-D", "-p", &control]),
        client,
        ports: Port::control_and_data(port, data_port)?,
        ready: Ready::Connect { port },
        time_limit_seconds: duration_seconds + CONNECT_SECONDS + MARGIN_SECONDS,
        // netserver starts a process for each client, but there is only one data port.
        one_client_at_a_time: true,
        mesh: Mesh::Unsupported(
            "netperf opens data connections in addition to its control connection",
        ),
    })
}
