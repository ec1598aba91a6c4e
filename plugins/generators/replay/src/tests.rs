use kperf_sdk::testing::{self, Opened};

use super::*;

/// Returns an event as kube-apiserver writes it, with its start time and duration in milliseconds.
fn event(start_ms: u64, duration_ms: u64, verb: &str, uri: &str) -> String {
    let time = |ms: u64| {
        format!(
            "2026-01-02T03:{:02}:{:02}.{:03}000Z",
            ms / 60_000,
            ms / 1000 % 60,
            ms % 1000
        )
    };
    json!({
        "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Metadata", "auditID": format!("{start_ms}{uri}"),
        "stage": "ResponseComplete", "requestURI": uri, "verb": verb,
        "requestReceivedTimestamp": time(start_ms), "stageTimestamp": time(start_ms + duration_ms),
    })
    .to_string()
        + "\n"
}

fn open(log: &str, overrides: Value) -> Result<Opened<Replay>, Failure> {
    testing::file("audit.log", log);
    let mut config = json!({"log": "audit.log"});
    for (key, value) in overrides.as_object().into_iter().flatten() {
        config[key] = value.clone();
    }
    testing::open(config)
}

/// Replays the whole log, responding to each request immediately. Returns the requests with their send times.
fn replay_all(opened: &Opened<Replay>) -> Vec<(u64, String)> {
    let (mut times, mut requests) = (Vec::new(), Vec::new());
    loop {
        let scheduled = opened.schedule(256).unwrap();
        let (batch, done) = opened.next(16).unwrap();
        let body = json!({"metadata": {"resourceVersion": "99"}});
        let responses = batch
            .iter()
            .map(|request| request.answered(200).body(body.clone()));
        opened.observe(&responses.collect::<Vec<_>>()).unwrap();
        times.extend(scheduled.iter().map(|ns| ns / 1_000_000));
        requests.extend(batch.into_iter().map(|request| {
            let hold = request.hold.map(|hold| format!(" {hold:?}"));
            format!(
                "{} {}{}",
                request.method,
                request.path,
                hold.unwrap_or_default()
            )
        }));
        if done && scheduled.is_empty() {
            break;
        }
    }
    assert_eq!(times.len(), requests.len());
    times.into_iter().zip(requests).collect()
}

#[test]
fn replays_requests_in_start_time_order_at_configured_speed() {
    let log = [
        event(500, 1, "get", "/api/v1/nodes/b"),
        event(400, 300, "list", "/api/v1/nodes"),
        event(900, 10, "get", "/api/v1/nodes/c"),
        event(
            0,
            2000,
            "watch",
            "/api/v1/nodes?resourceVersion=5&watch=true",
        ),
    ];
    let opened = open(&log.concat(), json!({})).unwrap();
    let expected = [
        (0, "GET /api/v1/namespaces?limit=1"),
        (100, "GET /api/v1/nodes?watch=true&resourceVersion=99 2s"),
        (500, "GET /api/v1/nodes"),
        (600, "GET /api/v1/nodes/b"),
        (1000, "GET /api/v1/nodes/c"),
    ];
    assert_eq!(
        replay_all(&opened),
        expected.map(|(ms, request)| (ms, request.to_owned()))
    );

    let double_speed = open(&log.concat(), json!({"speed": 2})).unwrap();
    assert_eq!(replay_all(&double_speed)[4].0, 550);
    assert_eq!(
        replay_all(&open(&log.concat(), json!({"speed": 2})).unwrap())[1]
            .1
            .split(' ')
            .next_back(),
        Some("1s")
    );
}

#[test]
fn shards_partition_requests() {
    let log: String = (0..100)
        .map(|n| event(n * 10, 5, "get", &format!("/api/v1/nodes/{n}")))
        .collect();
    testing::file("audit.log", log);
    let mut sent = Vec::new();
    for shard in 0..3 {
        let context = OpenContext {
            shard,
            shards: 3,
            ..testing::context()
        };
        let opened = testing::open_with::<Replay>(&context, json!({"log": "audit.log"})).unwrap();
        sent.extend(replay_all(&opened));
    }
    sent.sort();
    assert_eq!(sent.len(), 100);
    assert_eq!(sent[7], (170, "GET /api/v1/nodes/7".to_owned()));
}

#[test]
fn watch_is_sent_when_resource_version_fetch_fails() {
    let log = event(0, 10, "watch", "/api/v1/nodes?resourceVersion=5&watch=true");
    let opened = open(&log, json!({})).unwrap();
    let (fetches, _) = opened.next(16).unwrap();
    assert_eq!(fetches.len(), 1);
    assert!(
        opened.next(16).unwrap().0.is_empty(),
        "the watch must wait for the resource version response"
    );
    opened.observe(&[fetches[0].answered(403)]).unwrap();
    assert_eq!(
        opened.next(16).unwrap().0[0].path,
        "/api/v1/nodes?watch=true"
    );
}

#[test]
fn counts_skipped_requests_by_reason() {
    let log = [
        event(0, 1, "create", "/api/v1/namespaces/a/pods"),
        event(0, 1, "get", "/api/v1/namespaces/a/pods/b/exec"),
        "{\"cut".to_owned(),
    ];
    let failure = open(&log.concat(), json!({})).err().unwrap();
    assert_eq!(failure.find_hint("key"), Some("log"));
    for expected in [
        "no requests to replay",
        "1 x write",
        "1 x exec",
        "1 x unreadable line",
    ] {
        assert!(failure.message.contains(expected), "{}", failure.message);
    }
    let missing = testing::open::<Replay>(json!({"log": "no.log"}))
        .err()
        .unwrap();
    assert_eq!(missing.code, "invalid-config");
}

#[test]
fn extracts_wrapped_events_and_counts_skipped_input() {
    let event = |n: u64| event(n * 100, 1, "get", "/api/v1/nodes/a");
    let row = json!({"category": "kube-audit", "properties": {"log": event(2)}});
    let list = json!({"kind": "EventList", "items": [
        serde_json::from_str::<Value>(&event(3)).unwrap(),
        serde_json::from_str::<Value>(&event(4)).unwrap(),
    ]});
    let truncated = &event(0)[40..];
    let log = format!(
        "{}{truncated}master-1 {}{row}\n{list}\n",
        "\0".repeat(5000),
        event(1)
    );
    let opened = open(&log, json!({})).unwrap();
    let times: Vec<u64> = replay_all(&opened).into_iter().map(|(ms, _)| ms).collect();
    assert_eq!(times, [100, 200, 300, 400]);
    let context = OpenContext {
        labels: Vec::new(),
        ..testing::context()
    };
    testing::open_with::<Replay>(&context, json!({"log": "audit.log"})).unwrap();
    let (_, message) = testing::logs().pop().unwrap();
    for part in ["4 requests", "1 x unreadable line", "5000 x NUL byte"] {
        assert!(message.contains(part), "{message}");
    }
}

#[test]
fn warns_that_cloud_logging_lacks_query_strings() {
    let entry = json!({
        "protoPayload": {"methodName": "io.k8s.core.v1.pods.list", "resourceName": "core/v1/pods"},
        "timestamp": "2026-01-02T03:04:05Z",
    });
    testing::file("audit.log", format!("{entry}\n"));
    let context = OpenContext {
        labels: Vec::new(),
        ..testing::context()
    };
    let opened = testing::open_with::<Replay>(&context, json!({"log": "audit.log"})).unwrap();
    assert_eq!(replay_all(&opened), [(100, "GET /api/v1/pods".to_owned())]);
    let (_, message) = testing::logs().remove(0);
    assert!(
        message.contains("requests are sent without selectors"),
        "{message}"
    );
}

#[test]
fn cloud_logging_watch_lasts_from_first_to_last_log_entry() {
    let entry = |second: u32, resource: &str, marker: &str| {
        let entry = json!({
            "protoPayload": {"methodName": format!("io.k8s.core.v1.{resource}.watch"), "resourceName": format!("core/v1/{resource}")},
            "operation": {"id": resource, marker: true},
            "timestamp": format!("2026-01-02T03:04:0{second}Z"),
        });
        format!("{entry}\n")
    };
    let mut log = [
        entry(1, "pods", "first"),
        entry(2, "services", "first"),
        entry(3, "pods", "last"),
        entry(5, "nodes", "last"),
    ];
    let expected = [
        (100, "GET /api/v1/nodes?watch=true 4s"),
        (100, "GET /api/v1/pods?watch=true 2s"),
        (1100, "GET /api/v1/services?watch=true 3s"),
    ];
    for _ in ["oldest first", "newest first"] {
        let sent = replay_all(&open(&log.concat(), json!({})).unwrap());
        assert_eq!(sent, expected.map(|(ms, request)| (ms, request.to_owned())));
        log.reverse();
    }
}

#[test]
fn unfinished_watch_is_held_until_end_of_log() {
    let open_watch = event(0, 0, "watch", "/api/v1/pods?watch=true")
        .replace("ResponseComplete", "ResponseStarted");
    let log = open_watch + &event(3000, 500, "get", "/readyz");
    let sent = replay_all(&open(&log, json!({})).unwrap());
    assert_eq!(sent[0].1, "GET /api/v1/pods?watch=true 3.5s");
}

#[test]
fn watch_predating_log_starts_with_first_request() {
    let log = [
        event(60_000, 1, "get", "/readyz"),
        event(0, 61_000, "watch", "/api/v1/pods?watch=true"),
    ];
    let sent = replay_all(&open(&log.concat(), json!({})).unwrap());
    let watch = "GET /api/v1/pods?watch=true 1s".to_owned();
    assert_eq!(sent, [(100, watch), (100, "GET /readyz".to_owned())]);
}

#[test]
fn streams_long_log_during_replay() {
    // Two seconds of a busy server, followed by lines beyond the initial read-ahead: new kinds of requests, and the end
    // of an early watch.
    let busy = |n: u32| format!("{}.{:05} GET /readyz\n", n / 100_000, n % 100_000);
    let mut log: String = (0..220_000).map(busy).collect();
    log.push_str(
        "2.5 GET /api/v1/nodes/a\n0.5 GET /api/v1/pods?watch=true 2.25\n3 POST /api/v1/pods\n",
    );
    testing::file("audit.log", log);
    let opened = testing::open::<Replay>(json!({"log": "audit.log"})).unwrap();
    let series: Vec<&str> = opened
        .templates
        .iter()
        .map(|template| &*template.series)
        .collect();
    assert!(series.contains(&"WATCH /api/v1/pods"), "{series:?}");
    assert!(!series.contains(&"GET /api/v1/nodes/:name"), "{series:?}");

    let (mut sent, mut times, mut last) = (0, 0, None);
    loop {
        let scheduled = opened.schedule(256).unwrap();
        let (batch, done) = opened.next(16).unwrap();
        times += scheduled.len();
        if let Some(watch) = batch
            .iter()
            .find(|request| request.series.starts_with("WATCH"))
        {
            assert_eq!(watch.hold, Some(Duration::from_millis(2250)));
            assert!((49_980..50_020).contains(&sent), "{sent}");
        }
        sent += batch.len();
        last = batch.last().cloned().or(last);
        if done && scheduled.is_empty() {
            break;
        }
    }
    assert_eq!((sent, times), (220_002, 220_002));
    let last = last.unwrap();
    assert_eq!(
        (&*last.series, &*last.path),
        ("GET /:other", "/api/v1/nodes/a")
    );
    let (_, message) = testing::logs().pop().unwrap();
    assert!(
        message.contains("220002 requests") && message.contains("1 x write"),
        "{message}"
    );
}

/// Found by fuzzing.
#[test]
fn skips_request_with_out_of_range_timestamp() {
    testing::file(
        "audit.log",
        "1 GET /readyz\n1e60 GET /readyz\n2 GET /livez\n",
    );
    let opened = testing::open::<Replay>(json!({"log": "audit.log"})).unwrap();
    let sent = replay_all(&opened);
    assert_eq!(sent.len(), 2, "{sent:?}");
    assert!(
        testing::logs()
            .iter()
            .any(|(_, message)| message.contains("100 days"))
    );
}

fn as_user(user: &str, event: &str) -> String {
    event.replacen('{', &format!(r#"{{"user":{{"username":"{user}"}},"#), 1)
}

#[test]
fn scaling_spreads_copies_and_keeps_the_timing_of_other_users() {
    let log = [
        as_user("a", &event(0, 1, "get", "/a")),
        as_user("b", &event(300, 1, "get", "/b")),
    ];
    let sent = replay_all(&open(&log.concat(), json!({"scale_users": {"a": 4}})).unwrap());
    let expected = [
        (100, "GET /a"),
        (350, "GET /a"),
        (400, "GET /b"),
        (600, "GET /a"),
        (850, "GET /a"),
    ];
    assert_eq!(sent, expected.map(|(ms, request)| (ms, request.to_owned())));
}

#[test]
fn selected_watch_keeps_its_duration_within_the_log() {
    let log = [
        as_user("b", &event(60_000, 1, "get", "/readyz")),
        as_user("a", &event(0, 65_000, "watch", "/api/v1/pods?watch=true")),
    ];
    let sent = replay_all(&open(&log.concat(), json!({"only_users": ["a"]})).unwrap());
    assert_eq!(sent, [(100, "GET /api/v1/pods?watch=true 5s".to_owned())]);
}

#[test]
fn thinning_applies_to_each_user_of_a_pattern() {
    let pair = |n: u64| {
        as_user("busy", &event(2 * n, 1, "get", "/api/v1/nodes/busy"))
            + &as_user(
                &format!("node-{n}"),
                &event(2 * n + 1, 1, "get", "/api/v1/nodes/other"),
            )
    };
    let log: String = (0..200).map(pair).collect();
    let sent = replay_all(&open(&log, json!({"scale_users": {"*": 0.25}})).unwrap());
    let busy = sent
        .iter()
        .filter(|(_, request)| request.ends_with("busy"))
        .count();
    assert_eq!(busy, 50);
    assert!((98..=102).contains(&sent.len()), "{}", sent.len());
}
