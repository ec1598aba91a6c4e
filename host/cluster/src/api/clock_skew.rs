//! Reads the API server's clock, and measures its skew from this machine's.

use std::time::{Duration, SystemTime};

use http::header::DATE;
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};

use super::{
    ApiFailure, Cluster, PreparedRequest, default_retry::retry_transient, retry::Idempotent,
    transport::MAX_BODY_BYTES,
};

impl Cluster {
    /// Returns the server's time in Unix seconds, or `None` if no response with a `Date` header arrives. A health check
    /// needs no permission and is not throttled, and a rejection has the header too.
    pub async fn current_second(&self) -> Option<i64> {
        let send = || async {
            let request = PreparedRequest::for_path("/livez").to_http();
            let request = request.map_err(|error| ApiFailure::invalid(error.to_string()))?;
            let response = self.client().send(request).await;
            response.map_err(|error| ApiFailure::from_connection_error("GET /livez", &error))
        };
        let response = retry_transient(Idempotent::Yes, send, |sent| sent.as_ref().err().cloned())
            .await
            .ok()?;
        let date = response.headers().get(DATE)?.as_bytes();
        Some(
            DateTimeParser::new()
                .parse_timestamp(date)
                .ok()?
                .as_second(),
        )
    }

    /// Returns how many milliseconds the local clock is ahead of the server's (negative if it is behind), or `None` if
    /// the server sends no `Date` header. The header has a resolution of one second, so the result is accurate to 500
    /// ms plus half the request duration. Behind a load balancer, the result applies to only one of the servers.
    pub async fn clock_skew_ms(&self) -> Result<Option<i64>, ApiFailure> {
        let before = SystemTime::now();
        let request = PreparedRequest::for_path("/version");
        let (headers, _) = self.transport.send(&request, MAX_BODY_BYTES).await?;
        let after = SystemTime::now();
        let date = headers.get(DATE).and_then(|date| date.to_str().ok());
        Ok(date.and_then(|date| skew_ms(before, after, date)))
    }
}

/// Compares the midpoint of the request with the midpoint of the second in the `Date` header.
fn skew_ms(before: SystemTime, after: SystemTime, date: &str) -> Option<i64> {
    let elapsed = after.duration_since(before).unwrap_or_default();
    let local = Timestamp::try_from(before + elapsed / 2).ok()?;
    let server = DateTimeParser::new().parse_timestamp(date).ok()?;
    let server = server.as_millisecond() + Duration::from_millis(500).as_millis() as i64;
    local.as_millisecond().checked_sub(server)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn computes_clock_skew_from_date_header_and_request_midpoint() {
        let at = |ms: u64| SystemTime::UNIX_EPOCH + Duration::from_millis(784_111_777_000 + ms);
        let date = "Sun, 06 Nov 1994 08:49:37 GMT";
        assert_eq!(skew_ms(at(400), at(600), date), Some(0));
        assert_eq!(skew_ms(at(5_500), at(5_500), date), Some(5_000));
        assert_eq!(
            skew_ms(
                at(0) - Duration::from_secs(9),
                at(0) - Duration::from_secs(9),
                date
            ),
            Some(-9_500)
        );
        assert_eq!(skew_ms(at(0), at(0), "yesterday"), None);
    }
}
