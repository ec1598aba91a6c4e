//! The run label on the objects of a load, and the checks that precede a load of `request` entries.

use kperf_control_plane::Client;
use kperf_tests::{ClusterCli, Kperf, SimServer, kperf};
use serde_json::{Value, json};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const ROLES: &str = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
const ROLE: &str =
    "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: r-$run}}";

struct Fixture {
    kperf: Kperf,
    server: SimServer,
    client: Client,
}

impl Fixture {
    fn start() -> Self {
        let kperf = kperf!();
        let server = kperf.start_sim(&["--objects", "nodes=1,namespaces=1,pods=1,configmaps=1"]);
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

    fn names(&self, path: &str) -> Vec<Value> {
        let list = self.client.get(path).unwrap().json();
        let items = list["items"].as_array().into_iter().flatten();
        items.map(|item| item["metadata"]["name"].clone()).collect()
    }

    fn create_map(&self, name: &str, spec: &str) {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"spec": spec}});
        self.client
            .post(MAPS, &map)
            .unwrap()
            .error_for_status()
            .unwrap();
    }
}

fn profile(entry: &str) -> String {
    format!("{{version: 1, specs: [{{total: 1, requests: [{entry}]}}]}}")
}

fn map(name: &str) -> String {
    format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}}}")
}

/// Returns the arguments of the cleanup command that a finding suggests.
fn cleanup_command<'a>(report: &'a Value, code: &str) -> Option<&'a str> {
    let mut findings = report["findings"].as_array()?.iter();
    let message = findings.find(|finding| finding["code"] == code)?["message"].as_str()?;
    message.split('`').nth(1)?.strip_prefix("kperf-host ")
}

#[test]
fn group_file_from_a_config_map_cannot_send_arbitrary_requests() {
    let fixture = Fixture::start();
    let before = fixture.names(ROLES);
    let request = format!("{{method: POST, path: {ROLES}, body: {ROLE}}}");
    for (name, entry) in [
        ("a", format!("{{request: {request}}}")),
        ("b", format!("{{name: w, steps: [{request}]}}")),
        (
            "c",
            format!("{{shares: 1, plugin: request, config: {request}}}"),
        ),
    ] {
        fixture.create_map(name, &format!("count: 1\nloadProfile: {}", profile(&entry)));
        fixture
            .cli()
            .run(&format!("rg run --local --runnergroup configmap://{name}"))
            .assert_exit_code(2)
            .assert_stderr_contains(&["can send any request", "save the file locally"]);
    }
    assert_eq!(fixture.names(ROLES), before);
}

#[test]
fn group_file_from_a_config_map_cannot_observe() {
    let fixture = Fixture::start();
    let load = profile("{shares: 1, staleList: {version: v1, resource: nodes}}");
    fixture.create_map(
        "a",
        &format!("count: 1\nobserve: [{{name: x, pod: default/x}}]\nloadProfile: {load}"),
    );
    fixture
        .cli()
        .run("rg run --local --runnergroup configmap://a")
        .assert_exit_code(2)
        .assert_stderr_contains(&["use --observe instead"]);
}

#[test]
fn deletes_exactly_the_objects_that_a_workflow_created() {
    let fixture = Fixture::start();
    fixture.create_map("mine", "");
    let before = fixture.names(MAPS);
    let (new, mine, generated) = (map("new-$index"), map("mine"), map("$name"));
    let post = "method: POST, path: /api/v1/namespaces/$namespace/configmaps";
    let steps = format!(
        r#"{{name: w, steps: [
  {{verb: create, manifest: {new}}},
  {{verb: update, manifest: {new}}},
  {{verb: create, manifest: {mine}, expect: 409}},
  {{verb: update, manifest: {mine}, capture: {{object: ""}}}},
  {{{post}, body: $object, set: {{/metadata: {{name: clone}}}}}},
  {{{post}, body: {{metadata: {{name: no-kind}}}}}},
  {{{post}, body: '{{"metadata": {{"generateName": "text-"}}}}', capture: {{name: /metadata/name}}}},
  {{verb: update, manifest: {generated}}}]}}"#
    );
    fixture.kperf.write("p.yaml", &profile(&steps));
    let report = fixture
        .cli()
        .run_json("run p.yaml --namespace default --yes");
    assert_eq!(report["overall"]["succeeded"], 8);
    assert_eq!(fixture.names(MAPS), before);
    assert_eq!(cleanup_command(&report, "cleanup/remaining"), None);
}

#[test]
fn suggested_cleanup_deletes_cluster_scoped_objects() {
    let fixture = Fixture::start();
    let before = fixture.names(ROLES);
    let load = profile(&format!("{{request: {{verb: create, manifest: {ROLE}}}}}"));
    fixture.kperf.write("load.yaml", &load);
    fixture
        .kperf
        .write("group.yaml", &format!("count: 1\nloadProfile: {load}"));
    let setup = format!(
        "version: 1\nsetup: [{{manifest: {ROLE}}}]\nspecs: [{{total: 1, requests: [{{request: {{path: /version}}}}]}}]"
    );
    fixture.kperf.write("setup.yaml", &setup);
    for (command, code) in [
        ("run setup.yaml --namespace default --keep", "cleanup/kept"),
        ("run load.yaml --keep", "cleanup/remaining"),
        (
            "rg run --local --runnergroup group.yaml",
            "cleanup/remaining",
        ),
    ] {
        let report = fixture.cli().run_json(command);
        let cleanup = format!("cleanup --run {}", report["run_id"].as_str().unwrap());
        let suggested = cleanup_command(&report, code).unwrap();
        assert_eq!(
            suggested.split(" --kubeconfig").next(),
            Some(&*cleanup),
            "{command}"
        );
        assert_eq!(fixture.names(ROLES).len(), before.len() + 1);
        fixture.cli().run(&cleanup).assert_exit_code(0);
        assert_eq!(fixture.names(ROLES), before);
    }
}

fn incident(load: &str, disruption: &str) -> String {
    format!(
        "incident: x\nloads:\n  - {{name: q, rate: 5, requests: [{load}]}}\ndisruptions:\n  - {{name: h, rate: 5, requests: [{disruption}]}}\n"
    )
}

#[test]
fn incident_rejects_an_unknown_kind_of_a_load_before_it_starts() {
    let fixture = Fixture::start();
    let manifest = "{apiVersion: v1, kind: ConfigMapp, metadata: {name: a}}";
    fixture.kperf.write("m.yaml", manifest);
    for (entry, key) in [
        (
            format!("{{request: {{verb: get, manifest: {manifest}}}}}"),
            "request.manifest.kind",
        ),
        (
            "{name: w, steps: [{verb: get, file: m.yaml}]}".to_owned(),
            "steps[0].file",
        ),
    ] {
        fixture
            .kperf
            .write("i.yaml", &incident("{request: {path: /version}}", &entry));
        let output = fixture.cli().run("run i.yaml").assert_exit_code(2);
        let key = format!("disruptions[0].requests[0].{key}");
        for expected in ["i.yaml:5:", &key, "ConfigMapp"] {
            assert!(output.stdout.contains(expected), "{}", output.stdout);
        }
    }
}

#[test]
fn warns_once_if_a_repeated_load_names_objects_by_index() {
    let kperf = kperf!();
    let create = |name| format!("{{request: {{verb: create, manifest: {}}}}}", map(name));
    let warm_up = |entry: &str| profile(entry).replace("version: 1", "version: 1, warmUp: 1s");
    let (indexed, unique) = (create("w-$index"), create("w-$index-$unique"));
    for (command, file, warnings) in [
        ("run", profile(&indexed), 0),
        ("run", warm_up(&indexed), 1),
        ("run", warm_up(&unique), 0),
        ("run", incident(&indexed, &unique), 1),
        ("search", profile(&indexed), 1),
    ] {
        kperf.write("f.yaml", &file);
        let output = kperf
            .run(&[command, "f.yaml", "--sim", "--dry-run"])
            .assert_exit_code(0);
        let count = output
            .stderr
            .matches("use `$unique` or `generateName`")
            .count();
        assert_eq!(count, warnings, "{file}\n{}", output.stderr);
    }
}
