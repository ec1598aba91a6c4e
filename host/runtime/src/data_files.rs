//! `kperf:workload/data`: lets a generator read files that the user specified. Background threads prefetch the data, so
//! that requests do not wait for the disk.

use std::{
    fmt,
    io::{self, Read},
    sync::{
        Arc,
        mpsc::{Receiver, sync_channel},
    },
    thread,
};

use crate::{
    bindings_v0_1::kperf::workload::data,
    host_call_failure::{Failure, failure},
    instance_state::Guest,
};

const PAGE_BYTES: u64 = 256 << 10;
const PREFETCH_PAGES: usize = 8;
/// Maximum number of concurrent readers; a file may have several. Each needs a thread and memory for [`PREFETCH_PAGES`]
/// pages.
const MAX_READERS: usize = 8;

/// The files that a generator may read.
pub trait DataFiles: Send + Sync + fmt::Debug {
    /// Opens a file. `path` comes from the plugin and must be validated here. If access is denied only while the file
    /// is being read, the reader fails with [`io::ErrorKind::PermissionDenied`] and a complete sentence. Failure codes:
    /// `denied`, `not-found`, `invalid`.
    fn open(&self, path: &str) -> Result<Box<dyn Read + Send>, Failure>;
}

/// The data files of a generator and its read positions.
#[derive(Default)]
pub(crate) struct DataState {
    pub(crate) files: Option<Arc<dyn DataFiles>>,
    /// Open readers, most recently used last. The same file may be open at several offsets.
    readers: Vec<PrefetchReader>,
    /// Largest offset reached in any file.
    max_offset: u64,
    read_bytes: u64,
}

struct PrefetchReader {
    path: String,
    /// Offset of the next page.
    offset: u64,
    pages: Receiver<io::Result<Vec<u8>>>,
}

impl PrefetchReader {
    fn open(files: &dyn DataFiles, path: String) -> Result<Self, Failure> {
        let mut file = files.open(&path)?;
        let (sender, pages) = sync_channel(PREFETCH_PAGES);
        let prefetch = move || {
            loop {
                let mut page = Vec::with_capacity(PAGE_BYTES as usize);
                let result = file.by_ref().take(PAGE_BYTES).read_to_end(&mut page);
                let is_last = !matches!(result, Ok(read) if read > 0);
                let page = result.map(|_| page);
                // Sending fails once the reader has been dropped.
                if sender.send(page).is_err() || is_last {
                    return;
                }
            }
        };
        thread::Builder::new()
            .name("kperf-data".to_owned())
            .spawn(prefetch)
            .map_err(|error| {
                failure(
                    "failed",
                    format!("cannot start a thread to read `{path}`: {error}"),
                )
            })?;
        Ok(Self {
            path,
            offset: 0,
            pages,
        })
    }

    /// Returns the next page; empty at the end of the file.
    fn next_page(&mut self) -> Result<Vec<u8>, Failure> {
        // The thread exits at the end of the file, which closes the channel.
        let page = self.pages.recv().unwrap_or_else(|_| Ok(Vec::new()));
        let page = page.map_err(|error| {
            if error.kind() == io::ErrorKind::PermissionDenied {
                return failure("denied", error.to_string());
            }
            let path = self.path.escape_debug();
            failure("invalid", format!("cannot read `{path}`: {error}"))
        })?;
        self.offset += page.len() as u64;
        Ok(page)
    }
}

/// Maximum number of passes over a file that still extend the time limit of a call.
const MAX_READ_PASSES: u64 = 4;

impl DataState {
    /// Number of bytes read, used to extend the time limit of a call. Repeated reads of the same data count only up to
    /// a limit.
    pub(crate) fn progress(&self) -> u64 {
        let max_bytes = self.max_offset.saturating_mul(MAX_READ_PASSES);
        self.read_bytes.min(max_bytes)
    }

    fn read(&mut self, path: String, offset: u64) -> Result<Vec<u8>, Failure> {
        let Some(files) = &self.files else {
            return Err(failure(
                "denied",
                "this plugin instance has no access to data files",
            ));
        };
        let is_next = |reader: &PrefetchReader| reader.path == path && reader.offset == offset;
        let mut reader = match self.readers.iter().position(is_next) {
            Some(index) => self.readers.remove(index),
            None => PrefetchReader::open(&**files, path)?,
        };
        let mut page = reader.next_page()?;
        while reader.offset <= offset && !page.is_empty() {
            page = reader.next_page()?;
        }
        // A new reader starts at the beginning of the file, so `offset` may be in the middle of a page.
        let skip = offset.saturating_sub(reader.offset - page.len() as u64);
        page.drain(..usize::try_from(skip).map_or(page.len(), |skip| skip.min(page.len())));
        self.max_offset = self.max_offset.max(reader.offset);
        self.read_bytes += page.len() as u64;
        if self.readers.len() == MAX_READERS {
            self.readers.remove(0);
        }
        self.readers.push(reader);
        Ok(page)
    }
}

impl data::Host for Guest {
    fn read(&mut self, file: String, offset: u64) -> wasmtime::Result<Result<Vec<u8>, Failure>> {
        Ok(self.data.read(file, offset))
    }
}

#[cfg(test)]
mod tests;
