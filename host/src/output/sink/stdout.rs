//! Standard output, written in one piece at the end.

use std::{
    io::{self, BufRead, BufReader, IsTerminal, Read, Seek, Write},
    path::Path,
    sync::Arc,
};

use kperf_runtime::{Failure, OpenFile};
use kperf_text::printable;
use tempfile::SpooledTempFile;

use super::{allowance::Allowance, file::cannot_write};

/// Larger outputs are buffered in an unnamed temporary file instead of memory.
pub(super) const SPOOL_BYTES: usize = 4 << 20;

/// Standard output. Nothing is written before `finish`, so that two outputs, or an output and an error, never
/// interleave.
pub(super) struct Stdout {
    spool: SpooledTempFile,
    allowance: Arc<Allowance>,
}

impl Stdout {
    pub(super) fn new(allowance: &Arc<Allowance>) -> Self {
        Self {
            spool: SpooledTempFile::new(SPOOL_BYTES),
            allowance: Arc::clone(allowance),
        }
    }
}

impl OpenFile for Stdout {
    fn write(&mut self, chunk: &[u8]) -> Result<(), Failure> {
        self.allowance.take(chunk)?;
        self.spool
            .write_all(chunk)
            .map_err(|error| cannot_write(Path::new("stdout"), &error))
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "machine-readable data is written unchanged, and sanitised only for a terminal"
    )]
    fn finish(self: Box<Self>) -> Result<(), Failure> {
        let stdout = io::stdout().lock();
        let is_terminal = stdout.is_terminal();
        pour(self.spool, stdout, is_terminal)
            .map_err(|error| cannot_write(Path::new("stdout"), &error))
    }
}

/// Writes the buffered output.
pub(super) fn pour(
    mut spool: SpooledTempFile,
    mut to: impl Write,
    is_terminal: bool,
) -> io::Result<()> {
    spool.rewind()?;
    if is_terminal {
        return pour_text(spool, to);
    }
    // Not `io::copy`: it would pass an unnamed file to `sendfile`, which terminals reject.
    let mut buffer = vec![0; 64 << 10];
    loop {
        match spool.read(&mut buffer)? {
            0 => return to.flush(),
            read => to.write_all(buffer.get(..read).unwrap_or_default())?,
        }
    }
}

/// Replaces control characters, so that exporters cannot send escape sequences to the terminal.
fn pour_text(spool: SpooledTempFile, mut to: impl Write) -> io::Result<()> {
    // Process whole lines, so that a character is only ever split in a very long line.
    const LINE_BYTES: u64 = 1 << 20;
    let mut spool = BufReader::new(spool);
    let mut line = Vec::new();
    while spool
        .by_ref()
        .take(LINE_BYTES)
        .read_until(b'\n', &mut line)?
        > 0
    {
        to.write_all(printable(&String::from_utf8_lossy(&line)).as_bytes())?;
        line.clear();
    }
    to.flush()
}

#[cfg(test)]
mod tests;
