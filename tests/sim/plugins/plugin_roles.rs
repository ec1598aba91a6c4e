//! The manifest keywords `x-role` and `x-query-files`, in built-in and third-party plugins.

use std::fs;

use kperf_tests::{Kperf, ProcessOutput, kperf, plugin_build, report_assertions::metric};

use crate::monitoring::server_metrics::prometheus::start_prometheus;

fn run(kperf: &Kperf, line: &str) -> ProcessOutput {
    kperf.run(&line.split(' ').collect::<Vec<_>>())
}

fn install(kperf: &Kperf, kind: &str) {
    fs::copy(plugin_build::scripted(kind), kperf.path("p.wasm")).unwrap();
    run(kperf, "plugin component p.wasm --output p.wasm").assert_exit_code(0);
    run(kperf, "plugin install ./p.wasm").assert_exit_code(0);
}

#[test]
fn bench_lists_installed_scenarios_after_builtin_ones_without_compiling() {
    let kperf = kperf!();
    install(&kperf, "benchmark");
    let cache = kperf.path("cache");
    let help = |arguments: &[&str]| {
        let mut command = kperf.command(arguments);
        let output = command.env("KPERF_CACHE_DIR", &cache).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let expected = "node10_job1_pod100 node10_job1_pod1k node100_job1_pod3k node100_job10_pod10k node100_pod10k \
                    list_configmaps cilium_cr_list read_update timeseries_replay scripted_benchmark";
    for flag in ["-h", "--help"] {
        let page = help(&["bench", flag]);
        let (_, list) = page.split_once("Scenarios:\n").unwrap();
        let names = list
            .lines()
            .map(str::trim)
            .take_while(|line| !line.is_empty());
        assert_eq!(
            names.collect::<Vec<_>>().join(" ").replace('-', "_"),
            expected
        );
    }
    assert!(help(&["bench", "read_update", "--help"]).contains("--total"));
    assert!(help(&["bench", "scripted-benchmark", "--help"]).contains("--note"));
    assert_eq!(fs::read_dir(&cache).map_or(0, Iterator::count), 0);

    let inspected = run(&kperf, "plugin inspect scripted-benchmark").assert_exit_code(0);
    assert!(
        inspected.stdout.contains("\nrole       scenario\n"),
        "{inspected:?}"
    );
}

#[test]
fn third_party_report_exporter_saves_only_complete_reports_and_never_replaces_inputs() {
    let kperf = kperf!();
    install(&kperf, "exporter");
    let outputs = "--output scripted-exporter=out --output pushgateway=http://127.0.0.1:1";
    // The server's message about the missing node is withheld from the exporter.
    for (path, has_fallback) in [("/version", false), ("/api/v1/nodes/absent", true)] {
        let workflow =
            format!("{{name: w, steps: [{{name: a, path: /version}}, {{name: b, path: {path}}}]}}");
        kperf.write(
            "p.yaml",
            &format!("{{version: 1, specs: [{{total: 1, requests: [{workflow}]}}]}}"),
        );
        let output = run(&kperf, &format!("run p.yaml --sim {outputs}"));
        output.assert_stderr_contains(&["output pushgateway: "]);
        let is_saved = output.stderr.contains("the report was saved to ");
        assert_eq!(is_saved, has_fallback, "{output:?}");
    }
    run(
        &kperf,
        "run --sim --plugin request --total 1 --output a.json",
    )
    .assert_exit_code(0);
    run(&kperf, "merge a.json --output scripted-exporter=a.json")
        .assert_exit_code(2)
        .assert_stderr_contains(&["would overwrite the input file"]);
    run(&kperf, "merge a.json --output a.json").assert_exit_code(0);
}

#[test]
fn exporters_convert_the_query_files_that_they_declare() {
    let (kperf, url) = (kperf!(), start_prometheus());
    install(&kperf, "exporter");
    let audit = |text: &str| {
        kperf.write("q.yaml", text);
        let flags = "--queries q.yaml --last 1h --output a.json";
        run(&kperf, &format!("audit --prometheus {url} {flags}"))
    };
    audit("probe: up").assert_exit_code(0);
    assert_eq!(metric(&kperf.json("a.json"), "my probe", &[]), Some(1.0));
    run(&kperf, "validate q.yaml").assert_exit_code(0);
    audit("probe: 1")
        .assert_exit_code(2)
        .assert_stderr_contains(&["q.yaml", "probe: expected a string"]);

    // The installed exporter also declares `expr`, but a built-in plugin takes precedence.
    for (severity, code) in [("warning", 0), ("critical", 3)] {
        let alert = "- expr: up == 0\n  description: '{{$labels.job}} is down'";
        audit(&format!("{alert}\n  severity: {severity}")).assert_exit_code(code);
        assert_eq!(metric(&kperf.json("a.json"), "is down", &[]), Some(1.0));
    }
    run(&kperf, "validate q.yaml").assert_exit_code(0);
}
