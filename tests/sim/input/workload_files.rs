//! `run` and `validate` detect the format of a workload file and handle it accordingly.

use std::{fs, io::Write as _};

use flate2::{Compression, write::GzEncoder};
use kperf_tests::{Kperf, kperf};
use serde_json::{Value, json};

use crate::monitoring::server_metrics::prometheus::start_prometheus;

fn example(path: &str) -> String {
    format!("{}/../examples/{path}", env!("CARGO_MANIFEST_DIR"))
}

/// The number of objects of a kube-burner job that reached a condition.
fn reached_count(report: &Value, name: &str, condition: &str) -> u64 {
    let distributions = report["distributions"].as_array().unwrap();
    let distribution = distributions.iter().find(|distribution| {
        distribution["name"] == name && distribution["labels"]["condition"] == condition
    });
    distribution.map_or(0, |distribution| {
        distribution["times"]["count"].as_u64().unwrap()
    })
}

/// The number of successful operations in all phases with this name.
fn succeeded_operations(report: &Value, phase: &str) -> u64 {
    let phases = report["phases"].as_array().unwrap();
    let matching = phases.iter().filter(|entry| entry["name"] == phase);
    matching
        .map(|entry| entry["overall"]["succeeded"].as_u64().unwrap())
        .sum()
}

#[test]
fn runs_kube_burner_config_and_evaluates_thresholds() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let file = example("workloads/kube-burner/density.yml");
    let run = ["run", &file, "--kubeconfig", server.kubeconfig()];
    let output = kperf
        .run(&[&run[..], &["--output", "json=report.json"]].concat())
        .assert_exit_code(0);
    let report = kperf.json("report.json");
    // Eight Deployments of three pods, half of which are created a second time.
    assert_eq!(
        reached_count(&report, "pod_latency", "Ready"),
        36,
        "{}",
        output.stdout
    );
    assert_eq!(succeeded_operations(&report, "create density"), 24);
    assert_eq!(
        succeeded_operations(&report, "patch Deployment of label"),
        16
    );
    assert_eq!(succeeded_operations(&report, "read ConfigMap of read"), 8);
    assert_eq!(
        succeeded_operations(&report, "delete Deployment of remove"),
        8
    );
    kperf.assert_no_leftovers(server.kubeconfig(), Some(&output.run_id()));

    let threshold = json!({"conditionType": "Ready", "metric": "P50", "threshold": "1ns"});
    let measurements = json!([{"name": "podLatency", "thresholds": [threshold]}]);
    let strict = format!("set={}", json!({"global.measurements": measurements}));
    let output = kperf
        .run(&[&run[..], &["--set", &strict]].concat())
        .assert_exit_code(3);
    assert!(
        output.text().contains("above its threshold"),
        "{}",
        output.stdout
    );
}

#[test]
fn warns_about_unsupported_measurement_before_jobs_finish() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    kperf.write(
        "cm.yml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: 'a-{{.Iteration}}'}}",
    );
    let job = json!({"name": "j", "namespace": "j", "jobIterations": 2, "qps": 50, "burst": 50, "jobPause": "10m",
        "objects": [{"objectTemplate": "cm.yml", "replicas": 1}]});
    let file = json!({"global": {"measurements": [{"name": "raLatency"}]}, "jobs": [job]});
    kperf.write("jobs.yml", &file.to_string());
    // kube-burner users set several values in one `--set`.
    let run = ["run", "jobs.yml", "--kubeconfig", server.kubeconfig()];
    let sets = ["--set", "global.gc=false,jobs.0.jobIterations=3"];
    let mut running = kperf.start(&[&run[..], &sets].concat());
    running.wait_for_stderr("warning: raLatency");
    running.interrupt();
    running.wait().assert_exit_code(130);
    let plan = kperf.run(&[&run[..], &sets, &["--dry-run"]].concat());
    let plan = plan.assert_exit_code(0).text();
    assert!(plan.contains("3 ConfigMap"), "{plan}");
}

#[test]
fn detects_format_of_each_workload_file() {
    let kperf = kperf!();
    let profile = example("profiles/nine-kinds.yaml");
    let density = example("workloads/kubevirt-density/kubevirt-density.yaml");
    let test = example("workloads/clusterloader2/config.yaml");
    let group = example("runner-groups/lists.yaml");
    let queries = example("queries/api-server.yaml");
    kperf
        .run(&["validate", &profile, &density, &test, &group, &queries])
        .assert_exit_code(0)
        .assert_stderr_contains(&[
            "request entries",
            "a perfscale-load-generator workload",
            "a ClusterLoader2 test config",
            "a runner group",
            "Prometheus queries",
        ]);
    // A dry run needs no cluster.
    let output = kperf
        .run(&["run", &density, &test, "--dry-run"])
        .assert_exit_code(0);
    for kind in ["VirtualMachineInstance", "Deployment"] {
        assert!(output.text().contains(kind), "{}", output.stdout);
    }
    assert_run_rejected(&kperf, &group, "rg run --runnergroup");
    assert_run_rejected(&kperf, &queries, "audit --queries");
}

fn assert_run_rejected(kperf: &Kperf, file: &str, expected: &str) {
    kperf
        .run(&["run", file, "--sim"])
        .assert_exit_code(2)
        .assert_stderr_contains(&[expected]);
}

#[test]
fn unrecognised_file_suggests_closest_format() {
    let kperf = kperf!();
    for (text, expected) in [
        ("apiVersion: v1\nkind: Pod\n", "is a Kubernetes manifest"),
        ("count: 5\nname: x\n", "also needs `object`"),
        ("hello: world\n", "expected `specs` (load profile)"),
        (
            "jobz:\n- name: x\n",
            "did you mean `jobs` (as in a kube-burner configuration) instead of `jobz`?",
        ),
        ("CL2_QPS: 5\nNODES: 3\n", "--variables unknown.yaml"),
    ] {
        kperf.write("unknown.yaml", text);
        assert_run_rejected(&kperf, "unknown.yaml", expected);
    }
}

/// Writes a kube-burner job that creates two ConfigMaps in each of two iterations.
fn write_job(kperf: &Kperf, extra_keys: &str) {
    let job = "jobs:\n- name: j\n  qps: 50\n  burst: 50\n  namespace: j\n  jobIterations: 2\n  \
               objects: [{objectTemplate: cm.yml, replicas: 2}]\n  ";
    kperf.write("job.yml", &format!("{job}{extra_keys}"));
    kperf.write(
        "cm.yml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: 'c-{{.Iteration}}-{{.Replica}}'}\n",
    );
}

/// kube-burner rejects duplicate keys in its configuration. In an object template, apimachinery uses the last value.
#[test]
fn handles_duplicate_keys_like_kube_burner() {
    let kperf = kperf!();
    write_job(&kperf, "qps: 7\n");
    let assert_validate = |code: i32, expected: &str| {
        let output = kperf.run(&["validate", "job.yml"]).assert_exit_code(code);
        assert!(output.text().contains(expected), "{output:?}");
    };
    assert_validate(
        2,
        "job.yml: line 8, column 3: jobs[0]: duplicate key \"qps\"",
    );
    write_job(&kperf, "");
    kperf.write(
        "cm.yml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: c\n  name: 'c-{{.Iteration}}-{{.Replica}}'\n",
    );
    assert_validate(
        0,
        "cm.yml, when rendered: line 5, column 3: metadata: duplicate key \"name\"; the last value is used",
    );
}

#[test]
fn kube_burner_job_starts_watchers_and_runs_only_allowed_hooks() {
    let kperf = kperf!();
    write_job(
        &kperf,
        "watchers: [{kind: ConfigMap, replicas: 3}, {kind: Nothing}]\n  hooks:\n  \
         - {when: onEachIteration, cmd: [sh, -c, echo again >>iterations]}\n  \
         - {when: beforeJobExecution, background: true, cmd: [touch, background]}\n  \
         - {when: afterJobExecution, cmd: [rm, job.yml]}\n",
    );
    let args = [
        "run", "job.yml", "--sim", "--allow", "touch", "--allow", "sh",
    ];
    let dry_run = kperf
        .run(&[&args[..], &["--dry-run"]].concat())
        .assert_exit_code(0);
    let line = "run the afterJobExecution hook `rm job.yml` if --allow permits it";
    assert!(dry_run.text().contains(line), "{}", dry_run.stdout);
    let output = ["--output", "json=r.json"];
    // The run fails, because it skipped a hook that the file specifies.
    let _ = kperf
        .run(&[&args[..], &output].concat())
        .assert_exit_code(3);
    assert_eq!(
        fs::read_to_string(kperf.path("iterations")).unwrap(),
        "again\nagain\n"
    );
    assert!(kperf.path("background").exists() && kperf.path("job.yml").exists());
    let report = kperf.json("r.json");
    let findings = report["findings"].to_string();

    for part in [
        "add --allow rm",
        "watches failed; see the errors of this phase",
    ] {
        assert!(findings.contains(part), "{part}: {findings}");
    }
    let phases = report["phases"].as_array().unwrap();
    let watch = phases
        .iter()
        .find(|phase| phase["name"] == "watch ConfigMap beside j");
    assert_eq!(watch.unwrap()["overall"]["sent"], 3, "{report:#}");
}

#[test]
fn failed_hook_fails_the_run() {
    let kperf = kperf!();
    write_job(
        &kperf,
        "hooks: [{when: beforeJobExecution, cmd: [sh, -c, echo no such luck; exit 3]}]\n",
    );
    let output = kperf.run(&["run", "job.yml", "--sim", "--allow", "sh"]);
    let output = output.assert_exit_code(3);
    let line = "exited with code 3: no such luck";
    assert!(output.text().contains(line), "{}", output.stdout);
}

/// kube-burner also continues. Each job ends when one watch sees its pod running, and the watch that measures latency
/// may lag behind that watch.
#[test]
fn failed_threshold_does_not_stop_later_jobs() {
    let kperf = kperf!();
    let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: 'p-{{.Iteration}}'}\nspec: {containers: [{name: c, image: i}]}\n";
    kperf.write("pod.yml", pod);
    let job = |name: &str| {
        format!(
            "- {{name: {name}, namespace: {name}, jobIterations: 1, objects: [{{objectTemplate: pod.yml, replicas: 1}}]}}\n"
        )
    };
    let threshold = "{conditionType: Ready, metric: P99, threshold: 1ns}";
    let measurements =
        format!("global: {{measurements: [{{name: podLatency, thresholds: [{threshold}]}}]}}\n");
    kperf.write(
        "jobs.yml",
        &format!("{measurements}jobs:\n{}{}", job("one"), job("two")),
    );
    let _ = kperf
        .run(&["run", "jobs.yml", "--sim", "--output", "json=r.json"])
        .assert_exit_code(3);
    let report = kperf.json("r.json");
    let findings = report["findings"].to_string();
    assert!(findings.contains("above its threshold"), "{findings}");
    assert!(!findings.contains("no object reached"), "{findings}");
    let phases: Vec<&str> = report["phases"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|phase| phase["name"].as_str())
        .collect();
    assert!(phases.contains(&"create two"), "{phases:?}");
}

#[test]
fn rejects_named_pipe_as_input_file() {
    let kperf = kperf!();
    let status = std::process::Command::new("mkfifo")
        .arg(kperf.path("pipe"))
        .status();
    assert!(status.unwrap().success());
    for command in ["run", "validate"] {
        kperf
            .run(&[command, "pipe"])
            .assert_exit_code(2)
            .assert_stderr_contains(&["is a pipe", "write it to a file"]);
    }
}

#[test]
fn each_workload_file_gets_its_own_report() {
    let kperf = kperf!();
    write_job(&kperf, "");
    let threshold = "{metric: P99, conditionType: Ready, threshold: 1ns}";
    kperf.write(
        "limit.yml",
        &format!(
            "global: {{measurements: [{{name: podLatency, thresholds: [{threshold}]}}]}}\n\
             jobs: [{{name: p, qps: 50, burst: 50, namespace: p, jobIterations: 1, \
             objects: [{{objectTemplate: pod.yml, replicas: 1}}]}}]\n"
        ),
    );
    let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: p}\nspec: {containers: [{name: c, image: i}]}\n";
    kperf.write("pod.yml", pod);
    let output = ["--sim", "--output", "json=out/r.json"];
    let _ = kperf
        .run(&[&["run", "limit.yml", "job.yml"], &output[..]].concat())
        .assert_exit_code(3);
    for name in ["out/r-1-limit.json", "out/r-2-job.json"] {
        assert!(kperf.json(name)["run_id"].is_string(), "{name}");
    }
}

#[test]
fn interrupt_skips_remaining_files() {
    let kperf = kperf!();
    let list = "{shares: 1, staleList: {version: v1, resource: pods}}";
    for name in ["first.yaml", "second.yaml"] {
        let profile = format!("version: 1\nspec: {{duration: 600, requests: [{list}]}}\n");
        kperf.write(name, &profile);
    }
    let mut program = kperf.start_load(&["run", "first.yaml", "second.yaml", "--sim"]);
    program.interrupt();
    let output = program.wait().assert_exit_code(130);
    output.assert_stderr_contains(&["skipping the remaining runs: second.yaml"]);
    assert!(!output.stderr.contains("second.yaml:"), "{}", output.stderr);
}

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
    let subjects = report["documents"].as_array().unwrap().last().unwrap();
    assert_eq!(subjects["name"], "finding-subjects");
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
    let run = ["run", "config.yaml", "--sim", "nodes=5"];
    let rejected = kperf.run(&run).assert_exit_code(2);
    for part in [
        "NetworkPolicySoakMeasurement generates its own workload",
        "steps[0] (only)",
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
    // The last document has the names of the passed thresholds.
    assert_eq!(
        names,
        [
            "DnsLookupLatency",
            "NetworkProgrammingLatency",
            "finding-subjects"
        ]
    );
}

/// An audit log event in kube-apiserver's format.
fn event(start_ms: u64, end_ms: u64, verb: &str, uri: &str) -> String {
    let time = |ms: u64| format!("2026-01-02T03:04:{:02}.{:03}000Z", ms / 1000, ms % 1000);
    let event = json!({
        "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Metadata", "auditID": uri, "stage": "ResponseComplete",
        "requestURI": uri, "verb": verb, "user": {"username": "me"},
        "requestReceivedTimestamp": time(start_ms), "stageTimestamp": time(end_ms),
    });
    format!("{event}\n")
}

#[test]
fn replays_audit_log_with_recorded_timing() {
    let kperf = kperf!();
    let list = "/api/v1/pods?limit=5&resourceVersion=77";
    let lines = (0..50).map(|n| event(n * 20, n * 20 + 3, "list", list));
    let watch = "/api/v1/pods?resourceVersion=77&timeoutSeconds=400&watch=true";
    let other_events = [
        event(100, 700, "watch", watch),
        event(900, 901, "create", "/api/v1/namespaces/ns-1/pods"),
    ];
    // Some shells start a file with a byte order mark.
    let bom = std::iter::once("\u{feff}".to_owned());
    let log: String = bom.chain(lines).chain(other_events).collect();
    let mut compressed = GzEncoder::new(Vec::new(), Compression::default());
    compressed.write_all(log.as_bytes()).unwrap();
    let file = kperf.path("audit.log.gz");
    fs::write(&file, compressed.finish().unwrap()).unwrap();
    let file = file.to_str().unwrap();

    let validated = kperf.run(&["validate", file]).assert_exit_code(0);
    validated.assert_stderr_contains(&["a Kubernetes audit log", "51 requests", "1 x write ("]);
    let run = ["run", file, "--sim", "--output", "json=report.json"];
    kperf
        .run(&[&run[..], &["--rate", "10"]].concat())
        .assert_exit_code(2)
        .assert_stderr_contains(&["--rate", "--speed"]);
    kperf
        .run(&[&run[..], &["--speed", "0.5"]].concat())
        .assert_exit_code(0);
    let report = kperf.json("report.json");
    let phase = &report["phases"][0];
    let sent = |name: &str| {
        let series = phase["series"].as_array().unwrap();
        let matching = series
            .iter()
            .find(|series| series["name"].as_str().unwrap().starts_with(name));
        matching.map_or(0, |series| series["succeeded"].as_u64().unwrap())
    };
    assert_eq!(sent("LIST /api/v1/pods"), 50, "{phase:#}");
    assert_eq!(sent("WATCH /api/v1/pods"), 1);
    assert_eq!(sent("LIST /api/v1/namespaces?limit=1"), 1);
    // The last request was recorded a second after the first, which is two seconds at half speed.
    assert!(
        phase["length_ns"].as_u64().unwrap() >= 1_960_000_000,
        "{phase:#}"
    );
}

#[test]
fn trace_replay_is_not_blocked_by_long_watch() {
    let kperf = kperf!();
    let gets = (0..20).map(|n| format!("0.{:02} GET /api/v1/nodes/node-1\n", n + 10));
    let trace: String = ["0 GET /api/v1/pods?watch=true 1\n".to_owned()]
        .into_iter()
        .chain(gets)
        .collect();
    let file = kperf.write("trace.txt", &trace);
    let run = [
        "run",
        file.to_str().unwrap(),
        "--sim",
        "--output",
        "json=r.json",
    ];
    kperf.run(&run).assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["succeeded"], 21, "{report:#}");
    // With one client, all GET requests would have waited for the watch to end.
    assert_eq!(report["phases"][0]["settings"]["clients"], "1000");
}

#[test]
fn churn_recreates_only_deleted_objects() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let template = |kind: &str| {
        format!(
            "apiVersion: v1\nkind: {kind}\nmetadata: {{name: \"a-{{{{.Iteration}}}}\"}}\ndata: {{a: b}}\n"
        )
    };
    kperf.write("map.yml", &template("ConfigMap"));
    kperf.write("volume.yml", &template("PersistentVolume"));
    // A namespace holds five iterations. Churn deletes it with all five, and with the PersistentVolumes that they
    // created.
    let jobs = json!({"jobs": [{
        "name": "a", "namespace": "a", "jobIterations": 10, "iterationsPerNamespace": 5, "qps": 100, "burst": 100,
        "churnConfig": {"cycles": 1, "percent": 10, "delay": "1ms"},
        "objects": [{"objectTemplate": "map.yml"}, {"objectTemplate": "volume.yml"}],
    }]});
    let file = kperf.write("jobs.yml", &jobs.to_string());
    let run = [
        "run",
        file.to_str().unwrap(),
        "--kubeconfig",
        server.kubeconfig(),
    ];
    let output = ["--output", "json=r.json"];
    kperf.run(&[&run[..], &output].concat()).assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(succeeded_operations(&report, "create a"), 30, "{report:#}");

    let fewer = [
        "--set",
        "jobs.0.jobIterations=1",
        "--set",
        "jobs.0.churnConfig=null",
    ];
    kperf
        .run(&[&run[..], &output, &fewer].concat())
        .assert_exit_code(0);
    assert_eq!(succeeded_operations(&kperf.json("r.json"), "create a"), 2);
}
