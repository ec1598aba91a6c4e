//! When a set-up is applied and deleted, in each kind of run.

use kperf_tests::plugin_build;
use serde_json::json;

use super::{CRD, CRDS, Fixture, GET_VERSION, GET_WIDGET, MAPS, SETUP};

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
    assert_eq!(map["data"], json!({"run": run, "text": "templ"}));

    fixture
        .cli()
        .run("run profile.yaml")
        .assert_exit_code(0)
        .assert_stderr_contains(&["widgets.example.com already exists"]);
    fixture
        .cli()
        .run("run profile.yaml --dry-run")
        .assert_exit_code(0)
        .assert_stderr_contains(&[
            "use the existing CustomResourceDefinition widgets.example.com, and keep it",
        ]);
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
fn existing_copies_of_a_namespace_share_one_message() {
    let fixture = Fixture::start();
    for name in ["team-1", "team-2"] {
        let namespace =
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
        let response = fixture.client.post("/api/v1/namespaces", &namespace);
        response.unwrap().error_for_status().unwrap();
    }
    let setup =
        "[{count: 4, manifest: {apiVersion: v1, kind: Namespace, metadata: {name: team-$index}}}]";
    fixture.write_profile(setup, "total: 1", GET_VERSION);
    let output = fixture.cli().run("run profile.yaml").assert_exit_code(0);
    output.assert_stderr_contains(&["2 of 4 namespaces already exist; they are used unchanged"]);
    assert!(!output.stderr.contains("already exists"), "{output:?}");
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
fn interrupt_between_retries_of_the_setup_is_not_a_failure() {
    for resource in ["namespaces", "configmaps"] {
        let fault = format!("--faults=respond=429:create:{resource}");
        let fixture = Fixture::with_sim_flags(&[&fault, "--audit-log=audit.log"]);
        fixture.write_profile(SETUP, "total: 1", GET_VERSION);
        let kubeconfig = fixture.server.kubeconfig();
        let arguments = ["run", "profile.yaml", "--kubeconfig", kubeconfig];
        let mut run = fixture.kperf.start(&arguments);
        kperf_tests::eventually("the server has throttled the set-up", || {
            let log = std::fs::read_to_string(fixture.kperf.path("audit.log")).unwrap_or_default();
            log.find(r#""code":429"#).ok_or_else(String::new)
        });
        run.interrupt();
        run.wait()
            .assert_exit_code(130)
            .assert_stderr_contains(&["interrupted during the set-up"]);
        fixture.assert_no_leftovers();
    }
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
        .run_json("run profile.yaml --namespace default --yes");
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
fn dry_run_does_not_count_existing_namespaces_as_created() {
    let fixture = Fixture::start();
    let run = |count: u32, flag: &str| {
        let manifest = "{apiVersion: v1, kind: Namespace, metadata: {name: team-$index}}";
        let setup = format!("[{{count: {count}, manifest: {manifest}}}]");
        fixture.write_profile(&setup, "total: 1", GET_VERSION);
        let command = format!("run profile.yaml {flag}");
        fixture.cli().run(&command).assert_exit_code(0)
    };
    let _ = run(2, "--keep");
    for (count, expected) in [
        (
            2,
            "use the existing 2 × Namespace (team-0, …), and keep them",
        ),
        (
            3,
            "create 1 of 3 × Namespace (team-0, …), and use the existing 2",
        ),
        (
            11,
            "create or reuse 11 × Namespace (team-0, …): found 2 of the first 10",
        ),
    ] {
        run(count, "--dry-run").assert_stderr_contains(&[expected]);
    }
}

#[test]
fn cleanup_names_why_a_namespace_is_terminating() {
    let fixture = Fixture::start();
    // The cleanup does not wait for Kubernetes' own finalizers before it deletes the namespace.
    let setup = "[{manifest: {apiVersion: v1, kind: Namespace, metadata: {name: held}}}, \
        {count: 2, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: c-$index, namespace: held, finalizers: [kubernetes.io/pvc-protection]}}}]";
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

#[test]
fn incomplete_cleanup_prints_the_total_and_the_next_step() {
    let fixture = Fixture::start();
    let setup = "[{count: 103, rate: 0, manifest: {apiVersion: v1, kind: ConfigMap, \
        metadata: {name: c-$index, namespace: default, finalizers: [example.com/hold]}}}]";
    fixture.write_profile(setup, "total: 1", GET_VERSION);
    let run = fixture
        .cli()
        .run("run profile.yaml --keep")
        .assert_exit_code(0)
        .run_id();
    fixture
        .cli()
        .run(&format!("cleanup --run {run} -n default --timeout 3s"))
        .assert_exit_code(7)
        .assert_stderr_contains(&[
            "and 3 more leftover objects",
            "cannot delete 103 objects of the run",
            "raise --timeout, then repeat this command",
        ]);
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
fn only_a_permanent_403_ends_the_setup() {
    let profile = format!(
        "version: 1\nsetup: [{{manifest: {{apiVersion: v1, kind: ConfigMap, metadata: {{name: a}}}}}}]\n\
         specs: [{{total: 1, requests: [{GET_VERSION}]}}]"
    );
    for (denied, flag, exit_code) in [
        ("namespaces:2", "--seed=1", 0),
        ("configmaps:2", "--namespace=default", 0),
        ("configmaps", "--namespace=default", 4),
    ] {
        let kperf = kperf_tests::kperf!();
        kperf.write("profile.yaml", &profile);
        let server = kperf.start_sim(&["--faults", &format!("respond=403:create:{denied}")]);
        kperf
            .run(&[
                "run",
                "profile.yaml",
                flag,
                "--kubeconfig",
                server.kubeconfig(),
            ])
            .assert_exit_code(exit_code);
    }
}
