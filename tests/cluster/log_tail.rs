//! Follows a growing log file, so that a poll does not search the same lines again.

use std::{
    fs::File,
    io::{Read as _, Seek as _, SeekFrom},
    path::PathBuf,
};

pub(crate) struct LogTail {
    path: PathBuf,
    offset: u64,
}

impl LogTail {
    /// Starts at the first line. The file need not exist yet.
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { path, offset: 0 }
    }

    /// Returns the lines that were completed since the last call.
    pub(crate) fn read_new_lines(&mut self) -> String {
        let mut bytes = Vec::new();
        if let Ok(mut file) = File::open(&self.path) {
            file.seek(SeekFrom::Start(self.offset)).unwrap();
            file.read_to_end(&mut bytes).unwrap();
        }
        let last_newline = bytes.iter().rposition(|byte| *byte == b'\n');
        bytes.truncate(last_newline.map_or(0, |index| index + 1));
        self.offset += bytes.len() as u64;
        String::from_utf8(bytes).unwrap()
    }
}
