//! Connects to a port of a pod, using the `v4.channel.k8s.io` protocol over a WebSocket.

use std::io;

use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream},
    task::JoinHandle,
};

use super::{
    ApiFailure, Cluster,
    streaming::{BINARY, read_frame},
};

const BUFFER_BYTES: usize = 64 << 10;
const MAX_FRAME_BYTES: usize = 1 << 20;
/// Requests are small, so the client sends only frames with a 7-bit length, which includes the channel.
const MAX_SENT_BYTES: usize = 124;
const FINAL: u8 = 0x80;
const MASKED: u8 = 0x80;
const DATA_CHANNEL: u8 = 0;

impl Cluster {
    /// Also returns a task that ends with the connection, and yields the kubelet's error message if there is one.
    pub(crate) async fn port_forward(
        &self,
        pod_path: &str,
        port: &str,
    ) -> Result<(DuplexStream, JoinHandle<Option<String>>), ApiFailure> {
        let uri = format!("{pod_path}/portforward?ports={port}");
        let (from_pod, to_pod) = tokio::io::split(self.open_websocket(&uri).await?);
        let (stream, peer) = tokio::io::duplex(BUFFER_BYTES);
        let (from_client, to_client) = tokio::io::split(peer);
        let relay = tokio::spawn(async {
            tokio::select! {
                error = receive(from_pod, to_client) => error,
                Ok(()) = send(from_client, to_pod) => None,
            }
        });
        Ok((stream, relay))
    }
}

async fn send(
    mut client: impl AsyncRead + Unpin,
    mut pod: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut buffer = [0; MAX_SENT_BYTES];
    while let length @ 1.. = client.read(&mut buffer).await? {
        // A client must mask its frames. A key of zeros leaves the payload unchanged.
        let header = [FINAL | BINARY, MASKED | (length as u8 + 1), 0, 0, 0, 0];
        let frame = [&header[..], &[DATA_CHANNEL], &buffer[..length]].concat();
        pod.write_all(&frame).await?;
        pod.flush().await?;
    }
    Ok(())
}

async fn receive(
    mut pod: impl AsyncRead + Unpin,
    mut client: impl AsyncWrite + Unpin,
) -> Option<String> {
    // The first message of the data channel and of the error channel is the port number.
    let (mut channel, mut has_port) = (0, [false; 2]);
    while let Ok(Some(data)) = read_frame(&mut pod, &mut channel, MAX_FRAME_BYTES).await {
        if data.is_empty() || !std::mem::replace(has_port.get_mut(channel)?, true) {
            continue;
        }
        if channel != usize::from(DATA_CHANNEL) {
            return Some(root_cause(&String::from_utf8_lossy(&data)).to_owned());
        }
        client.write_all(&data).await.ok()?;
    }
    None
}

/// Shortens a chain of Go errors. containerd appends a second chain, for its attempt with IPv6.
fn root_cause(error: &str) -> &str {
    let chain = error.split(" IPv6 ").next().unwrap_or(error);
    chain.rsplit(": ").next().unwrap_or(chain).trim()
}

#[cfg(test)]
mod tests;
