use super::*;

#[test]
fn classifies_error_messages_across_tool_versions() {
    for (message, class) in [
        (
            "unable to connect to server: Connection refused",
            ErrorClass::ConnectionRefused,
        ),
        (
            "unable to connect to server - server may have stopped running or use a different port, firewall issue, etc.: Connection refused",
            ErrorClass::ConnectionRefused,
        ),
        (
            "interrupt - the client has terminated by signal Terminated(15)",
            ErrorClass::Interrupted,
        ),
        ("failed to receive port: timed out", ErrorClass::TimedOut),
        (
            "getaddrinfo failed: Temporary failure in name resolution",
            ErrorClass::HostUnresolved,
        ),
        ("the server has terminated", ErrorClass::ConnectionLost),
    ] {
        assert_eq!(ErrorClass::from_message(message), Some(class), "{message}");
    }
    assert_eq!(ErrorClass::from_message("iperf Done."), None);
}

#[test]
fn error_phrases_are_sorted_by_precedence() {
    let classes = PHRASES.map(|(class, _)| class);
    assert!(classes.is_sorted());
    assert!(ErrorClass::ALL.is_sorted());
}

#[test]
fn error_message_is_truncated_and_sanitised() {
    let error = ToolError::malformed(format!("  a\u{1b}[1mb\n{}", "x".repeat(9_999)));
    assert_eq!(error.message, "a [1mb");
    assert!(!ToolError::malformed(" \n").message.is_empty());
    let error = ToolError::malformed("é".repeat(9_999));
    assert_eq!(error.message.chars().count(), MAX_MESSAGE_CHARS);
}
