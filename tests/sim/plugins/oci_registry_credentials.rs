//! Credential handling with mock OCI registries. Tests with real registries are in `tests/cluster/oci_registry.rs`.

use std::{
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener},
    os::unix::fs::PermissionsExt as _,
    sync::{Arc, Mutex},
    thread,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_tests::kperf;

/// A mock HTTP server that responds with the result of a handler and records the requests.
struct MockServer {
    address: SocketAddr,
    requests: Arc<Mutex<Vec<String>>>,
}

impl MockServer {
    fn start(handler: impl Fn(&str) -> String + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let recorded = Arc::clone(&requests);
        thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                let mut buffer = vec![0; 8192];
                let length = client.read(&mut buffer).unwrap_or(0);
                let request = String::from_utf8_lossy(&buffer[..length]).into_owned();
                // The client tries TLS first.
                let response = if request.starts_with("GET ") {
                    recorded.lock().unwrap().push(request.clone());
                    handler(&request)
                } else {
                    "400 Bad Request\r\n\r\n".to_owned()
                };
                let response = format!("HTTP/1.1 {response}");
                client.write_all(response.as_bytes()).ok();
            }
        });
        Self { address, requests }
    }
}

/// A registry may redirect to another host for content, but that host must not receive the credentials.
#[test]
fn credentials_are_not_sent_to_redirect_target() {
    let kperf = kperf!();
    let other_server = MockServer::start(|_| {
        "401 Unauthorized\r\nwww-authenticate: Basic realm=\"mine\"\r\ncontent-length: 0\r\nconnection: close\r\n\r\n".to_owned()
    });
    let other_address = other_server.address;
    let registry = MockServer::start(move |request| {
        let (head, body) = if !request.to_lowercase().contains("authorization: basic ") {
            let challenge = "www-authenticate: Basic realm=\"registry\"";
            (format!("401 Unauthorized\r\n{challenge}"), String::new())
        } else if request.contains("/manifests/") {
            let layer = format!(
                r#"{{"mediaType": "application/wasm", "digest": "sha256:{}"}}"#,
                "0".repeat(64)
            );
            ("200 OK".to_owned(), format!(r#"{{"layers": [{layer}]}}"#))
        } else {
            let location = format!("location: http://{other_address}/blob");
            (
                format!("307 Temporary Redirect\r\n{location}"),
                String::new(),
            )
        };
        let length = body.len();
        format!("{head}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}")
    });
    let host = registry.address;
    let auth_config = format!(r#"{{"auths": {{"{host}": {{"auth": "bWU6c2VjcmV0"}}}}}}"#);
    kperf.write(".docker/config.json", &auth_config);

    let mut command = kperf.command(&["plugin", "pull", &format!("oci://{host}/a:1")]);
    command.env("KPERF_CACHE_DIR", kperf.path("cache"));
    let _ = kperf_tests::ChildProcess::start(command)
        .wait()
        .assert_exit_code(5);
    assert_eq!(registry.requests.lock().unwrap().len(), 3);
    let requests = other_server.requests.lock().unwrap();
    assert_eq!(requests.len(), 1, "{requests:?}");
    assert!(
        !requests[0].to_lowercase().contains("authorization"),
        "{requests:?}"
    );
}

#[test]
fn rejects_an_index_that_names_a_tag_instead_of_a_digest() {
    let registry = MockServer::start(|request| {
        let body = match request.contains("/manifests/1 ") {
            true => r#"{"manifests": [{"digest": "latest"}]}"#,
            false => "{}",
        };
        let length = body.len();
        format!("200 OK\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}")
    });
    let kperf = kperf!();
    let reference = format!("oci://{}/a:1", registry.address);
    let mut command = kperf.command(&["plugin", "pull", &reference]);
    command.env("KPERF_CACHE_DIR", kperf.path("cache"));
    kperf_tests::ChildProcess::start(command)
        .wait()
        .assert_exit_code(5)
        .assert_stderr_contains(&["only sha256 digests are supported"]);
    assert_eq!(registry.requests.lock().unwrap().len(), 1);
}

/// The keys and files follow containers-auth.json(5).
#[test]
fn uses_most_specific_registry_credentials() {
    let registry = MockServer::start(|_| {
        "401 Unauthorized\r\nwww-authenticate: Basic realm=\"mine\"\r\ncontent-length: 0\r\nconnection: close\r\n\r\n".to_owned()
    });
    let host = registry.address;
    let auths = |auths: &[(&str, &str)]| {
        let auth = |(key, auth): &(&str, &str)| {
            (
                format!("{host}{key}"),
                serde_json::json!({"auth": STANDARD.encode(auth)}),
            )
        };
        let entries: serde_json::Map<_, _> = auths.iter().map(auth).collect();
        serde_json::json!({"auths": entries}).to_string()
    };
    let kperf = kperf!();
    kperf.write(".docker/config.json", &auths(&[("", "docker:1")]));
    let podman_auths = [("", "all:1"), ("/org", "org:1"), ("/org/team/a", "a:1")];
    kperf.write(".config/containers/auth.json", &auths(&podman_auths));
    let auth_file = kperf.write("auth.json", &auths(&[("", "named:1")]));
    for (repository, file, credentials) in [
        ("org/team/a", None, "a:1"),
        ("org/team/b", None, "org:1"),
        ("organic/a", None, "docker:1"),
        ("organic/a", Some(&auth_file), "named:1"),
        ("org/team/b", Some(&auth_file), "named:1"),
    ] {
        let reference = format!("oci://{host}/{repository}:1");
        let mut command = kperf.command(&["plugin", "pull", &reference]);
        command.env("KPERF_CACHE_DIR", kperf.path("cache"));
        command.env_remove("XDG_RUNTIME_DIR");
        if let Some(file) = file {
            command.env("REGISTRY_AUTH_FILE", file);
        }
        let _ = kperf_tests::ChildProcess::start(command)
            .wait()
            .assert_exit_code(5);
        let requests = registry.requests.lock().unwrap();
        let last = requests.last().unwrap();
        let expected_header = format!("Basic {}", STANDARD.encode(credentials));
        assert!(last.contains(&expected_header), "{repository}: {last}");
    }
}

#[test]
fn prefers_the_credential_store_to_a_stale_entry() {
    let registry = MockServer::start(|_| {
        "401 Unauthorized\r\nwww-authenticate: Basic realm=\"mine\"\r\ncontent-length: 0\r\nconnection: close\r\n\r\n".to_owned()
    });
    let host = registry.address.to_string();
    let kperf = kperf!();
    let config = serde_json::json!({"credsStore": "test", "auths": {&host: {"auth": STANDARD.encode("me:stale")}}});
    kperf.write(".docker/config.json", &config.to_string());
    for (script, credentials) in [
        (
            r#"echo '{"Username": "me", "Secret": "stored"}'"#,
            "me:stored",
        ),
        ("echo 'credentials not found'; exit 1", "me:stale"),
    ] {
        // The script reads the name of the registry, so that kperf-host can write it.
        let helper = kperf.write(
            "docker-credential-test",
            &format!("#!/bin/sh\nread -r host\n{script}\n"),
        );
        std::fs::set_permissions(helper, std::fs::Permissions::from_mode(0o700)).unwrap();
        let mut command = kperf.command(&["plugin", "pull", &format!("oci://{host}/a:1")]);
        command.env("KPERF_CACHE_DIR", kperf.path("cache"));
        command.env("PATH", kperf.dir());
        let _ = kperf_tests::ChildProcess::start(command)
            .wait()
            .assert_exit_code(5);
        let requests = registry.requests.lock().unwrap();
        let last = requests.last().unwrap();
        assert!(last.contains(&STANDARD.encode(credentials)), "{last}");
    }
}
