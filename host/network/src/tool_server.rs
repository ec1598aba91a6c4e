//! Starts and stops a tool's server on a worker, and detects when the server is ready.

use std::{future::Future, time::Duration};

use tokio::{
    net::TcpStream,
    sync::oneshot,
    time::{sleep, timeout},
};

use crate::{
    benchmark_tool::{Command, ToolError},
    tool_process::{MAX_SERVER_OUTPUT_BYTES, Process},
};

/// Interval between attempts to connect to a port.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Timeout of one connection attempt.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// How to detect that a server is ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReadinessCheck {
    /// Ready as soon as it has started.
    Immediate,
    /// Ready when a TCP connection to this port succeeds.
    Connect(u16),
    /// Ready when its stdout contains this text.
    Line(String),
}

impl ReadinessCheck {
    pub(crate) fn parse(text: &str) -> Result<Self, ToolError> {
        let port = |port: &str| port.parse().ok().filter(|port| *port > 0);
        if text.is_empty() {
            return Ok(Self::Immediate);
        }
        let check = match text.split_once(':') {
            Some(("connect", number)) => port(number).map(Self::Connect),
            Some(("line", line)) if !line.is_empty() => Some(Self::Line(line.to_owned())),
            _ => None,
        };
        check.ok_or_else(|| {
            let message =
                format!("invalid readiness check `{text}`: expected connect:PORT or line:TEXT");
            ToolError::new("plan", message)
        })
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ServerConfig {
    pub(crate) command: Command,
    pub(crate) ready: ReadinessCheck,
    /// Address of the worker.
    pub(crate) host: String,
    /// Timeout for the server to become ready.
    pub(crate) ready_timeout: Duration,
}

/// Starts a server and waits until it is ready. `stop` cancels the wait and terminates the server.
pub(crate) async fn start(
    config: &ServerConfig,
    stop: &mut oneshot::Receiver<()>,
) -> Result<Process, ToolError> {
    let program = &config.command.program;
    let server_error = |message: String| ToolError::new("server_failed", message);
    if let ReadinessCheck::Connect(port) = config.ready
        && can_connect(&config.host, port).await
    {
        return Err(server_error(format!(
            "port {port} on {} is already in use, possibly by another {program} process; stop the process that uses the port",
            config.host
        )));
    }
    let mut process = Process::spawn(&config.command, MAX_SERVER_OUTPUT_BYTES)?;
    let readiness = wait_until_ready(&process, config);
    let reason = tokio::select! {
        biased;
        () = process.exited() => "exited before it was ready",
        ready = timeout(config.ready_timeout, readiness) => match ready {
            Ok(()) => return Ok(process),
            Err(_) => "was not ready before the readiness timeout",
        },
        _ = stop => "was stopped before it was ready",
    };
    let result = process.finish(None, std::future::ready(())).await;
    Err(server_error(format!(
        "server {program} {reason}; {}",
        result.describe()
    )))
}

fn wait_until_ready(process: &Process, config: &ServerConfig) -> impl Future<Output = ()> + use<> {
    let mut stdout = process.stdout();
    let ServerConfig { ready, host, .. } = config.clone();
    async move {
        match ready {
            ReadinessCheck::Immediate => {}
            ReadinessCheck::Connect(port) => {
                while !can_connect(&host, port).await {
                    sleep(POLL_INTERVAL).await;
                }
            }
            ReadinessCheck::Line(text) => {
                let found = stdout
                    .wait_for(|captured| String::from_utf8_lossy(&captured.bytes).contains(&text))
                    .await
                    .is_ok();
                if !found {
                    // Stdout is closed, so the line can no longer appear. Wait until the server exits or the timeout
                    // expires.
                    std::future::pending::<()>().await;
                }
            }
        }
    }
}

async fn can_connect(host: &str, port: u16) -> bool {
    matches!(
        timeout(CONNECT_TIMEOUT, TcpStream::connect((host, port))).await,
        Ok(Ok(_))
    )
}

#[cfg(test)]
mod tests;
