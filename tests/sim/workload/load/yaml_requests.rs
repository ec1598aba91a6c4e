//! The profile key `request`: what the simulator stores after requests with verbs, paths and variables.

use std::collections::BTreeSet;

use kperf_control_plane::Client;
use kperf_tests::{ClusterCli, Kperf, SimServer, kperf};
use serde_json::{Value, json};

pub(crate) const MAPS: &str = "/api/v1/namespaces/default/configmaps";

/// A simulator whose objects can be inspected after a run.
pub(crate) struct Cluster {
    kperf: Kperf,
    server: SimServer,
    client: Client,
}

impl Cluster {
    pub(crate) fn start() -> Self {
        let kperf = kperf!();
        let server = kperf.start_sim(&[]);
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        Self {
            kperf,
            server,
            client,
        }
    }

    /// Runs one spec with one entry, and returns the report.
    #[track_caller]
    pub(crate) fn run(&self, spec: &str, entry: &str) -> Value {
        self.run_with_exit_code(spec, entry, 0)
    }

    #[track_caller]
    pub(crate) fn run_with_exit_code(&self, spec: &str, entry: &str, code: i32) -> Value {
        let profile = format!("version: 1\nspecs: [{{{spec}, requests: [{entry}]}}]\n");
        self.kperf.write("p.yaml", &profile);
        let cli = ClusterCli {
            kperf: &self.kperf,
            kubeconfig: self.server.kubeconfig(),
        };
        cli.run("run p.yaml --yes --keep --output json=r.json")
            .assert_exit_code(code);
        self.kperf.json("r.json")
    }

    #[track_caller]
    fn send(&self, total: u64, request: &str) -> Value {
        let report = self.run(
            &format!("total: {total}"),
            &format!("{{request: {{{request}}}}}"),
        );
        assert_eq!(report["overall"]["succeeded"], total, "{request}");
        report
    }

    pub(crate) fn create_map(&self, name: &str) {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        self.client
            .post(MAPS, &map)
            .unwrap()
            .error_for_status()
            .unwrap();
    }

    pub(crate) fn maps(&self) -> Vec<Value> {
        let list: Value = self.client.get(MAPS).unwrap().json();
        list["items"].as_array().cloned().unwrap_or_default()
    }
}

/// The manifest of a ConfigMap in the namespace `default`.
pub(crate) fn map(name: &str, data: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: '{name}', namespace: default}}, data: {{{data}}}}}"
    )
}

#[test]
fn every_verb_has_its_effect() {
    let cluster = Cluster::start();
    let manifest = |data: &str| format!("manifest: {}", map("m", data));
    let json_patch = "patchType: json, body: [{op: remove, path: /data/b}]";
    for (options, data, expected) in [
        ("verb: create, dryRun: true", "a: x", Value::Null),
        ("verb: create", "a: x", json!({"a": "x"})),
        ("verb: get", "", json!({"a": "x"})),
        ("verb: list", "", json!({"a": "x"})),
        ("verb: update", "b: $padding(2)", json!({"b": "te"})),
        ("verb: patch", "c: $index", json!({"b": "te", "c": "0"})),
        (&format!("verb: patch, {json_patch}"), "", json!({"c": "0"})),
        ("verb: delete, dryRun: true", "", json!({"c": "0"})),
        ("verb: delete", "", Value::Null),
        ("verb: get, expect: 4xx", "", Value::Null),
        ("verb: apply, force: true", "d: $$5", json!({"d": "$5"})),
        ("verb: deletecollection", "", Value::Null),
    ] {
        let mut request = format!("{options}, {}", manifest(data));
        if ["verb: list", "verb: deletecollection"].contains(&options) {
            // A collection has neither a name nor data.
            request = request.replace("name: 'm', ", "").replace(", data: {}", "");
        }
        cluster.send(1, &request);
        let stored = cluster.maps().pop().unwrap_or_default();
        assert_eq!(stored["data"], expected, "{options}");
    }
}

#[test]
fn variables_are_unique_and_escaped() {
    let cluster = Cluster::start();
    let manifest = map("m-$unique", "index: $index, text: '<$text>', run: $run");
    cluster.kperf.write("map.yaml", &manifest);
    let entry = format!(
        r#"{{request: {{method: POST, path: {MAPS}, file: map.yaml, variables: {{text: "a\"\\\n"}}}}}}"#
    );
    let report = cluster.run("total: 30, client: 4, conns: 2", &entry);
    assert_eq!(
        report["phases"][0]["series"][0]["name"],
        format!("POST {MAPS}")
    );
    let maps = cluster.maps();
    let indexes: BTreeSet<_> = maps
        .iter()
        .map(|map| map["data"]["index"].as_str())
        .collect();
    assert_eq!(indexes.len(), 30);
    for map in &maps {
        assert_eq!(map["data"]["text"], "<a\"\\\n>");
        assert_eq!(
            map["metadata"]["labels"]["kperf-host.io/run"],
            map["data"]["run"]
        );
    }
}

#[test]
fn random_name_is_the_same_in_the_path_and_the_body() {
    let cluster = Cluster::start();
    for name in ["m-0", "m-1", "m-2"] {
        cluster.create_map(name);
    }
    let report = cluster.send(
        40,
        &format!("verb: update, manifest: {}", map("m-$random(3)", "")),
    );
    assert_eq!(
        report["phases"][0]["series"][0]["name"],
        format!("PUT {MAPS}/m-:random")
    );
}

#[test]
fn invalid_variable_in_a_file_is_reported_with_its_location() {
    let kperf = kperf!();
    kperf.write("map.yaml", &map("m", "owner: $user"));
    let profile = "version: 1
specs:
  - total: 1
    requests:
      - request:
          verb: create
          file: map.yaml
";
    kperf.write("p.yaml", profile);
    kperf
        .run(&["validate", "p.yaml"])
        .assert_exit_code(2)
        .assert_stderr_contains(&[
            "p.yaml:7:",
            "map.yaml: data.owner: undefined variable `user`",
        ]);
}

#[test]
fn incident_loads_combine_their_variables_with_those_of_the_file() {
    let kperf = kperf!();
    let incident = "incident: i
variables: {resource: secrets, id: $random(5), retries: 2}
loads:
  - name: reads
    rate: 5
    requests:
      - name: w
        steps:
          - {path: /api/v1/namespaces/$namespace/$resource/s-$id, capture: {name: /metadata/name}}
          - {method: DELETE, path: /api/v1/namespaces/$namespace/$resource/$name, retry: {on: 409, max: $retries}}
";
    kperf.write("incident.yaml", incident);
    let preview = [
        "run",
        "incident.yaml",
        "--sim",
        "--dry-run",
        "--set",
        "resource=services",
    ];
    let output = kperf.run(&preview).assert_exit_code(0);
    assert!(output.text().contains("services"), "{}", output.stdout);

    kperf.write("incident.yaml", &incident.replace("$name,", "$nmae,"));
    kperf
        .run(&preview)
        .assert_exit_code(2)
        .assert_stderr_contains(&["undefined variable `nmae`"]);
}

#[test]
fn list_selectors_work_in_capture_and_set() {
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: a, image: one}, {name: b, image: two}]}}";
    let [a, b] = ["a", "b"].map(|name| format!("'/spec/containers/[name={name}]/image'"));
    let create = format!("{{verb: create, manifest: {pod}, capture: {{pod: '', old: {b}}}}}");
    let update = format!(
        "{{verb: update, manifest: $pod, set: {{{b}: $old-new, /metadata/resourceVersion: ''}}, \
         capture: {{a: {a}, b: {b}}}, check: {{a: {{equals: one}}, b: {{equals: two-new}}}}}}"
    );
    let report = Cluster::start().run(
        "total: 1",
        &format!("{{name: w, steps: [{create}, {update}]}}"),
    );
    assert_eq!(
        kperf_tests::report_assertions::metric(&report, "workflow_error_ratio", &[]),
        Some(0.0)
    );
}

#[test]
fn each_iteration_can_impersonate_another_user() {
    let kperf = kperf!();
    let server = kperf.start_sim(&["--audit-log", "audit.log"]);
    let cli = ClusterCli {
        kperf: &kperf,
        kubeconfig: server.kubeconfig(),
    };
    let load = |name: &str, keys: &str| {
        let request =
            format!("{{path: {MAPS}, headers: {{Impersonate-User: tenant-{name}$index}}}}");
        format!("  - {{total: 2, {keys}, requests: [{{request: {request}}}]}}\n")
    };
    let loads = [
        load("a", "disableHTTP2: false"),
        load("b", "disableHTTP2: true"),
        load("c", "as: tenant-fixed"),
    ];
    kperf.write("p.yaml", &format!("version: 1\nloads:\n{}", loads.concat()));
    let read_log = || std::fs::read_to_string(kperf.path("audit.log")).unwrap();
    let denied = cli.run("run p.yaml");
    assert!(
        denied.stderr.contains("impersonate:users"),
        "{}",
        denied.stderr
    );
    assert!(!read_log().contains("tenant-"));
    cli.run("run p.yaml --grant impersonate:users")
        .assert_exit_code(0);
    let log = read_log();
    let users: BTreeSet<&str> = log
        .split('"')
        .filter_map(|text| text.strip_prefix("tenant-"))
        .collect();
    assert_eq!(users, BTreeSet::from(["a0", "a1", "b0", "b1", "fixed"]));
}

#[test]
fn search_needs_a_grant_for_the_impersonation_header_but_not_for_as() {
    let kperf = kperf!();
    let server = kperf.start_sim(&["--audit-log", "audit.log"]);
    let cli = ClusterCli {
        kperf: &kperf,
        kubeconfig: server.kubeconfig(),
    };
    let search = |user: &str, headers: &str, flags: &str| {
        let requests = format!("[{{request: {{path: {MAPS}, headers: {{{headers}}}}}}}]");
        kperf.write("p.yaml", &format!("{{version: 1, specs: [{{as: {user}, requests: {requests}}}], thresholds: [response p50 < 1s]}}"));
        let output = cli.run(&format!(
            "search p.yaml --from 20 --to 20 --step 1s {flags}"
        ));
        let log = std::fs::read_to_string(kperf.path("audit.log")).unwrap();
        (log.contains(user), output.text())
    };
    for (user, flags) in [("tenant-a", ""), ("tenant-b", "--local --runners 1")] {
        let (was_sent, text) = search(user, "Impersonate-User: other", flags);
        assert!(!was_sent && text.contains("impersonate:users"), "{text}");
        let (was_sent, text) = search(user, "", flags);
        assert!(was_sent, "{text}");
    }
}

#[test]
fn warns_about_a_literal_variable_in_as() {
    let kperf = kperf!();
    for (user, warns) in [("$tenat", true), ("t-$random(3)", true), ("$tenant", false)] {
        let spec =
            format!("{{as: {user}, total: 1, requests: [{{request: {{path: {MAPS}/$tenant}}}}]}}");
        kperf.write(
            "p.yaml",
            &format!("{{version: 1, variables: {{tenant: a}}, specs: [{spec}]}}"),
        );
        let output = kperf.run(&["validate", "p.yaml"]).assert_exit_code(0);
        assert_eq!(
            output.text().contains("sent literally"),
            warns,
            "{output:?}"
        );
    }
}

/// The objects are smaller than the window of gzip, so equal padding in all of them would compress away.
#[test]
fn lists_of_padded_objects_compress_like_real_objects() {
    let map = |name: &str| {
        format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{{name}}}, data: {{a: $padding(8000)}}}}"
        )
    };
    let list = "{total: 1, requests: [{name: list, request: {verb: list, manifest: {apiVersion: v1, kind: ConfigMap}}}]}";
    let (named, generated) = (map("name: m-$index"), map("generateName: m-"));
    let write = |verb: &str, manifest: &str| {
        format!(
            "specs: [{{total: 40, requests: [{{request: {{verb: {verb}, manifest: {manifest}}}}}]}}, {list}]"
        )
    };
    for profile in [
        format!("setup: [{{count: 40, manifest: {named}}}]\nspecs: [{list}]"),
        write("create", &generated),
        write("apply", &named),
    ] {
        let kperf = kperf!();
        kperf.write("load.yaml", &format!("version: 1\n{profile}"));
        let run = ["run", "load.yaml", "--sim=pods=0", "--output=r.json"];
        let _ = kperf.run(&run).assert_exit_code(0);
        let report = kperf.json("r.json");
        let lists = &report["phases"].as_array().unwrap().last().unwrap()["overall"];
        let [plain, received] = [
            &lists["counters"]["uncompressed_bytes"],
            &lists["received_bytes"],
        ];
        let ratio = plain.as_f64().unwrap() / received.as_f64().unwrap();
        assert!((2.0..12.0).contains(&ratio), "{ratio}: {profile}");
    }
}
