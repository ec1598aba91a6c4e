use std::os::unix::fs::symlink;

use super::*;

#[test]
fn a_strangers_files_are_results_and_take_no_others_place() {
    let folder = Path::new("out");
    let allowance = Allowance::of_stranger("r1");
    for (name, file) in [
        ("a.json", "a-r1.json"),
        ("package.json", "package-r1.json"),
        ("a b.c.csv", "a b-r1.c.csv"),
        ("ü.json.gz", "ü-r1.json.gz"),
        ("junit.xml", "junit-r1.xml"),
    ] {
        assert_eq!(allowance.file(folder, name).unwrap(), folder.join(file));
    }
    assert_eq!(allowance.refused(), None);
    for name in ["Makefile", "run.sh", "x.conf", ".x.json", "-rf.json"] {
        let refused = allowance.file(folder, name).unwrap_err();
        assert_eq!(refused.code, "bad-name", "{name:?}");
    }
    // Only the first denial is recorded.
    assert!(allowance.refused().unwrap().contains("\"Makefile\""));
}

#[test]
fn a_name_is_one_step_below_the_folder() {
    let folder = tempfile::tempdir().unwrap();
    symlink("nowhere", folder.path().join("link.json")).unwrap();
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
        let refused = Allowance::default().file(folder.path(), name).unwrap_err();
        assert_eq!(refused.code, "bad-name", "{name:?}");
        assert!(!refused.message.contains('\n'), "{}", refused.message);
    }
}

#[test]
fn an_output_has_an_end() {
    let allowance = Allowance {
        left_bytes: AtomicU64::new(3),
        ..Allowance::default()
    };
    allowance.take(b"abc").unwrap();
    assert_eq!(allowance.take(b"d").unwrap_err().code, "too-large");
    assert!(allowance.refused().unwrap().contains("4 GiB"));
    allowance.take(b"").unwrap();
    let file = |number| allowance.file(Path::new("out"), &format!("{number}.json"));
    assert_eq!(
        (0..2000).filter(|number| file(*number).is_ok()).count(),
        1000
    );
}
