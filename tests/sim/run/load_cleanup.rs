//! The objects that generators create: how a run reports them, and what `cleanup` deletes.

use kperf_control_plane::Client;
use kperf_tests::{
    ClusterCli, Kperf, SimServer, eventually, kperf, plugin_build::scripted, send_signal,
};
use serde_json::{Value, json};

const MAPS: &str = "/api/v1/namespaces/ns-0/configmaps";
const PODS: &str = "/api/v1/namespaces/ns-0/pods";

struct Fixture {
    kperf: Kperf,
    server: SimServer,
    client: Client,
}

impl Fixture {
    fn start() -> Self {
        Self::with_faults("")
    }

    fn with_faults(faults: &str) -> Self {
        let kperf = kperf!();
        let objects = "nodes=1,namespaces=1,pods=1,configmaps=1";
        let server = kperf.start_sim(&["--objects", objects, "--faults", faults]);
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

    fn objects(&self, path: &str) -> Vec<Value> {
        let list = self.client.get(path).unwrap().json();
        list["items"].as_array().cloned().unwrap_or_default()
    }

    fn create(&self, path: &str, object: &Value) {
        let response = self.client.post(path, object).unwrap();
        response.error_for_status().unwrap();
    }

    /// Writes a profile for the third-party generator to `p.yaml`.
    fn write_profile(&self, config: &Value, cleanup: bool) -> Value {
        let entry = json!({"shares": 1, "plugin": scripted("generator"), "config": config});
        let profile = json!({
            "version": 1, "grants": ["*:*.*@ns-0"], "cleanup": cleanup,
            "specs": [{"total": 20, "client": 1, "conns": 1, "requests": [entry]}],
        });
        self.kperf.write("p.yaml", &profile.to_string());
        profile
    }

    /// Runs the command that the report suggests.
    fn clean_up(&self, report: &Value) {
        let message = finding(report, "cleanup/remaining");
        let command = message
            .split('`')
            .nth(1)
            .unwrap()
            .strip_prefix("kperf-host ")
            .unwrap();
        self.cli().run(command).assert_exit_code(0);
    }
}

/// Returns an empty string if there is no such finding.
fn finding<'a>(report: &'a Value, code: &str) -> &'a str {
    let mut findings = report["findings"].as_array().into_iter().flatten();
    let finding = findings.find(|finding| finding["code"] == code);
    finding.map_or("", |finding| finding["message"].as_str().unwrap())
}

fn metric<'a>(report: &'a Value, name: &str) -> &'a Value {
    let mut metrics = report["metrics"].as_array().unwrap().iter();
    metrics.find(|metric| metric["name"] == name).unwrap()
}

fn map(metadata: &Value) -> String {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}).to_string()
}

fn create(metadata: &Value) -> Value {
    json!({"method": "POST", "path": MAPS, "body": map(metadata), "headers": {"content-type": "application/json"}})
}

fn apply(name: &str) -> Value {
    json!({
        "method": "PATCH", "path": format!("{MAPS}/{name}?fieldManager=test"), "body": map(&json!({"name": name})),
        "headers": {"content-type": "application/apply-patch+yaml"},
    })
}

#[test]
fn cleanup_deletes_only_the_objects_that_a_third_party_generator_created() {
    let fixture = Fixture::start();
    let mut dry_run = create(&json!({"name": "dry"}));
    dry_run["own"] = format!("{MAPS}?dryRun=All").into();
    let requests = [
        create(&json!({"name": "named", "labels": {"a": "b"}})),
        create(&json!({"generateName": "generated-"})),
        create(&json!({"name": "cm-0"})),
        dry_run,
        apply("cm-0"),
        apply("applied"),
    ];
    fixture.write_profile(&json!({"requests": requests}), false);
    // The objects also remain in the namespace of `--namespace`.
    let report = fixture.cli().run_json("run p.yaml --yes --namespace ns-0");
    assert_eq!(fixture.objects(MAPS).len(), 4);
    let remaining = finding(&report, "cleanup/remaining");
    assert!(
        remaining.contains("left 3 configmaps behind"),
        "{remaining}"
    );
    assert_eq!(metric(&report, "objects_remaining")["value"], 3.0);
    assert_eq!(
        metric(&report, "objects_remaining")["labels"]["resource"],
        "configmaps"
    );
    assert_eq!(finding(&report, "cleanup/untracked"), "");

    fixture.clean_up(&report);
    let maps = fixture.objects(MAPS);
    let names: Vec<_> = maps.iter().map(|map| &map["metadata"]["name"]).collect();
    assert_eq!(names, ["cm-0"]);
}

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/ns-0/leases";

fn lease(name: &str) -> Value {
    json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": name, "namespace": "ns-0"}, "spec": {"holderIdentity": "load"},
    })
}

/// Writes a profile that applies or updates the Leases `lease-0` to `lease-2`, and creates `lease-0` for another user.
fn prepare_upserts(fixture: &Fixture, verb: &str) {
    let created = fixture.client.post(LEASES, &lease("lease-0")).unwrap();
    created.error_for_status().unwrap();
    let specs = ["lease-0", "lease-1", "lease-2"].map(|name| {
        json!({"total": 4, "client": 1, "conns": 1, "requests": [{"request": {"verb": verb, "manifest": lease(name)}}]})
    });
    let profile = json!({"version": 1, "specs": specs});
    fixture.kperf.write("p.yaml", &profile.to_string());
}

#[test]
fn deletes_only_the_objects_that_an_apply_or_an_update_created() {
    for verb in ["apply", "update"] {
        let fixture = Fixture::start();
        prepare_upserts(&fixture, verb);
        for flags in ["", "--runners 2 --local", "--keep"] {
            let command = format!("run p.yaml --yes --namespace ns-0 {flags}");
            let report = fixture.cli().run_json(command.trim_end());
            assert_eq!(finding(&report, "cleanup/untracked"), "", "{verb} {flags}");
            if flags == "--keep" {
                assert_eq!(fixture.objects(LEASES).len(), 3, "{verb}");
                fixture.clean_up(&report);
            }
            let leases = fixture.objects(LEASES);
            assert_eq!(leases.len(), 1, "{verb} {flags}: {leases:?}");
            assert_eq!(leases[0]["metadata"]["name"], "lease-0");
            assert_eq!(leases[0]["metadata"]["labels"], Value::Null);
        }
    }
}

/// The runners take turns: the first one creates the Lease, and the second one replaces it two seconds later.
#[test]
fn update_by_a_slower_runner_does_not_hide_an_object_from_the_cleanup() {
    let fixture = Fixture::start();
    let requests = write_request("update", &lease("shared"));
    let profile = json!({"version": 1, "specs": [{"rate": 0.5, "total": 2, "requests": requests}]});
    fixture.kperf.write("p.yaml", &profile.to_string());
    let command = "run p.yaml --yes --namespace ns-0 --runners 2 --local";
    let report = fixture.cli().run_json(command);
    assert_eq!(report["overall"]["succeeded"], 2);
    assert_eq!(fixture.objects(LEASES), [] as [Value; 0]);
}

#[test]
fn names_the_created_objects_that_cannot_be_labelled() {
    for flags in ["", " --runners 1 --local"] {
        let fixture = Fixture::with_faults("respond=403:patch:leases");
        prepare_upserts(&fixture, "update");
        let command = format!("run p.yaml --yes --namespace ns-0{flags}");
        let output = fixture.cli().run(&command).assert_exit_code(7).text();
        assert!(output.contains("ns-0/lease-1"), "{output}");
        assert!(!output.contains("ns-0/lease-0,"), "{output}");
    }
}

fn write_request(verb: &str, manifest: &Value) -> Value {
    json!([{"request": {"verb": verb, "manifest": manifest}}])
}

fn config_map(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"a": "b"}})
}

#[test]
fn labels_nothing_if_the_list_fails() {
    let fixture = Fixture::with_faults("respond=400:list:leases");
    prepare_upserts(&fixture, "apply");
    let output = fixture.cli().run("run p.yaml --yes --namespace ns-0");
    let output = output.assert_exit_code(7).text();
    assert!(output.contains("ns-0/lease-1, ns-0/lease-2"), "{output}");
    let lease = fixture.client.get(&format!("{LEASES}/lease-1")).unwrap();
    assert_eq!(lease.status, 200);
    assert_eq!(lease.json()["metadata"]["labels"], Value::Null);
}

/// The failed list makes the run name every object that it may have created.
#[test]
fn apply_that_is_retried_after_a_429_has_a_known_result() {
    let fixture = Fixture::with_faults("429=0.3:0s,seed=1,respond=400:list:configmaps");
    let specs = json!([{"total": 30, "requests": write_request("apply", &config_map("cm-0"))}]);
    let profile = json!({"version": 1, "specs": specs});
    fixture.kperf.write("p.yaml", &profile.to_string());
    let command = "run p.yaml --yes --namespace ns-0 --max-retries 50";
    let report = fixture.cli().run_json(command);
    assert!(
        report["overall"]["counters"]["retries"].as_u64() > Some(0),
        "{report}"
    );
    assert_eq!(finding(&report, "cleanup/left"), "");
}

#[test]
fn labels_without_the_permission_to_read() {
    let fixture = Fixture::with_faults("respond=403:list:leases:1");
    prepare_upserts(&fixture, "apply");
    let _ = fixture
        .cli()
        .run_json("run p.yaml --yes --namespace ns-0 --keep");
    let leases = fixture.objects(LEASES);
    let has_labels = leases
        .iter()
        .map(|lease| lease["metadata"]["labels"].is_object());
    assert_eq!(Vec::from_iter(has_labels), [false, true, true]);
}

/// Another run, which has the same field manager, creates the object after the load's apply has failed.
#[test]
fn object_of_an_apply_with_an_unknown_result_is_named_and_kept() {
    let fixture = Fixture::with_faults("respond=500:patch:configmaps:1");
    let specs = json!([
        {"total": 1, "requests": write_request("apply", &config_map("shared"))},
        {"rate": 10, "total": 6000, "requests": write_request("create", &config_map("own"))},
    ]);
    let profile = json!({"version": 1, "specs": specs});
    fixture.kperf.write("p.yaml", &profile.to_string());
    let kubeconfig = fixture.server.kubeconfig();
    let mut run = (fixture.kperf).start(&[
        "run",
        "p.yaml",
        "--namespace=ns-0",
        "--kubeconfig",
        kubeconfig,
    ]);
    eventually("the second phase", || {
        let count = fixture.objects(MAPS).len();
        (count == 2).then_some(()).ok_or(count.to_string())
    });
    fixture.create(
        &format!("{MAPS}?fieldManager=kperf-host"),
        &config_map("shared"),
    );
    send_signal(run.id(), "INT");
    let output = run.wait().text();
    assert!(
        output.contains("another client has created configmaps ns-0/shared"),
        "{output}"
    );
    let maps = fixture.objects(MAPS);
    let names: Vec<_> = maps.iter().map(|map| &map["metadata"]["name"]).collect();
    assert_eq!(names, ["cm-0", "shared"]);
}

#[test]
fn forced_exit_names_the_objects_that_lack_the_label() {
    let fixture = Fixture::start();
    let specs = json!([
        {"total": 1, "requests": write_request("apply", &config_map("first"))},
        {"rate": 10, "total": 6000, "requests": write_request("apply", &config_map("second"))},
    ]);
    let profile = json!({"version": 1, "specs": specs});
    fixture.kperf.write("p.yaml", &profile.to_string());
    let kubeconfig = fixture.server.kubeconfig();
    let mut run = (fixture.kperf).start(&[
        "run",
        "p.yaml",
        "--namespace=ns-0",
        "--kubeconfig",
        kubeconfig,
    ]);
    eventually("the second phase", || {
        let count = fixture.objects(MAPS).len();
        (count == 3).then_some(()).ok_or(count.to_string())
    });
    send_signal(fixture.server.id(), "STOP");
    let stderr = run.force_exit().stderr;
    send_signal(fixture.server.id(), "CONT");
    assert!(
        stderr.contains("may have created configmaps ns-0/first"),
        "{stderr}"
    );
}

#[test]
fn objects_of_the_runs_crd_need_no_label() {
    let fixture = Fixture::start();
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "gadgets.example.com"},
        "spec": {
            "group": "example.com", "scope": "Cluster", "names": {"plural": "gadgets", "kind": "Gadget"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
        },
    });
    let gadget = json!({"apiVersion": "example.com/v1", "kind": "Gadget", "metadata": {"name": "a"}, "spec": {"size": 1}});
    let specs = json!([{"total": 1, "requests": write_request("apply", &gadget)}]);
    let profile = json!({"version": 1, "setup": [{"manifest": definition}], "specs": specs});
    fixture.kperf.write("p.yaml", &profile.to_string());
    let _ = fixture.cli().run_json("run p.yaml");
    let report = fixture.cli().run_json("run p.yaml --keep");
    let gadgets = fixture.objects("/apis/example.com/v1/gadgets");
    assert_eq!(gadgets.len(), 1, "{report}");
    assert_eq!(gadgets[0]["metadata"]["labels"], Value::Null);
}

#[test]
fn cleanup_keeps_the_runners_namespace_after_a_run_without_runners() {
    let fixture = Fixture::start();
    let metadata = json!({"name": "runners", "labels": {"kperf-host.io/runner-groups": "true"}});
    fixture.create("/api/v1/namespaces", &json!({"metadata": metadata}));
    let specs = json!([{"total": 1, "requests": write_request("create", &config_map("own"))}]);
    let profile = json!({"version": 1, "cleanup": false, "specs": specs});
    fixture.kperf.write("p.yaml", &profile.to_string());
    fixture.clean_up(&fixture.cli().run_json("run p.yaml --namespace runners"));
    let status = |path| fixture.client.get(path).unwrap().status;
    assert_eq!(status("/api/v1/namespaces/runners/configmaps/own"), 404);
    assert_eq!(status("/api/v1/namespaces/runners"), 200);
}

#[test]
fn finalizer_remains_if_the_root_ca_shows_a_controller_manager() {
    let fixture = Fixture::start();
    let mut protected = config_map("protected");
    protected["metadata"]["finalizers"] = json!(["kubernetes.io/pv-protection"]);
    let specs = json!([{"total": 1, "requests": write_request("create", &protected)}]);
    let profile = json!({"version": 1, "specs": specs});
    fixture.kperf.write("p.yaml", &profile.to_string());
    let _ = fixture.cli().run_json("run p.yaml --namespace ns-0");
    assert_eq!(fixture.objects(MAPS).len(), 1);

    let root_ca = config_map("kube-root-ca.crt");
    fixture.create("/api/v1/namespaces/default/configmaps", &root_ca);
    let command = "run p.yaml --namespace ns-0 --cleanup-timeout 6s";
    let _ = fixture.cli().run(command).assert_exit_code(7);
    assert_eq!(fixture.objects(MAPS).len(), 2);
}

#[test]
fn workload_needs_consent_if_the_search_for_adoptions_fails() {
    let fixture = Fixture::with_faults("respond=400:list:pods");
    let labels = json!({"app": "web"});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let replica_set = json!({
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": "web"},
        "spec": {"selector": {"matchLabels": labels}, "template": template},
    });
    let specs = json!([{"total": 1, "requests": write_request("create", &replica_set)}]);
    let profile = json!({"version": 1, "specs": specs});
    fixture.kperf.write("p.yaml", &profile.to_string());
    (fixture.cli().run("run p.yaml --namespace ns-0"))
        .assert_exit_code(2)
        .assert_stderr_contains(&["cannot check", "add --yes"]);
}

#[test]
fn objects_are_deleted_by_default_except_by_the_commands_of_kperf() {
    let fixture = Fixture::start();
    let request =
        json!({"method": "POST", "path": MAPS, "body": {"metadata": {"generateName": "a-"}}});
    // Without the timeout, the search lengthens its step to collect more samples.
    let search = "search p.yaml --from 5 --to 5 --step 1s --timeout 8s";
    for (key, command, is_kept) in [
        (None, "run p.yaml", false),
        (None, "run p.yaml --runners 2 --local", false),
        (None, search, false),
        (None, "runner run --config p.yaml", true),
        (None, "rg run --local --runnergroup g.yaml", true),
        (Some(true), "runner run --config p.yaml", false),
        (Some(false), "run p.yaml --namespace ns-0", true),
        (Some(false), "run p.yaml --runners 2 --local", true),
        (Some(false), search, true),
    ] {
        let mut profile = json!({"version": 1, "specs": [{"total": 2, "requests": [{"shares": 1, "request": request}]}]});
        if let Some(key) = key {
            profile["cleanup"] = Value::Bool(key);
        }
        fixture.kperf.write("p.yaml", &profile.to_string());
        fixture.kperf.write(
            "g.yaml",
            &json!({"count": 1, "loadProfile": profile}).to_string(),
        );
        let before = fixture.objects(MAPS).len();
        let output = fixture.cli().run(command).text();
        assert_eq!(
            fixture.objects(MAPS).len() > before,
            is_kept,
            "{key:?} {command}: {output}"
        );
        assert_eq!(
            output.contains(": deleted "),
            !is_kept,
            "{key:?} {command}: {output}"
        );
    }
}

#[test]
fn flag_and_profile_key_delete_the_objects_at_the_end() {
    let fixture = Fixture::start();
    let config = json!({"requests": [create(&json!({"generateName": "a-"}))]});
    let profile = fixture.write_profile(&config, true);
    let group = json!({"count": 2, "loadProfile": profile});
    fixture.kperf.write("g.yaml", &group.to_string());
    for (key, command, remaining) in [
        (true, "run p.yaml", 0),
        (true, "rg run --local --runnergroup g.yaml", 0),
        (false, "run p.yaml --cleanup", 0),
        (true, "run p.yaml --keep", 1),
    ] {
        fixture.write_profile(&config, key);
        let report = fixture.cli().run_json(command);
        assert!(
            report["overall"]["succeeded"].as_u64() > Some(0),
            "{command}"
        );
        assert_eq!(fixture.objects(MAPS).len(), 1 + remaining, "{command}");
        assert_eq!(
            finding(&report, "cleanup/remaining").is_empty(),
            remaining == 0
        );
    }
}

#[test]
fn pods_of_post_del_in_a_runner_group_have_the_id_of_the_group() {
    let fixture = Fixture::start();
    let entry =
        "{shares: 1, postDel: {version: v1, resource: pods, namespace: ns-0, deleteRatio: 0}}";
    let group = format!(
        "{{count: 2, loadProfile: {{version: 1, specs: [{{total: 3, requests: [{entry}]}}]}}}}"
    );
    fixture.kperf.write("g.yaml", &group);
    let report = fixture
        .cli()
        .run_json("rg run --local --runnergroup g.yaml");
    assert_eq!(metric(&report, "objects_created")["value"], 6.0);
    assert_eq!(fixture.objects(PODS).len(), 7);
    fixture.clean_up(&report);
    assert_eq!(fixture.objects(PODS).len(), 1);
}

#[test]
fn generator_may_use_only_its_own_objects_as_owners() {
    let fixture = Fixture::start();
    let owners =
        json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": "$captured"}]);
    let dependent = create(&json!({"generateName": "dependent-", "ownerReferences": owners}));
    let foreign = json!({"path": format!("{MAPS}/cm-0")});
    for (mut owner, exit_code, maps) in [(foreign, 5, 1), (create(&json!({"name": "owner"})), 0, 3)]
    {
        owner["capture"] = json!(["/metadata/uid"]);
        fixture.write_profile(&json!({"requests": [owner], "then": dependent}), false);
        let output = fixture.cli().run("run p.yaml").assert_exit_code(exit_code);
        assert_eq!(output.text().contains("ownerReferences"), exit_code != 0);
        assert_eq!(fixture.objects(MAPS).len(), maps);
    }
    let maps = fixture.objects(MAPS);
    assert_eq!(
        maps[1]["metadata"]["ownerReferences"][0]["uid"],
        maps[2]["metadata"]["uid"]
    );
}

#[test]
fn update_keeps_the_label_only_on_an_object_that_the_generator_created() {
    let fixture = Fixture::start();
    let put = |name: &str| {
        json!({
            "method": "PUT", "path": format!("{MAPS}/{name}"), "body": "$captured",
            "headers": {"content-type": "application/json"},
        })
    };
    let mut first = create(&json!({"name": "a"}));
    first["capture"] = json!([""]);
    fixture.write_profile(&json!({"requests": [first], "then": put("a")}), true);
    let report = fixture.cli().run_json("run p.yaml --yes");
    assert_eq!(report["overall"]["succeeded"], 2);
    assert_eq!(finding(&report, "cleanup/untracked"), "");
    assert_eq!(fixture.objects(MAPS).len(), 1);

    // The generator reads the object instead of capturing its UID, so the host cannot verify the update.
    let get = json!({"path": format!("{MAPS}/a"), "capture": [""]});
    let requests = [create(&json!({"name": "a"})), get];
    fixture.write_profile(&json!({"requests": requests, "then": put("a")}), true);
    let report = fixture.cli().run_json("run p.yaml --yes");
    let untracked = finding(&report, "cleanup/untracked");
    assert!(untracked.contains("updated configmaps"), "{untracked}");
    assert_eq!(fixture.objects(MAPS).len(), 2);
}

#[test]
fn reports_objects_that_lost_their_label_in_a_patch() {
    let fixture = Fixture::start();
    for (name, cleanup) in [("a", false), ("b", true)] {
        let mut first = create(&json!({"name": name}));
        first["capture"] = json!(["/metadata/name"]);
        let patch = json!({
            "method": "PATCH", "path": format!("{MAPS}/{name}"),
            "body": r#"[{"op": "add", "path": "/metadata/labels", "value": {"a": "b"}}]"#,
            "headers": {"content-type": "application/json-patch+json"},
        });
        fixture.write_profile(&json!({"requests": [first], "then": patch}), cleanup);
        let report = fixture.cli().run_json("run p.yaml --yes");
        let untracked = finding(&report, "cleanup/untracked");
        assert!(untracked.contains("find 1 configmap "), "{untracked}");
    }
}

#[test]
fn job_inherits_its_template_labels_and_is_deleted_in_the_served_version() {
    let fixture = Fixture::start();
    let path = |version: &str| format!("/apis/batch/{version}/namespaces/ns-0/jobs");
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]});
    let template = json!({"metadata": {"labels": {"app": "a"}}, "spec": pod});
    let requests = ["v1beta1", "v1"].map(|version| {
        let job = json!({"metadata": {"name": version}, "spec": {"suspend": true, "template": template}});
        json!({"method": "POST", "path": path(version), "body": job.to_string(), "headers": {"content-type": "application/json"}})
    });
    let selected = format!("{}?labelSelector=app%3Da,job-name%3Dv1", path("v1"));
    for (cleanup, jobs) in [(true, 0), (false, 1)] {
        fixture.write_profile(&json!({"requests": requests}), cleanup);
        let report = fixture.cli().run_json("run p.yaml");
        assert_eq!(report["overall"]["succeeded"], 1);
        assert_eq!(fixture.objects(&selected).len(), jobs);
    }
}

#[test]
fn rejected_creations_need_no_cleanup() {
    let fixture = Fixture::with_faults("respond=403:create:configmaps,respond=403:list:configmaps");
    let config = json!({"requests": [create(&json!({"name": "a"}))]});
    for cleanup in [false, true] {
        fixture.write_profile(&config, cleanup);
        let output = fixture
            .cli()
            .run("run p.yaml --output json")
            .assert_exit_code(3);
        assert!(!output.stdout.contains("cleanup/"), "{}", output.stdout);
    }
}

#[test]
fn third_party_benchmark_cannot_request_the_cleanup() {
    let kperf = kperf!();
    let entry = json!({"shares": 1, "staleList": {"version": "v1", "resource": "pods"}});
    let profile =
        json!({"version": 1, "cleanup": true, "specs": [{"total": 1, "requests": [entry]}]});
    let steps = json!({"steps": [{"op": "load", "name": "l", "profile": profile}]});
    kperf.write("steps.json", &steps.to_string());
    let benchmark = scripted("benchmark");
    let plugin = benchmark.to_str().unwrap();
    let output = kperf.run(&["run", "--plugin", plugin, "--sim", "--config", "steps.json"]);
    output.assert_stderr_contains(&["cannot contain `cleanup`"]);
}

#[test]
fn interrupted_benchmark_reports_or_deletes_the_objects_of_its_loads() {
    let fixture = Fixture::start();
    let post = format!(
        "{{request: {{method: POST, path: {MAPS}, body: {{metadata: {{name: a-$run}}}}, expect: [201, 409]}}}}"
    );
    let load = |name: &str| format!("[{{name: {name}, rate: 2, requests: [{post}]}}]");
    let incident = format!(
        "incident: x\nloads: {}\ndisruptions: {}\n",
        load("q"),
        load("h")
    );
    fixture.kperf.write("i.yaml", &incident);
    for (flags, remaining) in [(&[][..], 0), (&["--keep"], 1)] {
        let command = [
            "run",
            "i.yaml",
            "-o",
            "r.json",
            "--kubeconfig",
            fixture.server.kubeconfig(),
        ];
        let mut run = fixture.kperf.start(&[&command, flags].concat());
        eventually("the load has created its object", || {
            (fixture.objects(MAPS).len() == 2)
                .then_some(())
                .ok_or(String::new())
        });
        run.interrupt();
        let output = run.wait().assert_exit_code(130);
        assert_eq!(
            fixture.objects(MAPS).len(),
            1 + remaining,
            "{}",
            output.text()
        );
    }
    let report = fixture.kperf.json("r.json");
    assert_eq!(metric(&report, "objects_remaining")["value"], 1.0);
}

#[test]
fn runners_do_not_report_objects_that_the_launcher_deletes() {
    let fixture = Fixture::start();
    let manifest =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a-$unique"}});
    let entry = json!({"request": {"verb": "create", "manifest": manifest}});
    let profile = json!({"version": 1, "specs": [{"total": 4, "client": 2, "requests": [entry]}]});
    fixture.kperf.write("p.yaml", &profile.to_string());
    let report = fixture
        .cli()
        .run_json("run p.yaml --namespace ns-0 --runners 2 --local");
    assert_eq!(report["overall"]["succeeded"], 4);
    assert_eq!(fixture.objects(MAPS).len(), 1);
    assert_eq!(finding(&report, "cleanup/remaining"), "");
}
