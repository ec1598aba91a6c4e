//! A plugin's stdout and stderr. Both are logged, and the tail of stderr is also retained to explain failures.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
};

use bytes::Bytes;
use wasmtime_wasi::{
    async_trait,
    cli::{IsTerminal, StdoutStream},
    p2::{OutputStream, Pollable, StreamResult},
};

use crate::plugin_log::Log;

/// Captures stdout or stderr.
#[derive(Clone)]
pub(crate) struct CapturedStream {
    pub(crate) log: Log,
    /// The tail of stderr; `None` for stdout.
    pub(crate) tail: Option<Tail>,
}

impl IsTerminal for CapturedStream {
    fn is_terminal(&self) -> bool {
        false
    }
}

impl StdoutStream for CapturedStream {
    /// Only WASI 0.3 calls this method, and no plugin uses WASI 0.3.
    fn async_stream(&self) -> Box<dyn tokio::io::AsyncWrite + Send + Sync> {
        Box::new(tokio::io::sink())
    }

    fn p2_stream(&self) -> Box<dyn OutputStream> {
        Box::new(self.clone())
    }
}

#[async_trait]
impl Pollable for CapturedStream {
    async fn ready(&mut self) {}
}

impl OutputStream for CapturedStream {
    fn write(&mut self, bytes: Bytes) -> StreamResult<()> {
        if let Some(tail) = &self.tail {
            tail.push(&bytes);
        }
        self.log.log_output(&bytes);
        Ok(())
    }

    fn flush(&mut self) -> StreamResult<()> {
        Ok(())
    }

    fn check_write(&mut self) -> StreamResult<usize> {
        Ok(64 << 10)
    }
}

/// The last bytes written to a stream.
#[derive(Clone)]
pub(crate) struct Tail {
    bytes: Arc<Mutex<VecDeque<u8>>>,
    limit: usize,
}

impl Tail {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            bytes: Arc::default(),
            limit,
        }
    }

    /// Returns the text without Rust's advice to set `RUST_BACKTRACE`, as plugins have no environment variables.
    pub(crate) fn text(&self) -> String {
        let mut bytes = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        let text = String::from_utf8_lossy(bytes.make_contiguous());
        let lines: Vec<&str> = text
            .split('\n')
            .filter(|line| !line.starts_with("note: run with `RUST_BACKTRACE="))
            .collect();
        kperf_text::printable(lines.join("\n").trim())
    }

    fn push(&self, chunk: &[u8]) {
        let mut bytes = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        let chunk = chunk
            .get(chunk.len().saturating_sub(self.limit)..)
            .unwrap_or(chunk);
        let excess = (bytes.len() + chunk.len()).saturating_sub(self.limit);
        bytes.drain(..excess);
        bytes.extend(chunk);
    }
}

#[cfg(test)]
mod tests;
