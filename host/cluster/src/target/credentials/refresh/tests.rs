use super::*;

/// Returns the values that are sent to it, and closes `_drop_signal` when it is dropped.
struct ScriptedSource {
    values: mpsc::Receiver<Result<&'static str, String>>,
    _drop_signal: mpsc::Sender<()>,
}

fn token(value: &str) -> Credential {
    Credential::from_token(value.parse().unwrap())
}

impl CredentialSource for ScriptedSource {
    fn fetch(&mut self) -> Result<Credential, String> {
        match self.values.recv() {
            Ok(value) => value.map(token),
            Err(_) => Err("no more values".into()),
        }
    }

    fn refresh_delay(&self) -> Duration {
        Duration::from_millis(1)
    }
}

#[test]
fn token_refresh_thread_survives_errors_and_stops_on_drop() {
    let (script, values) = mpsc::channel();
    let (drop_signal, dropped) = mpsc::channel();
    let mut static_headers = HeaderMap::new();
    static_headers.insert("impersonate-user", HeaderValue::from_static("someone"));
    let provider = RefreshingCredentials::start(
        static_headers,
        token("Bearer first"),
        ScriptedSource {
            values,
            _drop_signal: drop_signal,
        },
    );
    let authorization = || provider.headers().get(AUTHORIZATION).cloned().unwrap();
    assert_eq!(authorization(), "Bearer first");
    script.send(Err("no".into())).unwrap();
    script.send(Ok("Bearer second")).unwrap();
    while authorization() == "Bearer first" {
        thread::yield_now();
    }
    assert_eq!(authorization(), "Bearer second");
    assert_eq!(
        provider.headers().get("impersonate-user").unwrap(),
        "someone"
    );
    let debug = format!("{provider:?}");
    assert!(
        debug.contains("authorization") && !debug.contains("second"),
        "{debug}"
    );

    drop(provider);
    drop(script);
    // Returns only after the thread has dropped the source.
    assert!(dropped.recv().is_err());
}

/// Counts the refreshes that a 401 triggered.
struct CountingSource(u32);

impl CredentialSource for CountingSource {
    fn fetch(&mut self) -> Result<Credential, String> {
        self.0 += 1;
        Ok(token(&self.0.to_string()))
    }
}

#[test]
fn refresh_after_401_is_immediate_and_rate_limited() {
    let provider = RefreshingCredentials::start(HeaderMap::new(), token("0"), CountingSource(0));
    let old = provider.headers();
    while provider.on_unauthorized(&old) {
        thread::yield_now();
    }
    let new = provider.headers();
    assert_eq!(new.get(AUTHORIZATION).unwrap(), "1");
    for headers in [&old, &new] {
        assert!(!provider.on_unauthorized(headers));
    }
}

#[test]
fn continued_rejections_lengthen_the_pause_except_for_a_token_file() {
    let pause_after_rejection = |provider: Arc<RefreshingCredentials>| {
        let last_refresh = Instant::now().checked_sub(FORCED_REFRESH_PAUSE).unwrap();
        provider.state.write().forced_refresh = ForcedRefresh::Finished(last_refresh);
        assert!(provider.on_unauthorized(&provider.headers()));
        provider.state.read().pause
    };
    let plugin = RefreshingCredentials::start(HeaderMap::new(), token("0"), CountingSource(0));
    assert_eq!(pause_after_rejection(plugin), 2 * FORCED_REFRESH_PAUSE);
    let file = TokenFile::new("missing".into(), String::new());
    let file = RefreshingCredentials::start(HeaderMap::new(), token("0"), file);
    assert_eq!(pause_after_rejection(file), FORCED_REFRESH_PAUSE);
}

#[test]
fn token_file_is_trimmed_and_reloaded() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("token");
    std::fs::write(&path, "one\n").unwrap();
    let mut file = TokenFile::new(path.clone(), "user \"u\"".into());
    assert_eq!(file.read().unwrap(), "Bearer one");
    std::fs::write(&path, "  two  \n\n").unwrap();
    assert_eq!(file.read().unwrap(), "Bearer two");
    // PowerShell redirects a command's output in this encoding.
    std::fs::write(&path, b"\xff\xfeo\0n\0e\0\r\0\n\0").unwrap();
    assert_eq!(file.read().unwrap(), "Bearer one");
    std::fs::write(&path, "\n").unwrap();
    assert!(file.read().unwrap_err().to_string().contains("is empty"));
    std::fs::write(&path, "s3cret\ns3cret").unwrap();
    let message = file.read().unwrap_err().to_string();
    assert!(
        message.contains("token on one line") && !message.contains("s3cret"),
        "{message}"
    );
    std::fs::remove_file(&path).unwrap();
    let message = file.read().unwrap_err().to_string();
    assert!(
        message.contains("user \"u\": tokenFile: cannot read"),
        "{message}"
    );
}
