//! Reads a log line by line. If a record contains several events, each is returned separately.

use std::{io::BufRead as _, vec::IntoIter};

use kperf_sdk::{Failure, data::File};
use memchr::{memchr2, memmem};

use crate::wrapped::{BodyLines, Events, is_object};

/// Maximum number of bytes retained per line: more than an API server accepts for an object, but small relative to a
/// plugin's memory.
const MAX_LINE_BYTES: usize = 16 << 20;
/// Firehose concatenates a whole file of records without line breaks. Past this length, a line is split at the next
/// record.
const LONG_LINE_BYTES: usize = 256 << 10;

pub(crate) struct Lines {
    file: File,
    line: Vec<u8>,
    /// The previous line, which is the log's last line once the end is reached.
    before: Vec<u8>,
    /// Remaining events of the most recently read record.
    events: IntoIter<String>,
    body_lines: BodyLines,
    /// Bytes read so far.
    pub(crate) bytes: u64,
    /// NUL bytes read so far. logrotate's `copytruncate` leaves them in place of the earlier log.
    zero_bytes: u64,
    /// Bytes dropped so far because they were beyond [`MAX_LINE_BYTES`].
    excess_bytes: u64,
    /// Truncated events so far in lines that also contain complete events. Other lines count as unreadable.
    cut_events: u64,
}

impl Lines {
    pub(crate) fn open(log: &str) -> Result<Self, Failure> {
        Ok(Self {
            file: File::open(log)
                .map_err(|failure| Failure::invalid_config("log", failure.message))?,
            line: Vec::new(),
            before: Vec::new(),
            events: Vec::new().into_iter(),
            body_lines: BodyLines::default(),
            bytes: 0,
            zero_bytes: 0,
            excess_bytes: 0,
            cut_events: 0,
        })
    }

    /// Returns the next line or event, or `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<&[u8]>, Failure> {
        std::mem::swap(&mut self.line, &mut self.before);
        self.line.clear();
        if self.events.len() == 0 {
            if !self.read()? {
                std::mem::swap(&mut self.line, &mut self.before);
                return Ok(None);
            }
            if self.body_lines.include(&self.line) {
                return Ok(Some(&self.line));
            }
            let events = Events::of(&self.line);
            if !events.whole.is_empty() {
                self.cut_events += events.cut as u64;
            }
            self.events = events.whole.into_iter();
        }
        if let Some(event) = self.events.next() {
            self.line = event.into_bytes();
        }
        Ok(Some(&self.line))
    }

    /// Reads a line, which ends at a line feed or before a NUL byte. Returns false at the end of the log.
    fn read(&mut self) -> Result<bool, Failure> {
        loop {
            let page = self.file.fill_buf();
            let page = page.map_err(|error| Failure::new("invalid", error.to_string()))?;
            if page.is_empty() {
                return Ok(!self.line.is_empty());
            }
            let zeros = zeros(page);
            if zeros > 0 && self.line.is_empty() {
                self.file.consume(zeros);
                self.bytes += zeros as u64;
                self.zero_bytes += zeros as u64;
                continue;
            }
            let mut end = memchr2(b'\n', 0, page);
            if self.line.len() >= LONG_LINE_BYTES {
                let part = page.get(..end.unwrap_or(page.len())).unwrap_or(page);
                let mut joints = memmem::find_iter(part, b"}{").map(|at| at + 1);
                end = joints
                    .find(|at| part.get(*at..).is_some_and(is_object))
                    .or(end);
            }
            let part = page.get(..end.unwrap_or(page.len())).unwrap_or(page);
            let kept = part.len().min(MAX_LINE_BYTES - self.line.len());
            self.line.extend(part.get(..kept).unwrap_or_default());
            self.excess_bytes += (part.len() - kept) as u64;
            let used = part.len() + usize::from(page.get(part.len()) == Some(&b'\n'));
            self.file.consume(used);
            self.bytes += used as u64;
            if end.is_some() {
                return Ok(true);
            }
        }
    }

    /// Returns the kinds of input skipped so far, each with its count.
    pub(crate) fn skipped(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let all = [
            ("truncated event", self.cut_events),
            ("byte beyond the first 16 MiB of a line", self.excess_bytes),
            ("NUL byte", self.zero_bytes),
        ];
        all.into_iter().filter(|(_, count)| *count > 0)
    }

    pub(crate) fn last(&self) -> &[u8] {
        &self.line
    }
}

/// Counts the NUL bytes at the start of a buffer. There may be gigabytes of them, so whole words are compared.
fn zeros(page: &[u8]) -> usize {
    let (words, _) = page.as_chunks::<8>();
    let words = 8 * words.iter().take_while(|word| **word == [0; 8]).count();
    let rest = page.iter().skip(words);
    words + rest.take_while(|byte| **byte == 0).count()
}

#[cfg(test)]
mod tests;
