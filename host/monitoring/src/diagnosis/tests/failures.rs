//! The causes of failed requests.

use kperf_report::Finding;
use kperf_results::{names::code, report_builder::MeasuredPhase};

use super::*;

const DENIED: &str = r#"admission webhook "policy" denied the request: no"#;
const BROKEN: &str = r#"Internal error occurred: failed calling webhook "broken": EOF"#;
const QUOTA: &str = "exceeded quota";
const ETCD: &str = "etcdserver: leader changed";

/// Each error has a status, a count and a message. The server's metrics are unavailable.
fn explain(service_ms: f64, errors: &[(u16, u64, &str)]) -> String {
    let (before, mut failed) = (
        phase("PUT", |_| 5.0, 0.0),
        phase("PUT", |_| service_ms, 0.0),
    );
    let mut notes = Vec::new();
    for (status, count, text) in errors {
        *failed.series[0]
            .errors
            .entry(format!("http/{status}"))
            .or_default() += count;
        let note = format!("during: HTTP {status} for PUT: {text}");
        notes.push(Finding::info(code::TARGET_SERVER_MESSAGE, note));
    }
    let messages = MeasuredPhase::error_messages_from(&notes, "during: ");
    let (before, failed) = (load(&before), load(&failed).with_error_messages(&messages));
    let window = Window::default();
    let baseline = Breakdown::new(&before, &window, None);
    Diagnosis::new(&Breakdown::new(&failed, &window, Some(&baseline))).explain()
}

#[test]
fn names_the_webhooks_in_most_of_the_error_responses() {
    for (errors, expected) in [
        (&[(403, 50, DENIED)][..], &["policy"][..]),
        (&[(500, 50, BROKEN), (403, 5, QUOTA)], &["broken"]),
        (
            &[(500, 25, BROKEN), (400, 25, DENIED)],
            &["broken", "policy"],
        ),
        (&[(500, 50, ETCD), (403, 5, DENIED)], &[]),
        (&[(500, 50, ETCD), (500, 1, BROKEN)], &[]),
        (&[], &[]),
    ] {
        for service_ms in [5.0, 2000.0] {
            let text = explain(service_ms, errors);
            let names = Vec::from_iter(text.split('`').skip(1).step_by(2));
            assert_eq!(names, expected, "{text}");
        }
    }
}

#[test]
fn names_http_403_only_for_most_of_the_errors() {
    for (forbidden, is_named) in [(1, false), (20, false), (21, true)] {
        let text = explain(5.0, &[(403, forbidden, QUOTA), (500, 20, ETCD)]);
        assert_eq!(text.contains("HTTP 403"), is_named, "{text}");
    }
}
