//! Runs a command in a container, using the `v4.channel.k8s.io` protocol over a WebSocket.
//!
//! Commands get no input, so the client only reads frames. The first byte of a message identifies its stream.

use std::{io, time::Duration};

use bytes::Bytes;
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt as _, Limited};
use hyper_util::rt::TokioIo;
use kube::client::Body;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::{
    Cluster,
    discovery::Resource,
    error::{ApiFailure, Code},
    resource_path::ResourcePath,
};

const EXEC_TIMEOUT: Duration = Duration::from_secs(600);
/// The key only proves that the server supports WebSockets, so any 16 bytes work.
const WEBSOCKET_KEY: &str = "a3BlcmYtaG9zdC5leGVjLg==";
/// Maximum number of bytes from the end of stderr that an error message includes.
const STDERR_TAIL_BYTES: usize = 500;

/// Frame opcodes (RFC 6455).
const BINARY: u8 = 2;
const CLOSE: u8 = 8;

#[derive(Clone, Debug)]
pub struct Command {
    pub namespace: String,
    pub pod: String,
    pub container: String,
    pub argv: Vec<String>,
}

/// stdin, stdout, stderr, and the command's final `Status`.
type Streams = [Vec<u8>; 4];

impl Cluster {
    /// Runs the command and returns its stdout. A non-zero exit code is an error.
    pub(crate) async fn exec(
        &self,
        pods: &Resource,
        command: &Command,
        max_bytes: usize,
    ) -> Result<Bytes, ApiFailure> {
        let path = ResourcePath::object(pods, &command.namespace, &command.pod, "exec")?.path;
        // Error messages omit the arguments, which may contain a token.
        let request_line = format!("GET {path}");
        let query = form_urlencoded::Serializer::new(String::from("stdout=true&stderr=true"))
            .append_pair("container", &command.container)
            .extend_pairs(command.argv.iter().map(|arg| ("command", arg)))
            .finish();
        let request = Request::get(format!("{path}?{query}"))
            .header(header::CONNECTION, "Upgrade")
            .header(header::UPGRADE, "websocket")
            .header(header::SEC_WEBSOCKET_VERSION, "13")
            .header(header::SEC_WEBSOCKET_KEY, WEBSOCKET_KEY)
            .header(header::SEC_WEBSOCKET_PROTOCOL, "v4.channel.k8s.io")
            .body(Body::empty())
            .map_err(|error| ApiFailure::invalid(format!("{request_line}: {error}")))?;
        let exchange = async {
            let response = self.client().send(request).await;
            let response = response
                .map_err(|error| ApiFailure::from_connection_error(&request_line, &error))?;
            if response.status() != StatusCode::SWITCHING_PROTOCOLS {
                let (head, body) = response.into_parts();
                let body = Limited::new(body, max_bytes).collect().await;
                let body = body.map(|body| body.to_bytes()).unwrap_or_default();
                let status = head.status.as_u16();
                return Err(ApiFailure::from_response(
                    &request_line,
                    status,
                    &head.headers,
                    &body,
                ));
            }
            let socket = hyper::upgrade::on(response).await;
            let socket =
                socket.map_err(|error| ApiFailure::from_connection_error(&request_line, &error))?;
            match read_streams(TokioIo::new(socket), max_bytes).await {
                Ok(Some(streams)) => into_stdout(streams, &command.pod),
                Ok(None) => {
                    let message = format!(
                        "{request_line}: the command's output exceeds the limit of {}",
                        kperf_text::bytes(max_bytes as u64)
                    );
                    Err(ApiFailure::new(Code::TooLarge, message))
                }
                Err(error) => Err(ApiFailure::from_connection_error(&request_line, &error)),
            }
        };
        let result = tokio::time::timeout(EXEC_TIMEOUT, exchange).await;
        result.unwrap_or_else(|_| Err(ApiFailure::timeout(&request_line, EXEC_TIMEOUT)))
    }
}

/// Reads all streams. Returns `None` if their total size exceeds `max_bytes`.
async fn read_streams(
    mut socket: impl AsyncRead + Unpin,
    max_bytes: usize,
) -> io::Result<Option<Streams>> {
    let mut streams = Streams::default();
    let (mut remaining, mut stream) = (max_bytes as u64, 0);
    loop {
        let opcode = match socket.read_u8().await {
            Ok(first) => first & 0x0f,
            // A kubelet may close the connection without sending a close frame.
            Err(_) if !streams[3].is_empty() => CLOSE,
            Err(error) => return Err(error),
        };
        if opcode == CLOSE {
            return Ok(Some(streams));
        }
        let length = match socket.read_u8().await? {
            126 => socket.read_u16().await?.into(),
            127 => socket.read_u64().await?,
            short => u64::from(short),
        };
        let Some(rest) = remaining.checked_sub(length) else {
            return Ok(None);
        };
        remaining = rest;
        let mut payload = vec![0; length as usize];
        socket.read_exact(&mut payload).await?;
        let data = match (opcode, payload.split_first()) {
            (BINARY, Some((first, data))) => {
                stream = usize::from(*first);
                data
            }
            // A continuation frame.
            (0, _) => &payload,
            _ => continue,
        };
        if let Some(stream) = streams.get_mut(stream) {
            stream.extend_from_slice(data);
        }
    }
}

fn into_stdout([_, stdout, stderr, status]: Streams, pod: &str) -> Result<Bytes, ApiFailure> {
    let status: Value = serde_json::from_slice(&status).unwrap_or_default();
    if status["status"] == "Success" {
        return Ok(stdout.into());
    }
    let exit_status = match status.pointer("/details/causes/0") {
        Some(cause) if cause["reason"] == "ExitCode" => {
            format!("exit code {}", cause["message"].as_str().unwrap_or("?"))
        }
        // The status message may repeat the command line.
        _ => "no exit code".to_owned(),
    };
    let (_, stderr_tail) = stderr.split_at(stderr.len().saturating_sub(STDERR_TAIL_BYTES));
    let stderr_tail = String::from_utf8_lossy(stderr_tail);
    let message = format!(
        "the command in pod {pod} failed with {exit_status}: {}",
        stderr_tail.trim()
    );
    Err(ApiFailure::new(Code::Failed, message))
}

#[cfg(test)]
mod tests;
