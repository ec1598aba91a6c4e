use super::*;

#[test]
fn references_are_read_as_other_tools_read_them() {
    let digest = format!("sha256:{}", "0a".repeat(32));
    for (written, meant) in [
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
        let read: Reference = written.parse().unwrap();
        assert_eq!(read.to_string(), meant);
        assert_eq!(meant.parse::<Reference>().unwrap(), read);
    }
}

#[test]
fn what_is_no_reference_is_refused_with_an_example() {
    for wrong in [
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
        let error = format!("{:#}", wrong.parse::<Reference>().unwrap_err());
        assert!(error.contains("oci://HOST/NAME:TAG"), "{wrong}: {error}");
    }
}
