use super::*;
use kperf_sdk::testing::context;

fn names(shard: u32, pairs: &[(&str, &str)]) -> NameGenerator {
    let labels = pairs.iter().map(|pair| (*pair).into()).collect();
    NameGenerator::new(&OpenContext {
        shard,
        labels,
        ..context()
    })
}

#[test]
fn name_prefixes_are_unique_per_run_phase_request_spec_and_shard() {
    let generators = [
        names(0, &[]),
        names(1, &[]),
        names(0, &[("run-id", "a")]),
        names(0, &[("run-id", "b")]),
        names(0, &[("run-id", "a"), ("entry", "1")]),
        names(0, &[("run-id", "a"), ("phase", "1")]),
    ];
    let prefixes: std::collections::BTreeSet<_> =
        generators.iter().map(NameGenerator::prefix).collect();
    assert_eq!(prefixes.len(), generators.len());
    assert_eq!(
        names(0, &[("run-id", "a")]).prefix(),
        generators[2].prefix()
    );
    for prefix in prefixes {
        assert!(prefix.len() < 60);
        let is_allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
        assert!(prefix.bytes().all(is_allowed), "{prefix}");
    }
}

#[test]
fn run_label_is_always_a_valid_label_value() {
    assert_eq!(
        names(0, &[("run-id", "2026-11-22_a.b")]).run_label(),
        "2026-11-22_a.b"
    );
    for bad in ["", "a b", "-a", "a/b", "é", &"x".repeat(64)] {
        let names = names(0, &[("run-id", bad)]);
        assert!(is_label_value(names.run_label()), "{bad}");
        assert_ne!(names.run_label(), bad);
    }
}
