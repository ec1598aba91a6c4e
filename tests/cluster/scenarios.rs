//! Scenarios and warm-ups whose load comes from runner pods. Real kwok simulates the pool's nodes, and the test kubelet
//! runs kwok and the runners as local processes.

use std::time::{SystemTime, UNIX_EPOCH};

use kperf_tests::{Kperf, Program, kperf};
use serde_json::{Value, json};

use crate::{
    admin,
    processes::{World, alone},
};

const NAMESPACE: &str = "runnergroups-kperf-io";
const JOBS: &str = "/apis/batch/v1/namespaces/runnergroups-kperf-io/jobs";

/// Waits for the Job of the scenario's runner group and returns it.
#[track_caller]
fn job(world: &World, scenario: &mut Program) -> Value {
    scenario.until("a runner group", || {
        let named = |job: &Value| {
            job["metadata"]["name"]
                .as_str()
                .unwrap()
                .starts_with("load-")
        };
        let mut jobs = world.items(JOBS).into_iter();
        jobs.find(named).ok_or_else(|| "no Job".to_owned())
    })
}

#[track_caller]
fn assert_no_runners(world: &World) {
    for path in [
        "/api/v1/configmaps",
        "/api/v1/pods",
        "/api/v1/serviceaccounts",
        "/apis/batch/v1/jobs",
        "/apis/rbac.authorization.k8s.io/v1/clusterroles",
        "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
        "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas",
    ] {
        let left = world.items(&format!(
            "{path}?labelSelector=kperf-host.io%2Frunner-group"
        ));
        assert_eq!(left, Vec::<Value>::new(), "{path}");
    }
    let namespace = format!("/api/v1/namespaces/{NAMESPACE}");
    assert_eq!(world.client().get(&namespace).unwrap().status, 404);
}

/// Starts a shortened scenario with two runners.
fn scenario(kperf: &Kperf, kubeconfig: &str, total: &str) -> Program {
    let words = "bench node10_job1_pod100 --runner-image kperf-host:test --runner-flowcontrol workload-low:500 \
                 --rg-affinity pool=load --runners 2 --nodes 2 --pods 10 --result result.json \
                 --output json=report.json --total";
    let mut words: Vec<&str> = words.split_whitespace().collect();
    words.extend([total, "--kubeconfig", kubeconfig]);
    kperf.start(&words)
}

/// Both run concurrently, as if started by two users. The namespace is deleted with the last group.
#[test]
fn a_scenario_and_a_warm_up_from_pods_of_the_cluster() {
    let Some(world) = alone() else { return };
    let kperf = kperf!();
    let kubeconfig = &admin(&world.plane);
    let mut running = scenario(&kperf, kubeconfig, "60");
    let words = "warmup --runner-image kperf-host:test --rg-affinity pool=load --runner-flowcontrol workload-low:600 \
                 --runners 2 --nodes 2 --pods 5 --parallelism 5 --total 60 --rate 10 \
                 --core-warmup-ready-threshold 1000 -o json --kubeconfig";
    let mut words: Vec<&str> = words.split_whitespace().collect();
    words.push(kubeconfig);

    // Capture the objects during the run. Start the warm-up after the Job is found, because its group has the same name
    // prefix.
    let job = job(&world, &mut running);
    let mut warming = kperf.start(&words);
    let group = job["metadata"]["name"].as_str().unwrap().to_owned();
    let selector = format!("labelSelector=kperf-host.io%2Frunner-group%3D{group}");
    let of = |path: &str| world.items(&format!("{path}?{selector}"));
    let roles = of("/apis/rbac.authorization.k8s.io/v1/clusterroles");
    let schemas = of("/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas");
    // Wait for both processes before any assertion, so that neither keeps running during the next test.
    let (ran, warmed) = (running.end(), warming.end());
    let logs = world.logs(&format!("/api/v1/namespaces/{NAMESPACE}/pods"));
    let (ran, warmed) = (ran.expect(0), warmed.expect(0));

    // Expect two pods with the node affinity, a service account that may only list, and the FlowSchema's precedence.
    assert_eq!(job["spec"]["completions"], 2);
    let pod = &job["spec"]["template"]["spec"];
    assert_eq!(pod["containers"][0]["image"], "kperf-host:test");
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
    let list =
        |resource: &str| json!({"apiGroups": [""], "resources": [resource], "verbs": ["list"]});
    assert_eq!(rules, [&list("events"), &list("pods")]);
    assert_eq!(schemas[0]["spec"]["matchingPrecedence"], 500);

    assert!(
        ran.stdout.contains("120 of 120 requests succeeded"),
        "{}",
        ran.stdout
    );
    let whole = kperf.json("result.json");
    assert_eq!(whole["loadSpec"]["count"], 2);
    assert_eq!(whole["loadSpec"]["nodeAffinity"], json!({"pool": ["load"]}));
    assert_eq!(whole["result"]["total"], 120, "{whole:#}\n{logs}");
    assert_eq!(
        whole["result"]["percentileLatencies"]
            .as_array()
            .unwrap()
            .len(),
        6
    );
    let runners = &whole["info"]["runners"][0];
    assert_eq!(
        (&runners["place"], &runners["reported"]),
        (&json!("cluster"), &json!(2))
    );
    let report = kperf.json("report.json");
    assert_eq!(report["phases"][0]["overall"]["sent"], 120);
    let result: Value = serde_json::from_str(&warmed.stdout).unwrap();
    assert_eq!(result["requests"], 120, "{result:#}\n{}", warmed.stderr);
    assert_no_runners(&world);
    kperf.assert_clean(kubeconfig, Some(&ran.run_id()));
    world.assert_nothing_of_pools();
}

/// After Ctrl-C, the runners report partial results and are deleted.
#[test]
fn an_interrupted_scenario_takes_its_runners_along() {
    let Some(world) = alone() else { return };
    let kperf = kperf!();
    let mut running = scenario(&kperf, &admin(&world.plane), "100000");
    let job = job(&world, &mut running);
    let start = format!(
        "/api/v1/namespaces/{NAMESPACE}/configmaps/{}.start",
        job["metadata"]["name"].as_str().unwrap()
    );
    running.until("both runners have sent requests", || {
        let answer = world.client().get(&start).unwrap();
        let start: Value =
            serde_json::from_str(answer.json()["data"]["start"].as_str().unwrap_or_default())
                .map_err(|why| why.to_string())?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        // Allow two seconds of load at 10 req/s.
        let begun = start["start_unix_us"].as_u64().unwrap() + 2_000_000;
        let is_so = u128::from(begun) < now.as_micros();
        is_so.then_some(()).ok_or(start.to_string())
    });
    running.interrupt();
    let said = running.end().expect(130).stderr;
    let whole = kperf.json("result.json");
    assert!(
        whole["result"]["total"].as_u64().unwrap() > 0,
        "{said}\n{whole:#}"
    );
    assert_eq!(
        whole["info"]["runners"][0]["reported"], 2,
        "{said}\n{whole:#}"
    );
    assert_no_runners(&world);
    world.assert_nothing_of_pools();
}

/// SIGKILL prevents any cleanup. `cleanup` finds the runners, the node pool and the namespaces by run ID and deletes
/// them.
#[test]
fn a_killed_scenario_is_cleaned_up_after_with_its_runners() {
    let Some(world) = alone() else { return };
    let kperf = kperf!();
    let kubeconfig = &admin(&world.plane);
    let mut running = scenario(&kperf, kubeconfig, "100000");
    let job = job(&world, &mut running);
    running.kill();
    // Add two pods with a grace period of one hour: one with the run label and one without.
    let nodes = world.items("/api/v1/nodes");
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
                "containers": [{"name": "c", "image": "i"}],
            },
        });
        let pods = "/api/v1/namespaces/job1pod100/pods";
        world.client().post(pods, &pod).unwrap().success().unwrap();
    }

    let listed = kperf
        .run(&["cleanup", "--list", "--kubeconfig", kubeconfig])
        .expect(0)
        .stdout;
    let labels = &job["metadata"]["labels"];
    let run = labels["kperf-host.io/outer-run"].as_str().unwrap();
    let group = job["metadata"]["name"].as_str().unwrap();
    assert!(listed.starts_with(&format!("{run}\t")), "{listed}");
    let left = format!("\tjob1pod100,runnergroup/{group},nodepool/node10job1pod100\n");
    assert!(listed.ends_with(&left), "{listed}");
    kperf
        .run(&["cleanup", "--run", run, "--kubeconfig", kubeconfig])
        .expect(0)
        .says(&["deleted node pool node10job1pod100 with 2 nodes"]);
    assert_no_runners(&world);
    kperf.assert_clean(kubeconfig, Some(run));
    world.assert_nothing_of_pools();
}

/// An end-to-end scenario with nodes simulated by real kwok, the real Job controller and a real API server.
#[test]
fn node10_job1_pod100_on_virtual_nodes() {
    let Some(world) = alone() else { return };
    let kperf = kperf!();
    let kubeconfig = &admin(&world.plane);
    let ran = kperf
        .run(&[
            "bench",
            "--kubeconfig",
            kubeconfig,
            "node10_job1_pod100",
            "--total",
            "350",
            "--pods",
            "20",
            "--parallelism",
            "20",
            "--result",
            "result.json",
            "--output",
            "json=report.json",
        ])
        .expect(0);
    println!("{}", ran.stdout);

    let whole = kperf.json("result.json");
    assert_eq!(whole["result"]["total"], 350, "{whole:#}");
    assert_eq!(whole["loadSpec"]["count"], 1);
    let cores = whole["info"]["apiserver"]["cores"]["after"].as_object();
    let cores = cores.unwrap();
    assert!(!cores.is_empty(), "{whole:#}");
    assert!(cores.values().all(|cores| cores.as_u64() > Some(0)));
    let by_url = whole["result"]["percentileLatenciesByURL"]
        .as_object()
        .unwrap();
    assert_eq!(by_url.len(), 3, "{by_url:#?}");
    // At least one Job was created, completed on the virtual nodes, and was deleted.
    let report = kperf.json("report.json");
    let metrics = report["metrics"].as_array().unwrap();
    let completed = metrics.iter().find(|m| m["name"] == "jobs_completed");
    assert!(
        completed.unwrap()["value"].as_f64() >= Some(1.0),
        "{metrics:#?}"
    );

    kperf.assert_clean(kubeconfig, Some(&ran.run_id()));
    world.assert_nothing_of_pools();
}
