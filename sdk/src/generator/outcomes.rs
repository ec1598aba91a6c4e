//! Outcomes of earlier requests, for reactive generators.

use std::time::Duration;

use serde_json::Value;

use super::TemplateId;
use crate::bindings::kperf::workload::requests as wit;

/// The outcomes of several requests, in order of completion.
#[derive(Debug)]
pub struct Outcomes(wit::Outcomes);

/// The outcome of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome<'a> {
    /// The value that was set with [`Request::tag`](crate::batch::Request::tag).
    pub tag: u64,
    /// The request's template.
    pub template: TemplateId,
    /// The HTTP status code, or `None` if no response was received.
    pub status: Option<u32>,
    /// The error class, or `None` if the request succeeded.
    ///
    /// `http` means an [unexpected](super::Template::expect) status. `timeout` means that no response arrived before the deadline, so the server
    /// may or may not have processed the request. The other classes are `connection`, `http2-protocol` and `unknown`.
    pub failure: Option<&'a str>,
    /// The latency from the actual send time to the last byte of the response.
    pub service: Duration,
    /// The size of the response body, in bytes.
    pub size: u64,
    /// The values that the template [captures](super::Template::capture), as a JSON array with one element per capture.
    /// An element is null if the response lacked the field. Empty if nothing was captured. Use [`Outcome::value`] to
    /// read an element.
    pub captured: &'a [u8],
}

impl Outcome<'_> {
    /// Returns `true` if the request succeeded and its response was complete.
    pub fn is_success(&self) -> bool {
        self.failure.is_none()
    }

    /// Returns the value of the template's capture at the zero-based `index`, or null if the response lacked the field.
    pub fn value(&self, index: usize) -> Value {
        let mut values: Vec<Value> = serde_json::from_slice(self.captured).unwrap_or_default();
        values.get_mut(index).map(Value::take).unwrap_or_default()
    }
}

impl Outcomes {
    pub(crate) fn new(columns: wit::Outcomes) -> Self {
        Self(columns)
    }

    /// Returns the number of outcomes.
    pub fn len(&self) -> usize {
        self.0.count as usize
    }

    /// Returns `true` if there are no outcomes.
    pub fn is_empty(&self) -> bool {
        self.0.count == 0
    }

    /// Returns an iterator over the outcomes, in order of completion.
    pub fn iter(&self) -> impl Iterator<Item = Outcome<'_>> {
        // A column is empty if its value is zero for every request. No host sends a truncated column, but its missing
        // values would also read as zero.
        let u32_at = |column: &[u32], index: usize| column.get(index).copied().unwrap_or(0);
        let u64_at = |column: &[u64], index: usize| column.get(index).copied().unwrap_or(0);
        let columns = &self.0;
        let mut rest: &[u8] = &columns.arena;
        let failures = columns.extra.iter().find(|column| column.name == "failure");
        let mut classes = failures.map_or(&[][..], |column| &column.text);
        (0..self.len()).map(move |index| {
            let captured = take_front(&mut rest, u32_at(&columns.capture_len, index) as usize);
            let length = failures.map_or(0, |column| u64_at(&column.numbers, index));
            let class = take_front(&mut classes, length as usize);
            let status = u32_at(&columns.status, index);
            Outcome {
                tag: u64_at(&columns.tag, index),
                template: TemplateId(u32_at(&columns.template, index)),
                status: (status != 0).then_some(status),
                failure: std::str::from_utf8(class)
                    .ok()
                    .filter(|class| !class.is_empty()),
                service: Duration::from_nanos(u64_at(&columns.service_ns, index)),
                size: u64_at(&columns.size, index),
                captured,
            }
        })
    }
}

/// Removes and returns up to `length` bytes from the front of `bytes`.
fn take_front<'a>(bytes: &mut &'a [u8], length: usize) -> &'a [u8] {
    let (front, rest) = bytes.split_at(length.min(bytes.len()));
    *bytes = rest;
    front
}

#[cfg(test)]
mod tests;
