//! Pretty-prints JSON. An array of numbers or strings stays on one line, because it may have a million elements.

use std::io::{self, Write};

/// A writer that adds line breaks and two-space indentation to compact JSON.
pub(crate) struct IndentWriter<W> {
    inner: W,
    /// For each open bracket, whether its values are written on separate lines.
    open_brackets: Vec<bool>,
    /// The bracket that was just opened. The next character determines its layout.
    pending_bracket: Option<u8>,
    in_string: bool,
    is_escaped: bool,
}

impl<W: Write> IndentWriter<W> {
    pub(crate) fn new(inner: W) -> Self {
        Self {
            inner,
            open_brackets: Vec::new(),
            pending_bracket: None,
            in_string: false,
            is_escaped: false,
        }
    }

    pub(crate) fn into_inner(self) -> W {
        self.inner
    }

    fn push_byte(&mut self, byte: u8, out: &mut Vec<u8>) {
        if self.in_string {
            self.in_string = self.is_escaped || byte != b'"';
            self.is_escaped = !self.is_escaped && byte == b'\\';
            out.push(byte);
            return;
        }
        if let Some(bracket) = self.pending_bracket.take() {
            let is_multiline = match bracket {
                b'{' => byte != b'}',
                _ => matches!(byte, b'{' | b'['),
            };
            self.open_brackets.push(is_multiline);
            self.newline_if(is_multiline, out);
        }
        match byte {
            b'{' | b'[' => self.pending_bracket = Some(byte),
            b'}' | b']' => {
                let is_multiline = self.open_brackets.pop().unwrap_or_default();
                self.newline_if(is_multiline, out);
            }
            b'"' => self.in_string = true,
            _ => {}
        }
        out.push(byte);
        match byte {
            b',' => self.newline_if(self.open_brackets.last().copied().unwrap_or_default(), out),
            b':' => out.push(b' '),
            _ => {}
        }
    }

    fn newline_if(&self, is_multiline: bool, out: &mut Vec<u8>) {
        if is_multiline {
            out.push(b'\n');
            out.resize(out.len() + self.open_brackets.len() * 2, b' ');
        }
    }
}

impl<W: Write> Write for IndentWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut indented = Vec::with_capacity(bytes.len() * 2);
        for byte in bytes {
            self.push_byte(*byte, &mut indented);
        }
        self.inner.write_all(&indented)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests;
