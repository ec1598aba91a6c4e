use super::*;

#[test]
fn error_keys_match_kperf() {
    let lost =
        |lost, response_started| Failure::from_connection_failure(&lost, response_started).key();
    let io = |kind: ErrorKind| ConnectionFailure::Io(kind, String::new());
    assert_eq!(
        lost(io(ErrorKind::ConnectionRefused), false),
        "connection/connection refused"
    );
    assert_eq!(
        lost(io(ErrorKind::ConnectionReset), true),
        "connection/connection reset by peer"
    );
    assert_eq!(
        lost(ConnectionFailure::Closed, true),
        "connection/unexpected EOF"
    );
    assert_eq!(lost(io(ErrorKind::BrokenPipe), false), "connection/EOF");
    assert_eq!(Failure::http(429).key(), "http/429");
}

#[test]
fn truncates_long_messages_at_char_boundary() {
    let failure = Failure::unknown("ü".repeat(500));
    assert!(failure.key().len() <= MAX_MESSAGE_BYTES + "unknown/".len());
}
