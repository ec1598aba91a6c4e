//! Measurements, their thresholds, and alerts.

use serde_json::{Value, json};

use super::Fixture;
use crate::monitoring::server_metrics::prometheus::start_prometheus;

#[test]
fn youngest_pods_of_a_job_that_does_not_wait_fail_no_threshold() {
    let threshold = json!({"conditionType": "Ready", "metric": "P99", "threshold": "1m"});
    let config = json!({
        "global": {"measurements": [{"name": "podLatency", "thresholds": [threshold]}]},
        "jobs": [{"name": "j", "namespace": "n", "jobIterations": 5, "waitWhenFinished": false,
            "objects": [{"objectTemplate": "pod.yml"}]}],
    });
    let _ = Fixture::new(&[]).run(config, &[]).assert_exit_code(0);
}

#[test]
fn per_job_measurements_keep_global_thresholds_and_exclude_batch_job_pods() {
    let job = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: job}\n\
        spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}\n";
    let fixture = Fixture::new(&[("job.yml", job)]);
    let threshold = json!({"conditionType": "Ready", "metric": "P99", "threshold": "1ns"});
    let global = json!({"measurements": [{"name": "podLatency", "thresholds": [threshold]}]});
    let objects =
        json!([{"objectTemplate": "pod.yml"}, {"objectTemplate": "job.yml", "wait": false}]);
    let create = json!({"name": "make", "namespace": "n", "objects": objects,
        "measurements": [{"name": "podLatency"}, {"name": "jobLatency"}]});
    let output = fixture.run(json!({"global": global, "jobs": [create]}), &[]);
    output.assert_exit_code(3);
    let report = fixture.report();
    let ready = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|distribution| {
            distribution["name"] == "pod_latency" && distribution["labels"]["condition"] == "Ready"
        });
    let counts: Vec<&Value> = ready
        .map(|distribution| &distribution["times"]["count"])
        .collect();
    assert_eq!(counts, [1]);
    assert!(
        report["findings"]
            .to_string()
            .contains("above its threshold of 1ns")
    );
}

/// Controllers create snapshots without labels, so snapshots are selected by the job's namespaces.
#[test]
fn measures_volume_snapshot_and_user_defined_network_latency() {
    let snapshot_crd = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n\
        metadata: {name: volumesnapshots.snapshot.storage.k8s.io}\nspec:\n  group: snapshot.storage.k8s.io\n\
        \x20 scope: Namespaced\n  names: {plural: volumesnapshots, kind: VolumeSnapshot}\n\
        \x20 versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]\n";
    let network_crd = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n\
        metadata: {name: clusteruserdefinednetworks.k8s.ovn.org}\nspec:\n  group: k8s.ovn.org\n\
        \x20 scope: Cluster\n  names: {plural: clusteruserdefinednetworks, kind: ClusterUserDefinedNetwork}\n\
        \x20 versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]\n";
    let network = "apiVersion: k8s.ovn.org/v1\nkind: ClusterUserDefinedNetwork\nmetadata: {name: net}\n\
        status: {conditions: [{type: NetworkAllocationSucceeded, status: 'True', lastTransitionTime: '2099-01-01T00:00:00Z'}]}\n";
    let snapshot = "apiVersion: snapshot.storage.k8s.io/v1\nkind: VolumeSnapshot\nmetadata: {name: 's-{{.Iteration}}'}\n";
    let ready = "status: {readyToUse: true}\n";
    let fixture = Fixture::new(&[
        ("crd.yml", snapshot_crd),
        ("networks.yml", network_crd),
        ("network.yml", network),
        ("s.yml", snapshot),
        ("ready.yml", ready),
    ]);
    let define = json!({"name": "define", "objects": [{"objectTemplate": "crd.yml"}, {"objectTemplate": "networks.yml"}]});
    let create = json!({"name": "make", "namespace": "n", "jobIterations": 3, "metricsAggregate": true,
        "measurements": [{"name": "volumeSnapshotLatency"}, {"name": "cudnLatency"}],
        "objects": [{"objectTemplate": "s.yml", "wait": false}, {"objectTemplate": "network.yml", "runOnce": true}]});
    let object = json!({"kind": "VolumeSnapshot", "apiVersion": "snapshot.storage.k8s.io/v1",
        "labelSelector": {"kube-burner.io/job": "make"}, "objectTemplate": "ready.yml",
        "patchType": "application/merge-patch+json"});
    let finish = json!({"name": "finish", "jobType": "patch", "objects": [object]});
    let args = [
        "--output",
        "kube-burner-json=out/",
        "--set",
        "reportObjects=true",
    ];
    fixture
        .run(json!({"jobs": [define, create, finish]}), &args)
        .assert_exit_code(0);
    let snapshots = fixture
        .kperf
        .json("out/volumeSnapshotLatencyMeasurement-make.json");
    assert_eq!(snapshots.as_array().unwrap().len(), 3);
    assert!(snapshots[0]["vsReadyLatency"].is_u64(), "{snapshots:#}");
    let networks = fixture.kperf.json("out/cudnLatencyMeasurement-make.json");
    assert!(networks[0]["networkAllocLatency"].is_u64(), "{networks:#}");
    let summaries = fixture.kperf.json("out/jobSummary.json");
    let summary = &summaries[1];
    assert_eq!(summary["jobConfig"]["preLoadPeriod"], 600_000_000_000_u64);
    assert_eq!(summaries[2]["jobConfig"]["executionMode"], "parallel");
    assert!(summary["k8sVersion"].as_str().unwrap().starts_with("v1."));
}

/// Equivalent to `kube-burner measure` and `kube-burner health-check`.
#[test]
fn config_without_jobs_only_measures_and_checks_health() {
    let fixture = Fixture::new(&[]);
    let config =
        json!({"global": {"clusterHealth": true, "measurements": [{"name": "podLatency"}]}});
    fixture.kperf.write("measure.yml", &config.to_string());
    let server = ["--kubeconfig", fixture.server.kubeconfig()];
    let args = ["run", "measure.yml", "--set", "measure.selector=mine=yes"];
    let output_args = ["--output", "json=m.json"];
    let mut program = fixture
        .kperf
        .start(&[&args[..], &server, &output_args].concat());
    program.wait_for_stderr("measure podLatency of objects with labels mine=yes for 10m0s");
    for name in ["yes", "no"] {
        let spec = json!({"containers": [{"name": "c", "image": "i"}]});
        let pod = json!({"metadata": {"name": name, "labels": {"mine": name}}, "spec": spec});
        let response = fixture
            .client()
            .post("/api/v1/namespaces/default/pods", &pod);
        response.unwrap().error_for_status().unwrap();
    }
    program.wait_for_stderr("ContainersStarted 1");
    program.interrupt();
    program.wait().assert_exit_code(130);
    let report = fixture.kperf.json("m.json");
    let mut ready = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|distribution| distribution["labels"]["condition"] == "Ready");
    assert_eq!(ready.next().unwrap()["times"]["count"], 1, "{report:#}");

    fixture
        .kperf
        .write("health.yml", "global: {clusterHealth: true}\n");
    let health = [&["run", "health.yml"][..], &server].concat();
    fixture.kperf.run(&health).assert_exit_code(0);
    let status = json!({"conditions": [{"type": "Ready", "status": "False"}]});
    let node = json!({"metadata": {"name": "ill"}, "status": status});
    fixture.client().post("/api/v1/nodes", &node).unwrap();
    let output = fixture.kperf.run(&health).assert_exit_code(3);
    assert!(
        output
            .text()
            .contains("node ill is not healthy: Ready is False")
    );
}

#[test]
fn latency_thresholds_include_objects_of_earlier_jobs_or_report_no_samples() {
    let suspended = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: job}\n\
        spec: {suspend: true, template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}\n";
    let fixture = Fixture::new(&[
        ("job.yml", suspended),
        ("resume.yml", "spec: {suspend: false}\n"),
    ]);
    let measurement = |name: &str, condition: &str| json!({"name": name, "thresholds": [{"conditionType": condition, "metric": "Max", "threshold": "1ms"}]});
    // The latencies of older objects come from their own timestamps, which have a resolution of 1 s.
    let create = json!({"name": "make", "namespace": "n", "waitWhenFinished": false, "jobPause": "1s",
        "objects": [{"objectTemplate": "job.yml"}], "measurements": [measurement("pvcLatency", "Resized")]});
    let jobs = json!({"kind": "Job", "apiVersion": "batch/v1", "labelSelector": {"kube-burner.io/job": "make"},
        "objectTemplate": "resume.yml", "patchType": "application/merge-patch+json"});
    let resume = json!({"name": "resume", "jobType": "patch", "objects": [jobs], "measurements": [measurement("jobLatency", "Complete")]});
    fixture
        .run(json!({"jobs": [create, resume]}), &[])
        .assert_exit_code(3);
    let findings = fixture.report()["findings"].to_string();
    for expected in [
        "jobLatency: Max of Complete is",
        "pvcLatency: no job gave objects",
    ] {
        assert!(findings.contains(expected), "{findings}");
    }
}

#[test]
fn each_threshold_needs_the_objects_of_some_job() {
    let fixture = Fixture::new(&[]);
    let measurement = |name: &str, limit: &str| json!([{"name": name, "thresholds": [{"conditionType": "Ready", "metric": "P99", "threshold": limit}]}]);
    let job = |name: &str| json!({"name": name, "namespace": name, "preLoadImages": false, "objects": [{"objectTemplate": format!("{name}.yml")}]});
    let mut config = json!({"global": {"measurements": measurement("podLatency", "1h")}, "jobs": [job("pod"), job("cm")]});
    fixture.run(config.clone(), &[]).assert_exit_code(0);
    config["jobs"][1]["measurements"] = measurement("podLatency", "2h");
    fixture.run(config.clone(), &[]).assert_exit_code(3);
    fixture.assert_inconclusive("podLatency: no job gave objects");

    config["jobs"][1]["measurements"] = measurement("raLatency", "1h");
    let skip = r#"skipMeasurements=["raLatency"]"#;
    let output = fixture.run(config.clone(), &[]).assert_exit_code(2);
    assert!(output.text().contains(skip), "{output:?}");
    fixture.run(config, &["--set", skip]).assert_exit_code(0);
}

#[test]
fn alerts_that_can_fail_need_prometheus_or_an_explicit_skip() {
    let fixture = Fixture::new(&[]);
    let job = json!({"name": "j", "namespace": "n", "objects": [{"objectTemplate": "cm.yml"}]});
    for (endpoint, severity, flags, exit_code) in [
        ("http://127.0.0.1:1", "warning", &[][..], 0),
        ("", "error", &[], 0),
        (
            "http://127.0.0.1:1",
            "error",
            &["--set", "skipAlerts=true"],
            0,
        ),
        ("http://127.0.0.1:1", "error", &["--dry-run"], 2),
        ("http://127.0.0.1:1", "critical", &[], 2),
    ] {
        fixture.kperf.write(
            "alerts.yml",
            &format!("- {{expr: up == 0, severity: {severity}}}"),
        );
        let config = json!({"metricsEndpoints": [{"endpoint": endpoint, "alerts": ["alerts.yml"]}], "jobs": [job]});
        let text = fixture
            .run(config, flags)
            .assert_exit_code(exit_code)
            .text();
        assert_eq!(text.contains("skipAlerts=true"), exit_code == 2, "{text}");
    }
    // A run with `--prometheus` accepts the file.
    fixture
        .kperf
        .run(&["validate", "jobs.yml"])
        .assert_exit_code(0);
}

#[test]
fn alert_whose_query_fails_is_inconclusive() {
    let fixture = Fixture::new(&[("alerts.yml", "- {expr: wrong, severity: error}")]);
    let job = json!({"name": "j", "namespace": "n", "objects": [{"objectTemplate": "cm.yml"}]});
    let config = json!({"metricsEndpoints": [{"alerts": ["alerts.yml"]}], "jobs": [job]});
    fixture
        .run(config, &["--prometheus", &start_prometheus()])
        .assert_exit_code(3);
    fixture.assert_inconclusive("j: alerts: ");
}

#[test]
fn dry_run_does_not_claim_a_pass() {
    let job = json!({"name": "j", "namespace": "n", "objects": [{"objectTemplate": "cm.yml"}]});
    let fixture = Fixture::new(&[]);
    let output = fixture.run(json!({"jobs": [job]}), &["--dry-run"]);
    let text = output.assert_exit_code(0).text() + &fixture.report()["findings"].to_string();
    assert!(!text.contains("benchmark passed"), "{text}");
    assert!(!text.contains("PASS"), "{text}");
}

#[test]
fn alerts_are_evaluated_with_prometheus() {
    let alerts = "- {expr: up == 0, description: 'down is {{$value}}', severity: error}\n- {expr: x, description: notice}\n";
    let fixture = Fixture::new(&[("alerts.yml", alerts)]);
    let job = json!({"name": "j", "namespace": "n", "objects": [{"objectTemplate": "cm.yml"}]});
    let config = json!({"metricsEndpoints": [{"endpoint": "http://p", "alerts": ["alerts.yml"]}], "jobs": [job]});
    let mut missing = config.clone();
    missing["metricsEndpoints"][0]["alerts"] = json!(["gone.yml"]);
    let output = fixture.run(missing, &["--prometheus", &start_prometheus()]);
    let output = output.assert_exit_code(2);
    assert!(
        output
            .text()
            .contains("cannot read metrics or alert profile gone.yml"),
        "{}",
        output.stdout
    );
    let output = fixture
        .run(config, &["--prometheus", &start_prometheus()])
        .assert_exit_code(3);
    assert!(
        output.text().contains("alert in job j: down is 1"),
        "{}",
        output.stdout
    );
    let report = fixture.report();
    let notices = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["message"] == "alert in job j: notice");
    assert_eq!(
        notices
            .map(|finding| &finding["severity"])
            .collect::<Vec<_>>(),
        ["info"]
    );
    let alerts = report["documents"]
        .as_array()
        .unwrap()
        .iter()
        .find(|document| document["name"] == "kube-burner-alerts")
        .unwrap();
    assert_eq!(alerts["labels"]["job"], "j");
    assert!(alerts["text"].as_str().unwrap().contains("down is 1"));
}
