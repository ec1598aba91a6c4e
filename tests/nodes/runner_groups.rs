//! Runner groups whose runners are containers on real nodes.

mod failures;

use std::{collections::BTreeSet, fs, path::PathBuf};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_tests::{
    Kperf, ProcessOutput, kperf, plugin_build,
    report_assertions::{finding, metrics},
    runner_group_fixtures::{assert_start_offsets, write_mixed_example},
};
use serde_json::{Value, json};

use crate::cluster::{self, Cluster, ClusterGuard, images};

const RBAC: &str = "rbac.authorization.k8s.io";

/// Runs `rg` commands for the groups of one namespace.
struct Groups<'a> {
    kperf: Kperf,
    cluster: &'a Cluster,
    namespace: String,
}

impl<'a> Groups<'a> {
    fn new(cluster: &'a Cluster, namespace: String) -> Self {
        Self {
            kperf: kperf!(),
            cluster,
            namespace,
        }
    }

    /// Writes `NAME.yaml`: a group with a load of one second. `settings` are further keys, and may override the image.
    fn write_group(&self, name: &str, settings: &Value) {
        let request = json!({"shares": 1, "staleList": {"version": "v1", "resource": "nodes"}});
        let spec = json!({"rate": 20, "total": 20, "conns": 1, "client": 4, "requests": [request]});
        let mut group = json!({
            "count": 1, "image": images::KPERF_HOST, "loadProfile": {"version": 1, "specs": [spec]},
        });
        for (key, value) in settings.as_object().unwrap() {
            group[key] = value.clone();
        }
        self.kperf
            .write(&format!("{name}.yaml"), &group.to_string());
    }

    fn rg(&self, args: &str) -> ProcessOutput {
        self.rg_as(self.cluster.kubeconfig(), args)
    }

    /// Passes `--kubeconfig` before the subcommand, as kperf accepts it.
    fn rg_as(&self, kubeconfig: &str, args: &str) -> ProcessOutput {
        let mut all_args = vec!["rg", "--kubeconfig", kubeconfig];
        all_args.extend(args.split_whitespace());
        all_args.extend(["--namespace", &self.namespace]);
        self.kperf.run(&all_args)
    }

    fn statuses(&self) -> Vec<Value> {
        let output = self.rg("status --output json").assert_exit_code(0);
        serde_json::from_str(&output.stdout).unwrap()
    }

    fn names(&self) -> Vec<String> {
        let statuses = self.statuses();
        let names = statuses.iter().map(|status| status["name"].as_str());
        names.map(|name| name.unwrap().to_owned()).collect()
    }

    fn path(&self, resource: &str) -> String {
        format!("/api/v1/namespaces/{}/{resource}", self.namespace)
    }

    /// Asserts that the namespace is gone, and with it the objects of its groups in other namespaces.
    #[track_caller]
    fn assert_nothing_left(&self) {
        let path = format!("/api/v1/namespaces/{}", self.namespace);
        let namespace = self.cluster.client().get(&path).unwrap();
        assert_eq!(namespace.status, 404, "{}", namespace.text);
        for resource in [
            "rbac.authorization.k8s.io/v1/roles",
            "rbac.authorization.k8s.io/v1/rolebindings",
            "rbac.authorization.k8s.io/v1/clusterroles",
            "rbac.authorization.k8s.io/v1/clusterrolebindings",
            "flowcontrol.apiserver.k8s.io/v1/flowschemas",
        ] {
            let path = format!("/apis/{resource}?labelSelector=kperf-host.io%2Frunner-group");
            for object in self.cluster.items(&path) {
                let name = object["metadata"]["name"].as_str().unwrap();
                assert!(!name.contains(&self.namespace), "{resource}: {name}");
            }
        }
    }
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn runs_two_groups_under_restricted_default() {
    let cluster = lock_after_build(plugin_build::hot_configmaps, cluster::restricted);
    runs_merges_and_deletes_two_groups(&cluster);
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn runs_two_groups_under_privileged_default() {
    let cluster = lock_after_build(plugin_build::hot_configmaps, cluster::privileged);
    runs_merges_and_deletes_two_groups(&cluster);
}

/// Builds a plugin first, because cargo cannot download crates from the cluster's network namespace.
fn lock_after_build(build: fn() -> PathBuf, lock: fn() -> ClusterGuard) -> ClusterGuard {
    build();
    lock()
}

fn runs_merges_and_deletes_two_groups(cluster: &Cluster) {
    let groups = Groups::new(cluster, cluster.unique_name("runners"));
    let kperf = &groups.kperf;
    let load_namespace = cluster.create_namespace("load");
    let config_maps = format!("/api/v1/namespaces/{load_namespace}/configmaps");
    for index in 0..20 {
        let metadata = json!({"name": format!("cm-{index}"), "labels": {"app": "load"}});
        cluster.create(&config_maps, &json!({"metadata": metadata}));
    }
    write_mixed_example(kperf, |text| {
        // On a busy machine, a threshold would decide the exit code.
        let thresholds = "  thresholds: ['response p99 <= 5s']\n";
        assert!(text.contains(thresholds), "{text}");
        text.replace(thresholds, "")
            .replace("count: 5", "count: 3")
            .replace("total: 200", "total: 80")
            .replace("ns-0", &load_namespace)
    });
    groups.write_group("nodes", &json!({"nodeAffinity": {"pool": ["load"]}}));
    let output = groups.rg(&format!(
        "run --wait --runner-image={} --runnergroup=mixed.yaml --runnergroup=nodes.yaml \
         --runner-flowcontrol=workload-low:500 --server-metrics=intervals --output=json=result-{{group}}.json",
        images::KPERF_HOST
    ));
    let logs = cluster.logs(&groups.path("pods"));
    assert_eq!(output.code, Some(0), "{}\n{logs}", output.text());

    let merged = kperf.json("result-mixed.json");
    assert_eq!(merged["overall"]["succeeded"], 240, "{merged:#}");
    assert_start_offsets(&merged, 3);
    assert_eq!(merge_stored_reports(&groups), measurements(&merged));
    let node_lists: f64 = metrics(&merged, "server_requests")
        .iter()
        .filter(|metric| metric["labels"]["verb"] == "LIST")
        .filter(|metric| metric["labels"]["resource"] == "nodes")
        .map(|metric| metric["value"].as_f64().unwrap())
        .sum();
    // Other tests list nodes too.
    assert!(node_lists >= 20.0, "{:#}", merged["metrics"]);

    let result = groups.rg("result nodes --output=kperf-json");
    let kperf_report: Value = serde_json::from_str(&result.assert_exit_code(0).stdout).unwrap();
    assert_eq!(kperf_report["total"], 20, "{kperf_report:#}");
    let table = groups.rg("status mixed").assert_exit_code(0).stdout;
    let cells: Vec<&str> = table.split_whitespace().collect();
    let expected = "NAME COUNT SUCCEEDED FAILED STATE START READY mixed 3";
    assert_eq!(cells[..9].join(" "), expected);

    assert_service_account_permissions(&groups, &load_namespace);
    assert_runner_pods(&groups);

    let _ = groups.rg("delete nodes").assert_exit_code(0);
    assert_eq!(groups.names(), ["mixed"]);
    let remover = remover_kubeconfig(&groups, &load_namespace);
    let _ = groups.rg_as(&remover, "delete mixed").assert_exit_code(0);
    let _ = groups.rg("del").assert_exit_code(0);
    groups.assert_nothing_left();
    let remaining = cluster.items(&format!("{config_maps}?labelSelector=app%3Dload"));
    assert_eq!(remaining.len(), 20, "objects outside the group must remain");
}

/// A runner group's service account may write the objects that coordinate its runners. A plugin may not, regardless of
/// its grants.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn plugin_cannot_forge_runner_group_start_signal() {
    let generator = || plugin_build::scripted("generator");
    let cluster = lock_after_build(generator, cluster::restricted);
    let groups = Groups::new(&cluster, cluster.create_namespace("hostile"));
    let start = groups.path("configmaps/forged.start");
    let config = json!({"hide": false, "requests": [{
        "method": "PATCH",
        "path": start,
        "headers": {"content-type": "application/merge-patch+json"},
        "body": json!({"data": {"forged": "yes"}}).to_string(),
    }]});
    let entry = json!({"shares": 1, "plugin": generator(), "config": config});
    let settings = json!({
        "grants": ["patch:configmaps"],
        "loadProfile": {"version": 1, "specs": [{"total": 1, "requests": [entry]}]},
    });
    groups.write_group("forged", &settings);
    // `run --wait` would delete a group without reports, and with it the start signal.
    let _ = groups
        .rg("run --runnergroup=forged.yaml")
        .assert_exit_code(0);
    let output = groups.rg("result").text();
    let denial = "the namespace is reserved for the runner group, so no grant can allow it";
    assert!(output.contains(denial), "{output}");
    let signal = cluster.get(&start);
    assert_eq!(signal["data"]["forged"], Value::Null, "{signal}");
    let _ = groups.rg("delete").assert_exit_code(0);
}

/// Returns a user who may only delete groups whose load stays in one namespace, without cluster-wide access to roles.
fn remover_kubeconfig(groups: &Groups<'_>, load_namespace: &str) -> String {
    let rule = |group: &str, resources: &[&str]| {
        let verbs = ["get", "list", "deletecollection"];
        json!({"apiGroups": [group], "resources": resources, "verbs": verbs})
    };
    let roles = rule(RBAC, &["roles", "rolebindings"]);
    let group_rules = [
        rule("", &["configmaps", "pods", "secrets", "serviceaccounts"]),
        rule("batch", &["jobs"]),
        roles.clone(),
    ];
    groups.cluster.kubeconfig_with_rules(
        "remover",
        &[rule("flowcontrol.apiserver.k8s.io", &["flowschemas"])],
        &[
            (&groups.namespace, &group_rules),
            (load_namespace, &[roles]),
        ],
    )
}

/// Reads the runners' reports from their ConfigMaps and merges them with the `merge` command.
fn merge_stored_reports(groups: &Groups<'_>) -> Value {
    let mut args = vec!["merge", "--output=json=merged-files.json"];
    for (index, file) in ["0.json.gz", "1.json.gz", "2.json.gz"].iter().enumerate() {
        let path = groups.path(&format!("configmaps/mixed.report-{index}"));
        let config_map = groups.cluster.get(&path);
        let report = STANDARD.decode(config_map["binaryData"]["gz"].as_str().unwrap());
        fs::write(groups.kperf.path(file), report.unwrap()).unwrap();
        args.push(file);
    }
    let _ = groups.kperf.run(&args).assert_exit_code(0);
    measurements(&groups.kperf.json("merged-files.json"))
}

/// Extracts the measurements of a report, including the histograms.
fn measurements(report: &Value) -> Value {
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

/// Checks which requests the API server allows for the service account of a group.
fn assert_service_account_permissions(groups: &Groups<'_>, load: &str) {
    let own = groups.namespace.as_str();
    for (verb, namespace, resource, name, is_allowed) in [
        ("patch", own, "configmaps", "mixed.report-0", true),
        ("get", own, "configmaps", "mixed.start", true),
        ("list", load, "configmaps", "", true),
        ("get", load, "configmaps", "cm-1", true),
        ("delete", own, "configmaps", "mixed.report-0", false),
        ("get", own, "configmaps", "mixed", false),
        ("get", own, "configmaps", "nodes.report-0", false),
        ("list", own, "configmaps", "", false),
        ("create", own, "configmaps", "", false),
        ("get", own, "secrets", "mixed.profile", false),
        ("list", own, "secrets", "", false),
        ("list", own, "pods", "", false),
        ("create", own, "pods", "", false),
        ("create", load, "configmaps", "", false),
        ("list", load, "secrets", "", false),
        ("list", "", "configmaps", "", false),
        ("list", "", "nodes", "", false),
        ("create", "", "namespaces", "", false),
    ] {
        let review = json!({"spec": {
            "user": format!("system:serviceaccount:{own}:mixed"),
            "resourceAttributes": {"verb": verb, "namespace": namespace, "resource": resource, "name": name},
        }});
        let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
        let review = groups.cluster.create(path, &review);
        assert_eq!(review["status"]["allowed"], is_allowed, "{review:#}");
    }
}

/// Checks that the pods are spread over the nodes, and that the settings of the file and the flags apply.
fn assert_runner_pods(groups: &Groups<'_>) {
    let path = groups.path("pods?labelSelector=kperf-host.io%2Frunner-group%3Dmixed");
    let pods = groups.cluster.items(&path);
    let nodes: BTreeSet<_> = pods
        .iter()
        .map(|pod| pod["spec"]["nodeName"].as_str())
        .collect();
    // The spread is only a preference of the scheduler.
    assert!(nodes.len() > 1, "{nodes:?}");
    for pod in &pods {
        assert_eq!(pod["metadata"]["labels"]["team"], "load");
        let container = &pod["spec"]["containers"][0];
        assert_eq!(container["resources"]["requests"]["memory"], "64Mi");
    }
    let schema = groups.cluster.get(&format!(
        "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/kperf-runners.{}.mixed",
        groups.namespace
    ));
    assert_eq!(schema["spec"]["matchingPrecedence"], 500);
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn failed_threshold_aborts_all_pods() {
    let cluster = cluster::restricted();
    let groups = Groups::new(&cluster, cluster.create_namespace("abort"));
    let request = json!({"shares": 1, "staleList": {"version": "v1", "resource": "nodes"}});
    let spec = json!({"rate": 5, "duration": 3600, "requests": [request]});
    let profile = json!({"version": 1, "thresholds": ["sent < 30 abort"], "specs": [spec]});
    groups.write_group("abort", &json!({"count": 2, "loadProfile": profile}));
    let _ = groups
        .rg("run --wait --runnergroup=abort.yaml --output=json=r.json")
        .assert_exit_code(3);
    let report = groups.kperf.json("r.json");
    assert!(
        finding(&report, "threshold/aborted").is_some(),
        "{report:#}"
    );
    assert_start_offsets(&report, 2);
    let _ = groups.rg("delete").assert_exit_code(0);
}
