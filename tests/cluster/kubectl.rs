//! Runs the real kubectl against the simulator, and checks that kperf-host reads kubeconfigs in the same way.

use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

use kperf_tests::{Program, Ran, SimServer, kperf, skip_without};

fn kubectl(sim: &SimServer, arguments: &[&str]) -> Ran {
    let mut command = Command::new("kubectl");
    command
        .arg("--kubeconfig")
        .arg(&sim.kubeconfig)
        .args(arguments)
        .env("HOME", sim.kubeconfig.parent().unwrap());
    Program::start(command).end()
}

#[test]
fn what_an_operator_types() {
    if skip_without(&["kubectl"]) {
        return;
    }
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=3,namespaces=2,pods=4,configmaps=2"]);

    let ran = kubectl(&sim, &["get", "pods", "-A"]).expect(0);
    assert_eq!(ran.stdout.lines().count(), 1 + 2 * 4, "{}", ran.stdout);
    assert!(
        ran.stdout.contains("READY") && ran.stdout.contains("Running"),
        "{}",
        ran.stdout
    );

    let ran = kubectl(&sim, &["get", "nodes", "-o", "wide"]).expect(0);
    assert!(
        ran.stdout.contains("INTERNAL-IP") && ran.stdout.contains("node-2"),
        "{}",
        ran.stdout
    );

    let ran = kubectl(&sim, &["get", "--raw", "/metrics"]).expect(0);
    assert!(
        ran.stdout.contains("apiserver_request_total"),
        "{}",
        ran.stdout
    );

    let file = kperf.write(
        "cm.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: mine, namespace: ns-1}\ndata: {a: one}\n",
    );
    let file = file.to_str().unwrap();
    let ran = kubectl(&sim, &["apply", "-f", file]).expect(0);
    assert!(ran.stdout.contains("created"), "{}", ran.stdout);
    kperf.write(
        "cm.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: mine, namespace: ns-1}\ndata: {b: two}\n",
    );
    let ran = kubectl(&sim, &["apply", "-f", file]).expect(0);
    assert!(ran.stdout.contains("configured"), "{}", ran.stdout);
    let ran = kubectl(
        &sim,
        &["get", "cm", "mine", "-n", "ns-1", "-o", "jsonpath={.data}"],
    )
    .expect(0);
    assert_eq!(ran.stdout, r#"{"b":"two"}"#);

    kubectl(&sim, &["delete", "-f", file]).expect(0);
    let ran = kubectl(&sim, &["get", "cm", "mine", "-n", "ns-1"]).expect(1);
    assert!(ran.stderr.contains("NotFound"), "{}", ran.stderr);

    let ran = kubectl(
        &sim,
        &["logs", "-n", "ns-1", "pod-1", "-c", "app", "--tail", "3"],
    )
    .expect(0);
    assert_eq!(ran.stdout.lines().count(), 3, "{}", ran.stdout);
}

/// Covers credentials that kubectl ignores, empty values, and unused entries.
#[test]
fn kubeconfigs_mean_what_they_mean_to_kubectl() {
    if skip_without(&["kubectl"]) {
        return;
    }
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
    let whole = fs::read_to_string(&sim.kubeconfig).unwrap();
    let (rest, token) = whole.split_once("    token: ").unwrap();
    // Entries that are not selected may lack any field or have unknown values.
    let first = kperf.write(
        "first",
        "apiVersion: v1\nkind: Config\ncurrent-context: ''\ncontexts:\n- {name: none, context: {user: none}}\n- null\n\
         clusters: null\nusers:\n- {name: none, user: {exec: {provideClusterInfo: null, interactiveMode: Sometimes}}}\n\
         - {user: {auth-provider: {config: null}}}\n",
    );
    let rest = rest
        .replace("    server:", "    disable-compression: true\n    server:")
        .replace("    user:", "    namespace: ''\n    user:");
    let told = kperf.path("exec-info");
    let plugin = kperf.write(
        "plugin",
        &format!(
            "#!/bin/sh\necho \"$KUBERNETES_EXEC_INFO\" > {}\n\
             echo '{{\"apiVersion\":\"client.authentication.k8s.io/v1\",\"kind\":\"ExecCredential\",\"status\":{{\"token\":\"{}\"}}}}'\n",
            told.display(),
            token.trim()
        ),
    );
    fs::set_permissions(&plugin, fs::Permissions::from_mode(0o700)).unwrap();
    let unused = "    tokenFile: nowhere\n    client-key: nowhere\n    exec: {command: nowhere, \
                  apiVersion: client.authentication.k8s.io/v1, interactiveMode: Never}\n";
    let asked = "    exec: {command: ./plugin, apiVersion: client.authentication.k8s.io/v1, \
                 interactiveMode: IfAvailable}\n";
    for user in [&format!("{unused}    token: {token}"), asked] {
        let second = kperf.write("second", &format!("{rest}{user}"));
        let files = std::env::join_paths([&first, &second]).unwrap();
        let mut kubectl = Command::new("kubectl");
        kubectl.args(["get", "nodes"]);
        let load = ["run", "--plugin", "stale_get", "--total", "5"];
        let load = kperf.command(&[&load[..], &["--output", "json=r.json"]].concat());
        let interactive = [kubectl, load].map(|mut command| {
            command.env("KUBECONFIG", &files);
            command.env("HOME", first.parent().unwrap());
            Program::start(command).end().expect(0);
            let told = fs::read(&told).unwrap_or_default();
            let told: serde_json::Value = serde_json::from_slice(&told).unwrap_or_default();
            told["spec"]["interactive"].clone()
        });
        assert_eq!(interactive[0], interactive[1]);
        let report = kperf.json("r.json");
        assert_eq!(report["overall"]["succeeded"], 5, "{user}");
        assert_eq!(report["server"], sim.url);
        assert_eq!(report["phases"][0]["settings"]["compression"], "off");
    }
}
