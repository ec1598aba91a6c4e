//! A tenant can neither discover the namespaces of a run, nor search every kind.

mod later_cleanup;
mod own_cleanup;
mod resume;

use std::collections::BTreeSet;

use kperf_control_plane::Client;
use kperf_tests::{ChildProcess, eventually};
use serde_json::{Value, json};

const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";
const NAMESPACES: [&str; 2] = ["first", "second"];
const MAP: &str =
    "{apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index, namespace: second}}";

/// Returns a profile that creates ConfigMaps in the second namespace.
fn map_load(total: u32) -> String {
    let request = format!("{{request: {{verb: create, manifest: {MAP}}}}}");
    format!("{{version: 1, specs: [{{rate: 20, total: {total}, requests: [{request}]}}]}}")
}

/// Creates a Role or ClusterRole below `path`, and binds it to the tenant.
fn bind_tenant(admin: &Client, path: &str, kind: &str, rules: &Value) {
    let metadata = json!({"name": "tenant"});
    let role = json!({"metadata": metadata, "rules": rules});
    let binding = json!({
        "metadata": metadata, "roleRef": {"kind": kind, "name": "tenant"},
        "subjects": [{"kind": "User", "name": "tenant"}],
    });
    for (suffix, object) in [("s", role), ("bindings", binding)] {
        let collection = format!("{path}/{}{suffix}", kind.to_lowercase());
        let response = admin.post(&collection, &object).unwrap();
        response.error_for_status().unwrap();
    }
}

fn admit_tenant(admin: &Client, tenant: &Client, namespace: &str) {
    let response = admin.post(
        "/api/v1/namespaces",
        &json!({"metadata": {"name": namespace}}),
    );
    response.unwrap().error_for_status().unwrap();
    let rules = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]}]);
    bind_tenant(
        admin,
        &format!("{RBAC}/namespaces/{namespace}"),
        "Role",
        &rules,
    );
    eventually("the binding takes effect", || {
        let response = tenant.get(&format!("/api/v1/namespaces/{namespace}/configmaps"));
        let response = response.unwrap().error_for_status();
        response.map_err(|error| error.to_string())
    });
}

/// Returns the runs that have ConfigMaps in the namespace.
fn run_ids(client: &Client, namespace: &str) -> BTreeSet<String> {
    let list = client.get(&format!("/api/v1/namespaces/{namespace}/configmaps"));
    let list = list.unwrap().json();
    let items = list["items"].as_array().unwrap().iter();
    let ids = items.filter_map(|item| item["metadata"]["labels"]["kperf-host.io/run"].as_str());
    ids.map(str::to_owned).collect()
}

/// Returns the ID of the run.
fn wait_for_second_namespace(process: &mut ChildProcess, client: &Client) -> String {
    process.wait_until("the run has an object in the second namespace", || {
        run_ids(client, "second")
            .pop_first()
            .ok_or_else(String::new)
    })
}
