//! The `markdown` exporter, and output to the job summary of GitHub Actions.

use std::fs;

use kperf_tests::{kperf, repo_root};

const LOAD: [&str; 6] = ["run", "--sim", "--plugin", "stale_get", "--total", "5"];

#[test]
fn stdout_has_only_the_markdown() {
    let thresholds = ["response p50 < 1h", "server_storage_size < 1"];
    let thresholds = thresholds.map(|threshold| ["--threshold", threshold]);
    let arguments = [
        &LOAD[..],
        thresholds.as_flattened(),
        &["--output", "markdown"],
    ]
    .concat();
    let markdown = kperf!().run(&arguments).assert_exit_code(3).stdout;
    assert!(
        markdown.starts_with("## ⚠️ INCONCLUSIVE: load test\n"),
        "{markdown}"
    );
    for expected in [
        "- **Requests:** 5 sent, 0 failed (0%)",
        "| ⚠️ NOT EVALUATED | `server_storage_size < 1` | no samples |",
        "| response (from scheduled send) |",
    ] {
        assert!(markdown.contains(expected), "{expected}: {markdown}");
    }
    assert!(markdown.ends_with("</sub>\n\n"), "{markdown}");
}

#[test]
fn summarises_every_kind_of_stored_report() {
    let kperf = kperf!();
    for (kind, heading, row) in [
        (
            "load",
            "COMPLETED: load test",
            "| service (from actual send) |",
        ),
        (
            "benchmark",
            "PASS: `pod_startup_latency`",
            "| `pod_startup` | 10 | 0 | 59.6 ms |",
        ),
        ("search", "PASS: search: 11.3 requests", "| `16/s again` |"),
        (
            "incident",
            "PASS: many informers start at once",
            " | 0.9× | 0 s |",
        ),
        (
            "network",
            "COMPLETED: `qperf_tcp`",
            "| `worker-2` | `worker-1` | `loopback` | 3.14 ±6.06 Gbit/s | 2 |",
        ),
    ] {
        let file = repo_root().join(format!(
            "tests/data/released/2026-12-26/reports/{kind}.json"
        ));
        let arguments = ["report", file.to_str().unwrap(), "--output", "markdown"];
        let markdown = kperf.run(&arguments).assert_exit_code(0).stdout;
        let first_line = markdown.lines().next().unwrap();
        assert!(first_line.contains(heading), "{markdown}");
        assert!(markdown.contains(row), "{row}: {markdown}");
    }
}

#[test]
fn appends_one_final_summary_per_run_to_the_job_summary() {
    let kperf = kperf!();
    // With a separate server, each run also writes a provisional report before its cleanup.
    let sim = kperf.start_sim(&[]);
    let job_summary = kperf.write("job-summary", "earlier text\n");
    let workload = "jobs: [{name: empty, jobType: delete, objects: [{kind: Namespace, labelSelector: {a: b}}]}]";
    kperf.write("a.yaml", workload);
    kperf.write("b.yaml", workload);
    let arguments = ["run", "a.yaml", "b.yaml", "--kubeconfig", sim.kubeconfig()];
    let output = kperf
        .command(&[&arguments[..], &["--output", "markdown=job-summary"]].concat())
        .env("GITHUB_STEP_SUMMARY", &job_summary)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = fs::read_to_string(job_summary).unwrap();
    assert!(text.starts_with("earlier text\n## ✅ PASS"), "{text}");
    assert_eq!(text.matches("\n## ").count(), 2, "{text}");
}
