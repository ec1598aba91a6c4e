//! Usage and permission errors that are reported before any object is created, and dry runs.

use kperf_tests::kperf;

use super::Launch;
use crate::processes::with_others;

#[test]
fn mistakes_are_said_before_anything_is_created() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-mistakes";
    let mut launch = Launch::new(&world, kperf, space, "iperf3-tcp");
    let words = launch.words.clone();
    let mut said = |more: &[&str], code: i32, parts: &[&str]| {
        launch.words = words.clone();
        // Replace the value of a flag that is already present. --set is repeatable, so it is always appended.
        for words in more.chunks(2) {
            let known = launch.words.iter().position(|word| word == words[0]);
            match (known, words) {
                (Some(at), [flag, value]) if *flag != "--set" => {
                    launch.words[at + 1] = (*value).to_owned();
                }
                _ => launch
                    .words
                    .extend(words.iter().map(|word| (*word).to_owned())),
            }
        }
        let ran = launch.start().end().expect(code);
        ran.says(parts);
        assert!(!world.is_there(space), "{more:?}");
    };
    for benchmark in ["qperf-tcp", "netperf-tcp-rr", "netperf-tcp-stream"] {
        said(
            &["--benchmark", benchmark, "--inject"],
            2,
            &[
                "--inject cannot be used with",
                benchmark,
                "data connections",
            ],
        );
    }
    said(&["--path", "host", "--inject"], 2, &["no sidecar"]);
    said(
        &["--path", "loopback"],
        2,
        &["loopback", "expected pod, service or host"],
    );
    said(&["--path", "pod", "--host-network"], 2, &["--host-network"]);
    said(&["--set", "durationSecond=1"], 2, &["durationSecond"]);
    said(&["--namespace", "No"], 2, &["invalid namespace name"]);
    said(
        &["--node-labels", "pool=none"],
        2,
        &["pool=none", "--node-labels (empty selects all nodes)"],
    );
    said(&["--client-node", "node-9"], 2, &["node-9", "node-0"]);
    said(
        &["--tolerance", "pod within 10% of host", "--path", "pod"],
        2,
        &["host"],
    );
    said(
        &["--output-directory", "/proc/none"],
        2,
        &["--output-directory"],
    );
    said(&["--toleration", "gpu:Never"], 2, &["Never"]);
}

#[test]
fn who_may_not_launch_is_told_what_is_missing() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let visitor = world.plane.kubeconfig_for_user("net-visitor", &[]).unwrap();
    let mut launch = Launch::new(&world, kperf, "net-visitor", "iperf3-tcp");
    for word in &mut launch.words {
        if *word == world.launcher {
            *word = visitor.to_str().unwrap().to_owned();
        }
    }
    let ran = launch.start().end().expect(4);
    ran.says(&[
        "list nodes",
        "create/get/list/delete namespaces",
        "create/list/deletecollection secrets in net-visitor",
    ]);
}

/// Also covers the camel-case aliases of the flags, which existing launchers use.
#[test]
fn a_dry_run_shows_everything_but_keys() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let ran = kperf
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
            &world.launcher,
            "--dry-run",
        ])
        .expect(0);
    assert!(!world.is_there("net-dry"));
    assert!(!kperf.path("nowhere").exists());
    assert!(
        !ran.stdout.contains("LS0tLS1CRUdJTi"),
        "the dry run printed PEM data"
    );
    for part in [
        "kind: Namespace",
        "istio-injection: enabled",
        "image: registry.example/tools:1",
        "image: registry.example/host:1",
        "key: gpu",
        "cpu: '2'",
        "name: http-",
        "- kperf-worker-2.net-dry.svc",
    ] {
        if part.starts_with('-') {
            // Without --path service, no worker is addressed through its Service.
            assert!(!ran.stdout.contains(part), "{part}");
        } else {
            assert!(ran.stdout.contains(part), "{part}: {}", ran.stdout);
        }
    }
    assert_eq!(ran.stdout.matches("kind: Pod\n").count(), 4);
}
