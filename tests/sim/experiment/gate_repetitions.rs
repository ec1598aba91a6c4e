//! A gate without `--repeat` repeats until it has decided.

use kperf_tests::{Kperf, ProcessOutput, kperf, synthetic_gates::Rates};

#[test]
fn gate_decides_with_five_percent_noise() {
    let equal = Rates::measure(200, 1.0, 0.05);
    assert!(equal.passed >= 90.0 && equal.failed <= 2.0, "{equal:?}");
    let slower = Rates::measure(200, 1.25, 0.05);
    assert!(slower.passed == 0.0 && slower.failed >= 90.0, "{slower:?}");
}

#[test]
fn gate_that_is_too_noisy_to_pass_still_confirms_a_large_regression() {
    let slower = Rates::measure(20, 2.0, 0.25);
    assert!(slower.passed == 0.0 && slower.failed >= 90.0, "{slower:?}");
}

fn gate(kperf: &Kperf, latencies: &str, flags: &[&str]) -> ProcessOutput {
    let command = format!(
        "run --plugin=stale_get --sim=pods=0,configmaps=0 --total=3 --client=3 --server-metrics=off \
         --vary=sim-faults={latencies} --results-dir=runs -o table.json"
    );
    let column = ["--column=response p50"];
    kperf.run(&[&Vec::from_iter(command.split(' '))[..], &column, flags].concat())
}

fn repetitions(kperf: &Kperf) -> usize {
    let table = kperf.json("table.json");
    table["experiment"]["rows"][0]["runs"]
        .as_array()
        .unwrap()
        .len()
}

#[test]
fn gate_stops_once_it_has_decided() {
    for (latencies, code, conclusion) in [
        (
            "latency=100ms,latency=101ms",
            0,
            "ruled out a regression above 100% in response p50",
        ),
        ("latency=50ms,latency=500ms", 3, "RESULT: FAIL"),
    ] {
        let kperf = kperf!();
        let output = gate(&kperf, latencies, &["--tolerance=100%"]).assert_exit_code(code);
        assert!(output.text().contains(conclusion), "{output:?}");
        assert!((3..20).contains(&repetitions(&kperf)));
    }
}

#[test]
fn gate_that_cannot_decide_stops_early_and_names_a_tolerance() {
    let kperf = kperf!();
    // All requests of a run fall into the same bucket, so no number of runs narrows the interval.
    let command = "run --plugin=stale_get --sim=pods=0,configmaps=0 --total=3 --client=3 --tolerance=5% \
        --vary=sim-faults=latency=210ms,latency=211ms --results-dir=runs -o table.json \
        --column=server_latency{verb=\"GET\",quantile=\"0.5\"}";
    let command = Vec::from_iter(command.split(' '));
    let output = kperf.run(&command).assert_exit_code(3);
    assert!(
        output
            .text()
            .contains("20 repetitions could decide --tolerance 'p50 "),
        "{output:?}"
    );
    assert_eq!(repetitions(&kperf), 5);

    // The stored runs have the same correction, and need no further run.
    let live = kperf.json("table.json")["answer"].clone();
    for command in [
        vec!["report", "runs", "-o", "table.json"],
        [&command[..], &["--resume"]].concat(),
    ] {
        let _ = kperf.run(&command).assert_exit_code(3);
        assert_eq!(kperf.json("table.json")["answer"], live);
        assert_eq!(repetitions(&kperf), 5);
    }
}
