use serde_json::json;

use super::*;

const TIME: &str = "2026-01-02T03:04:05Z";

fn events(line: &[u8]) -> Vec<String> {
    Events::extract(line).complete
}

fn event(id: u32, stage: &str) -> String {
    format!(
        r#"{{"kind":"Event","apiVersion":"audit.k8s.io/v1","auditID":"{id}","stage":"{stage}","requestURI":"/a","user":{{"username":"é"}},"verb":"get","requestReceivedTimestamp":"{TIME}","stageTimestamp":"{TIME}"}}"#
    )
}

#[test]
fn extracts_event_from_line_of_multiline_json_array() {
    let event = event(1, "ResponseComplete");
    for end in [",", ", \r", "]"] {
        assert_eq!(events(format!("{event}{end}").as_bytes()), [&*event]);
    }
}

#[test]
fn extracts_events_from_log_shipper_and_cloud_formats() {
    let event = r#"{"userAgent":"a \"b\"","requestURI":"/api/v1/pods?a={}","stage":"Panic"}"#;
    let text = json!(event).to_string();
    let other = r#"{"requestURI":"/readyz"}"#;
    for (line, count) in [
        // Log shippers change the order of the keys.
        (event.to_owned(), 1),
        // From `oc adm node-logs`, CloudWatch exports to S3, and container logs.
        (format!("master-0 {event}"), 1),
        (format!("2026-03-02T09:00:00.000Z {event}"), 1),
        (format!("2026-03-02T09:00:00.0Z stdout F {event}"), 1),
        // From Splunk.
        (format!(r#"{{"_raw":{text},"requestURI":"/a"}}"#), 1),
        // From Loki's `logcli`.
        (format!(r#"2026-03-02T09:00:00Z {{job="a"}} {event}"#), 1),
        (format!(r#"{{"log":{text},"stream":"stdout"}}"#), 1),
        // From CloudWatch: subscriptions, and lines of `aws logs filter-log-events`.
        (
            format!(r#"{{"logEvents":[{{"id":"1","message":{text}}},{{"message":{text}}}]}}"#),
            2,
        ),
        (format!(r#"            "message": {text},"#), 1),
        // From Azure: an archive in a storage account, and rows of Log Analytics.
        (
            format!(r#"{{"category":"kube-audit","properties":{{"log":{text}}}}}"#),
            1,
        ),
        (
            format!("2026-03-02,\"{}\",x", event.replace('"', "\"\"")),
            1,
        ),
        // From Cloud Logging, for clusters that ship their own logs.
        (format!(r#"{{"jsonPayload":{event},"timestamp":"x"}}"#), 1),
        // The list that kube-apiserver sends to a webhook.
        (
            format!(r#"{{"kind":"EventList","items":[{event},{event},{event}]}}"#),
            3,
        ),
        // Firehose joins records without a line break.
        (format!(r#"{{"message":{text}}}{{"message":{text}}}"#), 2),
    ] {
        let extracted = events(line.as_bytes());
        assert_eq!(extracted, vec![event; count], "{line}");
    }
    let plain_event = format!(r#"{{"kind":"Event","items":[{other}]}}"#);
    for line in [
        "0.5 GET /api/v1/pods?a={b}",
        "{\"cut",
        "{",
        "",
        &plain_event,
    ] {
        assert!(events(line.as_bytes()).is_empty(), "{line}");
    }
    let deep = format!("{}{other}{}", "[".repeat(100), "]".repeat(100));
    assert!(events(format!("{{\"a\":{deep}}}").as_bytes()).is_empty());
}

#[test]
fn deduplicates_event_repeated_within_record() {
    let (started, completed) = (event(1, "ResponseStarted"), event(1, "ResponseComplete"));
    let line = format!(
        r#"{{"log":{},"parsed":[{started},{completed}]}}"#,
        json!(started)
    );
    assert_eq!(events(line.as_bytes()), [started, completed]);
    let entry = json!({"protoPayload": {"methodName": "io.k8s.get", "resourceName": "readyz"}, "timestamp": TIME});
    let line = json!({"json": entry, "message": entry.to_string()}).to_string();
    assert_eq!(events(line.as_bytes()), [entry.to_string()]);
}

#[test]
fn keeps_distinct_requests_with_same_audit_id() {
    let first = event(1, "Panic");
    let distinct = [
        first.replace("/a", "/b"),
        first.replace("05Z", "06Z"),
        first,
    ];
    assert_eq!(
        events(json!({"logEvents": distinct}).to_string().as_bytes()),
        distinct
    );
}

#[test]
fn falls_back_to_splunk_fields_when_raw_event_is_truncated() {
    let row = event(1, "Panic").replacen('{', r#"{"_raw":"{\"requestURI\":\"/","#, 1);
    let extracted = Events::extract(format!(r#"{{"result":{row}}}"#).as_bytes());
    assert_eq!((extracted.complete, extracted.truncated), (vec![row], 0));
}

#[test]
fn never_extracts_events_embedded_in_request_or_response_bodies() {
    let [first, outer, last] = [1, 2, 3].map(|id| event(id, "Panic"));
    let quoted = event(4, "Panic").replace("get", "delete");
    let text = json!(quoted);
    let body = format!(r#"{{"a":{text},"b":{quoted},"c":[{quoted},{text}],"d":"e"}}"#);
    let check = |line: String| {
        let extracted = events(line.as_bytes());
        assert!(
            extracted
                .iter()
                .all(|event| event.contains(r#""verb":"get""#)),
            "{line}"
        );
        extracted
    };
    for key in ["requestObject", "responseObject"] {
        let outer = outer.replace(r#""verb""#, &format!(r#""{key}":{body},"verb""#));
        let start = outer.find(key).unwrap();
        for offset in start..outer.len() {
            let Some((head, tail)) = outer.split_at_checked(offset) else {
                continue;
            };
            for fragment in [head, tail] {
                check(fragment.to_owned());
                check(format!("master-0 {fragment}"));
                let record = json!({"logEvents": [first, fragment, last]});
                assert_eq!(check(record.to_string()), [&*first, &*last], "{fragment}");
            }
            let concatenated = check(format!("{first}{head}{last}"));
            assert_eq!(
                concatenated.contains(&last),
                !head.ends_with([':', ',', '[']),
                "{head}"
            );
        }
        let row = json!({"_raw": outer, format!("{key}.a"): quoted});
        assert_eq!(check(row.to_string()), [outer]);
    }
    check(format!("stdout P {}", body.trim_end_matches('}')));
    check(format!("verb=create requestObject={body}"));
    check(format!("0.1 POST /api/v1/configmaps 0 {body}"));
}

#[test]
fn extracts_complete_events_from_truncated_record() {
    let complete = event(1, "Panic").replace(r#""verb""#, r#""requestObject":{},"verb""#);
    let extracted =
        Events::extract(format!(r#"{{"items":[{complete},{{"requestURI":"/"#).as_bytes());
    assert_eq!(
        (extracted.complete, extracted.truncated),
        (vec![complete], 1)
    );
}

#[test]
fn truncated_event_is_counted_without_losing_neighbours() {
    let [first, second, third] = [1, 2, 3].map(|id| event(id, "Panic"));
    assert_eq!(events(format!("{first}\t{second}").as_bytes()).len(), 2);
    let min_length = second.find("v1").unwrap();
    for end in min_length..second.len() {
        let truncated = &second.as_bytes()[..end];
        let concatenated = [first.as_bytes(), truncated, third.as_bytes()].concat();
        let record = json!({"logEvents": [first, String::from_utf8_lossy(truncated), third]});
        for line in [concatenated, record.to_string().into_bytes()] {
            let extracted = Events::extract(&line);
            assert_eq!(extracted.complete, [&*first, &*third], "{end}");
            assert_eq!(extracted.truncated, 1, "{end}");
        }
    }
}

#[test]
fn scanning_unterminated_json_objects_takes_linear_time() {
    for open in ["{\"requestURI\":", "{\"requestURI\":\n", "\"{requestURI"] {
        assert!(events(open.repeat(100_000).as_bytes()).is_empty());
    }
}
