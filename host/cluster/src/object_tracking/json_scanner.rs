//! Finds the members and elements of JSON text without deserialising or copying them.
//!
//! A tracker needs a few fields of each event. Of the values that it skips, the scanner checks only that strings and
//! brackets are closed.

use std::borrow::Cow;

#[derive(Debug, thiserror::Error)]
#[error("expected {expected} at byte {position}")]
pub(crate) struct ScanError {
    expected: &'static str,
    position: usize,
}

pub(crate) struct Scanner<'a> {
    text: &'a str,
    position: usize,
}

impl<'a> Scanner<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Self { text, position: 0 }
    }

    pub(crate) fn error(&self, expected: &'static str) -> ScanError {
        ScanError {
            expected,
            position: self.position,
        }
    }

    /// Skips whitespace, and returns the next byte.
    pub(crate) fn peek(&mut self) -> Option<u8> {
        loop {
            match self.text.as_bytes().get(self.position) {
                Some(b' ' | b'\t' | b'\n' | b'\r') => self.position += 1,
                byte => return byte.copied(),
            }
        }
    }

    fn consume(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.position += usize::from(is_next);
        is_next
    }

    fn expect(&mut self, byte: u8, expected: &'static str) -> Result<(), ScanError> {
        match self.consume(byte) {
            true => Ok(()),
            false => Err(self.error(expected)),
        }
    }

    pub(crate) fn expect_end(&mut self) -> Result<(), ScanError> {
        match self.peek() {
            None => Ok(()),
            Some(_) => Err(self.error("the end of the text")),
        }
    }

    /// Returns the text of the next value.
    pub(crate) fn value(&mut self) -> Result<&'a str, ScanError> {
        let first = self.peek();
        let (bytes, start) = (self.text.as_bytes(), self.position);
        let end = match first {
            Some(b'"') => string_end(bytes, start + 1),
            Some(b'{' | b'[') => container_end(bytes, start),
            Some(b'-' | b'0'..=b'9' | b't' | b'f' | b'n') => Some(scalar_end(bytes, start)),
            _ => None,
        };
        let value = end.and_then(|end| self.text.get(start..end));
        let value = value.ok_or_else(|| self.error("a complete value"))?;
        self.position += value.len();
        Ok(value)
    }

    /// Calls `on_member` with each key of the next value, which must be an object. `on_member` must read the key's value.
    pub(crate) fn members(
        &mut self,
        mut on_member: impl FnMut(&mut Self, &str) -> Result<(), ScanError>,
    ) -> Result<(), ScanError> {
        self.expect(b'{', "an object")?;
        if self.consume(b'}') {
            return Ok(());
        }
        loop {
            let key = unquote(self.value()?).ok_or_else(|| self.error("a key"))?;
            self.expect(b':', "`:`")?;
            on_member(self, &key)?;
            if !self.consume(b',') {
                return self.expect(b'}', "`,` or `}`");
            }
        }
    }

    /// Like [`Self::members`], for the indices of an array.
    pub(crate) fn elements(
        &mut self,
        mut on_element: impl FnMut(&mut Self, usize) -> Result<(), ScanError>,
    ) -> Result<(), ScanError> {
        self.expect(b'[', "an array")?;
        if self.consume(b']') {
            return Ok(());
        }
        for index in 0.. {
            on_element(self, index)?;
            if !self.consume(b',') {
                break;
            }
        }
        self.expect(b']', "`,` or `]`")
    }
}

/// Returns the content of a JSON string, or `None` for any other value.
pub(crate) fn unquote(json: &str) -> Option<Cow<'_, str>> {
    let [b'"', content @ .., b'"'] = json.as_bytes() else {
        return None;
    };
    match content.iter().all(|byte| *byte != b'\\') {
        true => json.get(1..=content.len()).map(Cow::Borrowed),
        false => serde_json::from_str(json).ok().map(Cow::Owned),
    }
}

/// `position` follows the opening quote.
fn string_end(bytes: &[u8], mut position: usize) -> Option<usize> {
    loop {
        match bytes.get(position)? {
            b'"' => return Some(position + 1),
            b'\\' => position += 2,
            _ => position += 1,
        }
    }
}

fn container_end(bytes: &[u8], mut position: usize) -> Option<usize> {
    let mut depth = 0_usize;
    loop {
        let byte = bytes.get(position)?;
        position += 1;
        match byte {
            b'"' => position = string_end(bytes, position)?,
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth == 1 => return Some(position),
            b'}' | b']' => depth -= 1,
            _ => {}
        }
    }
}

fn scalar_end(bytes: &[u8], mut position: usize) -> usize {
    while let Some(b'+' | b'-' | b'.' | b'0'..=b'9' | b'a'..=b'z' | b'E') = bytes.get(position) {
        position += 1;
    }
    position
}

#[cfg(test)]
mod tests;
