use std::os::unix::fs::symlink;

use super::*;

#[test]
fn untrusted_file_names_need_data_extension_and_get_run_id() {
    let directory = Path::new("out");
    let policy = WritePolicy::untrusted("r1");
    for (name, file) in [
        ("a.json", "a-r1.json"),
        ("package.json", "package-r1.json"),
        ("a b.c.csv", "a b-r1.c.csv"),
        ("ü.json.gz", "ü-r1.json.gz"),
        ("junit.xml", "junit-r1.xml"),
    ] {
        assert_eq!(
            policy.resolve_file(directory, name).unwrap(),
            directory.join(file)
        );
    }
    assert_eq!(policy.first_denial(), None);
    for name in ["Makefile", "run.sh", "x.conf", ".x.json", "-rf.json"] {
        let error = policy.resolve_file(directory, name).unwrap_err();
        assert_eq!(error.code, "bad-name", "{name:?}");
    }
    // Only the first denial is recorded.
    assert!(policy.first_denial().unwrap().contains("\"Makefile\""));
}

#[test]
fn rejects_unsafe_file_names_and_symlinks() {
    let directory = tempfile::tempdir().unwrap();
    symlink("nowhere", directory.path().join("link.json")).unwrap();
    let long = format!("{}.json", "a".repeat(251));
    for name in [
        "",
        ".",
        "..",
        "a.json/",
        "../a.json",
        "/etc/a.json",
        "a\\b.json",
        "a\n.json",
        "a\u{85}.json",
        &long,
        "link.json",
    ] {
        let error = WritePolicy::default()
            .resolve_file(directory.path(), name)
            .unwrap_err();
        assert_eq!(error.code, "bad-name", "{name:?}");
        assert!(!error.message.contains('\n'), "{}", error.message);
    }
}

#[test]
fn enforces_byte_and_file_quotas() {
    let policy = WritePolicy {
        remaining_bytes: AtomicU64::new(3),
        ..WritePolicy::default()
    };
    policy.consume(b"abc").unwrap();
    assert_eq!(policy.consume(b"d").unwrap_err().code, "too-large");
    assert!(policy.first_denial().unwrap().contains("4 GiB"));
    policy.consume(b"").unwrap();
    let file = |number| policy.resolve_file(Path::new("out"), &format!("{number}.json"));
    assert_eq!(
        (0..2000).filter(|number| file(*number).is_ok()).count(),
        1000
    );
}
