use super::*;

#[test]
fn joins_and_cleans_paths_like_go() {
    assert_eq!(join_path(&["/api", "v1", "", "pods"]), "/api/v1/pods");
    assert_eq!(
        join_path(&["api//v1/", "/pods/", "./a", "../b"]),
        "/api/v1/pods/b"
    );
    assert_eq!(join_path(&["..", "a"]), "/a");
    assert_eq!(join_path(&[]), "/");
}

#[test]
fn percent_encodes_paths_like_go() {
    assert_eq!(
        encode_path("/api/v1/a:b@c=d;e,f+g$h&i~"),
        "/api/v1/a:b@c=d;e,f+g$h&i~"
    );
    assert_eq!(encode_path("/a b?c#d%é!"), "/a%20b%3Fc%23d%25%C3%A9%21");
}
