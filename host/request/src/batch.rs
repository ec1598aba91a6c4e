//! Columnar request batches and their validation.
//!
//! A source of requests declares templates, and each request refers to a template by its index. A request may replace
//! the template's path and body. These bytes share one buffer, the arena: `path 0, body 0, path 1, body 1, …`.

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
    pub index: usize,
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
pub struct MalformedBatch(pub String);

impl Batch {
    /// Iterates over the requests in order. Ranges may be outside the arena unless [`Batch::check_columns`] has
    /// succeeded.
    pub fn rows(&self) -> impl Iterator<Item = Row> {
        let mut start = 0;
        (0..self.count as usize).map(move |index| {
            let row = self.row(index, start);
            start = row.body.end;
            row
        })
    }

    /// Returns a single request. `start` is the arena offset at which the previous request ends.
    #[must_use]
    pub fn row(&self, index: usize, start: usize) -> Row {
        let cell = |column: &[u32]| column.get(index).copied().unwrap_or_default();
        let path_end = start + cell(&self.path_len) as usize;
        Row {
            index,
            template: cell(&self.template),
            path: start..path_end,
            body: path_end..path_end + cell(&self.body_len) as usize,
            tag: self.tag.get(index).copied().unwrap_or_default(),
        }
    }

    /// The bytes of a path or body.
    #[must_use]
    pub fn bytes(&self, range: &Range<usize>) -> &[u8] {
        self.arena.get(range.clone()).unwrap_or_default()
    }

    /// The additional headers of a request.
    pub fn request_headers(
        &self,
        index: usize,
    ) -> impl Iterator<Item = (&HeaderName, &HeaderValue)> {
        self.headers.iter().filter_map(move |column| {
            let value = column.values.get(index)?;
            (!value.is_empty()).then_some((&column.name, value))
        })
    }

    /// Appends a request from another batch. `template` is the index of its template for this batch.
    pub fn append(&mut self, source: &Self, row: &Row, template: u32) {
        let index = self.count as usize;
        self.count += 1;
        self.template.push(template);
        self.path_len.push(row.path.len() as u32);
        self.body_len.push(row.body.len() as u32);
        self.tag.push(row.tag);
        let range = row.path.start..row.body.end;
        self.arena.extend_from_slice(source.bytes(&range));
        let deadline_ms = source.deadline_ms.get(row.index).copied();
        self.deadline_ms.push(deadline_ms.unwrap_or_default());
        let hold_ms = source.hold_ms.get(row.index).copied();
        self.hold_ms.push(hold_ms.unwrap_or_default());
        for (name, value) in source.request_headers(row.index) {
            if !self.headers.iter().any(|column| column.name == name) {
                self.headers.push(HeaderColumn {
                    name: name.clone(),
                    values: Vec::new(),
                });
            }
            let mut columns = self.headers.iter_mut();
            if let Some(column) = columns.find(|column| column.name == name) {
                column.values.resize(index, empty_header_value());
                column.values.push(value.clone());
            }
        }
        for column in &mut self.headers {
            column.values.resize(index + 1, empty_header_value());
        }
    }

    /// Replaces each body for which `new_body` returns one. Its arguments are the template, path and body of a request.
    /// Nothing is copied unless a body is replaced.
    pub fn replace_bodies(
        &mut self,
        mut new_body: impl FnMut(u32, &[u8], &[u8]) -> Option<Vec<u8>>,
    ) {
        let (mut arena, mut lengths) = (Vec::new(), Vec::new());
        // The offset up to which the old arena has been copied or replaced.
        let mut copied = 0;
        for row in self.rows() {
            if let Some(body) = new_body(row.template, self.bytes(&row.path), self.bytes(&row.body))
            {
                arena.extend_from_slice(self.bytes(&(copied..row.body.start)));
                arena.extend_from_slice(&body);
                copied = row.body.end;
                lengths.push((row.index, body.len() as u32));
            }
        }
        if lengths.is_empty() {
            return;
        }
        arena.extend_from_slice(self.bytes(&(copied..self.arena.len())));
        self.arena = arena;
        self.body_len.resize(self.count as usize, 0);
        for (index, length) in lengths {
            if let Some(cell) = self.body_len.get_mut(index) {
                *cell = length;
            }
        }
    }

    /// Checks that the source returned at most `limit` requests.
    pub fn check_limit(&self, limit: u32) -> Result<(), MalformedBatch> {
        if self.count > limit {
            return Err(MalformedBatch(format!(
                "the batch has {} requests, but at most {limit} were requested",
                self.count
            )));
        }
        Ok(())
    }

    /// Checks that all columns are complete, all templates exist, and no byte of the arena is left over. The text of
    /// paths is checked by [`parse_path`].
    pub fn check_columns(&self, template_count: usize) -> Result<(), MalformedBatch> {
        let count = self.count as usize;
        let columns = [
            ("template", self.template.len()),
            ("path-len", self.path_len.len()),
            ("body-len", self.body_len.len()),
            ("tag", self.tag.len()),
            ("deadline-ms", self.deadline_ms.len()),
            ("hold-ms", self.hold_ms.len()),
        ];
        let headers = self
            .headers
            .iter()
            .map(|column| (column.name.as_str(), column.values.len()));
        for (name, length) in columns.into_iter().chain(headers) {
            if length != 0 && length != count {
                return Err(MalformedBatch(format!(
                    "column `{name}` has length {length}; expected 0 or the request count ({count})"
                )));
            }
        }
        if count > 0 && template_count == 0 {
            return Err(MalformedBatch(
                "the batch has requests, but the generator declared no request templates"
                    .to_owned(),
            ));
        }
        let is_unknown = |template: &&u32| **template as usize >= template_count;
        if let Some(template) = self.template.iter().find(is_unknown) {
            return Err(MalformedBatch(format!(
                "column `template` refers to template {template}, but the highest index is {}",
                template_count.saturating_sub(1)
            )));
        }
        let lengths = self.path_len.iter().chain(&self.body_len);
        let used: u64 = lengths.map(|&length| u64::from(length)).sum();
        if used != self.arena.len() as u64 {
            return Err(MalformedBatch(format!(
                "`arena` has length {}, but `path-len` and `body-len` add up to {used}; the two must be equal",
                self.arena.len()
            )));
        }
        Ok(())
    }
}

/// Placeholder for requests that do not set the header.
fn empty_header_value() -> HeaderValue {
    HeaderValue::from_static("")
}

/// Parses the path of a request from the arena. Errors quote the path to help the author of the source.
pub fn parse_path(row: &Row, arena: &Bytes) -> Result<PathAndQuery, MalformedBatch> {
    let text = arena.slice(row.path.clone());
    let reason = if text.starts_with(b"/") {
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
    let escaped: String = text.escape_debug().take(200).collect();
    Err(MalformedBatch(format!(
        "the path of request {}, `{escaped}`, {reason}",
        row.index
    )))
}

#[cfg(test)]
mod tests;
