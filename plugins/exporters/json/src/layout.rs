//! Pretty-prints JSON. An array of numbers or strings stays on one line, because it may have a million elements.

use std::io::{self, Write};

/// A writer that adds line breaks and two-space indentation to compact JSON.
pub(crate) struct Indented<W> {
    to: W,
    /// For each open bracket, whether its values are written on separate lines.
    open: Vec<bool>,
    /// The bracket that was just opened. The next character determines its layout.
    opened: Option<u8>,
    is_text: bool,
    is_escaped: bool,
}

impl<W: Write> Indented<W> {
    pub(crate) fn new(to: W) -> Self {
        Self {
            to,
            open: Vec::new(),
            opened: None,
            is_text: false,
            is_escaped: false,
        }
    }

    pub(crate) fn into_inner(self) -> W {
        self.to
    }

    fn put(&mut self, byte: u8, into: &mut Vec<u8>) {
        if self.is_text {
            self.is_text = self.is_escaped || byte != b'"';
            self.is_escaped = !self.is_escaped && byte == b'\\';
            into.push(byte);
            return;
        }
        if let Some(bracket) = self.opened.take() {
            let breaks = match bracket {
                b'{' => byte != b'}',
                _ => matches!(byte, b'{' | b'['),
            };
            self.open.push(breaks);
            self.end_line_if(breaks, into);
        }
        match byte {
            b'{' | b'[' => self.opened = Some(byte),
            b'}' | b']' => {
                let breaks = self.open.pop().unwrap_or_default();
                self.end_line_if(breaks, into);
            }
            b'"' => self.is_text = true,
            _ => {}
        }
        into.push(byte);
        match byte {
            b',' => self.end_line_if(self.open.last().copied().unwrap_or_default(), into),
            b':' => into.push(b' '),
            _ => {}
        }
    }

    fn end_line_if(&self, breaks: bool, into: &mut Vec<u8>) {
        if breaks {
            into.push(b'\n');
            into.resize(into.len() + self.open.len() * 2, b' ');
        }
    }
}

impl<W: Write> Write for Indented<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut indented = Vec::with_capacity(bytes.len() * 2);
        for byte in bytes {
            self.put(*byte, &mut indented);
        }
        self.to.write_all(&indented)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

#[cfg(test)]
mod tests;
