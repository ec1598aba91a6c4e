use super::*;

#[test]
fn equal_findings_become_one_and_many_texts_are_counted() {
    let mut findings = Findings::default();
    for runner in 0..10 {
        let name = format!("r{runner}");
        let note = Finding::new("info", "self-check/closed-loop", "a closed loop");
        findings.add(&name, note);
        let message = format!("a shard used {runner} %");
        let warning = Finding::new("warning", "self-check/shard-cpu", message);
        findings.add(&name, warning);
    }
    findings.add("r3", Finding::new("error", "plugin/trap", "it trapped"));
    let texts: Vec<String> = findings
        .finish(10)
        .into_iter()
        .map(|finding| finding.message)
        .collect();
    assert_eq!(
        texts,
        [
            "a closed loop (all 10 runners)",
            "r0: a shard used 0 %",
            "r1: a shard used 1 %",
            "r2: a shard used 2 % (similar findings from r3, r4, r5 and 4 more)",
            "r3: it trapped",
        ]
    );
}

#[test]
fn equal_values_are_one_and_many_are_counted_out() {
    let mut values = Texts::<4>::default();
    values.add("r", "a");
    values.add("r", "a");
    assert_eq!(values.only(), Some("a"));
    for value in ["b", "c", "d"] {
        values.add("r", value);
    }
    assert_eq!(values.all(), "a, b, c, d");
    values.add("r", "e");
    values.add("r", "f");
    assert_eq!(values.all(), "a, b, c, d, …");
    assert_eq!(values.only(), None);
}

#[test]
fn numbers_add_up_until_one_is_a_text() {
    let mut facts = Facts::default();
    for value in ["100", "50.5", "replay"] {
        facts.add_number("r", "rate", value);
    }
    assert_eq!(facts.finish()["rate"], "150.5, replay");
}
