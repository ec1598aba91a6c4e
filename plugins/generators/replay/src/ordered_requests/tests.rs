use super::*;
use crate::{namespace_mapping::NamespaceRenamer, user_selection::UserSelection};

fn rules(log: &str) -> ReplayRules {
    ReplayRules {
        log: log.to_owned(),
        rename: NamespaceRenamer::default(),
        writes: false,
        impersonate: false,
        users: UserSelection::default(),
    }
}

#[test]
fn newest_first_log_is_sorted_or_rejected_if_too_long() {
    let lines = (0..20).rev().map(|n| format!("{n}00 GET /readyz\n"));
    kperf_sdk::testing::file("log", lines.collect::<String>());
    let open = |max_requests| {
        Log::with_read_ahead(
            rules("log"),
            ReadAhead {
                requests: max_requests,
                body_bytes: 1 << 20,
            },
            0,
        )
    };
    let summary = open(30).unwrap().summary();
    assert_eq!(summary, "log: 20 requests in 1900.0 s (watches: 0)");
    let error = open(10).err().unwrap().message;
    assert!(error.contains("--order=asc"), "{error}");
}

#[test]
fn streams_log_longer_than_read_ahead_buffer() {
    // Nine out of ten lines are skipped.
    let line = |n: u32| match n % 10 {
        0 => format!("{n} GET /readyz\n"),
        _ => format!("{n} POST /api/v1/pods\n"),
    };
    kperf_sdk::testing::file("long.txt", (0..10_000).map(line).collect::<String>());
    let mut log = Log::with_read_ahead(
        rules("long.txt"),
        ReadAhead {
            requests: 3,
            body_bytes: 1 << 20,
        },
        0,
    )
    .unwrap();
    assert!(!log.is_fully_read());
    assert!(log.summary().contains("3 requests in its first"));
    let mut times = Vec::new();
    while let Some(timed) = log.next().unwrap() {
        times.push(timed.start_ns);
    }
    assert_eq!(times.len(), 1000);
    assert!(times.is_sorted());
    let summary = log.summary();
    assert!(summary.contains("1000 requests in 9999.0 s"), "{summary}");
    assert!(summary.contains("9000 x write"), "{summary}");
}

#[test]
fn gke_log_entry_does_not_shift_replay_start_time() {
    let entry = r#"{"protoPayload":{"methodName":"io.k8s.get","resourceName":"readyz"},"timestamp":"2026-01-02T03:04:05Z"}"#;
    kperf_sdk::testing::file(
        "log",
        format!("2026-01-02T03:04:00Z GET /readyz\n{entry}\n"),
    );
    let summary = Log::open(rules("log")).unwrap().summary();
    assert!(summary.contains("2 requests in 5.0 s"), "{summary}");
}
