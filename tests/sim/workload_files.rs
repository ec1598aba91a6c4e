//! `run` and `validate` detect the format of a workload file and handle it accordingly.

use std::{fs, io::Write as _};

use flate2::{Compression, write::GzEncoder};
use kperf_tests::{Kperf, kperf};
use serde_json::{Value, json};

use crate::server_side::prometheus::prometheus;

fn example(path: &str) -> String {
    format!("{}/../examples/{path}", env!("CARGO_MANIFEST_DIR"))
}

/// The number of objects of a kube-burner job that reached a condition.
fn count(report: &Value, name: &str, condition: &str) -> u64 {
    let distributions = report["distributions"].as_array().unwrap();
    let found = distributions
        .iter()
        .find(|one| one["name"] == name && one["labels"]["condition"] == condition);
    found.map_or(0, |one| one["times"]["count"].as_u64().unwrap())
}

/// The number of successful operations in all phases with this name.
fn operations(report: &Value, phase: &str) -> u64 {
    let phases = report["phases"].as_array().unwrap();
    let named = phases.iter().filter(|one| one["name"] == phase);
    named
        .map(|one| one["overall"]["succeeded"].as_u64().unwrap())
        .sum()
}

#[test]
fn a_configuration_of_kube_burner() {
    let kperf = kperf!();
    let server = kperf.sim(&[]);
    let file = example("workloads/kube-burner/density.yml");
    let run = ["run", &file, "--kubeconfig", server.kubeconfig()];
    let ran = kperf
        .run(&[&run[..], &["--output", "json=report.json"]].concat())
        .expect(0);
    let report = kperf.json("report.json");
    // Eight Deployments of three pods, half of which are created a second time.
    assert_eq!(count(&report, "pod_latency", "Ready"), 36, "{}", ran.stdout);
    assert_eq!(operations(&report, "create density"), 24);
    assert_eq!(operations(&report, "patch Deployment of label"), 16);
    assert_eq!(operations(&report, "read ConfigMap of read"), 8);
    assert_eq!(operations(&report, "delete Deployment of remove"), 8);
    kperf.assert_clean(server.kubeconfig(), Some(&ran.run_id()));

    let limit = json!({"conditionType": "Ready", "metric": "P50", "threshold": "1ns"});
    let measured = json!([{"name": "podLatency", "thresholds": [limit]}]);
    let strict = format!("set={}", json!({"global.measurements": measured}));
    let ran = kperf
        .run(&[&run[..], &["--set", &strict]].concat())
        .expect(3);
    assert!(ran.stdout.contains("above its threshold"), "{}", ran.stdout);
}

#[test]
fn what_differs_is_said_while_the_run_can_still_be_stopped() {
    let kperf = kperf!();
    let server = kperf.sim(&[]);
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
    running.until_says("warning: raLatency");
    running.interrupt();
    running.end().expect(130);
    let planned = kperf.run(&[&run[..], &sets, &["--dry-run"]].concat());
    let planned = planned.expect(0).stdout;
    assert!(planned.contains("3 ConfigMap"), "{planned}");
}

#[test]
fn each_file_is_run_as_what_it_is() {
    let kperf = kperf!();
    let profile = example("profiles/nine-kinds.yaml");
    let density = example("workloads/kubevirt-density/kubevirt-density.yaml");
    let test = example("workloads/clusterloader2/config.yaml");
    let group = example("runner-groups/lists.yaml");
    let rules = example("queries/api-server.yaml");
    kperf
        .run(&["validate", &profile, &density, &test, &group, &rules])
        .expect(0)
        .says(&[
            "request entries",
            "a perfscale-load-generator workload",
            "a ClusterLoader2 test config",
            "a runner group",
            "Prometheus queries",
        ]);
    // A dry run needs no cluster.
    let ran = kperf.run(&["run", &density, &test, "--dry-run"]).expect(0);
    for kind in ["VirtualMachineInstance", "Deployment"] {
        assert!(ran.stdout.contains(kind), "{}", ran.stdout);
    }
    refused(&kperf, &group, "rg run --runnergroup");
    refused(&kperf, &rules, "audit --queries");
}

fn refused(kperf: &Kperf, file: &str, words: &str) {
    kperf.run(&["run", file, "--sim"]).expect(2).says(&[words]);
}

#[test]
fn a_file_that_nobody_knows_is_told_what_comes_next_to_it() {
    let kperf = kperf!();
    for (text, words) in [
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
        refused(&kperf, "unknown.yaml", words);
    }
}

/// Writes a kube-burner job that creates two ConfigMaps in each of two iterations.
fn job(kperf: &Kperf, hooks: &str) {
    let job = "jobs:\n- name: j\n  qps: 50\n  burst: 50\n  namespace: j\n  jobIterations: 2\n  \
               objects: [{objectTemplate: cm.yml, replicas: 2}]\n  ";
    kperf.write("job.yml", &format!("{job}{hooks}"));
    kperf.write(
        "cm.yml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: 'c-{{.Iteration}}-{{.Replica}}'}\n",
    );
}

/// kube-burner rejects duplicate keys in its configuration. In an object template, apimachinery uses the last value.
#[test]
fn keys_that_stand_twice_are_read_as_kube_burner_reads_them() {
    let kperf = kperf!();
    job(&kperf, "qps: 7\n");
    let validated = |code: i32, words: &str| {
        let ran = kperf.run(&["validate", "job.yml"]).expect(code);
        let said = if code == 0 { &ran.stdout } else { &ran.stderr };
        assert!(said.contains(words), "{ran:?}");
    };
    validated(
        2,
        "job.yml: line 8, column 3: jobs[0]: duplicate key \"qps\"",
    );
    job(&kperf, "");
    kperf.write(
        "cm.yml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: c\n  name: 'c-{{.Iteration}}-{{.Replica}}'\n",
    );
    validated(
        0,
        "cm.yml, when rendered: line 5, column 3: metadata: duplicate key \"name\"; the last value is used",
    );
}

#[test]
fn hooks_run_what_the_user_allows_and_watchers_watch() {
    let kperf = kperf!();
    job(
        &kperf,
        "watchers: [{kind: ConfigMap, replicas: 3}, {kind: Nothing}]\n  hooks:\n  \
         - {when: onEachIteration, cmd: [sh, -c, echo again >>iterations]}\n  \
         - {when: beforeJobExecution, background: true, cmd: [touch, background]}\n  \
         - {when: afterJobExecution, cmd: [rm, job.yml]}\n",
    );
    let words = [
        "run", "job.yml", "--sim", "--allow", "touch", "--allow", "sh",
    ];
    let dry = kperf.run(&[&words[..], &["--dry-run"]].concat()).expect(0);
    let line = "run the afterJobExecution hook `rm job.yml` if --allow permits it";
    assert!(dry.stdout.contains(line), "{}", dry.stdout);
    let output = ["--output", "json=r.json"];
    // The run fails, because it skipped a hook that the file specifies.
    let _ = kperf.run(&[&words[..], &output].concat()).expect(3);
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
fn a_hook_that_fails_is_a_problem() {
    let kperf = kperf!();
    job(
        &kperf,
        "hooks: [{when: beforeJobExecution, cmd: [sh, -c, echo no such luck; exit 3]}]\n",
    );
    let ran = kperf.run(&["run", "job.yml", "--sim", "--allow", "sh"]);
    let ran = ran.expect(3);
    let line = "exited with code 3: no such luck";
    assert!(ran.stdout.contains(line), "{}", ran.stdout);
}

/// kube-burner also continues. Each job ends when one watch sees its pod running, and the watch that measures latency
/// may lag behind that watch.
#[test]
fn a_threshold_that_is_missed_ends_no_job() {
    let kperf = kperf!();
    let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: 'p-{{.Iteration}}'}\nspec: {containers: [{name: c, image: i}]}\n";
    kperf.write("pod.yml", pod);
    let job = |name: &str| {
        format!(
            "- {{name: {name}, namespace: {name}, jobIterations: 1, objects: [{{objectTemplate: pod.yml, replicas: 1}}]}}\n"
        )
    };
    let limit = "{conditionType: Ready, metric: P99, threshold: 1ns}";
    let measured =
        format!("global: {{measurements: [{{name: podLatency, thresholds: [{limit}]}}]}}\n");
    kperf.write(
        "jobs.yml",
        &format!("{measured}jobs:\n{}{}", job("one"), job("two")),
    );
    let _ = kperf
        .run(&["run", "jobs.yml", "--sim", "--output", "json=r.json"])
        .expect(3);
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
fn a_pipe_is_not_taken_for_an_empty_file() {
    let kperf = kperf!();
    let made = std::process::Command::new("mkfifo")
        .arg(kperf.path("pipe"))
        .status();
    assert!(made.unwrap().success());
    for command in ["run", "validate"] {
        kperf
            .run(&[command, "pipe"])
            .expect(2)
            .says(&["is a pipe", "write it to a file"]);
    }
}

#[test]
fn files_after_one_another_have_results_of_their_own() {
    let kperf = kperf!();
    job(&kperf, "");
    let limit = "{metric: P99, conditionType: Ready, threshold: 1ns}";
    kperf.write(
        "limit.yml",
        &format!(
            "global: {{measurements: [{{name: podLatency, thresholds: [{limit}]}}]}}\n\
             jobs: [{{name: p, qps: 50, burst: 50, namespace: p, jobIterations: 1, \
             objects: [{{objectTemplate: pod.yml, replicas: 1}}]}}]\n"
        ),
    );
    let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: p}\nspec: {containers: [{name: c, image: i}]}\n";
    kperf.write("pod.yml", pod);
    let output = ["--sim", "--output", "json=out/r.json"];
    let _ = kperf
        .run(&[&["run", "limit.yml", "job.yml"], &output[..]].concat())
        .expect(3);
    for name in ["out/r-1-limit.json", "out/r-2-job.json"] {
        assert!(kperf.json(name)["run_id"].is_string(), "{name}");
    }
}

#[test]
fn an_interrupt_ends_all_files_of_a_command() {
    let kperf = kperf!();
    let list = "{shares: 1, staleList: {version: v1, resource: pods}}";
    for name in ["first.yaml", "second.yaml"] {
        let profile = format!("version: 1\nspec: {{duration: 600, requests: [{list}]}}\n");
        kperf.write(name, &profile);
    }
    let mut program = kperf.start_load(&["run", "first.yaml", "second.yaml", "--sim"]);
    program.interrupt();
    let ended = program.end().expect(130);
    assert!(!ended.stderr.contains("second.yaml"), "{}", ended.stderr);
}

/// ClusterLoader2 resolves paths that start with `/` against the test's directory, and its tests share modules through
/// `../`.
#[test]
fn a_test_of_clusterloader2_finds_its_modules() {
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
        .expect(0);
}

/// Paths in a suite are relative to ClusterLoader2's working directory, which is a parent of the suite's directory.
#[test]
fn a_suite_of_clusterloader2_runs_its_tests_with_their_overrides() {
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
    let ran = kperf.run(&[&run[..], &["--dry-run"]].concat()).expect(0);
    for part in ["few:", "2 Pod", "many:", "7 Pod"] {
        let all = format!("{}{}", ran.stdout, ran.stderr);
        assert!(all.contains(part), "{part}: {all}");
    }
    kperf
        .run(&["validate", run[1]])
        .expect(0)
        .says(&["a suite of 2 tests"]);

    // The last override file wins, and an unsupported measurement is a skipped JUnit case.
    let words = ["run", "tests/config.yaml", "--variables", "tests/many.yaml"];
    let more = ["--testoverrides", "tests/few.yaml", "--sim", "--output"];
    let _ = kperf
        .run(&[&words[..], &more, &["junit=junit.xml"]].concat())
        .expect(0);
    let junit = fs::read_to_string(kperf.path("junit.xml")).unwrap();
    let skipped = "<skipped message=\"DnsPropagation is not supported";
    assert!(junit.contains(skipped), "{junit}");
}

/// A test may do everything that its templates specify, on any server: users need not work out grants for an existing
/// test file.
#[test]
fn a_test_of_clusterloader2_needs_no_grants() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=3,pods=0"]);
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
    let ran = kperf.run(&["run", "config.yaml", "--kubeconfig", sim.kubeconfig()]);
    let run = ran.expect(0).run_id();
    kperf.assert_clean(sim.kubeconfig(), Some(&run));
}

/// A ClusterLoader2 test can use programs and Prometheus only if the user provides them through flags.
#[test]
fn a_test_of_clusterloader2_needs_to_be_allowed_programs() {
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
    let ran = kperf.run(&run).expect(3);
    assert!(ran.stdout.contains("--allow true"), "{}", ran.stdout);
    let _ = kperf
        .run(&[&run[..], &["--allow", "true"]].concat())
        .expect(0);
    let junit = fs::read_to_string(kperf.path("j.xml")).unwrap();
    let skipped = "<skipped message=\"ContainerRestarts r requires Prometheus";
    assert!(junit.contains(skipped), "{junit}");

    // A dry run reports the missing prerequisites, and variables are expanded as in ClusterLoader2.
    let ran = kperf.run(&[&run[..], &["--dry-run"]].concat()).expect(0);
    for part in [
        "ContainerRestarts r requires Prometheus",
        "run `true` (requires --allow)",
    ] {
        assert!(ran.stdout.contains(part), "{part}: {}", ran.stdout);
    }
    kperf.write(
        "config.yaml",
        &steps("test, '${NO_SUCH_VARIABLE}/', '=', /"),
    );
    let _ = kperf
        .run(&[&run[..], &["--allow", "test"]].concat())
        .expect(0);

    kperf.write("config.yaml", &steps("'false'"));
    let ran = kperf
        .run(&[&run[..], &["--allow", "false"]].concat())
        .expect(3);
    assert!(ran.stdout.contains("failed: exit code 1"), "{}", ran.stdout);
}

/// A run must not pass if it skipped work that the test specifies.
#[test]
fn a_test_of_clusterloader2_never_passes_for_lack_of_work() {
    let kperf = kperf!();
    let step = |call: &str| format!("name: t\nsteps:\n- name: only\n  measurements:\n  - {call}\n");
    let network = "{Identifier: net, Method: NetworkPolicySoakMeasurement, Params: {action: start, duration: 10s}}";
    kperf.write("config.yaml", &step(network));
    let run = ["run", "config.yaml", "--sim", "nodes=5"];
    let refused = kperf.run(&run).expect(2);
    for part in [
        "NetworkPolicySoakMeasurement generates its own workload",
        "steps[0] (only)",
    ] {
        assert!(refused.stdout.contains(part), "{part}: {refused:?}");
    }

    let nodes = "{Identifier: down, Method: WaitForNodes, Params: \
                 {action: start, minDesiredNodeCount: 1, maxDesiredNodeCount: 3, timeout: 1s, refreshInterval: 1s}}";
    kperf.write("config.yaml", &step(nodes));
    let ran = kperf.run(&run).expect(3);
    let why = "ready and schedulable nodes: found 5, expected 1 to 3";
    assert!(ran.stdout.contains(why), "{}", ran.stdout);
}

/// `skipSteps` matches ClusterLoader2's `--skip-steps`, and each measurement is a JUnit case, as in ClusterLoader2.
#[test]
fn steps_of_clusterloader2_are_left_out_and_measurements_are_cases() {
    let kperf = kperf!();
    kperf.write(
        "config.yaml",
        "name: t\nsteps:\n\
         - name: send\n  measurements: [{method: NetworkPolicySoakMeasurement, identifier: n, params: {action: start}}]\n\
         - name: wait\n  measurements:\n\
         \x20 - {method: Sleep, identifier: s, params: {duration: 10ms}}\n\
         \x20 - {method: WaitForRunningPods, identifier: p, params: {desiredPodCount: 9, timeout: 10ms}}\n",
    );
    let words = [
        "run",
        "config.yaml",
        "--sim",
        "nodes=1,pods=0",
        "--set",
        "skipSteps=[\"send\"]",
    ];
    let _ = kperf
        .run(&[&words[..], &["--output", "junit=j.xml"]].concat())
        .expect(3);
    let junit = fs::read_to_string(kperf.path("j.xml")).unwrap();
    let case = |name: &str| {
        let at = junit.find(&format!("[step: 01] wait {name}\""));
        let case = &junit[at.unwrap_or_else(|| panic!("{name}: {junit}"))..];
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
fn probes_of_clusterloader2_need_a_prometheus() {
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
    let ran = kperf.run(&run).expect(0);
    for method in ["DnsLookupLatency", "NetworkProgrammingLatency"] {
        let said = format!("{method} x requires Prometheus");
        assert!(ran.stdout.contains(&said), "{said}: {}", ran.stdout);
    }
    let url = prometheus();
    let _ = kperf
        .run(&[&run[..], &["--prometheus", &url]].concat())
        .expect(0);
    let report = kperf.json("r.json");
    let documents = report["documents"].as_array().unwrap();
    let names: Vec<_> = documents
        .iter()
        .map(|one| one["name"].as_str().unwrap())
        .collect();
    assert_eq!(names, ["DnsLookupLatency", "NetworkProgrammingLatency"]);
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
fn an_audit_log_is_sent_at_its_own_times() {
    let kperf = kperf!();
    let list = "/api/v1/pods?limit=5&resourceVersion=77";
    let lines = (0..50).map(|n| event(n * 20, n * 20 + 3, "list", list));
    let watch = "/api/v1/pods?resourceVersion=77&timeoutSeconds=400&watch=true";
    let more = [
        event(100, 700, "watch", watch),
        event(900, 901, "create", "/api/v1/namespaces/ns-1/pods"),
    ];
    // Some shells start a file with a byte order mark.
    let mark = std::iter::once("\u{feff}".to_owned());
    let log: String = mark.chain(lines).chain(more).collect();
    let mut compressed = GzEncoder::new(Vec::new(), Compression::default());
    compressed.write_all(log.as_bytes()).unwrap();
    let file = kperf.path("audit.log.gz");
    fs::write(&file, compressed.finish().unwrap()).unwrap();
    let file = file.to_str().unwrap();

    let checked = kperf.run(&["validate", file]).expect(0);
    checked.says(&["a Kubernetes audit log", "51 requests", "1 x write ("]);
    let run = ["run", file, "--sim", "--output", "json=report.json"];
    kperf
        .run(&[&run[..], &["--rate", "10"]].concat())
        .expect(2)
        .says(&["--rate", "--speed"]);
    kperf
        .run(&[&run[..], &["--speed", "0.5"]].concat())
        .expect(0);
    let report = kperf.json("report.json");
    let phase = &report["phases"][0];
    let sent = |name: &str| {
        let series = phase["series"].as_array().unwrap();
        let found = series
            .iter()
            .find(|series| series["name"].as_str().unwrap().starts_with(name));
        found.map_or(0, |series| series["succeeded"].as_u64().unwrap())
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
fn a_trace_is_sent_without_one_request_waiting_for_another() {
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
    kperf.run(&run).expect(0);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["succeeded"], 21, "{report:#}");
    // With one client, all GET requests would have waited for the watch to end.
    assert_eq!(report["phases"][0]["settings"]["clients"], "1000");
}

#[test]
fn churn_replaces_what_it_deletes_and_nothing_else() {
    let kperf = kperf!();
    let server = kperf.sim(&[]);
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
    let more = ["--output", "json=r.json"];
    kperf.run(&[&run[..], &more].concat()).expect(0);
    let report = kperf.json("r.json");
    assert_eq!(operations(&report, "create a"), 30, "{report:#}");

    let fewer = [
        "--set",
        "jobs.0.jobIterations=1",
        "--set",
        "jobs.0.churnConfig=null",
    ];
    kperf.run(&[&run[..], &more, &fewer].concat()).expect(0);
    assert_eq!(operations(&kperf.json("r.json"), "create a"), 2);
}
