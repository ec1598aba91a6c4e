//! ClusterLoader2's pod startup and API call latency measurements.

use kperf_tests::{
    kperf, repo_root,
    report_assertions::{distribution, finding},
};

/// Runs a ClusterLoader2 test config. File names, units and labels must match those of ClusterLoader2.
#[test]
fn pod_startup_latency_writes_clusterloader2_reports() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=10,pods=0"]);
    let example = repo_root().join("examples/workloads/clusterloader2");
    for file in ["config.yaml", "deployment.yaml"] {
        std::fs::copy(example.join(file), kperf.path(file)).unwrap();
    }
    let output = kperf
        .run(&[
            "run",
            "--plugin",
            "pod_startup_latency",
            "--set",
            "testConfig=config.yaml",
            "--set",
            "definition=api-2024",
            "--kubeconfig",
            sim.kubeconfig(),
            "--output",
            "perf_data=reports/",
            "--output",
            "junit=junit.xml",
            "--output",
            "json=r.json",
        ])
        .assert_exit_code(0);
    let files: Vec<_> = std::fs::read_dir(kperf.path("reports"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    assert_eq!(files.len(), 3, "{files:?}");
    let all_pods_file = files
        .iter()
        .find(|name| name.starts_with("PodStartupLatency_PodStartupLatency_test_"))
        .unwrap_or_else(|| panic!("{files:?}"));
    let perf_data = kperf.json(&format!("reports/{all_pods_file}"));
    assert_eq!(perf_data["version"], "1.0");
    let mut labels: Vec<_> = perf_data["dataItems"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| {
            assert_eq!(item["unit"], "ms");
            for quantile in ["Perc50", "Perc90", "Perc99"] {
                assert!(item["data"][quantile].is_number(), "{item}");
            }
            item["labels"]["Metric"].as_str().unwrap().to_owned()
        })
        .collect();
    labels.sort();
    assert_eq!(
        labels,
        [
            "create_to_schedule",
            "pod_startup",
            "run_to_watch",
            "schedule_to_run",
            "schedule_to_watch"
        ]
    );
    let report = kperf.json("r.json");
    // A pod has no sample if its events arrive together.
    let startup = distribution(&report, "pod_startup");
    let [timed, untimed] =
        [&startup["times"]["count"], &startup["missing"]].map(|count| count.as_u64().unwrap());
    assert!(timed > 0 && timed + untimed == 10, "{startup}");
    let junit = std::fs::read_to_string(kperf.path("junit.xml")).unwrap();
    assert!(junit.contains("ClusterLoaderV2"), "{junit}");
    assert!(
        junit.contains("\"test: [step: 02] Create deployments\""),
        "{junit}"
    );
    // `pods_without_times` is reported only if it is not zero.
    let metrics = report["metrics"].as_array().unwrap();
    assert!(
        metrics.iter().any(|metric| metric["name"] == "pods"),
        "{metrics:#?}"
    );
    let unmeasured = metrics
        .iter()
        .filter(|metric| metric["name"] == "pods_without_times");
    assert!(
        unmeasured.clone().all(|metric| metric["value"] != 0.0),
        "{metrics:#?}"
    );
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));

    // Without a configuration, the plugin uses its default workload.
    let output = kperf
        .run(&[
            "run",
            "--plugin",
            "pod_startup_latency",
            "--kubeconfig",
            sim.kubeconfig(),
            "--threshold",
            // Simulated pods start so fast that several watch events of a pod may arrive together.
            "pod_startup p50 <= 1m",
        ])
        .assert_exit_code(0);
    assert!(output.stdout.contains("pod_startup"), "{}", output.stdout);
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));
}

/// ClusterLoader2 queries Prometheus for these latencies. Here they are scraped from the API servers.
#[test]
fn measures_api_responsiveness_without_prometheus() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=2,pods=0"]);
    kperf.write(
        "pod.yaml",
        "{apiVersion: v1, kind: Pod, metadata: {name: '{{.Name}}'}, spec: {containers: [{name: c, image: i}]}}\n",
    );
    let config = |gather: &str| {
        format!(
            "name: calls\nnamespace: {{number: 1}}\ntuningSets: [{{name: t, qpsLoad: {{qps: 100}}}}]\nsteps:\n\
             - measurements: [{{method: APIResponsivenessPrometheus, identifier: a, params: {{action: start}}}}]\n\
             - phases:\n  - namespaceRange: {{min: 1, max: 1}}\n    replicasPerNamespace: 5\n    tuningSet: t\n    \
             objectBundle: [{{basename: p, objectTemplatePath: pod.yaml}}]\n\
             - measurements: [{{method: APIResponsivenessPrometheus, identifier: a, params: {{action: gather{gather}}}}}]\n"
        )
    };
    let run = |gather: &str, exit_code: i32| {
        kperf.write("config.yaml", &config(gather));
        let args = ["run", "config.yaml", "--kubeconfig", sim.kubeconfig()];
        let outputs = ["--output", "perf_data=reports/", "--output", "json=r.json"];
        kperf
            .run(&[&args[..], &outputs].concat())
            .assert_exit_code(exit_code)
    };
    run(", summaryName: Calls", 0);
    let files = std::fs::read_dir(kperf.path("reports")).unwrap();
    let mut names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let name = names.find(|name| name.starts_with("Calls_calls_")).unwrap();
    let perf_data = kperf.json(&format!("reports/{name}"));
    let items = perf_data["dataItems"].as_array().unwrap();
    let is_pod_creation = |item: &&serde_json::Value| {
        item["labels"]["Verb"] == "POST" && item["labels"]["Resource"] == "pods"
    };
    let created = items
        .iter()
        .find(is_pod_creation)
        .expect("no data item for POST pods");
    assert_eq!(created["labels"]["Count"], "5", "{created}");
    assert_eq!(created["labels"]["Scope"], "resource", "{created}");
    assert!(created["data"]["Perc99"].as_f64() > Some(0.0), "{created}");

    // A threshold that cannot be met.
    let threshold = ", enableViolations: true, customThresholds: \"[{verb: POST, resource: pods, scope: resource, \
                 threshold: 1ns}]\"";
    let output = run(threshold, 3);
    assert!(
        output
            .text()
            .contains("p99 latency of POST pods (resource) is"),
        "{output:?}"
    );
    assert!(
        output.text().contains("exceeds the threshold of 1ns"),
        "{output:?}"
    );
}

/// The warning appears only after ten seconds, because nodes may still be starting.
#[test]
fn reports_why_pods_are_unschedulable() {
    let kperf = kperf!();
    kperf.write(
        "pod.yml",
        "apiVersion: v1\nkind: Pod\nmetadata: {name: 'p-{{.Replica}}'}\n\
         spec: {nodeSelector: {no: node}, containers: [{name: c, image: i}]}\n",
    );
    kperf.write(
        "job.yml",
        "global: {measurements: [{name: podLatency}]}\n\
         jobs:\n- {name: j, namespace: j, qps: 20, burst: 20, maxWaitTimeout: 14s, objects: [{objectTemplate: pod.yml, replicas: 3}]}\n",
    );
    let args = "run job.yml --sim nodes=2,pods=0 --output json=r.json";
    let output = kperf.run(&args.split(' ').collect::<Vec<_>>());
    let expected = "3 pods are unschedulable: 0/2 nodes are available: 2 node(s)";
    assert_eq!(output.stderr.matches(expected).count(), 1, "{output:?}");
    let report = kperf.json("r.json");
    let message = finding(&report, "benchmark/no-node");
    assert!(
        message.is_some_and(|message| message.contains(expected)),
        "{output:?}"
    );
    // The summary shows the reason together with the timeout.
    assert!(output.text().contains(expected), "{output:?}");
}
