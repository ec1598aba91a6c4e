//! `check` measures what it may, and distinguishes a denial from a failure.

use kperf_control_plane::Client;
use kperf_tests::{
    kperf,
    report_assertions::{finding, metrics},
};
use serde_json::{Value, json};

const SHORT: &str = "check --sim=pods=0 --duration=2s --scale=2";
const ALL: [&str; 7] = [
    "get",
    "lifecycle/create",
    "lifecycle/delete",
    "list",
    "patch",
    "pod admission",
    "watch",
];

/// Returns the output and the report. The exit code is not checked, because a busy machine may delay a request for a second.
fn check(flags: &str) -> (String, Value) {
    let kperf = kperf!();
    let command = format!("{SHORT} {flags} --output=json=r.json");
    let arguments = Vec::from_iter(command.split(' '));
    (kperf.run(&arguments).text(), kperf.json("r.json"))
}

fn operations(report: &Value) -> Vec<&str> {
    let series = report["series"].as_array().unwrap().iter();
    let mut names: Vec<_> = series
        .map(|series| series["name"].as_str().unwrap())
        .collect();
    names.sort_unstable();
    names
}

#[test]
fn measures_every_operation() {
    let (text, report) = check("--seed=1");
    assert_eq!(operations(&report), ALL);
    assert_eq!(report["overall"]["failed"], 0, "{text}");
    assert_eq!(finding(&report, "input/warning"), None);
    assert_eq!(metrics(&report, "round_trip").len(), 1);
    for part in [
        "check: 60 req/s for 2 s in a new namespace",
        "most time",
        "watch delivery",
        "1 namespace",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn skips_only_denied_operations() {
    let without =
        |skipped: &[&str]| Vec::from_iter(ALL.into_iter().filter(|name| !skipped.contains(name)));
    for (fault, expected, message) in [
        (
            "400:create:pods",
            without(&["pod admission"]),
            "skipped pod admission",
        ),
        ("403:patch:configmaps", without(&["patch"]), "skipped patch"),
        ("403:watch:configmaps", without(&["watch"]), "skipped watch"),
        (
            "403:delete:configmaps:1 --namespace=ns-0",
            without(&["lifecycle/create", "lifecycle/delete"]),
            "skipped create and delete",
        ),
        (
            "403:create:namespaces",
            without(&[]),
            "in namespace default",
        ),
    ] {
        let (text, report) = check(&format!("--sim-faults=respond={fault}"));
        assert_eq!(operations(&report), expected, "{text}");
        assert_eq!(report["overall"]["failed"], 0, "{text}");
        assert!(text.contains(message), "{text}");
    }
}

#[test]
fn reads_if_a_policy_denies_the_setup_in_a_new_namespace() {
    let kperf = kperf!();
    let server = kperf.start_sim(&["--faults=respond=422:create:configmaps"]);
    let arguments = [
        "check",
        "--duration=2s",
        "--scale=2",
        "-o",
        "r.json",
        "--kubeconfig",
        server.kubeconfig(),
    ];
    let (text, report) = (kperf.run(&arguments).text(), kperf.json("r.json"));
    // The simulator publishes no CA certificate, so `get` has no object.
    assert_eq!(
        operations(&report),
        ["list (read-only)", "pod admission"],
        "{text}"
    );
    assert_eq!(report["overall"]["failed"], 0, "{text}");
    assert_eq!(report["description"], "control plane check v1 (read-only)");
    assert!(
        text.contains("skipped create, patch, delete and watch delivery"),
        "{text}"
    );
    assert!(text.contains("deleted 1 namespace"), "{text}");
}

#[test]
fn writes_if_only_the_ca_certificate_is_protected() {
    const MAPS: &str = "/api/v1/namespaces/default/configmaps";
    const SELECTED: &str = "--namespace=default";
    // The first deletion is that of the CA certificate, which would also block the deletion of a new namespace.
    for (flag, denials, has_other, writes) in [
        (SELECTED, 1, true, true),
        (SELECTED, 2, true, false),
        (SELECTED, 1, false, false),
        ("--plain", 1, true, false),
    ] {
        let kperf = kperf!();
        let fault = format!("respond=422:delete:configmaps:{denials}");
        let server = kperf.start_sim(&["--faults", &fault]);
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        if has_other {
            let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}});
            client.post(MAPS, &map).unwrap().error_for_status().unwrap();
        }
        let config_maps = || client.get(MAPS).unwrap().json()["items"].take();
        let before = config_maps();
        let arguments = [
            "check",
            flag,
            "--dry-run",
            "--kubeconfig",
            server.kubeconfig(),
        ];
        let text = kperf.run(&arguments).assert_exit_code(0).text();
        assert_eq!(!text.contains("skipped create"), writes, "{text}");
        assert!(text.contains("s in namespace default;"), "{text}");
        assert_eq!(config_maps(), before);
    }
}

#[test]
fn server_error_fails_the_check() {
    for fault in ["500:create:pods", "404:get:configmaps"] {
        let (text, report) = check(&format!("--sim-faults=respond={fault}"));
        assert_eq!(operations(&report), ALL);
        assert!(text.contains("pod admission p99 <= 1s"), "{text}");
        assert!(text.contains("RESULT: FAIL"), "{text}");
    }
}

#[test]
fn is_inconclusive_if_everything_is_denied() {
    let denied = [
        "create:namespaces",
        "create:configmaps",
        "get:configmaps:1",
        "list:configmaps",
        "create:pods",
    ];
    let faults = denied
        .map(|request| format!("respond=403:{request}"))
        .join(",");
    let (text, _) = check(&format!("--sim-faults={faults}"));
    assert!(text.contains("RESULT: INCONCLUSIVE"), "{text}");
}

#[test]
fn experiment_has_columns_for_operations() {
    let arguments = ["check", "--sim=pods=0", "--duration=1s", "--vary=scale=4,5"];
    let text = kperf!().run(&arguments).text();
    assert!(text.contains("create p50"), "{text}");
}

#[test]
fn errors_name_the_fix() {
    for (argument, fix) in [
        ("load.yaml", "kperf-host validate load.yaml"),
        ("--duration=1s", "at least 2s"),
        ("--rate=10", "--scale FACTOR"),
        ("--namespace=nope", "--namespace nope:"),
        ("--scale=0", "between 0.1 and 1000"),
        ("--vary=rate=1,2", "kperf-host new check"),
    ] {
        kperf!()
            .run(&["check", "--sim=pods=0", argument])
            .assert_exit_code(2)
            .assert_stderr_contains(&[fix]);
    }
}
