//! The messages for common mistakes in operator files.

use kperf_tests::kperf;

const FILE: &str = "\
operator: test
count: 1
manifest:
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web-$index}
  spec:
    replicas: 0
    selector: {matchLabels: {app: web}}
    template: {metadata: {labels: {app: web}}, spec: {containers: [{name: c, image: pause}]}}
ready: {condition: Available}
thresholds: [create_to_ready p99 < 1m, errors ratio < 1%]
";

/// Joins the lines that the summary wraps.
fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn mistakes_are_rejected_with_a_hint() {
    let kperf = kperf!();
    for (file, set, hint) in [
        (
            FILE.replace("to_ready", "to_redy"),
            "count=1",
            "did you mean `create_to_ready`?",
        ),
        (
            FILE.replace("operator: test", ""),
            "count=1",
            "an operator benchmark also needs `operator`",
        ),
        (FILE.to_owned(), "cuont=5", "did you mean `count`?"),
    ] {
        kperf.write("o.yaml", &file);
        for command in [&["validate"][..], &["run", "--sim"]] {
            let output = kperf.run(&[command, &["o.yaml", "--set", set]].concat());
            let text = unwrapped(&output.assert_exit_code(2).text());
            assert!(
                text.contains(hint) && !text.contains("o.yaml:1:1"),
                "{text}"
            );
        }
    }
    kperf.write("o.yaml", FILE);
    let text = kperf
        .run(&["validate", "o.yaml"])
        .assert_exit_code(0)
        .text();
    assert!(!text.contains("grants"), "{text}");
}

#[test]
fn timeout_lists_the_conditions_of_the_object() {
    let kperf = kperf!();
    kperf.write("o.yaml", &FILE.replace("Available", "Ready"));
    let output = kperf.run(&["run", "o.yaml", "--sim", "--set", "timeout=3s"]);
    let text = unwrapped(&output.assert_exit_code(3).text());
    assert!(
        text.contains("has no condition Ready; its conditions are") && text.contains("Available"),
        "{text}"
    );
}
