//! Decodes the Huffman code of RFC 7541, appendix B. There is no encoder, because requests use plain literals.
//!
//! The code is canonical, so the code lengths define it.

const SYMBOLS: usize = 257;
/// Codes have 5 to 30 bits.
const MAX_CODE_BITS: usize = 30;
/// The end-of-string symbol, which a valid string never contains.
const EOS: u16 = 256;

#[rustfmt::skip]
const CODE_LENGTHS: [u8; SYMBOLS] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28,
    28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
    6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6,
    5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
    13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
    7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
    15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5,
    6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
    24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23,
    21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
    19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
    26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
    30,
];

/// For each code length: the first code, the number of codes, and the position of their symbols.
struct DecodeTable {
    first: [u32; MAX_CODE_BITS + 1],
    count: [u32; MAX_CODE_BITS + 1],
    start: [usize; MAX_CODE_BITS + 1],
    symbols: [u16; SYMBOLS],
}

static DECODE_TABLE: DecodeTable = build_table();

const fn build_table() -> DecodeTable {
    let mut table = DecodeTable {
        first: [0; MAX_CODE_BITS + 1],
        count: [0; MAX_CODE_BITS + 1],
        start: [0; MAX_CODE_BITS + 1],
        symbols: [0; SYMBOLS],
    };
    let (mut next, mut position, mut length) = (0, 0, 1);
    while length <= MAX_CODE_BITS {
        next <<= 1;
        table.first[length] = next;
        table.start[length] = position;
        let mut symbol = 0;
        while symbol < SYMBOLS {
            if CODE_LENGTHS[symbol] as usize == length {
                table.symbols[position] = symbol as u16;
                table.count[length] += 1;
                position += 1;
                next += 1;
            }
            symbol += 1;
        }
        length += 1;
    }
    table
}

/// Returns `None` if the encoding is invalid.
pub(super) fn decode(encoded: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(encoded.len() * 8 / 5);
    for_each_byte(encoded, |byte| {
        out.push(byte);
        Some(())
    })?;
    Some(out)
}

/// Calls `emit` with each decoded byte. Returns `None` if the encoding is invalid, or if `emit` returns `None`.
pub(super) fn for_each_byte(encoded: &[u8], mut emit: impl FnMut(u8) -> Option<()>) -> Option<()> {
    // The bits of the current code read so far, and how many there are.
    let (mut bits, mut length) = (0_u32, 0_usize);
    for byte in encoded {
        for shift in (0..8).rev() {
            bits = (bits << 1) | u32::from((byte >> shift) & 1);
            length += 1;
            let offset = bits.wrapping_sub(*DECODE_TABLE.first.get(length)?);
            if offset < *DECODE_TABLE.count.get(length)? {
                let symbol = *DECODE_TABLE
                    .symbols
                    .get(DECODE_TABLE.start.get(length)? + offset as usize)?;
                if symbol == EOS {
                    return None;
                }
                emit(symbol as u8)?;
                (bits, length) = (0, 0);
            }
        }
    }
    // A string is padded with at most seven bits, all of them ones.
    (length < 8 && bits == (1 << length) - 1).then_some(())
}

#[cfg(test)]
mod tests;
