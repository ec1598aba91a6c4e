//! Latency thresholds on objects that are young, stuck or were never created, in every format of a benchmark.
//!
//! No run comes near the limit of an hour, and a pod cannot start without nodes, so no result depends on timing.

use kperf_sim::{Sim, SimConfig};
use kperf_tests::kperf;
use serde_json::{Value, json};

const HEALTHY: &str = "--sim=nodes=5,pods=0,kubevirt=true";
const NO_NODES: &str = "--sim=nodes=0,pods=0,kubevirt=true";
const REJECT_SOME: &str = "--sim-faults=respond=422:create:pods:2";
const REJECT_ALL: &str = "--sim-faults=respond=422:create:pods";

/// A simulator that starts pods, but creates none for Deployments.
const STALLED_CONTROLLERS: &str = "--kubeconfig=stalled";

const CRD: &str = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n\
    metadata: {name: things.example.com}\nspec:\n  group: example.com\n  scope: Namespaced\n  \
    names: {plural: things, kind: Thing}\n  \
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]\n";
const POD_SPEC: &str = "{containers: [{name: c, image: pause}]}";

struct Workload {
    file: Value,
    template: String,
    distribution: &'static str,
}

fn pod(name: &str) -> String {
    format!("apiVersion: v1\nkind: Pod\nmetadata:\n  name: {name}\nspec: {POD_SPEC}\n")
}

fn deployment(name: &str) -> String {
    format!(
        "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: {name}\nspec:\n  replicas: 2\n  \
         selector: {{matchLabels: {{app: a}}}}\n  template: {{metadata: {{labels: {{app: a}}}}, spec: {POD_SPEC}}}\n"
    )
}

fn daemon_set(name: &str) -> String {
    deployment(name)
        .replace("Deployment", "DaemonSet")
        .replace("  replicas: 2\n", "")
}

fn add_own_threshold(kube_burner: &mut Workload) {
    kube_burner.file["global"]["measurements"][0]["thresholds"] =
        json!([{"conditionType": "Ready", "metric": "P99", "threshold": "1h"}]);
}

fn kube_burner(waits: bool, timeout: &str) -> Workload {
    let job = json!({
        "name": "j", "namespace": "j", "namespacedIterations": false, "jobIterations": 6, "qps": 20, "burst": 1,
        "preLoadImages": false, "waitWhenFinished": waits, "maxWaitTimeout": timeout, "jobPause": "20ms",
        "objects": [{"objectTemplate": "object.yaml", "replicas": 1}],
    });
    Workload {
        file: json!({"global": {"measurements": [{"name": "podLatency"}]}, "jobs": [job]}),
        template: pod("p-{{.Iteration}}"),
        distribution: r#"pod_latency{condition="Ready"}"#,
    }
}

fn perfscale(waits: bool, timeout: &str) -> Workload {
    let workload = json!({
        "name": "w", "iterationCount": 1, "iterationCreationWait": waits, "maxWaitTimeout": timeout, "qps": 20, "burst": 1,
        "objects": [{"templateFile": "object.yaml", "replicas": 6, "inputVars": {"namespace": "w"}}],
    });
    Workload {
        file: json!({"globalConfig": {"qps": 0}, "workloads": [workload]}),
        template: pod("p-{{.replica}}"),
        distribution: "sent_to_running",
    }
}

/// `gather` waits for the pods until they are as old as `timeout`.
fn clusterloader2(timeout: &str) -> Workload {
    let call = |params: Value| json!({"measurements": [{"identifier": "P", "method": "PodStartupLatency", "params": params}]});
    let phase = json!({
        "namespaceRange": {"min": 1, "max": 1}, "replicasPerNamespace": 6, "tuningSet": "q",
        "objectBundle": [{"basename": "p", "objectTemplatePath": "object.yaml"}],
    });
    Workload {
        file: json!({
            "name": "t", "namespace": {"number": 1}, "tuningSets": [{"name": "q", "qpsLoad": {"qps": 10}}],
            "steps": [
                call(json!({"action": "start", "threshold": timeout})),
                {"phases": [phase]},
                call(json!({"action": "gather"})),
            ],
        }),
        template: pod("{{.Name}}"),
        distribution: "pod_startup",
    }
}

fn operator(timeout: &str) -> Workload {
    let spec = json!({"containers": [{"name": "c", "image": "pause"}]});
    Workload {
        file: json!({
            "operator": "o", "count": 6, "rate": 20, "timeout": timeout, "ready": {"condition": "Ready"},
            "manifest": {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p-$index"}, "spec": spec},
        }),
        template: String::new(),
        distribution: "create_to_ready",
    }
}

fn waiting_workloads(timeout: &str) -> [Workload; 4] {
    [
        kube_burner(true, timeout),
        perfscale(true, timeout),
        clusterloader2(timeout),
        operator(timeout),
    ]
}

/// Returns the status of each limit on the workload's distribution, and the output with its lines joined.
fn run(workload: &Workload, flags: &[&str], limits: &[&str]) -> (Vec<&'static str>, String) {
    let kperf = kperf!();
    kperf.write("f.yaml", &workload.file.to_string());
    kperf.write("object.yaml", &workload.template);
    kperf.write("crd.yaml", CRD);
    let _sim = flags.contains(&STALLED_CONTROLLERS).then(|| {
        let config = SimConfig {
            controllers: false,
            seed_objects: "nodes=5,pods=0".parse().unwrap(),
            ..SimConfig::default()
        };
        let sim = Sim::start(config).unwrap();
        kperf.write("stalled", &sim.kubeconfig());
        sim
    });
    let thresholds = limits
        .iter()
        .map(|limit| format!("--threshold={} {limit}", workload.distribution));
    let thresholds: Vec<String> = thresholds.collect();
    let mut args = vec!["run", "f.yaml", "--server-metrics=off"];
    args.extend(flags);
    args.extend(thresholds.iter().map(String::as_str));
    let text = kperf.run(&args).text();
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    let status = |limit: &&str| {
        let mut statuses = ["PASS", "FAIL", "NOT EVALUATED"].into_iter();
        statuses
            .find(|status| text.contains(&format!("{status} {} {limit}", workload.distribution)))
            .unwrap_or_else(|| panic!("{limit}: {text}"))
    };
    (limits.iter().map(status).collect(), text)
}

#[test]
fn objects_in_progress_fail_only_the_limits_that_they_have_exceeded() {
    for workload in [kube_burner(false, "1h"), perfscale(false, "1h")] {
        let (statuses, text) = run(&workload, &[NO_NODES], &["p99 < 1h", "max < 1ms"]);
        assert_eq!(statuses, ["NOT EVALUATED", "FAIL"], "{text}");
        assert!(text.contains("wait for its objects"), "{text}");
        let (statuses, text) = run(&workload, &[HEALTHY], &["p99 < 1h", "mean < 1h"]);
        assert!(!statuses.contains(&"FAIL"), "{text}");
    }
}

#[test]
fn objects_that_the_run_gave_up_on_fail_any_limit() {
    for workload in waiting_workloads("1s") {
        let (statuses, text) = run(&workload, &[NO_NODES], &["p99 < 1h"]);
        assert_eq!(statuses, ["FAIL"], "{text}");
    }
}

#[test]
fn failed_creations_count_as_slow() {
    for workload in waiting_workloads("1m") {
        for (flags, expected) in [
            (&[HEALTHY][..], ["PASS", "PASS"]),
            (&[HEALTHY, REJECT_SOME], ["FAIL", "PASS"]),
            (&[HEALTHY, REJECT_ALL], ["FAIL", "FAIL"]),
        ] {
            let (statuses, text) = run(&workload, flags, &["p99 < 1h", "p50 < 1h"]);
            assert_eq!(statuses, expected, "{text}");
        }
    }
}

#[test]
fn failed_creations_of_owners_count_against_the_thresholds_on_their_pods() {
    let mut workload = kube_burner(true, "1m");
    workload.template = deployment("d-{{.Iteration}}");
    add_own_threshold(&mut workload);
    let fault = "--sim-faults=respond=422:create:deployments:2";
    for (flags, expected) in [(&[HEALTHY][..], "PASS"), (&[HEALTHY, fault], "FAIL")] {
        let (statuses, text) = run(&workload, flags, &["p99 < 1h"]);
        assert_eq!(statuses, [expected], "{text}");
        assert!(
            text.contains(&format!("{expected} j: podLatency")),
            "{text}"
        );
    }
}

#[test]
fn failed_creations_of_custom_resources_leave_the_thresholds_on_pods_open() {
    let mut workload = kube_burner(true, "1m");
    workload.template +=
        "---\napiVersion: example.com/v1\nkind: Thing\nmetadata:\n  name: t-{{.Iteration}}\n";
    let job = &mut workload.file["jobs"][0];
    job["waitWhenFinished"] = false.into();
    let crd = json!({"objectTemplate": "crd.yaml", "replicas": 1, "runOnce": true});
    job["objects"].as_array_mut().unwrap().insert(0, crd);
    add_own_threshold(&mut workload);
    let fault = "--sim-faults=respond=422:create:things";
    let (statuses, text) = run(&workload, &[HEALTHY, fault], &["p99 < 1h"]);
    assert_eq!(statuses, ["NOT EVALUATED"], "{text}");
    assert!(text.contains("NOT EVALUATED j: podLatency"), "{text}");
}

#[test]
fn kube_burner_counts_the_pods_that_controllers_have_not_created() {
    let mut workload = kube_burner(false, "1h");
    workload.template = deployment("d-{{.Iteration}}");
    add_own_threshold(&mut workload);
    let (statuses, text) = run(&workload, &[HEALTHY], &["p99 < 1h"]);
    assert_eq!(statuses, ["PASS"], "{text}");
    assert!(text.contains("RESULT: PASS"), "{text}");

    workload.file["global"]["measurements"][0]["thresholds"][0]["threshold"] = "1s".into();
    let (statuses, text) = run(&workload, &[STALLED_CONTROLLERS], &["p99 < 1h"]);
    assert_eq!(statuses, ["NOT EVALUATED"], "{text}");
    assert!(text.contains("FAIL j: podLatency"), "{text}");
}

#[test]
fn ready_pods_do_not_stand_in_for_uncreated_pods() {
    let mut workload = kube_burner(false, "1h");
    workload.template += &format!("---\n{}", deployment("d-{{.Iteration}}"));
    let (statuses, text) = run(&workload, &[STALLED_CONTROLLERS], &["p50 < 1h"]);
    assert_eq!(statuses, ["NOT EVALUATED"], "{text}");
}

#[test]
fn daemon_sets_plan_one_pod_for_each_eligible_node() {
    let mut workload = clusterloader2("1s");
    workload.template = daemon_set("{{.Name}}");
    let (_, text) = run(&workload, &[STALLED_CONTROLLERS], &[]);
    assert!(text.contains("did not create 6 pods"), "{text}");

    let mut workload = kube_burner(false, "1h");
    workload.template = daemon_set("d-{{.Iteration}}");
    add_own_threshold(&mut workload);
    let (statuses, text) = run(&workload, &[HEALTHY], &["p99 < 1h"]);
    assert_eq!(statuses, ["PASS"], "{text}");
    assert!(text.contains("RESULT: PASS"), "{text}");

    let mut workload = kube_burner(false, "1h");
    let generated = daemon_set("d-").replace("name: d-", "generateName: d-");
    workload.template += &format!("---\n{generated}");
    for (server, passes) in [(HEALTHY, true), (STALLED_CONTROLLERS, false)] {
        add_own_threshold(&mut workload);
        let (statuses, text) = run(&workload, &[server], &["p99 < 1h"]);
        assert_eq!(statuses == ["PASS"], passes, "{text}");
    }
}

#[test]
fn churn_keeps_the_planned_pods() {
    let with_churn = |waits, mode: &str| {
        let mut workload = kube_burner(waits, "1m");
        workload.template += &format!("---\n{}", deployment("d-{{.Iteration}}"));
        let job = &mut workload.file["jobs"][0];
        job["namespacedIterations"] = true.into();
        job["churnConfig"] = json!({"cycles": 1, "percent": 20, "mode": mode});
        workload
    };
    for mode in ["namespaces", "objects"] {
        let (statuses, text) = run(&with_churn(true, mode), &[HEALTHY], &["max < 1h"]);
        assert_eq!(statuses, ["PASS"], "{text}");
        let mut workload = with_churn(false, mode);
        add_own_threshold(&mut workload);
        // The first cycle deletes pods that are still starting.
        workload.file["jobs"][0]["churnConfig"]["percent"] = 100.into();
        let (statuses, text) = run(&workload, &[HEALTHY], &["p50 < 1h"]);
        assert_eq!(statuses, ["PASS"], "{text}");
    }
    let workload = with_churn(false, "namespaces");
    let (statuses, text) = run(&workload, &[STALLED_CONTROLLERS], &["p50 < 1h"]);
    assert_ne!(statuses, ["PASS"], "{text}");
}

#[test]
fn custom_resources_without_any_pod_are_inconclusive() {
    let mut workload = kube_burner(false, "1m");
    workload.template =
        "apiVersion: example.com/v1\nkind: Thing\nmetadata:\n  name: t-{{.Iteration}}\n".into();
    let crd = json!({"objectTemplate": "crd.yaml", "replicas": 1, "runOnce": true});
    let objects = workload.file["jobs"][0]["objects"].as_array_mut().unwrap();
    objects.insert(0, crd);
    add_own_threshold(&mut workload);
    let (_, text) = run(&workload, &[HEALTHY], &[]);
    assert!(text.contains("RESULT: INCONCLUSIVE"), "{text}");
}

#[test]
fn clusterloader2_counts_the_selected_pods_that_controllers_have_not_created() {
    for (server, threshold, selector, expected) in [
        (HEALTHY, "1h", "app = a", "PASS [step: 03] [00] - P (p99)"),
        (
            STALLED_CONTROLLERS,
            "1s",
            "app = a",
            "did not create 12 pods",
        ),
        (
            STALLED_CONTROLLERS,
            "1s",
            "app = b",
            "matched no new object",
        ),
    ] {
        let mut workload = clusterloader2(threshold);
        workload.template = deployment("{{.Name}}");
        workload.file["steps"][0]["measurements"][0]["params"]["labelSelector"] = selector.into();
        let (_, text) = run(&workload, &[server], &[]);
        assert!(text.contains(expected), "{text}");
        let is_stalled = expected.contains("did not create");
        assert_eq!(text.contains("RESULT: FAIL"), is_stalled, "{text}");
    }
}

#[test]
fn clusterloader2_does_not_blame_timestamps_for_pods_that_never_ran() {
    let (_, text) = run(&clusterloader2("1s"), &[NO_NODES], &[]);
    assert!(text.contains("6 of 6 pods never ran"), "{text}");
    assert!(text.contains("FAIL [step: 03] [00] - P (p50)"), "{text}");
    assert!(!text.contains("a timestamp is missing"), "{text}");
}

#[test]
fn kube_burner_counts_only_the_failed_creations_of_the_measured_kind() {
    let mut workload = kube_burner(true, "1m");
    workload.template +=
        "---\napiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: c-{{.Iteration}}\n";
    add_own_threshold(&mut workload);
    let reject_config_maps = "--sim-faults=respond=422:create:configmaps:2";
    for (fault, expected) in [(reject_config_maps, "PASS"), (REJECT_SOME, "FAIL")] {
        let (statuses, text) = run(&workload, &[HEALTHY, fault], &["p99 < 1h"]);
        assert_eq!(statuses, [expected], "{text}");
        assert!(
            text.contains(&format!("{expected} j: podLatency")),
            "{text}"
        );
    }
}

#[test]
fn failed_creations_that_a_selector_may_exclude_are_a_bound() {
    let mut workload = clusterloader2("1m");
    let start = &mut workload.file["steps"][0]["measurements"][0];
    start["params"]["labelSelector"] = "app != a".into();
    let (statuses, text) = run(&workload, &[HEALTHY, REJECT_SOME], &["p99 < 1h"]);
    assert_eq!(statuses, ["NOT EVALUATED"], "{text}");
    assert!(text.contains("RESULT: FAIL"), "{text}");
}

#[test]
fn failed_creations_of_another_group_do_not_count() {
    let mut workload = kube_burner(true, "1m");
    workload.template += &format!("---\n{}", deployment("d-{{.Iteration}}"));
    workload.distribution = r#"sent_to_running{kind="Pod"}"#;
    let fault = "--sim-faults=respond=422:create:deployments:2";
    let (statuses, text) = run(&workload, &[HEALTHY, fault], &["p99 < 1h"]);
    assert_eq!(statuses, ["PASS"], "{text}");
}

#[test]
fn undescribed_objects_stay_unfinished_in_a_merged_report() {
    let kperf = kperf!();
    let workload = kube_burner(true, "1m");
    kperf.write("f.yaml", &workload.file.to_string());
    kperf.write("object.yaml", &workload.template);
    let args = [
        "run",
        "f.yaml",
        HEALTHY,
        "--server-metrics=off",
        "--output=json=r.json",
    ];
    let _ = kperf.run(&args).assert_exit_code(0);
    let labels = json!({"job": "j", "condition": "Ready"});
    let mut report = kperf.json("r.json");
    let set_missing = |report: &mut Value, missing: u64| {
        let mut distributions = report["distributions"].as_array_mut().unwrap().iter_mut();
        distributions
            .find(|latency| latency["labels"] == labels)
            .unwrap()["missing"] = missing.into();
    };
    // An earlier release does not describe its objects, which are the majority only in this report.
    set_missing(&mut report, 7);
    report["documents"] = json!([]);
    kperf.write("old.json", &report.to_string());
    set_missing(&mut report, 1);
    let untimed = json!([{"distribution": "pod_latency", "labels": labels}]);
    report["documents"] =
        json!([{"name": "missing-samples", "labels": {}, "text": untimed.to_string()}]);
    report["run_id"] = "new".into();
    kperf.write("new.json", &report.to_string());
    let threshold = format!("--threshold={} p99 < 1h", workload.distribution);
    let text = kperf
        .run(&["merge", "old.json", "new.json", &threshold])
        .text();
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(
        text.contains("35 % of the objects did not finish"),
        "{text}"
    );
}

#[test]
fn warns_about_a_measurement_that_is_never_gathered() {
    let mut workload = clusterloader2("1s");
    let warns = |workload: &Workload| {
        let (_, text) = run(workload, &[HEALTHY, "--dry-run"], &[]);
        text.contains("is started but never gathered")
    };
    // A method without actions completes in one call.
    let params = json!({"action": "start", "minDesiredNodeCount": 1, "maxDesiredNodeCount": 100});
    let wait = json!({"identifier": "N", "method": "WaitForNodes", "params": params});
    let first_calls = workload.file["steps"][0]["measurements"].as_array_mut();
    first_calls.unwrap().push(wait);
    assert!(!warns(&workload));
    workload.file["steps"].as_array_mut().unwrap().pop();
    assert!(warns(&workload));
}

#[test]
fn object_may_be_as_old_as_its_create_request() {
    assert_bound_starts_at_request(&kube_burner(true, "1h"));
}

#[test]
fn pod_may_be_as_old_as_the_create_request_of_its_deployment() {
    let mut workload = kube_burner(true, "1h");
    workload.template = deployment("d-{{.Iteration}}");
    assert_bound_starts_at_request(&workload);
}

#[test]
fn pod_of_a_scaled_deployment_is_not_older_than_its_job() {
    let (kperf, mut file) = (kperf!(), kube_burner(true, "1h").file);
    file["jobs"][0]["jobPause"] = json!("1s");
    let patch = json!({
        "kind": "Deployment", "apiVersion": "apps/v1", "labelSelector": {"kube-burner.io/job": "j"},
        "objectTemplate": "patch.json", "patchType": "application/merge-patch+json",
    });
    let measurements = file["global"]["measurements"].take();
    file["jobs"].as_array_mut().unwrap().push(json!({
        "name": "scale", "jobType": "patch", "jobIterations": 1, "qps": 100, "burst": 100, "waitWhenFinished": true,
        "objects": [patch], "measurements": measurements,
    }));
    kperf.write("file.yaml", &file.to_string());
    let template = deployment("d-{{.Iteration}}").replace("replicas: 2", "replicas: 0");
    kperf.write("object.yaml", &template);
    kperf.write("patch.json", r#"{"spec": {"replicas": 2}}"#);
    let _ = kperf
        .run(&["run", "file.yaml", HEALTHY, "--output=json=r.json"])
        .assert_exit_code(0);
    let without_pause_ns = kperf.json("r.json")["length_ns"].as_u64().unwrap() - 1_000_000_000;
    let threshold =
        format!(r#"--threshold=pod_latency{{condition="Ready"}} max < {without_pause_ns}ns"#);
    let _ = kperf
        .run(&["merge", "r.json", &threshold])
        .assert_exit_code(0);
}

fn assert_bound_starts_at_request(workload: &Workload) {
    let kperf = kperf!();
    kperf.write("file.yaml", &workload.file.to_string());
    kperf.write("object.yaml", &workload.template);
    let _ = kperf
        .run(&["run", "file.yaml", HEALTHY, "--output=json=r.json"])
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    let mut distributions = report["distributions"].as_array().unwrap().iter();
    let ready = distributions
        .find(|latency| latency["labels"]["condition"] == "Ready")
        .unwrap();
    let above_samples = format!(
        "{}us",
        ready["times"]["max_ns"].as_u64().unwrap() / 1000 + 1
    );
    // The run usually takes less than the second by which the objects' own timestamps are uncertain.
    let run_length = format!("{}ns", report["length_ns"]);
    for (limit, result) in [(above_samples, "INCONCLUSIVE"), (run_length, "PASS")] {
        let threshold = format!("--threshold={} max < {limit}", workload.distribution);
        let text = kperf.run(&["merge", "r.json", &threshold]).text();
        assert!(text.contains(&format!("RESULT: {result}")), "{text}");
    }
}
