use std::{convert::Infallible, task::Context, time::Duration};

use hyper::body::Frame;

use super::*;

/// An endless body that returns `Pending` for the given number of polls.
struct DelayedBody(u32);

impl Body for DelayedBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if self.0 == 0 {
            return Poll::Ready(Some(Ok(Frame::data(Bytes::from_static(b"x")))));
        }
        self.0 -= 1;
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

#[tokio::test]
async fn new_read_burst_starts_only_after_the_watch_had_no_data() {
    let before = Instant::now().checked_sub(Duration::from_secs(1)).unwrap();
    // The reader yields once, so that the connection can read data that has already arrived.
    for (pending_polls, is_new_burst) in [(0, false), (1, false), (2, true)] {
        let (mut body, mut burst_start) = (DelayedBody(pending_polls), Some(before));
        let mut batch = Vec::new();
        while batch.len() < MAX_BATCH_FRAMES {
            assert_eq!(
                read_batch(&mut body, &mut batch, &mut burst_start).await,
                None
            );
        }
        assert_eq!(burst_start != Some(before), is_new_burst, "{pending_polls}");
        // A full batch does not end the burst.
        let first = burst_start;
        batch.clear();
        read_batch(&mut body, &mut batch, &mut burst_start).await;
        assert!(batch.iter().all(|chunk| Some(chunk.burst_start) == first));
    }
}
