use super::*;

fn error() -> PluginError {
    PluginError::new(Details {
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
        ..Details::default()
    })
}

#[test]
fn one_sentence_says_who_when_what_and_next() {
    assert_eq!(
        error().to_string(),
        "plugin quorum_list 0.1.0 (generator, sha256 0123456789ab) failed in next: the call timed out \
         after 250 ms; stderr: index out of range (contact the author)"
    );
}

#[test]
fn causes_form_a_chain() {
    let error = error();
    let outer = error.source().unwrap();
    assert_eq!(outer.to_string(), "outer");
    assert_eq!(outer.source().unwrap().to_string(), "inner");
    assert!(outer.source().unwrap().source().is_none());
}
