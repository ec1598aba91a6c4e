//! The results directories of every release are still tabulated and resumed. The experiment files of the latest release
//! still run, and their commands keep their environment.

use std::{collections::BTreeSet, fs, time::Duration};

use kperf_sim::{Lifecycle, Sim, SimConfig};
use kperf_tests::{Kperf, kperf};
use serde_json::Value;

use super::{latest_release_path, read_json, read_text, release_paths, sorted_entries};

/// Returns the path of every field, with `[]` for the elements of an array.
fn field_paths(value: &Value, path: &str) -> BTreeSet<String> {
    let children: Vec<(String, &Value)> = match value {
        Value::Object(fields) => fields
            .iter()
            .map(|(key, field)| (format!("{path}/{key}"), field))
            .collect(),
        Value::Array(elements) => elements
            .iter()
            .map(|element| (format!("{path}[]"), element))
            .collect(),
        _ => Vec::new(),
    };
    children
        .iter()
        .flat_map(|(path, child)| field_paths(child, path))
        .chain([path.to_owned()])
        .collect()
}

/// Returns the name and the class name of each JUnit case.
fn junit_cases(xml: &str) -> BTreeSet<[Option<&str>; 2]> {
    xml.split("<testcase")
        .skip(1)
        .map(|case| {
            [" name=\"", " classname=\""]
                .map(|attribute| case.split_once(attribute)?.1.split('"').next())
        })
        .collect()
}

fn rows(report: &Value) -> &[Value] {
    report["experiment"]["rows"].as_array().unwrap()
}

fn run_statuses(kperf: &Kperf, exit_code: i32) -> Vec<Value> {
    kperf
        .run(&["report", "results", "-o", "table.json"])
        .assert_exit_code(exit_code);
    rows(&kperf.json("table.json"))
        .iter()
        .map(|row| row["runs"][0]["status"].clone())
        .collect()
}

/// The stored experiment has a regression.
#[test]
fn tables_of_released_experiments_keep_their_names_and_results() {
    for results in release_paths("experiment/finished") {
        let released = |name: &str| results.with_file_name(name);
        for source in [&results, &released("table.json")] {
            let kperf = kperf!();
            let mut args = vec!["report", source.to_str().unwrap()];
            args.extend("-o table.json -o table.csv -o junit=table.xml".split(' '));
            kperf.run(&args).assert_exit_code(3);

            let (before, now) = (read_json(&released("table.json")), kperf.json("table.json"));
            let [fields_before, fields_now] =
                [&before, &now].map(|report| field_paths(&report["experiment"], ""));
            let removed: Vec<_> = fields_before.difference(&fields_now).collect();
            assert!(removed.is_empty(), "removed fields: {removed:?}");
            assert_eq!(rows(&now).len(), rows(&before).len());
            for (row_before, row_now) in rows(&before).iter().zip(rows(&now)) {
                for (column, cell) in row_before["cells"].as_object().unwrap() {
                    for field in ["/values", "/change/verdict", "/change/exceeds_tolerance"] {
                        let value = row_now["cells"][column].pointer(field);
                        assert_eq!(value, cell.pointer(field), "{column}{field}");
                    }
                }
            }

            let texts =
                |name: &str| [released(name), kperf.path(name)].map(|path| read_text(&path));
            let [before, now] = texts("table.csv");
            assert!(now.starts_with(before.lines().next().unwrap()), "{now}");
            assert_eq!(now.lines().count(), before.lines().count(), "{now}");
            let [before, now] = texts("table.xml");
            assert!(junit_cases(&before).is_subset(&junit_cases(&now)), "{now}");
        }
    }
}

/// The stored experiment was killed in the second of its three runs.
#[test]
fn interrupted_experiments_of_earlier_releases_are_reported_and_resumed() {
    for results in release_paths("experiment/interrupted") {
        let kperf = kperf!();
        fs::create_dir(kperf.path("results")).unwrap();
        for file in sorted_entries(&results) {
            fs::copy(&file, kperf.path("results").join(file.file_name().unwrap())).unwrap();
        }
        assert_eq!(run_statuses(&kperf, 3), ["ok", "missing", "missing"]);

        let journal = read_text(&results.join("experiment.jsonl"));
        let header: Value = serde_json::from_str(journal.lines().next().unwrap()).unwrap();
        // `--resume` rejects the journal of another version.
        if header["inputs"]["the version of kperf-host"] == env!("CARGO_PKG_VERSION") {
            let file = header["file_name"].as_str().unwrap();
            kperf.write(file, &read_text(&results.join("../..").join(file)));
            let mut args = vec!["run", file, "--sim=", "--server-metrics=off"];
            args.extend(["--seed", "1", "--results-dir", "results", "--resume"]);
            kperf.run(&args).assert_exit_code(0);
            assert_eq!(run_statuses(&kperf, 0), ["ok"; 3]);
        }
    }
}

#[test]
fn released_experiment_files_still_apply_to_plugins() {
    // A pod has no sample if its events arrive together, so the pods must take longer than a stall of the machine.
    let sim = Sim::start(SimConfig {
        lifecycle: Lifecycle {
            start: Duration::from_secs(2),
            ..Lifecycle::default()
        },
        seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
        ..SimConfig::default()
    })
    .unwrap();
    let file = latest_release_path("overrides/experiment.yaml");
    let kperf = kperf!();
    kperf.write("kubeconfig", &sim.kubeconfig());
    let mut args = vec!["run", "--experiment", file.to_str().unwrap()];
    args.extend("--plugin pod_startup_latency --kubeconfig kubeconfig -o table.json".split(' '));
    kperf.run(&args).assert_exit_code(0);
    let counts: Vec<_> = rows(&kperf.json("table.json"))
        .iter()
        .map(|row| row["cells"]["pod_startup count"]["values"][0].as_f64())
        .collect();
    assert_eq!(counts, [Some(1.0), Some(2.0)]);
}

#[test]
fn experiment_commands_still_get_the_released_environment() {
    let file = latest_release_path("files/experiments/commands.yaml");
    let kperf = kperf!();
    let mut args = vec!["run", file.to_str().unwrap(), "--sim", "--allow", "sh"];
    args.extend(["--repeat", "1", "--results-dir", "results"]);
    kperf.run(&args).assert_exit_code(0);
    let calls = read_text(&kperf.path("results/hooks.txt"));
    let mut calls: Vec<&str> = calls.lines().collect();
    calls.sort_unstable();
    let expected = [
        "after a large 1 saved",
        "after a small 1 saved",
        "before a large 1 none",
        "before a small 1 none",
    ];
    assert_eq!(calls, expected);
}
