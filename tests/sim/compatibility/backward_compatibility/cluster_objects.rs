//! Objects that a released version left in a cluster are still listed, parsed and deleted.

use std::path::Path;

use kperf_control_plane::Client;
use kperf_tests::{ClusterCli, eventually, kperf};
use serde_json::Value;

use super::{assert_superset, read_json, release_paths};

/// Creates the objects in a stored list and returns their API paths.
fn create_objects(client: &Client, list: &Path) -> Vec<String> {
    let list = read_json(list);
    let create = |object: &Value| {
        let text = |pointer: &str| object.pointer(pointer).and_then(Value::as_str);
        let version = text("/apiVersion").unwrap();
        let api = if version.contains('/') { "apis" } else { "api" };
        let namespace_path = text("/metadata/namespace")
            .map_or_else(String::new, |name| format!("/namespaces/{name}"));
        let kind = text("/kind").unwrap().to_lowercase();
        let path = format!("/{api}/{version}{namespace_path}/{kind}s");
        client
            .post(&path, object)
            .unwrap()
            .error_for_status()
            .unwrap();
        format!("{path}/{}", text("/metadata/name").unwrap())
    };
    list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(create)
        .collect()
}

#[track_caller]
fn assert_gone(client: &Client, paths: &[String]) {
    eventually("all objects are deleted", || {
        let exists = |path: &&String| client.get(path).unwrap().status != 404;
        match paths.iter().find(exists) {
            Some(path) => Err(format!("{path} still exists")),
            None => Ok(()),
        }
    });
}

#[test]
fn reads_and_deletes_runner_groups_of_earlier_releases() {
    for list in release_paths("cluster/group.json") {
        let kperf = kperf!();
        let server = kperf.start_sim(&[]);
        let user = ClusterCli {
            kperf: &kperf,
            kubeconfig: server.kubeconfig(),
        };
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        let paths = create_objects(&client, &list);
        // Wait for the simulator's Job controller to count the pods.
        let status = eventually("the Job has finished", || {
            let status = user.run_json("rg status");
            let is_finished = status[0]["state"] == "finished";
            is_finished
                .then(|| status.clone())
                .ok_or(status.to_string())
        });
        assert_superset(&status, &read_json(&list.with_file_name("status.json")));
        user.run("rg result --output json=result.json")
            .assert_exit_code(0);
        let result = read_json(&list.with_file_name("result.json"));
        assert_superset(&kperf.json("result.json"), &result);
        user.run("rg delete").assert_exit_code(0);
        assert_gone(&client, &paths);
    }
}

#[test]
fn lists_and_deletes_node_pools_of_earlier_releases() {
    for list in release_paths("cluster/pool.json") {
        let kperf = kperf!();
        let server = kperf.start_sim(&[]);
        let user = ClusterCli {
            kperf: &kperf,
            kubeconfig: server.kubeconfig(),
        };
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        let paths = create_objects(&client, &list);
        let pools = user.run_json("vc nodepool list");
        assert_superset(&pools, &read_json(&list.with_file_name("pools.json")));
        user.run("vc nodepool delete kept").assert_exit_code(0);
        assert_gone(&client, &paths);
    }
}

#[test]
fn cleans_up_leftover_objects_of_earlier_releases() {
    for list in release_paths("cluster/run.json") {
        let kperf = kperf!();
        let server = kperf.start_sim(&[]);
        let user = ClusterCli {
            kperf: &kperf,
            kubeconfig: server.kubeconfig(),
        };
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        let paths = create_objects(&client, &list);
        let listed = user.run("cleanup --list").assert_exit_code(0).stdout;
        let run = listed.split('\t').next().unwrap();
        user.run(&format!("cleanup --run {run}"))
            .assert_exit_code(0);
        assert_gone(&client, &paths);
    }
}
