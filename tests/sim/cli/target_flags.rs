//! Target and credential flags, tested against a standalone simulator.

use std::{
    io::{Read as _, Write as _},
    net::TcpListener,
    thread,
};

use kperf_tests::{ChildProcess, Kperf, ProcessOutput, kperf};

/// Returns the value of a key in the simulator's kubeconfig.
fn kubeconfig_value(kubeconfig: &str, key: &str) -> String {
    kubeconfig
        .lines()
        .find_map(|line| {
            line.trim()
                .trim_start_matches("- ")
                .strip_prefix(&format!("{key}: "))
        })
        .map(|value| value.trim_matches('"').to_owned())
        .unwrap_or_else(|| panic!("no {key} in {kubeconfig}"))
}

fn get_node(kperf: &Kperf, target: &[&str]) -> ProcessOutput {
    kperf.run(
        &[
            &[
                "run",
                "--plugin",
                "stale_get",
                "--total",
                "5",
                "--output",
                "json=r.json",
            ][..],
            target,
        ]
        .concat(),
    )
}

#[test]
fn authenticates_with_each_credential_type_and_reports_failures() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let kubeconfig = std::fs::read_to_string(&sim.kubeconfig).unwrap();
    let token = kubeconfig_value(&kubeconfig, "token");
    let ca = kubeconfig_value(&kubeconfig, "certificate-authority-data");
    let assert_succeeds = |target: &[&str]| {
        get_node(&kperf, target).assert_exit_code(0);
        assert_eq!(
            kperf.json("r.json")["overall"]["succeeded"],
            5,
            "{target:?}"
        );
    };

    assert_succeeds(&["--kubeconfig", sim.kubeconfig()]);
    assert_succeeds(&[
        "--server",
        &sim.url,
        "--insecure-skip-tls-verify",
        "--token",
        &token,
    ]);
    let token_file = kperf.write("token", &format!("{token}\n"));
    assert_succeeds(&[
        "--server",
        &sim.url,
        "--insecure-skip-tls-verify",
        "--token-file",
        token_file.to_str().unwrap(),
    ]);

    // An exec credential plugin, in a second context.
    let script = kperf.write(
        "credential.sh",
        &format!(
            "#!/bin/sh\necho '{{\"apiVersion\":\"client.authentication.k8s.io/v1\",\"kind\":\"ExecCredential\",\"status\":{{\"token\":\"{token}\"}}}}'\n"
        ),
    );
    std::fs::set_permissions(&script, std::os::unix::fs::PermissionsExt::from_mode(0o700)).unwrap();
    let exec = kperf.write(
        "exec.kubeconfig",
        &format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: nowhere\n\
             clusters:\n- name: sim\n  cluster: {{server: '{}', certificate-authority-data: {ca}}}\n\
             - name: nowhere\n  cluster: {{server: 'https://127.0.0.1:1'}}\n\
             users:\n- name: exec\n  user:\n    exec: {{apiVersion: client.authentication.k8s.io/v1, command: '{}', interactiveMode: Never}}\n\
             contexts:\n- name: exec\n  context: {{cluster: sim, user: exec}}\n\
             - name: nowhere\n  context: {{cluster: nowhere, user: exec}}\n",
            sim.url,
            script.display()
        ),
    );
    assert_succeeds(&["--kubeconfig", exec.to_str().unwrap(), "--context", "exec"]);

    // Failures: an untrusted server certificate, a wrong token, and an unknown context.
    get_node(&kperf, &["--server", &sim.url, "--token", &token])
        .assert_exit_code(4)
        .assert_stderr_contains(&["certificate"]);
    let output = get_node(
        &kperf,
        &[
            "--server",
            &sim.url,
            "--insecure-skip-tls-verify",
            "--token",
            "sesame",
        ],
    )
    .assert_exit_code(4);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["errors"]["http/401"], 5);
    assert_eq!(report["findings"][0]["code"], "target/unauthorized");
    assert!(
        output
            .text()
            .contains("every request failed with HTTP 401 Unauthorized: check the credentials"),
        "{}",
        output.stdout
    );
    assert!(!output.stderr.contains("sesame") && !output.stdout.contains("sesame"));
    get_node(
        &kperf,
        &[
            "--kubeconfig",
            exec.to_str().unwrap(),
            "--context",
            "missing",
        ],
    )
    .assert_exit_code(4)
    .assert_stderr_contains(&["missing"]);
}

/// A flag that does not apply to the chosen target is rejected, not ignored.
#[test]
fn rejects_flags_that_conflict_with_the_target() {
    let kperf = kperf!();
    for target in [
        &["--kubeconfig", "sim.kc"][..],
        &["--context", "dev"],
        &["--in-cluster"],
        &["--sim"],
    ] {
        for (flag, value) in [
            ("--token", Some("x")),
            ("--token-file", Some("nofile")),
            ("--ca-file", Some("nofile")),
            ("--insecure-skip-tls-verify", None),
        ] {
            let mut arguments = target.to_vec();
            arguments.push(flag);
            arguments.extend(value);
            get_node(&kperf, &arguments)
                .assert_exit_code(2)
                .assert_stderr_contains(&[flag]);
        }
        let mut arguments = target.to_vec();
        arguments.extend(["--client-certificate", "a", "--client-key", "b"]);
        get_node(&kperf, &arguments)
            .assert_exit_code(2)
            .assert_stderr_contains(&["--client-certificate"]);
        if target != ["--sim"] {
            let mut arguments = target.to_vec();
            arguments.extend(["--sim-faults", "goaway=50"]);
            get_node(&kperf, &arguments)
                .assert_exit_code(2)
                .assert_stderr_contains(&["--sim-faults"]);
        }
    }
    get_node(&kperf, &["--token", "x"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--server"]);
}

/// `KPERF_TOKEN` applies only to `--server`.
#[test]
fn token_env_var_applies_only_to_server_flag() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let token = kubeconfig_value(&std::fs::read_to_string(&sim.kubeconfig).unwrap(), "token");
    let token_file = kperf.write("token", &token);
    let get = |env_token: &str, target: &[&str]| {
        let mut command = kperf.command(
            &[
                &["run", "--plugin", "stale_get", "--total", "5"][..],
                target,
            ]
            .concat(),
        );
        command
            .env("KPERF_TOKEN", env_token)
            .env("KUBECONFIG", &sim.kubeconfig);
        let output = ChildProcess::start(command).wait().assert_exit_code(0);
        assert!(
            output.text().contains("5 sent, 5 succeeded"),
            "{target:?}\n{}",
            output.stdout
        );
        output
    };
    let server = ["--server", sim.url.as_str(), "--insecure-skip-tls-verify"];
    let server_with =
        |flag: [&'static str; 1], value| [&server[..], &flag[..], &[value][..]].concat();
    let warning = "warning: --token is visible to other users";
    assert!(!get("sesame", &[]).stderr.contains(warning));
    get("sesame", &["--sim"]);
    assert!(!get(&token, &server).stderr.contains(warning));
    let output = get("sesame", &server_with(["--token"], token.as_str()));
    assert_eq!(
        output.stderr.matches(warning).count(),
        1,
        "{}",
        output.stderr
    );
    output.assert_stderr_contains(&["--token-file", "KPERF_TOKEN"]);
    let output = get(
        "sesame",
        &server_with(["--token-file"], token_file.to_str().unwrap()),
    );
    assert!(!output.stderr.contains(warning), "{}", output.stderr);
}

#[test]
fn output_does_not_replace_the_kubeconfig_of_the_environment() {
    let kperf = kperf!();
    let path = kperf.write("config", "kind: Config");
    let mut command = kperf.command(&[
        "run",
        "--plugin=request",
        "--sim",
        "--total=1",
        "--output=json=config",
    ]);
    command.env("KUBECONFIG", &path);
    let output = ChildProcess::start(command).wait().assert_exit_code(2);
    output.assert_stderr_contains(&["would overwrite the input file"]);
    assert_eq!(std::fs::read_to_string(path).unwrap(), "kind: Config");
}

#[test]
fn tls_error_from_a_plain_http_server_suggests_the_scheme() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    // Responds to a TLS handshake as `kubectl proxy` does.
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            if stream.read(&mut [0; 4096]).is_ok() {
                stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").ok();
            }
        }
    });
    let kperf = kperf!();
    // With certificate verification, the test would depend on the system's CA certificates.
    let target = ["--server", &address, "--insecure-skip-tls-verify"];
    let cleanup = kperf.run(&[&["cleanup", "--list"][..], &target].concat());
    for output in [get_node(&kperf, &target), cleanup] {
        assert!(
            output.stderr.contains("start the server URL with http://"),
            "{output:?}"
        );
    }
}
