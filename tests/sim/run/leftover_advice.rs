//! What a run says about the objects that it leaves behind.

use std::path::Path;

use kperf_control_plane::Client;
use kperf_tests::{ClusterCli, eventually, kperf, report_assertions::finding};
use serde_json::json;

use super::cleanup_ownership::with_simulator;
use crate::relations::access_reviews::ReviewProxy;

const CREATES: &str = "version: 1
specs:
  - rate: 20
    total: 7
    requests: [{request: {verb: create, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: c-$unique, namespace: default}}}}]
";

#[test]
fn note_counts_the_objects_of_all_runners() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    kperf.write("load.yaml", &format!("{CREATES}cleanup: false\n"));
    let command = ["run", "load.yaml", "--runners=2", "--local", "-o", "r.json"];
    let output = kperf.run(&[&command[..], &["--kubeconfig", sim.kubeconfig()]].concat());
    let _ = output.assert_exit_code(0);
    let report = kperf.json("r.json");
    let note = finding(&report, "cleanup/remaining").unwrap();
    assert!(note.starts_with("the load created configmaps,"), "{note}");
    assert!(note.ends_with("; 7 objects in total"), "{note}");
    let command = note.split('`').nth(1).unwrap();
    assert!(command.ends_with(sim.kubeconfig()), "{note}");
    let arguments: Vec<_> = command.split(' ').skip(1).collect();
    let output = kperf.run(&arguments).assert_exit_code(0);
    output.assert_stderr_contains(&["deleted 7 configmaps"]);
}

#[test]
fn interrupted_warm_up_names_the_cleanup_command() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let client = Client::from_kubeconfig(Path::new(sim.kubeconfig())).unwrap();
    let count = || {
        let list = client.get("/api/v1/namespaces/default/configmaps").unwrap();
        list.json()["items"].as_array().unwrap().len()
    };
    kperf.write(
        "load.yaml",
        &format!("{CREATES}warmUp: 600\ncleanup: false\n"),
    );
    for flags in [&[][..], &["--runners=2", "--local"]] {
        let before = count();
        let command = ["run", "load.yaml", "--kubeconfig", sim.kubeconfig()];
        let mut run = kperf.start(&[&command[..], flags].concat());
        eventually("an object of the warm-up", || {
            (count() > before).then_some(()).ok_or_else(String::new)
        });
        run.interrupt();
        run.wait().assert_exit_code(130).assert_stderr_contains(&[
            "behind; run `kperf-host cleanup --run",
            "nothing was measured",
        ]);
    }
}

#[test]
fn run_that_loses_its_server_names_the_cleanup_command() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    kperf.write(
        "load.yaml",
        "version: 1
setup: [{manifest: {apiVersion: v1, kind: Secret, metadata: {name: s}}}]
specs: [{rate: 50, total: 1000000, requests: [{request: {path: /api/v1/nodes/node-0}}]}]
",
    );
    let command = "run load.yaml --namespace=default --max-outage=1s --cleanup-timeout=5s --server-metrics=off -o r.json --kubeconfig";
    let arguments = Vec::from_iter(command.split(' ').chain([sim.kubeconfig()]));
    let mut run = kperf.start_load(&arguments);
    drop(sim);
    let stderr = run.wait().assert_exit_code(4).stderr;
    let progress = stderr
        .lines()
        .filter_map(|line| line.split_once(" s left): "));
    let statuses = Vec::from_iter(progress.map(|(_, status)| status));
    assert!(
        statuses.windows(2).all(|pair| pair[0] != pair[1]),
        "{stderr}"
    );
    let report = kperf.json("r.json");
    let id = report["run_id"].as_str().unwrap();
    let advice = finding(&report, "cleanup/left").unwrap();
    assert!(
        advice.contains(&format!(
            "cleanup --run {id} --namespace default --collection default/secrets --kubeconfig"
        )),
        "{advice}"
    );
}

#[test]
fn cleanup_of_runners_searches_the_namespaces_of_a_tenant() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let proxy = ReviewProxy::start(&sim.kubeconfig, Some("default"));
    let kubeconfig = std::fs::read_to_string(&sim.kubeconfig).unwrap();
    kperf.write("tenant", &kubeconfig.replace(&sim.url, &proxy.url()));
    let tenant = ClusterCli {
        kperf: &kperf,
        kubeconfig: "tenant",
    };
    // The proxy supports only HTTP/1.1.
    let profile = format!("{CREATES}    disableHTTP2: true\n");
    kperf.write("load.yaml", &profile);
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let objects = || {
        client
            .get("/api/v1/namespaces/default/configmaps")
            .unwrap()
            .json()["items"]
            .clone()
    };
    let before = objects();
    for flag in ["", "--namespace=default"] {
        tenant
            .run(&format!(
                "run load.yaml --runners=2 --local --server-metrics=off {flag}"
            ))
            .assert_exit_code(0)
            .assert_stderr_contains(&["deleted 7 configmaps"]);
        assert_eq!(objects(), before);
    }
}

#[test]
fn denied_list_of_a_kind_that_runners_create_fails_the_cleanup() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--faults=respond=403:list:nodes"]);
    kperf.write(
        "load.yaml",
        "version: 1
cleanup: true
grants: ['create:nodes']
specs:
  - total: 4
    requests:
      - request: {method: POST, path: /api/v1/nodes, body: {apiVersion: v1, kind: Node, metadata: {generateName: x-}}}
",
    );
    let command = "run load.yaml --runners=2 --local --namespace=default --kubeconfig";
    let arguments = Vec::from_iter(command.split(' ').chain([sim.kubeconfig()]));
    let _ = kperf.run(&arguments).assert_exit_code(7);
}

#[test]
fn printed_command_names_every_existing_namespace_of_the_run() {
    with_simulator(|cli, _| {
        let setup = ["default", "kube-system"].map(|namespace| {
            let metadata = json!({"name": "kept", "namespace": namespace});
            json!({"manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}})
        });
        let path = "/api/v1/namespaces/kube-public/configmaps";
        let request = json!({"method": "POST", "path": path, "body": {"metadata": {"generateName": "load-"}}});
        let specs = json!([{"total": 2, "requests": [{"request": request}]}]);
        let profile = json!({"version": 1, "setup": setup, "specs": specs});
        cli.kperf.write("p.yaml", &profile.to_string());
        for flags in ["", " --runners 2 --local"] {
            let report = cli.run_json(&format!("run p.yaml --namespace default --keep{flags}"));
            let id = report["run_id"].as_str().unwrap();
            let command = format!(
                "cleanup --run {id} --namespace default --namespace kube-public --namespace kube-system"
            );
            let advice = finding(&report, "cleanup/kept").unwrap();
            assert!(advice.contains(&command), "{advice}");
            assert!(
                advice.contains("--collection kube-public/configmaps"),
                "{advice}"
            );
            cli.run(&format!("{command} --collection default/widgets"))
                .assert_exit_code(0)
                .assert_stderr_contains(&[
                    "deleted 4 configmaps",
                    "skipped widgets in namespace default",
                ]);
            cli.run(&format!("{command} --collection widgets"))
                .assert_exit_code(2)
                .assert_stderr_contains(&["expected NAMESPACE/RESOURCE"]);
        }
    });
}
