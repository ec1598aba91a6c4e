//! A third-party benchmark describes its own metrics, and a report describes its series.

use std::{fs, path::PathBuf};

use kperf_results::descriptor::validate;
use kperf_tests::{
    Kperf, kperf, plugin_build, repo_root,
    report_assertions::{metric, metrics},
};
use serde_json::{Value, json};

use super::report_tables::{BASELINE, tabulate, write_runs};

fn cache_probe() -> PathBuf {
    plugin_build::build(&repo_root().join("tests/fixture-plugins"), "cache_probe")
}

/// Returns the output of the run, and saves its report as `NAME.json`.
fn run(
    kperf: &Kperf,
    name: &str,
    [hits, backlog]: [f64; 2],
    flags: &[&str],
    exit_code: i32,
) -> String {
    kperf.write(
        "probe.yaml",
        &format!("{{hits: {hits}, backlog: {backlog}}}"),
    );
    let plugin = format!("--plugin={}", cache_probe().display());
    let output = format!("--output=json={name}.json");
    let command = ["run", &plugin, "--config=probe.yaml", "--sim", &output];
    kperf
        .run(&[&command, flags].concat())
        .assert_exit_code(exit_code)
        .text()
}

fn document(report: &Value, name: &str) -> Value {
    let mut documents = report["documents"].as_array().unwrap().iter();
    let document = documents.find(|document| document["name"] == name).unwrap();
    serde_json::from_str(document["text"].as_str().unwrap()).unwrap()
}

#[test]
fn descriptors_set_units_and_the_summary() {
    let kperf = kperf!();
    let flags = ["--threshold=hits >= 80%", "--output=perf-data=perf/"];
    let text = run(&kperf, "a", [0.9, 3.0], &flags, 0);
    assert_eq!(metrics(&kperf.json("a.json"), "hits")[0]["unit"], "ratio");
    assert!(text.contains("probes") && !text.contains("shard"), "{text}");
    assert!(!text.contains("can never pass"), "{text}");
    let verbose = kperf
        .run(&["report", "a.json", "--verbose"])
        .assert_exit_code(0)
        .text();
    assert!(verbose.contains("shard_size"), "{verbose}");
    // The descriptors are no summary of ClusterLoader2.
    assert_eq!(fs::read_dir(kperf.path("perf")).unwrap().count(), 1);

    let text = run(&kperf, "b", [0.9, 3.0], &["--threshold=hits >= 1s"], 3);
    assert!(
        text.contains("can never pass: the metric's unit is ratio"),
        "{text}"
    );
}

#[test]
fn descriptors_determine_and_survive_merges() {
    let kperf = kperf!();
    for (name, values) in [("a", [0.9, 3.0]), ("b", [0.7, 1.0]), ("c", [0.8, 5.0])] {
        run(&kperf, name, values, &[], 0);
    }
    for (inputs, output) in [
        (["a.json", "b.json"], "json=ab.json"),
        (["ab.json", "c.json"], "json=abc.json"),
    ] {
        let _ = kperf
            .run(&["merge", inputs[0], inputs[1], "--mixed", "--output", output])
            .assert_exit_code(0);
    }
    let merged = kperf.json("abc.json");
    assert_eq!(metric(&merged, "probes", &[]), Some(600.0));
    assert_eq!(metric(&merged, "shard_size", &[]), Some(64.0));
    let merged = kperf.json("ab.json");
    let values = |name| {
        Vec::from_iter(
            metrics(&merged, name)
                .iter()
                .map(|metric| metric["value"].as_f64().unwrap()),
        )
    };
    assert_eq!(values("backlog"), [3.0]);
    assert_eq!(values("hits"), [0.7]);
}

#[test]
fn descriptors_determine_columns_and_regressions() {
    let source = kperf!();
    run(&source, "a", [0.5, 0.0], &[], 0);
    let report = source.json("a.json");
    for (name, before, after, exit_code) in [
        ("hits", 0.5, 0.5, 0),
        ("hits", 0.5, 0.9, 0),
        ("hits", 0.5, 0.3, 3),
        ("hits", 0.5, 0.0, 3),
        ("backlog", 40.0, 0.0, 0),
        ("backlog", 40.0, 60.0, 3),
        ("backlog", 0.0, 40.0, 3),
        ("probes", 200.0, 900.0, 0),
        ("timer", 1.0, 9.0, 0),
    ] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let mut report = report.clone();
            let mut all = report["metrics"].as_array_mut().unwrap().iter_mut();
            all.find(|metric| metric["name"] == name).unwrap()["value"] =
                json!([before, after][index] * noise);
            report
        });
        let files = |level| (0..5).map(move |run| format!("runs/{level}-{run}.json"));
        let arguments = Vec::from_iter(files("a").chain(["--".to_owned()]).chain(files("b")));
        let mut command = vec!["compare", "--tolerance=10%"];
        command.extend(arguments.iter().map(String::as_str));
        let text = kperf.run(&command).assert_exit_code(exit_code).text();
        assert!(exit_code == 0 || text.contains(name), "{text}");

        let table = tabulate(&kperf, &[BASELINE, "--tolerance=10%"], exit_code);
        let columns = table.columns.iter();
        let columns =
            columns.map(|column| (&*column.title, &*column.unit, column.higher_is_better));
        assert_eq!(
            Vec::from_iter(columns.take(5)),
            [
                ("lookup p50", "seconds", Some(false)),
                ("lookup p99", "seconds", Some(false)),
                ("run duration", "seconds", Some(false)),
                ("hits", "ratio", Some(true)),
                ("backlog", "count", Some(false)),
            ]
        );
    }
}

#[test]
fn invalid_descriptor_is_rejected_before_the_run() {
    let kperf = kperf!();
    let mut component = fs::read(cache_probe()).unwrap();
    let start = component
        .windows(12)
        .position(|bytes| bytes == b"main-latency")
        .unwrap();
    component[start] = b'r';
    fs::write(kperf.path("typo.wasm"), component).unwrap();
    kperf.write("probe.yaml", "{hits: 1, backlog: 1}");
    let output = kperf.run(&[
        "run",
        "--plugin=./typo.wasm",
        "--config=probe.yaml",
        "--sim",
    ]);
    output.assert_exit_code(2).assert_stderr_contains(&[
        "invalid `x-metrics`: metric `lookup`: `role`: unknown variant `rain-latency`",
        "`main-latency`",
    ]);
    let output = kperf.run(&["plugin", "test", "./typo.wasm", "--config=probe.yaml"]);
    let text = output.assert_exit_code(5).text();
    assert!(text.contains("rain-latency"), "{text}");
}

#[test]
fn validation_names_the_metric_and_the_key() {
    for (keyword, problem) in [
        (json!(["hits"]), "expected an object"),
        (
            json!({"hits": "ratio"}),
            "metric `hits`: expected an object",
        ),
        (json!({"hist": {}}), "`x-results` does not list"),
        (json!({"cpu": {}}), "the host reports"),
        (json!({"hits": {"beter": "higher"}}), "unknown key `beter`"),
        (json!({"hits": {"column": "yes"}}), "`column`: invalid type"),
        (json!({"hits": {"merge": "derived"}}), "only the host"),
        (json!({"hits": {"floor": 1}}), "`floor` needs `better`"),
        (json!({"hits": {"better": "lower", "floor": 0}}), "positive"),
        (
            json!({"hits": {"better": "lower", "measure": "rate"}}),
            "opposite direction",
        ),
        (
            json!({"hits": {"better": "lower", "measure": "failed"}}),
            "`out_of`",
        ),
        (json!({"hits": {"out_of": "probes"}}), "needs `row`"),
        (json!({"hits": {"load_columns": ["{"]}}), "invalid column"),
    ] {
        let error = validate(&keyword, |name| name != "hist").unwrap_err();
        assert!(error.contains(problem), "{error}");
    }
}

#[test]
fn report_stores_the_classes_of_renamed_series() {
    let kperf = kperf!();
    let profile = "
version: 1
spec:
  total: 60
  requests:
    - {name: inventory, shares: 1, staleList: {version: v1, resource: nodes}}
    - {name: save, shares: 1, put: {version: v1, resource: configmaps, namespace: default, name: cm, keySpaceSize: 1, valueSize: 1}}
# The ConfigMap does not exist.
thresholds: [status_404 <= 60]
";
    kperf.write("profile.yaml", profile);
    for runners in [&[][..], &["--runners=2", "--local"]] {
        let command = ["run", "profile.yaml", "--sim", "--output=json=report.json"];
        let _ = kperf.run(&[&command, runners].concat()).assert_exit_code(0);
        assert_eq!(
            document(&kperf.json("report.json"), "kperf-host.io/series"),
            json!({
                "inventory": {"verb": "LIST", "resource": "nodes", "access": "read"},
                "save": {"verb": "PUT", "resource": "configmaps", "access": "write"},
            }),
            "{runners:?}"
        );
    }
}
