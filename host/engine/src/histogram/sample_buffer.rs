//! Buffers latency samples on the hot path, where inserting into a histogram would be too slow.

use super::{BUCKET_COUNT, Bucket, TimeHistogram};

/// From this number of samples, per-bucket counts take less memory than individual samples (two bytes each).
const MAX_SAMPLES: usize = 1 << 16;
/// With more samples, counting them in all buckets is faster than sorting them.
const MAX_SORTED_SAMPLES: usize = 1 << 12;

/// The samples of one interval. The memory is reused for the next interval, so recording allocates only when an
/// interval has more samples than any earlier interval.
#[derive(Debug, Default)]
pub struct SampleBuffer {
    samples: Vec<Bucket>,
    /// Per-bucket counts, used once there are more than [`MAX_SAMPLES`] samples, and while many samples are drained.
    bucket_counts: Vec<u64>,
}

impl SampleBuffer {
    /// Records a value in nanoseconds.
    #[inline]
    pub fn record(&mut self, ns: u64) {
        if self.samples.len() == MAX_SAMPLES {
            self.compact();
        }
        self.samples.push(Bucket::from_ns(ns));
    }

    #[cold]
    fn compact(&mut self) {
        self.bucket_counts.resize(BUCKET_COUNT.into(), 0);
        for bucket in self.samples.drain(..) {
            if let Some(count) = self.bucket_counts.get_mut(usize::from(bucket.index())) {
                *count += 1;
            }
        }
    }

    /// Moves all samples into `histogram`.
    pub fn drain_into(&mut self, histogram: &mut TimeHistogram) {
        let recording_capacity = self.bucket_counts.capacity();
        if self.samples.len() > MAX_SORTED_SAMPLES {
            self.compact();
        }
        histogram.add_buckets(&mut self.samples);
        self.samples.clear();
        if !self.bucket_counts.is_empty() {
            let counts = (0..)
                .map(Bucket::from_index)
                .zip(self.bucket_counts.drain(..));
            histogram.add(&TimeHistogram::from_counts(counts));
            self.bucket_counts.shrink_to(recording_capacity);
        }
    }
}
