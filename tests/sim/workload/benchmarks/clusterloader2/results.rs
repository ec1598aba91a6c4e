//! The results of ClusterLoader2 tests in comparisons and in JUnit.

use kperf_tests::kperf;
use serde_json::{Value, json};

fn step(method: &str, params: &Value) -> Value {
    json!({"measurements": [{"method": method, "identifier": method, "params": params}]})
}

fn timer(action: &str) -> Value {
    step("Timer", &json!({"action": action, "label": "all"}))
}

#[test]
fn compare_detects_a_slower_timer() {
    let kperf = kperf!();
    let steps = ["start", "stop", "gather"].map(timer);
    kperf.write(
        "config.yaml",
        &json!({"name": "t", "steps": steps}).to_string(),
    );
    kperf
        .run(&["run", "config.yaml", "--sim=pods=0", "--output=r.json"])
        .assert_exit_code(0);
    let mut report = kperf.json("r.json");
    for (side, seconds) in [("before", 1.0), ("same", 1.0), ("slower", 3.0)] {
        for run in 0..5 {
            report["run_id"] = json!(format!("{side}-{run}"));
            let mut metrics = report["metrics"].as_array_mut().unwrap().iter_mut();
            let timer = metrics.find(|metric| metric["name"] == "timer").unwrap();
            timer["value"] = json!(seconds + f64::from(run) / 100.0);
            kperf.write(&format!("{side}/{run}.json"), &report.to_string());
        }
    }
    kperf
        .run(&["compare", "before", "same"])
        .assert_exit_code(0);
    let text = kperf.run(&["compare", "before", "slower"]).text();
    assert!(
        text.contains("RESULT: FAIL") && text.contains("timer"),
        "{text}"
    );
}

#[test]
fn unfinished_step_fails_its_junit_case() {
    let kperf = kperf!();
    let steps = [timer("start"), step("Sleep", &json!({"duration": "1h"}))];
    kperf.write(
        "config.yaml",
        &json!({"name": "t", "steps": steps}).to_string(),
    );
    // On a busy machine, the run may time out before its last step.
    let junit = ["--timeout=1s", "--timeout=20s"]
        .into_iter()
        .map(|timeout| {
            kperf
                .run(&[
                    "run",
                    "config.yaml",
                    "--sim=pods=0",
                    "--output=junit",
                    timeout,
                ])
                .stdout
        })
        .find(|junit| junit.contains("- Sleep\""))
        .unwrap();
    for (name, fails) in [("- Timer\"", false), ("- Sleep\"", true)] {
        let case = junit.split("<testcase").find(|case| case.contains(name));
        assert_eq!(case.unwrap().contains("<failure"), fails, "{junit}");
    }
}
