//! Runner groups on a real control plane, whose pods run as local processes of the binary under test.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_control_plane::Client;
use kperf_tests::{
    Kperf, Ran, eventually, kperf,
    runner_group::{mixed, runners, starts},
    signal,
};
use serde_json::{Value, json};

use crate::{
    admin,
    processes::{NODES, World, alone},
};

const NAMESPACE: &str = "runnergroups-kperf-io";

impl World {
    /// Asserts through the API that no object has a runner group label and that the namespace is deleted.
    #[track_caller]
    fn assert_nothing_left(&self) {
        for resource in [
            "/api/v1/configmaps",
            "/api/v1/pods",
            "/api/v1/serviceaccounts",
            "/apis/batch/v1/jobs",
            "/apis/rbac.authorization.k8s.io/v1/roles",
            "/apis/rbac.authorization.k8s.io/v1/rolebindings",
            "/apis/rbac.authorization.k8s.io/v1/clusterroles",
            "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
            "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas",
        ] {
            let path = format!("{resource}?labelSelector=kperf-host.io%2Frunner-group");
            assert_eq!(self.items(&path), Vec::<Value>::new(), "{resource}");
        }
        let namespace = self
            .client()
            .get(&format!("/api/v1/namespaces/{NAMESPACE}"))
            .unwrap();
        assert_eq!(namespace.status, 404, "{}", namespace.text);
    }

    /// Returns the logs of all runners of a group, for failure messages.
    fn logs_of(&self, group: &str) -> String {
        let selector = format!("labelSelector=kperf-host.io%2Frunner-group%3D{group}");
        self.logs(&format!("/api/v1/namespaces/{NAMESPACE}/pods?{selector}"))
    }

    /// Returns a client that authenticates as the service account.
    fn as_account(&self, account: &str, folder: &Path) -> Client {
        Client::from_kubeconfig(&self.kubeconfig_of(NAMESPACE, account, folder)).unwrap()
    }

    fn kubeconfig_of(&self, namespace: &str, account: &str, folder: &Path) -> PathBuf {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token");
        let request =
            json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}});
        let answer = self.client().post(&path, &request).unwrap();
        let answer = answer.success().unwrap().json();
        let kubeconfig = json!({
            "current-context": "c",
            "clusters": [{"name": "c", "cluster": {
                "server": self.plane.url(), "certificate-authority": self.plane.ca_file(),
            }}],
            "users": [{"name": "c", "user": {"token": answer["status"]["token"]}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
        });
        let file = folder.join(account);
        fs::write(&file, kubeconfig.to_string()).unwrap();
        file
    }

    /// Creates a service account that may only delete groups whose load stays in one namespace, and returns its
    /// kubeconfig.
    fn remover(&self, folder: &Path) -> PathBuf {
        let make = |path: &str, object: Value| {
            self.client()
                .post(path, &object)
                .unwrap()
                .success()
                .unwrap();
        };
        let rbac = "/apis/rbac.authorization.k8s.io/v1";
        let remove = json!(["get", "list", "deletecollection"]);
        let subject =
            json!([{"kind": "ServiceAccount", "name": "remover", "namespace": "default"}]);
        let metadata = json!({"name": "remover"});
        make(
            "/api/v1/namespaces/default/serviceaccounts",
            json!({"metadata": metadata}),
        );
        let group = "rbac.authorization.k8s.io";
        let of_rbac = json!({
            "apiGroups": [group], "resources": ["roles", "rolebindings"], "verbs": remove,
        });
        let own = json!([
            {"apiGroups": [""], "resources": ["configmaps", "pods", "serviceaccounts"], "verbs": remove},
            {"apiGroups": ["batch"], "resources": ["jobs"], "verbs": remove},
            of_rbac,
        ]);
        for (namespace, rules) in [(NAMESPACE, own), ("ns-0", json!([of_rbac]))] {
            let place = format!("{rbac}/namespaces/{namespace}");
            make(
                &format!("{place}/roles"),
                json!({"metadata": metadata, "rules": rules}),
            );
            let role = json!({"apiGroup": group, "kind": "Role", "name": "remover"});
            make(
                &format!("{place}/rolebindings"),
                json!({"metadata": metadata, "roleRef": role, "subjects": subject}),
            );
        }
        let rules = json!([{
            "apiGroups": ["flowcontrol.apiserver.k8s.io"], "resources": ["flowschemas"],
            "verbs": remove,
        }]);
        make(
            &format!("{rbac}/clusterroles"),
            json!({"metadata": metadata, "rules": rules}),
        );
        let role = json!({"apiGroup": group, "kind": "ClusterRole", "name": "remover"});
        make(
            &format!("{rbac}/clusterrolebindings"),
            json!({"metadata": metadata, "roleRef": role, "subjects": subject}),
        );
        self.kubeconfig_of("default", "remover", folder)
    }
}

/// Runs `rg` with `--kubeconfig` before the subcommand, as kperf accepts it.
fn run(kperf: &Kperf, world: &World, words: &[&str]) -> Ran {
    let before = ["rg", "--kubeconfig", &admin(&world.plane)];
    let words: Vec<&str> = before.iter().chain(words).copied().collect();
    kperf.run(&words)
}

fn status(kperf: &Kperf, world: &World, group: &str) -> Value {
    let ran = run(kperf, world, &["status", group, "--output", "json"]).expect(0);
    let statuses: Value = serde_json::from_str(&ran.stdout).unwrap();
    statuses[0].clone()
}

#[test]
fn two_groups_one_of_which_loses_a_runner() {
    let Some(world) = alone() else { return };
    let world = &*world;
    let kperf = kperf!();
    // Run for six seconds, which leaves time to poll the status and kill a runner.
    mixed(&kperf, |text| {
        text.replace("rate: 40", "rate: 20")
            .replace("total: 200", "total: 120")
    });
    kperf.write(
        "nodes.yaml",
        "count: 2\nnodeAffinity: {pool: [load]}\nloadProfile:\n  version: 1\n  specs:\n    - rate: 20\n      total: 60\n      conns: 1\n      client: 4\n      requests:\n        - {shares: 1, staleList: {version: v1, resource: nodes}}\n",
    );
    let made = run(
        &kperf,
        world,
        &[
            "run",
            "--runner-image",
            "kperf-host:test",
            "--runnergroup",
            "mixed.yaml",
            "--runnergroup",
            "nodes.yaml",
            "--runner-flowcontrol",
            "workload-low:500",
        ],
    )
    .expect(0);
    made.says(&[
        "created runner group mixed in",
        "created runner group nodes in",
    ]);

    // A second group with the same name is rejected, and the first group is unaffected.
    run(
        &kperf,
        world,
        &["run", "--runner-image=x", "--runnergroup=mixed.yaml"],
    )
    .expect(2)
    .says(&["runner group mixed already exists in namespace runnergroups-kperf-io"]);

    // Kill one runner after all runners have started.
    eventually("five runners are ready", || {
        let status = status(&kperf, world, "mixed");
        if status["ready"] == 5 {
            assert_eq!(status["state"], "running", "{status:#}");
            return Ok(());
        }
        Err(format!("{status:#}\n{}", world.logs_of("mixed")))
    });
    eventually("the runners start", || {
        let path = format!("/api/v1/namespaces/{NAMESPACE}/configmaps/mixed.start");
        let start = world.get(&path)["data"]["start"].clone();
        let start: Value = serde_json::from_str(start.as_str().unwrap_or_default())
            .map_err(|why| format!("{why}\n{}", world.logs_of("mixed")))?;
        assert_eq!(start["ready"], 5, "{start}");
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let begun = u128::from(start["start_unix_us"].as_u64().unwrap()) < now.as_micros();
        begun.then_some(()).ok_or(start.to_string())
    });
    let killed = runners("mixed-3-");
    let [killed] = killed.as_slice() else {
        panic!("{killed:?}\n{}", world.logs_of("mixed"));
    };
    signal(killed.id, "KILL");

    let table = run(&kperf, world, &["status"]).expect(0).stdout;
    let lines: Vec<Vec<&str>> = table
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();
    assert_eq!(
        lines[0],
        [
            "NAME",
            "COUNT",
            "SUCCEEDED",
            "FAILED",
            "STATE",
            "START",
            "READY"
        ]
    );
    assert_eq!((lines[2][0], lines[2][1]), ("nodes", "2"));
    assert_eq!((lines[1][0], lines[1][1]), ("mixed", "5"));

    // The result merges four reports and names the missing runner.
    let result = run(
        &kperf,
        world,
        &["result", "mixed", "--wait", "--output", "json=merged.json"],
    );
    let result = result.expect(1);
    result.says(&[
        &format!("runner {}", killed.name),
        "is missing: exited without a report",
        "runner group mixed is missing 1 of 5 runners",
    ]);
    assert!(
        result.stdout.contains("4 runners, start skew"),
        "{}",
        result.stdout
    );
    let merged = kperf.json("merged.json");
    assert_eq!(merged["overall"]["sent"], 480, "{}", world.logs_of("mixed"));
    assert_eq!(merged["overall"]["failed"], 0, "{merged:#}");
    starts(&merged, 4);
    assert_eq!(by_hand(&kperf, world, "mixed"), numbers(&merged));

    let status = status(&kperf, world, "mixed");
    assert_eq!(status["state"], "finished", "{status:#}");
    assert_eq!(
        (&status["succeeded"], &status["failed"]),
        (&json!(4), &json!(1))
    );

    // The result of the other group, in kperf's format.
    let flat = run(
        &kperf,
        world,
        &["result", "nodes", "--timeout=1m", "--output=kperf-json"],
    )
    .expect(0);
    let flat: Value = serde_json::from_str(&flat.stdout).unwrap();
    assert_eq!(flat["total"], 120, "{flat:#}\n{}", world.logs_of("nodes"));
    assert!(flat["percentileLatenciesByURL"].is_object(), "{flat:#}");

    rights(&kperf, world);
    pods(world);
    waited_for(&kperf, world);

    // Groups are deleted independently. The namespace is deleted with the last group.
    run(&kperf, world, &["delete", "nodes"]).expect(0);
    assert_eq!(status_names(&kperf, world), ["mixed"]);
    // Deleting a group whose load stays in one namespace needs no cluster-wide access to roles. The group's roles in
    // that namespace are deleted too.
    let remover = world.remover(kperf.dir());
    kperf
        .run(&[
            "rg",
            "delete",
            "mixed",
            "--kubeconfig",
            remover.to_str().unwrap(),
        ])
        .expect(0);
    let selector = "labelSelector=kperf-host.io%2Frunner-group";
    for resource in ["roles", "rolebindings"] {
        let place = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/ns-0/{resource}");
        let left = world.items(&format!("{place}?{selector}"));
        assert_eq!(left, Vec::<Value>::new(), "{resource}");
    }
    run(&kperf, world, &["del"])
        .expect(0)
        .says(&["deleted namespace runnergroups-kperf-io"]);
    world.assert_nothing_left();
    assert!(runners("mixed-").is_empty() && runners("nodes-").is_empty());
    let seeded = world.items("/api/v1/namespaces/ns-0/configmaps?labelSelector=app%3Dsim");
    assert_eq!(seeded.len(), 20, "objects outside the group must remain");
}

/// Checks that `rg run --wait` also scrapes the server metrics.
fn waited_for(kperf: &Kperf, world: &World) {
    kperf.write(
        "waited.yaml",
        "count: 2\nloadProfile:\n  version: 1\n  specs:\n    - {rate: 20, total: 60, conns: 1, client: 4, requests: [{shares: 1, staleList: {version: v1, resource: serviceaccounts}}]}\n",
    );
    run(
        kperf,
        world,
        &[
            "run",
            "--wait",
            "--runner-image=kperf-host:test",
            "--runnergroup=waited.yaml",
            "--server-metrics=intervals",
            "--output=json=waited.json",
        ],
    )
    .expect(0);
    let report = kperf.json("waited.json");
    assert_eq!(report["overall"]["sent"], 120, "{report:#}");
    let all = report["metrics"].as_array().unwrap().iter();
    let counted: f64 = all
        .filter(|one| {
            one["name"] == "server_requests"
                && one["labels"]["verb"] == "LIST"
                && one["labels"]["resource"] == "serviceaccounts"
        })
        .map(|one| one["value"].as_f64().unwrap())
        .sum();
    // No other client lists service accounts: the controllers listed them at startup and only watch them afterwards.
    assert_eq!(counted, 120.0, "{:#}", report["metrics"]);
    // The requests that create the group are outside the measurement window, unless a finding reports otherwise.
    let all = report["metrics"].as_array().unwrap().iter();
    let made = all
        .filter(|one| one["name"] == "server_requests" && one["labels"]["resource"] == "jobs")
        .any(|one| one["labels"]["verb"] == "POST");
    let findings = report["findings"].to_string();
    assert_eq!(
        made,
        findings.contains("server/window-begins-early"),
        "{report:#}"
    );
    run(kperf, world, &["delete", "waited"]).expect(0);
}

fn status_names(kperf: &Kperf, world: &World) -> Vec<String> {
    let ran = run(kperf, world, &["status", "-o", "json"]).expect(0);
    let statuses: Value = serde_json::from_str(&ran.stdout).unwrap();
    let names = statuses.as_array().unwrap().iter();
    names
        .map(|status| status["name"].as_str().unwrap().to_owned())
        .collect()
}

/// Reads the runners' reports from their ConfigMaps and merges them with the `merge` command.
fn by_hand(kperf: &Kperf, world: &World, group: &str) -> Value {
    let selector = format!(
        "labelSelector=kperf-host.io%2Frunner-group%3D{group},kperf-host.io%2Fpart%3Dreport"
    );
    let boxes = world.items(&format!(
        "/api/v1/namespaces/{NAMESPACE}/configmaps?{selector}"
    ));
    assert_eq!(boxes.len(), 5);
    let mut words = vec!["merge".to_owned()];
    for config_map in &boxes {
        let Some(report) = config_map["binaryData"]["gz"].as_str() else {
            continue;
        };
        let name = config_map["metadata"]["name"].as_str().unwrap();
        let file = kperf.path(&format!("{name}.json.gz"));
        fs::write(&file, STANDARD.decode(report).unwrap()).unwrap();
        words.push(file.to_str().unwrap().to_owned());
    }
    assert_eq!(words.len(), 5, "expected the subcommand and four reports");
    words.push("--output=json=merged-files.json".to_owned());
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    kperf.run(&words).expect(0);
    numbers(&kperf.json("merged-files.json"))
}

/// Extracts the measurements of a report, including the histograms.
fn numbers(report: &Value) -> Value {
    let phases: Vec<Value> = report["phases"]
        .as_array()
        .unwrap()
        .iter()
        .map(|phase| {
            json!([
                phase["name"],
                phase["overall"],
                phase["series"],
                phase["counters"]
            ])
        })
        .collect();
    json!([report["overall"], report["series"], phases])
}

/// Checks the allowed and the denied requests of a group's service account, using its token.
fn rights(kperf: &Kperf, world: &World) {
    let client = world.as_account("mixed", kperf.dir());
    let own = format!("/api/v1/namespaces/{NAMESPACE}");
    for (path, expected) in [
        (format!("{own}/configmaps/mixed.report-0"), 200),
        (format!("{own}/configmaps/mixed.start"), 200),
        ("/api/v1/namespaces/ns-0/configmaps".to_owned(), 200),
        ("/api/v1/namespaces/ns-0/configmaps/cm-1".to_owned(), 200),
        (format!("{own}/secrets"), 403),
        ("/api/v1/secrets".to_owned(), 403),
        ("/api/v1/namespaces/kube-system/secrets".to_owned(), 403),
        ("/api/v1/namespaces/ns-0/secrets".to_owned(), 403),
        (format!("{own}/configmaps"), 403),
        (format!("{own}/configmaps/mixed"), 403),
        (format!("{own}/configmaps/nodes.report-0"), 403),
        (format!("{own}/pods"), 403),
        ("/api/v1/configmaps".to_owned(), 403),
        ("/api/v1/nodes".to_owned(), 403),
    ] {
        let answer = client.get(&path).unwrap();
        assert_eq!(answer.status, expected, "GET {path}: {}", answer.text);
    }
    let object = json!({"metadata": {"name": "x"}});
    for path in [
        format!("{own}/configmaps"),
        format!("{own}/pods"),
        "/api/v1/namespaces/ns-0/configmaps".to_owned(),
        "/api/v1/namespaces".to_owned(),
    ] {
        let answer = client.post(&path, &object).unwrap();
        assert_eq!(answer.status, 403, "POST {path}: {}", answer.text);
    }
    let secret = format!("{own}/configmaps/mixed.report-0");
    let answer = client.delete(&secret).unwrap();
    assert_eq!(answer.status, 403, "DELETE {secret}: {}", answer.text);
}

/// Checks that the Job's pods are spread over all nodes, run as non-root, and have the settings from the group's file.
fn pods(world: &World) {
    let selector = "labelSelector=kperf-host.io%2Frunner-group%3Dmixed";
    let pods = world.items(&format!("/api/v1/namespaces/{NAMESPACE}/pods?{selector}"));
    assert_eq!(pods.len(), 5);
    let mut nodes: Vec<&str> = pods
        .iter()
        .map(|pod| pod["spec"]["nodeName"].as_str().unwrap())
        .collect();
    nodes.sort_unstable();
    nodes.dedup();
    assert_eq!(nodes.len(), NODES, "pods must be spread over all nodes");
    for pod in &pods {
        assert_eq!(pod["metadata"]["labels"]["team"], "load");
        assert_eq!(pod["spec"]["securityContext"]["runAsNonRoot"], true);
        assert_eq!(pod["spec"]["serviceAccountName"], "mixed");
        let container = &pod["spec"]["containers"][0];
        assert_eq!(container["resources"]["requests"]["cpu"], "100m");
    }
    let schema = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/kperf-runners.runnergroups-kperf-io.mixed";
    let schema = world.get(schema);
    assert_eq!(schema["spec"]["matchingPrecedence"], 500);
    assert_eq!(
        schema["spec"]["priorityLevelConfiguration"]["name"],
        "workload-low"
    );
}
