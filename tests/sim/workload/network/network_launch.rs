//! `net launch` up to the creation of its objects: usage errors, node selection and dry runs.

use kperf_tests::{Kperf, ProcessOutput, SimServer, kperf};

fn launch(kperf: &Kperf, sim: &SimServer, args: &[&str]) -> ProcessOutput {
    let mut command = vec!["net", "launch", "--kubeconfig", sim.kubeconfig()];
    command.extend(args);
    for (flag, default) in [("--benchmark", "iperf3-tcp"), ("--node-labels", "")] {
        if !args.contains(&flag) {
            command.extend([flag, default]);
        }
    }
    kperf.run(&command)
}

#[test]
fn rejects_invalid_arguments_before_creating_objects() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let assert_rejected = |args: &[&str], messages: &[&str]| {
        let args = [args, &["--worker-image", "registry.example/tools:1"]].concat();
        let output = launch(&kperf, &sim, &args).assert_exit_code(2);
        output.assert_stderr_contains(messages);
        assert!(!output.stderr.contains("objects in namespace"), "{args:?}");
    };
    for benchmark in ["qperf-tcp", "netperf-tcp-rr", "netperf-tcp-stream"] {
        assert_rejected(
            &["--benchmark", benchmark, "--inject"],
            &[
                "--inject cannot be used with",
                benchmark,
                "data connections",
            ],
        );
    }
    assert_rejected(&["--path", "host", "--inject"], &["no sidecar"]);
    assert_rejected(
        &["--path", "loopback"],
        &["loopback", "expected pod, service or host"],
    );
    assert_rejected(&["--path", "pod", "--host-network"], &["--host-network"]);
    assert_rejected(&["--set", "durationSecond=1"], &["durationSecond"]);
    assert_rejected(&["--namespace", "No"], &["invalid namespace name"]);
    assert_rejected(
        &["--node-labels", "pool=none"],
        &["pool=none", "--node-labels (empty selects all nodes)"],
    );
    assert_rejected(
        &["--node-labels", "kubernetes.io/hostname=node-1"],
        &["at least 2 nodes", "only node-1"],
    );
    assert_rejected(&["--client-node", "nowhere"], &["nowhere", "node-0"]);
    assert_rejected(
        &["--tolerance", "pod within 10% of host", "--path", "pod"],
        &["host"],
    );
    assert_rejected(
        &["--output-directory", "/dev/null/results"],
        &["--output-directory"],
    );
    assert_rejected(&["--toleration", "gpu:Never"], &["Never"]);
    kperf.assert_no_leftovers(sim.kubeconfig(), None);
}

/// Also covers the camel-case aliases of the flags, which existing launchers use.
#[test]
fn dry_run_prints_manifests_without_private_keys() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let args = [
        "--benchmark",
        "fortio-http",
        "--node-labels",
        "kubernetes.io/hostname in (node-0,node-1,node-2)",
        "--workerImage=registry.example/tools:1",
        "--orchImage=registry.example/host:1",
        "--outputFileDirectory=nowhere",
        "--inject",
        "--toleration=gpu=yes:NoSchedule",
        "--worker-cpu=2",
        "--dry-run",
    ];
    let manifests = launch(&kperf, &sim, &args).assert_exit_code(0).stdout;
    kperf.assert_no_leftovers(sim.kubeconfig(), None);
    assert!(!kperf.path("nowhere").exists());
    for fragment in [
        "kind: Namespace",
        "istio-injection: enabled",
        "image: registry.example/tools:1",
        "image: registry.example/host:1",
        "key: gpu",
        "cpu: \"2\"",
        "name: http-",
    ] {
        assert!(manifests.contains(fragment), "{fragment}: {manifests}");
    }
    // Base64-encoded PEM, and the address of a worker's Service, which needs `--path service`.
    for fragment in ["LS0tLS1CRUdJTi", "service=kperf-worker"] {
        assert!(!manifests.contains(fragment), "{fragment}");
    }
    assert_eq!(manifests.matches("kind: Pod\n").count(), 4);
}
