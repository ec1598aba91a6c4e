//! Samples the server's message from the first failure of each series and status, and its `Warning` headers.

use std::{cell::RefCell, rc::Rc};

use kperf_request::redaction;

use super::{
    cbor_lookup,
    response_capture::{Capture, CapturePointers},
    watch_event_counter::protobuf,
};
use crate::{
    phase_result::{ServerMessage, ServerMessages},
    warning_header::MAX_WARNINGS,
};

/// Only this many leading bytes of a body are read.
const MAX_PREFIX_BYTES: usize = 16 << 10;
/// The "self-described CBOR" tag.
const CBOR_MAGIC: &[u8] = b"\xd9\xd9\xf7";

/// Gives the requests of one series access to the samples of their shard.
#[derive(Clone, Debug)]
pub(crate) struct MessageSampler {
    pub(crate) series: Rc<str>,
    pub(crate) samples: Rc<RefCell<ServerMessages>>,
}

impl MessageSampler {
    /// Returns true if the body of a failure with this status is needed. The messages of 401 and 429 only repeat the
    /// status.
    pub(super) fn needs(&self, status: u16) -> bool {
        status >= 400
            && !matches!(status, 401 | 429)
            && self.samples.borrow().accepts(&self.series, status)
    }

    /// Every response of a load may repeat a warning, so a known header is neither decoded nor parsed.
    #[cold]
    pub(super) fn record_warning<T: AsRef<[u8]>>(
        &self,
        encoded: &[u8],
        decode: impl FnOnce() -> T,
    ) {
        let mut samples = self.samples.borrow_mut();
        if samples.warnings.is_full()
            || samples
                .parsed_headers
                .iter()
                .any(|known| **known == *encoded)
        {
            return;
        }
        if samples.parsed_headers.len() < MAX_WARNINGS {
            samples.parsed_headers.push(encoded.into());
        }
        samples.warnings.insert_header(decode().as_ref());
    }

    /// Also stores an empty message, so that no further body with this status is read.
    #[cold]
    pub(crate) fn record(&self, method: &str, path: &str, status: u16, message: &str) {
        if !self.needs(status) {
            return;
        }
        self.samples.borrow_mut().insert(ServerMessage {
            series: self.series.to_string(),
            status,
            text: redaction::redact_error(method, path, status, message),
        });
    }
}

/// The first bytes of an error response.
#[derive(Debug, Default)]
pub(crate) struct ErrorBody(Vec<u8>);

impl ErrorBody {
    pub(super) fn is_reading(&self) -> bool {
        self.0.len() < MAX_PREFIX_BYTES
    }

    pub(super) fn consume(&mut self, chunk: &[u8]) {
        let remaining = MAX_PREFIX_BYTES.saturating_sub(self.0.len());
        self.0.extend(chunk.iter().take(remaining));
    }

    /// The `message` of a `Status`, or else the body if it is plain text.
    pub(super) fn message(&self) -> Option<String> {
        let body = self.0.as_slice();
        let text = if body.starts_with(b"k8s\0") {
            protobuf::status_message(body)?
        } else if body.starts_with(CBOR_MAGIC) {
            cbor_lookup::text(cbor_lookup::find(body, &["message"])?)?
        } else {
            match body.trim_ascii_start().first()? {
                b'{' => return json_message(body),
                // The error page of a gateway.
                b'<' => return None,
                _ if body.contains(&0) => return None,
                _ => body,
            }
        };
        Some(String::from_utf8_lossy(text).into_owned())
    }
}

/// The body may be truncated after the message.
fn json_message(body: &[u8]) -> Option<String> {
    let pointers = CapturePointers::parse(&["/message".to_owned()]).ok()?;
    let mut capture = Capture::new(&Rc::new(pointers));
    capture.consume(body);
    let mut json = Vec::new();
    capture.write(&mut json);
    let [message]: [Option<String>; 1] = serde_json::from_slice(&json).ok()?;
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_status_in_every_format_and_plain_text() {
        let cases: [(&[u8], Option<&str>); 8] = [
            (br#"{"message":"no","details":{"cau"#, Some("no")),
            (br#"{"details":{"message":"no"}}"#, None),
            (b"k8s\0\x0a\0\x12\x09\x0a\0\x12\x01F\x1a\x02no", Some("no")),
            (b"\xd9\xd9\xf7\xa1\x47message\x42no", Some("no")),
            (b"no healthy upstream", Some("no healthy upstream")),
            (b"\n<html>", None),
            (b"k8s\0\x12", None),
            (b"", None),
        ];
        for (bytes, expected) in cases {
            assert_eq!(ErrorBody(bytes.to_vec()).message().as_deref(), expected);
        }
    }

    #[test]
    fn reads_a_bounded_number_of_bodies() {
        let samples = Rc::default();
        let [a, b, c, d] = ["a", "b", "c", "d"].map(|series| MessageSampler {
            series: series.into(),
            samples: Rc::clone(&samples),
        });
        assert!(!a.needs(200) && !a.needs(401) && !a.needs(429));
        for sampler in [&a, &b, &c] {
            assert!(sampler.needs(404));
            sampler.record("GET", "/", 404, "");
            assert!(!sampler.needs(404));
        }
        assert!(!d.needs(404) && d.needs(400));
        (500..520).for_each(|status| a.record("GET", "/", status, ""));
        assert!(!d.needs(400));
    }
}
