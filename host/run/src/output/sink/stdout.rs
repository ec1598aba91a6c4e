//! Standard output, written in one piece at the end.

use std::{
    io::{self, BufRead, BufReader, IsTerminal, Read, Seek, Write},
    os::fd::AsFd as _,
    path::Path,
    sync::Arc,
};

use kperf_process::terminal;
use kperf_runtime::{Failure, OpenFile};
use kperf_text::printable;
use tempfile::SpooledTempFile;

use super::{file::write_failure, write_policy::WritePolicy};

/// Larger outputs are buffered in an unnamed temporary file instead of memory.
pub(super) const SPOOL_BYTES: usize = 4 << 20;

/// Standard output. Nothing is written before `finish`, so that two outputs, or an output and an error, never
/// interleave.
pub(super) struct Stdout {
    spool: SpooledTempFile,
    policy: Arc<WritePolicy>,
}

impl Stdout {
    pub(super) fn new(policy: &Arc<WritePolicy>) -> Self {
        Self {
            spool: SpooledTempFile::new(SPOOL_BYTES),
            policy: Arc::clone(policy),
        }
    }
}

impl OpenFile for Stdout {
    fn write(&mut self, chunk: &[u8]) -> Result<(), Failure> {
        self.policy.consume(chunk)?;
        self.spool
            .write_all(chunk)
            .map_err(|error| write_failure(Path::new("stdout"), &error))
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "machine-readable data is written unchanged, and sanitised only for a terminal"
    )]
    fn finish(self: Box<Self>) -> Result<(), Failure> {
        let stdout = io::stdout().lock();
        let _stderr = terminal::lock_stderr_if_shared(stdout.as_fd());
        let is_terminal = stdout.is_terminal();
        write_spool(self.spool, stdout, is_terminal)
            .map_err(|error| write_failure(Path::new("stdout"), &error))
    }
}

/// Writes the buffered output.
pub(super) fn write_spool(
    mut spool: SpooledTempFile,
    mut writer: impl Write,
    is_terminal: bool,
) -> io::Result<()> {
    spool.rewind()?;
    if is_terminal {
        return write_sanitised(spool, writer);
    }
    // Not `io::copy`: it would pass an unnamed file to `sendfile`, which terminals reject.
    let mut buffer = vec![0; 64 << 10];
    loop {
        match spool.read(&mut buffer)? {
            0 => return writer.flush(),
            read => writer.write_all(buffer.get(..read).unwrap_or_default())?,
        }
    }
}

/// Replaces control characters, so that exporters cannot send escape sequences to the terminal.
fn write_sanitised(spool: SpooledTempFile, mut writer: impl Write) -> io::Result<()> {
    // Process whole lines, so that a character is only ever split in a very long line.
    const MAX_LINE_BYTES: u64 = 1 << 20;
    let mut spool = BufReader::new(spool);
    let mut line = Vec::new();
    while spool
        .by_ref()
        .take(MAX_LINE_BYTES)
        .read_until(b'\n', &mut line)?
        > 0
    {
        writer.write_all(printable(&String::from_utf8_lossy(&line)).as_bytes())?;
        line.clear();
    }
    writer.flush()
}

#[cfg(test)]
mod tests;
