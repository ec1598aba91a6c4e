use super::*;

/// Returns the values that are sent to it, and closes `_drop_signal` when it is dropped.
struct Scripted {
    values: mpsc::Receiver<Result<&'static str, String>>,
    _gone: mpsc::Sender<()>,
}

impl Rotate for Scripted {
    fn next(&mut self, _: bool) -> Result<HeaderValue, String> {
        match self.values.recv() {
            Ok(value) => value.map(HeaderValue::from_static),
            Err(_) => Err("no more values".into()),
        }
    }
}

#[test]
fn renewal_replaces_failure_keeps_and_drop_ends_the_thread() {
    let (say, values) = mpsc::channel();
    let (gone, ended) = mpsc::channel();
    let mut fixed = HeaderMap::new();
    fixed.insert("impersonate-user", HeaderValue::from_static("someone"));
    let rotating = Rotating::start_every(
        Duration::from_millis(1),
        fixed,
        HeaderValue::from_static("Bearer first"),
        Box::new(Scripted {
            values,
            _gone: gone,
        }),
    );
    let authorization = || rotating.headers().get(AUTHORIZATION).cloned().unwrap();
    assert_eq!(authorization(), "Bearer first");
    say.send(Err("no".into())).unwrap();
    say.send(Ok("Bearer second")).unwrap();
    while authorization() == "Bearer first" {
        thread::yield_now();
    }
    assert_eq!(authorization(), "Bearer second");
    assert_eq!(
        rotating.headers().get("impersonate-user").unwrap(),
        "someone"
    );
    let shown = format!("{rotating:?}");
    assert!(
        shown.contains("authorization") && !shown.contains("second"),
        "{shown}"
    );

    drop(rotating);
    drop(say);
    // Returns only after the thread has dropped the source.
    assert!(ended.recv().is_err());
}

/// Counts the refreshes that a 401 triggered.
struct Counting(u32);

impl Rotate for Counting {
    fn next(&mut self, is_refused: bool) -> Result<HeaderValue, String> {
        self.0 += u32::from(is_refused);
        HeaderValue::try_from(self.0.to_string()).map_err(|error| error.to_string())
    }
}

#[test]
fn a_refusal_renews_at_once_and_a_second_one_soon_after_does_not() {
    let hour = Duration::from_secs(3600);
    let first = HeaderValue::from_static("0");
    let rotating = Rotating::start_every(hour, HeaderMap::new(), first, Box::new(Counting(0)));
    let old = rotating.headers();
    while rotating.refused(&old) {
        thread::yield_now();
    }
    let new = rotating.headers();
    assert_eq!(new.get(AUTHORIZATION).unwrap(), "1");
    for headers in [&old, &new] {
        assert!(!rotating.refused(headers));
    }
}

#[test]
fn a_token_file_is_trimmed_and_read_again() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("token");
    std::fs::write(&path, "one\n").unwrap();
    let mut file = TokenFile::new(path.clone(), "user \"u\"".into());
    assert_eq!(file.next(false).unwrap(), "Bearer one");
    std::fs::write(&path, "  two  \n\n").unwrap();
    assert_eq!(file.next(false).unwrap(), "Bearer two");
    // PowerShell redirects a command's output in this encoding.
    std::fs::write(&path, b"\xff\xfeo\0n\0e\0\r\0\n\0").unwrap();
    assert_eq!(file.next(false).unwrap(), "Bearer one");
    std::fs::write(&path, "\n").unwrap();
    assert!(file.next(false).unwrap_err().contains("is empty"));
    std::fs::write(&path, "s3cret\ns3cret").unwrap();
    let message = file.next(false).unwrap_err();
    assert!(
        message.contains("token on one line") && !message.contains("s3cret"),
        "{message}"
    );
    std::fs::remove_file(&path).unwrap();
    let message = file.next(false).unwrap_err();
    assert!(
        message.contains("user \"u\": tokenFile: cannot read"),
        "{message}"
    );
}
