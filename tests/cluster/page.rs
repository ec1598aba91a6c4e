//! The report of the `html` exporter in a real browser.

use std::process::Command;

use kperf_tests::{kperf, skip_without};

/// The name of the executable on Debian.
const BROWSER: &str = "chromium";

#[test]
fn a_page_opens_without_a_request_and_has_the_numbers_of_the_report() {
    if skip_without(&[BROWSER]) {
        return;
    }
    let kperf = kperf!();
    let load = ["run", "--plugin", "stale_get", "--set", "name=node-1"];
    let how = [
        "--sim",
        "--rate",
        "100",
        "--duration",
        "3s",
        "--threshold",
        "response p50 < 1ns",
    ];
    let outputs = ["--output", "html=page.html", "--output", "json=r.json"];
    let _ = kperf.run(&[&load[..], &how, &outputs].concat()).expect(3);

    let page = kperf.path("page.html");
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
    let ran = browser
        .arg(format!("file://{}", page.display()))
        .output()
        .unwrap();
    let (shown, said) = (
        String::from_utf8_lossy(&ran.stdout),
        String::from_utf8_lossy(&ran.stderr),
    );
    // The browser logs violations of the Content Security Policy, including any network request, to the console.
    assert!(!said.contains(":CONSOLE"), "{said}");
    assert!(shown.contains("default-src 'none'"), "{shown}");

    let report = kperf.json("r.json");
    let sent = report["overall"]["sent"].as_u64().unwrap();
    assert!(
        shown.contains(&format!("data-value=\"{sent}\"")),
        "{sent}: {shown}"
    );
    let p99_ns = report["overall"]["response_time"]["percentiles_ns"]["p99"]
        .as_u64()
        .unwrap();
    assert!(
        shown.contains(&format!("data-value=\"{p99_ns}\"")),
        "{p99_ns}: {shown}"
    );
    assert!(shown.contains("<h2>Threshold `response p50"), "{shown}");
}
