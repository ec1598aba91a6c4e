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
    failure::{Failure, failure},
    guest::Guest,
    v0_1::kperf::workload::data,
};

const PAGE_BYTES: u64 = 256 << 10;
const PAGES_AHEAD: usize = 8;
/// Maximum number of concurrent readers; a file may have several. Each needs a thread and memory for [`PREFETCH_PAGES`]
/// pages.
const MOST_OPEN: usize = 8;

/// The files that a generator may read.
pub trait DataFiles: Send + Sync + fmt::Debug {
    /// Opens a file. `path` comes from the plugin and must be validated here. If access is denied only while the file
    /// is being read, the reader fails with [`io::ErrorKind::PermissionDenied`] and a complete sentence. Failure codes:
    /// `denied`, `not-found`, `invalid`.
    fn open(&self, path: &str) -> Result<Box<dyn Read + Send>, Failure>;
}

/// The data files of a generator and its read positions.
#[derive(Default)]
pub(crate) struct Data {
    pub(crate) files: Option<Arc<dyn DataFiles>>,
    /// Open readers, most recently used last. The same file may be open at several offsets.
    open: Vec<OpenFile>,
    /// Largest offset reached in any file.
    furthest: u64,
    read_bytes: u64,
}

struct OpenFile {
    path: String,
    /// Offset of the next page.
    offset: u64,
    pages: Receiver<io::Result<Vec<u8>>>,
}

impl OpenFile {
    fn open(files: &dyn DataFiles, path: String) -> Result<Self, Failure> {
        let mut file = files.open(&path)?;
        let (ahead, pages) = sync_channel(PAGES_AHEAD);
        let read = move || {
            loop {
                let mut page = Vec::with_capacity(PAGE_BYTES as usize);
                let result = file.by_ref().take(PAGE_BYTES).read_to_end(&mut page);
                let is_last = !matches!(result, Ok(read) if read > 0);
                let page = result.map(|_| page);
                // Sending fails once the reader has been dropped.
                if ahead.send(page).is_err() || is_last {
                    return;
                }
            }
        };
        thread::Builder::new()
            .name("kperf-data".to_owned())
            .spawn(read)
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
    fn next(&mut self) -> Result<Vec<u8>, Failure> {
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
const MOST_READINGS: u64 = 4;

impl Data {
    /// Number of bytes read, used to extend the time limit of a call. Repeated reads of the same data count only up to
    /// a limit.
    pub(crate) fn progress(&self) -> u64 {
        let most = self.furthest.saturating_mul(MOST_READINGS);
        self.read_bytes.min(most)
    }

    fn read(&mut self, path: String, offset: u64) -> Result<Vec<u8>, Failure> {
        let Some(files) = &self.files else {
            return Err(failure(
                "denied",
                "data files are not available in this context",
            ));
        };
        let is_next = |open: &OpenFile| open.path == path && open.offset == offset;
        let mut open = match self.open.iter().position(is_next) {
            Some(place) => self.open.remove(place),
            None => OpenFile::open(&**files, path)?,
        };
        let mut page = open.next()?;
        while open.offset <= offset && !page.is_empty() {
            page = open.next()?;
        }
        // A new reader starts at the beginning of the file, so `offset` may be in the middle of a page.
        let before = offset.saturating_sub(open.offset - page.len() as u64);
        page.drain(..usize::try_from(before).map_or(page.len(), |before| before.min(page.len())));
        self.furthest = self.furthest.max(open.offset);
        self.read_bytes += page.len() as u64;
        if self.open.len() == MOST_OPEN {
            self.open.remove(0);
        }
        self.open.push(open);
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
