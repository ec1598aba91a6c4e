//! Runs the real kubectl against the simulator, and checks that kperf-host reads kubeconfigs in the same way.

use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

use kperf_tests::{ChildProcess, ProcessOutput, SimServer, kperf, require_programs};

fn kubectl(sim: &SimServer, arguments: &[&str]) -> ProcessOutput {
    let mut command = Command::new("kubectl");
    command
        .arg("--kubeconfig")
        .arg(&sim.kubeconfig)
        .args(arguments)
        .env("HOME", sim.kubeconfig.parent().unwrap());
    ChildProcess::start(command).wait()
}

#[test]
#[ignore = "needs kubectl"]
fn simulator_supports_common_kubectl_commands() {
    require_programs(&["kubectl"]);
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=3,namespaces=2,pods=4,configmaps=2"]);

    let output = kubectl(&sim, &["get", "pods", "-A"]).assert_exit_code(0);
    assert_eq!(
        output.stdout.lines().count(),
        1 + 2 * 4,
        "{}",
        output.stdout
    );
    assert!(
        output.stdout.contains("READY") && output.stdout.contains("Running"),
        "{}",
        output.stdout
    );

    let output = kubectl(&sim, &["get", "nodes", "-o", "wide"]).assert_exit_code(0);
    assert!(
        output.stdout.contains("INTERNAL-IP") && output.stdout.contains("node-2"),
        "{}",
        output.stdout
    );

    let output = kubectl(&sim, &["get", "--raw", "/metrics"]).assert_exit_code(0);
    assert!(
        output.stdout.contains("apiserver_request_total"),
        "{}",
        output.stdout
    );

    let file = kperf.write(
        "cm.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: mine, namespace: ns-1}\ndata: {a: one}\n",
    );
    let file = file.to_str().unwrap();
    let output = kubectl(&sim, &["apply", "-f", file]).assert_exit_code(0);
    assert!(output.stdout.contains("created"), "{}", output.stdout);
    kperf.write(
        "cm.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: mine, namespace: ns-1}\ndata: {b: two}\n",
    );
    let output = kubectl(&sim, &["apply", "-f", file]).assert_exit_code(0);
    assert!(output.stdout.contains("configured"), "{}", output.stdout);
    let output = kubectl(
        &sim,
        &["get", "cm", "mine", "-n", "ns-1", "-o", "jsonpath={.data}"],
    )
    .assert_exit_code(0);
    assert_eq!(output.stdout, r#"{"b":"two"}"#);

    kubectl(&sim, &["delete", "-f", file]).assert_exit_code(0);
    let output = kubectl(&sim, &["get", "cm", "mine", "-n", "ns-1"]).assert_exit_code(1);
    assert!(output.stderr.contains("NotFound"), "{}", output.stderr);

    let output = kubectl(
        &sim,
        &["logs", "-n", "ns-1", "pod-1", "-c", "app", "--tail", "3"],
    )
    .assert_exit_code(0);
    assert_eq!(output.stdout.lines().count(), 3, "{}", output.stdout);
}

/// Covers credentials that kubectl ignores, empty values, and unused entries.
#[test]
#[ignore = "needs kubectl"]
fn interprets_kubeconfigs_like_kubectl() {
    require_programs(&["kubectl"]);
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let original = fs::read_to_string(&sim.kubeconfig).unwrap();
    let (head, token) = original.split_once("    token: ").unwrap();
    // Entries that are not selected may lack any field or have unknown values.
    let first = kperf.write(
        "first",
        "apiVersion: v1\nkind: Config\ncurrent-context: ''\ncontexts:\n- {name: none, context: {user: none}}\n- null\n\
         clusters: null\nusers:\n- {name: none, user: {exec: {provideClusterInfo: null, interactiveMode: Sometimes}}}\n\
         - {user: {auth-provider: {config: null}}}\n",
    );
    let head = head
        .replace("    server:", "    disable-compression: true\n    server:")
        .replace("    user:", "    namespace: ''\n    user:");
    let exec_info_file = kperf.path("exec-info");
    let plugin = kperf.write(
        "plugin",
        &format!(
            "#!/bin/sh\necho \"$KUBERNETES_EXEC_INFO\" > {}\n\
             echo '{{\"apiVersion\":\"client.authentication.k8s.io/v1\",\"kind\":\"ExecCredential\",\"status\":{{\"token\":\"{}\"}}}}'\n",
            exec_info_file.display(),
            token.trim()
        ),
    );
    fs::set_permissions(&plugin, fs::Permissions::from_mode(0o700)).unwrap();
    let ignored_credentials = "    tokenFile: nowhere\n    client-key: nowhere\n    exec: {command: nowhere, \
                  apiVersion: client.authentication.k8s.io/v1, interactiveMode: Never}\n";
    let exec_credentials = "    exec: {command: ./plugin, apiVersion: client.authentication.k8s.io/v1, \
                 interactiveMode: IfAvailable}\n";
    for user in [
        &format!("{ignored_credentials}    token: {token}"),
        exec_credentials,
    ] {
        let second = kperf.write("second", &format!("{head}{user}"));
        let files = std::env::join_paths([&first, &second]).unwrap();
        let mut kubectl = Command::new("kubectl");
        kubectl.args(["get", "nodes"]);
        let load = ["run", "--plugin", "stale_get", "--total", "5"];
        let load = kperf.command(&[&load[..], &["--output", "json=r.json"]].concat());
        let interactive = [kubectl, load].map(|mut command| {
            command.env("KUBECONFIG", &files);
            command.env("HOME", first.parent().unwrap());
            ChildProcess::start(command).wait().assert_exit_code(0);
            let exec_info = fs::read(&exec_info_file).unwrap_or_default();
            let exec_info: serde_json::Value =
                serde_json::from_slice(&exec_info).unwrap_or_default();
            exec_info["spec"]["interactive"].clone()
        });
        assert_eq!(interactive[0], interactive[1]);
        let report = kperf.json("r.json");
        assert_eq!(report["overall"]["succeeded"], 5, "{user}");
        assert_eq!(report["server"], sim.url);
        assert_eq!(report["phases"][0]["settings"]["compression"], "off");
    }
}
