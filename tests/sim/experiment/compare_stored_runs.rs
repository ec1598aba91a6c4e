//! `compare` with modified copies of a stored report: background traffic, the latency breakdown, and inconclusive
//! results.

use kperf_tests::{Kperf, ProcessOutput, kperf, repo_root, report_assertions::metric};
use serde_json::{Value, json};

/// Writes five runs to `before/` and five to `after/`. `edit` receives each report, whether the run is after the
/// change, and the run's deviation from the mean, from -2 to 2.
fn write_runs(edit: impl Fn(&mut Value, bool, f64)) -> Kperf {
    let kperf = kperf!();
    let text = std::fs::read_to_string(repo_root().join("tests/data/summary/load.json")).unwrap();
    for (side, directory) in ["before", "after"].into_iter().enumerate() {
        for (run, deviation) in [0.0, -2.0, 2.0, 1.0, -1.0].into_iter().enumerate() {
            let mut report: Value = serde_json::from_str(&text).unwrap();
            report["run_id"] = json!(format!("{directory}-{run}"));
            report["start_unix_us"] = json!(5 * side + run);
            let metrics = report["metrics"].as_array_mut().unwrap();
            metrics.retain(|metric| metric["name"] != "added_latency");
            edit(&mut report, side == 1, deviation);
            kperf.write(&format!("{directory}/{run}.json"), &report.to_string());
        }
    }
    kperf
}

fn compare(kperf: &Kperf, flags: &[&str]) -> ProcessOutput {
    kperf.run(&[&["compare", "before", "after", "-o", "out.json"], flags].concat())
}

/// Sets the p50 to 20 ms and the p99 to 200 ms, each multiplied by its factor.
fn set_latency(report: &mut Value, p50_factor: f64, p99_factor: f64) {
    let times = &mut report["phases"][0]["overall"]["response_time"];
    let percentiles = times["percentiles_ns"].as_object_mut().unwrap();
    for (name, value) in percentiles {
        let ns = if name.contains("99") {
            200e6 * p99_factor
        } else {
            20e6 * p50_factor
        };
        *value = json!(ns as u64);
    }
}

fn add_metric(report: &mut Value, name: &str, value: f64, labels: &Value) {
    let metric = json!({"name": name, "value": value, "unit": "seconds", "labels": labels});
    report["metrics"].as_array_mut().unwrap().push(metric);
}

/// Adds a server-side request count and its mean latency.
fn add_server_row(report: &mut Value, [counter, latency]: [&str; 2], mut labels: Value) {
    add_metric(report, counter, 500.0, &labels);
    labels["quantile"] = json!("mean");
    add_metric(report, latency, 0.002, &labels);
}

fn add_priority_level(report: &mut Value, level: &str, requests: f64) {
    let seconds = metric(report, "server_observed_time", &[]).unwrap();
    let labels = json!({"priority_level": level});
    add_metric(
        report,
        "server_queue_length",
        requests * 0.001 / seconds,
        &labels,
    );
    let labels = json!({"priority_level": level, "executed": "true", "quantile": "mean"});
    add_metric(report, "server_queue_wait", 0.001, &labels);
}

/// The p99 varies too much for the overall latency to show the regression, and 80 more rows would hide it in the p50.
#[test]
fn background_traffic_does_not_hide_a_regression() {
    let kperf = write_runs(|report, is_after, deviation| {
        let slowdown = if is_after { 1.52 } else { 1.0 };
        let noise = |std_dev: f64| (std_dev * deviation).exp();
        set_latency(report, slowdown * noise(0.06), noise(0.3));
        let etcd = ["server_etcd_requests", "server_etcd_latency"];
        for index in 0..40 {
            let resource = format!("background-{index}");
            let labels = json!({"verb": "PUT", "resource": resource});
            add_server_row(report, ["server_requests", "server_latency"], labels);
            add_server_row(
                report,
                etcd,
                json!({"operation": "update", "type": resource}),
            );
        }
        for operation in ["get", "update"] {
            let labels = json!({"operation": operation, "type": "namespaces"});
            add_server_row(report, etcd, labels);
        }
        add_priority_level(report, "global-default", 80.0);
        add_priority_level(report, "leader-election", 4.0);
    });
    let output = compare(&kperf, &[]).assert_exit_code(3);
    let expected = "regression: load p50 +52% (5 runs";
    assert!(output.text().contains(expected), "{}", output.stdout);
    let report = kperf.json("out.json");
    let metrics = report["metrics"].as_array().unwrap().iter();
    let mut server_rows: Vec<&str> = metrics
        .filter(|metric| metric["name"] == "before" && metric["labels"]["measure"] == "mean")
        .filter_map(|metric| metric["labels"]["number"].as_str())
        .collect();
    server_rows.sort_unstable();
    let expected = [
        "server: GET namespaces",
        "server: LIST nodes",
        "server: etcd namespaces get",
        "server: queue of global-default true",
    ];
    assert_eq!(server_rows, expected);
}

/// Writes runs in which the load's latency and the time of an etcd operation change by these factors.
fn write_changes(latency: f64, etcd: f64) -> Kperf {
    write_runs(|report, is_after, deviation| {
        let factor =
            |change: f64| (if is_after { change } else { 1.0 }) * (1.0 + deviation / 1000.0);
        set_latency(report, factor(latency), factor(latency));
        let mut labels = json!({"operation": "get", "type": "namespaces"});
        add_metric(report, "server_etcd_requests", 500.0, &labels);
        labels["quantile"] = json!("mean");
        add_metric(report, "server_etcd_latency", 0.002 * factor(etcd), &labels);
    })
}

#[test]
fn conclusion_and_rows_lead_with_the_measured_latency() {
    for (latency, etcd, code, conclusion, result) in [
        (
            1.0 / 32.0,
            1.0,
            0,
            "overall latency 32× lower and 2 more; no regression",
            "COMPLETED (overall latency 32× lower)",
        ),
        (
            1.0 / 32.0,
            1.4,
            3,
            "overall latency 32× lower and 2 more; regression",
            "FAIL (overall latency 32× lower, but 1 regression, exit code 3)",
        ),
        (
            1.002,
            1.4,
            3,
            "overall latency +0.2% (equivalent); regression",
            "FAIL (an internal latency +40%; 1 regression, exit code 3)",
        ),
        (
            1.002,
            0.6,
            0,
            "overall latency +0.2% (equivalent); improvement",
            "COMPLETED (no significant regression)",
        ),
    ] {
        let kperf = write_changes(latency, etcd);
        for mode in [&[][..], &["--history"]] {
            let output = compare(&kperf, mode).assert_exit_code(code);
            let text = output.text();
            assert!(
                text.contains(conclusion) && text.contains(result),
                "{}",
                output.stdout
            );
            // A report's rows start with the regressions.
            assert_eq!(kperf.json("out.json")["thresholds"][0]["passed"], code == 0);
            let before_etcd = text.split("server: etcd").next().unwrap();
            assert!(before_etcd.contains("overall latency"), "{}", output.stdout);
        }
    }
}

#[test]
fn only_machine_readable_outputs_have_the_released_row_names() {
    // The second comparison is inconclusive, so its rows are skipped test cases.
    for noise in [0.001, 0.3] {
        let kperf =
            write_runs(|report, _, deviation| set_latency(report, 1.0 + noise * deviation, 1.0));
        let outputs = ["-o", "out.md", "-o", "out.html", "-o", "junit=out.xml"];
        let terminal = compare(&kperf, &outputs).assert_exit_code(0).stdout;
        let read = |name| std::fs::read_to_string(kperf.path(name)).unwrap();
        for text in [terminal, read("out.md"), read("out.html")] {
            assert!(
                text.contains("overall latency") && !text.contains("all times together"),
                "{text}"
            );
        }
        assert!(read("out.xml").contains("all times together\""));
        let labels = [("number", "all times"), ("measure", "together")];
        assert!(metric(&kperf.json("out.json"), "change", &labels).is_some());
    }
}

#[test]
fn rate_of_a_component_metric_has_its_unit() {
    let kperf = write_runs(|report, is_after, _| {
        let labels =
            json!({"component": "etcd", "metric": "sent_bytes_total", "statistic": "rate"});
        let value = if is_after { 6144 } else { 2048 };
        let rate = json!({"name": "component_metric", "value": value, "unit": "bytes-per-second", "labels": labels});
        let instances = json!({"name": "component_instances", "value": 1, "unit": "count", "labels": {"component": "etcd"}});
        report["metrics"]
            .as_array_mut()
            .unwrap()
            .extend([instances, rate]);
    });
    for mode in [&[][..], &["--history"]] {
        let output = compare(&kperf, mode).assert_exit_code(0);
        let expected = "etcd: sent_bytes_total rate 2.00 KiB/s 6.00 KiB/s 3.0× higher";
        assert!(output.text().contains(expected), "{}", output.stdout);
    }
}

#[test]
fn informational_row_keeps_its_bound_and_is_not_counted() {
    for (bound, suffix) in [("partial", "incomplete"), ("at-most", "upper bound")] {
        let kperf = write_runs(|report, _, _| {
            let labels = json!({"component": "etcd", "statistic": "mean", "bound": bound});
            report["metrics"] = json!([
                {"name": "component_instances", "value": 1, "unit": "count", "labels": {"component": "etcd"}},
                {"name": "component_cpu", "value": 1, "unit": "cores", "labels": labels},
            ]);
        });
        let _ = compare(&kperf, &["-o", "out.html"]).assert_exit_code(0);
        let html = std::fs::read_to_string(kperf.path("out.html")).unwrap();
        assert!(html.contains(&format!("etcd: mean CPU ({suffix})")));
        let deciding = kperf.json("out.json")["thresholds"]
            .as_array()
            .unwrap()
            .len();
        assert!(html.contains(&format!("of {deciding} metrics")));
    }
}

#[test]
fn history_counts_informational_metrics_separately() {
    let kperf = write_runs(|report, is_after, deviation| {
        let factor = (if is_after { 3.0 } else { 1.0 }) + deviation / 100.0;
        set_latency(report, factor, factor);
        let metrics = report["metrics"].as_array_mut().unwrap();
        metrics.push(json!({"name": "component_instances", "value": 1, "unit": "count", "labels": {"component": "etcd"}}));
        // The table has 12 rows: 3 latencies, and 9 of the 13 rates that change. The other 2 rates are noisy.
        for index in 0..15 {
            let value = if index < 13 { factor } else { 3.0 + deviation };
            let name = format!("bytes_{index}_total");
            let labels = json!({"component": "etcd", "metric": name, "statistic": "rate"});
            metrics.push(json!({"name": "component_metric", "value": value, "unit": "bytes-per-second", "labels": labels}));
        }
    });
    let text = compare(&kperf, &["--history"]).assert_exit_code(3).text();
    for expected in [
        "4 more informational metrics changed",
        "2 more informational metrics inconclusive",
        "3 regressions",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

/// Writes runs whose latency doubles. `breakdown` returns the milliseconds in each component.
fn write_regression(breakdown: impl Fn(bool, f64) -> Vec<(&'static str, f64)>) -> Kperf {
    write_runs(|report, is_after, deviation| {
        let factor = (if is_after { 2.0 } else { 1.0 }) + deviation / 100.0;
        set_latency(report, factor, factor);
        for (component, ms) in breakdown(is_after, deviation) {
            let labels = json!({"load": "overall", "component": component});
            add_metric(report, "added_latency", ms / 1e3, &labels);
        }
    })
}

#[test]
fn regression_shows_its_breakdown_and_cause() {
    let kperf = write_regression(|is_after, deviation| {
        let (etcd, apiserver) = if is_after { (23.0, 17.0) } else { (5.0, 15.0) };
        vec![("etcd", etcd + deviation), ("apiserver", apiserver)]
    });
    let output = compare(&kperf, &["-o", "markdown=out.md"]).assert_exit_code(3);
    for expected in [
        "etcd 5.00 ms +18.0 ms 90%",
        "API server 15.0 ms +2.00 ms 10%",
        "mean latency (overall) +20.0ms, caused by etcd (90%)",
    ] {
        let text = output.text();
        assert!(text.contains(expected), "{expected}: {}", output.stdout);
    }
    let report = kperf.json("out.json");
    for (name, expected) in [
        ("baseline_latency", 0.005),
        ("added_latency", 0.018),
        ("latency_cause", 0.9),
    ] {
        let value = metric(&report, name, &[("load", "overall"), ("component", "etcd")]);
        assert!((value.unwrap() - expected).abs() < 1e-9, "{name}");
    }
    let exported = std::fs::read_to_string(kperf.path("out.md")).unwrap();
    assert!(exported.contains("API server"), "{exported}");
    let markdown = compare(&kperf, &["--markdown"]).stdout;
    let expected = "| etcd (cause) | 5.00 ms | +18.0 ms | 90% |";
    assert!(markdown.contains(expected), "{markdown}");

    // The breakdown adds no rows, so the intervals are the same without it.
    let plain = write_regression(|_, _| Vec::new());
    let _ = compare(&plain, &[]).assert_exit_code(3);
    assert_eq!(plain.json("out.json")["thresholds"], report["thresholds"]);

    let _ = compare(&kperf, &["--tolerance", "200%"]).assert_exit_code(0);
    assert_eq!(metric(&kperf.json("out.json"), "added_latency", &[]), None);
}

#[test]
fn no_cause_is_named_without_clear_evidence() {
    type Breakdown = fn(bool, f64) -> Vec<(&'static str, f64)>;
    let two_causes: Breakdown = |is_after, _| {
        let (etcd, webhook) = if is_after { (18.0, 12.0) } else { (5.0, 5.0) };
        vec![("etcd", etcd), ("webhook", webhook)]
    };
    let stall_in_one_run: Breakdown = |is_after, deviation| {
        let is_stalled = is_after && deviation > 1.5;
        vec![("etcd", if is_stalled { 105.0 } else { 5.0 })]
    };
    let no_server_metrics_before: Breakdown = |is_after, _| match is_after {
        false => vec![("client", 1.0), ("unattributed", 19.0)],
        true => vec![("client", 1.0), ("apiserver", 39.0)],
    };
    for breakdown in [two_causes, stall_in_one_run, no_server_metrics_before] {
        let kperf = write_regression(breakdown);
        let output = compare(&kperf, &[]).assert_exit_code(3);
        let expected = "+20.0ms, with no single cause identified";
        assert!(output.text().contains(expected), "{}", output.stdout);
        assert_eq!(metric(&kperf.json("out.json"), "latency_cause", &[]), None);
    }
}

#[test]
fn baseline_of_an_older_release_has_no_breakdown() {
    let kperf = write_regression(|is_after, _| Vec::from_iter(is_after.then_some(("etcd", 40.0))));
    let output = compare(&kperf, &[]).assert_exit_code(3);
    let expected = "the runs before the change have no latency breakdown";
    assert!(output.text().contains(expected), "{}", output.stdout);
    assert_eq!(metric(&kperf.json("out.json"), "added_latency", &[]), None);
}

#[test]
fn huge_regression_that_could_be_missed_is_unbounded() {
    for (noise, expected) in [(0.2, "up to"), (7.0, "any size")] {
        let kperf = write_runs(|report, _, deviation| {
            let factor = (noise * deviation).exp();
            set_latency(report, factor, factor);
        });
        let text = compare(&kperf, &[]).assert_exit_code(0).text();
        let words = Vec::from_iter(text.split_whitespace()).join(" ");
        let expected = format!("could have missed a regression of {expected}");
        assert!(words.contains(&expected), "{text}");
    }
}

#[test]
fn gate_passes_only_if_it_rules_out_a_regression() {
    let write_noisy_runs = |change: f64| {
        write_runs(|report, is_after, deviation| {
            let factor = (if is_after { change } else { 1.0 }) * (0.2 * deviation).exp();
            set_latency(report, factor, factor);
        })
    };
    let (slower, faster) = (write_noisy_runs(1.52), write_noisy_runs(0.6));
    for mode in [&[][..], &["--history"]] {
        let text = compare(&slower, mode).assert_exit_code(0).text();
        for expected in [
            "could have missed a regression of up to",
            "RESULT: COMPLETED",
        ] {
            assert!(text.contains(expected), "{text}");
        }
        let strict = [mode, &["--tolerance=5%"]].concat();
        let lenient = [&strict[..], &["--fail-on-inconclusive=false"]].concat();
        let _ = compare(&slower, &lenient).assert_exit_code(0);
        let output = compare(&slower, &strict).assert_exit_code(3);
        for expected in [
            "a regression cannot be ruled out in `load p50`, `load p99`.",
            "inconclusive: the runs vary too much to rule out a regression",
            "RESULT: INCONCLUSIVE (a regression cannot be ruled out, exit code 3)",
        ] {
            assert_eq!(
                output.text().matches(expected).count(),
                1,
                "{}",
                output.stdout
            );
        }
        // The metrics that are not in doubt keep their result.
        let rendered = kperf!().run(&["report", slower.path("out.json").to_str().unwrap()]);
        assert!(
            rendered.text().contains("PASS load error ratio"),
            "{rendered:?}"
        );
        let tolerant = [mode, &["--tolerance", "200%"]].concat();
        let text = compare(&slower, &tolerant).assert_exit_code(0).text();
        assert!(text.contains("ruled out a regression above"), "{text}");
        // It is unclear whether these runs are faster, but they are not slower.
        let output = compare(&faster, &strict).assert_exit_code(0);
        assert!(output.stdout.contains("inconclusive"), "{}", output.stdout);
    }
}

#[test]
fn noisy_tail_must_exclude_only_a_doubling_unless_a_tolerance_names_it() {
    for (change, noise, tolerance, code) in [
        (1.0, 0.1, "10%", 0),
        (1.0, 0.1, "p99 10%", 3),
        (1.0, 0.5, "10%", 3),
        (1.4, 0.005, "10%", 3),
    ] {
        let kperf = write_runs(|report, is_after, deviation| {
            let change = if is_after { change } else { 1.0 };
            set_latency(report, 1.0, change * f64::exp(noise * deviation));
        });
        let _ = compare(&kperf, &["--tolerance", tolerance]).assert_exit_code(code);
    }
}

#[test]
fn lighter_load_rules_out_nothing() {
    for (rate, code) in [("100", 0), ("10", 3)] {
        let kperf = write_runs(|report, is_after, _| {
            report["phases"][0]["settings"]["rate"] = json!(if is_after { rate } else { "100" });
        });
        for flags in [&["--tolerance=50%"][..], &["--tolerance=50%", "--history"]] {
            let _ = compare(&kperf, flags).assert_exit_code(code);
        }
    }
}

#[test]
fn gate_rules_out_one_percentage_point_of_errors() {
    // Each side has 400 requests. All failures are in one run.
    let write_failures = |before: u64, after: u64| {
        write_runs(|report, is_after, deviation| {
            let failures = if is_after { after } else { before };
            let failed = if deviation > 1.5 { failures } else { 0 };
            let overall = &mut report["phases"][0]["overall"];
            overall["succeeded"] = json!(80 - failed);
            overall["failed"] = json!(failed);
            overall["errors"] = json!({"http/429": failed});
        })
    };
    let strict = ["--tolerance", "20%"];
    for (before, after) in [(0, 1), (1, 0), (16, 0)] {
        let _ = compare(&write_failures(before, after), &strict).assert_exit_code(0);
    }
    let kperf = write_failures(0, 16);
    let output = compare(&kperf, &strict).assert_exit_code(3);
    let expected = "in `load error ratio`. Add runs, make them longer, or raise the tolerance with `--tolerance 'failed N%'`";
    assert!(output.text().contains(expected), "{}", output.stdout);
    let tolerant = ["--tolerance", "failed 20%"];
    let _ = compare(&kperf, &tolerant).assert_exit_code(0);
}
