//! Keys of a request or a generator that have no effect are rejected.

use kperf_tests::kperf;
use serde_json::json;

use super::unused_input::{
    GET, assert_rejected, assert_warnings, profile, rejected_keys, rejections, warnings,
};

#[test]
fn request_without_shares_is_sent_except_by_kperf_commands() {
    let kperf = kperf!();
    let requests = format!(
        "requests: [{GET}, {{staleList: {{version: v1, resource: nodes}}}}, {{shares: 0, staleList: {{version: v1, resource: pods}}}}]"
    );
    let load = format!("{{version: 1, specs: [{{total: 40, conns: 2, client: 2, {requests}}}]}}");
    kperf.write("load.yaml", &load);
    kperf.write("group.yaml", &format!("{{count: 1, loadProfile: {load}}}"));
    kperf.write(
        "loads.yaml",
        &format!(
            "{{version: 1, loads: [{{total: 40, {requests}}}, {{total: 2, requests: [{GET}]}}]}}"
        ),
    );
    let never_sent = "requests[1]: this request is never sent, because it has no `shares`";
    for (command, is_sent) in [
        ("run load.yaml", true),
        ("run loads.yaml", true),
        ("run load.yaml --local --runners 2", true),
        ("rg run --local --runnergroup group.yaml", false),
    ] {
        let messages = warnings(&kperf, &format!("{command} --seed 1"), 0);
        assert_warnings(&messages, (!is_sent).then_some(never_sent).as_slice());
        let series = kperf.json("report.json")["series"].to_string();
        assert_eq!(series.contains("LIST"), is_sent, "{command}: {series}");
        assert!(!series.contains("pods"), "{command}: {series}");
    }
}

#[test]
fn incident_rejects_unused_keys_of_its_loads() {
    let kperf = kperf!();
    let custom = "{request: {path: /apis/example.com/v1/widgets}}";
    for (keys, expected) in [
        ("", None),
        (
            "contentType: protobuf,",
            Some("serves custom resources as JSON"),
        ),
    ] {
        kperf.write(
            "incident.yaml",
            &format!("incident: test\nloads: [{{name: a, rate: 5, {keys} requests: [{custom}]}}]\ndisruptions: [{{name: b, rate: 5, requests: [{GET}]}}]"),
        );
        assert_rejected(&kperf, &["validate", "incident.yaml"], expected);
    }
}

#[test]
fn payload_without_a_reference_is_rejected() {
    let kperf = kperf!();
    for (value, count) in [("text", 2), ("$payload", 0)] {
        let entry = |name: &str| {
            format!(
                "payload: 10, manifest: {{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}, namespace: $namespace}}, data: {{a: {value}}}}}"
            )
        };
        let (setup, request) = (entry("a"), entry("b"));
        kperf.write(
            "load.yaml",
            &format!(
                "{{version: 1, setup: [{{{setup}}}], specs: [{{total: 1, requests: [{{request: {{verb: create, {request}}}}}]}}]}}"
            ),
        );
        let expected = vec!["`payload` has no effect"; count];
        assert_warnings(&rejections(&kperf, "run load.yaml"), &expected);
    }
}

#[test]
fn unused_keys_of_a_generator_are_rejected() {
    let kperf = kperf!();
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a$a, namespace: default}}",
    );
    let watch = "version: v1, resource: nodes, holdSeconds: 1, resumed: 1";
    for (plugin, config, expected) in [
        ("request", "path: '/version?$a', variables: {a: 1}", &[][..]),
        (
            "request",
            "path: '/version?$a', variables: {a: 1, b: 2}",
            &["`variables.b` has no effect"],
        ),
        (
            "request",
            "verb: create, file: map.yaml, variables: {a: 1}",
            &[],
        ),
        (
            "request",
            "verb: create, file: map.yaml, variables: {a: 1, b: 2}, payload: 5",
            &["`payload` has no effect", "`variables.b` has no effect"],
        ),
        (
            "request",
            "verb: deletecollection, file: map.yaml, variables: {a: 1}, query: {labelSelector: a=b}",
            &[],
        ),
        (
            "request",
            "verb: deletecollection, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}}, query: {labelSelector: a=b}",
            &["ignores the manifest's `metadata.name`"],
        ),
        ("watch", watch, &["`resumed` has no effect"]),
        ("watch", &format!("{watch}, resourceVersion: 1"), &[]),
    ] {
        let config = format!("{{{config}}}");
        kperf.write("config.yaml", &config);
        let entry = format!("{{shares: 1, plugin: {plugin}, config: {config}}}");
        kperf.write("load.yaml", &profile("total: 1").replace(GET, &entry));
        let command = format!("run --plugin {plugin} --config config.yaml --total 1");
        assert_warnings(&rejections(&kperf, &command), expected);
        let messages = rejections(&kperf, "run load.yaml");
        assert_warnings(&messages, expected);
        assert_warnings(&messages, &vec!["specs[0].requests[0]"; expected.len()]);
        let keys = rejected_keys(&kperf, "load.yaml");
        assert_eq!(keys.as_array().unwrap().len(), expected.len());
    }
}

#[test]
fn settings_that_a_replay_does_not_use_are_rejected() {
    let kperf = kperf!();
    let event = json!({
        "kind": "Event", "apiVersion": "audit.k8s.io/v1", "auditID": "1", "stage": "ResponseComplete", "verb": "list",
        "requestURI": "/api/v1/namespaces/prod/pods", "user": {"username": "alice"},
        "requestReceivedTimestamp": "2026-06-01T12:00:00.000000Z", "stageTimestamp": "2026-06-01T12:00:00.000000Z",
    });
    kperf.write("a.log", &format!("{event}\n"));
    let replay = "{shares: 1, plugin: replay, config: {log: a.log}}";
    kperf.write("paced.yaml", &profile("rate: 3").replace(GET, replay));
    kperf.write("unpaced.yaml", &profile("total: 1").replace(GET, replay));
    for (arguments, expected) in [
        (
            "a.log --set namespaces.prod=copy --scale-user alice=2",
            None,
        ),
        (
            "a.log --set namespaces.prd=copy",
            Some("`prd` of `namespaces` renames nothing"),
        ),
        ("a.log --exclude-user bob", Some("`bob` matches no user")),
        ("a.log --set log=b.log", Some("a.log overrides `log`")),
        (
            "a.log --set scale_users.alice=3 --scale-user alice=2",
            Some("--scale-user overrides `scale_users.alice`"),
        ),
        ("paced.yaml", Some("`rate` has no effect")),
        ("unpaced.yaml", None),
    ] {
        assert_warnings(
            &rejections(&kperf, &format!("run {arguments}")),
            expected.as_slice(),
        );
    }
}

#[test]
fn ignored_parts_of_a_request_are_rejected() {
    let kperf = kperf!();
    let list =
        "request: {verb: list, manifest: {apiVersion: v1, kind: Pod, metadata: {labels: {a: b}}}";
    let steps = "name: a, steps: [{path: /api/v1/nodes/node-1, capture: {a: /kind}}";
    let pods = "shares: 1, staleList: {version: v1, resource: pods";
    for (keys, request, expected) in [
        (
            "",
            format!("{list}}}"),
            Some("ignores the manifest's `metadata.labels`"),
        ),
        (
            "",
            "request: {verb: list, manifest: {apiVersion: v1, kind: Pod, namespace: a}}".to_owned(),
            Some("top-level `namespace` has no effect"),
        ),
        ("", format!("{list}, query: {{labelSelector: a=b}}}}"), None),
        (
            ", contentType: protobuf",
            format!("{steps}]"),
            Some("accept only JSON"),
        ),
        (
            ", contentType: protobuf",
            format!("{steps}, path: /version]"),
            None,
        ),
        (
            "",
            "request: {path: '/version?a=1', query: {a: 2}}".to_owned(),
            Some("is also in `path`"),
        ),
        (
            "",
            "request: {path: '/api/v1/nodes?a=1', query: {limit: 1e3}}".to_owned(),
            None,
        ),
        ("", format!("{pods}, namespace: $namespace}}"), None),
    ] {
        let load = profile(&format!("total: 1{keys}")).replace(GET, &format!("{{{request}}}"));
        kperf.write("load.yaml", &load);
        assert_warnings(&rejections(&kperf, "run load.yaml"), expected.as_slice());
        let report = kperf.json("report.json").to_string();
        assert!(!report.contains("limit=1000.0"), "{report}");
    }
    let request = format!("{{{pods}, namespace: $NAMESPACE}}}}");
    kperf.write("load.yaml", &profile("total: 1").replace(GET, &request));
    assert_warnings(
        &warnings(&kperf, "run load.yaml", 0),
        &["used as literal text"],
    );
}
