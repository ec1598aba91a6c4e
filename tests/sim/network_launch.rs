//! Usage and permission errors that are reported before any object is created, and dry runs.

use kperf_tests::kperf;

use super::Launch;
use crate::local_pod_cluster::lock_shared;

#[test]
fn rejects_invalid_arguments_before_creating_objects() {
    let Some(cluster) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "net-mistakes";
    let mut launch = Launch::new(&cluster, kperf, namespace, "iperf3-tcp");
    let base_args = launch.args.clone();
    let mut assert_rejected = |extra_args: &[&str], exit_code: i32, expected_messages: &[&str]| {
        launch.args = base_args.clone();
        // Replace the value of a flag that is already present. --set is repeatable, so it is always appended.
        for flag_and_value in extra_args.chunks(2) {
            let existing = launch.args.iter().position(|arg| arg == flag_and_value[0]);
            match (existing, flag_and_value) {
                (Some(index), [flag, value]) if *flag != "--set" => {
                    launch.args[index + 1] = (*value).to_owned();
                }
                _ => launch
                    .args
                    .extend(flag_and_value.iter().map(|arg| (*arg).to_owned())),
            }
        }
        let output = launch.start().wait().assert_exit_code(exit_code);
        output.assert_stderr_contains(expected_messages);
        assert!(!cluster.namespace_exists(namespace), "{extra_args:?}");
    };
    for benchmark in ["qperf-tcp", "netperf-tcp-rr", "netperf-tcp-stream"] {
        assert_rejected(
            &["--benchmark", benchmark, "--inject"],
            2,
            &[
                "--inject cannot be used with",
                benchmark,
                "data connections",
            ],
        );
    }
    assert_rejected(&["--path", "host", "--inject"], 2, &["no sidecar"]);
    assert_rejected(
        &["--path", "loopback"],
        2,
        &["loopback", "expected pod, service or host"],
    );
    assert_rejected(&["--path", "pod", "--host-network"], 2, &["--host-network"]);
    assert_rejected(&["--set", "durationSecond=1"], 2, &["durationSecond"]);
    assert_rejected(&["--namespace", "No"], 2, &["invalid namespace name"]);
    assert_rejected(
        &["--node-labels", "pool=none"],
        2,
        &["pool=none", "--node-labels (empty selects all nodes)"],
    );
    assert_rejected(&["--client-node", "node-9"], 2, &["node-9", "node-0"]);
    assert_rejected(
        &["--tolerance", "pod within 10% of host", "--path", "pod"],
        2,
        &["host"],
    );
    assert_rejected(
        &["--output-directory", "/proc/none"],
        2,
        &["--output-directory"],
    );
    assert_rejected(&["--toleration", "gpu:Never"], 2, &["Never"]);
}

#[test]
fn reports_missing_rbac_permissions() {
    let Some(cluster) = lock_shared() else { return };
    let kperf = kperf!();
    let unprivileged_kubeconfig = cluster
        .plane
        .kubeconfig_for_user("net-visitor", &[])
        .unwrap();
    let mut launch = Launch::new(&cluster, kperf, "net-visitor", "iperf3-tcp");
    for arg in &mut launch.args {
        if *arg == cluster.launcher_kubeconfig {
            *arg = unprivileged_kubeconfig.to_str().unwrap().to_owned();
        }
    }
    let output = launch.start().wait().assert_exit_code(4);
    output.assert_stderr_contains(&[
        "list nodes",
        "create/get/list/delete namespaces",
        "create/list/deletecollection secrets in net-visitor",
    ]);
}

/// Also covers the camel-case aliases of the flags, which existing launchers use.
#[test]
fn dry_run_prints_manifests_without_private_keys() {
    let Some(cluster) = lock_shared() else { return };
    let kperf = kperf!();
    let output = kperf
        .run(&[
            "net",
            "launch",
            "--benchmark",
            "fortio-http",
            "--namespace",
            "net-dry",
            "--workerImage",
            "registry.example/tools:1",
            "--orchImage",
            "registry.example/host:1",
            "--outputFileDirectory",
            "nowhere",
            "--inject",
            "--toleration",
            "gpu=yes:NoSchedule",
            "--worker-cpu",
            "2",
            "--kubeconfig",
            &cluster.launcher_kubeconfig,
            "--dry-run",
        ])
        .assert_exit_code(0);
    assert!(!cluster.namespace_exists("net-dry"));
    assert!(!kperf.path("nowhere").exists());
    assert!(
        !output.stdout.contains("LS0tLS1CRUdJTi"),
        "the dry run printed PEM data"
    );
    for fragment in [
        "kind: Namespace",
        "istio-injection: enabled",
        "image: registry.example/tools:1",
        "image: registry.example/host:1",
        "key: gpu",
        "cpu: '2'",
        "name: http-",
        "- kperf-worker-2.net-dry.svc",
    ] {
        if fragment.starts_with('-') {
            // Without --path service, no worker is addressed through its Service.
            assert!(!output.stdout.contains(fragment), "{fragment}");
        } else {
            assert!(
                output.stdout.contains(fragment),
                "{fragment}: {}",
                output.stdout
            );
        }
    }
    assert_eq!(output.stdout.matches("kind: Pod\n").count(), 4);
}
