//! The lives of real resources: children at several levels, TTLs, suspensions, generated names, and states out of order.

use std::{
    collections::HashSet,
    fs,
    io::{BufRead as _, BufReader},
    sync::Arc,
    thread,
    time::Duration,
};

use kperf_control_plane::Client;
use kperf_tests::{
    Kperf, ProcessOutput, SimServer, kperf,
    report_assertions::{distribution, finding, metric},
};
use serde_json::{Value, json};

const COUNT: u64 = 3;
/// The planted delay of the controllers.
const DELAY: Duration = Duration::from_millis(400);

struct Cluster {
    kperf: Kperf,
    sim: SimServer,
}

impl Cluster {
    fn new() -> Self {
        let kperf = kperf!();
        let objects = "--objects=nodes=8,pods=0,configmaps=0";
        let sim = kperf.start_sim(&[objects, "--audit-log=audit.log"]);
        Self { kperf, sim }
    }

    fn client(&self) -> Client {
        Client::from_kubeconfig(&self.sim.kubeconfig).unwrap()
    }

    /// Calls `reconcile` once for each object of a core resource, when its metadata first has the field at `pointer`. Ends with the simulator.
    fn start_controller(
        &self,
        (resource, pointer): (&'static str, &'static str),
        reconcile: fn(&Client, &str) -> anyhow::Result<()>,
    ) {
        let client = Arc::new(self.client());
        let path = format!("/api/v1/{resource}?watch=true");
        let watch = client.open("GET", &path, &[], None, Duration::from_secs(300));
        let lines = BufReader::new(watch.unwrap().body).lines();
        thread::spawn(move || {
            let mut handled = HashSet::new();
            for line in lines.map_while(Result::ok) {
                let event: Value = serde_json::from_str(&line).unwrap_or_default();
                let metadata = &event["object"]["metadata"];
                let text = |key: &str| metadata[key].as_str().unwrap_or_default();
                if metadata.pointer(pointer).is_some() && handled.insert(text("uid").to_owned()) {
                    let (namespace, name) = (text("namespace"), text("name"));
                    let path = format!("/api/v1/namespaces/{namespace}/{resource}/{name}");
                    let client = Arc::clone(&client);
                    thread::spawn(move || reconcile(&client, &path));
                }
            }
        });
    }

    /// `args` starts with the command. Each entry of `keys` adds keys to the file.
    fn execute(&self, args: &[&str], keys: &[&Value]) -> ProcessOutput {
        let mut file = json!({"operator": "test", "timeout": "1m"});
        for (key, value) in keys.iter().flat_map(|keys| keys.as_object().unwrap()) {
            file[key] = value.clone();
        }
        self.kperf.write("o.yaml", &file.to_string());
        let kubeconfig = self.sim.kubeconfig();
        let common = ["o.yaml", "--kubeconfig", kubeconfig, "--output=json=r.json"];
        self.kperf.run(&[args, &common].concat())
    }

    #[track_caller]
    fn run(&self, flags: &[&str], keys: &[&Value], exit_code: i32) -> Value {
        // With a rate, a pause of the machine would delay the last create, and make the run inconclusive.
        let arrivals = json!({"count": COUNT, "rate": 0});
        let output = self.execute(&[&["run"], flags].concat(), &[keys, &[&arrivals]].concat());
        output.assert_exit_code(exit_code);
        self.kperf.json("r.json")
    }

    /// Asserts that no step has missing objects. The result of the search depends on the machine.
    #[track_caller]
    fn search(&self, keys: &Value) -> Value {
        // A busy machine sustains these rates too. After a failure, the search would take many more and longer steps.
        let args = ["search", "--from=5", "--to=6", "--step=1s"];
        let thresholds = json!({"thresholds": ["create_to_ready max < 1m"]});
        let output = self.execute(&args, &[keys, &thresholds]);
        let report = self.kperf.json("r.json");
        let mut all = report["distributions"].as_array().unwrap().iter();
        assert!(all.all(|latency| latency["missing"] == 0), "{output:?}");
        report
    }
}

fn batches_and_flow() -> [Value; 2] {
    [json!({}), json!({"lifetime": 0})]
}

fn pod() -> Value {
    json!({"apiVersion": "v1", "kind": "Pod"})
}

fn deployment() -> Value {
    let labels = json!({"app": "web-$index"});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web-$index"}, "spec": {
        "replicas": 2, "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "pause"}]}},
    }})
}

fn config_map() -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"}})
}

#[track_caller]
fn counts(report: &Value, name: &str) -> (u64, u64) {
    let latency = distribution(report, name);
    let count = |value: &Value| value.as_u64().unwrap();
    (
        count(&latency["times"]["count"]),
        count(&latency["missing"]),
    )
}

/// Returns a latency of a run, or of each step of a search.
fn latencies<'a>(report: &'a Value, name: &str) -> Vec<&'a Value> {
    let all = report["distributions"].as_array().unwrap().iter();
    all.filter(|latency| latency["name"] == name).collect()
}

#[track_caller]
fn assert_delayed(report: &Value, name: &str) {
    let latencies = latencies(report, name);
    assert!(!latencies.is_empty(), "no {name}");
    for latency in latencies {
        let min = Duration::from_nanos(latency["times"]["min_ns"].as_u64().unwrap());
        assert!(min >= DELAY && latency["missing"] == 0, "{latency}");
    }
}

#[track_caller]
fn assert_finding(report: &Value, code: &str, text: &str) {
    let message = finding(report, code).unwrap_or_default();
    assert!(message.contains(text), "{message}");
}

/// Deployments with generated names, which are ready when a pod is. A finalizer holds each pod.
fn deployments_with_held_pods() -> Value {
    let mut manifest = deployment();
    manifest["metadata"] = json!({"generateName": "web-"});
    manifest["spec"]["template"]["metadata"]["finalizers"] = json!(["example.com/hold"]);
    json!({"manifest": manifest, "ready": {"child": pod(), "condition": "Ready"}, "gone": {"child": pod()}})
}

fn release_after_delay(client: &Client, path: &str) -> anyhow::Result<()> {
    thread::sleep(DELAY);
    let patch = json!({"metadata": {"finalizers": null}});
    client.merge_patch(path, &patch).map(drop)
}

#[test]
fn gone_waits_for_the_pods_of_a_deployment() {
    let cluster = Cluster::new();
    cluster.start_controller(("pods", "/deletionTimestamp"), release_after_delay);
    let file = deployments_with_held_pods();
    let update = json!({"update": {"spec": {"revisionHistoryLimit": 1}}});
    for mode in batches_and_flow() {
        let report = cluster.run(&[], &[&file, &update, &mode], 0);
        for name in ["create_to_ready", "update_to_reconciled", "delete_to_gone"] {
            assert_eq!(counts(&report, name), (COUNT, 0), "{name}");
        }
        assert_delayed(&report, "delete_to_gone");
    }
    assert_delayed(&cluster.search(&file), "delete_to_gone");
    let preview = cluster.execute(&["run", "--dry-run"], &[&file, &update]);
    let text = preview.assert_exit_code(0).text();
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(words.contains("each Pod that it owns is gone"), "{text}");
    let left = cluster.client().get("/apis/apps/v1/deployments").unwrap();
    assert_eq!(left.json()["items"], json!([]));
}

#[test]
fn child_that_remains_is_named_only_with_gone() {
    let cluster = Cluster::new();
    let file = deployments_with_held_pods();
    // The timeout applies to the creates too, so they do not wait for the pods to start.
    let timeout = json!({"timeout": "5s", "ready": {"field": "/status/replicas", "equals": 2}});
    let report = cluster.run(&["--keep"], &[&file, &timeout], 3);
    assert_eq!(counts(&report, "delete_to_gone"), (0, COUNT));
    assert_finding(
        &report,
        "objects-missing",
        "is gone, but 2 Pod objects remain, such as web-",
    );
    let report = cluster.run(&["--keep"], &[&file, &json!({"gone": null})], 0);
    assert_eq!(counts(&report, "delete_to_gone"), (COUNT, 0));
}

#[test]
fn missing_child_is_explained() {
    let cluster = Cluster::new();
    let (mut unmatched, mut background) = (pod(), deployment());
    unmatched["selector"] = json!("app=other");
    let file = json!({"manifest": deployment(), "ready": {"condition": "Available"}, "gone": {"child": unmatched}});
    let report = cluster.run(&[], &[&file], 3);
    assert_finding(
        &report,
        "objects-missing",
        "no Pod matches the selector `app=other`",
    );

    background["metadata"]["name"] = json!("background");
    let file = json!({
        "setup": [{"manifest": background, "ready": true}], "timeout": "1s",
        "manifest": config_map(), "ready": {"child": pod(), "condition": "Ready"},
    });
    let report = cluster.run(&[], &[&file], 3);
    assert_finding(
        &report,
        "objects-missing",
        "is owned by ReplicaSet background-",
    );
    assert_finding(
        &report,
        "objects-missing",
        "Deployment background, which has no owner",
    );
}

fn jobs_with_ttl() -> Value {
    let manifest = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"generateName": "job-"}, "spec": {
        "ttlSecondsAfterFinished": 0,
        "template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "pause"}]}},
    }});
    json!({"manifest": manifest, "ready": {"condition": "Complete"}, "gone": {"child": pod()}})
}

#[test]
fn job_that_its_ttl_deletes_has_succeeded() {
    let cluster = Cluster::new();
    let threshold = json!({"thresholds": ["objects_unfinished <= 0"]});
    for mode in [json!({"idle": "100ms"}), json!({"lifetime": "1m"})] {
        let report = cluster.run(&[], &[&jobs_with_ttl(), &mode, &threshold], 0);
        assert_eq!(counts(&report, "create_to_ready"), (COUNT, 0));
        assert_eq!(metric(&report, "objects_failed", &[]), Some(0.0));
        let deletes = latencies(&report, "delete_to_gone");
        assert!(
            deletes.iter().all(|latency| latency["missing"] == 0),
            "{deletes:?}"
        );
    }
}

#[test]
fn search_step_starts_without_the_children_of_expired_objects() {
    let cluster = Cluster::new();
    cluster.start_controller(("pods", "/deletionTimestamp"), release_after_delay);
    let mut file = jobs_with_ttl();
    file["manifest"]["spec"]["template"]["metadata"] = json!({"finalizers": ["example.com/hold"]});
    file["lifetime"] = json!("1s");
    cluster.search(&file);
    let log = fs::read_to_string(cluster.kperf.path("audit.log")).unwrap();
    let (mut steps, mut held_pods) = (HashSet::new(), 0);
    for event in log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
    {
        match (
            event["verb"].as_str(),
            event["objectRef"]["resource"].as_str(),
        ) {
            (Some("create"), Some("jobs")) => {
                let step = &event["requestObject"]["metadata"]["labels"]["kperf-host-batch"];
                assert!(
                    !steps.insert(step.to_string()) || held_pods == 0,
                    "{held_pods} pods"
                );
                held_pods += 1;
            }
            (Some("patch"), Some("pods")) => held_pods -= 1,
            _ => {}
        }
    }
    assert!(steps.len() > 1, "{steps:?}");
}

#[test]
fn deletion_fails_without_a_ttl_or_before_readiness() {
    let cluster = Cluster::new();
    cluster.start_controller(
        ("configmaps", "/labels/kperf-host-batch"),
        |client, path| client.delete(path).map(drop),
    );
    let mut with_ttl = config_map();
    with_ttl["metadata"]["annotations"] = json!({"janitor/ttl": "1s"});
    let mut dns_record = config_map();
    dns_record["metadata"]["annotations"] = json!({"external-dns.alpha.kubernetes.io/ttl": "60"});
    for (manifest, field, failure) in [
        (&with_ttl, "/metadata/uid", None),
        (
            &with_ttl,
            "/data",
            Some("disappeared before they were ready"),
        ),
        (
            &dns_record,
            "/metadata/uid",
            Some("disappeared before the run deleted them"),
        ),
    ] {
        let file = json!({"manifest": manifest, "ready": {"field": field}, "lifetime": "1m"});
        let report = cluster.run(&[], &[&file], failure.map_or(0, |_| 3));
        assert_finding(&report, "objects-missing", failure.unwrap_or_default());
    }
}

#[test]
fn update_can_end_readiness() {
    let cluster = Cluster::new();
    let file = json!({
        "manifest": deployment(), "ready": {"field": "/status/readyReplicas", "equals": 2},
        "update": {"spec": {"replicas": 0}}, "readyAfterUpdate": false,
    });
    let updated =
        json!({"updated": {"field": "/status/observedGeneration", "equals": 2}, "lifetime": 0});
    for end in [json!({}), updated] {
        let report = cluster.run(&[], &[&file, &end], 0);
        assert_eq!(counts(&report, "update_to_reconciled"), (COUNT, 0));
    }
    // The update ends the first entry at once. Without the second, the updates could start before any object has a status.
    let ready =
        json!([{"field": "/spec/replicas", "equals": 2}, {"field": "/status/observedGeneration"}]);
    let control = json!({"readyAfterUpdate": null, "ready": ready, "timeout": "5s"});
    let report = cluster.run(&[], &[&file, &control], 3);
    assert_finding(&report, "objects-missing", "`readyAfterUpdate: false`");
}

#[test]
fn object_that_is_ready_before_a_milestone_has_no_latency_for_that_interval() {
    let cluster = Cluster::new();
    cluster.start_controller(
        ("configmaps", "/labels/kperf-host-batch"),
        |client, path| {
            client.merge_patch(path, &json!({"data": {"first": "yes"}}))?;
            // Events that a paused run reads together have no order.
            thread::sleep(Duration::from_secs(2));
            client
                .merge_patch(path, &json!({"data": {"second": "yes"}}))
                .map(drop)
        },
    );
    let file = |milestone: &str, ready: &str, lifetime: &str| {
        json!({
            "manifest": config_map(), "milestones": [{"name": "synced", "field": milestone}], "ready": {"field": ready},
            "thresholds": ["synced_to_ready max < 1m"],
            "lifetime": lifetime,
        })
    };
    // The ready objects must exist until the second patch.
    let report = cluster.run(&[], &[&file("/data/second", "/data/first", "5s")], 3);
    assert_eq!(counts(&report, "synced_to_ready"), (0, COUNT));
    assert_delayed(&report, "create_to_synced");
    assert_finding(
        &report,
        "not-measured",
        "3 of 3 objects reached `ready` before `synced`",
    );
    let report = cluster.run(&[], &[&file("/data/first", "/data/second", "0s")], 0);
    assert_eq!(counts(&report, "synced_to_ready"), (COUNT, 0));
}
