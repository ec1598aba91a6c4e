use kperf_sdk::random::Random;

use super::*;
use crate::audit_event_extraction::Events;

#[test]
fn parses_audit_event_stages_and_rejects_malformed_lines() {
    let event = |stage: &str| {
        format!(
            r#"{{"kind":"Event","apiVersion":"audit.k8s.io/v1","level":"Metadata","auditID":"a","stage":"{stage}","requestURI":"/api/v1/pods?labelSelector=a%3Db\u0026limit=5","verb":"list","user":{{"username":"me"}},"requestReceivedTimestamp":"2026-01-02T03:04:05.000001Z","stageTimestamp":"2026-01-02T03:04:05.500001Z"}}"#
        )
    };
    let (received, started, complete) = (
        event("RequestReceived"),
        event("ResponseStarted"),
        event("ResponseComplete"),
    );
    assert!(Record::parse(received.as_bytes()).unwrap().is_none());
    let record = Record::parse(complete.as_bytes()).unwrap().unwrap();
    assert_eq!(record.uri, "/api/v1/pods?labelSelector=a%3Db&limit=5");
    assert_eq!(record.end_ns - record.start_ns, 500_000_000);
    assert_eq!(record.start_ns % 1_000_000_000, 1_000);
    assert!(Record::parse(started.as_bytes()).unwrap().unwrap().is_open);
    for broken in [&complete[..100], "{}", "12 GET", "x GET /", "1 BREW /"] {
        assert!(Record::parse(broken.as_bytes()).is_err(), "{broken}");
    }
}

#[test]
fn parses_azure_log_analytics_rows() {
    let row = r#"{"AuditId":"a","Stage":"ResponseComplete","RequestUri":"/api/v1/namespaces/a/pods","Verb":"create","User":"{\"username\":\"me\"}","RequestObject":"BODY","RequestReceivedTime":"2026-01-02T03:04:05.1234567Z","StageReceivedTime":"2026-01-02T03:04:06Z"}"#;
    let record = Record::parse(row.as_bytes()).unwrap().unwrap();
    assert_eq!((&*record.verb, record.body), ("create", None));
    assert_eq!(record.start_ns % 1_000_000_000, 123_456_700);
    assert_eq!(record.user.as_deref(), Some(r#"{"username":"me"}"#));
    let with_body = row.replace("BODY", r#"{\"a\":1}"#);
    let record = Record::parse(with_body.as_bytes()).unwrap().unwrap();
    assert_eq!(record.body.as_deref(), Some(r#"{"a":1}"#));
}

#[test]
fn reconstructs_uris_from_gke_cloud_logging_entries() {
    let entry = |service: &str, method: &str, resource: &str| {
        let payload =
            json!({"serviceName": service, "methodName": method, "resourceName": resource});
        json!({"protoPayload": payload, "timestamp": "2026-01-02T03:04:05Z"}).to_string()
    };
    for row in [
        "io.k8s.core.v1.pods.list core/v1/namespaces/a/pods /api/v1/namespaces/a/pods",
        "io.k8s.core.v1.nodes.list core/v1/nodes/b /api/v1/nodes?fieldSelector=metadata.name%3Db",
        "io.k8s.apps.v1.deployments.watch apps/v1/deployments /apis/apps/v1/deployments?watch=true",
        "io.k8s.core.v1.nodes.watch core/v1/nodes/b /api/v1/nodes?fieldSelector=metadata.name%3Db&watch=true",
        "io.k8s.core.v1.namespaces.create core/v1/namespaces/a /api/v1/namespaces",
        "io.k8s.core.v1.pods.create core/v1/namespaces/a/pods/b /api/v1/namespaces/a/pods",
        "io.k8s.core.v1.pods.create core/v1/namespaces/a/pods /api/v1/namespaces/a/pods",
        "io.k8s.core.v1.pods.binding.create core/v1/namespaces/a/pods/b/binding /api/v1/namespaces/a/pods/b/binding",
        "com.example.v1.things.get example.com/v1/things/b /apis/example.com/v1/things/b",
        "io.k8s.get readyz /readyz",
        "io.k8s.get apis/apps/v1 /apis/apps/v1",
    ] {
        let words: Vec<&str> = row.split(' ').collect();
        let line = entry("k8s.io", words[0], words[1]);
        let record = Record::parse(line.as_bytes()).unwrap().unwrap();
        assert_eq!(record.uri, words[2]);
    }
    let other = entry("compute.googleapis.com", "v1.disks.list", "projects/a");
    assert_eq!(
        Record::from_line(other.as_bytes()).err(),
        Some(OTHER_SERVICES)
    );
}

#[test]
fn parses_trace_lines_with_relative_or_rfc3339_times() {
    let parse = |line: &'static str| Record::parse(line.as_bytes()).unwrap().unwrap();
    let watch = parse("0.25 GET /api/v1/pods?watch=true 1.5\r\n");
    assert_eq!((&*watch.verb, watch.start_ns), ("watch", 250_000_000));
    assert_eq!(watch.end_ns, 1_750_000_000);
    let create = parse("2026-01-02T03:04:05Z POST /a 0 {\"a\": 1} ");
    assert_eq!(
        (&*create.verb, create.body.as_deref()),
        ("create", Some("{\"a\": 1}"))
    );
    assert!(Record::parse(b"# a comment").unwrap().is_none());
}

const EVENT: &str = r#"{"kind":"Event","auditID":"a","stage":"ResponseComplete","requestURI":"/api/v1/pods?a=b\u0026c=d","verb":"create","user":{"username":"zoë","groups":["a", "b"]},"impersonatedUser":{"username":"b\"ob"},"userAgent": "kubectl/v1.34.3 (linux/amd64)","responseStatus":{"metadata":{},"code":201},"requestObject":{"kind":"Event","a":[0,-1.25,10,true,false,null,[],{"b":"\\\n\ud83d\ude00"}]},"requestReceivedTimestamp":"2026-01-02T03:04:05.000001Z","stageTimestamp":"2026-01-02T03:04:06Z","z":"end"}"#;

/// Inserts, replaces or deletes a random part of a line.
fn mutate(line: &mut Vec<u8>, random: &mut Random) {
    const MEMBERS: [&str; 14] = [
        r#""verb":"get","#,
        r#""Verb":"get","#,
        r#""v\u0065rb":"get","#,
        r#""username":"x","#,
        r#""username":1,"#,
        r#""code":-0,"#,
        r#""code":70000,"#,
        r#""user":{},"#,
        r#""user":null,"#,
        r#""auditID":null,"#,
        r#""requestObject":null,"#,
        r#""userAgent":"\ud800","#,
        r#""status_code":"1","#,
        r#""_raw":{"requestURI":"/"},"#,
    ];
    const SYNTAX: &[u8] = b"\"\\{}[],: \t-+.01eu";
    let mut below = |bound: usize| random.below(bound as u64) as usize;
    let start = below(line.len());
    match below(5) {
        0 => line[start] = below(256) as u8,
        1 => line[start] = SYNTAX[below(SYNTAX.len())],
        2 => line.insert(start + 1, SYNTAX[below(SYNTAX.len())]),
        3 => drop(line.drain(start..line.len().min(start + below(12)))),
        _ => {
            let comma = line[..start].iter().rposition(|byte| *byte == b',');
            let offset = comma.unwrap_or(0) + 1;
            line.splice(offset..offset, MEMBERS[below(MEMBERS.len())].bytes());
        }
    }
}

#[test]
fn scanner_agrees_with_serde_json_and_with_event_extraction() {
    let mut random = Random::new(1);
    let mut scanned = 0;
    for round in 0..40_000 {
        let mut text = EVENT.as_bytes().to_vec();
        for _ in 0..=round % 3 {
            mutate(&mut text, &mut random);
        }
        let line = Line::scan(&text);
        if !line.is_plain_event() {
            continue;
        }
        scanned += 1;
        let json = str::from_utf8(&text).unwrap().trim_ascii_end();
        assert_eq!(line.into_record(), Record::from_line(&text), "{json}");
        let events = Events::extract(&text);
        assert!(
            events.complete.is_empty() || events.complete == [json],
            "{json}"
        );
        assert_eq!(events.truncated, 0, "{json}");
    }
    assert!(scanned > 4_000, "only {scanned} lines took the fast path");
}

#[test]
fn deeply_nested_bodies_fall_back_to_serde_json() {
    let event = EVENT.replace("[]", &("[".repeat(100_000) + &"]".repeat(100_000)));
    let line = Line::scan(event.as_bytes());
    assert!(!line.is_plain_event());
    assert_eq!(line.into_record().unwrap().unwrap().status, 201);
}
