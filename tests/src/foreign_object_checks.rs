//! Surrounds every kind of run with another user's objects of the same kind, labels and name pattern, on the simulator or on a
//! real API server.

use std::path::Path;

use kperf_control_plane::Client;
use serde_json::{Value, json};

use crate::{ClusterCli, ProcessOutput};

const NAMESPACES: &str = "/api/v1/namespaces";
const MAPS: &str = "/api/v1/namespaces/team/configmaps";
const FLAGS: &str = "--server-metrics=off";
const IN_TEAM: &str = "--namespace=team";

/// The ConfigMaps `settings-0` to `settings-2` in the namespace `team`, with the label `app=shop`.
pub struct Neighbours<'a> {
    cli: ClusterCli<'a>,
    client: Client,
    /// The state of the ConfigMaps before the first run.
    original: Value,
}

impl<'a> Neighbours<'a> {
    #[must_use]
    pub fn create(cli: ClusterCli<'a>) -> Self {
        let client = Client::from_kubeconfig(Path::new(cli.kubeconfig)).unwrap();
        let create = |path, object| {
            client
                .post(path, &object)
                .unwrap()
                .error_for_status()
                .unwrap()
        };
        create(NAMESPACES, json!({"metadata": {"name": "team"}}));
        for index in 0..3 {
            create(MAPS, config_map(&format!("settings-{index}")));
        }
        cli.kperf
            .write("patch.json", r#"{"data": {"changed": "yes"}}"#);
        cli.kperf
            .write("map.yaml", &config_map("{{.Name}}").to_string());
        let mut own = config_map("own-{{.Iteration}}");
        own["metadata"]["labels"]["origin"] = json!("test");
        cli.kperf.write("own.yaml", &own.to_string());
        let original = config_maps(&client);
        Self {
            cli,
            client,
            original,
        }
    }

    /// Asserts that every kind of run that addresses the ConfigMaps exits with 2, and names one of them.
    pub fn assert_foreign_changes_are_rejected(&self) {
        let patch = json!([change("patch", "settings-1")]);
        let deletion = json!([{"request": {"verb": "deletecollection", "manifest": {
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"labels": {"app": "shop"}},
        }}}]);
        let mut second_variant = profile(json!([change("patch", "$target")]));
        second_variant["variables"] = json!({"target": "missing"});
        for (command, file) in [
            ("run", profile(deletion.clone())),
            ("run", json!({"version": 1, "loads": [spec(patch.clone())]})),
            ("run --local --runners=2", profile(deletion)),
            ("run --vary=target=missing,settings-1", second_variant),
            ("search", profile(patch.clone())),
            ("run", incident(&patch)),
            ("run", kube_burner(&json!({"app": "shop"}))),
            ("run", clusterloader2("settings")),
        ] {
            self.run(command, &file)
                .assert_exit_code(2)
                .assert_stderr_contains(&["configmaps team/settings-1", "add --yes"]);
        }
    }

    /// Asserts that a benchmark that cannot create its objects leaves the ConfigMaps with the same names unchanged.
    pub fn assert_names_in_use_are_spared(&self) {
        let output = self.run("run", &operator("settings-$index"));
        assert_ne!(output.code, Some(0), "{output:?}");
    }

    /// Asserts that runs succeed if they change only their own objects, which have the same labels as the ConfigMaps.
    pub fn assert_short_runs_need_no_consent(&self) {
        let mut with_setup = profile(json!([change("patch", "own-$random(3)")]));
        with_setup["setup"] = json!([{"manifest": config_map("own-$index"), "count": 3}]);
        let mut apply = change("apply", "settings-$unique");
        apply["request"]["fieldManager"] = json!("tester");
        for (command, file) in [
            ("run --repeat=2", with_setup),
            ("run", profile(json!([apply]))),
            ("run --local --runners=2", profile(json!([apply]))),
            ("run --local --runners=2", profile(own_workflow())),
            ("run", kube_burner(&json!({"origin": "test"}))),
            ("run", operator("own-$index")),
        ] {
            let _ = self.run(command, &file).assert_exit_code(0);
        }
    }

    /// Like [`Self::assert_short_runs_need_no_consent`]. The results depend on the speed of the machine.
    pub fn assert_long_runs_need_no_consent(&self) {
        let check = self
            .cli
            .run(&format!("check --duration=3s {FLAGS} {IN_TEAM}"));
        assert_eq!(config_maps(&self.client), self.original, "{check:?}");
        let search = self.run("search --from=5 --to=5 --step=3s", &profile(own_workflow()));
        let incident = self.run("run", &incident(&own_workflow()));
        for output in [check, search, incident] {
            assert!(matches!(output.code, Some(0 | 3)), "{output:?}");
        }
    }

    /// Runs a file, and asserts that the namespace then has the same ConfigMaps as before.
    #[track_caller]
    fn run(&self, command: &str, file: &Value) -> ProcessOutput {
        self.cli.kperf.write("test.yaml", &file.to_string());
        // A ClusterLoader2 file names its namespaces.
        let namespace = if file["steps"].is_null() { IN_TEAM } else { "" };
        let output = self
            .cli
            .run(&format!("{command} test.yaml {FLAGS} {namespace}"));
        let current = config_maps(&self.client);
        assert_eq!(current, self.original, "{command} {file}: {output:?}");
        output
    }
}

fn config_maps(client: &Client) -> Value {
    client.get(MAPS).unwrap().json()["items"].clone()
}

fn config_map(name: &str) -> Value {
    let metadata = json!({"name": name, "labels": {"app": "shop"}});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"size": "small"}})
}

fn change(verb: &str, name: &str) -> Value {
    let mut manifest = config_map(name);
    manifest["data"]["size"] = json!("large");
    json!({"request": {"verb": verb, "manifest": manifest}})
}

fn own_workflow() -> Value {
    let name = "settings-$unique";
    let deletion = json!({"verb": "delete", "manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}});
    let [creation, patch] = ["create", "patch"].map(|verb| change(verb, name)["request"].clone());
    json!([{"name": "life", "steps": [creation, patch, deletion]}])
}

fn spec(requests: Value) -> Value {
    let mut spec = json!({"name": "load", "rate": 10, "total": 4, "conns": 2});
    spec["requests"] = requests;
    spec
}

fn profile(requests: Value) -> Value {
    json!({"version": 1, "specs": [spec(requests)]})
}

fn incident(requests: &Value) -> Value {
    let load = |name| json!({"name": name, "rate": 2, "requests": requests});
    json!({
        "incident": "writes", "periods": {"before": 8, "during": 8, "after": 8},
        "loads": [load("load")], "disruptions": [load("disruption")],
    })
}

fn operator(name: &str) -> Value {
    json!({
        "operator": "maps", "count": 3, "rate": 10, "timeout": "5s",
        "manifest": config_map(name), "ready": {"field": "/data/size"},
    })
}

/// Creates ConfigMaps, and then patches and deletes those with the labels.
fn kube_burner(labels: &Value) -> Value {
    let job = |name: &str, object: Value| json!({"name": name, "jobType": name, "jobIterations": 1, "qps": 20, "burst": 20, "objects": [object]});
    let mut create = job(
        "create",
        json!({"objectTemplate": "own.yaml", "replicas": 1}),
    );
    create["namespace"] = json!("team");
    create["namespacedIterations"] = json!(false);
    let patch = json!({
        "kind": "ConfigMap", "labelSelector": labels,
        "objectTemplate": "patch.json", "patchType": "application/merge-patch+json",
    });
    let deletion = json!({"kind": "ConfigMap", "labelSelector": labels});
    json!({"jobs": [create, job("patch", patch), job("delete", deletion)]})
}

/// Scales the ConfigMaps with the label to zero.
fn clusterloader2(basename: &str) -> Value {
    json!({
        "name": "maps", "tuningSets": [{"name": "steady", "qpsLoad": {"qps": 20}}],
        "steps": [{"name": "delete", "phases": [{
            "namespaceList": ["team"], "replicasPerNamespace": 0, "tuningSet": "steady",
            "objectBundle": [{
                "basename": basename, "objectTemplatePath": "map.yaml",
                "listUnknownObjectOptions": {"labelSelector": {"matchLabels": {"app": "shop"}}},
            }],
        }]}],
    })
}
