//! Starts and stops a tool's server on a worker, and detects when the server is ready.

use std::{future::Future, time::Duration};

use tokio::{
    net::TcpStream,
    sync::oneshot,
    time::{sleep, timeout},
};

use crate::{
    command::{Process, SERVER_BYTES},
    tool::{Command, ToolError},
};

/// Interval between attempts to connect to a port.
const POLL: Duration = Duration::from_millis(20);
/// Timeout of one connection attempt.
const CONNECT: Duration = Duration::from_secs(1);

/// How to detect that a server is ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Ready {
    /// Ready as soon as it has started.
    AtOnce,
    /// Ready when a TCP connection to this port succeeds.
    Connect(u16),
    /// Ready when its stdout contains this text.
    Line(String),
}

impl Ready {
    pub(crate) fn parse(text: &str) -> Result<Self, ToolError> {
        let port = |port: &str| port.parse().ok().filter(|port| *port > 0);
        if text.is_empty() {
            return Ok(Self::AtOnce);
        }
        let known = match text.split_once(':') {
            Some(("connect", number)) => port(number).map(Self::Connect),
            Some(("line", line)) if !line.is_empty() => Some(Self::Line(line.to_owned())),
            _ => None,
        };
        known.ok_or_else(|| {
            let message =
                format!("invalid readiness check `{text}`: expected connect:PORT or line:TEXT");
            ToolError::new("plan", message)
        })
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Start {
    pub(crate) command: Command,
    pub(crate) ready: Ready,
    /// Address of the worker.
    pub(crate) host: String,
    /// Timeout for the server to become ready.
    pub(crate) limit: Duration,
}

/// Starts a server and waits until it is ready. `stop` cancels the wait and terminates the server.
pub(crate) async fn start(
    start: &Start,
    stop: &mut oneshot::Receiver<()>,
) -> Result<Process, ToolError> {
    let program = &start.command.program;
    let failed = |message: String| ToolError::new("server_failed", message);
    if let Ready::Connect(port) = start.ready
        && connects(&start.host, port).await
    {
        return Err(failed(format!(
            "port {port} on {} is already in use by another {program} or a different program; stop that process first",
            start.host
        )));
    }
    let mut process = Process::start(&start.command, SERVER_BYTES)?;
    let readiness = readiness(&process, start);
    let why = tokio::select! {
        biased;
        () = process.exited() => "exited before it was ready",
        ready = timeout(start.limit, readiness) => match ready {
            Ok(()) => return Ok(process),
            Err(_) => "was not ready in time",
        },
        _ = stop => "was stopped before it was ready",
    };
    let ended = process.finish(None, std::future::ready(())).await;
    Err(failed(format!(
        "server {program} {why}; {}",
        ended.sentence()
    )))
}

fn readiness(process: &Process, start: &Start) -> impl Future<Output = ()> + use<> {
    let mut stdout = process.stdout();
    let Start { ready, host, .. } = start.clone();
    async move {
        match ready {
            Ready::AtOnce => {}
            Ready::Connect(port) => {
                while !connects(&host, port).await {
                    sleep(POLL).await;
                }
            }
            Ready::Line(text) => {
                let found = stdout
                    .wait_for(|kept| String::from_utf8_lossy(&kept.bytes).contains(&text))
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

async fn connects(host: &str, port: u16) -> bool {
    matches!(
        timeout(CONNECT, TcpStream::connect((host, port))).await,
        Ok(Ok(_))
    )
}

#[cfg(test)]
mod tests;
