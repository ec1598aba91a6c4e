//! Reads the lines of a log, one after another. Events that share a record are returned one by one.

use std::{io::BufRead as _, vec::IntoIter};

use kperf_sdk::{Failure, data::File};
use memchr::{memchr2, memmem};

use crate::wrapped::{BodyLines, Events, is_object};

/// Maximum number of bytes that are kept of a line: more than an API server takes for an object, and little for a
/// plugin's memory.
const MAX_LINE_BYTES: usize = 16 << 20;
/// Firehose joins a whole file of records without line breaks. After this many bytes, a line ends with its next record.
const LONG_LINE_BYTES: usize = 256 << 10;

pub(crate) struct Lines {
    file: File,
    line: Vec<u8>,
    /// The line before, which is the log's last one once its end is reached.
    before: Vec<u8>,
    /// Remaining events of the record that was read last.
    events: IntoIter<String>,
    body_lines: BodyLines,
    /// Bytes read so far.
    pub(crate) bytes: u64,
    /// Zero bytes read so far. `copytruncate` of logrotate leaves them in place of the earlier log.
    zero_bytes: u64,
    /// Bytes so far that were beyond [`MAX_LINE_BYTES`].
    excess_bytes: u64,
    /// Cut events so far in lines that have whole ones, too. Other lines count as unreadable.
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

    /// The next line or event; `None` at the end.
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

    /// Reads a line, which ends at a line feed or before a zero byte. Returns false at the end of the log.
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

    /// Kinds of input that were skipped so far, each with its count.
    pub(crate) fn skipped(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let all = [
            ("events that are cut", self.cut_events),
            ("bytes beyond the first 16 MiB of a line", self.excess_bytes),
            ("zero bytes", self.zero_bytes),
        ];
        all.into_iter().filter(|(_, count)| *count > 0)
    }

    pub(crate) fn last(&self) -> &[u8] {
        &self.line
    }
}

/// Number of zero bytes at the beginning of a page. There may be gigabytes of them, so compare whole words.
fn zeros(page: &[u8]) -> usize {
    let (words, _) = page.as_chunks::<8>();
    let words = 8 * words.iter().take_while(|word| **word == [0; 8]).count();
    let rest = page.iter().skip(words);
    words + rest.take_while(|byte| **byte == 0).count()
}

#[cfg(test)]
mod tests;
