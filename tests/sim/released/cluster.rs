//! Objects that a released version left in a cluster are still listed, parsed and deleted.

use std::path::Path;

use kperf_control_plane::Client;
use kperf_tests::{User, eventually, kperf};
use serde_json::Value;

use super::{assert_has, json, kept};

/// Creates the objects in a stored list and returns their API paths.
fn leave(client: &Client, list: &Path) -> Vec<String> {
    let list = json(list);
    let create = |object: &Value| {
        let text = |pointer: &str| object.pointer(pointer).and_then(Value::as_str);
        let version = text("/apiVersion").unwrap();
        let api = if version.contains('/') { "apis" } else { "api" };
        let within = text("/metadata/namespace")
            .map_or_else(String::new, |name| format!("/namespaces/{name}"));
        let kind = text("/kind").unwrap().to_lowercase();
        let path = format!("/{api}/{version}{within}/{kind}s");
        client.post(&path, object).unwrap().success().unwrap();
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
        let is_there = |path: &&String| client.get(path).unwrap().status != 404;
        match paths.iter().find(is_there) {
            Some(path) => Err(format!("{path} still exists")),
            None => Ok(()),
        }
    });
}

#[test]
fn runner_groups() {
    for list in kept("cluster/group.json") {
        let kperf = kperf!();
        let server = kperf.sim(&[]);
        let user = User {
            kperf: &kperf,
            kubeconfig: server.kubeconfig(),
        };
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        let left = leave(&client, &list);
        // Wait for the simulator's Job controller to count the pods.
        let status = eventually("the Job has finished", || {
            let status = user.reads("rg status");
            let is_over = status[0]["state"] == "finished";
            is_over.then(|| status.clone()).ok_or(status.to_string())
        });
        assert_has(&status, &json(&list.with_file_name("status.json")));
        user.types("rg result --output json=result.json").expect(0);
        let result = json(&list.with_file_name("result.json"));
        assert_has(&kperf.json("result.json"), &result);
        user.types("rg delete").expect(0);
        assert_gone(&client, &left);
    }
}

#[test]
fn node_pools() {
    for list in kept("cluster/pool.json") {
        let kperf = kperf!();
        let server = kperf.sim(&[]);
        let user = User {
            kperf: &kperf,
            kubeconfig: server.kubeconfig(),
        };
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        let left = leave(&client, &list);
        let pools = user.reads("vc nodepool list");
        assert_has(&pools, &json(&list.with_file_name("pools.json")));
        user.types("vc nodepool delete kept").expect(0);
        assert_gone(&client, &left);
    }
}

#[test]
fn runs() {
    for list in kept("cluster/run.json") {
        let kperf = kperf!();
        let server = kperf.sim(&[]);
        let user = User {
            kperf: &kperf,
            kubeconfig: server.kubeconfig(),
        };
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        let left = leave(&client, &list);
        let listed = user.types("cleanup --list").expect(0).stdout;
        let run = listed.split('\t').next().unwrap();
        user.types(&format!("cleanup --run {run}")).expect(0);
        assert_gone(&client, &left);
    }
}
