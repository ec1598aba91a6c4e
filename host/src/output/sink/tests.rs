use super::*;

#[test]
fn destinations_are_told_apart() {
    for (text, kind) in [
        ("-", "stdout"),
        ("./-", "file"),
        ("a.json", "file"),
        ("dir/a=b.json", "file"),
        ("a:b", "file"),
        ("results/", "directory"),
        ("/", "directory"),
        ("..", "directory"),
        ("http://127.0.0.1:9091", "http"),
        ("HTTPS://gateway/prefix", "http"),
    ] {
        assert_eq!(Destination::parse(text).unwrap().kind(), kind, "{text}");
    }
    assert_eq!(Destination::parse(""), Err(DestinationError::Empty));
    assert_eq!(
        Destination::parse("ftp://a/b"),
        Err(DestinationError::Scheme("ftp".to_owned()))
    );
    assert!(Destination::parse("http://").is_err());
}

#[test]
fn a_place_that_cannot_be_written_is_known_before() {
    let directory = tempfile::tempdir().unwrap();
    let check = |text: &str| Destination::parse(text).unwrap().check();
    let inside = |name: &str| format!("{}/{name}", directory.path().display());
    for (good, made) in [("a/report.json", "a"), ("results/", "results")] {
        check(&inside(good)).unwrap();
        let made = std::fs::read_dir(inside(made)).unwrap();
        assert_eq!(made.count(), 0, "{good}");
    }
    for bad in ["/dev/null/report.json", "/dev/null/results/"] {
        let why = check(bad).unwrap_err().message;
        assert!(why.starts_with("cannot write /dev/null/"), "{why}");
    }
    for unknown in ["-", "http://127.0.0.1:1/", "/dev/null"] {
        check(unknown).unwrap();
    }
}

#[tokio::test]
async fn only_the_declared_name_and_kind_work() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a.json");
    let file = ExporterSink::new(Destination::File(path.clone()));
    let refused = |name, in_it| file.open(name, in_it).err().unwrap().code;
    assert_eq!(refused("/etc/passwd", ""), "no-such-sink");
    assert_eq!(refused("", ""), "no-such-sink");
    assert_eq!(refused(ExporterSink::NAME, "b.json"), "wrong-kind");
    let delivery = || Delivery {
        method: "PUT".to_owned(),
        path: "/a".to_owned(),
        headers: Vec::new(),
        body: Vec::new(),
        retry: false,
    };
    assert_eq!(
        file.send(ExporterSink::NAME, delivery())
            .await
            .unwrap_err()
            .code,
        "wrong-kind"
    );
    assert_eq!(
        file.send("other", delivery()).await.unwrap_err().code,
        "no-such-sink"
    );
    assert!(!path.exists());

    let url = ExporterSink::new(Destination::parse("http://user:secret@127.0.0.1:1/").unwrap());
    let refused = url.open(ExporterSink::NAME, "").err().unwrap();
    assert_eq!(refused.code, "wrong-kind");
    assert!(!refused.message.contains("secret"), "{}", refused.message);
    assert!(!format!("{url:?}").contains("secret"));
}

#[test]
fn files_in_a_directory_appear_whole_with_it() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("results");
    let text = format!("{}/", path.display());
    let directory = ExporterSink::new(Destination::parse(&text).unwrap());
    let unnamed = directory.open(ExporterSink::NAME, "").err().unwrap();
    assert_eq!(unnamed.code, "wrong-kind");
    assert!(
        !path.exists(),
        "a rejected open must not create the directory"
    );

    let mut kept = directory.open(ExporterSink::NAME, "a.json").unwrap();
    let mut dropped = directory.open(ExporterSink::NAME, "b.json").unwrap();
    kept.write(b"{}").unwrap();
    dropped.write(b"{").unwrap();
    kept.finish().unwrap();
    drop(dropped);
    let names: Vec<_> = std::fs::read_dir(&path)
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    assert_eq!(names, ["a.json"]);
    // Once the directory exists, the trailing slash is optional.
    let again = Destination::parse(path.to_str().unwrap()).unwrap();
    assert_eq!(again, Destination::Directory(path));
}
