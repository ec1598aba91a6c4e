//! kube-burner configurations behave as they do in kube-burner 2.7.3, according to its source code.

use std::path::Path;

use kperf_control_plane::Client;
use kperf_tests::{Kperf, ProcessOutput, SimServer, kperf, report_assertions::metric};
use serde_json::{Value, json};

use crate::monitoring::server_metrics::prometheus::start_prometheus;

const CONFIG_MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: 'cm-{{.Iteration}}'}\n";
const POD: &str = "apiVersion: v1\nkind: Pod\nmetadata: {name: 'p-{{.Iteration}}'}\nspec: {containers: [{name: c, image: i}]}\n";

const DEPLOYMENT: &str = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: d, labels: {tier: front}}\n\
    spec: {selector: {matchLabels: {app: x}}, template: {metadata: {labels: {app: x}}, spec: {containers: [{name: c, image: i}]}}}\n";

const CRD: &str = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n\
    metadata: {name: things.example.com}\nspec:\n  group: example.com\n  scope: Namespaced\n\
    \x20 names: {plural: things, singular: thing, kind: Thing, listKind: ThingList}\n\
    \x20 versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]\n";

/// A simulator and a directory with object templates.
struct Fixture {
    kperf: Kperf,
    server: SimServer,
}

impl Fixture {
    fn new(templates: &[(&str, &str)]) -> Self {
        let kperf = kperf!();
        kperf.write("cm.yml", CONFIG_MAP);
        kperf.write("pod.yml", POD);
        for (name, text) in templates {
            kperf.write(name, text);
        }
        let server = kperf.start_sim(&["--objects", "nodes=2,pods=0,kubevirt=true"]);
        Self { kperf, server }
    }

    /// Runs the jobs at 50 objects/s, unless a job sets its own rate. Writes the report to `r.json`.
    fn run(&self, mut config: Value, extra_args: &[&str]) -> ProcessOutput {
        for job in config["jobs"].as_array_mut().unwrap() {
            for key in ["qps", "burst"] {
                if job[key].is_null() {
                    job[key] = json!(50);
                }
            }
        }
        self.kperf.write("jobs.yml", &config.to_string());
        let args = ["run", "jobs.yml", "--kubeconfig", self.server.kubeconfig()];
        let output = ["--output", "json=r.json"];
        self.kperf.run(&[&args[..], &output, extra_args].concat())
    }

    fn client(&self) -> Client {
        Client::from_kubeconfig(Path::new(self.server.kubeconfig())).unwrap()
    }

    /// Returns the names of the objects at `path`, excluding the simulator's own objects.
    fn object_names(&self, path: &str) -> Vec<String> {
        let list = self
            .client()
            .get(path)
            .unwrap()
            .error_for_status()
            .unwrap()
            .json();
        let created = list["items"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|item| item["metadata"]["labels"]["kube-burner.io/job"].is_string());
        created
            .map(|item| item["metadata"]["name"].as_str().unwrap().to_owned())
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
fn succeeded(report: &Value, name: &str) -> u64 {
    let matching = report["phases"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|phase| phase["name"] == name);
    matching
        .map(|phase| phase["overall"]["succeeded"].as_u64().unwrap())
        .sum()
}

#[test]
fn job_iterations_share_one_rate_limiter_burst() {
    let fixture = Fixture::new(&[]);
    let create =
        json!({"name": "make", "namespace": "n", "objects": [{"objectTemplate": "cm.yml"}]});
    let object = json!({"kind": "ConfigMap", "labelSelector": {"kube-burner.io/job": "make"}});
    let read = json!({"name": "read", "jobType": "read", "jobIterations": 6, "qps": 10, "burst": 2, "objects": [object]});
    fixture
        .run(json!({"jobs": [create, read]}), &[])
        .assert_exit_code(0);
    let report = fixture.report();
    assert_eq!(succeeded(&report, "read ConfigMap of read"), 6);
    // Six lists and six gets, of which the burst allows two immediately.
    let seconds = elapsed(&report, "read");
    assert!(seconds >= 0.99, "{seconds}");
}

#[test]
fn object_names_and_labels_match_kube_burner() {
    let two_documents = format!(
        "{CONFIG_MAP}---\napiVersion: v1\nkind: Secret\nmetadata: {{name: 's-{{{{.Iteration}}}}'}}\n"
    );
    let role = "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: 'look-{{.Iteration}}'}\nrules: []\n";
    let fixture = Fixture::new(&[
        ("two.yml", &two_documents),
        ("role.yml", role),
        ("d.yml", DEPLOYMENT),
    ]);
    let objects = json!([
        {"objectTemplate": "two.yml"},
        {"objectTemplate": "role.yml", "repeatEveryNIterations": 2},
        {"objectTemplate": "d.yml"},
    ]);
    let job = json!({"name": "j", "namespace": "n", "jobIterations": 4, "objects": objects});
    fixture
        .run(json!({"jobs": [job]}), &["--keep"])
        .assert_exit_code(0);
    let roles = fixture.object_names("/apis/rbac.authorization.k8s.io/v1/clusterroles");
    assert_eq!(roles, ["look-0", "look-1"]);
    let label = |path: &str, key: &str| {
        let object = fixture
            .client()
            .get(path)
            .unwrap()
            .error_for_status()
            .unwrap()
            .json();
        object["metadata"]["labels"][key].clone()
    };
    let namespace = "/api/v1/namespaces/n-0";
    assert_eq!(
        label(
            &format!("{namespace}/configmaps/cm-0"),
            "kube-burner.io/index"
        ),
        "0"
    );
    assert_eq!(
        label(&format!("{namespace}/secrets/s-0"), "kube-burner.io/index"),
        "1"
    );
    assert!(label(namespace, "kube-burner.io/runid").is_string());
    let pods = fixture
        .client()
        .get(&format!("{namespace}/pods"))
        .unwrap()
        .error_for_status()
        .unwrap();
    let labels = &pods.json()["items"][0]["metadata"]["labels"];
    assert_eq!(
        (&labels["tier"], &labels["kube-burner.io/group"]),
        (&json!("front"), &json!("0"))
    );
}

#[test]
fn preexisting_objects_are_reused_and_not_deleted() {
    let namespaced_template =
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: own, namespace: there}\n";
    let fixture = Fixture::new(&[("own.yml", namespaced_template)]);
    let create = |path: &str, name: &str| {
        let object = json!({"metadata": {"name": name}});
        fixture
            .client()
            .post(path, &object)
            .unwrap()
            .error_for_status()
            .unwrap();
    };
    create("/api/v1/namespaces", "there");
    create("/api/v1/namespaces/there/configmaps", "cm-0");
    let conflicting = json!({"namespace": "there", "namespacedIterations": false, "objects": [{"objectTemplate": "cm.yml"}]});
    let mut tolerant = conflicting.clone();
    tolerant["errorOnVerify"] = json!(false);
    // A job needs no namespace if its objects specify their own.
    let own = json!({"name": "own", "gc": true, "objects": [{"objectTemplate": "own.yml"}]});
    let last =
        json!({"name": "last", "namespace": "last", "objects": [{"objectTemplate": "cm.yml"}]});
    let output = fixture
        .run(json!({"jobs": [tolerant, own, last]}), &[])
        .assert_exit_code(0);
    let report = fixture.report();
    assert_eq!(
        (
            succeeded(&report, "create own"),
            succeeded(&report, "create last")
        ),
        (1, 1)
    );
    let path = "/api/v1/namespaces/there/configmaps";
    let remaining = fixture
        .client()
        .get(path)
        .unwrap()
        .error_for_status()
        .unwrap()
        .json();
    assert_eq!(
        remaining["items"].as_array().unwrap().len(),
        1,
        "{remaining:#}"
    );
    assert_eq!(remaining["items"][0]["metadata"]["name"], "cm-0");
    fixture
        .kperf
        .assert_no_leftovers(fixture.server.kubeconfig(), Some(&output.run_id()));
    // A conflict with an existing object counts as a job problem, but later jobs still run.
    fixture
        .run(json!({"jobs": [conflicting, last]}), &[])
        .assert_exit_code(3);
    assert_eq!(succeeded(&fixture.report(), "create last"), 1);
}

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
fn job_wait_options_match_kube_burner() {
    let unschedulable_pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: never}\nspec: {nodeSelector: {no: node}, containers: [{name: c, image: i}]}\n";
    let fixture = Fixture::new(&[("never.yml", unschedulable_pod)]);
    let wait_options = json!({"customStatusPaths": [{"key": ".phase", "value": "Done"}]});
    let custom_status = json!({"name": "asked", "namespace": "asked", "maxWaitTimeout": "1s",
        "objects": [{"objectTemplate": "cm.yml", "waitOptions": wait_options}]});
    let never = json!({"name": "never", "namespace": "never", "waitWhenFinished": false,
        "objects": [{"objectTemplate": "never.yml"}]});
    let pods = json!({"kind": "Pod", "labelSelector": {"kube-burner.io/job": "never"}});
    let read =
        json!({"name": "read", "jobType": "read", "maxWaitTimeout": "1s", "objects": [pods]});
    // The job waits only for the first iteration in each namespace.
    let each = json!({"name": "each", "namespace": "each", "jobIterations": 4, "iterationsPerNamespace": 4, "podWait": true,
        "waitWhenFinished": false, "maxWaitTimeout": "1s", "objects": [{"objectTemplate": "cm.yml", "waitOptions": wait_options}]});
    let last =
        json!({"name": "last", "namespace": "last", "objects": [{"objectTemplate": "cm.yml"}]});
    let output = fixture.run(
        json!({"jobs": [custom_status, never, read, each, last]}),
        &[],
    );
    output.assert_exit_code(3);
    let report = fixture.report();
    for job in ["asked", "read", "each"] {
        let seconds = elapsed(&report, job);
        assert!(seconds >= 1.0, "{job}: {seconds}");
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
    assert_eq!(succeeded(&report, "create last"), 1);
}

#[test]
fn iteration_waits_only_in_its_own_namespace() {
    let stuck = "apiVersion: v1\nkind: Pod\nmetadata: {name: stuck, labels: {stuck: '{{.Iteration}}'}}\n\
        spec: {nodeSelector: {no: node}, containers: [{name: c, image: i}]}\n";
    let fixture = Fixture::new(&[("stuck.yml", stuck)]);
    let first = json!({"name": "stuck", "namespace": "n", "jobIterations": 2, "waitWhenFinished": false,
        "objects": [{"objectTemplate": "stuck.yml"}]});
    let each = json!({"name": "each", "namespace": "n", "jobIterations": 2, "waitWhenFinished": false, "podWait": true,
        "maxWaitTimeout": "1s", "objects": [{"objectTemplate": "pod.yml", "waitOptions": {"labelSelector": {"stuck": "1"}}}]});
    fixture
        .run(json!({"jobs": [first, each]}), &[])
        .assert_exit_code(3);
    let problems = metric(&fixture.report(), "job_problems", &[("job", "each")]);
    assert_eq!(problems, Some(1.0));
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

#[test]
fn churn_recreates_namespaces_together_with_objects_they_share() {
    let role = "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: 'r-{{.Iteration}}'}\nrules: []\n";
    let fixture = Fixture::new(&[("role.yml", role)]);
    let churn = |mode: &str| json!({"cycles": 2, "percent": 25, "mode": mode});
    let shared = json!([{"objectTemplate": "cm.yml"}, {"objectTemplate": "role.yml", "repeatEveryNIterations": 2}]);
    let whole = json!({"name": "whole", "namespace": "w", "jobIterations": 4, "churnConfig": churn("namespaces"), "objects": shared});
    // The percentage applies to replicas, not to iterations.
    let template = CONFIG_MAP.replace("{{.Iteration}}", "{{.Iteration}}-{{.Replica}}");
    fixture.kperf.write("many.yml", &template);
    let objects =
        json!([{"objectTemplate": "many.yml", "replicas": 8}, {"objectTemplate": "pod.yml"}]);
    let part = json!({"name": "part", "namespace": "p", "churnConfig": churn("objects"), "objects": objects});
    fixture
        .run(json!({"jobs": [whole, part]}), &[])
        .assert_exit_code(0);
    let report = fixture.report();
    // Six initial objects, plus two namespaces and their shared role in each cycle.
    assert_eq!(succeeded(&report, "create whole"), 6 + 2 * 3);
    assert_eq!(succeeded(&report, "delete ClusterRole for churn"), 2);
    assert_eq!(succeeded(&report, "create part"), 9 + 2 * 3);
}

#[test]
fn object_churn_keeps_creation_order_and_rate_limits_every_request() {
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: 's-{{.Iteration}}'}\n";
    let fixture = Fixture::new(&[("secret.yml", secret)]);
    let job = json!({"name": "j", "namespace": "n", "namespacedIterations": false, "jobIterations": 4, "qps": 10, "burst": 1,
        "churnConfig": {"cycles": 1, "percent": 100, "mode": "objects"},
        "objects": [{"objectTemplate": "cm.yml"}, {"objectTemplate": "secret.yml"}]});
    fixture
        .run(json!({"jobs": [job]}), &["--keep"])
        .assert_exit_code(0);
    let report = fixture.report();
    let [start, end] = ["churn_start", "churn_end"].map(|name| metric(&report, name, &[]).unwrap());
    // Two lists, plus a delete, a check and a create for each of 8 objects. The rate limiter delays all but the first
    // request.
    assert!(end - start >= 2.49, "{start} to {end}");
    let version = |path: &str| {
        let object = fixture
            .client()
            .get(&format!("/api/v1/namespaces/n/{path}"));
        let object = object.unwrap().error_for_status().unwrap().json();
        let version = object["metadata"]["resourceVersion"].as_str().unwrap();
        version.parse::<u64>().unwrap()
    };
    assert!(version("secrets/s-0") < version("configmaps/cm-3"));
}

#[test]
fn object_groups_run_sequentially_and_incremental_steps_recreate_all_objects() {
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: 's-{{.Iteration}}'}\n";
    let fixture = Fixture::new(&[("secret.yml", secret)]);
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
    let args = ["--keep", "--output", "kube-burner-json=out/"];
    fixture
        .run(json!({"jobs": [groups, steps]}), &args)
        .assert_exit_code(0);
    assert_eq!(
        fixture.object_names("/api/v1/secrets"),
        Vec::<String>::new()
    );
    assert_eq!(fixture.object_names("/api/v1/configmaps").len(), 3);
    assert_eq!(succeeded(&fixture.report(), "create steps"), 2 + 4 + 5);
    // The first job has one summary. The second job has one for each step, in addition to those before and after the
    // steps.
    let summaries = fixture.kperf.json("out/jobSummary.json");
    let step_summaries = summaries
        .as_array()
        .unwrap()
        .iter()
        .filter(|summary| summary["incrementalLoadUUID"].is_string());
    let iterations = step_summaries.map(|summary| &summary["jobConfig"]["jobIterations"]);
    assert_eq!(iterations.collect::<Vec<_>>(), [2, 4, 5]);
}

#[test]
fn delete_job_deletes_one_resource_kind_at_a_time() {
    let fixture = Fixture::new(&[]);
    let objects = json!([{"objectTemplate": "pod.yml"}, {"objectTemplate": "cm.yml"}]);
    let create = json!({"name": "make", "namespace": "n", "objects": objects});
    let select =
        |kind: &str| json!({"kind": kind, "labelSelector": {"kube-burner.io/job": "make"}});
    let remove = json!({"name": "remove", "jobType": "delete", "objects": [select("Pod"), select("ConfigMap")]});
    let watchers = json!([{"kind": "Pod", "replicas": 2}, {"kind": "Node", "replicas": 3}, {"kind": "Event", "replicas": 0}]);
    let watch =
        json!({"name": "watch", "qps": 2, "burst": 3, "watchers": watchers, "jobPause": "200ms"});
    let global = json!({"measurements": [{"name": "podLatency"}]});
    let config = json!({"global": global, "jobs": [create, remove, watch]});
    fixture.run(config, &["--keep"]).assert_exit_code(0);
    assert_eq!(
        fixture.object_names("/api/v1/configmaps"),
        Vec::<String>::new()
    );
    let report = fixture.report();
    let phase_index = |name: &str| {
        let phases = report["phases"].as_array().unwrap();
        phases
            .iter()
            .position(|phase| phase["name"] == name)
            .unwrap()
    };
    assert!(phase_index("delete Pod of remove") < phase_index("delete ConfigMap of remove"));
    // The job that deletes the pods does not measure them again.
    let ready = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|distribution| {
            distribution["name"] == "pod_latency" && distribution["labels"]["condition"] == "Ready"
        });
    let jobs: Vec<&Value> = ready
        .map(|distribution| &distribution["labels"]["job"])
        .collect();
    assert_eq!(jobs, ["make"]);
    // The last list is scheduled 0.5 s after the burst.
    assert!(elapsed(&report, "watch") >= 0.7);
    let lists = (1..=3).map(|part| succeeded(&report, &format!("list beside watch-{part}")));
    assert_eq!(lists.collect::<Vec<_>>(), [2, 1, 2]);
    let watches =
        ["Pod", "Node"].map(|kind| succeeded(&report, &format!("watch {kind} beside watch")));
    assert_eq!(watches, [2, 3]);
}

#[test]
fn patch_with_metadata_name_is_not_applied_to_other_objects() {
    let patch = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: cm-0}\ndata: {a: b}\n";
    let fixture = Fixture::new(&[("patch.yml", patch)]);
    let create = json!({"name": "make", "namespace": "n", "jobIterations": 2, "objects": [{"objectTemplate": "cm.yml"}]});
    let object = json!({"kind": "ConfigMap", "labelSelector": {"kube-burner.io/job": "make"},
        "objectTemplate": "patch.yml", "patchType": "application/apply-patch+yaml"});
    let apply = json!({"name": "apply", "jobType": "patch", "objects": [object]});
    let output = fixture
        .run(json!({"jobs": [create, apply]}), &[])
        .assert_exit_code(3);
    assert!(
        output
            .text()
            .contains("cannot apply patch.yml to cm-1: the patch sets metadata.name to cm-0"),
        "{}",
        output.stdout
    );
    assert_eq!(succeeded(&fixture.report(), "patch ConfigMap of apply"), 1);
}

/// Matches `removeVolume` in kube-burner's `kubevirt.go`.
#[test]
fn vm_volume_removal_is_attempted_15_times_on_conflict() {
    let vm = "apiVersion: kubevirt.io/v1\nkind: VirtualMachine\nmetadata: {name: vm}\nspec:\n\
        \x20 running: true\n  template: {spec: {domain: {devices: {}}}}\n";
    let fixture = Fixture::new(&[("vm.yml", vm)]);
    let create =
        json!({"name": "make", "namespace": "n", "objects": [{"objectTemplate": "vm.yml"}]});
    let remove = json!({"kubeVirtOp": "remove-volume", "labelSelector": {"kube-burner.io/job": "make"},
        "inputVars": {"volumeName": "none"}});
    let operate = json!({"name": "operate", "jobType": "kubevirt", "objects": [remove]});
    fixture
        .run(json!({"jobs": [create, operate]}), &[])
        .assert_exit_code(3);
    assert_eq!(fixture.report()["overall"]["counters"]["retries"], 14);
}

/// A VM has either `running` or `runStrategy`. The job waits for each operation.
#[test]
fn stops_starts_and_restarts_vms() {
    let vm = "apiVersion: kubevirt.io/v1\nkind: VirtualMachine\nmetadata: {name: 'vm-{{.Iteration}}'}\nspec:\n\
        \x20 {{if eq .Iteration 0}}runStrategy: Always{{else}}running: true{{end}}\n\
        \x20 template: {spec: {domain: {devices: {}}}}\n";
    let fixture = Fixture::new(&[("vm.yml", vm)]);
    let objects = json!([{"objectTemplate": "vm.yml"}]);
    let create = json!({"name": "make", "namespace": "n", "jobIterations": 2, "objects": objects});
    let operate = |operation: &str| {
        let labels = json!({"kube-burner.io/job": "make"});
        let object = json!({"kubeVirtOp": operation, "labelSelector": labels});
        json!({"name": operation, "jobType": "kubevirt", "maxWaitTimeout": "30s", "objects": [object]})
    };
    let [stop, start, restart] = ["stop", "start", "restart"].map(operate);
    let global = json!({"measurements": [{"name": "vmiLatency"}]});
    let config = json!({"global": global, "jobs": [create, stop, start, restart]});
    fixture.run(config, &[]).assert_exit_code(0);
    let report = fixture.report();
    let ready = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|distribution| distribution["labels"]["condition"] == "VMReady");
    let counts: Vec<(&str, u64)> = ready
        .map(|distribution| {
            let job = distribution["labels"]["job"].as_str().unwrap();
            (job, distribution["times"]["count"].as_u64().unwrap())
        })
        .collect();
    assert_eq!(counts, [("make", 2), ("start", 2), ("restart", 2)]);
}

/// Follows kube-burner's own `kube-burner-virt-operations.yml`. The job waits for each operation, even if an earlier
/// operation in the same iteration has already made the VMs ready.
#[test]
fn vm_operations_use_kubevirt_subresource_api() {
    let vm = "apiVersion: kubevirt.io/v1\nkind: VirtualMachine\nmetadata: {name: vm}\nspec:\n\
        \x20 running: true\n  template: {spec: {domain: {devices: {}}}}\n";
    let claim = "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {name: more}\n\
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}\n";
    let fixture = Fixture::new(&[("vm.yml", vm), ("claim.yml", claim)]);
    let objects =
        json!([{"objectTemplate": "vm.yml"}, {"objectTemplate": "claim.yml", "wait": false}]);
    let create = json!({"name": "make", "namespace": "n", "objects": objects});
    let no_variables = json!({});
    let volume = json!({"volumeName": "more"});
    let operations = [
        ("add-volume", &volume),
        ("remove-volume", &volume),
        ("stop", &no_variables),
        ("start", &no_variables),
        ("restart", &no_variables),
        ("pause", &no_variables),
        ("unpause", &no_variables),
        ("stop", &json!({"force": true})),
        ("start", &json!({"startPaused": true})),
        ("unpause", &no_variables),
    ];
    let operations = operations.map(|(name, variables)| {
        let labels = json!({"kube-burner.io/job": "make"});
        json!({"kubeVirtOp": name, "labelSelector": labels, "inputVars": variables})
    });
    let operate = json!({"name": "operate", "jobType": "kubevirt", "objectWait": true, "waitWhenFinished": false,
        "maxWaitTimeout": "30s", "objects": operations});
    let global = json!({"measurements": [{"name": "vmiLatency"}]});
    fixture
        .run(json!({"global": global, "jobs": [create, operate]}), &[])
        .assert_exit_code(0);
    let report = fixture.report();
    let mut ready = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|distribution| {
            distribution["labels"]["condition"] == "VMReady"
                && distribution["labels"]["job"] == "operate"
        });
    assert_eq!(ready.next().unwrap()["times"]["count"], 3, "{report:#}");
    assert_eq!(succeeded(&report, "unpause machines of operate"), 2);
    let series = report["series"].as_array().unwrap().iter();
    let subresource_series = series.filter(|series| {
        series["name"]
            .as_str()
            .unwrap()
            .contains("subresources.kubevirt.io")
    });
    assert_eq!(subresource_series.count(), 7, "{report:#}");
}

/// KWOK nodes pull no images. They have the label from the KWOK documentation.
#[test]
fn preloads_images_on_real_nodes_before_first_job() {
    let fixture = Fixture::new(&[]);
    let node = json!({"metadata": {"name": "real", "labels": {"disk": "fast"}}});
    let response = fixture.client().post("/api/v1/nodes", &node).unwrap();
    response.error_for_status().unwrap();
    let job = |name: &str, disk: &str| json!({"name": name, "namespace": name, "preLoadNodeLabels": {"disk": disk}, "objects": [{"objectTemplate": "pod.yml"}]});
    let no_preload = json!({"name": "without", "namespace": "w", "preLoadImages": false, "objects": [{"objectTemplate": "pod.yml"}]});
    let config = json!({"jobs": [job("some", "fast"), job("none", "slow"), no_preload]});
    fixture.run(config, &["--keep"]).assert_exit_code(0);
    let findings = fixture.report()["findings"].to_string();
    for part in [
        "job some: pre-pulled 1 image on 1 node in",
        "job none: not all images were pre-pulled",
        "cannot be scheduled on any node with disk=slow",
    ] {
        assert!(findings.contains(part), "{part}: {findings}");
    }
    assert!(!findings.contains("job without"), "{findings}");
    let namespaces = fixture.object_names("/api/v1/namespaces");
    assert_eq!(namespaces, ["none-0", "some-0", "w-0"]);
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
fn resolves_kinds_by_api_group_and_reports_unknown_kinds() {
    let fixture = Fixture::new(&[("d.yml", DEPLOYMENT)]);
    let create =
        json!({"name": "make", "namespace": "n", "objects": [{"objectTemplate": "d.yml"}]});
    let remove = |name: &str, api_version: &str| {
        let labels = json!({"kube-burner.io/job": "make"});
        let object =
            json!({"kind": "Deployment", "apiVersion": api_version, "labelSelector": labels});
        json!({"name": name, "jobType": "delete", "objects": [object]})
    };
    let jobs = json!([create, remove("core", ""), remove("old", "apps/v1beta2")]);
    let output = fixture.run(json!({"jobs": jobs}), &[]).assert_exit_code(3);
    let line = "job core: unknown kind \"Deployment\" in \"v1\": Deployment is served in apps/v1";
    assert!(output.text().contains(line), "{}", output.stdout);
    assert_eq!(succeeded(&fixture.report(), "delete Deployment of old"), 1);
}

#[test]
fn watchers_resolve_plural_through_discovery() {
    let crd = CRD.replace("Thing", "Gateway").replace("thing", "gateway");
    let fixture = Fixture::new(&[("crd.yml", &crd)]);
    let define = json!({"name": "define", "objects": [{"objectTemplate": "crd.yml"}]});
    let watchers = json!([{"kind": "Gateway", "apiVersion": "example.com/v1", "replicas": 2}]);
    let watch = json!({"name": "watch", "watchers": watchers});
    fixture
        .run(json!({"jobs": [define, watch]}), &[])
        .assert_exit_code(0);
    let report = fixture.report();
    assert_eq!(succeeded(&report, "list beside watch"), 2, "{report}");
}

#[test]
fn hooks_ignore_max_wait_timeout_and_stop_at_first_failure() {
    let fixture = Fixture::new(&[]);
    let hook = |command: &[&str]| json!({"when": "beforeJobExecution", "cmd": command});
    let hooks = [
        hook(&["sleep", "1"]),
        hook(&["sleep", "x"]),
        hook(&["sleep", "y"]),
    ];
    let job = json!({"name": "j", "maxWaitTimeout": "100ms", "hooks": hooks});
    fixture
        .run(json!({"jobs": [job]}), &["--allow", "sleep"])
        .assert_exit_code(3);
    let report = fixture.report();
    assert_eq!(metric(&report, "job_problems", &[]), Some(1.0));
    assert!(
        report["findings"]
            .to_string()
            .contains("hook `sleep x` exited with code 1")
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
        "pvcLatency has no samples",
    ] {
        assert!(findings.contains(expected), "{findings}");
    }
}

#[test]
fn hook_can_install_crds_used_by_its_job() {
    let thing = "apiVersion: example.com/v1\nkind: Thing\nmetadata: {name: t}\n";
    let fixture = Fixture::new(&[("crd.yml", CRD), ("thing.yml", thing)]);
    let install =
        json!({"jobs": [{"name": "install", "objects": [{"objectTemplate": "crd.yml"}]}]});
    fixture.kperf.write("install.yml", &install.to_string());
    let args = [
        "run",
        "install.yml",
        "--keep",
        "--kubeconfig",
        fixture.server.kubeconfig(),
    ];
    let binary = fixture.kperf.command(&args);
    let program = binary.get_program().to_str().unwrap();
    let command = [&[program], &args[..]].concat();
    let hook = json!({"when": "beforeJobExecution", "cmd": command});
    let create = json!({"name": "make", "namespace": "n", "hooks": [hook], "objects": [{"objectTemplate": "thing.yml"}]});
    fixture
        .run(json!({"jobs": [create]}), &["--allow", program])
        .assert_exit_code(0);
    assert_eq!(succeeded(&fixture.report(), "create make"), 1);
}

#[test]
fn alerts_are_evaluated_or_reported_as_skipped() {
    let alerts = "- {expr: up == 0, description: 'down is {{$value}}', severity: error}\n- {expr: x, description: notice}\n";
    let fixture = Fixture::new(&[("alerts.yml", alerts)]);
    let job = json!({"name": "j", "namespace": "n", "objects": [{"objectTemplate": "cm.yml"}]});
    let config = json!({"metricsEndpoints": [{"endpoint": "http://p", "alerts": ["alerts.yml"]}], "jobs": [job]});
    let output = fixture
        .run(config.clone(), &["--dry-run"])
        .assert_exit_code(0);
    let line = "alerts and metrics in alerts.yml are not evaluated";
    assert!(output.text().contains(line), "{}", output.stdout);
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

#[test]
fn validate_rejects_unsupported_job_settings() {
    let kperf = kperf!();
    kperf.write("cm.yml", CONFIG_MAP);
    let kubevirt_job = |operation: &str| {
        let object = json!({"kubeVirtOp": operation, "labelSelector": {"a": "b"}});
        json!({"name": "v", "jobType": "kubevirt", "objects": [object]})
    };
    let wait_options = json!({"customStatusPaths": [{"key": ".a | length", "value": "1"}]});
    let waits = json!({"name": "w", "objects": [{"objectTemplate": "cm.yml", "waitOptions": wait_options}]});
    let typo = json!({"name": "t", "churnConfig": {"cycle": 2}, "objects": [{"objectTemplate": "cm.yml"}]});
    for (job, expected) in [
        (kubevirt_job("hibernate"), "jobs[0].objects[0].kubeVirtOp"),
        (waits, "unsupported jq syntax at `length`"),
        (typo, "unknown field `cycle`"),
    ] {
        kperf.write("jobs.yml", &json!({"jobs": [job]}).to_string());
        kperf
            .run(&["validate", "jobs.yml"])
            .assert_exit_code(2)
            .assert_stderr_contains(&[expected]);
    }
}
