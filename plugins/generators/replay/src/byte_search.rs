//! Searches eight bytes at a time. On wasm32 without SIMD, `memchr` searches only four.
//!
//! A mask has the high bit set in the first matching byte of a word. Later bytes may be false positives:
//! <https://graphics.stanford.edu/~seander/bithacks.html#HasLessInWord>

const LOW_BITS: u64 = u64::from_le_bytes([1; 8]);
const HIGH_BITS: u64 = LOW_BITS << 7;

fn less_than(word: u64, limit: u8) -> u64 {
    word.wrapping_sub(LOW_BITS * u64::from(limit)) & !word & HIGH_BITS
}

/// Matches the bytes that a JSON string must escape.
fn needs_escape(word: u64) -> u64 {
    // Flipping bit 1 turns a quotation mark into 0x20, the value after the control characters.
    let quote_or_control = (word ^ (LOW_BITS * 2)).wrapping_sub(LOW_BITS * 0x21);
    let backslash = (word ^ (LOW_BITS * u64::from(b'\\'))).wrapping_sub(LOW_BITS);
    (quote_or_control | backslash) & !word & HIGH_BITS
}

/// Returns the offset of the first line feed or NUL byte.
pub(crate) fn line_end(bytes: &[u8]) -> Option<usize> {
    let (words, _) = bytes.as_chunks::<8>();
    let (blocks, _) = words.as_chunks::<4>();
    let mask = |word| less_than(u64::from_le_bytes(word), b'\n' + 1);
    let is_plain = |&&[a, b, c, d]: &&[_; 4]| mask(a) | mask(b) | mask(c) | mask(d) == 0;
    let start = 32 * blocks.iter().take_while(is_plain).count();
    Some(start + memchr::memchr2(b'\n', 0, bytes.get(start..)?)?)
}

/// Skips to the next quotation mark, backslash or control character.
#[inline(always)]
pub(crate) fn skip_plain_text(mut bytes: &[u8]) -> &[u8] {
    while let Some((word, rest)) = bytes.split_first_chunk() {
        let mask = needs_escape(u64::from_le_bytes(*word));
        if mask != 0 {
            return &bytes[mask.trailing_zeros() as usize / 8..];
        }
        bytes = rest;
    }
    while let [byte, rest @ ..] = bytes
        && !matches!(byte, b'"' | b'\\' | ..b' ')
    {
        bytes = rest;
    }
    bytes
}
