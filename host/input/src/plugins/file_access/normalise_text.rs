//! Normalises text for secret scanning, by removing the bytes that may appear in the middle of a word.

use memchr::memchr3;

/// Text that is normalised incrementally. Line breaks with the following indentation, backslashes and NUL bytes are
/// removed. Text that is wrapped, escaped for JSON or YAML, or encoded in UTF-16 then matches its plain form.
#[derive(Default)]
pub(super) struct NormalisedText {
    bytes: Vec<u8>,
    state: State,
}

#[derive(Clone, Copy, Default)]
enum State {
    #[default]
    Word,
    Backslash,
    LineBreak,
}

impl NormalisedText {
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn push(&mut self, mut text: &[u8]) {
        while let Some((&first, rest)) = text.split_first() {
            (self.state, text) = match (self.state, first) {
                (State::Word, _) => self.push_word(text),
                (state, 0) | (state @ State::LineBreak, b' ' | b'\t' | b'\r' | b'\n') => {
                    (state, rest)
                }
                (_, b'\\') => (State::Backslash, rest),
                (State::Backslash, b'n' | b'r' | b't' | b'\r' | b'\n') => (State::LineBreak, rest),
                _ => {
                    self.bytes.push(first);
                    (State::Word, rest)
                }
            };
        }
    }

    /// Appends everything before the next byte to remove, which in most files is a whole line. Returns the text after
    /// that byte.
    fn push_word<'a>(&mut self, text: &'a [u8]) -> (State, &'a [u8]) {
        let length = memchr3(b'\n', b'\\', 0, text).unwrap_or(text.len());
        let (word, rest) = text.split_at(length);
        self.bytes.extend_from_slice(word);
        let Some((removed, rest)) = rest.split_first() else {
            return (State::Word, rest);
        };
        let state = match removed {
            b'\n' => {
                self.bytes.pop_if(|last| *last == b'\r');
                State::LineBreak
            }
            b'\\' => State::Backslash,
            _ => State::Word,
        };
        (state, rest)
    }

    /// Discards everything except the last `bytes` bytes.
    pub(super) fn keep_last(&mut self, bytes: usize) {
        let excess = self.bytes.len().saturating_sub(bytes);
        self.bytes.drain(..excess);
    }
}

#[cfg(test)]
mod tests;
