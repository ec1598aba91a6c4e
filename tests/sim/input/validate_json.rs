//! `validate --output json` prints the result of each file.

use kperf_tests::{kperf, repo_root};
use serde_json::{Value, json};

const MISSPELT: &str = "version: 1\nspecs:\n- qps: 5\n  requests: [{shares: 1, staleList: {version: v1, resource: pods}}]\n";

fn misspelt_key(message: &str) -> Value {
    json!([{"message": message, "line": 3, "column": 3, "key": "specs[0].qps"}])
}

#[test]
fn reports_errors_and_warnings_with_their_location() {
    let kperf = kperf!();
    kperf.write("load.yaml", MISSPELT);
    let invalid = json!([{
        "file": "load.yaml", "valid": false, "kind": "profile", "description": null,
        "errors": misspelt_key("unknown key; did you mean `rate`?"), "warnings": [],
    }]);
    let valid = json!([{
        "file": "load.yaml", "valid": true, "kind": "profile", "description": "1 spec, 1 request entry",
        "errors": [], "warnings": misspelt_key("unknown key, ignored; did you mean `rate`?"),
    }]);
    for (flags, code, expected) in [(&[][..], 2, invalid), (&["--lenient"], 0, valid)] {
        let arguments = [&["validate", "load.yaml", "-o", "json"], flags].concat();
        let output = kperf.run(&arguments).assert_exit_code(code);
        assert_eq!(
            serde_json::from_str::<Value>(&output.stdout).unwrap(),
            expected
        );
    }
}

#[test]
fn standard_output_has_only_json_for_every_kind_of_file() {
    let kperf = kperf!();
    let examples = [
        "missing.yaml",
        "runner-groups/lists.yaml",
        "queries/api-server.yaml",
        "workloads/kube-burner/density.yml",
        "audit-logs/trace.txt",
    ]
    .map(|name| repo_root().join("examples").join(name));
    let mut arguments = vec!["validate", "--output", "json"];
    arguments.extend(examples.iter().map(|path| path.to_str().unwrap()));
    let output = kperf.run(&arguments).assert_exit_code(2);
    let results: Vec<Value> = serde_json::from_str(&output.stdout).unwrap();
    let results = results
        .iter()
        .map(|result| json!([result["kind"], result["valid"]]));
    assert_eq!(
        results.collect::<Value>(),
        json!([
            [null, false],
            ["runner-group", true],
            ["queries", true],
            ["workload", true],
            ["workload", true]
        ])
    );
}
