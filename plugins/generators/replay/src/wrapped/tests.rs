use serde_json::json;

use super::*;

const TIME: &str = "2026-01-02T03:04:05Z";

fn events(line: &[u8]) -> Vec<String> {
    Events::of(line).whole
}

fn event(id: u32, stage: &str) -> String {
    format!(
        r#"{{"kind":"Event","apiVersion":"audit.k8s.io/v1","auditID":"{id}","stage":"{stage}","requestURI":"/a","user":{{"username":"é"}},"verb":"get","requestReceivedTimestamp":"{TIME}","stageTimestamp":"{TIME}"}}"#
    )
}

#[test]
fn an_event_of_an_array_is_found_on_its_own_line() {
    let event = event(1, "ResponseComplete");
    for end in [",", ", \r", "]"] {
        assert_eq!(events(format!("{event}{end}").as_bytes()), [&*event]);
    }
}

#[test]
fn an_event_is_found_in_what_stands_around_it() {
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
        let found = events(line.as_bytes());
        assert_eq!(found, vec![event; count], "{line}");
    }
    let own = format!(r#"{{"kind":"Event","items":[{other}]}}"#);
    for line in ["0.5 GET /api/v1/pods?a={b}", "{\"cut", "{", "", &own] {
        assert!(events(line.as_bytes()).is_empty(), "{line}");
    }
    let deep = format!("{}{other}{}", "[".repeat(100), "]".repeat(100));
    assert!(events(format!("{{\"a\":{deep}}}").as_bytes()).is_empty());
}

#[test]
fn an_event_that_a_record_has_twice_is_one() {
    let (begun, ended) = (event(1, "ResponseStarted"), event(1, "ResponseComplete"));
    let line = format!(r#"{{"log":{},"parsed":[{begun},{ended}]}}"#, json!(begun));
    assert_eq!(events(line.as_bytes()), [begun, ended]);
    let entry = json!({"protoPayload": {"methodName": "io.k8s.get", "resourceName": "readyz"}, "timestamp": TIME});
    let line = json!({"json": entry, "message": entry.to_string()}).to_string();
    assert_eq!(events(line.as_bytes()), [entry.to_string()]);
}

#[test]
fn requests_may_share_an_id() {
    let first = event(1, "Panic");
    let all = [
        first.replace("/a", "/b"),
        first.replace("05Z", "06Z"),
        first,
    ];
    assert_eq!(
        events(json!({"logEvents": all}).to_string().as_bytes()),
        all
    );
}

#[test]
fn the_fields_of_splunk_stand_in_for_a_cut_text() {
    let row = event(1, "Panic").replacen('{', r#"{"_raw":"{\"requestURI\":\"/","#, 1);
    let found = Events::of(format!(r#"{{"result":{row}}}"#).as_bytes());
    assert_eq!((found.whole, found.cut), (vec![row], 0));
}

#[test]
fn an_event_in_a_body_is_never_found() {
    let [first, outer, last] = [1, 2, 3].map(|id| event(id, "Panic"));
    let quoted = event(4, "Panic").replace("get", "delete");
    let text = json!(quoted);
    let body = format!(r#"{{"a":{text},"b":{quoted},"c":[{quoted},{text}],"d":"e"}}"#);
    let check = |line: String| {
        let found = events(line.as_bytes());
        assert!(
            found.iter().all(|one| one.contains(r#""verb":"get""#)),
            "{line}"
        );
        found
    };
    for key in ["requestObject", "responseObject"] {
        let outer = outer.replace(r#""verb""#, &format!(r#""{key}":{body},"verb""#));
        let start = outer.find(key).unwrap();
        for at in start..outer.len() {
            let Some((head, tail)) = outer.split_at_checked(at) else {
                continue;
            };
            for piece in [head, tail] {
                check(piece.to_owned());
                check(format!("master-0 {piece}"));
                let record = json!({"logEvents": [first, piece, last]});
                assert_eq!(check(record.to_string()), [&*first, &*last], "{piece}");
            }
            let glued = check(format!("{first}{head}{last}"));
            assert_eq!(
                glued.contains(&last),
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
fn a_cut_record_keeps_its_whole_events() {
    let whole = event(1, "Panic").replace(r#""verb""#, r#""requestObject":{},"verb""#);
    let found = Events::of(format!(r#"{{"items":[{whole},{{"requestURI":"/"#).as_bytes());
    assert_eq!((found.whole, found.cut), (vec![whole], 1));
}

#[test]
fn a_cut_event_is_counted_and_hides_no_other() {
    let [first, second, third] = [1, 2, 3].map(|id| event(id, "Panic"));
    assert_eq!(events(format!("{first}\t{second}").as_bytes()).len(), 2);
    let known = second.find("v1").unwrap();
    for end in known..second.len() {
        let cut = &second.as_bytes()[..end];
        let glued = [first.as_bytes(), cut, third.as_bytes()].concat();
        let record = json!({"logEvents": [first, String::from_utf8_lossy(cut), third]});
        for line in [glued, record.to_string().into_bytes()] {
            let found = Events::of(&line);
            assert_eq!(found.whole, [&*first, &*third], "{end}");
            assert_eq!(found.cut, 1, "{end}");
        }
    }
}

#[test]
fn objects_without_an_end_take_linear_time() {
    for open in ["{\"requestURI\":", "{\"requestURI\":\n", "\"{requestURI"] {
        assert!(events(open.repeat(100_000).as_bytes()).is_empty());
    }
}
