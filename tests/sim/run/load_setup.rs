//! The set-up of loads and benchmarks, `$namespace`, `--namespace` and the cleanup.

use kperf_control_plane::Client;
use kperf_tests::{ChildProcess, ClusterCli, Kperf, SimServer, kperf, plugin_build};
use serde_json::{Value, json};

/// The pattern shows that the schemas of a CRD are not substituted.
const CRD: &str = "apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, properties: {size: {type: string, pattern: '^[a-z]+$'}}}}
";
const OBJECTS: &str = "{apiVersion: example.com/v1, kind: Widget, metadata: {name: w-$index}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}, data: {run: $run, text: $payload}}
";
const SETUP: &str = "[{file: crd.yaml}, {count: 3, payload: 5, file: objects.yaml}, {wait: 10ms}]";
const GET_WIDGET: &str = "{shares: 1, quorumGet: {group: example.com, version: v1, resource: widgets, namespace: $namespace, name: w-2}}";
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const MAPS: &str = "/api/v1/namespaces/default/configmaps";

struct Fixture {
    kperf: Kperf,
    server: SimServer,
    client: Client,
}

impl Fixture {
    fn start() -> Self {
        let kperf = kperf!();
        kperf.write("crd.yaml", CRD);
        kperf.write("objects.yaml", OBJECTS);
        let server = kperf.start_sim(&[]);
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        Self {
            kperf,
            server,
            client,
        }
    }

    fn cli(&self) -> ClusterCli<'_> {
        ClusterCli {
            kperf: &self.kperf,
            kubeconfig: self.server.kubeconfig(),
        }
    }

    fn write_profile(&self, setup: &str, spec: &str, entry: &str) {
        let profile =
            format!("version: 1\nsetup: {setup}\nspecs: [{{{spec}, requests: [{entry}]}}]\n");
        self.kperf.write("profile.yaml", &profile);
    }

    fn get(&self, path: &str) -> Value {
        self.client
            .get(path)
            .unwrap()
            .error_for_status()
            .unwrap()
            .json()
    }

    fn names(&self, path: &str) -> Vec<String> {
        let list = self.get(path);
        let items = list["items"].as_array().into_iter().flatten();
        items
            .map(|item| item["metadata"]["name"].as_str().unwrap().to_owned())
            .collect()
    }

    fn create_map(&self, name: &str) {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        self.client
            .post(MAPS, &map)
            .unwrap()
            .error_for_status()
            .unwrap();
    }

    #[track_caller]
    fn assert_no_leftovers(&self) {
        self.kperf
            .assert_no_leftovers(self.server.kubeconfig(), None);
    }
}

#[test]
fn applies_the_setup_before_the_load_and_deletes_it_afterwards() {
    let fixture = Fixture::start();
    fixture.write_profile(SETUP, "total: 7", GET_WIDGET);
    fixture
        .cli()
        .run("run profile.yaml --output json=report.json")
        .assert_exit_code(0)
        .assert_stderr_contains(&[
            "deleted 3 configmaps",
            "1 namespace",
            "3 widgets.example.com",
        ]);
    let report = fixture.kperf.json("report.json");
    assert_eq!(report["overall"]["sent"], 7);
    assert_eq!(report["overall"]["succeeded"], 7);
    let series = "GET /apis/example.com/v1/namespaces/$namespace/widgets/w-2";
    assert!(report.to_string().contains(series), "{report}");
    assert_eq!(fixture.names(CRDS), Vec::<String>::new());
    fixture.assert_no_leftovers();
}

#[test]
fn keeps_objects_on_request_and_reuses_an_existing_crd() {
    let fixture = Fixture::start();
    fixture.write_profile(SETUP, "total: 1", GET_WIDGET);
    let run = fixture
        .cli()
        .run("run profile.yaml --keep")
        .assert_exit_code(0)
        .run_id();
    let map = fixture.get(&format!("/api/v1/namespaces/kperf-{run}/configmaps/map-1"));
    assert_eq!(map["data"], json!({"run": run, "text": "xxxxx"}));

    fixture
        .cli()
        .run("run profile.yaml")
        .assert_exit_code(0)
        .assert_stderr_contains(&["widgets.example.com already exists"]);
    fixture
        .kperf
        .write("crd.yaml", &CRD.replace("name: v1", "name: v2"));
    fixture
        .cli()
        .run("run profile.yaml")
        .assert_exit_code(2)
        .assert_stderr_contains(&[r#"serves the versions ["v1"], but the manifest has ["v2"]"#]);
    assert_eq!(fixture.names(CRDS), ["widgets.example.com"]);
    let _ = fixture
        .cli()
        .run(&format!("cleanup --run {run}"))
        .assert_exit_code(0);
    fixture.assert_no_leftovers();
}

#[test]
fn existing_object_fails_the_setup_and_is_not_deleted() {
    let fixture = Fixture::start();
    fixture.create_map("mine-1");
    let before = fixture.get(MAPS)["items"].clone();
    let setup = "[{count: 3, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: mine-$index, namespace: default}}}]";
    fixture.write_profile(setup, "total: 1", GET_WIDGET);
    fixture
        .cli()
        .run("run profile.yaml --dry-run")
        .assert_exit_code(0)
        .assert_stderr_contains(&[
            "create 3 × ConfigMap (mine-0 in default, …)",
            "the run would fail",
            "ConfigMap default/mine-1",
            "remove it from the file",
        ]);
    fixture
        .cli()
        .run("run profile.yaml")
        .assert_exit_code(2)
        .assert_stderr_contains(&["profile.yaml:2:", "setup[0].manifest", "already exists"]);
    assert_eq!(fixture.get(MAPS)["items"], before);
    fixture.assert_no_leftovers();
}

#[test]
fn cleans_up_after_an_interrupt_in_the_setup_or_in_the_load() {
    let fixture = Fixture::start();
    let arguments = [
        "run",
        "profile.yaml",
        "--kubeconfig",
        fixture.server.kubeconfig(),
    ];
    fixture.write_profile("[{file: crd.yaml}, {wait: 10m}]", "total: 1", GET_WIDGET);
    let mut run = fixture.kperf.start(&arguments);
    kperf_tests::eventually("the CRD exists", || {
        fixture.names(CRDS).pop().ok_or_else(String::new)
    });
    run.interrupt();
    let _ = run.wait().assert_exit_code(130);
    fixture.assert_no_leftovers();

    fixture.write_profile(SETUP, "rate: 5, duration: 10m", GET_WIDGET);
    let mut run = fixture.kperf.start_load(&arguments);
    run.interrupt();
    let _ = run.wait().assert_exit_code(130);
    fixture.assert_no_leftovers();
}

#[test]
fn deletes_only_its_own_objects_in_an_existing_namespace() {
    let fixture = Fixture::start();
    fixture.create_map("mine");
    let before = fixture.names(MAPS);
    let secrets = fixture.names("/api/v1/namespaces/default/secrets");
    let setup =
        "[{count: 2, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}}}]";
    // The first entry removes the run label of the set-up's objects.
    let entries = "{request: {verb: update, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: 'map-$random(2)'}}}}, \
        {request: {verb: update, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: mine}}}}, \
        {request: {verb: create, manifest: {apiVersion: v1, kind: Secret, metadata: {name: s-$unique}}}}";
    fixture.write_profile(setup, "total: 60", entries);
    let report = fixture
        .cli()
        .run_json("run profile.yaml --namespace default");
    assert_eq!(report["overall"]["succeeded"], 60);
    assert_eq!(fixture.names(MAPS), before);
    assert_eq!(fixture.names("/api/v1/namespaces/default/secrets"), secrets);

    fixture
        .cli()
        .run("run profile.yaml --namespace missing")
        .assert_exit_code(2)
        .assert_stderr_contains(&["--namespace missing", "not found"]);
}

#[test]
fn pod_startup_benchmark_runs_in_an_existing_namespace() {
    let fixture = Fixture::start();
    let (pods, namespaces) = ("/api/v1/namespaces/default/pods", "/api/v1/namespaces");
    let before = (fixture.names(pods), fixture.names(namespaces));
    fixture
        .cli()
        .run("run --plugin pod_startup_latency --set workload.pods=2 --namespace default")
        .assert_exit_code(0)
        .assert_stderr_contains(&["deleted 2 pods\n"]);
    assert_eq!((fixture.names(pods), fixture.names(namespaces)), before);
}

#[test]
fn dollar_signs_keep_their_meaning_without_a_namespace() {
    let fixture = Fixture::start();
    fixture.create_map("script-0");
    let script = "echo $namespace $run $$ $patch";
    let body = json!({"data": {"script": script}});
    let patch = format!(
        "{{shares: 1, patch: {{version: v1, resource: configmaps, namespace: default, name: script, keySpaceSize: 1, patchType: merge, body: '{body}'}}}}"
    );
    fixture.write_profile("[]", "total: 1", &patch);
    let output = fixture.cli().run("run profile.yaml").assert_exit_code(0);
    assert!(
        !output.stderr.contains("using namespace"),
        "{}",
        output.stderr
    );
    assert_eq!(
        fixture.get(&format!("{MAPS}/script-0"))["data"]["script"],
        script
    );
}

#[test]
fn launcher_applies_the_setup_once_for_all_runners() {
    let fixture = Fixture::start();
    let group = format!(
        "count: 2\nloadProfile: {{version: 1, setup: {SETUP}, specs: [{{total: 4, requests: [{GET_WIDGET}]}}]}}\n"
    );
    fixture.kperf.write("group.yaml", &group);
    let report = fixture
        .cli()
        .run_json("rg run --local --runnergroup group.yaml");
    assert_eq!(report["overall"]["succeeded"], 8);
    fixture
        .cli()
        .run("rg run --runner-image image --runnergroup group.yaml")
        .assert_exit_code(2)
        .assert_stderr_contains(&["requires --wait or --local"]);
    fixture.assert_no_leftovers();
}

#[test]
fn search_applies_the_setup_once() {
    let fixture = Fixture::start();
    // A threshold on the median needs few samples, which keeps the steps short.
    let setup = format!("{SETUP}\nthresholds: [response p50 < 500ms]");
    fixture.write_profile(&setup, "rate: 1", GET_WIDGET);
    let output = fixture
        .cli()
        .run("search profile.yaml --from 20 --to 40 --step 1s --output json=report.json");
    output.assert_stderr_contains(&["3 widgets.example.com"]);
    let overall = &fixture.kperf.json("report.json")["overall"];
    assert_eq!(overall["failed"], 0);
    assert!(overall["succeeded"].as_u64() > Some(0), "{overall}");
    fixture.assert_no_leftovers();
}

#[test]
fn dry_run_shows_the_setup_and_creates_nothing() {
    let fixture = Fixture::start();
    fixture.write_profile(SETUP, "total: 1", GET_WIDGET);
    fixture
        .cli()
        .run("run profile.yaml --dry-run")
        .assert_exit_code(0)
        .assert_stderr_contains(&[
            "create namespace kperf-r",
            "create CustomResourceDefinition widgets.example.com",
            "create 3 × Widget (w-0, …)",
        ]);
    fixture.assert_no_leftovers();
}

#[test]
fn rejects_an_invalid_setup_before_creating_anything() {
    let fixture = Fixture::start();
    let map = |name: &str| {
        format!("manifest: {{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}}}")
    };
    for (entry, key, message) in [
        ("file: missing.yaml".to_owned(), ".file", "missing.yaml"),
        (
            "manifest: {apiVersion: v1, metadata: {name: a}}".to_owned(),
            ".manifest",
            "no kind",
        ),
        (map("a-$typo"), ".manifest", "undefined variable `typo`"),
        (
            format!("count: 2, {}", map("a")),
            ".manifest",
            "put `$index` into",
        ),
        (
            "file: crd.yaml".to_owned(),
            ".file",
            "duplicate CustomResourceDefinition",
        ),
        (
            format!("count: 1000001, {}", map("a")),
            ".count",
            "between 0 and 1000000",
        ),
        (
            map(&"$padding(3000000)".repeat(400)),
            ".manifest",
            "exceeds the limit",
        ),
        (
            format!("timeout: 1s, {}", map("a")),
            ".timeout",
            "requires `ready`",
        ),
        (
            format!("ready: {{field: status}}, {}", map("a")),
            ".ready",
            "status",
        ),
        (format!("wait: 1s, {}", map("a")), ":", "exactly one of"),
    ] {
        fixture.write_profile(
            &format!("[{{file: crd.yaml}}, {{{entry}}}]"),
            "total: 1",
            GET_WIDGET,
        );
        fixture
            .kperf
            .run(&["validate", "profile.yaml"])
            .assert_exit_code(2)
            .assert_stderr_contains(&["profile.yaml:2:", &format!("setup[1]{key}"), message]);
    }
    fixture.write_profile(
        "[{file: objects.yaml}, {file: crd.yaml}]",
        "total: 1",
        GET_WIDGET,
    );
    let output = fixture.cli().run("run profile.yaml").assert_exit_code(2);
    output.assert_stderr_contains(&[
        "setup[0].file: objects.yaml, document 1",
        "unknown kind \"Widget\"",
    ]);
    assert!(!output.stderr.contains("deleted"), "{}", output.stderr);
    fixture.assert_no_leftovers();
}

const GET_VERSION: &str = "{request: {path: /version}}";

#[test]
fn reads_directories_lists_and_exported_objects() {
    let fixture = Fixture::start();
    let map = |name: &str| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "resourceVersion": "7"}});
    let typed_list = json!({"apiVersion": "v1", "kind": "ConfigMapList", "items": [{"metadata": {"name": "typed"}}]});
    let widget =
        json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w-2"}});
    std::fs::create_dir_all(fixture.kperf.path("install/nested.yaml")).unwrap();
    for (name, text) in [
        (
            "2.yml",
            json!({"apiVersion": "v1", "kind": "List", "items": [widget, typed_list]}).to_string(),
        ),
        ("1.yaml", CRD.to_owned()),
        ("3.json", format!("{}\n{}", map("first"), map("second"))),
        ("4.yaml", "# empty".to_owned()),
        ("README.md", "not a manifest".to_owned()),
        ("nested.yaml/5.yaml", map("nested").to_string()),
    ] {
        fixture.kperf.write(&format!("install/{name}"), &text);
    }
    let before = fixture.names(MAPS);
    fixture.write_profile("[file: install]", "total: 1", GET_WIDGET);
    fixture
        .cli()
        .run("run profile.yaml --namespace default --keep")
        .assert_exit_code(0);
    let mut created = fixture.names(MAPS);
    created.retain(|name| !before.contains(name));
    assert_eq!(created, ["first", "second", "typed"]);
}

#[test]
fn suggests_literal_for_an_undefined_variable() {
    let fixture = Fixture::start();
    let manifest = "# Uses $DIR.\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: script}\ndata:\n  run: echo $$ $run $DIR\n";
    fixture.kperf.write("script.yaml", manifest);
    let run = || {
        fixture
            .cli()
            .run("run profile.yaml --namespace default --keep")
    };
    fixture.write_profile("[file: script.yaml]", "total: 1", GET_VERSION);
    run()
        .assert_exit_code(2)
        .assert_stderr_contains(&["script.yaml:6", "`DIR`", "literal: true"]);
    fixture.write_profile(
        "[{file: script.yaml, literal: true}]",
        "total: 1",
        GET_VERSION,
    );
    run().assert_exit_code(0);
    assert_eq!(
        fixture.get(&format!("{MAPS}/script"))["data"]["run"],
        "echo $$ $run $DIR"
    );
}

#[test]
fn waits_until_objects_are_ready() {
    let fixture = Fixture::start();
    let run = |node_selector: Value, keys: &str| {
        let labels = json!({"app": "web"});
        let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {
            "replicas": 2, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"nodeSelector": node_selector, "containers": [{"name": "c", "image": "pause"}]}},
        }});
        fixture.write_profile(
            &format!("[{{manifest: {deployment}, {keys}}}]"),
            "total: 1",
            GET_VERSION,
        );
        fixture.cli().run("run profile.yaml")
    };
    for ready in [
        "true",
        "{condition: Available}",
        "{field: '/status/conditions/[type=Available]/status', equals: 'True'}",
    ] {
        run(json!({}), &format!("ready: {ready}")).assert_exit_code(0);
        run(
            json!({"pool": "missing"}),
            &format!("ready: {ready}, timeout: 100ms"),
        )
        .assert_exit_code(1)
        .assert_stderr_contains(&["setup[0].manifest", "Deployment web is not ready"]);
    }
    fixture.assert_no_leftovers();
}

#[test]
fn unreconciled_custom_resource_is_not_ready() {
    let fixture = Fixture::start();
    // Without a status subresource, the manifest's status is stored.
    let schema = "x-kubernetes-preserve-unknown-fields: true, properties";
    fixture
        .kperf
        .write("crd.yaml", &CRD.replace("properties", schema));
    let run = |status: Value| {
        let widget = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w"}, "status": status});
        let setup =
            format!("[{{file: crd.yaml}}, {{manifest: {widget}, ready: true, timeout: 1ms}}]");
        fixture.write_profile(&setup, "total: 1", GET_VERSION);
        fixture.cli().run("run profile.yaml")
    };
    let condition = |name: &str, status: &str| {
        json!({"observedGeneration": 1, "conditions": [
            {"type": "Ready", "status": "True"},
            {"type": name, "status": status, "reason": "BadUrl", "message": "no such host"},
        ]})
    };
    run(condition("Stalled", "False")).assert_exit_code(0);
    for (status, reason) in [
        (
            json!({"observedGeneration": -1}),
            "observedGeneration is -1",
        ),
        (
            json!({"observedGeneration": "0"}),
            "observedGeneration is 0",
        ),
        (condition("Reconciling", "True"), "Reconciling is True"),
        (
            condition("Stalled", "True"),
            "Stalled is True: BadUrl: no such host",
        ),
    ] {
        run(status)
            .assert_exit_code(1)
            .assert_stderr_contains(&[reason]);
    }
}

#[test]
fn unready_workload_names_the_problem_of_its_pod() {
    let fixture = Fixture::start();
    let labels = json!({"app": "web"});
    let pod = json!({"nodeSelector": {"pool": "missing"}, "containers": [{"name": "c", "image": "pause"}]});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "namespace": "default"},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}});
    fixture.write_profile(
        &format!("[{{manifest: {deployment}, ready: true, timeout: 4s}}]"),
        "total: 1",
        GET_VERSION,
    );
    let arguments = [
        "run",
        "profile.yaml",
        "--kubeconfig",
        fixture.server.kubeconfig(),
    ];
    let mut run = fixture.kperf.start(&arguments);
    let waiting = json!({"reason": "CrashLoopBackOff", "message": "back-off 10s"});
    let container = json!({"name": "c", "image": "pause", "imageID": "", "ready": false, "restartCount": 3,
        "state": {"waiting": waiting}, "lastState": {"terminated": {"exitCode": 2}}});
    let patch = json!({"status": {"phase": "Running", "containerStatuses": [container]}});
    let pods = "/api/v1/namespaces/default/pods";
    let name = kperf_tests::eventually("the Deployment has a pod", || {
        fixture.names(pods).pop().ok_or("no pod".to_owned())
    });
    let response = fixture
        .client
        .merge_patch(&format!("{pods}/{name}/status"), &patch);
    response.unwrap().error_for_status().unwrap();
    run.wait()
        .assert_exit_code(1)
        .assert_stderr_contains(&[&format!(
            "0 of 1 pods are ready; Pod/{name}: CrashLoopBackOff (exited with code 2; back-off 10s)"
        )]);
}

#[test]
fn cleanup_names_why_a_namespace_is_terminating() {
    let fixture = Fixture::start();
    // The cleanup does not wait for Kubernetes' own finalizers before it deletes the namespace.
    let setup = "[{manifest: {apiVersion: v1, kind: Namespace, metadata: {name: held}}}, \
        {count: 2, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: c-$index, namespace: held, finalizers: [kubernetes.io/guard]}}}]";
    fixture.write_profile(setup, "total: 1", GET_VERSION);
    let output = fixture
        .cli()
        .run("run profile.yaml --cleanup-timeout 3s")
        .assert_exit_code(7);
    output
        .assert_stderr_contains(&["namespaces held: terminating; it still contains 2 configmaps"]);

    let condition = json!({"type": "NamespaceDeletionDiscoveryFailure", "status": "True", "message": "metrics.k8s.io is unavailable"});
    let patch = json!({"status": {"conditions": [condition]}});
    let response = fixture
        .client
        .merge_patch("/api/v1/namespaces/held/status", &patch);
    response.unwrap().error_for_status().unwrap();
    fixture
        .cli()
        .run(&format!("cleanup --run {} --timeout 3s", output.run_id()))
        .assert_exit_code(7)
        .assert_stderr_contains(&["namespaces held: metrics.k8s.io is unavailable"]);
}

fn job_setup(mut spec: Value) -> String {
    spec["template"] = json!({"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "pause"}]}});
    let metadata = json!({"name": "init", "namespace": "default"});
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec});
    format!("[{{ready: true, manifest: {job}}}]")
}

#[test]
fn expired_job_is_ready() {
    let fixture = Fixture::start();
    let setup = job_setup(json!({"ttlSecondsAfterFinished": 0}));
    fixture.write_profile(&setup, "total: 1", GET_VERSION);
    fixture.cli().run("run profile.yaml").assert_exit_code(0);
    fixture.assert_no_leftovers();
}

#[test]
fn failed_job_fails_the_setup_with_its_reason() {
    let fixture = Fixture::start();
    fixture.write_profile(
        &job_setup(json!({"suspend": true})),
        "total: 1",
        GET_VERSION,
    );
    let mut run = fixture.kperf.start(&[
        "run",
        "profile.yaml",
        "--kubeconfig",
        fixture.server.kubeconfig(),
    ]);
    let path = "/apis/batch/v1/namespaces/default/jobs/init/status";
    let failed = json!({"type": "Failed", "status": "True", "reason": "DeadlineExceeded", "message": "too slow"});
    let patch = json!({"status": {"conditions": [failed]}});
    kperf_tests::eventually("the Job is marked as failed", || {
        let response = fixture.client.merge_patch(path, &patch).unwrap();
        response
            .error_for_status()
            .map(drop)
            .map_err(|error| error.to_string())
    });
    run.wait()
        .assert_exit_code(1)
        .assert_stderr_contains(&["Job init failed: DeadlineExceeded: too slow"]);
    fixture.assert_no_leftovers();
}

#[test]
fn explains_common_mistakes_at_their_line() {
    let kperf = kperf!();
    kperf.write("kustomization.yaml", "resources: [owned.yaml]");
    kperf.write(
        "owned.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, ownerReferences: [{uid: b}]}}",
    );
    for (entry, exit_code, message) in [
        ("file: owned.yaml", 0, "remove `metadata.ownerReferences`"),
        (
            "file: owned.yaml, count: $copis",
            2,
            "did you mean `copies`?",
        ),
        ("file: $copis.yaml", 2, "did you mean `copies`?"),
        ("file: owned.yaml, ready: Ready", 2, "{condition: Ready}"),
        ("file: 'https://127.0.0.1/a.yaml'", 2, "download the file"),
        ("file: kustomization.yaml", 2, "kubectl kustomize"),
    ] {
        let profile = format!("{{version: 1, specs: [{{total: 1, requests: [{GET_VERSION}]}}]}}");
        let group = format!(
            "count: 1\nvariables: {{copies: 1}}\nsetup: [{{{entry}}}]\nloadProfile: {profile}\n"
        );
        kperf.write("group.yaml", &group);
        kperf
            .run(&["validate", "group.yaml", "--show"])
            .assert_exit_code(exit_code)
            .assert_stderr_contains(&[
                "group.yaml:3:",
                message,
                "--show applies only to load profiles",
            ]);
    }
}

#[test]
fn large_setup_of_an_incident_requires_a_disposable_cluster() {
    let fixture = Fixture::start();
    let incident = format!(
        "incident: i\nsetup: [file: crd.yaml, {{file: objects.yaml, count: 2000, payload: 900000}}]\nloads: [{{name: a, rate: 1, requests: [{GET_VERSION}]}}]\n"
    );
    fixture.kperf.write("incident.yaml", &incident);
    let output = fixture
        .cli()
        .run("run incident.yaml --keep")
        .assert_exit_code(2);
    assert!(output.text().contains("disposable=true"), "{output:?}");
    fixture.assert_no_leftovers();
    fixture
        .cli()
        .run("run incident.yaml --dry-run --set disposable=true")
        .assert_exit_code(0)
        .assert_stderr_contains(&["create namespace incident-", "2000 × Widget"]);
}

#[test]
fn third_party_benchmark_needs_grants_in_the_namespaces_of_the_setup() {
    let fixture = Fixture::start();
    std::fs::copy(
        plugin_build::incident_fork(),
        fixture.kperf.path("drill.wasm"),
    )
    .unwrap();
    fixture.kperf.write(
        "system.yaml",
        "{apiVersion: v1, kind: Namespace, metadata: {name: system}}",
    );
    for (namespace, flags, missing) in [
        ("$namespace", "", "list:configmaps@_run"),
        (
            "system",
            " --grant list:configmaps@_run",
            "list:configmaps@system",
        ),
    ] {
        let list = json!({"shares": 1, "quorumList": {"version": "v1", "resource": "configmaps", "namespace": namespace}});
        let file = json!({"drill": "d", "setup": [{"file": "system.yaml"}], "loads": [{"name": "a", "rate": 5, "requests": [list]}]});
        fixture.kperf.write("drill.yaml", &file.to_string());
        let output = fixture.cli().run(&format!(
            "run --plugin ./drill.wasm --config drill.yaml{flags}"
        ));
        assert!(output.text().contains(missing), "{output:?}");
        fixture.assert_no_leftovers();
    }
}

#[test]
fn dry_run_of_a_benchmark_discovers_kinds_in_the_current_context() {
    let fixture = Fixture::start();
    let file = "operator: o\nready: {condition: Ready}\nmanifest: {apiVersion: example.com/v1, kind: Widget, metadata: {name: w-$index}}\n";
    fixture.kperf.write("operator.yaml", file);
    let warns = || {
        let args = ["run", "operator.yaml", "--dry-run"];
        let mut command = fixture.kperf.command(&args);
        command.env("KUBECONFIG", fixture.server.kubeconfig());
        let output = ChildProcess::start(command).wait();
        output.assert_exit_code(0).text().contains("unknown kind")
    };
    assert!(warns());
    fixture.write_profile("[file: crd.yaml]", "total: 1", GET_VERSION);
    fixture
        .cli()
        .run("run profile.yaml --keep")
        .assert_exit_code(0);
    assert!(!warns());
}
