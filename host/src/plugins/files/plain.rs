//! Normalises text for secret scanning, by removing the bytes that may appear in the middle of a word.

use memchr::memchr3;

/// Text that is normalised incrementally. Line breaks with the following indentation, backslashes and NUL bytes are
/// removed. Text that is wrapped, escaped for JSON or YAML, or encoded in UTF-16 then matches its plain form.
#[derive(Default)]
pub(super) struct Plain {
    bytes: Vec<u8>,
    at: At,
}

#[derive(Clone, Copy, Default)]
enum At {
    #[default]
    Word,
    Backslash,
    LineBreak,
}

impl Plain {
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn push(&mut self, mut text: &[u8]) {
        while let Some((&first, rest)) = text.split_first() {
            (self.at, text) = match (self.at, first) {
                (At::Word, _) => self.push_word(text),
                (at, 0) | (at @ At::LineBreak, b' ' | b'\t' | b'\r' | b'\n') => (at, rest),
                (_, b'\\') => (At::Backslash, rest),
                (At::Backslash, b'n' | b'r' | b't' | b'\r' | b'\n') => (At::LineBreak, rest),
                _ => {
                    self.bytes.push(first);
                    (At::Word, rest)
                }
            };
        }
    }

    /// Appends everything before the next byte to remove, which in most files is a whole line. Returns the text after
    /// that byte.
    fn push_word<'a>(&mut self, text: &'a [u8]) -> (At, &'a [u8]) {
        let length = memchr3(b'\n', b'\\', 0, text).unwrap_or(text.len());
        let (word, rest) = text.split_at(length);
        self.bytes.extend_from_slice(word);
        let Some((left_out, rest)) = rest.split_first() else {
            return (At::Word, rest);
        };
        let at = match left_out {
            b'\n' => {
                self.bytes.pop_if(|last| *last == b'\r');
                At::LineBreak
            }
            b'\\' => At::Backslash,
            _ => At::Word,
        };
        (at, rest)
    }

    /// Discards everything except the last `bytes` bytes.
    pub(super) fn keep_last(&mut self, bytes: usize) {
        let before = self.bytes.len().saturating_sub(bytes);
        self.bytes.drain(..before);
    }
}

#[cfg(test)]
mod tests;
