use super::*;

fn response_failure(status: u16, body: &str) -> ApiFailure {
    ApiFailure::from_response("GET /x", status, &HeaderMap::new(), body.as_bytes())
}

#[test]
fn maps_http_statuses_to_error_codes() {
    for (status, body, code) in [
        (401, "{}", "unauthorized"),
        (403, "{}", "forbidden"),
        (404, "{}", "not-found"),
        (409, r#"{"reason":"AlreadyExists"}"#, "already-exists"),
        (409, r#"{"reason":"Conflict"}"#, "conflict"),
        (422, "{}", "invalid"),
        (429, "{}", "throttled"),
        (504, "{}", "timeout"),
        (500, "{}", "failed"),
        (418, "short and stout", "failed"),
    ] {
        let failure = response_failure(status, body);
        assert_eq!(failure.code.as_str(), code);
        assert_eq!(failure.class, format!("http/{status}"));
    }
}

#[test]
fn uses_server_message_and_truncates_long_bodies() {
    let failure = response_failure(404, r#"{"message":"pods \"a\" not found"}"#);
    assert_eq!(failure.to_string(), "pods \"a\" not found");
    let failure = response_failure(502, &"<html>ü".repeat(1000));
    assert!(
        failure
            .message
            .starts_with("GET /x: HTTP 502: <html>ü<html>")
    );
    assert!(failure.message.len() < 300);
}

#[test]
fn reads_retry_after_from_header_or_body() {
    let mut headers = HeaderMap::new();
    headers.insert(RETRY_AFTER, "3".parse().unwrap());
    let failure = ApiFailure::from_response("x", 429, &headers, b"");
    assert_eq!(failure.retry_after, Some(Duration::from_secs(3)));
    let failure = response_failure(500, r#"{"details":{"retryAfterSeconds":2}}"#);
    assert_eq!(failure.retry_after, Some(Duration::from_secs(2)));
    assert_eq!(response_failure(500, "{}").retry_after, None);
}

#[test]
fn connection_reset_is_classified_as_unreachable_and_possibly_executed() {
    let error = io::Error::other(io::Error::from(io::ErrorKind::ConnectionReset));
    let failure = ApiFailure::from_connection_error("PUT /x", &error);
    assert_eq!(failure.class, "connection/connection reset by peer");
    assert_eq!(failure.code, Code::Unreachable);
    assert!(failure.may_have_executed);
}
