//! Compresses large responses and watches for clients that accept gzip, as kube-apiserver does.

use std::{collections::VecDeque, io::Write as _};

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use http::{HeaderMap, header::ACCEPT_ENCODING};
use parking_lot::Mutex;

use crate::{
    answer::{Answer, TEXT},
    body::Body,
};

/// Only responses larger than this are compressed, as in kube-apiserver.
const MIN_BYTES: u64 = 128 << 10;
const LEVEL: Compression = Compression::new(1);
/// Number of bytes that are compressed before yielding to other requests on the same thread.
const TURN_BYTES: usize = 64 << 10;
/// Number of compressed responses that are cached.
const KEPT: usize = 4;

/// Compresses responses. Unlike the real server, it caches the result and does not compress an unchanged list again,
/// because the simulator may share its cores with the load generator.
#[derive(Debug, Default)]
pub(crate) struct Gzip {
    /// Pairs of uncompressed and compressed bodies, most recent first.
    kept: Mutex<VecDeque<(Vec<Bytes>, Bytes)>>,
}

impl Gzip {
    /// Compresses a response if it is large and the request accepts gzip.
    pub(crate) async fn compress(&self, headers: &HeaderMap, answer: Answer) -> Answer {
        let is_large = answer.body.len().is_some_and(|bytes| bytes > MIN_BYTES);
        if !is_large || answer.content_type == TEXT || !takes_gzip(headers) {
            return answer;
        }
        let plain = answer.body.into_parts();
        let kept = self.kept(&plain);
        let packed = match kept {
            Some(packed) => packed,
            None => {
                let packed = packed(&plain).await;
                let mut kept = self.kept.lock();
                kept.push_front((plain, packed.clone()));
                kept.truncate(KEPT);
                packed
            }
        };
        Answer {
            body: Body::Whole(packed),
            is_gzip: true,
            ..answer
        }
    }

    fn kept(&self, plain: &[Bytes]) -> Option<Bytes> {
        let kept = self.kept.lock();
        let same = kept.iter().find(|(known, _)| known == plain);
        same.map(|(_, packed)| packed.clone())
    }
}

async fn packed(plain: &[Bytes]) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::new(), LEVEL);
    for turn in plain.iter().flat_map(|part| part.chunks(TURN_BYTES)) {
        // Writing into memory cannot fail.
        encoder.write_all(turn).ok();
        tokio::task::yield_now().await;
    }
    encoder.finish().unwrap_or_default().into()
}

/// Compresses `text` into a complete gzip member. kube-apiserver ends a member whenever it flushes a watch.
pub(crate) fn member(text: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), LEVEL);
    // Writing into memory cannot fail.
    encoder.write_all(text).ok();
    encoder.finish().unwrap_or_default()
}

pub(crate) fn takes_gzip(headers: &HeaderMap) -> bool {
    headers
        .get_all(ACCEPT_ENCODING)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .any(|encoding| encoding.trim() == "gzip")
}
