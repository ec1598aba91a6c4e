//! The profile key `steps`: order, think time, retries, checks and counts.

use kperf_tests::report_assertions::{distribution, metric};
use serde_json::Value;

use crate::workload::load::yaml_requests::{Cluster, MAPS, map};

fn workflow(steps: &[&str]) -> String {
    format!("{{name: w, steps: [{{{}}}]}}", steps.join("}, {"))
}

#[track_caller]
fn sent(report: &Value, step: &str) -> u64 {
    let all_series = report["phases"][0]["series"].as_array().unwrap();
    let name = format!("w/{step}");
    let series = all_series.iter().find(|series| series["name"] == name);
    series.map_or(0, |series| series["sent"].as_u64().unwrap())
}

fn succeeded(report: &Value) -> Option<f64> {
    metric(report, "workflow_succeeded", &[("name", "w")])
}

/// Any other order of the requests would fail with 404 or 409.
#[test]
fn next_step_is_sent_before_the_next_iteration() {
    let cluster = Cluster::start();
    let steps = workflow(&[
        &format!(
            "name: create, verb: create, manifest: {}, capture: {{name: /metadata/name}}",
            map("m", "")
        ),
        &format!("name: delete, method: DELETE, path: {MAPS}/$name"),
    ]);
    for spec in ["total: 20, client: 1", "total: 20, client: 1, rate: 200"] {
        let report = cluster.run(spec, &steps);
        assert_eq!(report["overall"]["succeeded"], 40);
        assert_eq!((sent(&report, "create"), sent(&report, "delete")), (20, 20));
        assert_eq!(succeeded(&report), Some(20.0));
    }
}

#[test]
fn workflow_latency_includes_think_time() {
    let steps = workflow(&[
        "name: a, path: /version",
        "think: 200ms",
        "name: b, path: /version",
    ]);
    let report = Cluster::start().run("total: 4, client: 4", &steps);
    let latency = &distribution(&report, "workflow")["times"];
    assert_eq!(latency["count"], 4);
    assert!(
        latency["min_ns"].as_u64().unwrap() >= 199_000_000,
        "{latency}"
    );
}

#[test]
fn read_modify_write_retries_conflicts_and_loses_no_update() {
    let cluster = Cluster::start();
    cluster.create_map("m");
    let steps = workflow(&[
        &format!(
            "name: read, verb: get, manifest: {}, capture: {{object: '', log: /metadata/annotations/log}}",
            map("m", "")
        ),
        "think: 20ms",
        "name: update, verb: update, manifest: $object, set: {/metadata/annotations/log: x$log}, \
         expect: [200, 409], retry: {on: 409, from: read, max: 20}",
    ]);
    let initial = "body: {metadata: {annotations: {log: ''}}}";
    cluster.run(
        "total: 1",
        &format!("{{request: {{method: PATCH, path: {MAPS}/m, {initial}}}}}"),
    );
    let report = cluster.run("total: 8, client: 8", &steps);
    assert_eq!(succeeded(&report), Some(8.0));
    assert_eq!(
        cluster.maps()[0]["metadata"]["annotations"]["log"],
        "xxxxxxxx"
    );
    let retries = metric(&report, "generator_counter", &[("name", "step_retries")]);
    let attempts = 8 + retries.unwrap_or(0.0) as u64;
    assert_eq!(
        (sent(&report, "read"), sent(&report, "update")),
        (attempts, attempts)
    );
}

#[test]
fn failed_iterations_are_counted_by_reason() {
    let cluster = Cluster::start();
    cluster.create_map("m");
    let read =
        format!("name: read, path: {MAPS}/m, capture: {{name: /metadata/name, none: /none}}");
    let check = format!("{read}, check: {{name: {{equals: other}}}}");
    let missing = format!("{read}, check: {{none: {{exists: true}}}}");
    let poll = format!("{check}, retry: {{on: check, max: 2, delay: 1ms}}");
    for (first, path, reason, requests) in [
        (&check, "m", "read: check of $name failed", (3, 0)),
        (
            &missing,
            "m",
            "read: check of $none failed: no value at /none",
            (3, 0),
        ),
        (&poll, "m", "read: 2 retries exhausted", (9, 0)),
        (&read, "$none", "use: no value for $none", (3, 0)),
        (&read, "$name-x", "use: HTTP 404", (3, 3)),
    ] {
        let steps = workflow(&[first, &format!("name: use, path: {MAPS}/{path}")]);
        let report = cluster.run_with_exit_code("total: 3", &steps, 3);
        assert_eq!(
            metric(&report, "workflow_failed", &[("reason", reason)]),
            Some(3.0),
            "{reason}"
        );
        assert_eq!((sent(&report, "read"), sent(&report, "use")), requests);
    }
}
