//! Measures the clock skew between this machine and the API server.

use std::time::{Duration, SystemTime};

use http::header::DATE;
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};

use super::{ApiFailure, Cluster, Prepared, transport::MAX_BODY_BYTES};

impl Cluster {
    /// Returns how many milliseconds the local clock is ahead of the server's (negative if it is behind), or `None` if
    /// the server sends no `Date` header. The header has a resolution of one second, so the result is accurate to 500
    /// ms plus half the request duration. Behind a load balancer, the result applies to only one of the servers.
    pub async fn clock_ahead_ms(&self) -> Result<Option<i64>, ApiFailure> {
        let before = SystemTime::now();
        let request = Prepared::path("/version");
        let (headers, _) = self.transport.send(&request, MAX_BODY_BYTES).await?;
        let after = SystemTime::now();
        let date = headers.get(DATE).and_then(|date| date.to_str().ok());
        Ok(date.and_then(|date| ahead_ms(before, after, date)))
    }
}

/// Compares the midpoint of the request with the midpoint of the second in the `Date` header.
fn ahead_ms(before: SystemTime, after: SystemTime, date: &str) -> Option<i64> {
    let took = after.duration_since(before).unwrap_or_default();
    let here = Timestamp::try_from(before + took / 2).ok()?;
    let there = DateTimeParser::new().parse_timestamp(date).ok()?;
    let there = there.as_millisecond() + Duration::from_millis(500).as_millis() as i64;
    here.as_millisecond().checked_sub(there)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_middle_of_the_second_is_meant() {
        let at = |ms: u64| SystemTime::UNIX_EPOCH + Duration::from_millis(784_111_777_000 + ms);
        let date = "Sun, 06 Nov 1994 08:49:37 GMT";
        assert_eq!(ahead_ms(at(400), at(600), date), Some(0));
        assert_eq!(ahead_ms(at(5_500), at(5_500), date), Some(5_000));
        assert_eq!(
            ahead_ms(
                at(0) - Duration::from_secs(9),
                at(0) - Duration::from_secs(9),
                date
            ),
            Some(-9_500)
        );
        assert_eq!(ahead_ms(at(0), at(0), "yesterday"), None);
    }
}
