//! Generates names and uids.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::faults::mix;

/// No vowels and no characters that look alike, as in the real server.
const ALPHABET: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";
/// Maximum length of the prefix of a generated name.
const MAX_PREFIX: usize = 58;

/// Converts a random number to letters for a name.
pub(crate) fn letters(mut random: u64) -> impl Iterator<Item = char> {
    std::iter::repeat_with(move || {
        let index = usize::try_from(random % ALPHABET.len() as u64).unwrap_or(0);
        random /= ALPHABET.len() as u64;
        ALPHABET.get(index).copied().map_or('x', char::from)
    })
}

/// Appends five random letters to a prefix.
pub(crate) fn random_name(prefix: &str, random: u64) -> String {
    let prefix = prefix.chars().take(MAX_PREFIX);
    prefix.chain(letters(random).take(5)).collect()
}

/// A string hash that is stable across runs.
pub(crate) fn hash(text: &str, seed: u64) -> u64 {
    text.bytes()
        .fold(seed, |state, byte| mix(state ^ u64::from(byte)))
}

/// The source of the uids of one server.
#[derive(Debug, Default)]
pub(crate) struct Uids(AtomicU64);

impl Uids {
    /// A version 4 UUID. It is unique within the server, but can be guessed.
    pub(crate) fn generate(&self) -> String {
        let n = self.0.fetch_add(1, Ordering::Relaxed) + 1;
        let (a, b) = (mix(n), mix(n ^ 0x5bd1_e995_9e37_79b9));
        format!(
            "{:08x}-{:04x}-4{:03x}-{:04x}-{:012x}",
            a >> 32,
            (a >> 16) & 0xffff,
            a & 0xfff,
            0x8000 | ((b >> 48) & 0x3fff),
            b & 0xffff_ffff_ffff
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uids_are_unique_v4_uuids() {
        let uids = Uids::default();
        let (a, b) = (uids.generate(), uids.generate());
        assert_ne!(a, b);
        assert_eq!(a.len(), 36);
        assert_eq!(&a[14..15], "4");
    }
}
