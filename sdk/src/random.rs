//! Deterministic random numbers: the same seed, shard and entry produce the same requests on every machine.
//!
//! A component has no source of entropy, which keeps runs reproducible. The generator is xoshiro256**, seeded through
//! SplitMix64. Both follow the public-domain reference code by D. Blackman and S. Vigna (<https://prng.di.unimi.it>).
//! The generator is not cryptographically secure.

use kperf_splitmix::SplitMix64;

use crate::batch::Part;

const ALPHANUMERIC: &[u8; 62] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";

/// A seeded pseudo-random number generator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Random {
    state: [u64; 4],
}

/// Returns the 64-bit FNV-1a hash of `bytes`, for deriving seeds and names. It is not resistant to collision attacks,
/// so do not use it for hash tables with untrusted keys.
pub fn digest(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

impl Random {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> Self {
        Self::of(&[seed])
    }

    /// Creates a generator from several words, such as a seed, a shard index and the [`digest`] of a name. The order of
    /// the words matters.
    pub fn of(words: &[u64]) -> Self {
        let seed = words
            .iter()
            .fold(0, |seed, word| SplitMix64::new(seed ^ word).next_u64());
        let mut seeder = SplitMix64::new(seed);
        // SplitMix64 never yields four zeros in a row, the one state xoshiro256** must not have.
        let state = std::array::from_fn(|_| seeder.next_u64());
        Self { state }
    }

    /// Returns 64 random bits.
    #[inline]
    pub fn next_u64(&mut self) -> u64 {
        let [s0, s1, s2, s3] = &mut self.state;
        let result = s1.wrapping_mul(5).rotate_left(7).wrapping_mul(9);
        let shifted = *s1 << 17;
        *s2 ^= *s0;
        *s3 ^= *s1;
        *s1 ^= *s2;
        *s0 ^= *s3;
        *s2 ^= shifted;
        *s3 = s3.rotate_left(45);
        result
    }

    /// Returns a uniformly distributed integer in `0..bound`, or 0 if `bound` is 0.
    ///
    /// Uses the method from D. Lemire, "Fast Random Integer Generation in an Interval" (2019): it multiplies instead of
    /// dividing, and uses rejection sampling to avoid modulo bias.
    #[inline]
    pub fn below(&mut self, bound: u64) -> u64 {
        let mut product = u128::from(self.next_u64()) * u128::from(bound);
        if (product as u64) < bound {
            let threshold = bound.wrapping_neg() % bound;
            while (product as u64) < threshold {
                product = u128::from(self.next_u64()) * u128::from(bound);
            }
        }
        (product >> 64) as u64
    }

    /// Returns a uniformly distributed number in `0.0..1.0`, in steps of 2^-53.
    #[inline]
    pub fn unit(&mut self) -> f64 {
        (self.next_u64() >> 11) as f64 * (1.0 / (1_u64 << 53) as f64)
    }

    /// Returns `true` with the given probability, which is between 0 and 1.
    #[inline]
    pub fn chance(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    /// Appends `length` random ASCII letters and digits to `buffer`.
    ///
    /// Some of the 62 characters are up to 0.4% more likely than others, because speed matters more than uniformity for
    /// payloads.
    pub fn fill_alphanumeric(&mut self, length: usize, buffer: &mut Vec<u8>) {
        buffer.reserve(length);
        let mut remaining = length;
        while remaining > 0 {
            let word = self.next_u64();
            let mut letters = [0; 8];
            let (low, high) = letters.split_at_mut(4);
            for (half, letters) in [(word as u32, low), ((word >> 32) as u32, high)] {
                // Treat each half of the word as a fraction below 1. Its first four base-62 digits select four
                // characters.
                let mut fraction = half;
                for letter in letters {
                    let product = u64::from(fraction) * ALPHANUMERIC.len() as u64;
                    if let Some(&digit) = ALPHANUMERIC.get((product >> 32) as usize) {
                        *letter = digit;
                    }
                    fraction = product as u32;
                }
            }
            let chunk = letters.get(..remaining).unwrap_or(&letters);
            buffer.extend_from_slice(chunk);
            remaining -= chunk.len();
        }
    }

    /// Returns a [`Part`] that writes `length` random ASCII letters and digits to a path or a body.
    pub fn alphanumeric(&mut self, length: usize) -> Alphanumeric<'_> {
        Alphanumeric {
            random: self,
            length,
        }
    }
}

/// Random letters and digits that are generated when they are written. Returned by [`Random::alphanumeric`].
#[derive(Debug)]
pub struct Alphanumeric<'a> {
    random: &'a mut Random,
    length: usize,
}

impl Part for Alphanumeric<'_> {
    fn write(self, buffer: &mut Vec<u8>) {
        self.random.fill_alphanumeric(self.length, buffer);
    }
}

#[cfg(test)]
mod tests;
