//! `validate`, `--dry-run` and the run reject the same files, before anything is created.

use kperf_tests::{Kperf, SimServer, kperf};
use serde_json::{Value, json};

fn incident() -> Value {
    let list = json!([{"shares": 1, "quorumList": {"version": "v1", "resource": "configmaps"}}]);
    let manifest = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c-$index", "namespace": "$namespace"}});
    json!({
        "incident": "lists",
        "setup": [{"count": 20, "rate": 0, "manifest": manifest}],
        "loads": [{"name": "reads", "rate": 5, "client": 5, "thresholds": [], "requests": list}],
        "disruptions": [{"name": "storm", "rate": 20, "client": 4, "requests": list}],
    })
}

fn write_incident(kperf: &Kperf, pointer: &str, value: Value) {
    let mut incident = incident();
    *incident.pointer_mut(pointer).unwrap() = value;
    kperf.write("incident.yaml", &incident.to_string());
}

#[track_caller]
fn assert_rejected(kperf: &Kperf, args: &[&str], expected: &str) {
    let run = kperf.run(args).assert_exit_code(2);
    let output = run.text();
    assert!(output.contains(expected), "{args:?}: {output}");
}

#[track_caller]
fn assert_run_rejected(kperf: &Kperf, sim: &SimServer, expected: &str) {
    let run = ["run", "incident.yaml", "--kubeconfig", sim.kubeconfig()];
    assert_rejected(kperf, &run, expected);
    let log = std::fs::read_to_string(kperf.path("audit.log")).unwrap();
    assert!(!log.contains(r#""verb":"create""#), "{expected}: {log}");
}

#[test]
fn invalid_incident_is_rejected_before_any_write() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--audit-log", "audit.log"]);
    let misspelt = json!([{"shares": 1, "quorumLst": {"version": "v1", "resource": "pods"}}]);
    let bad_config = json!([{"shares": 1, "quorumGet": {"version": "v1", "resource": "pods"}}]);
    let bad_webhook = json!({"name": "a", "webhook": {"delay": "1s", "resources": ["pods"], "address": "host:99999"}});
    for (pointer, value, expected) in [
        ("/disruptions/0/requests", misspelt.clone(), "quorumLst"),
        ("/loads/0/requests", misspelt, "quorumLst"),
        ("/disruptions/0/requests", bad_config, "disruptions[0]"),
        ("/disruptions/0/rate", json!(-20), "disruptions[0]"),
        ("/loads/0/client", json!(-1), "loads[0]"),
        (
            "/loads/0/thresholds",
            json!(["p99 <"]),
            "loads[0].thresholds",
        ),
        ("/setup/0/rate", json!(-1), "setup[0].rate"),
        ("/setup/0/count", json!(1_000_000_000), "setup[0].count"),
        ("/setup/0/manifest/kind", json!(""), "setup[0].manifest"),
        ("/setup/0/manifest/metadata/name", json!("c"), "$index"),
        (
            "/disruptions/0",
            json!({"name": "a", "command": []}),
            "command",
        ),
        ("/disruptions/0", bad_webhook, "webhook.address"),
    ] {
        write_incident(&kperf, pointer, value);
        assert_rejected(&kperf, &["validate", "incident.yaml"], expected);
        let dry_run = ["run", "incident.yaml", "--dry-run", "--sim"];
        assert_rejected(&kperf, &dry_run, expected);
        assert_run_rejected(&kperf, &sim, expected);
    }
}

#[test]
fn run_checks_incident_commands_and_resource_kinds_before_any_write() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--audit-log", "audit.log"]);
    let command = json!({"name": "restart", "command": ["./restart"]});
    write_incident(&kperf, "/disruptions/0", command);
    // `validate` cannot know the flags of the run.
    let validated = kperf
        .run(&["validate", "incident.yaml"])
        .assert_exit_code(0);
    assert!(validated.stdout.contains("--allow"), "{validated:?}");
    assert_run_rejected(&kperf, &sim, "--allow ./restart");
    let allowed = ["run", "incident.yaml", "--sim", "--allow", "./restart"];
    assert_rejected(&kperf, &allowed, "not found");
    let dry_run = [&allowed[..], &["--dry-run"]].concat();
    assert_rejected(&kperf, &dry_run, "not found");

    write_incident(&kperf, "/setup/0/manifest/kind", json!("ConfigMapp"));
    assert_run_rejected(&kperf, &sim, "ConfigMapp");
}

#[test]
fn validate_rejects_oversized_or_invalid_runner_group() {
    let kperf = kperf!();
    let group = |body_bytes: usize| {
        let body = json!({"data": {"a": "x".repeat(body_bytes)}}).to_string();
        let patch = json!({"version": "v1", "resource": "configmaps", "namespace": "default", "name": "c",
            "keySpaceSize": 1, "patchType": "merge", "body": body});
        let spec = json!({"total": 1, "requests": [{"shares": 1, "patch": patch}]});
        json!({"count": 1, "loadProfile": {"version": 1, "specs": [spec]}})
    };
    kperf.write("group.yaml", &group(10).to_string());
    kperf.run(&["validate", "group.yaml"]).assert_exit_code(0);

    kperf.write("group.yaml", &group(1 << 20).to_string());
    assert_rejected(&kperf, &["validate", "group.yaml"], "group.yaml:1");
    let run = ["rg", "run", "--local", "1", "--sim", "--runnergroup"];
    assert_rejected(&kperf, &[&run[..], &["group.yaml"]].concat(), "900 KiB");

    let mut with_owner = group(10);
    with_owner["ownerReference"] = "not-a-reference".into();
    kperf.write("group.yaml", &with_owner.to_string());
    assert_rejected(&kperf, &["validate", "group.yaml"], "ownerReference");
}

#[test]
fn search_rejects_an_invalid_profile_in_a_dry_run() {
    let kperf = kperf!();
    let get = json!({"shares": 1, "quorumGet": {"version": "v1", "resource": "pods"}});
    let profile = json!({"version": 1, "specs": [{"requests": [get]}]});
    kperf.write("profile.yaml", &profile.to_string());
    let search = ["search", "profile.yaml", "--sim", "--dry-run"];
    assert_rejected(&kperf, &search, "name");
}

const OPERATOR: &str = "\
operator: test
manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: a-$index}}
ready: {field: /metadata/uid}
";
const GROWTH: &str = r#"component_growth{component="controller",of="files"} < 20"#;

#[test]
fn error_of_a_plugin_is_one_line_with_its_place() {
    let kperf = kperf!();
    let operator = OPERATOR.replace("/metadata/uid", ".status.phase");
    kperf.write("o.yaml", &operator);
    write_incident(&kperf, "/loads/0/client", json!(-1));
    kperf.write("jobs.yml", "jobs: [{name: a, churnConfig: {cycle: 2}}]");
    for (file, start, cause) in [
        ("o.yaml", "o.yaml:3:9: ready.field: ", "a JSON pointer"),
        ("incident.yaml", "incident.yaml:1:", "loads[0]"),
        ("jobs.yml", "jobs.yml: ", "unknown field `cycle`"),
    ] {
        let text = kperf.run(&["validate", file]).assert_exit_code(2).text();
        assert_eq!(text.trim().lines().count(), 1, "{text}");
        assert!(
            text.trim().starts_with(&format!("error: {start}")),
            "{text}"
        );
        assert!(text.contains(cause), "{text}");
    }

    let output = kperf.run(&["validate", "o.yaml", "--output=json"]);
    let results: Value = serde_json::from_str(&output.assert_exit_code(2).stdout).unwrap();
    let errors = results[0]["errors"].as_array().unwrap().iter();
    let places = errors.map(|error| json!([error["line"], error["key"]]));
    assert_eq!(places.collect::<Value>(), json!([[3, "ready.field"]]));
}

#[test]
fn threshold_that_can_never_pass_is_rejected_by_every_command() {
    let kperf = kperf!();
    let with = |file: &str, threshold: &str| format!("{file}\nthresholds: ['{threshold}']");
    let batch = format!("{OPERATOR}metrics: {{url: 'http://127.0.0.1:1/metrics'}}");
    let load = "version: 1\nspecs: [{total: 1, requests: [{request: {path: /version}}]}]";
    let mut incident = incident();
    incident["thresholds"] = json!([GROWTH]);
    let restart = with(OPERATOR, "restart_to_served < 5s");
    for (file, expected) in [
        (
            format!("{restart}\nexperiment: {{repeat: 2}}"),
            "`restartAt`",
        ),
        (restart, "`restartAt`"),
        (with(&batch, GROWTH), "only with the key `lifetime`"),
        (with(load, GROWTH), "an operator file with `lifetime`"),
        (incident.to_string(), "an operator file with `lifetime`"),
    ] {
        kperf.write("f.yaml", &file);
        assert_rejected(&kperf, &["validate", "f.yaml"], expected);
        assert_rejected(&kperf, &["run", "f.yaml", "--sim", "--dry-run"], expected);
        assert_rejected(&kperf, &["run", "f.yaml", "--sim"], expected);
    }
}

#[test]
fn validate_only_warns_if_a_flag_can_add_the_component() {
    let kperf = kperf!();
    let flow = format!("{OPERATOR}lifetime: 1s\nthresholds: ['{GROWTH}']");
    kperf.write("o.yaml", &flow);
    let expected = "add the key `metrics`, or pass --observe";
    let validated = kperf.run(&["validate", "o.yaml"]).assert_exit_code(0);
    validated.assert_stderr_contains(&[expected]);
    assert_rejected(&kperf, &["run", "o.yaml", "--sim"], expected);

    let observe = "--observe=controller=http://127.0.0.1:1/metrics";
    let preview = kperf.run(&["run", "o.yaml", "--sim", "--dry-run", observe]);
    let text = preview.assert_exit_code(0).text();
    assert!(!text.contains(expected), "{text}");
}

#[test]
fn validate_prints_the_plan_without_a_target_or_a_conclusion() {
    let kperf = kperf!();
    kperf.write("o.yaml", OPERATOR);
    let output = kperf.run(&["validate", "o.yaml"]).assert_exit_code(0);
    output.assert_stderr_contains(&["o.yaml: valid"]);
    assert!(output.stdout.contains("Notes\n"), "{output:?}");
    let verbose = kperf.run(&["validate", "o.yaml", "-v"]).assert_exit_code(0);
    for text in ["Target", "Conclusion", "nothing was"] {
        assert!(!output.text().contains(text), "{output:?}");
        assert!(!verbose.stdout.contains(text), "{verbose:?}");
    }
    let preview = kperf.run(&["run", "o.yaml", "--sim", "--dry-run"]);
    let text = preview.assert_exit_code(0).text();
    assert!(text.contains("operator: nothing was created"), "{text}");
}
