use super::*;

#[test]
fn deduplicates_findings_and_summarises_similar_findings_beyond_limit() {
    let mut findings = Findings::default();
    for runner in 0..10 {
        let name = format!("r{runner}");
        let note = Finding::new("info", "self-check/closed-loop", "a closed loop");
        findings.add(&name, note);
        let message = format!("a shard used {runner} %");
        let warning = Finding::new("warning", "self-check/shard-cpu", message);
        findings.add(&name, warning);
    }
    findings.add(
        "r9",
        Finding::new("warning", "self-check/shard-cpu", "another shard used 9 %"),
    );
    findings.add("r3", Finding::new("error", "plugin/trap", "it trapped"));
    let texts: Vec<String> = findings
        .finish(10)
        .into_iter()
        .map(|finding| finding.message)
        .collect();
    assert_eq!(
        texts,
        [
            "a closed loop (each of 10 runners)",
            "r0: a shard used 0 %",
            "r1: a shard used 1 %",
            "r2: a shard used 2 % (similar findings from r3, r4, r5 and 4 more)",
            "r3: it trapped",
        ]
    );
}

#[test]
fn deduplicates_values_and_truncates_the_list() {
    let mut values = DistinctValues::<4>::default();
    values.add("r", "a");
    values.add("r", "a");
    assert_eq!(values.unanimous(), Some("a"));
    for value in ["b", "c", "d"] {
        values.add("r", value);
    }
    assert_eq!(values.joined(), "a, b, c, d");
    values.add("r", "e");
    values.add("r", "f");
    assert_eq!(values.joined(), "a, b, c, d, …");
    assert_eq!(values.unanimous(), None);
}

#[test]
fn sums_numeric_values_and_lists_non_numeric_ones() {
    let mut labels = MergedLabels::default();
    for value in ["100", "50.5", "replay"] {
        labels.add_number("r", "rate", value);
    }
    assert_eq!(labels.finish()["rate"], "150.5, replay");
}

#[test]
fn findings_with_the_same_message_keep_their_subjects() {
    let mut findings = Findings::default();
    for subject in ["dns", "etcd"] {
        let finding = Finding::warning("not-measured", "no data");
        findings.add("a", finding.with_subject(subject));
    }
    let merged = findings.finish(1);
    let subjects = Vec::from_iter(merged.iter().map(|finding| finding.subject.as_deref()));
    assert_eq!(subjects, [Some("dns"), Some("etcd")]);
}
