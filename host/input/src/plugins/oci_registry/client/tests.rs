use super::*;

#[test]
fn only_loopback_registries_may_use_plain_http() {
    for host in [
        "localhost",
        "localhost:5000",
        "127.0.0.1:5000",
        "[::1]:5000",
        "[::1]",
    ] {
        assert!(is_local_registry(host), "{host}");
    }
    for host in [
        "ghcr.io",
        "10.0.0.1:5000",
        "localhost.example.org",
        "127.0.0.1.example.org",
    ] {
        assert!(!is_local_registry(host), "{host}");
    }
}

#[test]
fn credentials_are_limited_to_registry_origin() {
    let client = Client::new(&"oci://x.org/a:1".parse().unwrap()).unwrap();
    assert!(client.is_registry_url("https://x.org/v2/a/blobs/1"));
    assert!(client.is_registry_url("https://x.org:443/v2/a/blobs/1"));
    for other in [
        "https://x.org.evil.org/v2/",
        "https://cdn.x.org/v2/",
        "http://x.org/v2/",
        "http://x.org:443/v2/",
        "https://x.org:444/v2/",
        "https://x.org@evil.org/v2/",
    ] {
        assert!(!client.is_registry_url(other), "{other}");
    }
}
