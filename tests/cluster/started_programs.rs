//! The set-up entry `start` on the local control plane, with the controller-runtime operator in `tests/operator`.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use kperf_control_plane::{Component, GoModule, Source};
use kperf_tests::{
    ChildProcess, Kperf, kperf, repo_root,
    report_assertions::{distribution, experiment_table, finding, metric, metrics},
};
use serde_json::Value;

/// The milestones show the effects of the mutating webhook and of the finalizer.
const FLOW: &str = "
operator: Widgets
setup:
  - {file: config/crd/bases, literal: true}
  - {file: config/rbac, literal: true}
  - {file: config/webhook/manifests.yaml, literal: true}
  - manifest:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: gadgets.example.com}
      spec:
        group: example.com
        names: {kind: Gadget, plural: gadgets}
        scope: Namespaced
        versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
        conversion: {strategy: Webhook, webhook: {conversionReviewVersions: [v1], clientConfig: {service: {namespace: a, name: a, path: /convert}}}}
    ready: {field: /spec/conversion/webhook/clientConfig/url}
  - start: [./old, --workers=10, --metrics-bind-address=127.0.0.1:$port(metrics), --webhook-port=$port(webhooks), --health-probe-bind-address=0, --pprof-bind-address=127.0.0.1:$port(pprof)]
    pprof: {url: 'http://127.0.0.1:$port(pprof)', profiles: [heap]}
    metrics: http://127.0.0.1:$port(metrics)/metrics
    webhooks: $port(webhooks)
    serviceAccount: widget-system/widget-operator
  - {file: config/samples/widget.yaml, ready: {condition: Ready}}
manifest: {apiVersion: example.com/v1, kind: Widget, metadata: {name: widget-$index}, spec: {size: 3}}
rate: 5
count: 10
lifetime: 500ms
milestones:
  - {name: defaulted, field: /spec/color, equals: blue}
  - {name: finalizer, field: /metadata/finalizers/0, equals: example.com/widget}
ready: {condition: Ready}
";

const GATE: &str = "
operator: Widgets
variables: {manager: ./old}
controlPlane: {controllerManager: false, scheduler: false}
setup:
  - {file: config/crd/bases, literal: true}
  - start: [$manager, --workers=10, --metrics-bind-address=127.0.0.1:$port(metrics), --webhook-port=0, --health-probe-bind-address=0, --pprof-bind-address=0]
    metrics: http://127.0.0.1:$port(metrics)/metrics
manifest: {apiVersion: example.com/v1, kind: Widget, metadata: {name: widget-$index}, spec: {size: 3}}
rate: 5
count: 5
ready: {condition: Ready}
";

/// With `log` and `policy`, the API server writes the test's own audit log.
const COSTS: &str = "
operator: Widgets
variables: {log: null, policy: null}
controlPlane: {controllerManager: false, scheduler: false, apiserver: {flags: {audit-log-path: $log, audit-policy-file: $policy}}}
setup:
  - {file: config/crd/bases, literal: true}
  - start: [./old, --reconcile-delay=0s, --conflict-ratio=0.4, --metrics-bind-address=127.0.0.1:$port(metrics), --webhook-port=0, --health-probe-bind-address=0, --pprof-bind-address=0]
    metrics: http://127.0.0.1:$port(metrics)/metrics
    # The metrics are served before the informers have sent their requests.
    ready: {log: Starting workers}
manifest: {apiVersion: example.com/v1, kind: Widget, metadata: {name: widget-$index}, spec: {size: 3}}
rate: 20
count: 20
ready: {condition: Ready}
";

/// The baseline has a delay too, so that the noise of a busy machine is a small part of its latency.
pub(crate) const BASELINE_DELAY: &str = "2s";

/// Builds the operator with this default for `--reconcile-delay`.
pub(crate) fn operator_build(delay: &str) -> PathBuf {
    let source = repo_root().join("tests/operator");
    let linker_flags = format!("-X main.defaultReconcileDelay={delay}");
    let module = GoModule::from_sources(&source, "widget-operator", &linker_flags).unwrap();
    let built = module.programs(&[("operator", "kperf-widget-operator")]);
    built.unwrap().remove(0)
}

/// Links the operator's baseline build into the test's directory, and returns the flag that selects the control plane.
fn prepare(kperf: &Kperf, file: &str) -> String {
    assert!(file.trim().lines().count() <= 30);
    kperf.write("test.yaml", file);
    let source = repo_root().join("tests/operator");
    copy_tree(&source.join("config"), &kperf.path("config"));
    symlink(operator_build(BASELINE_DELAY), kperf.path("old")).unwrap();
    let Source::Programs(programs) =
        Source::find(&[Component::Etcd, Component::ApiServer]).unwrap()
    else {
        panic!("--control-plane cannot use an existing cluster");
    };
    let directory = programs
        .get(Component::ApiServer)
        .unwrap()
        .parent()
        .unwrap();
    format!("--control-plane={}", directory.display())
}

/// A set-up does not follow a link that leaves its directory.
fn copy_tree(source: &Path, destination: &Path) {
    fs::create_dir(destination).unwrap();
    for entry in fs::read_dir(source).unwrap().map(Result::unwrap) {
        let destination = destination.join(entry.file_name());
        if entry.path().is_dir() {
            copy_tree(&entry.path(), &destination);
        } else {
            fs::copy(entry.path(), destination).unwrap();
        }
    }
}

#[test]
#[ignore = "needs a control plane and Go"]
fn flow_passes_through_the_webhook_and_the_finalizer() {
    let kperf = kperf!();
    let target = prepare(&kperf, FLOW);
    let command = [
        "run",
        "test.yaml",
        &target,
        "--allow=./old",
        "--output=json=r.json",
    ];
    let output = kperf.run(&command).assert_exit_code(0);

    let report = kperf.json("r.json");
    for name in [
        "create_to_defaulted",
        "create_to_finalizer",
        "create_to_ready",
        "delete_to_gone",
    ] {
        assert_eq!(
            distribution(&report, name)["times"]["count"],
            10,
            "{name}: {}",
            output.text()
        );
    }
    // Only the cleanup deletes the widget of the set-up.
    output.assert_stderr_contains(&["cleanup: waiting for the finalizer example.com/widget"]);
    assert_eq!(finding(&report, "cleanup/error"), None);
    let profiles = kperf.path(&format!("pprof-{}/old", output.run_id()));
    let files = fs::read_dir(profiles)
        .unwrap()
        .map(|entry| entry.unwrap().file_name());
    let files = Vec::from_iter(files.map(|name| name.into_string().unwrap()));
    assert!(
        !files.is_empty() && files.iter().all(|name| name.contains("heap")),
        "{files:?}"
    );
}

#[test]
#[ignore = "needs a control plane and Go"]
fn reports_a_stuck_finalizer_and_rejects_the_name_of_a_component() {
    let kperf = kperf!();
    let file = "
version: 1
controlPlane: {controllerManager: false, scheduler: false}
setup:
  - start: [sleep, '600']
  - manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: held, finalizers: [example.com/never]}}
specs: [{total: 1, requests: [{request: {path: /version}}]}]";
    let target = prepare(&kperf, file);
    let command = [
        "run",
        "test.yaml",
        &target,
        "--allow=sleep",
        "--cleanup-timeout=1s",
    ];

    let output = kperf.run(&command).assert_exit_code(0);
    output.assert_stderr_contains(&[
        "the finalizers of the run's objects have not completed: still ",
    ]);

    let mut run = kperf.start(&command[..4]);
    run.wait_for_stderr("waiting for the finalizer");
    run.interrupt();
    run.wait_for_stderr("stopping: ");
    run.interrupt();
    let output = run.wait().assert_exit_code(130);
    output.assert_stderr_contains(&["have not completed: a second interrupt ended the wait"]);

    let output = kperf.run(&[&command[..], &["--set=setup.0.name=etcd"]].concat());
    output
        .assert_exit_code(2)
        .assert_stderr_contains(&["give the program another `name`"]);
}

#[test]
#[ignore = "needs a control plane and Go"]
fn gate_fails_only_the_slow_build() {
    let kperf = kperf!();
    let target = prepare(&kperf, GATE);
    for (name, delay) in [("equal", BASELINE_DELAY), ("slow", "8s")] {
        symlink(operator_build(delay), kperf.path(name)).unwrap();
    }
    let mut command = kperf.command(&["run", "test.yaml", &target, "--output=json=table.json"]);
    command
        .args([
            "--vary=manager=./old,./equal,./slow",
            "--allow=./old",
            "--allow=./equal",
            "--allow=./slow",
        ])
        .args([
            "--repeat=3",
            "--column=create_to_ready p50",
            "--tolerance=50%",
        ]);
    let mut run = ChildProcess::start(command);
    // On a busy machine, all runs together may take longer than one wait.
    for number in 2..=9 {
        run.wait_for_stderr(&format!("run {number} of 9"));
    }
    let output = run.wait().assert_exit_code(3);

    let table = experiment_table(&kperf.json("table.json"));
    for (row, level, fails) in [(1, "./equal", false), (2, "./slow", true)] {
        let row = &table["rows"][row];
        assert_eq!(row["levels"][0], level);
        assert_eq!(
            row["cells"][0]["change"]["exceeds_tolerance"],
            fails,
            "{}",
            output.text()
        );
    }
}

/// Counts the operator's requests for objects in an audit log, by verb, resource and status.
fn count_audited_requests(log: &str) -> BTreeMap<[String; 3], f64> {
    let mut counts = BTreeMap::new();
    for line in log.lines() {
        let event: Value = serde_json::from_str(line).unwrap();
        let object = &event["objectRef"];
        // The informers start before the measurement, and watch all namespaces.
        if event["user"]["username"] == "old" && object["namespace"].is_string() {
            let parts = ["resource", "subresource"].map(|key| object[key].as_str());
            let request = [
                event["verb"].as_str().unwrap().to_owned(),
                Vec::from_iter(parts.into_iter().flatten()).join("/"),
                event["responseStatus"]["code"].to_string(),
            ];
            *counts.entry(request).or_default() += 1.0;
        }
    }
    counts
}

#[test]
#[ignore = "needs a control plane and Go"]
fn requests_per_object_equal_the_audit_log() {
    let kperf = kperf!();
    let target = prepare(&kperf, COSTS);
    let run = |flags: &[&str]| {
        let command = ["run", "test.yaml", &target, "--output=json=r.json"];
        let allowed = ["--allow=./old", "--allow=kube-apiserver"];
        let output = kperf.run(&[&command[..], &allowed, flags].concat());
        output.assert_exit_code(0);
        kperf.json("r.json")
    };
    let total = |report: &Value, name| metric(report, name, &[]).map(|cost| (cost * 20.0).round());

    // The user's audit flags take effect, and the requests then come from the client's metric.
    let policy = "{apiVersion: audit.k8s.io/v1, kind: Policy, omitStages: [RequestReceived], rules: [{level: Metadata}]}";
    kperf.write("policy.yaml", &format!("---\n{policy}"));
    let report = run(&["--set=log=own.log", "--set=policy=policy.yaml"]);
    let audited = count_audited_requests(&fs::read_to_string(kperf.path("own.log")).unwrap());
    let events = audited
        .iter()
        .filter(|([_, resource, _], _)| resource == "events");
    let events: f64 = events.map(|(_, count)| count).sum();
    let all: f64 = audited.values().sum();
    let requests = total(&report, "controller_requests_per_object").unwrap();
    // Events are sent asynchronously, so they may follow the measured period.
    assert!(
        (all - events..=all).contains(&requests),
        "{requests}: {audited:?}"
    );

    let report = run(&[]);
    let rows = metrics(&report, "controller_api_calls_per_object");
    for request in [
        [
            ("verb", "create"),
            ("resource", "configmaps"),
            ("code", "201"),
        ],
        [
            ("verb", "update"),
            ("resource", "widgets/status"),
            ("code", "200"),
        ],
    ] {
        let per_object = metric(&report, "controller_api_calls_per_object", &request);
        assert_eq!(per_object, Some(1.0), "{request:?}: {rows:?}");
    }
    // The conflicts are random, and each fails one reconcile.
    let conflicts = total(&report, "controller_conflicts_per_object");
    assert!(conflicts > Some(0.0), "{rows:?}");
    assert_eq!(
        conflicts,
        metric(&report, "controller_reconcile_errors", &[])
    );
    let labels = [("resource", "widgets/status")];
    assert!(metric(&report, "component_request_time", &labels) > Some(0.0));
    assert!(!report["environment"].to_string().contains("audit"));
}
