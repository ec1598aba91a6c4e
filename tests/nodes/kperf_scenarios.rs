//! `bench` scenarios: kwok runs in a pod and simulates the pool's nodes, and runner pods send the load.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{BufRead as _, BufReader, Seek as _, SeekFrom},
    path::Path,
};

use kperf_tests::{
    ChildProcess, Kperf, kperf,
    rbac::{OPTIONAL, RUNNER_GROUPS, Roles, SCENARIOS},
    report_assertions::{finding, metric},
};
use serde_json::{Value, json};

use crate::{
    cluster::{self, Cluster, images, under_both_policies},
    polling::{eventually, with_backoff},
};

pub(crate) const NAMESPACE: &str = "runnergroups-kperf-io";
const JOBS: &str = "/apis/batch/v1/namespaces/runnergroups-kperf-io/jobs";
const FLOW_SCHEMAS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
/// URL-encoded.
const GROUP_LABEL: &str = "kperf-host.io%2Frunner-group";

/// Waits for the Job of the scenario's runner group and returns it. The precedence of its FlowSchema distinguishes the
/// group from that of a concurrent warm-up.
#[track_caller]
fn wait_for_runner_job(cluster: &Cluster, scenario: &mut ChildProcess) -> Value {
    scenario.wait_until(
        "a runner group",
        with_backoff(|| {
            let schemas = cluster.items(&format!("{FLOW_SCHEMAS}?labelSelector={GROUP_LABEL}"));
            let schema = schemas
                .iter()
                .find(|schema| schema["spec"]["matchingPrecedence"] == 500)
                .ok_or("no FlowSchema with the precedence 500")?;
            let group = schema["metadata"]["labels"]["kperf-host.io/runner-group"].as_str();
            let mut jobs = cluster.items(&format!(
                "{JOBS}?labelSelector={GROUP_LABEL}%3D{}",
                group.unwrap()
            ));
            jobs.pop().ok_or_else(|| "no Job".to_owned())
        }),
    )
}

/// Waits until the API server has served a list request of each runner of `job`. Runners list only during the load.
#[track_caller]
fn wait_for_load(audit_log: &Path, job: &Value, scenario: &mut ChildProcess) {
    let account = job["spec"]["template"]["spec"]["serviceAccountName"].as_str();
    let user = format!("system:serviceaccount:{NAMESPACE}:{}", account.unwrap());
    // Each poll reads only the new lines. A partly written line is lost, but the load sends more requests.
    let mut log = BufReader::new(File::open(audit_log).unwrap());
    log.seek(SeekFrom::End(0)).unwrap();
    let mut pods = BTreeSet::new();
    scenario.wait_until(
        "each runner has sent a request",
        with_backoff(|| {
            let lines = (&mut log).lines().map_while(Result::ok);
            let events = lines
                .filter(|line| line.contains(&user))
                .filter_map(|line| serde_json::from_str::<Value>(&line).ok())
                .filter(|event| event["user"]["username"] == *user)
                .filter(|event| event["verb"] == "list" && event["responseStatus"]["code"] == 200);
            pods.extend(events.map(|event| {
                event["user"]["extra"]["authentication.kubernetes.io/pod-name"].to_string()
            }));
            (job["spec"]["completions"] == pods.len())
                .then_some(())
                .ok_or_else(|| format!("requests from {pods:?}"))
        }),
    );
}

#[track_caller]
pub(crate) fn assert_no_runners(cluster: &Cluster) {
    for path in [
        "/api/v1/configmaps",
        "/api/v1/pods",
        "/api/v1/serviceaccounts",
        "/apis/batch/v1/jobs",
        "/apis/rbac.authorization.k8s.io/v1/clusterroles",
        "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
        FLOW_SCHEMAS,
    ] {
        let leftovers = cluster.items(&format!("{path}?labelSelector={GROUP_LABEL}"));
        assert_eq!(leftovers, Vec::<Value>::new(), "{path}");
    }
    let namespace = format!("/api/v1/namespaces/{NAMESPACE}");
    assert_eq!(cluster.client().get(&namespace).unwrap().status, 404);
}

/// Starts a shortened scenario with two runners.
fn start_scenario(kperf: &Kperf, kubeconfig: &str, total: &str) -> ChildProcess {
    let args = "bench node10_job1_pod100 --runner-flowcontrol workload-low:500 \
                 --rg-affinity pool=load --runners 2 --nodes 2 --pods 2 --result result.json \
                 --output json=report.json --total";
    let mut args: Vec<&str> = args.split_whitespace().collect();
    args.extend([
        total,
        "--runner-image",
        images::KPERF_HOST,
        "--kubeconfig",
        kubeconfig,
    ]);
    kperf.start(&args)
}

under_both_policies!(scenario_and_warmup_run_concurrently, exclusive);

/// Both commands have only the roles in `docs/reference/rbac.md`. The runners' namespace is deleted with the last group.
fn scenario_and_warmup_run_concurrently(cluster: &Cluster) {
    let kperf = kperf!();
    let required_roles = || Roles::for_command(SCENARIOS).with_role(RUNNER_GROUPS);
    // The scenario reads the API server's cores from `/metrics`. The warm-up runs without the optional permissions.
    let (bench_roles, warmup_roles) = (required_roles().with_role(OPTIONAL), required_roles());
    let bench_kubeconfig =
        &cluster.kubeconfig_with_rules("bench", &bench_roles.cluster_rules(), &[]);
    let warmup_kubeconfig =
        &cluster.kubeconfig_with_rules("warmup", &warmup_roles.cluster_rules(), &[]);
    let mut running = start_scenario(&kperf, bench_kubeconfig, "60");
    let args = "warmup --rg-affinity pool=load --runner-flowcontrol workload-low:600 \
                 --runners 2 --nodes 2 --pods 5 --parallelism 5 --total 60 --rate 10 \
                 --core-warmup-ready-threshold 1000 -o json --kubeconfig";
    let mut args: Vec<&str> = args.split_whitespace().collect();
    args.extend([warmup_kubeconfig, "--runner-image", images::KPERF_HOST]);
    // Start both commands together, so that neither creates its group while the other deletes the runners' namespace.
    let mut warmup = kperf.start(&args);

    // Capture the objects during the run.
    let job = wait_for_runner_job(cluster, &mut running);
    let group = job["metadata"]["name"].as_str().unwrap();
    let roles = cluster.items(&format!(
        "/apis/rbac.authorization.k8s.io/v1/clusterroles?labelSelector={GROUP_LABEL}%3D{group}"
    ));
    // Wait for both processes before any assertion, so that neither keeps running during the next test.
    let (output, warmup_output) = (running.wait(), warmup.wait());
    let logs = cluster.logs(&format!("/api/v1/namespaces/{NAMESPACE}/pods"));
    let (output, warmup_output) = (
        output.assert_exit_code(0),
        warmup_output.assert_exit_code(0),
    );

    // Expect two pods with the node affinity, and a service account that may only list.
    assert_eq!(job["spec"]["completions"], 2);
    let pod = &job["spec"]["template"]["spec"];
    assert_eq!(pod["containers"][0]["image"], images::KPERF_HOST);
    let affinity = pod["affinity"].to_string();
    assert!(
        affinity.contains("pool") && affinity.contains("load"),
        "{affinity}"
    );
    // The rules may be in one role or in several; only the permissions matter.
    let mut rules: Vec<&Value> = roles
        .iter()
        .flat_map(|role| role["rules"].as_array().unwrap())
        .collect();
    rules.sort_by_key(|rule| rule.to_string());
    let list_rule =
        |resource: &str| json!({"apiGroups": [""], "resources": [resource], "verbs": ["list"]});
    assert_eq!(rules, [&list_rule("events"), &list_rule("pods")]);

    assert!(
        output.text().contains("120 of 120 requests succeeded"),
        "{}",
        output.stdout
    );
    let result_file = kperf.json("result.json");
    assert_eq!(result_file["loadSpec"]["count"], 2);
    assert_eq!(
        result_file["loadSpec"]["nodeAffinity"],
        json!({"pool": ["load"]})
    );
    assert_eq!(
        result_file["result"]["total"], 120,
        "{result_file:#}\n{logs}"
    );
    assert_eq!(
        result_file["result"]["percentileLatencies"]
            .as_array()
            .unwrap()
            .len(),
        6
    );
    let runners = &result_file["info"]["runners"][0];
    assert_eq!(
        (&runners["place"], &runners["reported"]),
        (&json!("cluster"), &json!(2))
    );
    let report = kperf.json("report.json");
    assert_eq!(report["phases"][0]["overall"]["sent"], 120);
    // kwok delays each stage of a pod by up to 5 s, so the Job rarely completes. The run passes because a pod has run.
    let jobs_begun = metric(&report, "jobs_begun", &[]);
    assert!(jobs_begun >= Some(1.0), "{jobs_begun:?}");
    assert_eq!(finding(&report, "benchmark/pods-not-starting"), None);
    let cores = result_file["info"]["apiserver"]["cores"]["after"]
        .as_object()
        .unwrap();
    assert!(!cores.is_empty(), "{result_file:#}");
    assert!(cores.values().all(|cores| cores.as_u64() > Some(0)));
    let result: Value = serde_json::from_str(&warmup_output.stdout).unwrap();
    assert_eq!(
        result["requests"], 120,
        "{result:#}\n{}",
        warmup_output.stderr
    );
    assert_no_runners(cluster);
    kperf.assert_no_leftovers(cluster.kubeconfig(), Some(&output.run_id()));
    cluster.assert_no_node_pools();
    let log = cluster.audit_log();
    bench_roles.assert_no_unexpected_denials(&log, &cluster.user_name(bench_kubeconfig));
    warmup_roles.assert_no_unexpected_denials(&log, &cluster.user_name(warmup_kubeconfig));
}

/// The scenario replaces its Job only after the Job has completed.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn scenario_completes_its_job_on_virtual_nodes_under_privileged_default() {
    let cluster = cluster::privileged_exclusive();
    let kperf = kperf!();
    let args = "bench node10_job1_pod100 --total 3000 --nodes 2 --pods 2 --kubeconfig";
    let args: Vec<&str> = args.split(' ').chain([cluster.kubeconfig()]).collect();
    let mut running = kperf.start(&args);
    let mut job_uids = BTreeSet::new();
    running.wait_until(
        "the scenario has replaced its first Job",
        with_backoff(|| {
            let jobs = cluster.items("/apis/batch/v1/namespaces/job1pod100/jobs");
            job_uids.extend(jobs.iter().map(|job| job["metadata"]["uid"].to_string()));
            (job_uids.len() > 1)
                .then_some(())
                .ok_or(format!("{jobs:?}"))
        }),
    );
    running.interrupt();
    let _ = running.wait().assert_exit_code(130);
    cluster.assert_no_node_pools();
}

/// After Ctrl-C, the runners report partial results and are deleted.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn interrupted_scenario_collects_reports_and_deletes_runners_under_privileged_default() {
    let cluster = cluster::privileged_exclusive();
    let audit_log = cluster.audit_log();
    let kperf = kperf!();
    let mut running = start_scenario(&kperf, cluster.kubeconfig(), "100000");
    let job = wait_for_runner_job(&cluster, &mut running);
    wait_for_load(&audit_log, &job, &mut running);
    running.interrupt();
    let stderr = running.wait().assert_exit_code(130).stderr;
    let result_file = kperf.json("result.json");
    assert!(
        result_file["result"]["total"].as_u64().unwrap() > 0,
        "{stderr}\n{result_file:#}"
    );
    assert_eq!(
        result_file["info"]["runners"][0]["reported"], 2,
        "{stderr}\n{result_file:#}"
    );
    assert_no_runners(&cluster);
    cluster.assert_no_node_pools();
}

/// SIGKILL prevents any cleanup. `cleanup` finds the runners, the node pool and the namespaces by run ID and deletes
/// them.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn cleanup_deletes_leftovers_of_killed_scenario_under_privileged_default() {
    let cluster = cluster::privileged_exclusive();
    let kperf = kperf!();
    let kubeconfig = cluster.kubeconfig();
    let mut running = start_scenario(&kperf, kubeconfig, "100000");
    let job = wait_for_runner_job(&cluster, &mut running);
    running.kill();
    // Add two pods with a grace period of one hour: one with the run label and one without.
    let nodes = cluster.items("/api/v1/nodes");
    let names = nodes
        .iter()
        .filter_map(|node| node["metadata"]["name"].as_str());
    let node = names
        .into_iter()
        .find(|name| name.starts_with("node10job1pod100"));
    let labels = json!({"kperf-host.io/run": job["metadata"]["labels"]["kperf-host.io/outer-run"]});
    for (name, labels) in [("slow", json!({})), ("slow-too", labels)] {
        let pod = json!({
            "metadata": {"name": name, "labels": labels},
            "spec": {
                "nodeName": node.unwrap(),
                "terminationGracePeriodSeconds": 3600,
                "containers": [{"name": "c", "image": "i", "securityContext": {
                    "runAsNonRoot": true,
                    "allowPrivilegeEscalation": false,
                    "capabilities": {"drop": ["ALL"]},
                    "seccompProfile": {"type": "RuntimeDefault"},
                }}],
            },
        });
        let pods = "/api/v1/namespaces/job1pod100/pods";
        cluster
            .client()
            .post(pods, &pod)
            .unwrap()
            .error_for_status()
            .unwrap();
    }

    let listed = kperf
        .run(&["cleanup", "--list", "--kubeconfig", kubeconfig])
        .assert_exit_code(0)
        .stdout;
    let labels = &job["metadata"]["labels"];
    let run_id = labels["kperf-host.io/outer-run"].as_str().unwrap();
    let group = job["metadata"]["name"].as_str().unwrap();
    assert!(listed.starts_with(&format!("{run_id}\t")), "{listed}");
    let leftovers = format!("\tjob1pod100,runnergroup/{group},nodepool/node10job1pod100\n");
    assert!(listed.ends_with(&leftovers), "{listed}");
    kperf
        .run(&["cleanup", "--run", run_id, "--kubeconfig", kubeconfig])
        .assert_exit_code(0)
        .assert_stderr_contains(&["deleted node pool node10job1pod100 with 2 nodes"]);
    assert_no_runners(&cluster);
    kperf.assert_no_leftovers(kubeconfig, Some(run_id));
    cluster.assert_no_node_pools();
}

/// The load ends before the host would notice the stalled Job, so the scenario itself must check that a pod has run.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn scenario_fails_if_the_pods_of_its_job_are_rejected() {
    let cluster = cluster::restricted_exclusive();
    let name = cluster.unique_name("deny-job-pods");
    let group = "/apis/admissionregistration.k8s.io/v1";
    let collections = [
        "validatingadmissionpolicies",
        "validatingadmissionpolicybindings",
    ];
    let specs = [
        json!({
            "matchConstraints": {
                "objectSelector": {"matchLabels": {"app": "fake-pod"}},
                "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
            },
            "validations": [{"expression": "false", "message": "no fake pods", "reason": "Forbidden"}],
        }),
        json!({"policyName": name, "validationActions": ["Deny"]}),
    ];
    for (collection, spec) in collections.iter().zip(specs) {
        cluster.create(
            &format!("{group}/{collection}"),
            &json!({"metadata": {"name": name}, "spec": spec}),
        );
    }
    let pod = json!({
        "metadata": {"name": "probe", "labels": {"app": "fake-pod"}},
        "spec": {"containers": [{"name": "c", "image": "i", "securityContext": {
            "runAsNonRoot": true,
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        }}]},
    });
    eventually("the policy is in effect", || {
        let response = cluster
            .client()
            .post("/api/v1/namespaces/default/pods?dryRun=All", &pod)
            .unwrap();
        response
            .text
            .contains("no fake pods")
            .then_some(())
            .ok_or(response.text)
    });

    let kperf = kperf!();
    let args =
        "bench node10_job1_pod100 --nodes 1 --total 10 --output json=report.json --kubeconfig";
    let args: Vec<&str> = args.split(' ').chain([cluster.kubeconfig()]).collect();
    let output = kperf.run(&args);
    for collection in collections {
        cluster
            .kubectl(&["delete", collection, &name])
            .assert_exit_code(0);
    }

    output.assert_exit_code(3);
    let report = kperf.json("report.json");
    let reason = finding(&report, "benchmark/failed").unwrap();
    assert!(
        reason.contains("Job/batchjobs") && reason.contains("no fake pods"),
        "{reason}"
    );
    cluster.assert_no_node_pools();
}
