//! Streams data files of any size that the user provides to a generator, such as a log to replay or a list of names.

use std::io::{BufRead, Error, Read, Result};

#[cfg(target_arch = "wasm32")]
use crate::bindings::kperf::workload::data as host;
use crate::failure::Failure;
#[cfg(not(target_arch = "wasm32"))]
use crate::testing::host_data as host;

/// A data file that is read sequentially. Files compressed with gzip are decompressed transparently.
///
/// The name of a file is its path relative to the `--files` directory. In tests,
/// [`testing::file`](crate::testing::file) provides the contents.
///
/// ```
/// use std::io::BufRead as _;
///
/// kperf_sdk::testing::file("names.txt", "a\nb\n");
/// let lines = kperf_sdk::data::File::open("names.txt").unwrap().lines();
/// assert_eq!(lines.collect::<Result<Vec<_>, _>>().unwrap(), ["a", "b"]);
/// ```
#[derive(Debug)]
pub struct File {
    name: String,
    /// The offset of the next page.
    offset: u64,
    page: Vec<u8>,
    /// The number of bytes of the current page that have been consumed.
    consumed: usize,
}

impl File {
    /// Opens a file and reads its first page.
    ///
    /// # Errors
    ///
    /// Fails with the code `denied`, `not-found` or `invalid`.
    pub fn open(name: &str) -> std::result::Result<Self, Failure> {
        let page = host::read(name, 0)?;
        Ok(Self {
            name: name.to_owned(),
            offset: page.len() as u64,
            page,
            consumed: 0,
        })
    }
}

impl BufRead for File {
    fn fill_buf(&mut self) -> Result<&[u8]> {
        if self.consumed >= self.page.len() {
            let page = host::read(&self.name, self.offset);
            self.page = page.map_err(|failure| Error::other(failure.message))?;
            self.offset += self.page.len() as u64;
            self.consumed = 0;
        }
        Ok(self.page.get(self.consumed..).unwrap_or_default())
    }

    fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        let mut page = self.fill_buf()?;
        let read = page.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}
