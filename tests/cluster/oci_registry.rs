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
use kperf_tests::{ChildProcess, Kperf, Port, ProcessOutput, kperf, repo_root, require_programs};

/// `user:password`, and the matching htpasswd entry.
const CREDENTIALS: (&str, &str) = (
    "me:secret",
    "me:$2a$04$VAsQG3iVeH8hc8ra6ifUCeMleaLJsNqeiFECifTVRfJr0HM1tZggi",
);

fn go_programs() -> Vec<PathBuf> {
    let module = GoModule::unoptimised(&repo_root().join("tests/tools/go"), "tools").unwrap();
    let packages = [
        ("registry", "kperf-tools/registry"),
        ("oras", "oras.land/oras/cmd/oras"),
    ];
    module.programs(&packages).unwrap()
}

fn component_path() -> String {
    let path = repo_root().join("tests/data/released/2026-12-24/components/generator-c.wasm");
    path.to_str().unwrap().to_owned()
}

struct Registry {
    program: ChildProcess,
    port: Port,
    directory: PathBuf,
}

impl Registry {
    /// Starts a registry that stores its content in `directory`. `extra_config` is appended to its configuration file.
    fn start(directory: &Path, extra_config: &str) -> Self {
        let port = Port::reserve().unwrap();
        let config = directory.join("registry.yaml");
        fs::create_dir_all(directory).unwrap();
        let text = format!(
            "version: 0.1\nlog: {{level: info}}\nstorage: {{filesystem: {{rootdirectory: {}}}}}\nhttp:\n  addr: 127.0.0.1:{}\n  secret: none\n{extra_config}",
            directory.display(),
            port.number(),
        );
        fs::write(&config, text).unwrap();
        let mut command = Command::new(&go_programs()[0]);
        command.arg("serve").arg(config);
        let mut program = ChildProcess::start(command);
        program.wait_for_stderr("listening on");
        Self {
            program,
            port,
            directory: directory.to_owned(),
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
        let blobs = self.directory.join("docker/registry/v2/blobs/sha256");
        blobs.join(&hex[..2]).join(hex).join("data")
    }
}

/// Runs `kperf-host` with the given cache directory, so that nothing is cached from other tests.
fn run(kperf: &Kperf, cache: &str, arguments: &[&str]) -> ProcessOutput {
    let mut command = kperf.command(arguments);
    command.env("KPERF_CACHE_DIR", kperf.path(cache));
    ChildProcess::start(command).wait()
}

/// The simulator has only some of the pods that the component requests.
fn load_args(plugin: &str) -> [&str; 6] {
    [
        "run",
        "--plugin",
        plugin,
        "--sim=",
        "--total=100",
        "--expect=2xx,404",
    ]
}

#[test]
#[ignore = "needs Go"]
fn runs_plugin_by_oci_reference() {
    require_programs(&["go"]);
    let kperf = kperf!();
    let mut registry = Registry::start(&kperf.path("registry"), "");
    let reference = registry.reference("acme/hot-pods:1.2");

    run(&kperf, "a", &load_args(&reference))
        .assert_exit_code(5)
        .assert_stderr_contains(&["acme/hot-pods 1.2 not found in the registry"]);
    let pushed = run(
        &kperf,
        "a",
        &["plugin", "push", &component_path(), &reference],
    )
    .assert_exit_code(0);
    let digest_reference = pushed.stdout.trim().to_owned();
    assert!(
        digest_reference.contains("/acme/hot-pods@sha256:"),
        "{digest_reference}"
    );
    // Pushing the same component again produces the same digest.
    let pushed_again = run(
        &kperf,
        "a",
        &["plugin", "push", &component_path(), &reference],
    )
    .assert_exit_code(0);
    assert_eq!(pushed_again.stdout.trim(), digest_reference);

    run(&kperf, "a", &load_args(&reference)).assert_exit_code(0);
    // The runners of a group receive the component.
    let entry = format!("{{shares: 1, plugin: '{reference}'}}");
    let group = format!(
        "count: 2\nloadProfile:\n  version: 1\n  specs:\n  - {{total: 10, requests: [{entry}]}}\n"
    );
    kperf.write("group.yaml", &group);
    let args = "rg run --local 2 --sim= --runnergroup group.yaml";
    let args: Vec<&str> = args.split(' ').collect();
    let output = run(&kperf, "a", &args).assert_exit_code(0);
    assert!(output.stdout.contains("20 sent"), "{}", output.stdout);
    let pulled = run(
        &kperf,
        "a",
        &["plugin", "pull", &digest_reference, "--output", "mine.wasm"],
    )
    .assert_exit_code(0);
    assert_eq!(pulled.stdout.trim(), digest_reference);
    assert_eq!(
        fs::read(kperf.path("mine.wasm")).unwrap(),
        fs::read(component_path()).unwrap()
    );

    // A blob with one modified byte is rejected when it is not cached.
    let inspect_output = run(
        &kperf,
        "a",
        &["plugin", "inspect", &reference, "--output", "json"],
    )
    .assert_exit_code(0);
    let inspection: serde_json::Value = serde_json::from_str(&inspect_output.stdout).unwrap();
    let digest = inspection["sha256"].as_str().unwrap().to_owned();
    let blob = registry.blob(&digest);
    let mut bytes = fs::read(&blob).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&blob, bytes).unwrap();
    run(&kperf, "b", &load_args(&reference))
        .assert_exit_code(5)
        .assert_stderr_contains(&["digest mismatch", &digest]);

    // A cached plugin still runs when the registry is unreachable.
    registry.program.kill();
    run(&kperf, "a", &load_args(&reference))
        .assert_exit_code(0)
        .assert_stderr_contains(&["cannot reach the registry", "using the cached version"]);
    let by_digest = run(&kperf, "a", &load_args(&digest_reference)).assert_exit_code(0);
    assert!(
        !by_digest.stderr.contains("registry"),
        "{}",
        by_digest.stderr
    );
    run(&kperf, "b", &load_args(&digest_reference))
        .assert_exit_code(5)
        .assert_stderr_contains(&["cannot reach the registry"]);
}

#[test]
#[ignore = "needs Go"]
fn search_check_compares_plugin_list_entry_with_published_plugin() {
    require_programs(&["go"]);
    let kperf = kperf!();
    let registry = Registry::start(&kperf.path("registry"), "");
    let reference = registry.reference("acme/hot-pods:1.2");
    let plugin = |args: &[&str]| run(&kperf, "a", &[&["plugin"], args].concat());
    let digest_reference = plugin(&["push", &component_path(), &reference])
        .assert_exit_code(0)
        .stdout;
    let entry = plugin(&["inspect", "--entry", &reference])
        .assert_exit_code(0)
        .stdout;
    kperf.write("list.yaml", &entry);

    let metadata_lines = |output: ProcessOutput| -> Vec<String> {
        let is_metadata = |line: &&str| {
            ["from ", "sha256 ", "requires "]
                .iter()
                .any(|key| line.starts_with(key))
        };
        output
            .assert_exit_code(0)
            .stdout
            .lines()
            .filter(is_metadata)
            .map(str::to_owned)
            .collect()
    };
    let listed = metadata_lines(plugin(&["search", "pods", "--list", "list.yaml"]));
    assert_eq!(listed, metadata_lines(plugin(&["inspect", &reference])));
    assert!(
        listed[0].ends_with(digest_reference.trim()) && listed[2].contains("get:pods"),
        "{listed:?}"
    );

    let check = ["search", "--check", "--list", "list.yaml"];
    plugin(&check)
        .assert_exit_code(0)
        .assert_stderr_contains(&["matches its entry"]);
    kperf.write("list.yaml", &entry.replace("get:pods", "get:nodes"));
    plugin(&check).assert_exit_code(5).assert_stderr_contains(&[
        r#"`grants` is ["get:nodes"] in the list of published plugins, but ["get:pods"] in the plugin itself"#,
    ]);
}

#[test]
#[ignore = "needs Go"]
fn plugin_installed_from_registry_or_list_runs_offline() {
    require_programs(&["go"]);
    let kperf = kperf!();
    let mut registry = Registry::start(&kperf.path("registry"), "");
    let reference = registry.reference("acme/hot-pods:1.2");
    let plugin = |args: &[&str]| run(&kperf, "a", &[&["plugin"], args].concat());
    let pushed = plugin(&["push", &component_path(), &reference]).assert_exit_code(0);
    let installed = plugin(&["install", &reference]).assert_exit_code(0).stdout;
    assert!(installed.contains(pushed.stdout.trim()), "{installed}");
    let entry = plugin(&["inspect", "--entry", &reference]).stdout;
    let field = |key: &str| entry.split_once(key).unwrap().1.lines().next().unwrap();
    let (name, digest) = (field("name: "), field("sha256: "));
    plugin(&["uninstall", name]).assert_exit_code(0);

    let install = ["install", name, "--list", "list.yaml"];
    kperf.write("list.yaml", &entry.replace(digest, &"a".repeat(64)));
    plugin(&install)
        .assert_exit_code(5)
        .assert_stderr_contains(&["the list of published plugins has the digest"]);
    kperf.write("list.yaml", &entry);
    assert_eq!(plugin(&install).assert_exit_code(0).stdout, installed);

    registry.program.kill();
    run(&kperf, "b", &["plugin", "inspect", name]).assert_exit_code(0);
    run(&kperf, "b", &load_args(name)).assert_exit_code(0);
}

#[test]
#[ignore = "needs Go"]
fn rejects_tag_whose_digest_differs_from_lock_file() {
    require_programs(&["go"]);
    let kperf = kperf!();
    let registry = Registry::start(&kperf.path("registry"), "");
    let reference = registry.reference("hot-pods:1");
    let push = |plugin: &str| {
        run(&kperf, "a", &["plugin", "push", plugin, &reference]).assert_exit_code(0)
    };
    let run = |arguments: &[&str]| run(&kperf, "a", arguments);
    let locked = push(&component_path()).stdout;
    let profile = |plugin: &str| {
        format!(
            "version: 1\nspecs:\n- total: 10\n  requests:\n  - {{shares: 1, plugin: quorum_list}}\n  - {{shares: 1, plugin: '{plugin}', expect: [200, 404]}}\n"
        )
    };
    kperf.write("load.yaml", &profile(&reference));
    run(&["run", "load.yaml", "--sim="]).assert_exit_code(0);
    run(&["plugin", "lock", "load.yaml"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["kperf-plugins.lock: pinned 1 third-party plugin"]);
    run(&["run", "load.yaml", "--sim="]).assert_exit_code(0);

    push("quorum_list");
    let rejected = run(&["run", "load.yaml", "--sim="]).assert_exit_code(5);
    rejected.assert_stderr_contains(&[
        "does not match the lock file",
        "load.yaml:6",
        locked.trim(),
    ]);
    assert!(
        rejected.stderr.matches("sha256:").count() >= 3,
        "{}",
        rejected.stderr
    );

    // Follow the error's suggestions: reference the locked version by digest, and update the lock file.
    kperf.write("load.yaml", &profile(locked.trim()));
    run(&["run", "load.yaml", "--sim="])
        .assert_exit_code(5)
        .assert_stderr_contains(&["has no entry for plugin", "plugin lock"]);
    run(&["plugin", "lock", "load.yaml"]).assert_exit_code(0);
    run(&["run", "load.yaml", "--sim="]).assert_exit_code(0);
}

#[test]
#[ignore = "needs Go"]
fn experiment_is_not_resumed_after_its_tag_has_moved() {
    require_programs(&["go"]);
    let kperf = kperf!();
    let registry = Registry::start(&kperf.path("registry"), "");
    let reference = registry.reference("hot-pods:1");
    let run = |arguments: &[&str]| run(&kperf, "a", arguments);
    let push = |plugin: &str| run(&["plugin", "push", plugin, &reference]).assert_exit_code(0);
    kperf.write(
        "load.yaml",
        &format!(
            "version: 1\nspecs:\n- total: 10\n  requests: [{{plugin: '{reference}', expect: [200, 404]}}]\n"
        ),
    );
    for (input, directory) in [
        (&["run", "load.yaml", "--sim="][..], "profile"),
        (&load_args(&reference), "flag"),
    ] {
        let start = [input, &["--repeat=2", "--results-dir", directory]].concat();
        let resume = [&start[..], &["--resume"]].concat();
        push(&component_path());
        run(&start).assert_exit_code(0);
        run(&resume).assert_exit_code(0);
        push("quorum_list");
        run(&resume)
            .assert_exit_code(2)
            .assert_stderr_contains(&["its inputs have changed", &reference]);
    }
}

/// Uses the credentials from `docker login`, and a CA certificate in the directory that docker and podman use.
#[test]
#[ignore = "needs Go"]
fn private_registry_uses_docker_credentials_and_ca() {
    require_programs(&["go"]);
    let kperf = kperf!();
    let key = rcgen::KeyPair::generate().unwrap();
    let params = rcgen::CertificateParams::new(vec![
        "127.0.0.1".to_owned(),
        "registry.example.org".to_owned(),
    ])
    .unwrap();
    let certificate = params.self_signed(&key).unwrap().pem();
    let write_file =
        |file_name: &str, text: &str| kperf.write(file_name, text).display().to_string();
    let extra_config = format!(
        "  tls: {{certificate: {}, key: {}}}\nauth: {{htpasswd: {{realm: here, path: {}}}}}\n",
        write_file("tls.crt", &certificate),
        write_file("tls.key", &key.serialize_pem()),
        write_file("accounts", CREDENTIALS.1),
    );
    let registry = Registry::start(&kperf.path("registry"), &extra_config);
    let reference = registry.reference("hot-pods");
    let push = || {
        run(
            &kperf,
            "a",
            &["plugin", "push", &component_path(), &reference],
        )
    };

    push()
        .assert_exit_code(6)
        .assert_stderr_contains(&["certificate"]);
    let ca_file = format!(".config/containers/certs.d/{}/ca.crt", registry.host());
    kperf.write(&ca_file, &certificate);
    push()
        .assert_exit_code(6)
        .assert_stderr_contains(&["docker login 127.0.0.1:"]);
    let auth = STANDARD.encode(CREDENTIALS.0);
    let docker_config = serde_json::json!({ "auths": { registry.host(): { "auth": auth } } });
    kperf.write(".docker/config.json", &docker_config.to_string());
    push().assert_exit_code(0);
    let output = run(&kperf, "b", &load_args(&reference)).assert_exit_code(0);
    for secret in ["secret", &auth] {
        assert!(!output.stderr.contains(secret), "{}", output.stderr);
    }

    // Use a host name that only the proxy can resolve, as in many corporate networks.
    let proxied_host = "registry.example.org";
    kperf.write(
        &format!(".config/containers/certs.d/{proxied_host}/ca.crt"),
        &certificate,
    );
    let docker_config = serde_json::json!({ "auths": { proxied_host: { "auth": auth } } });
    kperf.write(".docker/config.json", &docker_config.to_string());
    let proxy = start_proxy(registry.host());
    let arguments = ["plugin", "pull", &format!("oci://{proxied_host}/hot-pods")];
    let mut command = kperf.command(&arguments);
    command
        .env("KPERF_CACHE_DIR", kperf.path("c"))
        .env("HTTPS_PROXY", format!("http://{proxy}"));
    let _ = ChildProcess::start(command).wait().assert_exit_code(0);
}

/// Starts an HTTP CONNECT proxy that forwards every connection to `server`, and returns its address.
fn start_proxy(server: String) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let mut client_reader = BufReader::new(client.try_clone().unwrap());
            let mut line = String::new();
            client_reader.read_line(&mut line).unwrap();
            assert!(
                line.starts_with("CONNECT registry.example.org:443 "),
                "{line}"
            );
            while line.trim() != "" {
                line.clear();
                client_reader.read_line(&mut line).unwrap();
            }
            let server = TcpStream::connect(&server).unwrap();
            (&client).write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
            let (mut server_writer, mut client_writer) = (server.try_clone().unwrap(), client);
            thread::spawn(move || io::copy(&mut client_reader, &mut server_writer));
            thread::spawn(move || io::copy(&mut &server, &mut client_writer));
        }
    });
    address
}

/// kperf-host runs a plugin that oras pushed, and oras pulls a plugin that kperf-host pushed.
#[test]
#[ignore = "needs Go"]
fn push_and_pull_interoperate_with_oras() {
    require_programs(&["go"]);
    let kperf = kperf!();
    let registry = Registry::start(&kperf.path("registry"), "");
    let oras = |arguments: &[&str]| {
        let mut command = Command::new(&go_programs()[1]);
        command
            .args(arguments)
            .arg("--plain-http")
            .current_dir(kperf.dir())
            .env("HOME", kperf.dir());
        ChildProcess::start(command).wait().assert_exit_code(0)
    };
    fs::copy(component_path(), kperf.path("theirs.wasm")).unwrap();
    kperf.write("config.json", "{}");
    let oras_reference = format!("{}/theirs:1", registry.host());
    oras(&[
        "push",
        &oras_reference,
        "--config",
        "config.json:application/vnd.wasm.config.v0+json",
        "theirs.wasm:application/wasm",
    ]);
    run(&kperf, "a", &load_args(&format!("oci://{oras_reference}"))).assert_exit_code(0);

    let kperf_reference = registry.reference("ours:1");
    run(
        &kperf,
        "a",
        &["plugin", "push", "theirs.wasm", &kperf_reference],
    )
    .assert_exit_code(0);
    let manifest = oras(&[
        "manifest",
        "fetch",
        kperf_reference.trim_start_matches("oci://"),
    ]);
    let manifest: serde_json::Value = serde_json::from_str(&manifest.stdout).unwrap();
    assert_eq!(manifest["layers"][0]["mediaType"], "application/wasm");
    assert_eq!(
        manifest["config"]["mediaType"],
        "application/vnd.wasm.config.v0+json"
    );
    let title = &manifest["layers"][0]["annotations"]["org.opencontainers.image.title"];
    let file = kperf.path("pulled").join(title.as_str().unwrap());
    let kperf_reference = kperf_reference.trim_start_matches("oci://");
    oras(&["pull", kperf_reference, "--output", "pulled"]);
    assert_eq!(fs::read(file).unwrap(), fs::read(component_path()).unwrap());
}
