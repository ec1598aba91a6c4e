//! The report of the `html` exporter in a real browser.

use std::{fs, process::Command};

use kperf_tests::{Kperf, kperf, repo_root, require_programs};
use serde_json::{Value, json};

/// The name of the executable on Debian.
const BROWSER: &str = "chromium";
/// Opens pages in frames, uses them, and writes its observations into its body.
const PROBE: &str = include_str!("html_report/probe.html");

#[test]
#[ignore = "needs chromium"]
fn html_reports_fit_narrow_screens_show_values_and_load_nothing() {
    require_programs(&[BROWSER]);
    let kperf = kperf!();
    let reports = repo_root().join("tests/data/released/2026-12-26/reports");
    let stored = |name: &str| format!("{}/{name}.json", reports.display());
    let load = failed_three_second_load(&stored("load"));
    fs::write(kperf.path("load.json"), load.to_string()).unwrap();
    let _ = kperf
        .run(&["report", "load.json", "--output", "html=load.html"])
        .assert_exit_code(3);
    for name in ["benchmark", "incident", "search", "network"] {
        let output = format!("html={name}.html");
        let _ = kperf
            .run(&["report", &stored(name), "--output", &output])
            .assert_exit_code(0);
    }
    let after = stored("benchmark");
    let before = after.replace("2026-12-26/reports", "2026-12-24/reports");
    let compare = ["compare", &before, &after, "--output", "html=compare.html"];
    let _ = kperf.run(&compare).assert_exit_code(3);

    let names = [
        "load",
        "benchmark",
        "incident",
        "search",
        "network",
        "compare",
    ];
    let observations = probe(&kperf, &names);
    assert_eq!(observations.len(), 2 * names.len());
    for page in &observations {
        assert_eq!(page["overflow"], 0, "{page:#}");
        assert_eq!(page["requests"], 0, "{page:#}");
        assert_eq!(page["rowsWithHoles"], 0, "{page:#}");
        assert_ne!(page["mouse"], json!([]), "{page:#}");
        assert_eq!(page["touch"], page["mouse"], "{page:#}");
        assert_eq!(page["afterLeaving"], json!([]), "{page:#}");
    }

    // The charts over time show the first second together, with the values of the JSON report.
    let page = &observations[0];
    assert_eq!(page["result"], "FAIL", "{page:#}");
    let interval = &load["intervals"][0];
    let succeeded = interval["series"][0]["succeeded"].as_f64().unwrap();
    let rate = succeeded / (interval["length_ns"].as_f64().unwrap() / 1e9);
    let tooltip = page["mouse"][1].as_str().unwrap();
    let (time, shown_rate) = tooltip.split_once("succeeded").unwrap();
    assert!(time.contains(" UTC · "), "{tooltip}");
    assert!(
        (shown_rate.parse::<f64>().unwrap() - rate).abs() <= rate * 0.005,
        "{rate}: {tooltip}"
    );
    assert_eq!(page["keyboard"], page["mouse"], "{page:#}");

    let search = &observations[6];
    assert_eq!(search["firstRowAfterSorting"], "16/s", "{search:#}");
}

/// Reads a stored load of one interval, repeats the interval for three seconds, and adds a failed threshold.
fn failed_three_second_load(path: &str) -> Value {
    let mut report: Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    let first = &report["intervals"][0];
    let start_us = first["start_unix_us"].as_u64().unwrap();
    let intervals = [0_u64, 1, 2].map(|index| {
        let mut interval = first.clone();
        interval["index"] = json!(index);
        interval["start_unix_us"] = json!(start_us + index * 1_000_000);
        interval["length_ns"] = json!(1_000_000_000_u64);
        interval
    });
    report["intervals"] = json!(intervals);
    report["length_ns"] = json!(3_000_000_000_u64);
    report["phases"][0]["length_ns"] = json!(3_000_000_000_u64);
    let p50_ns = &report["overall"]["response_time"]["percentiles_ns"]["p50"];
    let p50_seconds = p50_ns.as_f64().unwrap() / 1e9;
    report["thresholds"] = json!([{
        "expression": "response p50 < 1ms",
        "measured": p50_seconds,
        "limit": 0.001,
        "unit": "seconds",
        "passed": false,
    }]);
    report["answer"] = json!({"outcome": "missed", "message": "1 of 1 thresholds failed"});
    report
}

/// Returns the observations for each page, at 400 and at 1280 pixels.
fn probe(kperf: &Kperf, names: &[&str]) -> Vec<Value> {
    let read = |name| fs::read_to_string(kperf.path(&format!("{name}.html"))).unwrap();
    let pages: Vec<Value> = names.iter().map(|name| json!([name, read(name)])).collect();
    let pages = json!(pages).to_string().replace('<', "\\u003c");
    let probe = kperf.write("probe.html", &PROBE.replace("PAGES_AS_JSON", &pages));
    let mut browser = Command::new(BROWSER);
    browser
        .args([
            "--headless",
            "--disable-gpu",
            "--no-first-run",
            "--disable-sync",
        ])
        .args([
            "--disable-background-networking",
            "--disable-component-update",
        ])
        .args(["--enable-logging=stderr", "--dump-dom"])
        .arg(format!(
            "--user-data-dir={}",
            kperf.path("browser").display()
        ));
    if nix::unistd::geteuid().is_root() {
        // Chromium does not start as root without this flag.
        browser.arg("--no-sandbox");
    }
    let output = browser
        .arg(format!("file://{}", probe.display()))
        .output()
        .unwrap();
    let (dom, stderr) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    // The console shows script errors and violations of the Content Security Policy, such as any network request.
    assert!(!stderr.contains(":CONSOLE"), "{stderr}");
    let (_, observations) = dom.split_once("<body>").expect(&stderr);
    let (observations, _) = observations.split_once("</body>").unwrap();
    serde_json::from_str(observations).unwrap()
}
