//! Plugins in a real OCI registry (the distribution project's): push, pull, and interoperability with other tools.

use std::{
    fs,
    io::{self, BufRead as _, BufReader, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::Command,
    thread,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_control_plane::GoModule;
use kperf_tests::{Kperf, Port, Program, Ran, kperf, repository, skip_without};

/// `user:password`, and the matching htpasswd entry.
const ACCOUNT: (&str, &str) = (
    "me:secret",
    "me:$2a$04$VAsQG3iVeH8hc8ra6ifUCeMleaLJsNqeiFECifTVRfJr0HM1tZggi",
);

fn programs() -> Vec<PathBuf> {
    let module = GoModule::at(&repository().join("tests/tools/go"), "tools").unwrap();
    let packages = [
        ("registry", "kperf-tools/registry"),
        ("oras", "oras.land/oras/cmd/oras"),
    ];
    module.programs(&packages).unwrap()
}

fn component() -> String {
    let path = repository().join("tests/data/released/2026-12-24/components/generator-c.wasm");
    path.to_str().unwrap().to_owned()
}

struct Registry {
    program: Program,
    port: Port,
    folder: PathBuf,
}

impl Registry {
    /// Starts a registry that stores its content in `directory`. `extra_config` is appended to its configuration file.
    fn start(folder: &Path, more: &str) -> Self {
        let port = Port::take().unwrap();
        let config = folder.join("registry.yaml");
        fs::create_dir_all(folder).unwrap();
        let text = format!(
            "version: 0.1\nlog: {{level: info}}\nstorage: {{filesystem: {{rootdirectory: {}}}}}\nhttp:\n  addr: 127.0.0.1:{}\n  secret: none\n{more}",
            folder.display(),
            port.number(),
        );
        fs::write(&config, text).unwrap();
        let mut command = Command::new(&programs()[0]);
        command.arg("serve").arg(config);
        let mut program = Program::start(command);
        program.until_says("listening on");
        Self {
            program,
            port,
            folder: folder.to_owned(),
        }
    }

    fn host(&self) -> String {
        format!("127.0.0.1:{}", self.port.number())
    }

    fn reference(&self, name: &str) -> String {
        format!("oci://{}/{name}", self.host())
    }

    /// Returns the path of the blob with this digest.
    fn blob(&self, digest: &str) -> PathBuf {
        let hex = digest.trim_start_matches("sha256:");
        let blobs = self.folder.join("docker/registry/v2/blobs/sha256");
        blobs.join(&hex[..2]).join(hex).join("data")
    }
}

/// Runs `kperf-host` with the given cache directory, so that nothing is cached from other tests.
fn run(kperf: &Kperf, cache: &str, arguments: &[&str]) -> Ran {
    let mut command = kperf.command(arguments);
    command.env("KPERF_CACHE_DIR", kperf.path(cache));
    Program::start(command).end()
}

fn load(plugin: &str) -> [&str; 6] {
    ["run", "--plugin", plugin, "--sim", "--total", "100"]
}

#[test]
fn a_plugin_runs_by_its_reference() {
    if skip_without(&["go"]) {
        return;
    }
    let kperf = kperf!();
    let mut registry = Registry::start(&kperf.path("registry"), "");
    let name = registry.reference("acme/hot-pods:1.2");

    run(&kperf, "a", &load(&name))
        .expect(5)
        .says(&["acme/hot-pods 1.2 not found in the registry"]);
    let pushed = run(&kperf, "a", &["plugin", "push", &component(), &name]).expect(0);
    let exact = pushed.stdout.trim().to_owned();
    assert!(exact.contains("/acme/hot-pods@sha256:"), "{exact}");
    // Pushing the same component again produces the same digest.
    let again = run(&kperf, "a", &["plugin", "push", &component(), &name]).expect(0);
    assert_eq!(again.stdout.trim(), exact);

    run(&kperf, "a", &load(&name)).expect(0);
    // The runners of a group receive the component.
    let entry = format!("{{shares: 1, plugin: '{name}'}}");
    let group = format!(
        "count: 2\nloadProfile:\n  version: 1\n  specs:\n  - {{total: 10, requests: [{entry}]}}\n"
    );
    kperf.write("group.yaml", &group);
    let words = "rg run --local 2 --sim --runnergroup group.yaml";
    let words: Vec<&str> = words.split(' ').collect();
    let ran = run(&kperf, "a", &words).expect(0);
    assert!(ran.stdout.contains("20 sent"), "{}", ran.stdout);
    let pulled = run(
        &kperf,
        "a",
        &["plugin", "pull", &exact, "--output", "mine.wasm"],
    )
    .expect(0);
    assert_eq!(pulled.stdout.trim(), exact);
    assert_eq!(
        fs::read(kperf.path("mine.wasm")).unwrap(),
        fs::read(component()).unwrap()
    );

    // A blob with one modified byte is rejected when it is not cached.
    let digest = run(
        &kperf,
        "a",
        &["plugin", "inspect", &name, "--output", "json"],
    )
    .expect(0);
    let digest: serde_json::Value = serde_json::from_str(&digest.stdout).unwrap();
    let digest = digest["sha256"].as_str().unwrap().to_owned();
    let blob = registry.blob(&digest);
    let mut bytes = fs::read(&blob).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&blob, bytes).unwrap();
    run(&kperf, "b", &load(&name))
        .expect(5)
        .says(&["digest mismatch", &digest]);

    // A cached plugin still runs when the registry is unreachable.
    registry.program.kill();
    run(&kperf, "a", &load(&name))
        .expect(0)
        .says(&["cannot reach the registry", "using the cached version"]);
    let quiet = run(&kperf, "a", &load(&exact)).expect(0);
    assert!(!quiet.stderr.contains("registry"), "{}", quiet.stderr);
    run(&kperf, "b", &load(&exact))
        .expect(5)
        .says(&["cannot reach the registry"]);
}

#[test]
fn an_entry_of_the_list_says_what_its_plugin_does() {
    if skip_without(&["go"]) {
        return;
    }
    let kperf = kperf!();
    let registry = Registry::start(&kperf.path("registry"), "");
    let name = registry.reference("acme/hot-pods:1.2");
    let plugin = |words: &[&str]| run(&kperf, "a", &[&["plugin"], words].concat());
    let exact = plugin(&["push", &component(), &name]).expect(0).stdout;
    let entry = plugin(&["inspect", "--entry", &name]).expect(0).stdout;
    kperf.write("list.yaml", &entry);

    let facts = |ran: Ran| -> Vec<String> {
        let is_fact = |line: &&str| {
            ["from ", "sha256 ", "requires "]
                .iter()
                .any(|key| line.starts_with(key))
        };
        ran.expect(0)
            .stdout
            .lines()
            .filter(is_fact)
            .map(str::to_owned)
            .collect()
    };
    let found = facts(plugin(&["search", "pods", "--list", "list.yaml"]));
    assert_eq!(found, facts(plugin(&["inspect", &name])));
    assert!(
        found[0].ends_with(exact.trim()) && found[2].contains("get:pods"),
        "{found:?}"
    );

    let check = ["search", "--check", "--list", "list.yaml"];
    plugin(&check).expect(0).says(&["matches its entry"]);
    kperf.write("list.yaml", &entry.replace("get:pods", "get:nodes"));
    plugin(&check)
        .expect(5)
        .says(&[r#"`grants` is ["get:nodes"] in the list, but ["get:pods"] in the plugin"#]);
}

#[test]
fn a_lock_refuses_a_tag_that_was_moved() {
    if skip_without(&["go"]) {
        return;
    }
    let kperf = kperf!();
    let registry = Registry::start(&kperf.path("registry"), "");
    let name = registry.reference("hot-pods:1");
    let push = |plugin: &str| run(&kperf, "a", &["plugin", "push", plugin, &name]).expect(0);
    let run = |arguments: &[&str]| run(&kperf, "a", arguments);
    let locked = push(&component()).stdout;
    let profile = |plugin: &str| {
        format!(
            "version: 1\nspecs:\n- total: 10\n  requests:\n  - {{shares: 1, plugin: quorum_list}}\n  - {{shares: 1, plugin: '{plugin}'}}\n"
        )
    };
    kperf.write("load.yaml", &profile(&name));
    run(&["run", "load.yaml", "--sim"]).expect(0);
    run(&["plugin", "lock", "load.yaml"])
        .expect(0)
        .says(&["kperf-plugins.lock: 1 plugin"]);
    run(&["run", "load.yaml", "--sim"]).expect(0);

    push("quorum_list");
    let refused = run(&["run", "load.yaml", "--sim"]).expect(5);
    refused.says(&["does not match the lock file", "load.yaml:6", locked.trim()]);
    assert!(
        refused.stderr.matches("sha256:").count() >= 3,
        "{}",
        refused.stderr
    );

    // Follow the error's suggestions: reference the locked version by digest, and update the lock file.
    kperf.write("load.yaml", &profile(locked.trim()));
    run(&["run", "load.yaml", "--sim"])
        .expect(5)
        .says(&["has no entry for plugin", "plugin lock"]);
    run(&["plugin", "lock", "load.yaml"]).expect(0);
    run(&["run", "load.yaml", "--sim"]).expect(0);
}

/// Uses the credentials from `docker login`, and a CA certificate in the directory that docker and podman use.
#[test]
fn a_private_registry() {
    if skip_without(&["go"]) {
        return;
    }
    let kperf = kperf!();
    let key = rcgen::KeyPair::generate().unwrap();
    let params = rcgen::CertificateParams::new(vec![
        "127.0.0.1".to_owned(),
        "registry.example.org".to_owned(),
    ])
    .unwrap();
    let certificate = params.self_signed(&key).unwrap().pem();
    let written = |name: &str, text: &str| kperf.write(name, text).display().to_string();
    let more = format!(
        "  tls: {{certificate: {}, key: {}}}\nauth: {{htpasswd: {{realm: here, path: {}}}}}\n",
        written("tls.crt", &certificate),
        written("tls.key", &key.serialize_pem()),
        written("accounts", ACCOUNT.1),
    );
    let registry = Registry::start(&kperf.path("registry"), &more);
    let name = registry.reference("hot-pods");
    let push = || run(&kperf, "a", &["plugin", "push", &component(), &name]);

    push().expect(6).says(&["certificate"]);
    let authorities = format!(".config/containers/certs.d/{}/ca.crt", registry.host());
    kperf.write(&authorities, &certificate);
    push().expect(6).says(&["docker login 127.0.0.1:"]);
    let account = STANDARD.encode(ACCOUNT.0);
    let accounts = serde_json::json!({ "auths": { registry.host(): { "auth": account } } });
    kperf.write(".docker/config.json", &accounts.to_string());
    push().expect(0);
    let ran = run(&kperf, "b", &load(&name)).expect(0);
    for secret in ["secret", &account] {
        assert!(!ran.stderr.contains(secret), "{}", ran.stderr);
    }

    // Use a host name that only the proxy can resolve, as in many corporate networks.
    let far = "registry.example.org";
    kperf.write(
        &format!(".config/containers/certs.d/{far}/ca.crt"),
        &certificate,
    );
    let accounts = serde_json::json!({ "auths": { far: { "auth": account } } });
    kperf.write(".docker/config.json", &accounts.to_string());
    let proxy = proxy_to(registry.host());
    let arguments = ["plugin", "pull", &format!("oci://{far}/hot-pods")];
    let mut command = kperf.command(&arguments);
    command
        .env("KPERF_CACHE_DIR", kperf.path("c"))
        .env("HTTPS_PROXY", format!("http://{proxy}"));
    let _ = Program::start(command).end().expect(0);
}

/// Starts an HTTP CONNECT proxy that forwards every connection to `server`, and returns its address.
fn proxy_to(server: String) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let mut asked = BufReader::new(client.try_clone().unwrap());
            let mut line = String::new();
            asked.read_line(&mut line).unwrap();
            assert!(
                line.starts_with("CONNECT registry.example.org:443 "),
                "{line}"
            );
            while line.trim() != "" {
                line.clear();
                asked.read_line(&mut line).unwrap();
            }
            let server = TcpStream::connect(&server).unwrap();
            (&client).write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
            let (mut there, mut back) = (server.try_clone().unwrap(), client);
            thread::spawn(move || io::copy(&mut asked, &mut there));
            thread::spawn(move || io::copy(&mut &server, &mut back));
        }
    });
    address
}

/// kperf-host runs a plugin that oras pushed, and oras pulls a plugin that kperf-host pushed.
#[test]
fn oras_and_kperf_host_share_plugins() {
    if skip_without(&["go"]) {
        return;
    }
    let kperf = kperf!();
    let registry = Registry::start(&kperf.path("registry"), "");
    let oras = |arguments: &[&str]| {
        let mut command = Command::new(&programs()[1]);
        command
            .args(arguments)
            .arg("--plain-http")
            .current_dir(kperf.dir())
            .env("HOME", kperf.dir());
        Program::start(command).end().expect(0)
    };
    fs::copy(component(), kperf.path("theirs.wasm")).unwrap();
    kperf.write("config.json", "{}");
    let theirs = format!("{}/theirs:1", registry.host());
    oras(&[
        "push",
        &theirs,
        "--config",
        "config.json:application/vnd.wasm.config.v0+json",
        "theirs.wasm:application/wasm",
    ]);
    run(&kperf, "a", &load(&format!("oci://{theirs}"))).expect(0);

    let ours = registry.reference("ours:1");
    run(&kperf, "a", &["plugin", "push", "theirs.wasm", &ours]).expect(0);
    let manifest = oras(&["manifest", "fetch", ours.trim_start_matches("oci://")]);
    let manifest: serde_json::Value = serde_json::from_str(&manifest.stdout).unwrap();
    assert_eq!(manifest["layers"][0]["mediaType"], "application/wasm");
    assert_eq!(
        manifest["config"]["mediaType"],
        "application/vnd.wasm.config.v0+json"
    );
    let title = &manifest["layers"][0]["annotations"]["org.opencontainers.image.title"];
    let file = kperf.path("pulled").join(title.as_str().unwrap());
    let ours = ours.trim_start_matches("oci://");
    oras(&["pull", ours, "--output", "pulled"]);
    assert_eq!(fs::read(file).unwrap(), fs::read(component()).unwrap());
}
