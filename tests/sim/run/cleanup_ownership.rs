//! The cleanup deletes only what the run created, in reverse order of creation.

use std::{
    fs,
    io::{self, BufRead as _, BufReader, Write as _},
    time::{Duration, Instant, UNIX_EPOCH},
};

use kperf_control_plane::Client;
use kperf_tests::{
    ClusterCli, cleanup_checks, eventually,
    fault_injection::tcp_server::TcpServer,
    gadget_operator::{self, GadgetOperator, cluster_state, credentials, gadget},
    kperf,
    plugin_build::scripted,
};
use serde_json::{Value, json};

pub(super) fn with_simulator(test: impl FnOnce(ClusterCli<'_>, &Client)) {
    let kperf = kperf!();
    let server = kperf.start_sim(&[
        "--objects",
        "pods=0,configmaps=0",
        "--audit-log",
        "audit.log",
    ]);
    let cli = ClusterCli {
        kperf: &kperf,
        kubeconfig: server.kubeconfig(),
    };
    test(cli, &Client::from_kubeconfig(&server.kubeconfig).unwrap());
}

fn manifest(kind: &str, name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}})
}

#[test]
fn cleanup_keeps_older_objects_and_waits_for_finalizers() {
    with_simulator(|cli, _| cleanup_checks::check_ownership_and_order(cli));
}

#[test]
fn deletes_kinds_in_reverse_order_of_creation() {
    with_simulator(|cli, _| {
        let setup = ["Secret", "ServiceAccount", "ConfigMap"]
            .map(|kind| json!({"manifest": manifest(kind, "a")}));
        let request = json!({"verb": "create", "manifest": manifest("Endpoints", "a")});
        let profile = json!({"version": 1, "setup": setup, "specs": [{"total": 1, "requests": [{"request": request}]}]});
        cli.kperf.write("p.yaml", &profile.to_string());
        cli.run("run p.yaml --namespace default")
            .assert_exit_code(0);
        let deleted: Vec<Value> = fs::read_to_string(cli.kperf.path("audit.log"))
            .unwrap()
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap())
            .filter(|event| event["verb"] == "delete")
            .map(|event| event["objectRef"]["resource"].clone())
            .collect();
        assert_eq!(
            deleted,
            ["endpoints", "configmaps", "serviceaccounts", "secrets"]
        );
    });
}

#[test]
fn objects_in_namespaces_of_the_setup_are_not_reported_as_leftovers() {
    with_simulator(|cli, _| {
        let mut map = manifest("ConfigMap", "load-$unique");
        map["metadata"]["namespace"] = "tenant".into();
        let requests =
            ["create", "apply"].map(|verb| json!({"request": {"verb": verb, "manifest": map}}));
        let profile = json!({
            "version": 1, "setup": [{"manifest": manifest("Namespace", "tenant")}],
            "specs": [{"total": 20, "requests": requests}],
        });
        cli.kperf.write("p.yaml", &profile.to_string());
        cli.kperf.write(
            "g.yaml",
            &json!({"count": 1, "loadProfile": profile}).to_string(),
        );
        for command in ["run p.yaml", "rg run --local 1 --runnergroup g.yaml"] {
            let report = cli.run_json(command);
            assert_eq!(report["overall"]["succeeded"], 20);
            assert!(
                !report["findings"].to_string().contains("cleanup/"),
                "{}",
                report["findings"]
            );
        }
    });
}

#[test]
fn delete_all_of_a_plugin_keeps_objects_with_a_copied_label() {
    with_simulator(|cli, client| {
        gadget_operator::install(client);
        let before = cluster_state(client);
        let _operator = GadgetOperator::start(cli.kubeconfig.as_ref(), true);
        let mut object = gadget("new", "no");
        object["metadata"]["namespace"] = "default".into();
        // The operator copies the labels before it makes the Gadget ready.
        let wait = json!({
            "name": "wait", "path": "/apis/example.com/v1/namespaces/default/gadgets/new", "capture": {"phase": "/status/phase"},
            "check": {"phase": {"equals": "Ready"}}, "retry": {"on": "check", "delay": "100ms", "max": 600},
        });
        let profile = json!({"version": 1, "specs": [{"total": 1, "requests": [{"name": "ready", "steps": [wait]}]}]});
        let steps = json!([
            {"op": "create", "object": credentials("default")},
            {"op": "create", "object": object},
            {"op": "load", "name": "wait", "profile": profile},
            {"op": "delete-all", "version": "example.com/v1", "kind": "Gadget"},
        ]);
        cli.kperf
            .write("steps.json", &json!({"steps": steps}).to_string());
        let plugin = scripted("benchmark");
        cli.run(&format!(
            "run --plugin {} --config steps.json --grant *:*.*@default --grant create:secrets@default",
            plugin.display()
        ))
        .assert_exit_code(0)
        .assert_stderr_contains(&["[load] OK", "[delete-all] OK"]);
        assert_eq!(cluster_state(client), before);
    });
}

#[test]
fn run_id_has_the_time_of_the_server() {
    let server = TcpServer::start(|mut stream, _| {
        let lines = BufReader::new(stream.try_clone()?).lines().map_while(Result::ok);
        for _ in lines.filter(String::is_empty) {
            let headers = "date: Sun, 09 Sep 2001 01:46:39 GMT\r\ncontent-type: application/json\r\ncontent-length: 2";
            write!(stream, "HTTP/1.1 200 OK\r\n{headers}\r\n\r\n{{}}")?;
        }
        Ok(())
    })
    .unwrap();
    let kperf = kperf!();
    let request =
        json!({"method": "POST", "path": "/api/v1/namespaces/default/configmaps", "body": {}});
    let profile = json!({"version": 1, "specs": [{"total": 1, "disableHTTP2": true, "requests": [{"request": request}]}]});
    kperf.write("p.yaml", &profile.to_string());
    let url = format!("http://127.0.0.1:{}", server.port());
    kperf
        .run(&["run", "p.yaml", "--server", &url, "--output", "json=r.json"])
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(
        report["run_id"].as_str().unwrap()[..9],
        format!("r{:x}", 1_000_000_000)
    );
}

#[test]
fn cleans_up_runs_of_earlier_releases_whose_clock_was_wrong() {
    with_simulator(|cli, client| {
        let now = || UNIX_EPOCH.elapsed().unwrap().as_secs();
        let seeded = now();
        eventually("the next second", || {
            (now() > seeded).then_some(()).ok_or_else(String::new)
        });
        for skew in [-3600, 0, 3600] {
            let run = format!("r{:x}-0abee3", now().saturating_add_signed(skew));
            let labelled = |name: &str| json!({"metadata": {"name": name, "labels": {"kperf-host.io/run": run}}});
            let exists = |path: &str| {
                client
                    .get(&format!("/api/v1/namespaces/{path}"))
                    .unwrap()
                    .status
                    == 200
            };
            let own = [format!("kperf-{run}"), "ns-0/configmaps/new".to_owned()];
            client
                .post("/api/v1/namespaces", &labelled(&own[0]))
                .unwrap();
            client
                .post("/api/v1/namespaces/ns-0/configmaps", &labelled("new"))
                .unwrap();
            client
                .merge_patch("/api/v1/namespaces/ns-0", &labelled("ns-0"))
                .unwrap();
            assert!(own.iter().all(|path| exists(path)));
            cli.run(&format!("cleanup --run {run}"))
                .assert_exit_code(0)
                .assert_stderr_contains(&["skipped"]);
            assert!(
                exists("ns-0") && !own.iter().any(|path| exists(path)),
                "skew {skew}"
            );
        }
    });
}

#[test]
fn keeps_a_newer_secret_for_a_pending_finalizer() {
    with_simulator(|cli, client| {
        gadget_operator::install(client);
        let setup = [gadget("held", "no"), credentials("default")]
            .map(|manifest| json!({"manifest": manifest}));
        let profile = json!({"version": 1, "setup": setup, "specs": [{"total": 1, "requests": [{"request": {"path": "/api/v1/nodes"}}]}]});
        cli.kperf.write("p.yaml", &profile.to_string());
        cli.run("run p.yaml --namespace default --cleanup-timeout 6s")
            .assert_exit_code(7);
        assert_eq!(
            client
                .get("/api/v1/namespaces/default/secrets/credentials")
                .unwrap()
                .status,
            200
        );
    });
}

#[test]
fn deletes_the_owners_of_unlabelled_objects_with_finalizers_before_the_setup() {
    with_simulator(|cli, client| {
        gadget_operator::install(client);
        let before = cluster_state(client);
        let _operator = GadgetOperator::start(cli.kubeconfig.as_ref(), false);
        let mut child = gadget("child", "no");
        child["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": "$uid"}]);
        let steps = json!([
            {"name": "owner", "verb": "apply", "manifest": manifest("ConfigMap", "owner"), "capture": {"uid": "/metadata/uid"}},
            {"name": "child", "verb": "apply", "manifest": child},
        ]);
        let profile = json!({
            "version": 1, "setup": [{"manifest": credentials("$namespace")}],
            "specs": [{"total": 1, "requests": [{"name": "family", "steps": steps}]}],
        });
        cli.kperf.write("p.yaml", &profile.to_string());
        cli.run("run p.yaml --cleanup-timeout 60s")
            .assert_exit_code(0)
            .assert_stderr_contains(&["deleted 1 configmap"]);
        assert_eq!(cluster_state(client), before);
    });
}

#[test]
fn retains_the_secret_if_an_object_with_a_finalizer_cannot_be_deleted() {
    let kperf = kperf!();
    let mut held = manifest("ConfigMap", "held");
    held["metadata"]["finalizers"] = json!([gadget_operator::FINALIZER]);
    let setup = [credentials("default"), held].map(|manifest| json!({"manifest": manifest}));
    let profile = json!({"version": 1, "setup": setup, "specs": [{"total": 1, "requests": [{"request": {"path": "/version"}}]}]});
    kperf.write("p.yaml", &profile.to_string());
    kperf
        .run(&[
            "run",
            "p.yaml",
            "--sim",
            "--namespace=default",
            "--cleanup-timeout=8s",
            "--sim-faults=respond=500:delete:configmaps",
        ])
        .assert_exit_code(7)
        .assert_stderr_contains(&[
            "secrets default/credentials: not deleted yet",
            "resolve the error",
        ]);
}

#[test]
fn cleanup_command_waits_for_the_last_requests_of_a_killed_run() {
    with_simulator(|cli, _| {
        let start = Instant::now();
        cli.run("cleanup --run r60000000-000000")
            .assert_exit_code(0);
        assert!(start.elapsed() >= Duration::from_secs(2));
    });
}

#[test]
fn timeout_of_the_cleanup_command_applies_to_the_searches_for_groups_and_pools() {
    let server =
        TcpServer::start(|mut stream, _| io::copy(&mut stream, &mut io::sink()).map(drop)).unwrap();
    let url = format!("http://127.0.0.1:{}", server.port());
    kperf!()
        .run(&[
            "cleanup",
            "--run=r60000000-000000",
            "--timeout=1s",
            "--server",
            &url,
        ])
        .assert_exit_code(7)
        .assert_stderr_contains(&[
            "cannot list runner groups: timed out",
            "cannot list node pools: timed out",
        ]);
}

#[test]
fn later_cleanup_knows_the_field_manager_of_a_load() {
    with_simulator(|cli, client| {
        let mut map = manifest("ConfigMap", "own");
        map["metadata"]["labels"] = json!({"kperf-host.io/run": "$run"});
        let request = json!({"verb": "apply", "fieldManager": "tester", "manifest": map});
        let profile =
            json!({"version": 1, "specs": [{"total": 1, "requests": [{"request": request}]}]});
        cli.kperf.write("p.yaml", &profile.to_string());
        let report = cli.run_json("run p.yaml --namespace default --keep");
        let maps = "/api/v1/namespaces/default/configmaps";
        let mut copy = client.get(&format!("{maps}/own")).unwrap().json();
        let metadata = &mut copy["metadata"];
        metadata["name"] = "copy".into();
        metadata["resourceVersion"] = Value::Null;
        metadata["managedFields"][0]["manager"] = "kubectl".into();
        client
            .post(maps, &copy)
            .unwrap()
            .error_for_status()
            .unwrap();

        cli.run(&format!(
            "cleanup --run {}",
            report["run_id"].as_str().unwrap()
        ))
        .assert_exit_code(0)
        .assert_stderr_contains(&["deleted 1 configmap", "did not create: default/copy;"]);
        assert_eq!(client.get(&format!("{maps}/copy")).unwrap().status, 200);
    });
}

#[test]
fn objects_of_a_load_do_not_keep_the_crd_of_the_setup() {
    with_simulator(|cli, _| {
        let path = format!("{}/namespaces/default/gadgets", gadget_operator::API);
        let body = json!({"apiVersion": "example.com/v1", "kind": "Gadget", "metadata": {"generateName": "g-"}});
        let request = json!({"method": "POST", "path": path, "body": body.to_string()});
        for cleanup in [true, false] {
            let profile = json!({
                "version": 1, "cleanup": cleanup, "setup": [{"manifest": gadget_operator::definition()}],
                "specs": [{"total": 2, "requests": [{"request": request}]}],
            });
            cli.kperf.write("p.yaml", &profile.to_string());
            cli.run("run p.yaml")
                .assert_exit_code(0)
                .assert_stderr_contains(&["1 customresourcedefinition"]);
        }
    });
}

#[test]
fn setup_rejects_a_workload_that_would_adopt_an_existing_pod() {
    with_simulator(|cli, client| {
        let pod = |app| json!({"metadata": {"name": "bare", "labels": {"app": app}}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
        client
            .post("/api/v1/namespaces/default/pods", &pod("web"))
            .unwrap()
            .error_for_status()
            .unwrap();
        for (app, selector, exit_code) in [
            ("web", json!({"matchLabels": {"app": "web"}}), 2),
            (
                "db",
                json!({"matchExpressions": [{"key": "app", "operator": "Exists"}]}),
                2,
            ),
            ("$run", json!({"matchLabels": {"app": "$run"}}), 0),
        ] {
            let spec = json!({"replicas": 0, "selector": selector, "template": pod(app)});
            let set = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": "web"}, "spec": spec});
            let profile = json!({"version": 1, "setup": [{"manifest": set}], "specs": [{"total": 1, "requests": [{"request": {"path": "/version"}}]}]});
            cli.kperf.write("p.yaml", &profile.to_string());
            let output = cli
                .run("run p.yaml --namespace default")
                .assert_exit_code(exit_code);
            assert_eq!(
                output
                    .stderr
                    .contains("would adopt an existing object: pods default/bare"),
                exit_code == 2,
                "{}",
                output.stderr
            );
        }
    });
}
