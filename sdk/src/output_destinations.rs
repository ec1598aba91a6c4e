//! Output destinations that the user declared: files, standard output and URLs.
//!
//! Plugins refer to destinations only by name. Write to [`BeginContext::sink`](crate::exporter::BeginContext) unless
//! the configuration names another destination. In native tests, destinations are in memory; see
//! [`testing::sink`](crate::testing::sink).

use std::io;

pub use crate::bindings::kperf::report::sink::{Delivery, Receipt};
use crate::failure::{Failure, Label};

/// The maximum number of bytes that the host accepts in one `write`.
const CHUNK_BYTES: usize = 1 << 20;
/// With a smaller buffer, the host calls would cost more than the copying.
const BUFFER_BYTES: usize = 64 << 10;

#[cfg(target_arch = "wasm32")]
use crate::bindings::kperf::report::sink as host;
#[cfg(not(target_arch = "wasm32"))]
use crate::testing::host_sink as host;

/// A writer for a file or standard output. Writes are buffered, and are committed only if [`finish`](Output::finish)
/// succeeds.
#[derive(Debug)]
pub struct Output {
    output: host::Output,
    buffer: Vec<u8>,
}

impl Output {
    /// Opens a destination that is a file or standard output.
    ///
    /// # Errors
    ///
    /// Fails with the code `no-such-sink`, `wrong-kind` or `io`.
    pub fn open(name: &str) -> Result<Self, Failure> {
        Ok(Self {
            output: host::open(name, "")?,
            buffer: Vec::with_capacity(BUFFER_BYTES),
        })
    }

    /// Opens a file in a destination that is a directory. `file` is the file name, and must not contain path
    /// separators.
    ///
    /// # Errors
    ///
    /// Fails with the code `no-such-sink`, `wrong-kind`, `bad-name` or `io`.
    pub fn open_in(name: &str, file: &str) -> Result<Self, Failure> {
        Ok(Self {
            output: host::open(name, file)?,
            buffer: Vec::with_capacity(BUFFER_BYTES),
        })
    }

    /// Commits the output. The file appears only now, and is complete. Dropping an `Output` without calling this method
    /// discards its contents.
    pub fn finish(mut self) -> Result<(), Failure> {
        self.flush_buffer()?;
        self.output.finish()
    }

    fn flush_buffer(&mut self) -> Result<(), Failure> {
        for chunk in self.buffer.chunks(CHUNK_BYTES) {
            self.output.write(chunk)?;
        }
        self.buffer.clear();
        Ok(())
    }
}

impl io::Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= BUFFER_BYTES {
            self.flush_buffer().map_err(io::Error::other)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.flush_buffer().map_err(io::Error::other)
    }
}

/// Writes `bytes` as the entire contents of a destination that is a file or standard output.
pub fn write(name: &str, bytes: &[u8]) -> Result<(), Failure> {
    let mut output = Output::open(name)?;
    io::Write::write_all(&mut output, bytes)?;
    output.finish()
}

/// Sends an HTTP request to a destination that is a URL. The host handles timeouts, TLS and retries.
///
/// Returns a receipt for any HTTP status. Use [`Receipt::success`] to turn a non-2xx status into a failure.
///
/// # Errors
///
/// Fails with the code `no-such-sink`, `wrong-kind`, `denied` or `unreachable`.
pub fn send(name: &str, delivery: &Delivery) -> Result<Receipt, Failure> {
    host::send(name, delivery)
}

impl Delivery {
    /// Creates a request with the given method, and a path relative to the destination's URL. It is not retried unless
    /// [`retried`](Delivery::retried) is called.
    pub fn new(method: impl Into<String>, path: impl Into<String>) -> Self {
        Self {
            method: method.into(),
            path: path.into(),
            headers: Vec::new(),
            body: Vec::new(),
            retry: false,
        }
    }

    /// Adds a header.
    #[must_use]
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers.push(Label {
            key: name.into(),
            value: value.into(),
        });
        self
    }

    /// Sets the body.
    #[must_use]
    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        self
    }

    /// Allows the host to retry the request after a transient failure: a connection error, or HTTP 429, 502, 503 or
    /// 504.
    #[must_use]
    pub fn retried(mut self) -> Self {
        self.retry = true;
        self
    }
}

impl Receipt {
    /// Returns the receipt if its status is 2xx.
    ///
    /// # Errors
    ///
    /// For any other status, fails with the code `refused`. The message contains the status and the start of the body.
    pub fn success(self) -> Result<Self, Failure> {
        if (200..300).contains(&self.status) {
            return Ok(self);
        }
        let excerpt: String = String::from_utf8_lossy(&self.body)
            .chars()
            .take(300)
            .collect();
        let message = format!(
            "the output destination returned HTTP {}: {}",
            self.status,
            excerpt.trim()
        );
        Err(Failure::new("refused", message).hint("status", self.status.to_string()))
    }
}

#[cfg(test)]
#[path = "output_destinations/tests.rs"]
mod tests;
