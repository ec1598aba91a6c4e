//! Scans a file for secrets while a third-party plugin reads it.

use std::{
    collections::VecDeque,
    io::{Error, ErrorKind, Read, Result},
};

use super::{
    normalise_text::NormalisedText,
    secret_scanner::{ScannerCache, SecretScanner},
};

/// Number of bytes that are scanned at a time.
const BLOCK_BYTES: u64 = 256 << 10;
/// Number of bytes that are withheld until the following text has been scanned too. No token is longer, not even in
/// multi-line base64.
const HOLDBACK_BYTES: usize = 64 << 10;

/// A reader that fails before it returns the first byte of a secret.
pub(super) struct SecretGuard<R> {
    inner: R,
    scanner: ScannerCache,
    /// The path that the plugin requested, for messages.
    path: String,
    block: Vec<u8>,
    /// Bytes that have been scanned but not yet returned.
    pending: VecDeque<u8>,
    /// The current block, preceded by the end of the previous block, where a secret may start.
    normalised: NormalisedText,
    is_eof: bool,
}

impl<R: Read> SecretGuard<R> {
    pub(super) fn new(inner: R, path: &str, scanner: ScannerCache) -> Self {
        Self {
            inner,
            scanner,
            path: path.to_owned(),
            block: Vec::new(),
            pending: VecDeque::new(),
            normalised: NormalisedText::default(),
            is_eof: false,
        }
    }

    /// Scans the next block. Once a secret is found, every later call fails too, because the secret stays in
    /// `normalised`.
    fn scan_next_block(&mut self) -> Result<()> {
        self.block.clear();
        let mut next = self.inner.by_ref().take(BLOCK_BYTES);
        next.read_to_end(&mut self.block)?;
        self.normalised.push(&self.block);
        if let Some(secret) = self.scanner.current()?.find(&self.normalised) {
            let message = denial_message(&self.path, secret);
            return Err(Error::new(ErrorKind::PermissionDenied, message));
        }
        self.normalised.keep_last(SecretScanner::MAX_PATTERN_BYTES);
        self.pending.extend(&self.block);
        self.is_eof = self.block.is_empty();
        Ok(())
    }
}

impl<R: Read> Read for SecretGuard<R> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        while !self.is_eof && self.pending.len() <= HOLDBACK_BYTES {
            self.scan_next_block()?;
        }
        let withheld = if self.is_eof { 0 } else { HOLDBACK_BYTES };
        let available = self.pending.len() - withheld;
        self.pending.by_ref().take(available as u64).read(buffer)
    }
}

pub(super) fn denial_message(path: &str, secret: &str) -> String {
    let path = path.escape_debug();
    format!(
        "`{path}` contains credentials ({secret}), which only built-in plugins may read; keep such files out of the \
         --files directory"
    )
}

#[cfg(test)]
mod tests;
