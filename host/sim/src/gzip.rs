//! Compresses large responses and watches for clients that accept gzip, as kube-apiserver does.

use std::{collections::VecDeque, io::Write as _};

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use http::{HeaderMap, header::ACCEPT_ENCODING};
use parking_lot::Mutex;

use crate::{
    response::{ApiResponse, TEXT},
    response_body::Body,
};

/// Only responses larger than this are compressed, as in kube-apiserver.
const MIN_BYTES: u64 = 128 << 10;
const LEVEL: Compression = Compression::new(1);
/// Number of bytes that are compressed before yielding to other requests on the same thread.
const CHUNK_BYTES: usize = 64 << 10;
/// Number of compressed responses that are cached.
const CACHE_ENTRIES: usize = 4;

/// Compresses responses. Unlike the real server, it caches the result and does not compress an unchanged list again,
/// because the simulator may share its cores with the load generator.
#[derive(Debug, Default)]
pub(crate) struct Gzip {
    /// Pairs of uncompressed and compressed bodies, most recent first.
    cache: Mutex<VecDeque<(Vec<Bytes>, Bytes)>>,
}

impl Gzip {
    /// Compresses a response if it is large and the request accepts gzip.
    pub(crate) async fn compress(&self, headers: &HeaderMap, response: ApiResponse) -> ApiResponse {
        let is_large = response.body.len().is_some_and(|bytes| bytes > MIN_BYTES);
        if !is_large || response.content_type == TEXT || !accepts_gzip(headers) {
            return response;
        }
        let plain = response.body.into_parts();
        let cached = self.cached(&plain);
        let compressed = match cached {
            Some(compressed) => compressed,
            None => {
                let compressed = compress_parts(&plain).await;
                let mut cache = self.cache.lock();
                cache.push_front((plain, compressed.clone()));
                cache.truncate(CACHE_ENTRIES);
                compressed
            }
        };
        ApiResponse {
            body: Body::Whole(compressed),
            is_gzip: true,
            ..response
        }
    }

    fn cached(&self, plain: &[Bytes]) -> Option<Bytes> {
        let cache = self.cache.lock();
        let hit = cache.iter().find(|(cached_plain, _)| cached_plain == plain);
        hit.map(|(_, compressed)| compressed.clone())
    }
}

async fn compress_parts(plain: &[Bytes]) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::new(), LEVEL);
    for chunk in plain.iter().flat_map(|part| part.chunks(CHUNK_BYTES)) {
        // Writing into memory cannot fail.
        encoder.write_all(chunk).ok();
        tokio::task::yield_now().await;
    }
    encoder.finish().unwrap_or_default().into()
}

/// Compresses `text` into a complete gzip member. kube-apiserver ends a member whenever it flushes a watch.
pub(crate) fn compress_member(text: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), LEVEL);
    // Writing into memory cannot fail.
    encoder.write_all(text).ok();
    encoder.finish().unwrap_or_default()
}

pub(crate) fn accepts_gzip(headers: &HeaderMap) -> bool {
    headers
        .get_all(ACCEPT_ENCODING)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .any(|encoding| encoding.trim() == "gzip")
}
