//! Holds the API server's warnings until they are reported. Like client-go's default warning handler, the collection is
//! shared by all clients of the process.

use std::sync::{Mutex, MutexGuard, PoisonError};

use http::{HeaderMap, Uri, header::WARNING};
use kperf_engine::warning_header::Warnings;

/// Matches all objects, because no object has this label. A search with this selector records no warnings.
pub(crate) const MATCH_ALL: &str = "!kperf-host.io/nobodys";

static PENDING: Mutex<Warnings> = Mutex::new(Warnings::new());

pub fn pending() -> MutexGuard<'static, Warnings> {
    PENDING.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn record(uri: &Uri, headers: &HeaderMap) {
    // The cleanup and the preview search every resource, including deprecated resources that the run never used.
    let is_own_selector = |parameter: &str| {
        parameter.starts_with("labelSelector=") && parameter.contains("kperf-host.io")
    };
    for value in headers.get_all(WARNING) {
        if !uri
            .query()
            .unwrap_or_default()
            .split('&')
            .any(is_own_selector)
        {
            pending().insert_header(value.as_bytes());
        }
    }
}
