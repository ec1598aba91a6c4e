use super::*;

#[test]
fn spellings_of_a_bundled_plugin_are_one() {
    for name in [
        "quorum_list",
        "quorum-list",
        "quorum_list.wasm",
        "quorum-list.wasm",
    ] {
        assert_eq!(find(name).unwrap().label, "quorum_list");
    }
}

#[test]
fn another_content_than_was_pinned_is_refused() {
    let digest = sha256(&find("quorum_list").unwrap().bytes);
    assert!(find(&format!("quorum_list@sha256:{digest}")).is_ok());
    let error = find("quorum_list@sha256:00").unwrap_err().to_string();
    assert!(
        error.contains(&digest) && error.contains("sha256:00"),
        "{error}"
    );
}

#[test]
fn an_unknown_name_is_told_what_there_is() {
    let message = find("qorum_list").unwrap_err().to_string();
    assert!(
        message.contains("`qorum_list`: did you mean `quorum_list`?"),
        "{message}"
    );
}

#[test]
fn a_path_is_a_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("quorum_list");
    let path = path.to_str().unwrap();
    // A missing file does not fall back to the built-in plugin of the same name.
    assert!(find(path).unwrap_err().to_string().contains(path));
    std::fs::write(path, b"mine").unwrap();
    let found = find(path).unwrap();
    assert!(!found.bundled);
    assert_eq!(found.bytes, b"mine");
}
