//! Inspects a response body when counting its bytes is not enough. Extracts watch events, the continue token of a list,
//! the resource version of a write, captured values, and the message of an error.

use std::{cell::Cell, rc::Rc, time::Instant};

use super::{
    error_message::ErrorBody,
    gzip::{GzipDecoder, GzipError},
    http2::Step,
    metadata_extraction::{MetadataField, MetadataScanner},
    prepared_request::PreparedRequest,
    response_capture::Capture,
    watch_event_counter::WatchScanner,
};
use crate::{
    measure::watch_latency::{RunLabel, TrackedWatch},
    request::ExchangeKind,
};

/// Until a template has received a valid gzip response, this many bytes of each body are decoded even if the content is
/// not needed. This detects a proxy that corrupts every response, at a cost that does not grow with the number of
/// requests.
const VERIFIED_GZIP_BYTES: u64 = 16 << 10;

#[derive(Debug)]
pub(crate) struct BodyReader {
    is_watch_list: bool,
    capture: Option<Capture>,
    watch: Option<WatchScanner>,
    metadata: Option<MetadataScanner>,
    error: Option<ErrorBody>,
    /// Event count, shared by all watches of the template.
    events: Rc<Cell<u64>>,
    /// The decompressor; `None` if the body is not compressed.
    gzip: Option<Box<GzipDecoder>>,
    gzip_error: Option<GzipError>,
    /// True if the client ends the response before the server does.
    pub(super) is_cancelled: bool,
}

impl BodyReader {
    /// Returns `None` if the body only needs to be counted. `header` looks up a response header by its lower-case name.
    /// An unsuccessful response has no watch events, but may have values to capture.
    pub(crate) fn new(
        request: &PreparedRequest,
        status: u16,
        is_success: bool,
        is_gzip: bool,
        header: impl Fn(&str) -> Option<Vec<u8>>,
    ) -> Option<Box<Self>> {
        let pointers = &request.pointers;
        let (is_watch, field) = match request.kind {
            ExchangeKind::Request => (
                false,
                request
                    .versions
                    .as_ref()
                    .map(|_| MetadataField::ResourceVersion),
            ),
            ExchangeKind::Pages => (false, Some(MetadataField::Continue)),
            ExchangeKind::WatchList | ExchangeKind::Watch { .. } => (is_success, None),
        };
        let field = field.filter(|_| is_success);
        let error = (!is_success && request.needs_message(status)).then(ErrorBody::default);
        if !is_watch && field.is_none() && !is_gzip && pointers.is_empty() && error.is_none() {
            return None;
        }
        let content_type = || header("content-type").unwrap_or_default();
        let watch = is_watch.then(|| {
            let mut watch = WatchScanner::new(&content_type(), request.versions.is_some());
            if pointers.resource_version_index().is_some() || request.kind.is_whole_phase_watch() {
                watch.track_last_version();
            }
            watch
        });
        let metadata = field.map(|field| MetadataScanner::new(field, &content_type()));
        let capture = (!pointers.is_empty()).then(|| {
            let mut capture = Capture::new(pointers);
            capture.capture_headers(&header);
            capture
        });
        let mut body = Self {
            is_watch_list: is_watch && request.kind == ExchangeKind::WatchList,
            capture,
            watch,
            metadata,
            error,
            events: Rc::clone(&request.watch_events),
            gzip: None,
            gzip_error: None,
            is_cancelled: false,
        };
        let verify_bytes = if is_success && !request.has_valid_gzip.get() {
            VERIFIED_GZIP_BYTES
        } else {
            0
        };
        body.gzip = is_gzip.then(|| Box::new(GzipDecoder::new(body.is_reading(), verify_bytes)));
        Some(Box::new(body))
    }

    /// Appends the captured values to `out`; returns their length in bytes.
    pub(crate) fn write_captured(&self, out: &mut Vec<u8>) -> usize {
        self.capture
            .as_ref()
            .map_or(0, |capture| capture.write(out))
    }

    /// Processes the next chunk of the body. Returns `Done` if the rest is not needed.
    pub(crate) fn consume(&mut self, bytes: &[u8]) -> Step {
        if let Some(mut gzip) = self.gzip.take() {
            let result = gzip.decode(bytes, |decoded| {
                self.scan(decoded);
                !self.is_cancelled && self.is_reading()
            });
            self.gzip = Some(gzip);
            if let Err(error) = result {
                self.gzip_error = Some(error);
                self.cancel();
            }
        } else {
            self.scan(bytes);
        }
        if self.is_cancelled {
            Step::Done
        } else {
            Step::More
        }
    }

    /// Marks the response as ended by the client, possibly in the middle of a gzip member.
    pub(crate) fn cancel(&mut self) {
        self.is_cancelled = true;
    }

    /// Verifies the encoding after the last byte. Returns `None` if the body is not compressed.
    pub(crate) fn finish_gzip(&mut self) -> Option<Result<(), GzipError>> {
        let gzip = self.gzip.as_mut()?;
        Some(match self.gzip_error.map_or_else(|| gzip.finish(), Err) {
            Err(GzipError::Truncated) if self.is_cancelled => Ok(()),
            result => result,
        })
    }

    /// Returns true if the content of the body is still needed, and must therefore be decompressed.
    fn is_reading(&self) -> bool {
        self.watch.is_some()
            || self.error.as_ref().is_some_and(ErrorBody::is_reading)
            || self.capture.as_ref().is_some_and(Capture::is_reading)
            || self
                .metadata
                .as_ref()
                .is_some_and(MetadataScanner::is_reading)
    }

    /// Scans the next chunk of decompressed content.
    fn scan(&mut self, chunk: &[u8]) {
        if let Some(capture) = &mut self.capture {
            capture.consume(chunk);
        }
        if let Some(metadata) = &mut self.metadata {
            metadata.consume(chunk);
        }
        if let Some(error) = &mut self.error {
            error.consume(chunk);
        }
        let Some(watch) = &mut self.watch else {
            return;
        };
        watch.consume(chunk);
        self.events.set(self.events.get() + watch.take_events());
        if let Some(capture) = &mut self.capture
            && let Some(version) = watch.take_last_version()
        {
            capture.set_resource_version(version);
        }
        if watch.error_status().is_some() || (self.is_watch_list && watch.is_initial_end()) {
            self.cancel();
        }
    }

    /// Returns the server's explanation of an error response or an error event, if it was read. It is empty if a response
    /// has none.
    pub(crate) fn error_message(&self) -> Option<String> {
        match &self.error {
            Some(body) => Some(body.message().unwrap_or_default()),
            None => self.watch.as_ref()?.error_message().map(str::to_owned),
        }
    }

    /// The status of the error event that ended a watch.
    pub(crate) fn error_status(&self) -> Option<u16> {
        self.watch.as_ref().and_then(WatchScanner::error_status)
    }

    /// The continue token of a list; `None` on the last page.
    pub(crate) fn continue_token(&self) -> Option<String> {
        self.metadata.as_ref()?.value(MetadataField::Continue)
    }

    /// The resource version of the object that a write changed or deleted.
    pub(crate) fn written_version(&self) -> Option<u64> {
        let version = self
            .metadata
            .as_ref()?
            .value(MetadataField::ResourceVersion)?;
        version.parse().ok()
    }

    /// The run whose label the written object has, if the start of the response shows it.
    pub(crate) fn written_run(&self) -> Option<RunLabel> {
        self.metadata.as_ref()?.run
    }

    /// Records the resource versions of the watch events received since the last call.
    pub(super) fn record_events(&mut self, tracked: &TrackedWatch, received_at: Instant) {
        if let Some(watch) = &mut self.watch {
            tracked.record_events(watch.take_versions(), received_at);
        }
    }

    pub(crate) fn watch(&self) -> Option<&WatchScanner> {
        self.watch.as_ref()
    }

    /// Returns true if a list page was too large to determine whether another page follows.
    pub(crate) fn is_too_large(&self) -> bool {
        self.metadata
            .as_ref()
            .is_some_and(MetadataScanner::is_too_large)
    }

    /// True if a watch list has ended without the bookmark that marks the end of its initial events.
    pub(crate) fn lacks_bookmark(&self) -> bool {
        self.is_watch_list
            && self
                .watch
                .as_ref()
                .is_some_and(|watch| !watch.is_initial_end())
    }

    /// Uncompressed size of a complete body. Returns `None` if the body was not compressed, or belongs to a watch,
    /// whose stream is truncated.
    pub(crate) fn uncompressed_bytes(&self) -> Option<u64> {
        let gzip = self.gzip.as_ref().filter(|_| self.watch.is_none());
        gzip.map(|gzip| gzip.uncompressed_bytes())
    }
}
