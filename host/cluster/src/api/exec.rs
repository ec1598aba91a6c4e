//! Runs a command in a container, using the `v4.channel.k8s.io` protocol over a WebSocket.
//!
//! Commands get no input, so the client only reads frames. The first byte of a message identifies its stream.

use std::{io, time::Duration};

use bytes::Bytes;
use serde_json::Value;
use tokio::io::AsyncRead;

use super::{
    Cluster,
    discovery::Resource,
    error::{ApiFailure, Code},
    resource_path::ResourcePath,
    streaming::read_frame,
};

const EXEC_TIMEOUT: Duration = Duration::from_secs(600);
/// Maximum number of bytes from the end of stderr that an error message includes.
const STDERR_TAIL_BYTES: usize = 500;

#[derive(Clone, Debug)]
pub struct Command {
    pub namespace: String,
    pub pod: String,
    pub container: String,
    pub argv: Vec<String>,
}

/// stdin, stdout, stderr, and the command's final `Status`.
type Streams = [Vec<u8>; 4];
/// The index of the `Status` in [`Streams`].
const STATUS_STREAM: usize = 3;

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
        let exchange = async {
            let socket = self.open_websocket(&format!("{path}?{query}")).await?;
            match read_streams(socket, max_bytes).await {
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
    let (mut remaining, mut stream_index) = (max_bytes, 0);
    loop {
        let data = match read_frame(&mut socket, &mut stream_index, remaining).await {
            Ok(Some(data)) => data,
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => return Ok(None),
            Err(error) if streams[STATUS_STREAM].is_empty() => return Err(error),
            // A kubelet may close the connection without sending a close frame.
            Ok(None) | Err(_) => return Ok(Some(streams)),
        };
        remaining -= data.len();
        if let Some(stream) = streams.get_mut(stream_index) {
            stream.extend(data);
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
