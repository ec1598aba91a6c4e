//! `run` and `validate` detect the format of a workload file and handle it accordingly.

mod audit_logs;
mod clusterloader2;
mod template_values;

use std::fs;

use kperf_tests::{Kperf, kperf};
use serde_json::{Value, json};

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
