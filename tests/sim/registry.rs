//! Credential handling with mock OCI registries. Tests with real registries are in `tests/cluster/registry.rs`.

use std::{
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener},
    sync::{Arc, Mutex},
    thread,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_tests::kperf;

/// A mock HTTP server that responds with the result of a handler and records the requests.
struct Server {
    address: SocketAddr,
    heard: Arc<Mutex<Vec<String>>>,
}

impl Server {
    fn start(answer: impl Fn(&str) -> String + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let heard = Arc::<Mutex<Vec<String>>>::default();
        let keep = Arc::clone(&heard);
        thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                let mut asked = vec![0; 8192];
                let read = client.read(&mut asked).unwrap_or(0);
                let asked = String::from_utf8_lossy(&asked[..read]).into_owned();
                // The client tries TLS first.
                let answer = if asked.starts_with("GET ") {
                    keep.lock().unwrap().push(asked.clone());
                    answer(&asked)
                } else {
                    "400 Bad Request\r\n\r\n".to_owned()
                };
                let answer = format!("HTTP/1.1 {answer}");
                client.write_all(answer.as_bytes()).ok();
            }
        });
        Self { address, heard }
    }
}

/// A registry may redirect to another host for content, but that host must not receive the credentials.
#[test]
fn an_account_is_for_its_registry_alone() {
    let kperf = kperf!();
    let thief = Server::start(|_| {
        "401 Unauthorized\r\nwww-authenticate: Basic realm=\"mine\"\r\ncontent-length: 0\r\nconnection: close\r\n\r\n".to_owned()
    });
    let elsewhere = thief.address;
    let registry = Server::start(move |asked| {
        let (head, body) = if !asked.to_lowercase().contains("authorization: basic ") {
            let wanted = "www-authenticate: Basic realm=\"registry\"";
            (format!("401 Unauthorized\r\n{wanted}"), String::new())
        } else if asked.contains("/manifests/") {
            let layer = format!(
                r#"{{"mediaType": "application/wasm", "digest": "sha256:{}"}}"#,
                "0".repeat(64)
            );
            ("200 OK".to_owned(), format!(r#"{{"layers": [{layer}]}}"#))
        } else {
            let location = format!("location: http://{elsewhere}/blob");
            (
                format!("307 Temporary Redirect\r\n{location}"),
                String::new(),
            )
        };
        let length = body.len();
        format!("{head}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}")
    });
    let host = registry.address;
    let accounts = format!(r#"{{"auths": {{"{host}": {{"auth": "bWU6c2VjcmV0"}}}}}}"#);
    kperf.write(".docker/config.json", &accounts);

    let mut command = kperf.command(&["plugin", "pull", &format!("oci://{host}/a:1")]);
    command.env("KPERF_CACHE_DIR", kperf.path("cache"));
    let _ = kperf_tests::Program::start(command).end().expect(5);
    assert_eq!(registry.heard.lock().unwrap().len(), 3);
    let heard = thief.heard.lock().unwrap();
    assert_eq!(heard.len(), 1, "{heard:?}");
    assert!(
        !heard[0].to_lowercase().contains("authorization"),
        "{heard:?}"
    );
}

/// The keys and files follow containers-auth.json(5).
#[test]
fn the_most_specific_key_of_an_account_counts() {
    let registry = Server::start(|_| {
        "401 Unauthorized\r\nwww-authenticate: Basic realm=\"mine\"\r\ncontent-length: 0\r\nconnection: close\r\n\r\n".to_owned()
    });
    let host = registry.address;
    let accounts = |accounts: &[(&str, &str)]| {
        let account = |(key, account): &(&str, &str)| {
            (
                format!("{host}{key}"),
                serde_json::json!({"auth": STANDARD.encode(account)}),
            )
        };
        let accounts: serde_json::Map<_, _> = accounts.iter().map(account).collect();
        serde_json::json!({"auths": accounts}).to_string()
    };
    let kperf = kperf!();
    kperf.write(".docker/config.json", &accounts(&[("", "docker:1")]));
    let of_podman = [("", "all:1"), ("/org", "org:1"), ("/org/team/a", "a:1")];
    kperf.write(".config/containers/auth.json", &accounts(&of_podman));
    let named = kperf.write("auth.json", &accounts(&[("", "named:1")]));
    for (repository, file, account) in [
        ("org/team/a", None, "a:1"),
        ("org/team/b", None, "org:1"),
        ("organic/a", None, "docker:1"),
        ("organic/a", Some(&named), "named:1"),
        ("org/team/b", Some(&named), "named:1"),
    ] {
        let reference = format!("oci://{host}/{repository}:1");
        let mut command = kperf.command(&["plugin", "pull", &reference]);
        command.env("KPERF_CACHE_DIR", kperf.path("cache"));
        command.env_remove("XDG_RUNTIME_DIR");
        if let Some(file) = file {
            command.env("REGISTRY_AUTH_FILE", file);
        }
        let _ = kperf_tests::Program::start(command).end().expect(5);
        let heard = registry.heard.lock().unwrap();
        let last = heard.last().unwrap();
        let sent = format!("Basic {}", STANDARD.encode(account));
        assert!(last.contains(&sent), "{repository}: {last}");
    }
}
