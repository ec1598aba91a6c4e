//! The columns with the CPU time of the load generator and of the API server.

use kperf_tests::{kperf, report_assertions::experiment_table};
use serde_json::{Value, json};

#[test]
fn titles_name_whose_cpu_time_a_column_has() {
    let kperf = kperf!();
    let run = |command: &str| {
        kperf
            .run(&Vec::from_iter(command.split(' ')))
            .assert_exit_code(0)
    };
    let server = kperf.start_sim(&["--objects=pods=0"]);
    let columns = "--column=cpu --column=cpu_per_request --column=server_cpu_per_request";
    let _ = run(&format!(
        "run --plugin stale_get --total 20 --vary client=1 --results-dir out {columns} -o table.json --kubeconfig {}",
        server.kubeconfig()
    ));
    let titles = |table: &Value| {
        let columns = table["columns"].as_array().unwrap().iter();
        Vec::from_iter(columns.map(|column| column["title"].clone()))
    };
    let table = experiment_table(&kperf.json("table.json"));
    let expected = [
        "load generator CPU",
        "load generator CPU per request",
        "API server CPU per request",
    ];
    assert_eq!(titles(&table), expected);

    // The last one is a default column for a real cluster. Plant two servers that used 1.5 s of CPU time for the 20 requests.
    let mut report = kperf.json(&format!(
        "out/{}",
        table["rows"][0]["runs"][0]["report"].as_str().unwrap()
    ));
    let metrics = report["metrics"].as_array_mut().unwrap();
    metrics.retain(|metric| metric["name"] != "server_cpu");
    for (instance, seconds) in [("a", 1.0), ("b", 0.5)] {
        metrics.push(json!({"name": "server_cpu", "labels": {"instance": instance}, "value": seconds, "unit": "seconds"}));
    }
    let environment = report["environment"].as_object_mut().unwrap();
    environment.retain(|key, _| !key.contains("simulat"));
    kperf.write("planted/run.json", &report.to_string());
    let _ = run("report planted --by client -o table.json");
    let cells = &kperf.json("table.json")["experiment"]["rows"][0]["cells"];
    assert_eq!(
        cells["server_cpu_per_request"]["values"],
        json!([0.075]),
        "{cells}"
    );
}
