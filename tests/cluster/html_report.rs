//! The report of the `html` exporter in a real browser.

use std::process::Command;

use kperf_tests::{kperf, skip_without};

/// The name of the executable on Debian.
const BROWSER: &str = "chromium";

#[test]
fn html_report_is_self_contained_and_matches_json() {
    if skip_without(&[BROWSER]) {
        return;
    }
    let kperf = kperf!();
    let load_args = ["run", "--plugin", "stale_get", "--set", "name=node-1"];
    let run_args = [
        "--sim",
        "--rate",
        "100",
        "--duration",
        "3s",
        "--threshold",
        "response p50 < 1ns",
    ];
    let outputs = ["--output", "html=page.html", "--output", "json=r.json"];
    let _ = kperf
        .run(&[&load_args[..], &run_args, &outputs].concat())
        .assert_exit_code(3);

    let html_file = kperf.path("page.html");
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
        .arg(format!("file://{}", html_file.display()))
        .output()
        .unwrap();
    let (dom, stderr) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    // The browser logs violations of the Content Security Policy, including any network request, to the console.
    assert!(!stderr.contains(":CONSOLE"), "{stderr}");
    assert!(dom.contains("default-src 'none'"), "{dom}");

    let report = kperf.json("r.json");
    let sent = report["overall"]["sent"].as_u64().unwrap();
    assert!(
        dom.contains(&format!("data-value=\"{sent}\"")),
        "{sent}: {dom}"
    );
    let p99_ns = report["overall"]["response_time"]["percentiles_ns"]["p99"]
        .as_u64()
        .unwrap();
    assert!(
        dom.contains(&format!("data-value=\"{p99_ns}\"")),
        "{p99_ns}: {dom}"
    );
    assert!(dom.contains("<h2>Threshold `response p50"), "{dom}");
}
