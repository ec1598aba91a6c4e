//! ClusterLoader2 tests and test suites as workload files.

use std::fs;

use kperf_tests::kperf;

use crate::monitoring::server_metrics::prometheus::start_prometheus;

/// ClusterLoader2 resolves paths that start with `/` against the test's directory, and its tests share modules through
/// `../`.
#[test]
fn resolves_clusterloader2_module_and_template_paths() {
    let kperf = kperf!();
    kperf.write(
        "tests/mine/config.yaml",
        "name: t\ntuningSets: [{name: q, qpsLoad: {qps: 50}}]\nsteps:\n- module: {path: ../shared/pods.yaml}\n",
    );
    kperf.write(
        "tests/shared/pods.yaml",
        "steps:\n- phases:\n  - {namespaceRange: {min: 1, max: 1}, replicasPerNamespace: 2, tuningSet: q, \
         objectBundle: [{basename: p, objectTemplatePath: /pod.yaml}]}\n\
         - measurements: [{method: WaitForRunningPods, identifier: w, params: {desiredPodCount: 2, timeout: 1m}}]\n",
    );
    kperf.write(
        "tests/mine/pod.yaml",
        "apiVersion: v1\nkind: Pod\nmetadata: {name: \"{{.Name}}\"}\n\
         spec: {containers: [{name: c, image: \"{{.ImageRegistry}}/pause\"}]}\n",
    );
    kperf
        .run(&["run", "tests/mine/config.yaml", "--sim", "nodes=2,pods=0"])
        .assert_exit_code(0);
}

/// Paths in a suite are relative to ClusterLoader2's working directory, which is a parent of the suite's directory.
#[test]
fn clusterloader2_suite_applies_overrides_per_test() {
    let kperf = kperf!();
    kperf.write(
        "tests/config.yaml",
        "name: t\ntuningSets: [{name: q, qpsLoad: {qps: 50}}]\nsteps:\n\
         - measurements: [{method: DnsPropagation, identifier: p, params: {action: start}}]\n\
         - phases:\n  - {namespaceRange: {min: 1, max: 1}, replicasPerNamespace: {{.PODS}}, tuningSet: q, \
         objectBundle: [{basename: p, objectTemplatePath: pod.yaml}]}\n",
    );
    kperf.write(
        "tests/pod.yaml",
        "apiVersion: v1\nkind: Pod\nmetadata: {name: '{{.Name}}'}\nspec: {containers: [{name: c, image: i}]}\n",
    );
    kperf.write("tests/few.yaml", "PODS: 2\n");
    kperf.write("tests/many.yaml", "PODS: 7\n");
    kperf.write(
        "tests/suites/all.yaml",
        "- identifier: few\n  configPath: tests/config.yaml\n  overridePaths: [tests/few.yaml]\n\
         - identifier: many\n  configPath: tests/config.yaml\n  overridePaths: [tests/few.yaml, tests/many.yaml]\n",
    );
    let run = ["run", "tests/suites/all.yaml"];
    let output = kperf
        .run(&[&run[..], &["--dry-run"]].concat())
        .assert_exit_code(0);
    for part in ["few:", "2 Pod", "many:", "7 Pod"] {
        let combined = output.text();
        assert!(combined.contains(part), "{part}: {combined}");
    }
    kperf
        .run(&["validate", run[1]])
        .assert_exit_code(0)
        .assert_stderr_contains(&["a suite of 2 tests"]);

    // The last override file wins, and an unsupported measurement is a skipped JUnit case.
    let args = ["run", "tests/config.yaml", "--variables", "tests/many.yaml"];
    let extra_args = ["--testoverrides", "tests/few.yaml", "--sim", "--output"];
    let _ = kperf
        .run(
            &[
                &args[..],
                &extra_args,
                &["junit=junit.xml", "--output=json=r.json"],
            ]
            .concat(),
        )
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    let mut documents = report["documents"].as_array().unwrap().iter();
    let subjects = documents
        .find(|document| document["name"] == "finding-subjects")
        .unwrap();
    let subjects = subjects["text"].as_str().unwrap();
    assert!(subjects.contains(r#":"DnsPropagation""#), "{subjects}");
    let junit = fs::read_to_string(kperf.path("junit.xml")).unwrap();
    let skipped = "<skipped message=\"DnsPropagation is not supported";
    assert!(junit.contains(skipped), "{junit}");
}

/// A test may do everything that its templates specify, on any server: users need not work out grants for an existing
/// test file.
#[test]
fn clusterloader2_test_needs_no_grants() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=3,pods=0"]);
    kperf.write(
        "config.yaml",
        "name: t\ntuningSets: [{name: q, qpsLoad: {qps: 50}}]\nsteps:\n\
         - phases:\n\
         \x20 - {replicasPerNamespace: 1, tuningSet: q, objectBundle: [{basename: c, objectTemplatePath: class.yaml}]}\n\
         \x20 - {namespaceRange: {min: 1, max: 1}, replicasPerNamespace: 1, tuningSet: q, \
         objectBundle: [{basename: r, objectTemplatePath: role.yaml}]}\n\
         - measurements: [{method: WaitForNodes, identifier: n, params: {minDesiredNodeCount: 3, timeout: 1m}}]\n",
    );
    kperf.write(
        "class.yaml",
        "apiVersion: scheduling.k8s.io/v1\nkind: PriorityClass\nmetadata: {name: '{{.Name}}'}\nvalue: 5\n",
    );
    kperf.write(
        "role.yaml",
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata: {name: '{{.Name}}'}\nrules: []\n",
    );
    let output = kperf.run(&["run", "config.yaml", "--kubeconfig", sim.kubeconfig()]);
    let run = output.assert_exit_code(0).run_id();
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&run));
}

/// A ClusterLoader2 test can use programs and Prometheus only if the user provides them through flags.
#[test]
fn clusterloader2_exec_requires_allow_flag() {
    let kperf = kperf!();
    let steps = |program: &str| {
        format!(
            "name: t\nsteps:\n- measurements:\n\
             \x20 - {{method: Exec, identifier: e, params: {{command: [{program}], retries: 2, backoffDelay: 10ms}}}}\n\
             \x20 - {{method: ContainerRestarts, identifier: r, params: {{action: start}}}}\n\
             \x20 - {{method: ContainerRestarts, identifier: r, params: {{action: gather}}}}\n"
        )
    };
    kperf.write("config.yaml", &steps("'true'"));
    let run = ["run", "config.yaml", "--sim", "--output", "junit=j.xml"];
    let output = kperf.run(&run).assert_exit_code(3);
    assert!(output.text().contains("--allow true"), "{}", output.stdout);
    let _ = kperf
        .run(&[&run[..], &["--allow", "true"]].concat())
        .assert_exit_code(0);
    let junit = fs::read_to_string(kperf.path("j.xml")).unwrap();
    let skipped = "<skipped message=\"ContainerRestarts r requires Prometheus";
    assert!(junit.contains(skipped), "{junit}");

    // A dry run reports the missing prerequisites, and variables are expanded as in ClusterLoader2.
    let output = kperf
        .run(&[&run[..], &["--dry-run"]].concat())
        .assert_exit_code(0);
    for part in [
        "ContainerRestarts r requires Prometheus",
        "run `true` (requires --allow)",
    ] {
        assert!(output.text().contains(part), "{part}: {}", output.stdout);
    }
    kperf.write(
        "config.yaml",
        &steps("test, '${NO_SUCH_VARIABLE}/', '=', /"),
    );
    let _ = kperf
        .run(&[&run[..], &["--allow", "test"]].concat())
        .assert_exit_code(0);

    kperf.write("config.yaml", &steps("'false'"));
    let output = kperf
        .run(&[&run[..], &["--allow", "false"]].concat())
        .assert_exit_code(3);
    assert!(
        output.text().contains("failed: exit code 1"),
        "{}",
        output.stdout
    );
}

/// A run must not pass if it skipped work that the test specifies.
#[test]
fn clusterloader2_test_fails_on_unsupported_workload_or_wait_timeout() {
    let kperf = kperf!();
    let step = |call: &str| format!("name: t\nsteps:\n- name: only\n  measurements:\n  - {call}\n");
    let network = "{Identifier: net, Method: NetworkPolicySoakMeasurement, Params: {action: start, duration: 10s}}";
    kperf.write("config.yaml", &step(network));
    let run = ["run", "config.yaml", "--sim", "nodes=5,pods=10"];
    let rejected = kperf.run(&run).assert_exit_code(2);
    for part in [
        "depends on NetworkPolicySoakMeasurement",
        r#"skipMeasurements=["NetworkPolicySoakMeasurement"]"#,
    ] {
        assert!(rejected.text().contains(part), "{part}: {rejected:?}");
    }

    let nodes = "{Identifier: down, Method: WaitForNodes, Params: \
                 {action: start, minDesiredNodeCount: 1, maxDesiredNodeCount: 3, timeout: 1s, refreshInterval: 1s}}";
    kperf.write("config.yaml", &step(nodes));
    let output = kperf.run(&run).assert_exit_code(3);
    let reason = "ready and schedulable nodes: found 5, expected 1 to 3";
    assert!(output.text().contains(reason), "{}", output.stdout);
}

/// `skipSteps` matches ClusterLoader2's `--skip-steps`, and each measurement is a JUnit case, as in ClusterLoader2.
#[test]
fn clusterloader2_honours_skip_steps_and_reports_measurements_as_junit_cases() {
    let kperf = kperf!();
    kperf.write(
        "config.yaml",
        "name: t\nsteps:\n\
         - name: send\n  measurements: [{method: NetworkPolicySoakMeasurement, identifier: n, params: {action: start}}]\n\
         - name: wait\n  measurements:\n\
         \x20 - {method: Sleep, identifier: s, params: {duration: 10ms}}\n\
         \x20 - {method: WaitForRunningPods, identifier: p, params: {desiredPodCount: 9, timeout: 10ms}}\n",
    );
    let args = [
        "run",
        "config.yaml",
        "--sim",
        "nodes=1,pods=0",
        "--set",
        "skipSteps=[\"send\"]",
    ];
    let _ = kperf
        .run(&[&args[..], &["--output", "junit=j.xml"]].concat())
        .assert_exit_code(3);
    let junit = fs::read_to_string(kperf.path("j.xml")).unwrap();
    let case = |name: &str| {
        let start = junit.find(&format!("[step: 01] wait {name}\""));
        let case = &junit[start.unwrap_or_else(|| panic!("{name}: {junit}"))..];
        case[..case.find("</testcase>").unwrap()].to_owned()
    };
    assert!(!case("[00] - s").contains("<failure"), "{junit}");
    assert!(
        case("[01] - p").contains("timed out; pods: 0 out of 9 created"),
        "{junit}"
    );
}

/// Probe pods resolve cluster DNS names for the duration of the test, and their latency is read from Prometheus.
#[test]
fn clusterloader2_probes_require_prometheus() {
    let kperf = kperf!();
    let call = |method: &str, params: &str| {
        format!("  - {{method: {method}, identifier: x, params: {{{params}}}}}\n")
    };
    let steps = ["start", "gather"].map(|action| {
        let probes = format!("action: {action}, replicasPerProbe: 1, threshold: 1h");
        let calls = [
            call("DnsLookupLatency", &probes),
            call(
                "NetworkProgrammingLatency",
                &format!("action: {action}, threshold: 1h, enableViolations: true"),
            ),
        ];
        format!("- name: {action}\n  measurements:\n{}", calls.concat())
    });
    kperf.write(
        "config.yaml",
        &format!("name: t\nsteps:\n{}", steps.concat()),
    );
    let run = [
        "run",
        "config.yaml",
        "--sim",
        "nodes=2",
        "--output",
        "json=r.json",
    ];
    let output = kperf.run(&run).assert_exit_code(0);
    for method in ["DnsLookupLatency", "NetworkProgrammingLatency"] {
        let expected = format!("{method} x requires Prometheus");
        assert!(
            output.text().contains(&expected),
            "{expected}: {}",
            output.stdout
        );
    }
    let url = start_prometheus();
    let _ = kperf
        .run(&[&run[..], &["--prometheus", &url]].concat())
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    let documents = report["documents"].as_array().unwrap();
    let names: Vec<_> = documents
        .iter()
        .map(|document| document["name"].as_str().unwrap())
        .collect();
    // `finding-subjects` has the names of the passed thresholds.
    assert_eq!(
        names,
        [
            "DnsLookupLatency",
            "NetworkProgrammingLatency",
            "finding-subjects",
            "kperf-host.io/metrics"
        ]
    );
}
