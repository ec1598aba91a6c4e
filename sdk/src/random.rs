//! Seeded random choices: the same seed, shard and entry give the same requests, on every machine.
//!
//! A component has no entropy of its own, and a benchmark must not have any. The generator is xoshiro256**, seeded
//! through SplitMix64, both after the public-domain reference code of D. Blackman and S. Vigna
//! (<https://prng.di.unimi.it>). Do not use it for secrets.

use kperf_splitmix::SplitMix64;

use crate::batch::Part;

const ALPHANUMERIC: &[u8; 62] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";

/// A stream of random numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Random {
    state: [u64; 4],
}

/// A 64-bit digest of `bytes` (FNV-1a), for distinguishing streams and names. Do not use it for hash tables that an
/// attacker can fill.
pub fn digest(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

impl Random {
    /// The random numbers for a seed.
    pub fn new(seed: u64) -> Self {
        Self::of(&[seed])
    }

    /// The random numbers for several words, for example seed, shard and the digest of a name. The order of the words
    /// matters.
    pub fn of(words: &[u64]) -> Self {
        let seed = words
            .iter()
            .fold(0, |seed, word| SplitMix64::new(seed ^ word).next_u64());
        let mut seeder = SplitMix64::new(seed);
        // SplitMix64 never yields four zeros in a row, the one state xoshiro256** must not have.
        let state = std::array::from_fn(|_| seeder.next_u64());
        Self { state }
    }

    /// 64 random bits.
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

    /// A whole number from `0` to `bound - 1`, each as likely as any other; 0 for a bound of 0.
    ///
    /// D. Lemire, "Fast Random Integer Generation in an Interval" (2019): a multiplication instead of a
    /// division, and a rejection instead of the bias of a remainder.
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

    /// A number from 0 up to, but not including, 1, in steps of 2^-53.
    #[inline]
    pub fn unit(&mut self) -> f64 {
        (self.next_u64() >> 11) as f64 * (1.0 / (1_u64 << 53) as f64)
    }

    /// True with this probability, from 0 to 1.
    #[inline]
    pub fn chance(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    /// Appends `length` random letters and digits. Some of the 62 are up to 0.4 % more likely than others, because
    /// speed matters more for payloads.
    pub fn fill_alphanumeric(&mut self, length: usize, into: &mut Vec<u8>) {
        into.reserve(length);
        let mut missing = length;
        while missing > 0 {
            let word = self.next_u64();
            let mut letters = [0; 8];
            let (low, high) = letters.split_at_mut(4);
            for (half, letters) in [(word as u32, low), ((word >> 32) as u32, high)] {
                // Take half a word as a fraction below 1. Its first four digits to the base of 62 are four letters.
                let mut fraction = half;
                for letter in letters {
                    let product = u64::from(fraction) * ALPHANUMERIC.len() as u64;
                    if let Some(&digit) = ALPHANUMERIC.get((product >> 32) as usize) {
                        *letter = digit;
                    }
                    fraction = product as u32;
                }
            }
            let wanted = letters.get(..missing).unwrap_or(&letters);
            into.extend_from_slice(wanted);
            missing -= wanted.len();
        }
    }

    /// `length` random letters and digits, as a part of a path or a body.
    pub fn alphanumeric(&mut self, length: usize) -> Alphanumeric<'_> {
        Alphanumeric {
            random: self,
            length,
        }
    }
}

/// Random letters and digits, which are made when they are written; see [`Random::alphanumeric`].
#[derive(Debug)]
pub struct Alphanumeric<'a> {
    random: &'a mut Random,
    length: usize,
}

impl Part for Alphanumeric<'_> {
    fn write(self, into: &mut Vec<u8>) {
        self.random.fill_alphanumeric(self.length, into);
    }
}

#[cfg(test)]
mod tests;
