//! Reads batches of bytes from a watch, and timestamps them as they are read.

use std::{error::Error, future::poll_fn, pin::Pin, task::Poll, time::Instant};

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame};
use kperf_text::with_causes;

#[derive(Debug)]
pub(crate) struct Chunk {
    pub(crate) bytes: Bytes,
    /// When the bytes were read.
    pub(crate) read_at: Instant,
    /// The first read after the watch last had no data. The relative arrival times of the bytes read since then are unknown.
    pub(crate) burst_start: Instant,
}

/// Maximum number of bytes that are read and timestamped before parsing starts.
const MAX_BATCH_BYTES: usize = 1 << 20;
const MAX_BATCH_FRAMES: usize = 256;

/// Waits for data, then reads all available frames and timestamps each before parsing. Returns the result of the body
/// if it has ended.
///
/// If the future is dropped, the frames read so far remain in `batch`. `burst_start` is `None` after all available data
/// was read, because any further data has arrived later.
pub(crate) async fn read_batch(
    body: &mut (impl Body<Data = Bytes, Error: Error + 'static> + Unpin),
    batch: &mut Vec<Chunk>,
    burst_start: &mut Option<Instant>,
) -> Option<Result<(), String>> {
    let mut bytes = 0;
    loop {
        let frame = if burst_start.is_none() {
            body.frame().await
        } else if let Poll::Ready(frame) = poll_available(body).await {
            frame
        } else {
            *burst_start = None;
            return None;
        };
        let read_at = Instant::now();
        match frame {
            None => return Some(Ok(())),
            Some(Err(error)) => {
                return Some(Err(format!("watch interrupted: {}", with_causes(&error))));
            }
            Some(Ok(frame)) => {
                if let Ok(data) = frame.into_data() {
                    bytes += data.len();
                    batch.push(Chunk {
                        bytes: data,
                        read_at,
                        burst_start: *burst_start.get_or_insert(read_at),
                    });
                }
            }
        }
        if bytes >= MAX_BATCH_BYTES || batch.len() >= MAX_BATCH_FRAMES {
            return None;
        }
    }
}

/// Returns the next frame if it has already arrived.
async fn poll_available<B: Body + Unpin>(
    body: &mut B,
) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
    let first = poll_fn(|context| Poll::Ready(Pin::new(&mut *body).poll_frame(context))).await;
    if first.is_ready() {
        return first;
    }
    // The connection is a task on this thread, so yield to let it read more.
    tokio::task::yield_now().await;
    poll_fn(|context| Poll::Ready(Pin::new(&mut *body).poll_frame(context))).await
}

#[cfg(test)]
mod tests;
