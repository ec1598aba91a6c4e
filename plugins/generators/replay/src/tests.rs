use kperf_sdk::testing::{self, Opened};

use super::*;

/// Returns an event as kube-apiserver writes it, with its start time and duration in milliseconds.
fn event(start_ms: u64, took_ms: u64, verb: &str, uri: &str) -> String {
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
        "requestReceivedTimestamp": time(start_ms), "stageTimestamp": time(start_ms + took_ms),
    })
    .to_string()
        + "\n"
}

fn open(log: &str, more: Value) -> Result<Opened<Replay>, Failure> {
    testing::file("audit.log", log);
    let mut config = json!({"log": "audit.log"});
    for (key, value) in more.as_object().into_iter().flatten() {
        config[key] = value.clone();
    }
    testing::open(config)
}

/// Replays the whole log, responding to each request immediately. Returns the requests with their send times.
fn all(opened: &Opened<Replay>) -> Vec<(u64, String)> {
    let (mut times, mut requests) = (Vec::new(), Vec::new());
    loop {
        let more = opened.schedule(256).unwrap();
        let (batch, done) = opened.next(16).unwrap();
        let answer = json!({"metadata": {"resourceVersion": "99"}});
        let answers = batch
            .iter()
            .map(|request| request.answered(200).body(answer.clone()));
        opened.observe(&answers.collect::<Vec<_>>()).unwrap();
        times.extend(more.iter().map(|ns| ns / 1_000_000));
        requests.extend(batch.into_iter().map(|request| {
            let hold = request.hold.map(|hold| format!(" {hold:?}"));
            format!(
                "{} {}{}",
                request.method,
                request.path,
                hold.unwrap_or_default()
            )
        }));
        if done && more.is_empty() {
            break;
        }
    }
    assert_eq!(times.len(), requests.len());
    times.into_iter().zip(requests).collect()
}

#[test]
fn requests_come_in_the_order_of_their_starts() {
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
        all(&opened),
        expected.map(|(ms, what)| (ms, what.to_owned()))
    );

    let twice = open(&log.concat(), json!({"speed": 2})).unwrap();
    assert_eq!(all(&twice)[4].0, 550);
    assert_eq!(
        all(&open(&log.concat(), json!({"speed": 2})).unwrap())[1]
            .1
            .split(' ')
            .next_back(),
        Some("1s")
    );
}

#[test]
fn shards_share_the_log() {
    let log: String = (0..100)
        .map(|n| event(n * 10, 5, "get", &format!("/api/v1/nodes/{n}")))
        .collect();
    testing::file("audit.log", log);
    let mut seen = Vec::new();
    for shard in 0..3 {
        let context = OpenContext {
            shard,
            shards: 3,
            ..testing::context()
        };
        let opened = testing::open_with::<Replay>(&context, json!({"log": "audit.log"})).unwrap();
        seen.extend(all(&opened));
    }
    seen.sort();
    assert_eq!(seen.len(), 100);
    assert_eq!(seen[7], (170, "GET /api/v1/nodes/7".to_owned()));
}

#[test]
fn a_server_that_does_not_say_its_version_is_asked_all_the_same() {
    let log = event(0, 10, "watch", "/api/v1/nodes?resourceVersion=5&watch=true");
    let opened = open(&log, json!({})).unwrap();
    let (asked, _) = opened.next(16).unwrap();
    assert_eq!(asked.len(), 1);
    assert!(
        opened.next(16).unwrap().0.is_empty(),
        "the watch must wait for the resource version response"
    );
    opened.observe(&[asked[0].answered(403)]).unwrap();
    assert_eq!(
        opened.next(16).unwrap().0[0].path,
        "/api/v1/nodes?watch=true"
    );
}

#[test]
fn what_is_left_out_is_counted() {
    let log = [
        event(0, 1, "create", "/api/v1/namespaces/a/pods"),
        event(0, 1, "get", "/api/v1/namespaces/a/pods/b/exec"),
        "{\"cut".to_owned(),
    ];
    let failure = open(&log.concat(), json!({})).err().unwrap();
    assert_eq!(failure.find_hint("key"), Some("log"));
    for said in [
        "nothing to send",
        "1 x write",
        "1 x exec",
        "1 x unreadable line",
    ] {
        assert!(failure.message.contains(said), "{}", failure.message);
    }
    let missing = testing::open::<Replay>(json!({"log": "no.log"}))
        .err()
        .unwrap();
    assert_eq!(missing.code, "invalid-config");
}

#[test]
fn what_stands_around_events_is_passed_over_and_counted() {
    let event = |n: u64| event(n * 100, 1, "get", "/api/v1/nodes/a");
    let row = json!({"category": "kube-audit", "properties": {"log": event(2)}});
    let list = json!({"kind": "EventList", "items": [
        serde_json::from_str::<Value>(&event(3)).unwrap(),
        serde_json::from_str::<Value>(&event(4)).unwrap(),
    ]});
    let cut = &event(0)[40..];
    let log = format!(
        "{}{cut}master-1 {}{row}\n{list}\n",
        "\0".repeat(5000),
        event(1)
    );
    let opened = open(&log, json!({})).unwrap();
    let times: Vec<u64> = all(&opened).into_iter().map(|(ms, _)| ms).collect();
    assert_eq!(times, [100, 200, 300, 400]);
    let context = OpenContext {
        labels: Vec::new(),
        ..testing::context()
    };
    testing::open_with::<Replay>(&context, json!({"log": "audit.log"})).unwrap();
    let (_, said) = testing::logs().pop().unwrap();
    for part in ["4 requests", "1 x unreadable line", "5000 x NUL byte"] {
        assert!(said.contains(part), "{said}");
    }
}

#[test]
fn what_cloud_logging_does_not_have_is_said() {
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
    assert_eq!(all(&opened), [(100, "GET /api/v1/pods".to_owned())]);
    let (_, said) = testing::logs().remove(0);
    assert!(
        said.contains("requests are sent without selectors"),
        "{said}"
    );
}

#[test]
fn watches_of_cloud_logging_last_from_one_entry_to_the_other() {
    let entry = |second: u32, resource: &str, half: &str| {
        let entry = json!({
            "protoPayload": {"methodName": format!("io.k8s.core.v1.{resource}.watch"), "resourceName": format!("core/v1/{resource}")},
            "operation": {"id": resource, half: true},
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
        let sent = all(&open(&log.concat(), json!({})).unwrap());
        assert_eq!(sent, expected.map(|(ms, what)| (ms, what.to_owned())));
        log.reverse();
    }
}

#[test]
fn what_began_before_the_end_of_the_log_goes_on_to_it() {
    let open_watch = event(0, 0, "watch", "/api/v1/pods?watch=true")
        .replace("ResponseComplete", "ResponseStarted");
    let log = open_watch + &event(3000, 500, "get", "/readyz");
    let all = all(&open(&log, json!({})).unwrap());
    assert_eq!(all[0].1, "GET /api/v1/pods?watch=true 3.5s");
}

#[test]
fn a_watch_that_is_older_than_the_log_begins_with_it() {
    let log = [
        event(60_000, 1, "get", "/readyz"),
        event(0, 61_000, "watch", "/api/v1/pods?watch=true"),
    ];
    let all = all(&open(&log.concat(), json!({})).unwrap());
    let watch = "GET /api/v1/pods?watch=true 1s".to_owned();
    assert_eq!(all, [(100, watch), (100, "GET /readyz".to_owned())]);
}

#[test]
fn a_long_log_is_read_while_it_is_sent() {
    // Two seconds of a busy server, followed by lines beyond the initial read-ahead: new kinds of requests, and the end
    // of an early watch.
    let busy = |n: u32| format!("{}.{:05} GET /readyz\n", n / 100_000, n % 100_000);
    let mut log: String = (0..220_000).map(busy).collect();
    log.push_str(
        "2.5 GET /api/v1/nodes/a\n0.5 GET /api/v1/pods?watch=true 2.25\n3 POST /api/v1/pods\n",
    );
    testing::file("audit.log", log);
    let opened = testing::open::<Replay>(json!({"log": "audit.log"})).unwrap();
    let known: Vec<&str> = opened.templates.iter().map(|one| &*one.series).collect();
    assert!(known.contains(&"WATCH /api/v1/pods"), "{known:?}");
    assert!(!known.contains(&"GET /api/v1/nodes/:name"), "{known:?}");

    let (mut sent, mut times, mut last) = (0, 0, None);
    loop {
        let more = opened.schedule(256).unwrap();
        let (batch, done) = opened.next(16).unwrap();
        times += more.len();
        if let Some(watch) = batch.iter().find(|one| one.series.starts_with("WATCH")) {
            assert_eq!(watch.hold, Some(Duration::from_millis(2250)));
            assert!((49_980..50_020).contains(&sent), "{sent}");
        }
        sent += batch.len();
        last = batch.last().cloned().or(last);
        if done && more.is_empty() {
            break;
        }
    }
    assert_eq!((sent, times), (220_002, 220_002));
    let last = last.unwrap();
    assert_eq!(
        (&*last.series, &*last.path),
        ("GET /:other", "/api/v1/nodes/a")
    );
    let (_, said) = testing::logs().pop().unwrap();
    assert!(
        said.contains("220002 requests") && said.contains("1 x write"),
        "{said}"
    );
}

/// Found by fuzzing.
#[test]
fn a_time_that_cannot_be_is_left_out() {
    testing::file(
        "audit.log",
        "1 GET /readyz\n1e60 GET /readyz\n2 GET /livez\n",
    );
    let opened = testing::open::<Replay>(json!({"log": "audit.log"})).unwrap();
    let sent = all(&opened);
    assert_eq!(sent.len(), 2, "{sent:?}");
    assert!(
        testing::logs()
            .iter()
            .any(|(_, said)| said.contains("100 days"))
    );
}
