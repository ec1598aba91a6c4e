//! Buffers latency samples on the hot path, where inserting into a histogram would be too slow.

use super::{BUCKETS, Bucket, TimeHistogram};

/// From this number of samples, per-bucket counts take less memory than individual samples (two bytes each).
const MOST_SINGLE: usize = 1 << 16;

/// The samples of one interval. The memory is reused for the next interval, so recording allocates only when an
/// interval has more samples than any earlier interval.
#[derive(Debug, Default)]
pub struct TimeLog {
    single: Vec<Bucket>,
    /// Per-bucket counts, used once there are more than [`MAX_SAMPLES`] samples.
    counted: Vec<u64>,
}

impl TimeLog {
    /// Records a value in nanoseconds.
    #[inline]
    pub fn record(&mut self, ns: u64) {
        if self.single.len() == MOST_SINGLE {
            self.count();
        }
        self.single.push(Bucket::of(ns));
    }

    #[cold]
    fn count(&mut self) {
        self.counted.resize(BUCKETS.into(), 0);
        for bucket in self.single.drain(..) {
            if let Some(count) = self.counted.get_mut(usize::from(bucket.number())) {
                *count += 1;
            }
        }
    }

    /// Moves all samples into `histogram`.
    pub fn move_to(&mut self, sum: &mut TimeHistogram) {
        sum.add_buckets(&mut self.single);
        self.single.clear();
        if !self.counted.is_empty() {
            let counts = (0..).map(Bucket::numbered).zip(self.counted.drain(..));
            sum.add(&TimeHistogram::from_counts(counts));
        }
    }
}
