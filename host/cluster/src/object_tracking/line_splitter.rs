//! Splits a body into lines, regardless of chunk boundaries.

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LineTooLong;

#[derive(Debug)]
pub(crate) struct LineSplitter {
    partial: Vec<u8>,
    max_bytes: usize,
}

/// The buffer capacity that is retained between lines, so that one large line does not hold on to its memory.
const RETAINED_CAPACITY: usize = 64 * 1024;

impl LineSplitter {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self {
            partial: Vec::new(),
            max_bytes,
        }
    }

    /// Calls `on_line` for every line that `chunk` completes. The bytes after the last newline are buffered until the
    /// next chunk.
    pub(crate) fn feed<E: From<LineTooLong>>(
        &mut self,
        chunk: &[u8],
        mut on_line: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut rest = chunk;
        while let Some(end) = memchr::memchr(b'\n', rest) {
            let (piece, after) = rest.split_at(end);
            rest = after.get(1..).unwrap_or_default();
            if self.partial.len() + piece.len() > self.max_bytes {
                return Err(LineTooLong.into());
            }
            let result = if self.partial.is_empty() {
                emit(piece, &mut on_line)
            } else {
                self.partial.extend_from_slice(piece);
                let result = emit(&self.partial, &mut on_line);
                self.partial.clear();
                self.partial.shrink_to(RETAINED_CAPACITY);
                result
            };
            result?;
        }
        if self.partial.len() + rest.len() > self.max_bytes {
            return Err(LineTooLong.into());
        }
        self.partial.extend_from_slice(rest);
        Ok(())
    }
}

fn emit<E>(line: &[u8], on_line: &mut impl FnMut(&[u8]) -> Result<(), E>) -> Result<(), E> {
    if line.trim_ascii().is_empty() {
        Ok(())
    } else {
        on_line(line)
    }
}

#[cfg(test)]
mod tests;
