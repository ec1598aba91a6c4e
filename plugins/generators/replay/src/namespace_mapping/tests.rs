use super::*;

#[test]
fn wildcard_renames_namespaces_in_paths_and_service_accounts() {
    let renamer = |pairs: &[(&str, &str)]| {
        let pairs = pairs.iter();
        NamespaceRenamer::new(pairs.map(|(a, b)| ((*a).into(), (*b).into())).collect())
    };
    let rename = renamer(&[("prod", "test"), ("team-*-a", "copy-*"), ("x*", "one")]).unwrap();
    for (from, to) in [
        (
            "/api/v1/namespaces/prod/pods",
            "/api/v1/namespaces/test/pods",
        ),
        ("/api/v1/namespaces/team-7-a", "/api/v1/namespaces/copy-7"),
        (
            "/api/v1/namespaces/xyz/pods/a",
            "/api/v1/namespaces/one/pods/a",
        ),
        (
            "/api/v1/namespaces/production",
            "/api/v1/namespaces/production",
        ),
        ("/api/v1/nodes/prod", "/api/v1/nodes/prod"),
    ] {
        assert_eq!(rename.path(from), to);
    }
    for (from, to) in [
        (
            "system:serviceaccount:prod:default",
            "system:serviceaccount:test:default",
        ),
        ("system:serviceaccounts:xy", "system:serviceaccounts:one"),
        ("system:serviceaccounts", "system:serviceaccounts"),
        ("prod", "prod"),
    ] {
        assert_eq!(rename.user(from), to);
    }
    assert!(renamer(&[("a*b*", "c")]).is_err());
}

#[test]
fn narrower_pattern_wins() {
    let pairs = [
        ("*", "rest"),
        ("ns-*", "some"),
        ("ns-0*", "few"),
        ("ns-0", "one"),
        ("other", "none"),
    ];
    let pairs = pairs.map(|(from, to)| (from.to_owned(), to.to_owned()));
    let rename = NamespaceRenamer::new(pairs.into()).unwrap();
    for (from, to) in [
        ("ns-0", "one"),
        ("ns-01", "few"),
        ("ns-1", "some"),
        ("a", "rest"),
    ] {
        assert_eq!(rename.namespace(from), to);
    }
    assert_eq!(Vec::from_iter(rename.unused_patterns()), ["other"]);
}
