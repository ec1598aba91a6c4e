use super::*;

#[test]
fn encodes_label_values_as_single_path_segments() {
    for (value, segment) in [
        ("a", "zone/a"),
        ("a b", "zone/a%20b"),
        ("a/b", "zone@base64/YS9i"),
        ("/var/tmp", "zone@base64/L3Zhci90bXA"),
        ("", "zone@base64/="),
        (".", "zone@base64/Lg"),
        ("..", "zone@base64/Li4"),
        ("...", "zone/..."),
        ("1.2.3", "zone/1.2.3"),
        ("50%", "zone/50%25"),
        ("%2F", "zone/%252F"),
        ("a?b#c&d", "zone/a%3Fb%23c%26d"),
        ("ü", "zone/%C3%BC"),
        ("a\\b\"\n", "zone/a%5Cb%22%0A"),
        // Standard base64 would produce `+` and `/`, which the Pushgateway rejects.
        ("/??>", "zone@base64/Lz8_Pg"),
    ] {
        let labels = BTreeMap::from([("zone".to_owned(), value.to_owned())]);
        assert_eq!(
            path("kperf", &labels),
            format!("/metrics/job/kperf/{segment}")
        );
    }
}

#[test]
fn path_encodes_job_and_sorts_labels() {
    let labels = BTreeMap::from([
        ("b".to_owned(), "2".to_owned()),
        ("a".to_owned(), "1".to_owned()),
    ]);
    assert_eq!(
        path("kperf/1", &labels),
        "/metrics/job@base64/a3BlcmYvMQ/a/1/b/2"
    );
}
