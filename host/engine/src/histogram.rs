//! Histograms of durations in nanoseconds, from 100 ns to 1 h with three significant digits. Longer durations count as
//! 1 h.
//!
//! The buckets match those of an HdrHistogram with these bounds. Storage is sparse, so a series with few responses
//! takes a few hundred bytes instead of the 216 KiB that all buckets would need.

use std::cmp::Ordering;

mod buckets;
mod encoding;
mod sample_buffer;

pub use buckets::{BUCKET_COUNT, Bucket};
pub use encoding::{DecodeError, decode, decode_exact, encode};
pub use sample_buffer::SampleBuffer;

/// The lowest value that a histogram distinguishes from zero.
pub const LOWEST_NS: u64 = 100;
/// The highest trackable value; larger values are clamped.
pub const HIGHEST_NS: u64 = 3_600_000_000_000;
/// Significant decimal digits.
pub const DIGITS: u8 = 3;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeHistogram {
    /// Non-empty buckets in ascending order.
    counts: Vec<BucketCount>,
    /// Sum of all counts.
    len: u64,
}

/// A bucket index in the upper 16 bits and its count in the lower 48, which takes half the memory of two fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BucketCount(u64);

impl BucketCount {
    const BITS: u32 = 48;
    const MAX: u64 = (1 << Self::BITS) - 1;

    fn new(bucket: Bucket, count: u64) -> Self {
        Self(u64::from(bucket.index()) << Self::BITS | count.min(Self::MAX))
    }

    fn bucket(self) -> Bucket {
        Bucket::from_index((self.0 >> Self::BITS) as u16)
    }

    fn count(self) -> u64 {
        self.0 & Self::MAX
    }
}

impl TimeHistogram {
    /// Builds a histogram from bucket counts. The buckets must be in ascending order.
    pub fn from_counts(counts: impl IntoIterator<Item = (Bucket, u64)>) -> Self {
        let mut histogram = Self::default();
        for (bucket, count) in counts {
            histogram.push(BucketCount::new(bucket, count));
        }
        histogram.counts.shrink_to_fit();
        histogram
    }

    /// Non-empty buckets and their counts, in ascending order.
    pub fn counts(&self) -> impl Iterator<Item = (Bucket, u64)> + '_ {
        self.counts
            .iter()
            .map(|entry| (entry.bucket(), entry.count()))
    }

    /// Adds a count to the last bucket, or as a new last bucket.
    fn push(&mut self, next: BucketCount) {
        match self.counts.last_mut() {
            _ if next.count() == 0 => return,
            Some(last) if last.bucket() == next.bucket() => {
                *last = BucketCount::new(last.bucket(), last.count() + next.count());
            }
            _ => self.counts.push(next),
        }
        self.len = self.len.saturating_add(next.count());
    }

    pub fn add(&mut self, other: &Self) {
        if self.is_empty() {
            return self.clone_from(other);
        }
        // A few buckets are inserted in place. Otherwise the two sorted lists are merged into a new one.
        if other.counts.len() < self.counts.len() / 16 {
            other.counts.iter().for_each(|entry| self.insert(*entry));
            return;
        }
        let mut left = self.counts.iter().copied().peekable();
        let mut right = other.counts.iter().copied().peekable();
        let mut sum = Self {
            counts: Vec::with_capacity(self.counts.len().max(other.counts.len())),
            len: 0,
        };
        loop {
            let take_left = match (left.peek(), right.peek()) {
                (Some(left), Some(right)) => {
                    left.bucket().cmp(&right.bucket()) != Ordering::Greater
                }
                (left, _) => left.is_some(),
            };
            let next = if take_left { left.next() } else { right.next() };
            let Some(next) = next else {
                break;
            };
            sum.push(next);
        }
        *self = sum;
    }

    /// Adds one sample for each element of `buckets`, which may be in any order.
    pub fn add_buckets(&mut self, buckets: &mut [Bucket]) {
        buckets.sort_unstable();
        let sorted = buckets.chunk_by(|bucket, next| bucket == next);
        let sorted = sorted.filter_map(|run| Some((*run.first()?, run.len() as u64)));
        self.add(&Self::from_counts(sorted));
    }

    /// Records a value in nanoseconds.
    pub fn record(&mut self, ns: u64) {
        self.insert(BucketCount::new(Bucket::from_ns(ns), 1));
    }

    fn insert(&mut self, new: BucketCount) {
        let bucket = new.bucket();
        let index = self.counts.partition_point(|entry| entry.bucket() < bucket);
        match self
            .counts
            .get_mut(index)
            .filter(|entry| entry.bucket() == bucket)
        {
            Some(entry) => *entry = BucketCount::new(bucket, entry.count() + new.count()),
            None => self.counts.insert(index, new),
        }
        self.len = self.len.saturating_add(new.count());
    }

    /// Number of samples.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The minimum in nanoseconds; 0 if the histogram is empty.
    #[must_use]
    pub fn min(&self) -> u64 {
        self.counts
            .first()
            .map_or(0, |entry| entry.bucket().lowest())
    }

    /// The maximum in nanoseconds; 0 if the histogram is empty.
    #[must_use]
    pub fn max(&self) -> u64 {
        let last = self.counts.last().map(|entry| entry.bucket());
        // HdrHistogram also returns 0 if all values are in the first bucket (0 to 63 ns).
        let last = last.filter(|bucket| bucket.lowest() > 0);
        last.map_or(0, Bucket::highest)
    }

    /// Arithmetic mean in nanoseconds; 0 if the histogram is empty.
    #[must_use]
    pub fn mean(&self) -> f64 {
        let total = self.len.max(1) as f64;
        let counts = self.counts();
        counts
            .map(|(bucket, count)| bucket.midpoint() as f64 * count as f64 / total)
            .sum()
    }

    /// Standard deviation in nanoseconds; 0 if the histogram is empty.
    #[must_use]
    pub fn stdev(&self) -> f64 {
        let mean = self.mean();
        let squares = self.counts().map(|(bucket, count)| {
            let deviation = bucket.midpoint() as f64 - mean;
            deviation * deviation * count as f64
        });
        (squares.sum::<f64>() / self.len.max(1) as f64).sqrt()
    }

    /// The quantile `q` (0 to 1) in nanoseconds, accurate to three digits. Uses the nearest-rank method, like kperf.
    /// Returns `None` if the histogram is empty.
    #[must_use]
    pub fn quantile(&self, q: f64) -> Option<u64> {
        if self.is_empty() {
            return None;
        }
        if q <= 0.0 {
            return Some(self.min());
        }
        let rank = ((q * self.len as f64).ceil() as u64).clamp(1, self.len);
        let mut cumulative = 0;
        let entry = self.counts().find(|(_, count)| {
            cumulative += count;
            cumulative >= rank
        });
        Some(
            entry
                .map_or(u64::MAX, |(bucket, _)| bucket.highest())
                .min(self.max()),
        )
    }
}

impl Extend<u64> for TimeHistogram {
    fn extend<T: IntoIterator<Item = u64>>(&mut self, values_ns: T) {
        let mut buckets: Vec<Bucket> = values_ns.into_iter().map(Bucket::from_ns).collect();
        self.add_buckets(&mut buckets);
    }
}

impl FromIterator<u64> for TimeHistogram {
    fn from_iter<T: IntoIterator<Item = u64>>(values_ns: T) -> Self {
        let mut histogram = Self::default();
        histogram.extend(values_ns);
        histogram
    }
}

#[cfg(test)]
mod tests;
