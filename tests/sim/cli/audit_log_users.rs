//! `top`, and replays that report, select and scale users, on logs with known contents.

use std::{collections::BTreeMap, fs, io::Write as _};

use flate2::{Compression, write::GzEncoder};
use kperf_tests::{Kperf, kperf};
use serde_json::{Value, json};

const NODE: &str = "/api/v1/nodes/node-1";
const MISSING_NODE: &str = "/api/v1/nodes/missing";
const PODS: &str = "/api/v1/pods?limit=1";
const WATCH: &str = "/api/v1/namespaces/ns-0/pods?watch=true";

fn timestamp(ms: u64) -> String {
    let (minutes, seconds) = (ms / 60_000, ms / 1000 % 60);
    format!("2026-01-02T03:{minutes:02}:{seconds:02}.{:03}Z", ms % 1000)
}

fn event(user: &str, verb: &str, uri: &str, start_ms: u64, duration_ms: u64) -> Value {
    json!({
        "kind": "Event", "apiVersion": "audit.k8s.io/v1", "auditID": format!("{user}-{start_ms}"),
        "stage": "ResponseComplete", "requestURI": uri, "verb": verb, "user": {"username": user},
        "userAgent": format!("{user}/v1"), "responseStatus": {"code": 200},
        "requestReceivedTimestamp": timestamp(start_ms), "stageTimestamp": timestamp(start_ms + duration_ms),
    })
}

fn with(mut event: Value, key: &str, value: Value) -> Value {
    event[key] = value;
    event
}

fn stage(event: &Value, stage: &str) -> Value {
    with(event.clone(), "stage", stage.into())
}

fn to_log(events: impl IntoIterator<Item = Value>) -> String {
    events
        .into_iter()
        .map(|event| format!("{event}\n"))
        .collect()
}

/// `poller` has the most requests, `lister` the most time, and `watcher` the longest requests.
fn planted_events() -> Vec<Value> {
    let mut events = Vec::new();
    for number in 0..10 {
        let code = [429, 429, 404].get(number).unwrap_or(&200);
        let get = event("poller", "get", NODE, number as u64, 2);
        events.push(stage(&get, "RequestReceived"));
        events.push(with(get, "responseStatus", json!({"code": code})));
    }
    events.push(event("lister", "list", PODS, 20, 600));
    let impersonated = event("admin", "list", PODS, 30, 380);
    events.push(with(
        impersonated,
        "impersonatedUser",
        json!({"username": "lister"}),
    ));
    let [complete, open, predating] =
        [40, 50, 60].map(|ms| event("watcher", "watch", WATCH, ms, 600_000));
    let exec = event(
        "watcher",
        "create",
        "/api/v1/namespaces/a/pods/b/exec",
        70,
        900_000,
    );
    events.extend([&complete, &open, &exec].map(|event| stage(event, "ResponseStarted")));
    events.extend([complete, predating, exec]);
    events
}

fn top(kperf: &Kperf, args: &[&str]) -> Value {
    let output = kperf.run(&[&["top", "-o", "json"], args].concat());
    serde_json::from_str(&output.assert_exit_code(0).stdout).unwrap()
}

/// Returns the name, requests and milliseconds of each row.
fn rows(table: &Value) -> Vec<(&str, u64, u64)> {
    let rows = table.as_array().unwrap().iter();
    rows.map(|row| {
        let [requests, time_ns] = ["requests", "time_ns"].map(|key| row[key].as_u64().unwrap());
        (row["name"].as_str().unwrap(), requests, time_ns / 1_000_000)
    })
    .collect()
}

#[test]
fn top_counts_each_request_once_and_excludes_long_running_time() {
    let kperf = kperf!();
    kperf.write("audit.log", &to_log(planted_events()));
    let summary = top(&kperf, &["audit.log"]);
    assert_eq!(
        summary["total"],
        json!({
            "requests": 16, "long_running": 4, "timed": 12, "time_ns": 1_000_000_000, "mean_ns": 83_333_333,
            "max_ns": 600_000_000, "errors": 3, "rejected": 2,
        })
    );
    assert_eq!(
        rows(&summary["users"]),
        [("lister", 2, 980), ("poller", 10, 20), ("watcher", 4, 0)]
    );
    assert_eq!(summary["users"][0]["time_share"], 0.98);
    assert_eq!(rows(&summary["impersonators"]), [("admin", 1, 380)]);
    assert_eq!(
        rows(&summary["user_agents"])[..2],
        [("lister/v1", 1, 600), ("admin/v1", 1, 380)]
    );
    assert_eq!(
        rows(&summary["request_types"]),
        [
            ("list pods (cluster-wide)", 2, 980),
            ("get nodes", 10, 20),
            ("watch pods", 3, 0),
            ("create pods/exec", 1, 0),
        ]
    );

    let by_count = top(&kperf, &["audit.log", "--sort-by=count", "-n1"]);
    assert_eq!(rows(&by_count["users"]), [("poller", 10, 20)]);
    let selected = top(
        &kperf,
        &["audit.log", "--only-user=*er", "--exclude-user=p*"],
    );
    assert_eq!(selected["total"]["requests"], 6);

    // The same events, newest first, in a compressed file and in the records of a log collector.
    let mut events = planted_events();
    events.reverse();
    let wrapped = events.split_off(2).into_iter();
    kperf.write(
        "b.log",
        &to_log(wrapped.map(|event| json!({"log": event.to_string()}))),
    );
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(to_log(events).trim_end().as_bytes())
        .unwrap();
    fs::write(kperf.path("a.log.gz"), gzip.finish().unwrap()).unwrap();
    assert_eq!(top(&kperf, &["a.log.gz", "b.log"]), summary);
}

#[test]
fn top_reads_the_fields_of_gke_and_aks_exports() {
    let kperf = kperf!();
    let gke = json!({"timestamp": timestamp(0), "protoPayload": {
        "methodName": "io.k8s.apps.v1.deployments.list", "resourceName": "apps/v1/namespaces/a/deployments",
        "authenticationInfo": {"principalEmail": "gke"}, "status": {"code": 8},
        "requestMetadata": {"callerSuppliedUserAgent": "gke/v1"},
    }});
    let aks = json!({
        "AuditId": "1", "Stage": "ResponseComplete", "RequestUri": NODE, "Verb": "get", "UserAgent": "aks/v1",
        "User": r#"{"username":"aks"}"#, "ImpersonatedUser": "", "ResponseStatus": r#"{"code":429}"#,
        "RequestReceivedTime": timestamp(0), "StageReceivedTime": timestamp(7),
    });
    kperf.write("audit.log", &to_log([gke, aks]));
    let summary = top(&kperf, &["audit.log"]);
    assert_eq!(rows(&summary["users"]), [("aks", 1, 7), ("gke", 1, 0)]);
    assert_eq!(
        rows(&summary["user_agents"]),
        [("aks/v1", 1, 7), ("gke/v1", 1, 0)]
    );
    assert_eq!(summary["request_types"][1]["name"], "list deployments.apps");
    assert_eq!(summary["total"]["rejected"], 2);
}

#[test]
fn top_tables_fit_80_columns_and_have_no_control_characters() {
    let kperf = kperf!();
    let mut events = planted_events();
    let name = format!("\u{1b}[2J\n\u{202e}{}{}", "漢".repeat(50), "x".repeat(500));
    events.push(event(&name, "get", NODE, 80, 0));
    kperf.write("audit.log", &(to_log(events) + "not an event\n"));
    let text = kperf.run(&["top", "audit.log"]).assert_exit_code(0).stdout;
    for line in text.lines() {
        let columns = line.chars().count() + line.matches('漢').count();
        assert!(
            columns <= 80 && !line.contains(['\u{1b}', '\u{202e}']),
            "{line}"
        );
    }
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for expected in [
        "Users by time share count time mean errors 429 name 98.0% 2 980 ms 490 ms 0 0 lister",
        "Users by count share count time mean errors 429 name 58.8% 10 20.0 ms 2.00 ms 3 2 poller",
        "Skipped 1 x unreadable line",
    ] {
        assert!(words.contains(expected), "{text}");
    }
}

#[test]
fn rejects_invalid_selections_and_inputs() {
    let kperf = kperf!();
    kperf.write("audit.log", &to_log(planted_events()));
    kperf.write("notes.txt", "not an event\n");
    let events = [
        event("reader", "get", NODE, 0, 1),
        event("writer", "delete", NODE, 1, 1),
    ];
    kperf.write("writes.log", &to_log(events));
    let top_users = "poller (10), watcher (4), lister (2)";
    for (command, expected) in [
        (
            "top audit.log --only-user bob",
            &["`bob` matches no user", top_users][..],
        ),
        (
            "run audit.log --sim --only-user poller --only-user bob",
            &["`bob` matches no user", top_users],
        ),
        (
            "run writes.log --sim --scale-user writer=5",
            &["`writer` matches no replayable request", "writes=true"],
        ),
        (
            "run writes.log --sim --only-user reader --only-user writer",
            &["`writer` matches no replayable request", "writes=true"],
        ),
        (
            "run audit.log --sim --only-user poller --scale-user poller=0.01",
            &["scaling leaves no requests"],
        ),
        (
            "run audit.log --sim --only-user poller --scale-user lister=2",
            &["`lister` matches no selected user"],
        ),
        (
            "run audit.log --sim --scale-user poller=0",
            &["between 0.01 and 1000"],
        ),
        ("run audit.log --sim --scale-user poller", &["USER=FACTOR"]),
        (
            "run --plugin stale_get --sim --only-user bob",
            &["only to the replay of an audit log"],
        ),
        (
            "top audit.log --exclude-user *",
            &["all users of audit.log are excluded"],
        ),
        (
            "top audit.log missing.log",
            &["missing.log: cannot be read"],
        ),
        (
            "top notes.txt",
            &["notes.txt has no completed requests", "1 x unreadable line"],
        ),
    ] {
        let args: Vec<&str> = command.split(' ').collect();
        kperf
            .run(&args)
            .assert_exit_code(2)
            .assert_stderr_contains(expected);
    }
}

#[test]
fn unmatched_exclusion_rejects_a_replay() {
    let kperf = kperf!();
    kperf.write("audit.log", &to_log([event("alice", "get", NODE, 0, 1)]));
    for (command, exit_code) in [
        (&["top", "audit.log"][..], 0),
        (&["run", "audit.log", "--sim"], 2),
    ] {
        kperf
            .run(&[command, &["--exclude-user=bob"]].concat())
            .assert_exit_code(exit_code)
            .assert_stderr_contains(&["`bob` matches no user"]);
    }
}

const ALLOW_404: &str = "--threshold=status_404 < 100";

/// Replays `audit.log`. Returns the summary and the report.
fn replay(kperf: &Kperf, args: &[&str]) -> (String, Value) {
    let command = [
        "run",
        "audit.log",
        "--sim",
        "--speed=10",
        "--output=json=r.json",
    ];
    let output = kperf.run(&[&command, args].concat()).assert_exit_code(0);
    (output.stdout, kperf.json("r.json"))
}

fn by_user<'a>(report: &'a Value, name: &str) -> BTreeMap<&'a str, f64> {
    let metrics = report["metrics"].as_array().unwrap().iter();
    metrics
        .filter(|metric| metric["name"] == name)
        .map(|metric| {
            (
                metric["labels"]["user"].as_str().unwrap(),
                metric["value"].as_f64().unwrap(),
            )
        })
        .collect()
}

#[test]
fn replay_reports_selects_and_scales_users() {
    let kperf = kperf!();
    let events = (0..4).flat_map(|number| {
        [
            event("alice", "get", NODE, 100 * number, 1),
            event("alice", "list", PODS, 100 * number + 1, 1),
            event("bob", "get", MISSING_NODE, 100 * number + 2, 1),
        ]
    });
    kperf.write("audit.log", &to_log(events));
    let (summary, report) = replay(&kperf, &["--shards=2", ALLOW_404]);
    assert_eq!(
        by_user(&report, "user_sent"),
        [("alice", 8.0), ("bob", 4.0)].into()
    );
    assert_eq!(
        by_user(&report, "user_failed"),
        [("alice", 0.0), ("bob", 4.0)].into()
    );
    assert_eq!(report["distributions"][0]["labels"]["user"], "alice");
    assert_eq!(report["distributions"][0]["times"]["count"], 8);
    // The series of a request type still covers all users.
    assert_eq!(report["series"].as_array().unwrap().len(), 2);
    assert_eq!(report["series"][0]["name"], "GET /api/v1/nodes/:name");
    assert_eq!(report["series"][0]["sent"], 8);
    let words = summary.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        words.contains("By user sent failed 429 p50 p99 alice 8 0 0"),
        "{summary}"
    );

    for (args, expected) in [
        (&["--only-user=a*"][..], &[("alice", 8.0)][..]),
        (&["--exclude-user=bob"], &[("alice", 8.0)]),
        (
            &[
                r#"--set=exclude_users=["bob"]"#,
                "--exclude-user=carol",
                "--lenient",
            ],
            &[("alice", 8.0)],
        ),
        (
            &[r#"--set=scale_users={"bob":2}"#, "--scale-user=alice=0.5"],
            &[("alice", 4.0), ("bob", 8.0)],
        ),
        (
            &["--scale-user=bob=2.5", "--shards=2"],
            &[("alice", 8.0), ("bob", 10.0)],
        ),
        (
            &["--scale-user=*=2", "--scale-user=alice=0.5"],
            &[("alice", 4.0), ("bob", 8.0)],
        ),
        (
            &[
                "--scale-user=bob=3",
                "--set=impersonate=true",
                "--grant=impersonate:users",
            ],
            &[("alice", 8.0), ("bob", 12.0)],
        ),
    ] {
        let (_, report) = replay(&kperf, &[args, &[ALLOW_404]].concat());
        assert_eq!(
            Vec::from_iter(by_user(&report, "user_sent")),
            expected,
            "{args:?}"
        );
    }
}

#[test]
fn replay_expects_only_the_recorded_error_of_each_request() {
    let kperf = kperf!();
    let recorded = |user, verb, uri, code: u16| {
        with(
            event(user, verb, uri, code.into(), 1),
            "responseStatus",
            json!({"code": code}),
        )
    };
    let events = [
        recorded("alice", "get", MISSING_NODE, 404),
        recorded("alice", "get", NODE, 404),
        recorded("bob", "get", MISSING_NODE, 404),
        recorded("bob", "get", MISSING_NODE, 200),
        recorded("bob", "get", MISSING_NODE, 409),
    ];
    kperf.write("audit.log", &to_log(events));
    let (_, report) = replay(&kperf, &[ALLOW_404]);
    assert_eq!(
        by_user(&report, "user_failed"),
        [("alice", 0.0), ("bob", 2.0)].into()
    );
    assert_eq!(report["series"].as_array().unwrap().len(), 1);
    assert_eq!(report["overall"]["response_time"]["count"], 3);

    let (_, report) = replay(&kperf, &["--expect=2xx,404"]);
    assert_eq!(report["overall"]["succeeded"], 5);
}

#[test]
fn failed_requests_count_against_the_latency_of_their_user_and_runner() {
    let kperf = kperf!();
    let events = [("alice", NODE), ("alice", MISSING_NODE), ("bob", NODE)];
    kperf.write(
        "audit.log",
        &to_log(events.map(|(user, uri)| event(user, "get", uri, 0, 1))),
    );
    let (_, mut report) = replay(&kperf, &[]);
    // A busy machine must not make the result inconclusive.
    (report["verdict"], report["findings"]) = (json!("certified"), json!([]));
    kperf.write("r.json", &report.to_string());
    let alice = r#"--threshold=user_response{user="alice"} p99 < 1h"#;
    for (thresholds, result) in [
        (&[alice][..], "FAIL"),
        (
            &[alice, r#"--threshold=user_failed{user="alice"} <= 1"#],
            "PASS",
        ),
        (
            &[r#"--threshold=user_response{user="bob"} p99 < 1h"#],
            "PASS",
        ),
        (&["--threshold=runner_p99 < 1h"], "INCONCLUSIVE"),
    ] {
        let summary = kperf
            .run(&[&["merge", "r.json"], thresholds].concat())
            .stdout;
        assert!(summary.contains(&format!("RESULT: {result}")), "{summary}");
    }
}

#[test]
fn markdown_and_html_have_one_table_of_users() {
    let kperf = kperf!();
    let events = [
        event("alice", "get", MISSING_NODE, 0, 1),
        event("<b>|", "get", NODE, 1, 1),
    ];
    kperf.write("audit.log", &to_log(events));
    replay(&kperf, &["--output=markdown=r.md", "--output=html=r.html"]);
    let [markdown, html] =
        ["r.md", "r.html"].map(|name| fs::read_to_string(kperf.path(name)).unwrap());
    let (before, table) = markdown.split_once("### By user").unwrap();
    assert!(before.contains("### Latency\n"), "{markdown}");
    assert!(table.contains("| `alice` | 1 | 1 | 0 |"), "{markdown}");
    assert!(html.contains("<h2>By user</h2>") && html.contains("<td>&lt;b&gt;|</td>"));
    for raw in ["user_response", "user_sent", "user sent", "<b>|"] {
        assert!(!markdown.contains(raw) && !html.contains(raw), "{raw}");
    }
}

#[test]
fn replay_reports_users_beyond_the_limit_together() {
    let kperf = kperf!();
    let events =
        (0..60).map(|number| event(&format!("node-{number:02}\u{7}"), "get", NODE, number, 1));
    kperf.write("audit.log", &to_log(events));
    let (summary, report) = replay(&kperf, &[]);
    let sent = by_user(&report, "user_sent");
    assert_eq!((sent.len(), sent["(other)"]), (51, 10.0));
    assert!(!summary.contains('\u{7}'), "{summary}");
}

#[test]
fn top_counts_requests_that_fail_authentication() {
    let kperf = kperf!();
    let rejected = |ms| {
        with(
            event("", "list", PODS, ms, 1),
            "responseStatus",
            json!({"code": 401}),
        )
    };
    let started = [1, 2].map(|ms| stage(&rejected(ms), "ResponseStarted"));
    kperf.write(
        "audit.log",
        &to_log(started.into_iter().chain([rejected(2), rejected(3)])),
    );
    let total = &top(&kperf, &["audit.log"])["total"];
    assert_eq!([&total["requests"], &total["errors"]], [3, 3]);
}

#[test]
fn warns_about_overlapping_truncated_and_separately_replayed_logs() {
    let kperf = kperf!();
    let log = to_log((0..3).map(|ms| event("a", "get", NODE, ms, 1)));
    kperf.write("a.log", &log);
    kperf.write("twice.log", &log.repeat(2));
    let mut encoder = GzEncoder::new(Vec::new(), Compression::none());
    encoder.write_all(log.as_bytes()).unwrap();
    fs::write(
        kperf.path("cut.gz"),
        &encoder.finish().unwrap()[..log.len() - 50],
    )
    .unwrap();
    assert!(!kperf.run(&["top", "a.log"]).text().contains("duplicate"));
    kperf
        .run(&["top", "a.log", "cut.gz"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["duplicate events", "cut.gz is truncated"]);
    kperf
        .run(&["run", "a.log", "twice.log", "--sim=pods=0"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["duplicate events", "each log is replayed alone"]);
}
