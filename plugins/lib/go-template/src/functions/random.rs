//! Deterministic pseudo-random numbers.

use kperf_splitmix::SplitMix64;

/// A SplitMix64 generator: small, and good enough to vary a workload.
pub(super) struct Random(SplitMix64);

impl Random {
    pub(super) fn new(seed: u64) -> Self {
        Self(SplitMix64::new(seed))
    }

    /// Returns a uniformly distributed number from 0 to `count - 1`.
    pub(super) fn below(&mut self, count: u64) -> u64 {
        self.0.below(count)
    }

    pub(super) fn alphanumeric(&mut self, length: usize) -> String {
        self.string_from_alphabet(
            b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ",
            length,
        )
    }

    /// Returns a random string. The alphabet must be ASCII.
    pub(super) fn string_from_alphabet(&mut self, alphabet: &[u8], length: usize) -> String {
        (0..length)
            .map(|_| {
                let index = usize::try_from(self.below(alphabet.len() as u64)).unwrap_or(0);
                char::from(alphabet.get(index).copied().unwrap_or(b'0'))
            })
            .collect()
    }

    /// Returns a number from `low` to `high`, inclusive.
    pub(super) fn between(&mut self, low: i64, high: i64) -> i64 {
        if low >= high {
            return low;
        }
        let span = high.abs_diff(low).saturating_add(1);
        low.wrapping_add_unsigned(self.below(span))
    }
}

/// Hashes a string into a seed with FNV-1a.
pub(super) fn seed_from_str(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}
