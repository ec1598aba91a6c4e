use super::*;

#[test]
fn parses_and_normalises_oci_references() {
    let digest = format!("sha256:{}", "0a".repeat(32));
    for (input, expected) in [
        (
            "oci://ghcr.io/acme/hot-pods:1.2",
            "oci://ghcr.io/acme/hot-pods:1.2",
        ),
        (
            "oci://GHCR.io/acme/hot-pods",
            "oci://ghcr.io/acme/hot-pods:latest",
        ),
        ("oci://localhost:5000/a", "oci://localhost:5000/a:latest"),
        ("oci://[::1]:5000/a/b_c:V1", "oci://[::1]:5000/a/b_c:V1"),
        // A digest takes precedence over a tag.
        (
            &format!("oci://x.org/a:1@{digest}"),
            &format!("oci://x.org/a@{digest}"),
        ),
    ] {
        let parsed: Reference = input.parse().unwrap();
        assert_eq!(parsed.to_string(), expected);
        assert_eq!(expected.parse::<Reference>().unwrap(), parsed);
    }
}

#[test]
fn rejects_invalid_references_with_format_hint() {
    for invalid in [
        "oci://",
        "oci://ghcr.io",
        "oci://ghcr.io/",
        "oci:///a",
        "oci://ghcr.io/Acme/x",
        "oci://ghcr.io/a//b",
        "oci://ghcr.io/../x",
        "oci://ghcr.io/a:",
        "oci://ghcr.io/a:b:c",
        "oci://ghcr.io/a@sha256:12",
        "oci://ghcr.io/a@sha512:12",
        "oci://user:password@ghcr.io/a",
        "oci://ghcr.io/a?x=1",
    ] {
        let error = format!("{:#}", invalid.parse::<Reference>().unwrap_err());
        assert!(error.contains("oci://HOST/NAME:TAG"), "{invalid}: {error}");
    }
}
