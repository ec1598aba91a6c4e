use super::*;

fn rules(log: &str) -> Rules {
    Rules {
        log: log.to_owned(),
        rename: Rename::default(),
        writes: false,
        impersonate: false,
    }
}

#[test]
fn a_log_that_is_newest_first_is_sorted_or_refused() {
    let lines = (0..20).rev().map(|n| format!("{n}00 GET /readyz\n"));
    kperf_sdk::testing::file("log", lines.collect::<String>());
    let open = |most| Log::ahead(rules("log"), (most, 1 << 20), 0);
    let summary = open(30).unwrap().summary();
    assert_eq!(summary, "log: 20 requests in 1900.0 s (watches: 0)");
    let refusal = open(10).err().unwrap().message;
    assert!(refusal.contains("--order=asc"), "{refusal}");
}

#[test]
fn a_log_that_is_longer_than_what_is_read_ahead_is_sent_to_its_end() {
    // Nine out of ten lines are skipped.
    let line = |n: u32| match n % 10 {
        0 => format!("{n} GET /readyz\n"),
        _ => format!("{n} POST /api/v1/pods\n"),
    };
    kperf_sdk::testing::file("long.txt", (0..10_000).map(line).collect::<String>());
    let mut log = Log::ahead(rules("long.txt"), (3, 1 << 20), 0).unwrap();
    assert!(!log.is_read());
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
fn an_entry_of_gke_does_not_move_the_beginning_of_other_requests() {
    let entry = r#"{"protoPayload":{"methodName":"io.k8s.get","resourceName":"readyz"},"timestamp":"2026-01-02T03:04:05Z"}"#;
    kperf_sdk::testing::file(
        "log",
        format!("2026-01-02T03:04:00Z GET /readyz\n{entry}\n"),
    );
    let summary = Log::open(rules("log")).unwrap().summary();
    assert!(summary.contains("2 requests in 5.0 s"), "{summary}");
}
