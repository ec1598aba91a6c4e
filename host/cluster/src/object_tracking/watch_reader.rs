//! Reads batches of bytes from a watch, and timestamps them as they are read.

use std::{error::Error, future::poll_fn, pin::Pin, task::Poll, time::Instant};

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Body;
use kperf_text::with_causes;

#[derive(Debug)]
pub(crate) struct Chunk {
    pub(crate) bytes: Bytes,
    /// When the bytes were read.
    pub(crate) read_at: Instant,
    /// The end of the most recent wait for data. The relative arrival times of the bytes read since then are unknown.
    pub(crate) burst_start: Instant,
}

/// Maximum number of bytes that are read and timestamped before parsing starts.
const MAX_BATCH_BYTES: usize = 1 << 20;
const MAX_BATCH_FRAMES: usize = 256;

/// Waits for data, then reads all available frames and timestamps each before parsing. Returns the result of the body
/// if it has ended.
///
/// If the future is dropped, the frames read so far remain in `batch`. `burst_start` is unchanged if data was already
/// available, because that data may have arrived while the previous batch was being parsed.
pub(crate) async fn read_batch(
    body: &mut (impl Body<Data = Bytes, Error: Error + 'static> + Unpin),
    batch: &mut Vec<Chunk>,
    burst_start: &mut Instant,
) -> Option<Result<(), String>> {
    let mut bytes = 0;
    let (mut is_first, mut yielded) = (true, false);
    loop {
        let ready = poll_fn(|context| {
            let mut frame = body.frame();
            Poll::Ready(match Pin::new(&mut frame).poll(context) {
                Poll::Ready(frame) => Some(frame),
                Poll::Pending => None,
            })
        })
        .await;
        let frame = match ready {
            Some(frame) => frame,
            None if !yielded => {
                // The connection is a task on this thread, so yield to let it read more.
                tokio::task::yield_now().await;
                yielded = true;
                continue;
            }
            None if is_first => {
                let frame = body.frame().await;
                *burst_start = Instant::now();
                frame
            }
            None => return None,
        };
        is_first = false;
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
                        read_at: Instant::now(),
                        burst_start: *burst_start,
                    });
                    yielded = false;
                }
            }
        }
        if bytes >= MAX_BATCH_BYTES || batch.len() >= MAX_BATCH_FRAMES {
            return None;
        }
    }
}

#[cfg(test)]
mod tests;
