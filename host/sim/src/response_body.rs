//! Response bodies: complete, made of shared parts, streamed by a watch, or aborted by fault injection.

use std::{
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};

use crate::{audit_log::AuditGuard, server::ConnectionState};

/// Delay between sending the first half of a body and aborting it. Data that has not been sent by then is lost.
const ABORT_DELAY: Duration = Duration::from_millis(5);

pub(crate) enum Body {
    Whole(Bytes),
    Parts {
        parts: std::vec::IntoIter<Bytes>,
        remaining_bytes: u64,
    },
    Stream(Stream),
    Aborted {
        first_half: Bytes,
        total_bytes: u64,
        mode: AbortMode,
        timer: Option<Pin<Box<tokio::time::Sleep>>>,
    },
}

/// Chunks that are produced one after another. `None` ends the body.
pub(crate) struct Stream {
    next: NextChunk,
    pub(crate) audit_guard: Option<AuditGuard>,
}

type NextChunk = Pin<Box<dyn Future<Output = Option<(Bytes, Box<dyn ChunkSource>)>> + Send>>;

/// Produces the chunks of a streamed body.
pub(crate) trait ChunkSource: Send {
    /// Returns the next chunk and the source of the remaining chunks.
    fn next(self: Box<Self>) -> NextChunk;
}

/// How fault injection aborts a body.
pub(crate) enum AbortMode {
    /// Only this stream is aborted.
    Truncate,
    /// The whole connection is reset.
    Reset(Arc<ConnectionState>),
}

/// The error that ends a truncated body.
#[derive(Debug, thiserror::Error)]
#[error("the simulator truncated the response (injected fault)")]
pub(crate) struct TruncatedError;

impl Body {
    pub(crate) fn parts(parts: Vec<Bytes>) -> Self {
        let remaining_bytes = parts.iter().map(|p| p.len() as u64).sum();
        Self::Parts {
            parts: parts.into_iter(),
            remaining_bytes,
        }
    }

    pub(crate) fn stream(source: Box<dyn ChunkSource>) -> Self {
        Self::Stream(Stream {
            next: source.next(),
            audit_guard: None,
        })
    }

    /// Length of the body; `None` if it is streamed.
    pub(crate) fn len(&self) -> Option<u64> {
        match self {
            Self::Whole(bytes) => Some(bytes.len() as u64),
            Self::Parts {
                remaining_bytes, ..
            } => Some(*remaining_bytes),
            Self::Stream(_) => None,
            Self::Aborted { total_bytes, .. } => Some(*total_bytes),
        }
    }

    /// The parts of a complete body; empty if it is streamed.
    pub(crate) fn into_parts(self) -> Vec<Bytes> {
        match self {
            Self::Whole(bytes) => vec![bytes],
            Self::Parts { parts, .. } => parts.collect(),
            Self::Stream(_) | Self::Aborted { .. } => Vec::new(),
        }
    }

    /// Sends only the first half of the body, then aborts it as `mode` specifies.
    pub(crate) fn abort_halfway(self, mode: AbortMode) -> Self {
        let Some(total_bytes) = self.len() else {
            // A stream has no length and is aborted before its first byte. A length above 0 makes the body incomplete.
            return Self::Aborted {
                first_half: Bytes::new(),
                total_bytes: 1,
                mode,
                timer: None,
            };
        };
        let bytes = Bytes::from(self.into_parts().concat());
        let half = bytes.len() / 2;
        Self::Aborted {
            first_half: bytes.slice(..half),
            total_bytes,
            mode,
            timer: None,
        }
    }
}

impl HttpBody for Body {
    type Data = Bytes;
    type Error = TruncatedError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, TruncatedError>>> {
        match &mut *self {
            Self::Whole(bytes) => {
                if bytes.is_empty() {
                    return Poll::Ready(None);
                }
                Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes)))))
            }
            Self::Parts {
                parts,
                remaining_bytes,
            } => match parts.next() {
                Some(part) => {
                    *remaining_bytes -= part.len() as u64;
                    Poll::Ready(Some(Ok(Frame::data(part))))
                }
                None => Poll::Ready(None),
            },
            Self::Stream(stream) => match stream.next.as_mut().poll(cx) {
                Poll::Pending => Poll::Pending,
                Poll::Ready(None) => {
                    *self = Self::Whole(Bytes::new());
                    Poll::Ready(None)
                }
                Poll::Ready(Some((chunk, source))) => {
                    stream.next = source.next();
                    Poll::Ready(Some(Ok(Frame::data(chunk))))
                }
            },
            Self::Aborted {
                first_half,
                mode,
                timer,
                ..
            } => {
                if !first_half.is_empty() {
                    return Poll::Ready(Some(Ok(Frame::data(std::mem::take(first_half)))));
                }
                let timer = timer.get_or_insert_with(|| Box::pin(tokio::time::sleep(ABORT_DELAY)));
                if timer.as_mut().poll(cx).is_pending() {
                    return Poll::Pending;
                }
                match mode {
                    AbortMode::Truncate => Poll::Ready(Some(Err(TruncatedError))),
                    AbortMode::Reset(connection) => {
                        connection.reset();
                        // Wait forever: the reset closes the connection, which drops this body.
                        Poll::Pending
                    }
                }
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Whole(bytes) => bytes.is_empty(),
            Self::Parts {
                remaining_bytes, ..
            } => *remaining_bytes == 0,
            Self::Stream(_) | Self::Aborted { .. } => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        self.len()
            .map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}
