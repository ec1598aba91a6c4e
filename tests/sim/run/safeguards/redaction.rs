//! Secrets that a server quotes, and tokens in queries, reach no log or report.

use std::fs;

use kperf_sim::{Sim, SimConfig};
use kperf_tests::{kperf, plugin_build::scripted};
use serde_json::{Value, json};

use crate::compatibility::external_tool_compatibility::http_mock::{Action, serve};

const SECRET: &str = "k7Qw2xVb9ZpL4mNc";
const LOAD: &str = "run input.yaml --raw-data";

/// Runs a command against a server that quotes the secret when it rejects Secrets, ConfigMaps and `/login`.
#[track_caller]
fn assert_redacted(command: &str, input: &Value, expected: &str) {
    let config = SimConfig {
        tls: false,
        open: true,
        seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
        ..SimConfig::default()
    };
    let sim = Sim::start(config).unwrap();
    let address = sim.address().to_string();
    let proxy = serve(move |request| {
        let message = match request.line.rsplit('/').next() {
            Some("login") => format!("{SECRET} has expired"),
            Some("secrets") if request.body.contains(SECRET) => format!("{SECRET} is too weak"),
            _ if request.body.contains(SECRET) => format!("{:?}: wrong type", request.body),
            _ => return Action::Forward(address.clone()),
        };
        Action::Respond(422, json!({"message": message}).to_string())
    });
    let kperf = kperf!();
    kperf.write("proxy.yaml", &sim.kubeconfig().replace(&sim.url(), &proxy));
    kperf.write("input.yaml", &input.to_string());
    let flags = "-v --kubeconfig proxy.yaml --output json=r.json";
    let arguments: Vec<&str> = command.split(' ').chain(flags.split(' ')).collect();
    let mut text = kperf.run(&arguments).text();
    text.extend(fs::read_to_string(kperf.path("r.json")).ok());
    assert!(text.contains(expected), "{text}");
    assert_eq!(text.lines().find(|line| line.contains(SECRET)), None);
}

fn profile(entry: &Value) -> Value {
    json!({"version": 1, "specs": [{"total": 2, "requests": [entry]}]})
}

#[test]
fn quoted_values_are_redacted_in_every_kind_of_run() {
    for (kind, expected) in [("Secret", "withheld"), ("ConfigMap", "wrong type")] {
        let mut object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "a"}, "data": {"a": SECRET}});
        let mut load = profile(&json!({"request": {"verb": "create", "manifest": object}}));
        assert_redacted(LOAD, &load, expected);
        let group = json!({"count": 1, "loadProfile": load});
        assert_redacted(
            "rg run --runnergroup=input.yaml --local=1",
            &group,
            expected,
        );
        load["setup"] = json!([{"manifest": object}]);
        assert_redacted(LOAD, &load, expected);
        object["metadata"]["namespace"] = "$RUN".into();
        let steps =
            json!([{"op": "namespace", "name": "$RUN"}, {"op": "create", "object": object}]);
        let benchmark = format!(
            "run --config input.yaml --plugin {}",
            scripted("benchmark").display()
        );
        assert_redacted(&benchmark, &json!({"steps": steps}), expected);
    }
}

#[test]
fn tokens_in_queries_are_redacted() {
    let path = format!("/login?access_token={SECRET}&limit=1");
    let load = profile(&json!({"request": {"path": path}}));
    assert_redacted(LOAD, &load, "GET /login?access_token=[redacted]&limit=1");
    assert_redacted("run input.yaml --dry-run", &load, "plan:");
    let workflow = profile(&json!({"name": "w", "steps": [{"path": path}]}));
    assert_redacted(LOAD, &workflow, "[redacted]&limit=1: HTTP 422");

    // The gate denies this request during the run, and quotes its URL.
    let config = json!({"hide": true, "requests": [{"own": path}]});
    let mut denied =
        profile(&json!({"shares": 1, "plugin": scripted("generator"), "config": config}));
    denied["specs"][0]["total"] = 4000.into();
    assert_redacted(LOAD, &denied, "access_token=[redacted]");
}
