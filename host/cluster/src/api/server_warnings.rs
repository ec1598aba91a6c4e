//! Selects the warnings of the API server that are reported.

use http::{HeaderMap, Uri, header::WARNING};
use kperf_engine::warning_header::SharedWarnings;

/// Matches all objects, because no object has this label. A search with this selector records no warnings.
pub(crate) const MATCH_ALL: &str = "!kperf-host.io/nobodys";

pub(super) fn record(uri: &Uri, headers: &HeaderMap, warnings: &SharedWarnings) {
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
            warnings.lock().insert_header(value.as_bytes());
        }
    }
}
