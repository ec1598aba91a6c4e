//! Scans a file for secrets while a third-party plugin reads it.

use std::{
    collections::VecDeque,
    io::{Error, ErrorKind, Read, Result},
};

use super::{plain::Plain, search::Search};

/// Number of bytes that are scanned at a time.
const BLOCK_BYTES: u64 = 256 << 10;
/// Number of bytes that are withheld until the following text has been scanned too. No token is longer, not even in
/// multi-line base64.
const HELD_BYTES: usize = 64 << 10;

/// A reader that fails before it returns the first byte of a secret.
pub(super) struct Guarded<R> {
    from: R,
    /// The path that the plugin requested, for messages.
    path: String,
    block: Vec<u8>,
    /// Bytes that have been scanned but not yet returned.
    held: VecDeque<u8>,
    /// The current block, preceded by the end of the previous block, where a secret may start.
    plain: Plain,
    is_over: bool,
}

impl<R: Read> Guarded<R> {
    pub(super) fn new(from: R, path: &str) -> Self {
        Self {
            from,
            path: path.to_owned(),
            block: Vec::new(),
            held: VecDeque::new(),
            plain: Plain::default(),
            is_over: false,
        }
    }

    /// Scans the next block. Once a secret is found, every later call fails too, because the secret stays in
    /// `normalised`.
    fn search_next(&mut self) -> Result<()> {
        self.block.clear();
        let mut next = self.from.by_ref().take(BLOCK_BYTES);
        next.read_to_end(&mut self.block)?;
        self.plain.push(&self.block);
        if let Some(secret) = Search::current()?.find(&self.plain) {
            let message = refusal(&self.path, secret);
            return Err(Error::new(ErrorKind::PermissionDenied, message));
        }
        self.plain.keep_last(Search::MAX_PATTERN_BYTES);
        self.held.extend(&self.block);
        self.is_over = self.block.is_empty();
        Ok(())
    }
}

impl<R: Read> Read for Guarded<R> {
    fn read(&mut self, to: &mut [u8]) -> Result<usize> {
        while !self.is_over && self.held.len() <= HELD_BYTES {
            self.search_next()?;
        }
        let kept_back = if self.is_over { 0 } else { HELD_BYTES };
        let free = self.held.len() - kept_back;
        self.held.by_ref().take(free as u64).read(to)
    }
}

pub(super) fn refusal(path: &str, secret: &str) -> String {
    let path = path.escape_debug();
    format!(
        "`{path}` contains credentials ({secret}), which only built-in plugins may read; keep such files out of the \
         --files directory"
    )
}

#[cfg(test)]
mod tests;
