//! Requests whose responses are streams: large bodies and WebSockets. They have no retries and no timeout.

use std::io;

use bytes::Bytes;
use http::{Request, Response, header, request::Builder};
use http_body_util::{BodyExt as _, Limited, combinators::UnsyncBoxBody};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use kube::client::Body;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::{Cluster, error::ApiFailure};

const MAX_ERROR_BYTES: usize = 1 << 20;
/// The key only proves that the server supports WebSockets, so any 16 bytes work.
const WEBSOCKET_KEY: &str = "a3BlcmYtaG9zdC5leGVjLg==";

/// Frame opcodes (RFC 6455).
const CONTINUATION: u8 = 0;
pub(super) const BINARY: u8 = 2;
const CLOSE: u8 = 8;

pub(crate) type StreamedResponse = Response<UnsyncBoxBody<Bytes, io::Error>>;

impl Cluster {
    /// Sends a GET request with the headers of `request`.
    pub(crate) async fn open(
        &self,
        uri: &str,
        request: Builder,
    ) -> Result<StreamedResponse, ApiFailure> {
        let request = request.uri(uri).body(Body::empty());
        let request = request
            .map_err(|error| ApiFailure::invalid(format!("{}: {error}", request_line(uri))))?;
        let response = self.client().send(request).await;
        let response = response
            .map_err(|error| ApiFailure::from_connection_error(&request_line(uri), &error))?;
        let response = response.map(|body| body.map_err(io::Error::other).boxed_unsync());
        check_status(uri, response).await
    }

    /// Opens a WebSocket with the protocol `v4.channel.k8s.io`.
    pub(super) async fn open_websocket(&self, uri: &str) -> Result<TokioIo<Upgraded>, ApiFailure> {
        let request = Request::builder()
            .header(header::CONNECTION, "Upgrade")
            .header(header::UPGRADE, "websocket")
            .header(header::SEC_WEBSOCKET_VERSION, "13")
            .header(header::SEC_WEBSOCKET_KEY, WEBSOCKET_KEY)
            .header(header::SEC_WEBSOCKET_PROTOCOL, "v4.channel.k8s.io");
        hyper::upgrade::on(self.open(uri, request).await?)
            .await
            .map(TokioIo::new)
            .map_err(|error| ApiFailure::from_connection_error(&request_line(uri), &error))
    }
}

/// Error messages omit the query, which may contain a token.
fn request_line(uri: &str) -> String {
    format!("GET {}", uri.split('?').next().unwrap_or_default())
}

/// A redirect is an error too.
pub(crate) async fn check_status(
    uri: &str,
    response: StreamedResponse,
) -> Result<StreamedResponse, ApiFailure> {
    let status = response.status().as_u16();
    if status < 300 {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let body = Limited::new(body, MAX_ERROR_BYTES).collect().await;
    let mut body = body.map(|body| body.to_bytes()).unwrap_or_default();
    // HTML would make the error message unreadable.
    if body.trim_ascii_start().starts_with(b"<") {
        body = Bytes::from(head.status.canonical_reason().unwrap_or("an HTML page"));
    }
    let failure = ApiFailure::from_response(&request_line(uri), status, &head.headers, &body);
    Err(failure)
}

/// Returns the data of the next frame, or `None` for a close frame. The first byte of a message sets `channel`.
pub(super) async fn read_frame(
    socket: &mut (impl AsyncRead + Unpin),
    channel: &mut usize,
    max_bytes: usize,
) -> io::Result<Option<Vec<u8>>> {
    let opcode = socket.read_u8().await? & 0x0f;
    if opcode == CLOSE {
        return Ok(None);
    }
    // The lengths 126 and 127 announce a 16-bit and a 64-bit length. A server never sets the mask bit of this byte.
    let length = match socket.read_u8().await? {
        126 => socket.read_u16().await?.into(),
        127 => socket.read_u64().await?,
        short => u64::from(short),
    };
    if length > max_bytes as u64 {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let mut payload = vec![0; length as usize];
    socket.read_exact(&mut payload).await?;
    match opcode {
        BINARY if length > 0 => *channel = payload.remove(0).into(),
        CONTINUATION => {}
        // Other frames, such as pings, have no data of a channel.
        _ => payload.clear(),
    }
    Ok(Some(payload))
}
