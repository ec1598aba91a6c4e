//! How a run explains failed requests: the server's messages, and the advice to set a threshold.

use std::fs;

use kperf_tests::{kperf, plugin_build, report_assertions::finding};
use serde_json::Value;

const CODE: &str = "target/server-message";
/// Only the last of the three steps fails.
const PROFILE: &str = "
version: 1
specs:
  - total: 10
    client: 4
    conns: 2
    requests:
      - name: w
        steps:
          - {name: a, path: /version}
          - {name: b, path: /api/v1/nodes/intended, expect: 404}
          - {name: c, path: /api/v1/nodes/absent}
";

fn messages(report: &Value) -> Vec<&Value> {
    let findings = report["findings"].as_array().unwrap().iter();
    let findings = findings.filter(|finding| finding["code"] == CODE);
    findings.map(|finding| &finding["message"]).collect()
}

#[test]
fn builtin_outputs_quote_the_first_message_of_an_unexpected_status() {
    let kperf = kperf!();
    kperf.write("p.yaml", PROFILE);
    let third_party = format!(
        "--output={}=x.txt",
        plugin_build::scripted("exporter").display()
    );
    let outputs = [
        "--output=json=r.json",
        "--output=markdown=r.md",
        "--output=html=r.html",
        &third_party,
    ];
    let output = kperf
        .run(&[&["run", "p.yaml", "--sim", "--shards=2"], &outputs[..]].concat())
        .assert_exit_code(3);
    let message = r#"HTTP 404 for w/c: nodes "absent" not found"#;
    assert_eq!(messages(&kperf.json("r.json")), [message]);
    let summary = &output.stdout;
    assert_eq!(summary.matches(message).count(), 1, "{summary}");
    assert!(
        summary.contains("10 x HTTP 404, 10 other successes"),
        "{summary}"
    );
    for name in ["r.md", "r.html"] {
        // Markdown quotes text from servers in code spans.
        let text = fs::read_to_string(kperf.path(name))
            .unwrap()
            .replace('`', "");
        assert!(text.contains("HTTP 404 for w/c: nodes"), "{text}");
    }
    assert!(!output.stderr.contains(CODE), "{}", output.stderr);
}

#[test]
fn message_is_read_from_protobuf() {
    let kperf = kperf!();
    let entry = "{shares: 1, staleGet: {version: v1, resource: nodes, name: absent}}";
    kperf.write(
        "p.yaml",
        &format!("{{version: 1, specs: [{{requests: [{entry}]}}]}}"),
    );
    let command = "run p.yaml --sim --total 5 --content-type protobuf --output json=r.json";
    kperf
        .run(&Vec::from_iter(command.split(' ')))
        .assert_exit_code(3);
    let report = kperf.json("r.json");
    let message = finding(&report, CODE).unwrap();
    assert!(
        message.ends_with(r#": nodes "absent" not found"#),
        "{message}"
    );
}
