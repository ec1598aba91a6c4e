//! Batches of requests, which a generator fills and the host sends.
//!
//! A generator adds requests one at a time in `next`. The SDK packs them into the columnar WIT record `batch`: each
//! column has one entry per request, or is empty if all its values are zero, and all paths and bodies are stored
//! contiguously in one arena. Plugins do not see the columns, and need no allocation per request.

use std::fmt::{self, Write as _};
use std::time::Duration;

use crate::bindings::kperf::workload::requests as wit;
use crate::failure::Failure;

/// Identifies a request template. Returned by [`Templates::add`](crate::generator::Templates::add).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TemplateId(pub(crate) u32);

impl TemplateId {
    /// Returns the zero-based index of the template, in the order in which templates were added.
    pub fn index(self) -> u32 {
        self.0
    }
}

/// A column that stays empty while all its values are zero.
#[derive(Debug)]
struct Column<T>(Vec<T>);

impl<T: Copy + Default + PartialEq> Column<T> {
    fn new() -> Self {
        Self(Vec::new())
    }

    /// Sets the value at `index`, which must be the most recently added request.
    #[inline]
    fn set(&mut self, index: usize, capacity: usize, value: T) {
        if value == T::default() && self.0.len() <= index {
            return;
        }
        if self.0.is_empty() {
            self.0.reserve_exact(capacity);
        }
        self.0.resize(index + 1, T::default());
        if let Some(last) = self.0.last_mut() {
            *last = value;
        }
    }

    fn finish(mut self, count: usize) -> Vec<T> {
        if !self.0.is_empty() {
            self.0.resize(count, T::default());
        }
        self.0
    }
}

/// A per-request header: its concatenated values, and the length of each.
#[derive(Debug)]
struct HeaderColumn {
    name: String,
    lengths: Column<u64>,
    text: Vec<u8>,
}

/// The requests that a generator produces in one call to [`next`](crate::generator::Generator::next).
#[derive(Debug)]
pub struct Batch {
    limit: usize,
    count: usize,
    template: Column<u32>,
    path_len: Column<u32>,
    body_len: Column<u32>,
    tag: Column<u64>,
    arena: Vec<u8>,
    deadline_ms: Column<u64>,
    hold_ms: Column<u64>,
    headers: Vec<HeaderColumn>,
    done: bool,
}

/// A batch is full once its paths and bodies reach this size.
const ARENA_SOFT_LIMIT_BYTES: usize = 1 << 20;

impl Batch {
    /// Creates a batch for up to `limit` requests, and preallocates `arena_bytes` for paths and bodies.
    pub(crate) fn new(limit: u32, arena_bytes: usize) -> Self {
        Self {
            limit: limit as usize,
            count: 0,
            template: Column::new(),
            path_len: Column::new(),
            body_len: Column::new(),
            tag: Column::new(),
            arena: Vec::with_capacity(arena_bytes),
            deadline_ms: Column::new(),
            hold_ms: Column::new(),
            headers: Vec::new(),
            done: false,
        }
    }

    /// Returns `true` if the batch can take another request.
    ///
    /// A batch is full when it has as many requests as the host requested, after [`finish`](Self::finish), or when its
    /// paths and bodies reach 1 MiB. The size limit keeps generators with large bodies within the time limit of a call.
    #[inline]
    pub fn has_room(&self) -> bool {
        self.count < self.limit && !self.done && self.arena.len() < ARENA_SOFT_LIMIT_BYTES
    }

    /// Returns how many more requests the host accepts in this batch.
    pub fn room(&self) -> usize {
        self.limit.saturating_sub(self.count)
    }

    /// Returns the number of requests in the batch.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Returns `true` if the batch has no requests.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Adds a request based on `template`. Use the returned [`Request`] to override parts of the template.
    #[inline]
    pub fn request(&mut self, template: TemplateId) -> Request<'_> {
        let index = self.count;
        self.count += 1;
        self.template.set(index, self.limit, template.0);
        Request {
            index,
            path_start: self.arena.len(),
            body_start: self.arena.len(),
            batch: self,
        }
    }

    /// Fills the remaining capacity with unmodified copies of `template`.
    pub fn fill(&mut self, template: TemplateId) {
        while self.has_room() {
            self.request(template);
        }
    }

    /// Marks this batch as the generator's last.
    pub fn finish(&mut self) {
        self.done = true;
    }

    /// Converts the batch to its WIT record. Fails if the plugin added more requests than the host requested.
    pub(crate) fn into_wit(self) -> Result<wit::Batch, Failure> {
        if self.count > self.limit {
            let message = format!(
                "the plugin added {} requests to a batch with a limit of {}; check `has_room` before adding a request",
                self.count, self.limit
            );
            return Err(Failure::new("batch-overflow", message));
        }
        let deadlines = (String::from("deadline-ms"), self.deadline_ms, Vec::new());
        let holds = (String::from("hold-ms"), self.hold_ms, Vec::new());
        let headers = self.headers.into_iter().map(|header| {
            (
                format!("header:{}", header.name),
                header.lengths,
                header.text,
            )
        });
        let extra = headers
            .chain([deadlines, holds])
            .filter(|column| !column.1.0.is_empty())
            .map(|(name, numbers, text)| wit::Column {
                name,
                numbers: numbers.finish(self.count),
                text,
            });
        Ok(wit::Batch {
            count: as_u32(self.count),
            template: self.template.finish(self.count),
            path_len: self.path_len.finish(self.count),
            body_len: self.body_len.finish(self.count),
            tag: self.tag.finish(self.count),
            arena: self.arena,
            extra: extra.collect(),
            done: self.done,
        })
    }
}

/// Lengths always fit in a component, which has a 32-bit address space. In native tests, larger lengths saturate.
#[inline]
fn as_u32(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

/// A builder for the most recently added request of a batch. Anything that is not set here comes from the template.
#[derive(Debug)]
pub struct Request<'a> {
    batch: &'a mut Batch,
    index: usize,
    path_start: usize,
    body_start: usize,
}

impl Request<'_> {
    /// Sets the percent-encoded path and query, relative to the root of the API server. Repeated calls append.
    #[inline]
    pub fn path(mut self, path: impl Part) -> Self {
        let body_len = self.batch.arena.len() - self.body_start;
        let before = self.batch.arena.len();
        path.write(&mut self.batch.arena);
        let added = self.batch.arena.len() - before;
        if body_len > 0
            && let Some(tail) = self.batch.arena.get_mut(self.body_start..)
        {
            // The body was set first, but the arena needs the path first.
            tail.rotate_right(added);
        }
        self.body_start += added;
        let length = as_u32(self.body_start - self.path_start);
        self.batch
            .path_len
            .set(self.index, self.batch.limit, length);
        self
    }

    /// Sets the body. Repeated calls append.
    #[inline]
    pub fn body(self, body: impl Part) -> Self {
        body.write(&mut self.batch.arena);
        let length = as_u32(self.batch.arena.len() - self.body_start);
        self.batch
            .body_len
            .set(self.index, self.batch.limit, length);
        self
    }

    /// Sets a header for this request only, such as `if-match`. Repeated calls with the same name append to the value.
    ///
    /// If a header has only a few distinct values, set it in templates instead. Content negotiation headers, such as
    /// `content-type` and `accept`, can only be set in templates. The request's template must not set the same header.
    pub fn header(self, name: &str, value: impl Part) -> Self {
        let headers = &mut self.batch.headers;
        if !headers.iter().any(|header| header.name == name) {
            headers.push(HeaderColumn {
                name: name.to_owned(),
                lengths: Column::new(),
                text: Vec::new(),
            });
        }
        if let Some(header) = headers.iter_mut().find(|header| header.name == name) {
            let before = header.text.len();
            value.write(&mut header.text);
            let added = (header.text.len() - before) as u64;
            let length = header.lengths.0.get(self.index).map_or(0, |length| *length) + added;
            header.lengths.set(self.index, self.batch.limit, length);
        }
        self
    }

    /// Sets the timeout of this request, in whole milliseconds. It applies only if it is shorter than the profile's
    /// deadline.
    #[inline]
    pub fn deadline(self, timeout: Duration) -> Self {
        let ms = u64::try_from(timeout.as_millis())
            .unwrap_or(u64::MAX)
            .max(1);
        self.batch.deadline_ms.set(self.index, self.batch.limit, ms);
        self
    }

    /// Sets how long a watch stays open, in whole milliseconds, overriding the duration in its template.
    #[inline]
    pub fn hold(self, duration: Duration) -> Self {
        let ms = u64::try_from(duration.as_millis())
            .unwrap_or(u64::MAX)
            .max(1);
        self.batch.hold_ms.set(self.index, self.batch.limit, ms);
        self
    }

    /// Sets a tag that is returned in the request's [`Outcome`](crate::generator::Outcome). It must be less than 2^53.
    #[inline]
    pub fn tag(self, tag: u64) -> Self {
        self.batch.tag.set(self.index, self.batch.limit, tag);
        self
    }
}

/// A value that can be appended to a path, body or header: a string, bytes, an integer, `format_args!(…)`, random
/// letters, or a tuple of these.
pub trait Part {
    /// Appends this value to `buffer`.
    fn write(self, buffer: &mut Vec<u8>);
}

impl Part for &str {
    #[inline]
    fn write(self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(self.as_bytes());
    }
}

impl Part for &String {
    #[inline]
    fn write(self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(self.as_bytes());
    }
}

impl Part for &[u8] {
    #[inline]
    fn write(self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(self);
    }
}

impl Part for &Vec<u8> {
    #[inline]
    fn write(self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(self);
    }
}

impl Part for u64 {
    /// Writes the number in decimal. `std::fmt` would take several times as long in a component.
    #[inline]
    fn write(self, buffer: &mut Vec<u8>) {
        let mut digits = [b'0'; 20];
        let mut rest = self;
        let mut used = 0;
        for digit in digits.iter_mut().rev() {
            *digit = b'0' + (rest % 10) as u8;
            rest /= 10;
            used += 1;
            if rest == 0 {
                break;
            }
        }
        buffer.extend_from_slice(digits.get(20 - used..).unwrap_or_default());
    }
}

impl Part for u32 {
    #[inline]
    fn write(self, buffer: &mut Vec<u8>) {
        u64::from(self).write(buffer);
    }
}

impl Part for usize {
    #[inline]
    fn write(self, buffer: &mut Vec<u8>) {
        (self as u64).write(buffer);
    }
}

impl Part for fmt::Arguments<'_> {
    fn write(self, buffer: &mut Vec<u8>) {
        struct Bytes<'a>(&'a mut Vec<u8>);
        impl fmt::Write for Bytes<'_> {
            fn write_str(&mut self, text: &str) -> fmt::Result {
                self.0.extend_from_slice(text.as_bytes());
                Ok(())
            }
        }
        // Fails only if one of the plugin's `Display` implementations fails. The output is then truncated at that
        // point.
        let _ = Bytes(buffer).write_fmt(self);
    }
}

macro_rules! tuple_part {
    ($($name:ident)+) => {
        impl<$($name: Part),+> Part for ($($name,)+) {
            #[inline]
            fn write(self, into: &mut Vec<u8>) {
                #[allow(non_snake_case, reason = "the tuple's fields are named after their types")]
                let ($($name,)+) = self;
                $($name.write(into);)+
            }
        }
    };
}
tuple_part!(A);
tuple_part!(A B);
tuple_part!(A B C);
tuple_part!(A B C D);
tuple_part!(A B C D E);
tuple_part!(A B C D E F);
tuple_part!(A B C D E F G);
tuple_part!(A B C D E F G H);

#[cfg(test)]
mod tests;
