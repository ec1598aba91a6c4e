//! Columnar request batches and their validation.

use std::ops::Range;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, uri::PathAndQuery};

/// Requests, stored as columns. A column is either empty (zero for every request) or has `count` elements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// Number of requests.
    pub count: u32,
    pub template: Vec<u32>,
    /// For each request, the length of its path in `arena`; 0 = use the template's path.
    pub path_len: Vec<u32>,
    /// For each request, the length of its body in `arena`; 0 = use the template's body.
    pub body_len: Vec<u32>,
    /// Opaque values chosen by the source. They are returned in [`Outcomes`](crate::Outcomes).
    pub tag: Vec<u64>,
    /// The path and the body of each request, in order. No bytes may be left over.
    pub arena: Vec<u8>,
    /// For each request, the response timeout in milliseconds. Applies only if it is shorter than the phase's deadline;
    /// 0 = use the phase's deadline.
    pub deadline_ms: Vec<u64>,
    /// For each watch, how long to hold it open, in milliseconds; 0 = use the template's duration.
    pub hold_ms: Vec<u64>,
    /// Additional per-request headers.
    pub headers: Vec<HeaderColumn>,
    /// True for the last batch.
    pub done: bool,
}

/// A header with a separate value for each request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeaderColumn {
    pub name: HeaderName,
    /// One value per request. An empty value is not sent.
    pub values: Vec<HeaderValue>,
}

/// One request of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Index of the request in its batch.
    pub number: usize,
    pub template: u32,
    /// Range of the path in the arena; empty = use the template's path.
    pub path: Range<usize>,
    /// Range of the body in the arena; empty = use the template's body.
    pub body: Range<usize>,
    pub tag: u64,
}

/// A batch failed validation. The message describes the violated rule.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
#[error("malformed batch: {0}")]
pub struct Malformed(pub String);

impl Batch {
    /// Iterates over the requests in order. Ranges may be outside the arena unless [`Batch::check_columns`] has
    /// succeeded.
    pub fn rows(&self) -> impl Iterator<Item = Row> {
        let mut start = 0;
        (0..self.count as usize).map(move |number| {
            let row = self.row(number, start);
            start = row.body.end;
            row
        })
    }

    /// Returns a single request. `start` is the arena offset at which the previous request ends.
    #[must_use]
    pub fn row(&self, number: usize, start: usize) -> Row {
        let at = |column: &[u32]| column.get(number).copied().unwrap_or_default();
        let path_end = start + at(&self.path_len) as usize;
        Row {
            number,
            template: at(&self.template),
            path: start..path_end,
            body: path_end..path_end + at(&self.body_len) as usize,
            tag: self.tag.get(number).copied().unwrap_or_default(),
        }
    }

    /// The bytes of a path or body.
    #[must_use]
    pub fn bytes(&self, part: &Range<usize>) -> &[u8] {
        self.arena.get(part.clone()).unwrap_or_default()
    }

    /// The additional headers of a request.
    pub fn headers_of(&self, number: usize) -> impl Iterator<Item = (&HeaderName, &HeaderValue)> {
        self.headers.iter().filter_map(move |column| {
            let value = column.values.get(number)?;
            (!value.is_empty()).then_some((&column.name, value))
        })
    }

    /// Appends a request from another batch. `template` is the index of its template for this batch.
    pub fn append(&mut self, from: &Self, row: &Row, template: u32) {
        let number = self.count as usize;
        self.count += 1;
        self.template.push(template);
        self.path_len.push(row.path.len() as u32);
        self.body_len.push(row.body.len() as u32);
        self.tag.push(row.tag);
        let parts = row.path.start..row.body.end;
        self.arena.extend_from_slice(from.bytes(&parts));
        let deadline_ms = from.deadline_ms.get(row.number).copied();
        self.deadline_ms.push(deadline_ms.unwrap_or_default());
        let hold_ms = from.hold_ms.get(row.number).copied();
        self.hold_ms.push(hold_ms.unwrap_or_default());
        for (name, value) in from.headers_of(row.number) {
            if !self.headers.iter().any(|column| column.name == name) {
                self.headers.push(HeaderColumn {
                    name: name.clone(),
                    values: Vec::new(),
                });
            }
            let mut columns = self.headers.iter_mut();
            if let Some(column) = columns.find(|column| column.name == name) {
                column.values.resize(number, no_header());
                column.values.push(value.clone());
            }
        }
        for column in &mut self.headers {
            column.values.resize(number + 1, no_header());
        }
    }

    /// Checks that the source returned at most `limit` requests.
    pub fn check_limit(&self, limit: u32) -> Result<(), Malformed> {
        if self.count > limit {
            return Err(Malformed(format!(
                "request count {} exceeds the requested maximum of {limit}",
                self.count
            )));
        }
        Ok(())
    }

    /// Checks that all columns are complete, all templates exist, and no byte of the arena is left over. The text of
    /// paths is checked by [`parse_path`].
    pub fn check_columns(&self, templates: usize) -> Result<(), Malformed> {
        let count = self.count as usize;
        let columns = [
            ("template", self.template.len()),
            ("path-len", self.path_len.len()),
            ("body-len", self.body_len.len()),
            ("tag", self.tag.len()),
            ("deadline-ms", self.deadline_ms.len()),
            ("hold-ms", self.hold_ms.len()),
        ];
        let headers = self.headers.iter();
        let headers = headers.map(|column| (column.name.as_str(), column.values.len()));
        for (name, length) in columns.into_iter().chain(headers) {
            if length != 0 && length != count {
                return Err(Malformed(format!(
                    "column `{name}` has length {length}; expected 0 or the request count ({count})"
                )));
            }
        }
        if count > 0 && templates == 0 {
            return Err(Malformed(
                "the batch has requests, but no templates are declared".to_owned(),
            ));
        }
        let unknown = |template: &&u32| **template as usize >= templates;
        if let Some(template) = self.template.iter().find(unknown) {
            return Err(Malformed(format!(
                "column `template` refers to template {template}, but the highest index is {}",
                templates.saturating_sub(1)
            )));
        }
        let lengths = self.path_len.iter().chain(&self.body_len);
        let used: u64 = lengths.map(|&length| u64::from(length)).sum();
        if used != self.arena.len() as u64 {
            return Err(Malformed(format!(
                "`arena` has length {}, but `path-len` and `body-len` add up to {used}; the two must be equal",
                self.arena.len()
            )));
        }
        Ok(())
    }
}

/// Placeholder for requests that do not set the header.
fn no_header() -> HeaderValue {
    HeaderValue::from_static("")
}

/// Parses the path of a request from the arena. Errors quote the path to help the author of the source.
pub fn parse_path(row: &Row, arena: &Bytes) -> Result<PathAndQuery, Malformed> {
    let text = arena.slice(row.path.clone());
    let why = if text.starts_with(b"/") {
        match PathAndQuery::from_maybe_shared(text) {
            Ok(path) => return Ok(path),
            Err(error) => format!(
                "is invalid: {error} (percent-encode special characters, such as `%20` for a space)"
            ),
        }
    } else {
        "does not start with `/`".to_owned()
    };
    let text = String::from_utf8_lossy(arena.get(row.path.clone()).unwrap_or_default());
    let shown: String = text.escape_debug().take(200).collect();
    Err(Malformed(format!(
        "the path of request {}, `{shown}`, {why}",
        row.number
    )))
}

#[cfg(test)]
mod tests;
