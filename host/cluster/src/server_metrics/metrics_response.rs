//! Requests the Prometheus text format, and parses the response as a stream. All scrapers share this code.

use std::{
    error::Error,
    io::{ErrorKind, Write as _},
};

use bytes::{Buf as _, Bytes};
use flate2::write::MultiGzDecoder;
use http::{HeaderValue, Request, Response, header, request::Builder};
use http_body_util::BodyExt as _;
use hyper::body::Body;
use prometheus_text::{Deduplicator, Parser, Sample};

use super::{error::ScrapeError, http_get::connection_error};
use crate::api::{ApiFailure, Cluster, Code};

/// The limit of the decompressed response of any server other than the API server.
pub(crate) const MAX_COMPONENT_BYTES: usize = 64 << 20;
/// Other tasks run after each chunk.
const CHUNK_BYTES: usize = 8 << 10;

pub(crate) fn metrics_request() -> Builder {
    Request::builder()
        .header(header::ACCEPT, "text/plain;version=0.0.4")
        .header(header::ACCEPT_ENCODING, "gzip")
}

/// Scrapes a path of the API server, without retries or a timeout. Returns the [`server_time`].
pub async fn scrape_path(
    cluster: &Cluster,
    path: &str,
    wanted: impl FnMut(&str) -> bool,
    on_sample: impl FnMut(&Sample<'_>),
) -> Result<Option<f64>, ApiFailure> {
    let response = cluster.open(path, metrics_request()).await?;
    let time = server_time(&response);
    read_metrics(response, MAX_COMPONENT_BYTES, wanted, on_sample)
        .await
        .map_err(|error| ApiFailure::new(Code::Failed, format!("GET {path}: {error}")))?;
    Ok(time)
}

/// Returns the `Date` header in Unix seconds.
pub(crate) fn server_time<B>(response: &Response<B>) -> Option<f64> {
    let date = response.headers().get(header::DATE)?.to_str().ok()?;
    Some(
        jiff::fmt::rfc2822::parse(date)
            .ok()?
            .timestamp()
            .as_second() as f64,
    )
}

/// Calls `on_sample` once for each series. `max_bytes` limits the decompressed size.
pub(crate) async fn read_metrics(
    response: Response<impl Body<Data = Bytes, Error: Error + 'static> + Unpin>,
    max_bytes: usize,
    mut wanted: impl FnMut(&str) -> bool,
    mut on_sample: impl FnMut(&Sample<'_>),
) -> Result<(), ScrapeError> {
    let (head, mut body) = response.into_parts();
    let encoding = head.headers.get(header::CONTENT_ENCODING);
    let mut decoder = encoding
        .filter(|name| *name == "gzip")
        .map(|_| MultiGzDecoder::new(Vec::new()));
    let content_type = head.headers.get(header::CONTENT_TYPE);
    let mut parser = Parser::for_content_type(content_type.map_or(&[], HeaderValue::as_bytes));
    let (mut series, mut bytes) = (Deduplicator::default(), 0);
    let mut parse = |text: &[u8]| {
        bytes += text.len();
        if bytes > max_bytes {
            return Err(ScrapeError::TooLarge(max_bytes));
        }
        let mut add = |sample: &Sample<'_>| series.add(sample, &mut on_sample);
        Ok(parser.feed(text, &mut wanted, &mut add)?)
    };
    let corrupt =
        |error: std::io::Error| ScrapeError::Connection(format!("invalid gzip data: {error}"));
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| connection_error(&error))?;
        let mut data = frame.into_data().unwrap_or_default();
        while !data.is_empty() {
            if let Some(decoder) = &mut decoder {
                // gzip can expand data a thousandfold, but one write inflates only about 32 KiB.
                match decoder.write(&data).map_err(corrupt)? {
                    0 => return Err(corrupt(ErrorKind::InvalidData.into())),
                    consumed => data.advance(consumed),
                }
                parse(decoder.get_mut().drain(..).as_slice())?;
            } else {
                parse(&data.split_to(CHUNK_BYTES.min(data.len())))?;
            }
            tokio::task::yield_now().await;
        }
    }
    if let Some(decoder) = decoder {
        parse(&decoder.finish().map_err(corrupt)?)?;
    }
    // Some exporters omit the last newline. With these headers, HTTP itself detects a truncated body.
    let has_header = |name| head.headers.contains_key(name);
    if has_header(header::CONTENT_LENGTH) || has_header(header::TRANSFER_ENCODING) {
        parse(b"\n")?;
    }
    parser.finish()?;
    series.finish(&mut on_sample);
    Ok(())
}

#[cfg(test)]
mod tests;
