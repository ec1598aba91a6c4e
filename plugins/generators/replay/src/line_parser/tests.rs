use super::*;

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
