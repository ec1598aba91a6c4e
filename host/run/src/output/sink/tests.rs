use super::*;

#[test]
fn parses_destination_kinds() {
    for (text, kind) in [
        ("-", "stdout"),
        ("./-", "file"),
        ("a.json", "file"),
        ("dir/a=b.json", "file"),
        ("a:b", "file"),
        ("configmap://results/a.json.gz", "file"),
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
fn detects_unwritable_destination_before_writing() {
    let directory = tempfile::tempdir().unwrap();
    let check = |text: &str| Destination::parse(text).unwrap().check();
    let inside = |name: &str| format!("{}/{name}", directory.path().display());
    for (good, created) in [("a/report.json", "a"), ("results/", "results")] {
        check(&inside(good)).unwrap();
        let entries = std::fs::read_dir(inside(created)).unwrap();
        assert_eq!(entries.count(), 0, "{good}");
    }
    for bad in ["/dev/null/report.json", "/dev/null/results/"] {
        let message = check(bad).unwrap_err().message;
        assert!(message.starts_with("cannot write /dev/null/"), "{message}");
    }
    for unchecked in ["-", "http://127.0.0.1:1/", "/dev/null"] {
        check(unchecked).unwrap();
    }
}

#[tokio::test]
async fn rejects_unknown_sink_and_operation_unsupported_by_destination() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a.json");
    let file = ExporterSink::new(Destination::File(path.clone()));
    let error_code = |name, file_name| file.open(name, file_name).err().unwrap().code;
    assert_eq!(error_code("/etc/passwd", ""), "no-such-sink");
    assert_eq!(error_code("", ""), "no-such-sink");
    assert_eq!(error_code(ExporterSink::NAME, "b.json"), "wrong-kind");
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
    let error = url.open(ExporterSink::NAME, "").err().unwrap();
    assert_eq!(error.code, "wrong-kind");
    assert!(!error.message.contains("secret"), "{}", error.message);
    assert!(!format!("{url:?}").contains("secret"));
}

#[test]
fn directory_sink_keeps_only_finished_files() {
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

    let mut finished = directory.open(ExporterSink::NAME, "a.json").unwrap();
    let mut dropped = directory.open(ExporterSink::NAME, "b.json").unwrap();
    finished.write(b"{}").unwrap();
    dropped.write(b"{").unwrap();
    finished.finish().unwrap();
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

#[test]
fn only_an_address_with_a_port_becomes_a_url() {
    for (text, kind) in [
        ("127.0.0.1:9091", "http"),
        ("[::1]:9091/prefix", "http"),
        ("pushgateway.invalid:9091", "http"),
        ("./pushgateway.invalid:9091", "file"),
        ("127.0.0.1", "file"),
        ("127.0.0.1:65536", "file"),
        ("out/127.0.0.1:9091", "file"),
        ("12:30", "file"),
        ("-", "stdout"),
    ] {
        let destination = Destination::parse_with_address(text).unwrap();
        assert_eq!(destination.kind(), kind, "{text}");
    }
}
