//! Runs a shortened form of each kperf scenario with the real binary against the simulator. Checks the output format,
//! that the background workload ran, and that no objects are left over.

mod cleanup;
mod flags;
mod local_runners;
mod workloads;

use std::collections::BTreeSet;

use kperf_tests::{Kperf, ProcessOutput, SimServer};
use serde_json::{Value, json};

/// The outputs of a scenario: the kperf-format result, the report, and the captured process output.
struct ScenarioRun {
    result: Value,
    report: Value,
    output: ProcessOutput,
}

impl ScenarioRun {
    #[track_caller]
    fn metric(&self, name: &str) -> f64 {
        let metrics = self.report["metrics"].as_array().unwrap();
        let metric = metrics.iter().find(|metric| metric["name"] == name);
        metric.unwrap_or_else(|| panic!("no {name} in {metrics:#?}"))["value"]
            .as_f64()
            .unwrap()
    }

    /// The number of requests that the report lists for the phases whose name starts with `name`.
    fn sent(&self, name: &str) -> u64 {
        let matching = self.report["phases"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|phase| phase["name"].as_str().unwrap().starts_with(name));
        matching
            .map(|phase| phase["overall"]["sent"].as_u64().unwrap())
            .sum()
    }

    /// The numbers of succeeded and failed requests in the kperf-format result.
    fn request_counts(&self) -> (u64, usize) {
        let result = &self.result["result"];
        let failed = result["errors"].as_array().map_or(0, Vec::len);
        (result["total"].as_u64().unwrap(), failed)
    }
}

fn keys(object: &Value) -> BTreeSet<&str> {
    object
        .as_object()
        .unwrap_or_else(|| panic!("not an object: {object}"))
        .keys()
        .map(String::as_str)
        .collect()
}

/// Runs a scenario, and asserts that its result has kperf's format and that no objects are left over.
#[track_caller]
fn bench(kperf: &Kperf, sim: &SimServer, name: &str, flags: &[&str]) -> ScenarioRun {
    let mut arguments = vec!["bench", "--kubeconfig", sim.kubeconfig(), name];
    arguments.extend(flags);
    arguments.extend(["--result", "result.json", "--output", "json=report.json"]);
    let output = kperf.run(&arguments).assert_exit_code(0);
    let run = ScenarioRun {
        result: kperf.json("result.json"),
        report: kperf.json("report.json"),
        output,
    };
    assert_kperf_format(&run.result, sim);
    assert_clean(kperf, sim, &run.output);
    run
}

#[track_caller]
fn assert_kperf_format(document: &Value, sim: &SimServer) {
    let top_level_keys = ["description", "info", "loadSpec", "result"];
    assert_eq!(
        keys(document),
        BTreeSet::from(top_level_keys),
        "{document:#}"
    );
    assert!(!document["description"].as_str().unwrap().is_empty());
    let cores = &document["info"]["apiserver"]["cores"];
    assert_eq!(keys(cores), BTreeSet::from(["before", "after"]));
    for when in ["before", "after"] {
        let per_instance = cores[when].as_object().unwrap();
        assert!(!per_instance.is_empty(), "{cores:#}");
        assert!(per_instance.values().all(|cores| cores.as_u64() > Some(0)));
    }

    let specs = document["loadSpec"]["loadProfile"]["specs"]
        .as_array()
        .unwrap();
    for spec in specs {
        let spec_keys = [
            "rate",
            "total",
            "duration",
            "conns",
            "client",
            "contentType",
            "disableHTTP2",
            "maxRetries",
            "requests",
        ];
        assert_eq!(keys(spec), BTreeSet::from(spec_keys), "{spec:#}");
        let list = json!({
            "group": "", "version": "", "resource": "", "namespace": "",
            "limit": 0, "selector": "", "fieldSelector": "",
        });
        for request in spec["requests"].as_array().unwrap() {
            for kind in ["staleList", "quorumList"] {
                if let Some(request) = request.get(kind) {
                    assert_eq!(keys(request), keys(&list), "{request:#}");
                }
            }
        }
    }

    let result = &document["result"];
    assert!(result["duration"].as_str().unwrap().ends_with('s'));
    assert!(result["totalReceivedBytes"].as_u64().unwrap() > 0);
    assert_eq!(result["percentileLatencies"].as_array().unwrap().len(), 6);
    assert!(result.get("latenciesByURL").is_none());
    let by_url = keys(&result["percentileLatenciesByURL"]);
    assert!(
        by_url.iter().all(|key| key.contains(&sim.url)),
        "{by_url:?}"
    );
}

/// Asserts that no object of the run and no virtual node pool is left over.
#[track_caller]
fn assert_clean(kperf: &Kperf, sim: &SimServer, output: &ProcessOutput) {
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));
    assert_no_pool(kperf, sim);
}

#[track_caller]
fn assert_no_pool(kperf: &Kperf, sim: &SimServer) {
    let listed = kperf
        .run(&[
            "vc",
            "nodepool",
            "--kubeconfig",
            sim.kubeconfig(),
            "list",
            "--output",
            "json",
        ])
        .assert_exit_code(0);
    let pools: Value = serde_json::from_str(&listed.stdout).unwrap();
    assert_eq!(pools.as_array().unwrap().len(), 0, "{pools:#}");
}
