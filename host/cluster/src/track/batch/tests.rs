use std::{convert::Infallible, task::Context, time::Duration};

use hyper::body::Frame;

use super::*;

/// An endless body that returns `Pending` for the given number of polls.
struct Slow(u32);

impl Body for Slow {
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
async fn what_was_there_at_once_is_so_over_several_batches() {
    let before = Instant::now().checked_sub(Duration::from_secs(1)).unwrap();
    // The reader yields once, so that the connection can read data that has already arrived.
    for (in_vain, is_wait) in [(0, false), (1, false), (2, true)] {
        let (mut body, mut since) = (Slow(in_vain), before);
        let mut batch = Vec::new();
        assert_eq!(read_batch(&mut body, &mut batch, &mut since).await, None);
        assert_eq!(batch.len(), MAX_BATCH_FRAMES);
        assert_eq!(since != before, is_wait, "{in_vain}");
        let first = since;
        batch.clear();
        read_batch(&mut body, &mut batch, &mut since).await;
        assert!(batch.iter().all(|piece| piece.since == first));
    }
}
