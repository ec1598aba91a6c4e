//! kube-burner configurations behave as they do in kube-burner 2.7.3, according to its source code.

mod existing_objects;
mod kept_objects;
mod measurements;
mod waits;

use std::path::Path;

use kperf_control_plane::Client;
use kperf_tests::{Kperf, ProcessOutput, SimServer, kperf, report_assertions::metric};
use serde_json::{Value, json};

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

    #[track_caller]
    fn assert_inconclusive(&self, reason: &str) {
        let result = &self.report()["answer"];
        assert_eq!(result["outcome"], "no-answer", "{result}");
        assert!(
            result["message"].as_str().unwrap().contains(reason),
            "{result}"
        );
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
