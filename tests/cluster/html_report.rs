//! The report of the `html` exporter in a real browser.

use std::{fs, process::Command};

use kperf_tests::{Kperf, kperf, repo_root, skip_without};
use serde_json::{Value, json};

/// The name of the executable on Debian.
const BROWSER: &str = "chromium";
/// Opens pages in frames, uses them, and writes its observations into its body.
const PROBE: &str = include_str!("html_report/probe.html");

#[test]
fn html_reports_fit_narrow_screens_show_values_and_load_nothing() {
    if skip_without(&[BROWSER]) {
        return;
    }
    let kperf = kperf!();
    let load = "run --plugin stale_get --set name=node-1 --sim --rate 30 --duration 3s \
                --output html=load.html --output json=load.json";
    let load: Vec<&str> = load.split(' ').collect();
    let threshold = ["--threshold", "response p50 < 1ns"];
    let _ = kperf
        .run(&[&load[..], &threshold].concat())
        .assert_exit_code(3);
    let reports = repo_root().join("tests/data/released/2026-12-26/reports");
    let stored = |name: &str| format!("{}/{name}.json", reports.display());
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

    // The charts over time show the first second with responses together, with the values of the JSON report.
    let page = &observations[0];
    let report = kperf.json("load.json");
    let is_inconclusive = report["answer"]["outcome"] == "no-answer";
    let result = if is_inconclusive {
        "INCONCLUSIVE"
    } else {
        "FAIL"
    };
    assert_eq!(page["result"], result, "{page:#}");
    let (interval, succeeded) = report["intervals"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|interval| Some((interval, interval["series"][0]["succeeded"].as_f64()?)))
        .find(|(_, succeeded)| *succeeded > 0.0)
        .unwrap();
    let rate = succeeded / (interval["length_ns"].as_f64().unwrap() / 1e9);
    let tooltip = page["mouse"][1].as_str().unwrap();
    let (time, shown_rate) = tooltip.split_once("succeeded").unwrap();
    assert!(time.contains(" UTC · "), "{tooltip}");
    assert!(
        (shown_rate.parse::<f64>().unwrap() - rate).abs() < 0.01,
        "{rate}: {tooltip}"
    );
    assert_eq!(page["keyboard"], page["mouse"], "{page:#}");

    let search = &observations[6];
    assert_eq!(search["firstRowAfterSorting"], "16/s", "{search:#}");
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
