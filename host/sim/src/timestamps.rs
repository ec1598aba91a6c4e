//! Timestamps in the API's format: RFC 3339 in UTC, with whole seconds.

use jiff::Timestamp;

pub(crate) fn now_rfc3339() -> String {
    rfc3339(Timestamp::now())
}

pub(crate) fn rfc3339(timestamp: Timestamp) -> String {
    timestamp.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}
