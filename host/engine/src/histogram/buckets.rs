//! HdrHistogram's bucket layout for the bounds in `super`. Three significant digits need 2,048 sub-buckets, and each
//! power of two above the smallest unit adds half that number.

use super::{HIGHEST_NS, LOWEST_NS};

const HALF_BITS: u32 = 10;
const HALF: u64 = 1 << HALF_BITS;
const UNIT_BITS: u32 = LOWEST_NS.ilog2();
/// The highest bit of [`HIGHEST_NS`], counted in units of `1 << UNIT_BITS` nanoseconds.
const TOP_BIT: u32 = (HIGHEST_NS >> UNIT_BITS).ilog2();
pub const BUCKET_COUNT: u16 = ((TOP_BIT - HALF_BITS + 2) << HALF_BITS) as u16;

/// A range of values that are equal to three significant digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bucket(u16);

impl Bucket {
    /// The bucket that contains a value in nanoseconds.
    #[inline]
    #[must_use]
    pub fn from_ns(ns: u64) -> Self {
        let units = (ns >> UNIT_BITS).min((2 << TOP_BIT) - 1);
        let power = units.max(HALF).ilog2() - HALF_BITS;
        Self(((u64::from(power) << HALF_BITS) + (units >> power)) as u16)
    }

    /// The bucket with this index, or the last bucket if the index is too high.
    #[must_use]
    pub fn from_index(index: u16) -> Self {
        Self(index.min(BUCKET_COUNT - 1))
    }

    /// Zero-based index of the bucket.
    #[must_use]
    pub fn index(self) -> u16 {
        self.0
    }

    /// Base-2 logarithm of the bucket's width in nanoseconds.
    fn width_bits(self) -> u32 {
        UNIT_BITS + (u32::from(self.0) >> HALF_BITS).saturating_sub(1)
    }

    /// The lowest value in the bucket, in nanoseconds.
    #[must_use]
    pub fn lowest(self) -> u64 {
        let index = u64::from(self.0);
        let units = if index < 2 * HALF {
            index
        } else {
            index % HALF + HALF
        };
        units << self.width_bits()
    }

    /// The highest value in the bucket, in nanoseconds.
    #[must_use]
    pub fn highest(self) -> u64 {
        self.lowest() + (1 << self.width_bits()) - 1
    }

    /// The midpoint of the bucket in nanoseconds. It represents all samples of the bucket when the mean is computed.
    #[must_use]
    pub fn midpoint(self) -> u64 {
        self.lowest() + (1 << self.width_bits() >> 1)
    }
}
