//! kube-burner configurations behave as they do in kube-burner 2.7.3, according to its source code.

use std::path::Path;

use kperf_control_plane::Client;
use kperf_tests::{Kperf, Ran, SimServer, kperf, report::metric};
use serde_json::{Value, json};

use crate::server_side::prometheus::prometheus;

const CONFIG_MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: 'cm-{{.Iteration}}'}\n";
const POD: &str = "apiVersion: v1\nkind: Pod\nmetadata: {name: 'p-{{.Iteration}}'}\nspec: {containers: [{name: c, image: i}]}\n";

const DEPLOYMENT: &str = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: d, labels: {tier: front}}\n\
    spec: {selector: {matchLabels: {app: x}}, template: {metadata: {labels: {app: x}}, spec: {containers: [{name: c, image: i}]}}}\n";

const DEFINITION: &str = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n\
    metadata: {name: things.example.com}\nspec:\n  group: example.com\n  scope: Namespaced\n\
    \x20 names: {plural: things, singular: thing, kind: Thing, listKind: ThingList}\n\
    \x20 versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]\n";

/// A simulator and a directory with object templates.
struct Case {
    kperf: Kperf,
    server: SimServer,
}

impl Case {
    fn new(templates: &[(&str, &str)]) -> Self {
        let kperf = kperf!();
        kperf.write("cm.yml", CONFIG_MAP);
        kperf.write("pod.yml", POD);
        for (name, text) in templates {
            kperf.write(name, text);
        }
        let server = kperf.sim(&["--objects", "nodes=2,pods=0,kubevirt=true"]);
        Self { kperf, server }
    }

    /// Runs the jobs at 50 objects/s, unless a job sets its own rate. Writes the report to `r.json`.
    fn run(&self, mut file: Value, words: &[&str]) -> Ran {
        for job in file["jobs"].as_array_mut().unwrap() {
            for key in ["qps", "burst"] {
                if job[key].is_null() {
                    job[key] = json!(50);
                }
            }
        }
        self.kperf.write("jobs.yml", &file.to_string());
        let run = ["run", "jobs.yml", "--kubeconfig", self.server.kubeconfig()];
        let output = ["--output", "json=r.json"];
        self.kperf.run(&[&run[..], &output, words].concat())
    }

    fn client(&self) -> Client {
        Client::from_kubeconfig(Path::new(self.server.kubeconfig())).unwrap()
    }

    /// Returns the names of the objects at `path`, excluding the simulator's own objects.
    fn names(&self, path: &str) -> Vec<String> {
        let list = self.client().get(path).unwrap().success().unwrap().json();
        let items = list["items"].as_array().unwrap().iter();
        let own = items.filter(|item| item["metadata"]["labels"]["kube-burner.io/job"].is_string());
        own.map(|item| item["metadata"]["name"].as_str().unwrap().to_owned())
            .collect()
    }

    fn report(&self) -> Value {
        self.kperf.json("r.json")
    }
}

fn elapsed(report: &Value, job: &str) -> f64 {
    metric(report, "job_elapsed", &[("job", job)]).unwrap()
}

/// Returns the total number of successful requests in all phases with this name.
fn done(report: &Value, phase: &str) -> u64 {
    let phases = report["phases"].as_array().unwrap().iter();
    let named = phases.filter(|one| one["name"] == phase);
    named
        .map(|one| one["overall"]["succeeded"].as_u64().unwrap())
        .sum()
}

#[test]
fn a_job_has_one_burst_however_many_rounds_it_has() {
    let case = Case::new(&[]);
    let make = json!({"name": "make", "namespace": "n", "objects": [{"objectTemplate": "cm.yml"}]});
    let object = json!({"kind": "ConfigMap", "labelSelector": {"kube-burner.io/job": "make"}});
    let read = json!({"name": "read", "jobType": "read", "jobIterations": 6, "qps": 10, "burst": 2, "objects": [object]});
    case.run(json!({"jobs": [make, read]}), &[]).expect(0);
    let report = case.report();
    assert_eq!(done(&report, "read ConfigMap of read"), 6);
    // Six lists and six gets, of which the burst allows two immediately.
    let took = elapsed(&report, "read");
    assert!((0.99..2.0).contains(&took), "{took}");
}

#[test]
fn objects_are_named_and_labelled_as_in_kube_burner() {
    let two = format!(
        "{CONFIG_MAP}---\napiVersion: v1\nkind: Secret\nmetadata: {{name: 's-{{{{.Iteration}}}}'}}\n"
    );
    let role = "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: 'look-{{.Iteration}}'}\nrules: []\n";
    let case = Case::new(&[("two.yml", &two), ("role.yml", role), ("d.yml", DEPLOYMENT)]);
    let objects = json!([
        {"objectTemplate": "two.yml"},
        {"objectTemplate": "role.yml", "repeatEveryNIterations": 2},
        {"objectTemplate": "d.yml"},
    ]);
    let job = json!({"name": "j", "namespace": "n", "jobIterations": 4, "objects": objects});
    case.run(json!({"jobs": [job]}), &["--keep"]).expect(0);
    let roles = case.names("/apis/rbac.authorization.k8s.io/v1/clusterroles");
    assert_eq!(roles, ["look-0", "look-1"]);
    let label = |path: &str, key: &str| {
        let object = case.client().get(path).unwrap().success().unwrap().json();
        object["metadata"]["labels"][key].clone()
    };
    let n = "/api/v1/namespaces/n-0";
    assert_eq!(
        label(&format!("{n}/configmaps/cm-0"), "kube-burner.io/index"),
        "0"
    );
    assert_eq!(
        label(&format!("{n}/secrets/s-0"), "kube-burner.io/index"),
        "1"
    );
    assert!(label(n, "kube-burner.io/runid").is_string());
    let pods = case
        .client()
        .get(&format!("{n}/pods"))
        .unwrap()
        .success()
        .unwrap();
    let labels = &pods.json()["items"][0]["metadata"]["labels"];
    assert_eq!(
        (&labels["tier"], &labels["kube-burner.io/group"]),
        (&json!("front"), &json!("0"))
    );
}

#[test]
fn what_was_there_before_is_used_and_stays() {
    let own = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: own, namespace: there}\n";
    let case = Case::new(&[("own.yml", own)]);
    let make = |path: &str, name: &str| {
        let object = json!({"metadata": {"name": name}});
        case.client()
            .post(path, &object)
            .unwrap()
            .success()
            .unwrap();
    };
    make("/api/v1/namespaces", "there");
    make("/api/v1/namespaces/there/configmaps", "cm-0");
    let same = json!({"namespace": "there", "namespacedIterations": false, "objects": [{"objectTemplate": "cm.yml"}]});
    let mut tolerant = same.clone();
    tolerant["errorOnVerify"] = json!(false);
    // A job needs no namespace if its objects specify their own.
    let own = json!({"name": "own", "gc": true, "objects": [{"objectTemplate": "own.yml"}]});
    let last =
        json!({"name": "last", "namespace": "last", "objects": [{"objectTemplate": "cm.yml"}]});
    let ran = case
        .run(json!({"jobs": [tolerant, own, last]}), &[])
        .expect(0);
    let report = case.report();
    assert_eq!(
        (done(&report, "create own"), done(&report, "create last")),
        (1, 1)
    );
    let there = "/api/v1/namespaces/there/configmaps";
    let left = case.client().get(there).unwrap().success().unwrap().json();
    assert_eq!(left["items"].as_array().unwrap().len(), 1, "{left:#}");
    assert_eq!(left["items"][0]["metadata"]["name"], "cm-0");
    case.kperf
        .assert_clean(case.server.kubeconfig(), Some(&ran.run_id()));
    // A conflict with an existing object counts as a job problem, but later jobs still run.
    case.run(json!({"jobs": [same, last]}), &[]).expect(3);
    assert_eq!(done(&case.report(), "create last"), 1);
}

#[test]
fn a_job_waits_for_what_kube_burner_waits_for() {
    let never = "apiVersion: v1\nkind: Pod\nmetadata: {name: never}\nspec: {nodeSelector: {no: node}, containers: [{name: c, image: i}]}\n";
    let case = Case::new(&[("never.yml", never)]);
    let phase = json!({"customStatusPaths": [{"key": ".phase", "value": "Done"}]});
    let asked = json!({"name": "asked", "namespace": "asked", "maxWaitTimeout": "1s",
        "objects": [{"objectTemplate": "cm.yml", "waitOptions": phase}]});
    let never = json!({"name": "never", "namespace": "never", "waitWhenFinished": false,
        "objects": [{"objectTemplate": "never.yml"}]});
    let pods = json!({"kind": "Pod", "labelSelector": {"kube-burner.io/job": "never"}});
    let read =
        json!({"name": "read", "jobType": "read", "maxWaitTimeout": "1s", "objects": [pods]});
    // The job waits only for the first iteration in each namespace.
    let each = json!({"name": "each", "namespace": "each", "jobIterations": 4, "iterationsPerNamespace": 4, "podWait": true,
        "waitWhenFinished": false, "maxWaitTimeout": "1s", "objects": [{"objectTemplate": "cm.yml", "waitOptions": phase}]});
    let last =
        json!({"name": "last", "namespace": "last", "objects": [{"objectTemplate": "cm.yml"}]});
    let ran = case.run(json!({"jobs": [asked, never, read, each, last]}), &[]);
    ran.expect(3);
    let report = case.report();
    for job in ["asked", "read", "each"] {
        let took = elapsed(&report, job);
        assert!(took >= 1.0, "{job}: {took}");
    }
    // Each wait that times out counts as a problem.
    assert_eq!(
        metric(&report, "job_problems", &[("job", "each")]),
        Some(1.0)
    );
    let findings = report["findings"].to_string();
    assert!(
        findings.contains("timed out after 1 s: 0 of 1 Pod objects were ready"),
        "{findings}"
    );
    assert_eq!(done(&report, "create last"), 1);
}

#[test]
fn an_iteration_waits_only_in_its_own_namespace() {
    let stuck = "apiVersion: v1\nkind: Pod\nmetadata: {name: stuck, labels: {stuck: '{{.Iteration}}'}}\n\
        spec: {nodeSelector: {no: node}, containers: [{name: c, image: i}]}\n";
    let case = Case::new(&[("stuck.yml", stuck)]);
    let first = json!({"name": "stuck", "namespace": "n", "jobIterations": 2, "waitWhenFinished": false,
        "objects": [{"objectTemplate": "stuck.yml"}]});
    let each = json!({"name": "each", "namespace": "n", "jobIterations": 2, "waitWhenFinished": false, "podWait": true,
        "maxWaitTimeout": "1s", "objects": [{"objectTemplate": "pod.yml", "waitOptions": {"labelSelector": {"stuck": "1"}}}]});
    case.run(json!({"jobs": [first, each]}), &[]).expect(3);
    let problems = metric(&case.report(), "job_problems", &[("job", "each")]);
    assert_eq!(problems, Some(1.0));
}

#[test]
fn measurements_of_a_job_are_added_and_count_no_pods_of_jobs() {
    let job = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: job}\n\
        spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}\n";
    let case = Case::new(&[("job.yml", job)]);
    let limit = json!({"conditionType": "Ready", "metric": "P99", "threshold": "1ns"});
    let global = json!({"measurements": [{"name": "podLatency", "thresholds": [limit]}]});
    let objects =
        json!([{"objectTemplate": "pod.yml"}, {"objectTemplate": "job.yml", "wait": false}]);
    let make = json!({"name": "make", "namespace": "n", "objects": objects,
        "measurements": [{"name": "podLatency"}, {"name": "jobLatency"}]});
    let ran = case.run(json!({"global": global, "jobs": [make]}), &[]);
    ran.expect(3);
    let report = case.report();
    let distributions = report["distributions"].as_array().unwrap().iter();
    let ready = distributions
        .filter(|one| one["name"] == "pod_latency" && one["labels"]["condition"] == "Ready");
    let counts: Vec<&Value> = ready.map(|one| &one["times"]["count"]).collect();
    assert_eq!(counts, [1]);
    assert!(
        report["findings"]
            .to_string()
            .contains("above its threshold of 1ns")
    );
}

#[test]
fn churn_replaces_whole_groups_with_what_they_share() {
    let role = "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: 'r-{{.Iteration}}'}\nrules: []\n";
    let case = Case::new(&[("role.yml", role)]);
    let churn = |mode: &str| json!({"cycles": 2, "percent": 25, "mode": mode});
    let shared = json!([{"objectTemplate": "cm.yml"}, {"objectTemplate": "role.yml", "repeatEveryNIterations": 2}]);
    let whole = json!({"name": "whole", "namespace": "w", "jobIterations": 4, "churnConfig": churn("namespaces"), "objects": shared});
    // The percentage applies to replicas, not to iterations.
    let named = CONFIG_MAP.replace("{{.Iteration}}", "{{.Iteration}}-{{.Replica}}");
    case.kperf.write("many.yml", &named);
    let objects =
        json!([{"objectTemplate": "many.yml", "replicas": 8}, {"objectTemplate": "pod.yml"}]);
    let part = json!({"name": "part", "namespace": "p", "churnConfig": churn("objects"), "objects": objects});
    case.run(json!({"jobs": [whole, part]}), &[]).expect(0);
    let report = case.report();
    // Six initial objects, plus two namespaces and their shared role in each cycle.
    assert_eq!(done(&report, "create whole"), 6 + 2 * 3);
    assert_eq!(done(&report, "delete ClusterRole for churn"), 2);
    assert_eq!(done(&report, "create part"), 9 + 2 * 3);
}

#[test]
fn churn_of_objects_keeps_their_order_and_counts_its_checks_in_the_pace() {
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: 's-{{.Iteration}}'}\n";
    let case = Case::new(&[("secret.yml", secret)]);
    let job = json!({"name": "j", "namespace": "n", "namespacedIterations": false, "jobIterations": 4, "qps": 10, "burst": 1,
        "churnConfig": {"cycles": 1, "percent": 100, "mode": "objects"},
        "objects": [{"objectTemplate": "cm.yml"}, {"objectTemplate": "secret.yml"}]});
    case.run(json!({"jobs": [job]}), &["--keep"]).expect(0);
    let report = case.report();
    let [start, end] = ["churn_start", "churn_end"].map(|name| metric(&report, name, &[]).unwrap());
    // Two lists, plus a delete, a check and a create for each of 8 objects. The rate limiter delays all but the first
    // request.
    assert!(end - start >= 2.49, "{start} to {end}");
    let version = |path: &str| {
        let object = case.client().get(&format!("/api/v1/namespaces/n/{path}"));
        let object = object.unwrap().success().unwrap().json();
        let version = object["metadata"]["resourceVersion"].as_str().unwrap();
        version.parse::<u64>().unwrap()
    };
    assert!(version("secrets/s-0") < version("configmaps/cm-3"));
}

#[test]
fn groups_come_one_after_the_other_and_steps_begin_anew() {
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: 's-{{.Iteration}}'}\n";
    let case = Case::new(&[("secret.yml", secret)]);
    let objects = json!([
        {"objectTemplate": "cm.yml", "group": {"id": 2}},
        {"objectTemplate": "secret.yml", "group": {"id": 1, "gc": true}},
    ]);
    let groups =
        json!({"name": "groups", "namespace": "g", "jobIterations": 3, "objects": objects});
    let pattern = json!({"type": "linear", "linear": {"minSteps": 2, "stepSize": 9}});
    let steps = json!({"startIterations": 2, "totalIterations": 5, "pattern": pattern});
    let steps = json!({"name": "steps", "namespace": "s", "namespacedIterations": false, "incrementalLoad": steps,
        "objects": [{"objectTemplate": "cm.yml"}]});
    let words = ["--keep", "--output", "kube-burner-json=out/"];
    case.run(json!({"jobs": [groups, steps]}), &words).expect(0);
    assert_eq!(case.names("/api/v1/secrets"), Vec::<String>::new());
    assert_eq!(case.names("/api/v1/configmaps").len(), 3);
    assert_eq!(done(&case.report(), "create steps"), 2 + 4 + 5);
    // The first job has one summary. The second job has one for each step, in addition to those before and after the
    // steps.
    let summaries = case.kperf.json("out/jobSummary.json");
    let summaries = summaries.as_array().unwrap().iter();
    let of_steps = summaries.filter(|one| one["incrementalLoadUUID"].is_string());
    let iterations = of_steps.map(|one| &one["jobConfig"]["jobIterations"]);
    assert_eq!(iterations.collect::<Vec<_>>(), [2, 4, 5]);
}

#[test]
fn a_deletion_is_over_before_the_next_kind_goes() {
    let case = Case::new(&[]);
    let objects = json!([{"objectTemplate": "pod.yml"}, {"objectTemplate": "cm.yml"}]);
    let make = json!({"name": "make", "namespace": "n", "objects": objects});
    let of = |kind: &str| json!({"kind": kind, "labelSelector": {"kube-burner.io/job": "make"}});
    let remove =
        json!({"name": "remove", "jobType": "delete", "objects": [of("Pod"), of("ConfigMap")]});
    let watchers = json!([{"kind": "Pod", "replicas": 2}, {"kind": "Node", "replicas": 3}, {"kind": "Event", "replicas": 0}]);
    let watch =
        json!({"name": "watch", "qps": 2, "burst": 3, "watchers": watchers, "jobPause": "200ms"});
    let measured = json!({"measurements": [{"name": "podLatency"}]});
    let file = json!({"global": measured, "jobs": [make, remove, watch]});
    case.run(file, &["--keep"]).expect(0);
    assert_eq!(case.names("/api/v1/configmaps"), Vec::<String>::new());
    let report = case.report();
    let phase = |name: &str| {
        let phases = report["phases"].as_array().unwrap();
        phases.iter().position(|one| one["name"] == name).unwrap()
    };
    assert!(phase("delete Pod of remove") < phase("delete ConfigMap of remove"));
    // The job that deletes the pods measures them again.
    let distributions = report["distributions"].as_array().unwrap().iter();
    let ready = distributions
        .filter(|one| one["name"] == "pod_latency" && one["labels"]["condition"] == "Ready");
    let jobs: Vec<&Value> = ready.map(|one| &one["labels"]["job"]).collect();
    assert_eq!(jobs, ["make", "remove"]);
    // The last list is scheduled 0.5 s after the burst.
    assert!(elapsed(&report, "watch") >= 0.7);
    let lists = (1..=3).map(|part| done(&report, &format!("list beside watch-{part}")));
    assert_eq!(lists.collect::<Vec<_>>(), [2, 1, 2]);
    let watches = ["Pod", "Node"].map(|kind| done(&report, &format!("watch {kind} beside watch")));
    assert_eq!(watches, [2, 3]);
}

#[test]
fn a_patch_that_names_an_object_is_applied_to_no_other() {
    let patch = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: cm-0}\ndata: {a: b}\n";
    let case = Case::new(&[("patch.yml", patch)]);
    let make = json!({"name": "make", "namespace": "n", "jobIterations": 2, "objects": [{"objectTemplate": "cm.yml"}]});
    let object = json!({"kind": "ConfigMap", "labelSelector": {"kube-burner.io/job": "make"},
        "objectTemplate": "patch.yml", "patchType": "application/apply-patch+yaml"});
    let apply = json!({"name": "apply", "jobType": "patch", "objects": [object]});
    let ran = case.run(json!({"jobs": [make, apply]}), &[]).expect(3);
    assert!(
        ran.stdout
            .contains("cannot apply patch.yml to cm-1: the patch sets metadata.name to cm-0"),
        "{}",
        ran.stdout
    );
    assert_eq!(done(&case.report(), "patch ConfigMap of apply"), 1);
}

/// Matches `removeVolume` in kube-burner's `kubevirt.go`.
#[test]
fn a_change_of_volumes_is_tried_fifteen_times_after_conflicts() {
    let machine = "apiVersion: kubevirt.io/v1\nkind: VirtualMachine\nmetadata: {name: vm}\nspec:\n\
        \x20 running: true\n  template: {spec: {domain: {devices: {}}}}\n";
    let case = Case::new(&[("vm.yml", machine)]);
    let make = json!({"name": "make", "namespace": "n", "objects": [{"objectTemplate": "vm.yml"}]});
    let remove = json!({"kubeVirtOp": "remove-volume", "labelSelector": {"kube-burner.io/job": "make"},
        "inputVars": {"volumeName": "none"}});
    let operate = json!({"name": "operate", "jobType": "kubevirt", "objects": [remove]});
    case.run(json!({"jobs": [make, operate]}), &[]).expect(3);
    assert_eq!(case.report()["overall"]["counters"]["retries"], 14);
}

/// A VM has either `running` or `runStrategy`. The job waits for each operation.
#[test]
fn machines_are_stopped_started_and_restarted() {
    let machine = "apiVersion: kubevirt.io/v1\nkind: VirtualMachine\nmetadata: {name: 'vm-{{.Iteration}}'}\nspec:\n\
        \x20 {{if eq .Iteration 0}}runStrategy: Always{{else}}running: true{{end}}\n\
        \x20 template: {spec: {domain: {devices: {}}}}\n";
    let case = Case::new(&[("vm.yml", machine)]);
    let objects = json!([{"objectTemplate": "vm.yml"}]);
    let make = json!({"name": "make", "namespace": "n", "jobIterations": 2, "objects": objects});
    let operate = |operation: &str| {
        let labels = json!({"kube-burner.io/job": "make"});
        let object = json!({"kubeVirtOp": operation, "labelSelector": labels});
        json!({"name": operation, "jobType": "kubevirt", "maxWaitTimeout": "30s", "objects": [object]})
    };
    let [stop, start, restart] = ["stop", "start", "restart"].map(operate);
    let measured = json!({"measurements": [{"name": "vmiLatency"}]});
    let file = json!({"global": measured, "jobs": [make, stop, start, restart]});
    case.run(file, &[]).expect(0);
    let report = case.report();
    let distributions = report["distributions"].as_array().unwrap().iter();
    let ready = distributions.filter(|one| one["labels"]["condition"] == "VMReady");
    let counts: Vec<(&str, u64)> = ready
        .map(|one| {
            let job = one["labels"]["job"].as_str().unwrap();
            (job, one["times"]["count"].as_u64().unwrap())
        })
        .collect();
    assert_eq!(counts, [("make", 2), ("start", 2), ("restart", 2)]);
}

/// Follows kube-burner's own `kube-burner-virt-operations.yml`. The job waits for each operation, even if an earlier
/// operation in the same iteration has already made the VMs ready.
#[test]
fn machines_are_operated_by_the_api_of_kubevirt() {
    let machine = "apiVersion: kubevirt.io/v1\nkind: VirtualMachine\nmetadata: {name: vm}\nspec:\n\
        \x20 running: true\n  template: {spec: {domain: {devices: {}}}}\n";
    let claim = "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {name: more}\n\
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}\n";
    let case = Case::new(&[("vm.yml", machine), ("claim.yml", claim)]);
    let objects =
        json!([{"objectTemplate": "vm.yml"}, {"objectTemplate": "claim.yml", "wait": false}]);
    let make = json!({"name": "make", "namespace": "n", "objects": objects});
    let none = json!({});
    let more = json!({"volumeName": "more"});
    let operations = [
        ("add-volume", &more),
        ("remove-volume", &more),
        ("stop", &none),
        ("start", &none),
        ("restart", &none),
        ("pause", &none),
        ("unpause", &none),
        ("stop", &json!({"force": true})),
        ("start", &json!({"startPaused": true})),
        ("unpause", &none),
    ];
    let operations = operations.map(|(name, variables)| {
        let labels = json!({"kube-burner.io/job": "make"});
        json!({"kubeVirtOp": name, "labelSelector": labels, "inputVars": variables})
    });
    let operate = json!({"name": "operate", "jobType": "kubevirt", "objectWait": true, "waitWhenFinished": false,
        "maxWaitTimeout": "30s", "objects": operations});
    let measured = json!({"measurements": [{"name": "vmiLatency"}]});
    case.run(json!({"global": measured, "jobs": [make, operate]}), &[])
        .expect(0);
    let report = case.report();
    let distributions = report["distributions"].as_array().unwrap().iter();
    let mut ready = distributions
        .filter(|one| one["labels"]["condition"] == "VMReady" && one["labels"]["job"] == "operate");
    assert_eq!(ready.next().unwrap()["times"]["count"], 3, "{report:#}");
    assert_eq!(done(&report, "unpause machines of operate"), 2);
    let series = report["series"].as_array().unwrap().iter();
    let asked = series.filter(|one| {
        one["name"]
            .as_str()
            .unwrap()
            .contains("subresources.kubevirt.io")
    });
    assert_eq!(asked.count(), 7, "{report:#}");
}

/// KWOK nodes pull no images. They have the label from the KWOK documentation.
#[test]
fn images_are_pulled_to_nodes_with_kubelets_before_the_first_job() {
    let case = Case::new(&[]);
    let node = json!({"metadata": {"name": "real", "labels": {"disk": "fast"}}});
    let made = case.client().post("/api/v1/nodes", &node).unwrap();
    made.success().unwrap();
    let job = |name: &str, disk: &str| json!({"name": name, "namespace": name, "preLoadNodeLabels": {"disk": disk}, "objects": [{"objectTemplate": "pod.yml"}]});
    let without = json!({"name": "without", "namespace": "w", "preLoadImages": false, "objects": [{"objectTemplate": "pod.yml"}]});
    let file = json!({"jobs": [job("some", "fast"), job("none", "slow"), without]});
    case.run(file, &["--keep"]).expect(0);
    let findings = case.report()["findings"].to_string();
    for part in [
        "job some: pre-pulled 1 image on 1 node in",
        "job none: not all images were pre-pulled",
        "cannot be scheduled on any node with disk=slow",
    ] {
        assert!(findings.contains(part), "{part}: {findings}");
    }
    assert!(!findings.contains("job without"), "{findings}");
    let left = case.names("/api/v1/namespaces");
    assert_eq!(left, ["none-0", "some-0", "w-0"]);
}

/// Controllers create snapshots without labels, so snapshots are selected by the job's namespaces.
#[test]
fn snapshots_and_networks_are_measured() {
    let definition = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n\
        metadata: {name: volumesnapshots.snapshot.storage.k8s.io}\nspec:\n  group: snapshot.storage.k8s.io\n\
        \x20 scope: Namespaced\n  names: {plural: volumesnapshots, kind: VolumeSnapshot}\n\
        \x20 versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]\n";
    let networks = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n\
        metadata: {name: clusteruserdefinednetworks.k8s.ovn.org}\nspec:\n  group: k8s.ovn.org\n\
        \x20 scope: Cluster\n  names: {plural: clusteruserdefinednetworks, kind: ClusterUserDefinedNetwork}\n\
        \x20 versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]\n";
    let network = "apiVersion: k8s.ovn.org/v1\nkind: ClusterUserDefinedNetwork\nmetadata: {name: net}\n\
        status: {conditions: [{type: NetworkAllocationSucceeded, status: 'True', lastTransitionTime: '2099-01-01T00:00:00Z'}]}\n";
    let snapshot = "apiVersion: snapshot.storage.k8s.io/v1\nkind: VolumeSnapshot\nmetadata: {name: 's-{{.Iteration}}'}\n";
    let ready = "status: {readyToUse: true}\n";
    let case = Case::new(&[
        ("crd.yml", definition),
        ("networks.yml", networks),
        ("network.yml", network),
        ("s.yml", snapshot),
        ("ready.yml", ready),
    ]);
    let define = json!({"name": "define", "objects": [{"objectTemplate": "crd.yml"}, {"objectTemplate": "networks.yml"}]});
    let make = json!({"name": "make", "namespace": "n", "jobIterations": 3, "metricsAggregate": true,
        "measurements": [{"name": "volumeSnapshotLatency"}, {"name": "cudnLatency"}],
        "objects": [{"objectTemplate": "s.yml", "wait": false}, {"objectTemplate": "network.yml", "runOnce": true}]});
    let object = json!({"kind": "VolumeSnapshot", "apiVersion": "snapshot.storage.k8s.io/v1",
        "labelSelector": {"kube-burner.io/job": "make"}, "objectTemplate": "ready.yml",
        "patchType": "application/merge-patch+json"});
    let finish = json!({"name": "finish", "jobType": "patch", "objects": [object]});
    let words = [
        "--output",
        "kube-burner-json=out/",
        "--set",
        "reportObjects=true",
    ];
    case.run(json!({"jobs": [define, make, finish]}), &words)
        .expect(0);
    let snapshots = case
        .kperf
        .json("out/volumeSnapshotLatencyMeasurement-make.json");
    assert_eq!(snapshots.as_array().unwrap().len(), 3);
    assert!(snapshots[0]["vsReadyLatency"].is_u64(), "{snapshots:#}");
    let networks = case.kperf.json("out/cudnLatencyMeasurement-make.json");
    assert!(networks[0]["networkAllocLatency"].is_u64(), "{networks:#}");
    let summaries = case.kperf.json("out/jobSummary.json");
    let summary = &summaries[1];
    assert_eq!(summary["jobConfig"]["preLoadPeriod"], 600_000_000_000_u64);
    assert_eq!(summaries[2]["jobConfig"]["executionMode"], "parallel");
    assert!(summary["k8sVersion"].as_str().unwrap().starts_with("v1."));
}

/// Equivalent to `kube-burner measure` and `kube-burner health-check`.
#[test]
fn a_file_without_jobs_measures_what_others_do() {
    let case = Case::new(&[]);
    let measured =
        json!({"global": {"clusterHealth": true, "measurements": [{"name": "podLatency"}]}});
    case.kperf.write("measure.yml", &measured.to_string());
    let server = ["--kubeconfig", case.server.kubeconfig()];
    let run = ["run", "measure.yml", "--set", "measure.selector=mine=yes"];
    let output = ["--output", "json=m.json"];
    let mut program = case.kperf.start(&[&run[..], &server, &output].concat());
    program.until_says("measure podLatency of objects with labels mine=yes for 10m0s");
    for name in ["yes", "no"] {
        let spec = json!({"containers": [{"name": "c", "image": "i"}]});
        let pod = json!({"metadata": {"name": name, "labels": {"mine": name}}, "spec": spec});
        let made = case.client().post("/api/v1/namespaces/default/pods", &pod);
        made.unwrap().success().unwrap();
    }
    program.until_says("ContainersStarted 1");
    program.interrupt();
    program.end().expect(130);
    let report = case.kperf.json("m.json");
    let distributions = report["distributions"].as_array().unwrap().iter();
    let mut ready = distributions.filter(|one| one["labels"]["condition"] == "Ready");
    assert_eq!(ready.next().unwrap()["times"]["count"], 1, "{report:#}");

    case.kperf
        .write("health.yml", "global: {clusterHealth: true}\n");
    let health = [&["run", "health.yml"][..], &server].concat();
    case.kperf.run(&health).expect(0);
    let status = json!({"conditions": [{"type": "Ready", "status": "False"}]});
    let node = json!({"metadata": {"name": "ill"}, "status": status});
    case.client().post("/api/v1/nodes", &node).unwrap();
    let ran = case.kperf.run(&health).expect(3);
    assert!(
        ran.stdout
            .contains("node ill is not healthy: Ready is False")
    );
}

#[test]
fn kinds_are_found_by_their_group_or_are_a_problem() {
    let case = Case::new(&[("d.yml", DEPLOYMENT)]);
    let make = json!({"name": "make", "namespace": "n", "objects": [{"objectTemplate": "d.yml"}]});
    let remove = |name: &str, api_version: &str| {
        let labels = json!({"kube-burner.io/job": "make"});
        let object =
            json!({"kind": "Deployment", "apiVersion": api_version, "labelSelector": labels});
        json!({"name": name, "jobType": "delete", "objects": [object]})
    };
    let jobs = json!([make, remove("core", ""), remove("old", "apps/v1beta2")]);
    let ran = case.run(json!({"jobs": jobs}), &[]).expect(3);
    let line = "job core: unknown kind \"Deployment\" in \"v1\": Deployment is served in apps/v1";
    assert!(ran.stdout.contains(line), "{}", ran.stdout);
    assert_eq!(done(&case.report(), "delete Deployment of old"), 1);
}

#[test]
fn watchers_ask_the_server_for_the_plural_of_their_kind() {
    let definition = DEFINITION
        .replace("Thing", "Gateway")
        .replace("thing", "gateway");
    let case = Case::new(&[("crd.yml", &definition)]);
    let define = json!({"name": "define", "objects": [{"objectTemplate": "crd.yml"}]});
    let watchers = json!([{"kind": "Gateway", "apiVersion": "example.com/v1", "replicas": 2}]);
    let watch = json!({"name": "watch", "watchers": watchers});
    case.run(json!({"jobs": [define, watch]}), &[]).expect(0);
    let report = case.report();
    assert_eq!(done(&report, "list beside watch"), 2, "{report}");
}

#[test]
fn a_hook_may_outlast_the_waits_and_a_failed_one_ends_its_moment() {
    let case = Case::new(&[]);
    let hook = |command: &[&str]| json!({"when": "beforeJobExecution", "cmd": command});
    let hooks = [
        hook(&["sleep", "1"]),
        hook(&["sleep", "x"]),
        hook(&["sleep", "y"]),
    ];
    let job = json!({"name": "j", "maxWaitTimeout": "100ms", "hooks": hooks});
    case.run(json!({"jobs": [job]}), &["--allow", "sleep"])
        .expect(3);
    let report = case.report();
    assert_eq!(metric(&report, "job_problems", &[]), Some(1.0));
    assert!(
        report["findings"]
            .to_string()
            .contains("hook `sleep x` exited with code 1")
    );
}

#[test]
fn thresholds_are_judged_for_objects_of_earlier_jobs_or_named() {
    let suspended = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: job}\n\
        spec: {suspend: true, template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}\n";
    let case = Case::new(&[
        ("job.yml", suspended),
        ("resume.yml", "spec: {suspend: false}\n"),
    ]);
    let limit = |name: &str, condition: &str| json!({"name": name, "thresholds": [{"conditionType": condition, "metric": "Max", "threshold": "1ms"}]});
    // The latencies of older objects come from their own timestamps, which have a resolution of 1 s.
    let make = json!({"name": "make", "namespace": "n", "waitWhenFinished": false, "jobPause": "1s",
        "objects": [{"objectTemplate": "job.yml"}], "measurements": [limit("pvcLatency", "Resized")]});
    let jobs = json!({"kind": "Job", "apiVersion": "batch/v1", "labelSelector": {"kube-burner.io/job": "make"},
        "objectTemplate": "resume.yml", "patchType": "application/merge-patch+json"});
    let resume = json!({"name": "resume", "jobType": "patch", "objects": [jobs], "measurements": [limit("jobLatency", "Complete")]});
    case.run(json!({"jobs": [make, resume]}), &[]).expect(3);
    let findings = case.report()["findings"].to_string();
    for says in [
        "jobLatency: Max of Complete is",
        "pvcLatency has no samples",
    ] {
        assert!(findings.contains(says), "{findings}");
    }
}

#[test]
fn a_hook_may_install_the_kinds_of_its_job() {
    let thing = "apiVersion: example.com/v1\nkind: Thing\nmetadata: {name: t}\n";
    let case = Case::new(&[("crd.yml", DEFINITION), ("thing.yml", thing)]);
    let install =
        json!({"jobs": [{"name": "install", "objects": [{"objectTemplate": "crd.yml"}]}]});
    case.kperf.write("install.yml", &install.to_string());
    let words = [
        "run",
        "install.yml",
        "--keep",
        "--kubeconfig",
        case.server.kubeconfig(),
    ];
    let binary = case.kperf.command(&words);
    let program = binary.get_program().to_str().unwrap();
    let command = [&[program], &words[..]].concat();
    let hook = json!({"when": "beforeJobExecution", "cmd": command});
    let make = json!({"name": "make", "namespace": "n", "hooks": [hook], "objects": [{"objectTemplate": "thing.yml"}]});
    case.run(json!({"jobs": [make]}), &["--allow", program])
        .expect(0);
    assert_eq!(done(&case.report(), "create make"), 1);
}

#[test]
fn alerts_of_the_file_are_judged_or_named() {
    let alerts = "- {expr: up == 0, description: 'down is {{$value}}', severity: error}\n- {expr: x, description: notice}\n";
    let case = Case::new(&[("alerts.yml", alerts)]);
    let job = json!({"name": "j", "namespace": "n", "objects": [{"objectTemplate": "cm.yml"}]});
    let file = json!({"metricsEndpoints": [{"endpoint": "http://p", "alerts": ["alerts.yml"]}], "jobs": [job]});
    let ran = case.run(file.clone(), &["--dry-run"]).expect(0);
    let line = "alerts and metrics in alerts.yml are not evaluated";
    assert!(ran.stdout.contains(line), "{}", ran.stdout);
    let mut missing = file.clone();
    missing["metricsEndpoints"][0]["alerts"] = json!(["gone.yml"]);
    let ran = case.run(missing, &["--prometheus", &prometheus()]);
    let ran = ran.expect(2);
    assert!(
        ran.stdout.contains("cannot read profile gone.yml"),
        "{}",
        ran.stdout
    );
    let ran = case.run(file, &["--prometheus", &prometheus()]).expect(3);
    assert!(
        ran.stdout.contains("alert in job j: down is 1"),
        "{}",
        ran.stdout
    );
    let report = case.report();
    let findings = report["findings"].as_array().unwrap().iter();
    let said = findings.filter(|one| one["message"] == "alert in job j: notice");
    assert_eq!(
        said.map(|one| &one["severity"]).collect::<Vec<_>>(),
        ["info"]
    );
    let mut documents = report["documents"].as_array().unwrap().iter();
    let alerts = documents
        .find(|document| document["name"] == "alerts")
        .unwrap();
    assert_eq!(alerts["labels"]["job"], "j");
    assert!(alerts["text"].as_str().unwrap().contains("down is 1"));
}

#[test]
fn what_cannot_be_done_is_refused_before_the_run() {
    let kperf = kperf!();
    kperf.write("cm.yml", CONFIG_MAP);
    let virt = |operation: &str| {
        let object = json!({"kubeVirtOp": operation, "labelSelector": {"a": "b"}});
        json!({"name": "v", "jobType": "kubevirt", "objects": [object]})
    };
    let path = json!({"customStatusPaths": [{"key": ".a | length", "value": "1"}]});
    let waits =
        json!({"name": "w", "objects": [{"objectTemplate": "cm.yml", "waitOptions": path}]});
    let typo = json!({"name": "t", "churnConfig": {"cycle": 2}, "objects": [{"objectTemplate": "cm.yml"}]});
    for (job, says) in [
        (virt("hibernate"), "jobs[0].objects[0].kubeVirtOp"),
        (waits, "unsupported jq syntax at `length`"),
        (typo, "unknown field `cycle`"),
    ] {
        kperf.write("jobs.yml", &json!({"jobs": [job]}).to_string());
        kperf.run(&["validate", "jobs.yml"]).expect(2).says(&[says]);
    }
}
