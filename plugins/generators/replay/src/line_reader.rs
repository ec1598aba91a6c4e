//! Reads a log line by line. If a record contains several events, each is returned separately.
//!
//! A record is an entry in a cloud provider's export format, which wraps audit events. To blank a line is to return it empty;
//! see `LineReader::required_word`.

use std::{io::BufRead as _, vec::IntoIter};

use kperf_sdk::{Failure, data::File};
use memchr::memmem::{self, Finder};

use crate::{
    audit_event_extraction::{BodyLineDetector, Events, starts_with_object},
    byte_search,
    line_parser::Line,
};

/// Maximum number of bytes retained per line: more than an API server accepts for an object, but small relative to a
/// plugin's memory.
const MAX_LINE_BYTES: usize = 16 << 20;
/// Firehose concatenates a whole file of records without line breaks. Past this length, a line is split at the next
/// record.
const LONG_LINE_BYTES: usize = 256 << 10;
/// Longer lines are never blanked. They may contain many events, and callers limit their work by counting events.
const MAX_BLANKED_BYTES: usize = 16 << 10;

pub(crate) struct LineReader {
    /// If set, lines without this word may be returned empty, which saves parsing them. The last line is always parsed.
    pub(crate) required_word: Option<Finder<'static>>,
    file: File,
    line: Vec<u8>,
    /// The previous line, which is the log's last line once the end is reached.
    previous_line: Vec<u8>,
    /// The most recently returned event, if it was extracted from `line`.
    event: Option<String>,
    /// Remaining events of the most recently read record.
    events: IntoIter<String>,
    body_lines: BodyLineDetector,
    /// Bytes read so far.
    pub(crate) bytes_read: u64,
    /// NUL bytes read so far. logrotate's `copytruncate` leaves them in place of the earlier log.
    zero_bytes: u64,
    /// Bytes dropped so far because they were beyond [`MAX_LINE_BYTES`].
    excess_bytes: u64,
    /// Truncated events so far in lines that also contain complete events. Other lines count as unreadable.
    truncated_events: u64,
}

impl LineReader {
    pub(crate) fn open(log: &str) -> Result<Self, Failure> {
        Ok(Self {
            required_word: None,
            file: File::open(log)
                .map_err(|failure| Failure::invalid_config("log", failure.message))?,
            line: Vec::new(),
            previous_line: Vec::new(),
            event: None,
            events: Vec::new().into_iter(),
            body_lines: BodyLineDetector::default(),
            bytes_read: 0,
            zero_bytes: 0,
            excess_bytes: 0,
            truncated_events: 0,
        })
    }

    /// Returns the next line or event, or `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<Line<'_>>, Failure> {
        if self.events.len() == 0 {
            std::mem::swap(&mut self.line, &mut self.previous_line);
            self.line.clear();
            if !self.read_line()? {
                // Restore the log's last line for `last`.
                std::mem::swap(&mut self.line, &mut self.previous_line);
                return Ok(None);
            }
            self.event = None;
            let is_body_line = self.body_lines.is_body_line(&self.line);
            if self.can_blank_line() {
                self.line.clear();
            }
            let line = Line::scan(&self.line);
            if is_body_line || line.is_plain_event() {
                return Ok(Some(line));
            }
            let events = Events::extract(line.text);
            if events.complete.is_empty() {
                return Ok(Some(line));
            }
            self.truncated_events += events.truncated as u64;
            self.events = events.complete.into_iter();
        }
        self.event = self.events.next();
        Ok(Some(Line::scan(self.last())))
    }

    /// Returns true if the line is short, lacks the required word, and is not the last line. May refill the file's buffer.
    fn can_blank_line(&mut self) -> bool {
        // Another line follows if the next byte exists and is not NUL.
        self.line.len() <= MAX_BLANKED_BYTES
            && self
                .required_word
                .as_ref()
                .is_some_and(|word| word.find(&self.line).is_none())
            && matches!(self.file.fill_buf(), Ok([1..=u8::MAX, ..]))
    }

    /// Reads a line, which ends at a line feed or before a NUL byte. Returns false at the end of the log.
    fn read_line(&mut self) -> Result<bool, Failure> {
        loop {
            let buffer = self.file.fill_buf();
            let buffer = buffer.map_err(|error| Failure::new("invalid", error.to_string()))?;
            if buffer.is_empty() {
                return Ok(!self.line.is_empty());
            }
            let zero_count = leading_zero_bytes(buffer);
            if zero_count > 0 && self.line.is_empty() {
                self.file.consume(zero_count);
                self.bytes_read += zero_count as u64;
                self.zero_bytes += zero_count as u64;
                continue;
            }
            let mut end = byte_search::line_end(buffer);
            if self.line.len() >= LONG_LINE_BYTES {
                let part = buffer.get(..end.unwrap_or(buffer.len())).unwrap_or(buffer);
                let mut boundaries = memmem::find_iter(part, b"}{").map(|offset| offset + 1);
                end = boundaries
                    .find(|offset| part.get(*offset..).is_some_and(starts_with_object))
                    .or(end);
            }
            let part = buffer.get(..end.unwrap_or(buffer.len())).unwrap_or(buffer);
            let retained = part.len().min(MAX_LINE_BYTES - self.line.len());
            self.line.extend(part.get(..retained).unwrap_or_default());
            self.excess_bytes += (part.len() - retained) as u64;
            let consumed = part.len() + usize::from(buffer.get(part.len()) == Some(&b'\n'));
            self.file.consume(consumed);
            self.bytes_read += consumed as u64;
            if end.is_some() {
                return Ok(true);
            }
        }
    }

    /// Returns a suffix for the error about a log without requests.
    pub(crate) fn encoding_hint(&self) -> &'static str {
        match self.zero_bytes {
            0 => "",
            _ => "; if the file is UTF-16, save it as UTF-8",
        }
    }

    /// Returns the kinds of input skipped so far, each with its count.
    pub(crate) fn skipped(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let counts = [
            ("truncated event", self.truncated_events),
            ("byte cut from a line longer than 16 MiB", self.excess_bytes),
            ("NUL byte", self.zero_bytes),
        ];
        counts.into_iter().filter(|(_, count)| *count > 0)
    }

    /// Returns the text of the most recently returned line or event, even after the end of the log.
    pub(crate) fn last(&self) -> &[u8] {
        self.event.as_ref().map_or(&self.line, String::as_bytes)
    }
}

/// Counts the NUL bytes at the start of a buffer. There may be gigabytes of them, so whole words are compared.
fn leading_zero_bytes(buffer: &[u8]) -> usize {
    let (words, _) = buffer.as_chunks::<8>();
    let words = 8 * words.iter().take_while(|word| **word == [0; 8]).count();
    let rest = buffer.iter().skip(words);
    words + rest.take_while(|byte| **byte == 0).count()
}

#[cfg(test)]
mod tests;
