use super::*;

fn sample_error() -> PluginError {
    PluginError::new(PluginErrorDetails {
        plugin: "quorum_list".into(),
        version: Some("0.1.0".into()),
        sha256_prefix: Some("0123456789ab".into()),
        world: Some("generator"),
        phase: Some(Phase::Next),
        code: "deadline",
        message: "the call timed out after 250 ms".into(),
        stderr: "thread panicked at src/lib.rs:1:1:\nindex out of range\nnote: run with".into(),
        hint: Some("contact the author".into()),
        causes: vec!["outer".into(), "inner".into()],
        ..PluginErrorDetails::default()
    })
}

#[test]
fn error_message_includes_plugin_failed_call_stderr_and_hint() {
    assert_eq!(
        sample_error().to_string(),
        "plugin quorum_list 0.1.0 (generator, sha256 0123456789ab) failed in next: the call timed out \
         after 250 ms; stderr: panicked at src/lib.rs:1:1: index out of range (contact the author)"
    );
}

#[test]
fn error_source_exposes_cause_chain() {
    let error = sample_error();
    let outer = error.source().unwrap();
    assert_eq!(outer.to_string(), "outer");
    assert_eq!(outer.source().unwrap().to_string(), "inner");
    assert!(outer.source().unwrap().source().is_none());
}
