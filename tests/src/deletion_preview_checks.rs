//! Compares the preview of a deletion with its effect, on the simulator or on a real API server.

use std::path::Path;

use kperf_control_plane::Client;
use serde_json::{Value, json};

use crate::{ClusterCli, plugin_build::scripted};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
/// The name and the label `app` of each existing ConfigMap.
const OBJECTS: [(&str, &str); 3] = [("one", "a"), ("two", "a"), ("three", "b")];

/// Request entries, each with the exit code and the objects that it deletes.
fn cases() -> Vec<(Value, i32, &'static [&'static str])> {
    let third_party = |rest: &str, body: &str| {
        let headers = json!({"content-type": "application/json"});
        let request = json!({"method": "DELETE", "path": format!("{MAPS}{rest}"), "headers": headers, "body": body});
        json!({"shares": 1, "plugin": scripted("generator"), "config": {"requests": [request]}})
    };
    let collection = |metadata: Value, query: Value| {
        let manifest = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
        json!({"request": {"verb": "deletecollection", "manifest": manifest, "query": query}})
    };
    let ignored_query =
        json!({"method": "DELETE", "path": format!("{MAPS}/one?dryRun=All"), "body": {}});
    vec![
        (third_party("/one?dryRun=All", ""), 0, &[]),
        (third_party("/one?dryRun=All", "{}"), 0, &["one"]),
        (third_party("/one", r#"{"dryRun": ["All"]}"#), 0, &[]),
        (json!({"request": ignored_query}), 2, &[]),
        (collection(json!({"name": "two"}), json!({})), 0, &["two"]),
        (
            collection(json!({"labels": {"app": "a"}}), json!({})),
            0,
            &["one", "two"],
        ),
        (
            collection(json!({"name": "one"}), json!({"labelSelector": "app=b"})),
            2,
            &[],
        ),
        (
            collection(json!({}), json!({"labelSelector": "app=b"})),
            0,
            &["three"],
        ),
        (collection(json!({"generateName": "t"}), json!({})), 2, &[]),
    ]
}

/// Asserts that a dry run names exactly the objects that the run then deletes.
pub fn assert_preview_matches_effect(cli: ClusterCli<'_>) {
    let client = Client::from_kubeconfig(Path::new(cli.kubeconfig)).expect("a valid kubeconfig");
    let run = "run delete.yaml --namespace default --grant delete:configmaps --server-metrics=off";
    for (entry, exit_code, deleted) in cases() {
        for (name, app) in OBJECTS {
            let object = json!({"metadata": {"name": name, "labels": {"app": app}}});
            client.post(MAPS, &object).expect("a response");
        }
        let profile = json!({"version": 1, "specs": [{"total": 1, "requests": [entry]}]});
        cli.kperf.write("delete.yaml", &profile.to_string());
        let preview = cli
            .run(&format!("{run} --dry-run"))
            .assert_exit_code(exit_code)
            .stderr;
        let _ = cli.run(&format!("{run} --yes")).assert_exit_code(exit_code);
        for (name, _) in OBJECTS {
            let response = client.get(&format!("{MAPS}/{name}")).expect("a response");
            let is_deleted = response.error_for_status().is_err();
            let is_named = preview.contains(&format!("delete configmaps default/{name}"));
            assert_eq!(
                [is_named, is_deleted],
                [deleted.contains(&name); 2],
                "{name} in {entry}: {preview}"
            );
        }
    }
}
