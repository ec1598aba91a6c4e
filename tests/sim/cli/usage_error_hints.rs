//! What users of other tools type first: it is accepted, or the error names the right flag, key, plugin or metric.

use kperf_tests::{Kperf, ProcessOutput, kperf, repo_root};
use serde_json::{Value, json};

/// Runs a command line. Text between single quotes is one argument.
fn run(kperf: &Kperf, line: &str) -> ProcessOutput {
    let parts = line.split('\'').enumerate();
    let arguments: Vec<&str> = parts
        .flat_map(|(index, part)| match index % 2 {
            0 => part.split_whitespace().collect(),
            _ => vec![part],
        })
        .collect();
    kperf.run(&arguments)
}

const GET: &str = "{shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}";
const GET_SERIES: &str = "GET /api/v1/nodes/node-1?resourceVersion=0&timeout=1m0s";

fn profile(top_level: &str, spec: &str, request: &str) -> String {
    format!("{{version: 1, {top_level} specs: [{{{spec} requests: [{request}]}}]}}\n")
}

/// Writes the files that the command lines name. The `bad-` files have a threshold on an unknown metric.
fn with_files() -> Kperf {
    let kperf = kperf!();
    let load = profile("", "total: 3,", GET);
    let bad = profile("thresholds: ['latency p99 < 1s'],", "total: 3,", GET);
    kperf.write("load.yaml", &load);
    kperf.write(
        "saved.json",
        r#"{"schema": "kperf-host/report/v1", "run_id": "r1"}"#,
    );
    kperf.write("bad-load.yaml", &bad);
    kperf.write("group.yaml", &format!("count: 1\nloadProfile: {load}"));
    kperf.write("bad-group.yaml", &format!("count: 1\nloadProfile: {bad}"));
    kperf
}

/// Each row has a command line, and the text that its error must contain.
#[track_caller]
fn assert_rejected(kperf: &Kperf, code: i32, rows: &[(&str, &str)]) {
    let mut failures = Vec::new();
    for (line, expected) in rows {
        let output = run(kperf, line);
        let text = &output.stderr;
        let is_helpful =
            text.contains(expected) && !text.contains("as a value") && text.len() < 600;
        if output.code != Some(code) || !is_helpful {
            failures.push(format!(
                "{line}: expected {expected:?}, got {:?}\n{text}",
                output.code
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[rustfmt::skip]
fn flags_and_commands_of_other_tools_get_a_hint() {
    assert_rejected(&with_files(), 2, &[
        ("run load.yaml --sim -c 10", "'--client N'"),
        ("run load.yaml --sim -c10", "'--conns N'"),
        ("run load.yaml --sim -n 10", "'--total N'"),
        ("run load.yaml --sim -n Shop", "a namespace name has"),
        ("search load.yaml --sim -n Shop", "a namespace name has"),
        ("run load.yaml --sim -A", "'--set namespace=NAME'"),
        ("run load.yaml --sim -z 10s", "'--duration TIME'"),
        ("run load.yaml --sim -q 10", "'--rate N'"),
        ("run load.yaml --sim -rate=10", "two dashes: '--rate'"),
        ("run load.yaml --sim -duration 5s", "two dashes: '--duration'"),
        ("run load.yaml --sim --warmup 5s", "`warmUp: 10s`"),
        ("run load.yaml --sim --json", "'--output json'"),
        ("run load.yaml --sim --out json=r.json", "'--output json=FILE'"),
        ("run load.yaml --sim --distributed", "--runners N"),
        ("run load.yaml --sim --treshold x", "'--threshold'"),
        ("run -f load.yaml --sim", "`kperf-host run FILE`"),
        ("runner run --config load.yaml --sim -c 10", "'--client N'"),
        ("runner run --config load.yaml --sim --json", "'--result FILE'"),
        ("runner run load.yaml --sim", "'--config'"),
        ("search load.yaml --sim --qps 10", "--from and --to"),
        ("search load.yaml --sim --local 3", "--local --runners 3"),
        ("bench --local 3", "--local --runners 3"),
        ("bench list_configmaps --sim --local 3", "--local --runners 3"),
        ("bench list_configmaps --sim --qps 10", "'--rate N'"),
        ("bench list_configmaps --sim -n 10", "'--total N'"),
        ("rg run --sim --local 1 group.yaml", "'--runnergroup'"),
        ("rg run --sim --local 1 --runnergroup group.yaml --rate 5", "`loadProfile`"),
        ("rg run --sim --local 1 --runners 2 --runnergroup group.yaml", "contradicts --runners 2"),
        ("rg run --sim --local --runners 1001 --runnergroup group.yaml", "at most 1000"),
        ("rg status --sim -n load", "'--namespace NAME'"),
        ("net run --benchmark iperf3-tcp --duration 5s", "'--set KEY=VALUE'"),
        ("warmup --sim -n 10", "'--total N'"),
        ("validate load.yaml --json", "'--output json'"),
        ("plugin list --json", "'--output json'"),
        ("cleanup --sim r6926ab12-3f00aa", "'--run'"),
        ("cleanup --sim --all", "'--list' lists the runs"),
        ("cleanup --sim", "<--list|--run <ID>>"),
        ("cleanup --sim --list --cleanup-timeout 1m", "'--timeout TIME'"),
        ("run load.yaml --sim --dry-run=client", "write only '--dry-run'"),
        ("bench list_configmaps --sim --dry-run=server", "write only '--dry-run'"),
        ("attack", "`kperf-host run`"),
        ("plot report.json", "`kperf-host report`"),
    ]);
}

#[test]
#[rustfmt::skip]
fn usage_lines_have_no_unrelated_flags() {
    assert_rejected(&with_files(), 2, &[
        ("run load.yaml --sim --as alice", "kperf-host run [OPTIONS] [FILE]...\n"),
        ("run load.yaml --sim --dry-run=client", "kperf-host run [OPTIONS] [FILE]...\n"),
        ("check --sim --rate 100", "kperf-host check [OPTIONS]\n"),
        ("plugin list --jsno", "kperf-host plugin list [OPTIONS]\n"),
    ]);
}

#[test]
#[rustfmt::skip]
fn peak_memory_gets_a_hint() {
    let hint = r#"server_memory{when="max"}"#;
    assert_rejected(&with_files(), 2, &[
        ("run load.yaml --sim --threshold 'server_memory max < 1GiB'", hint),
        ("run load.yaml --sim --repeat 2 --column 'server_memory max'", hint),
    ]);
}

#[test]
fn guard_overrides_are_never_suggested_for_their_spelling() {
    let kperf = with_files();
    for (line, guard_override) in [
        ("cleanup --sim --all", "--allow"),
        ("check --sim --all", "--allow"),
        ("run load.yaml --sim --all", "--allow"),
        ("run load.yaml --sim --yess", "'--yes'"),
        ("run load.yaml --sim --insecure-tls", "--insecure-skip"),
        ("plugin install hot-pods --forced", "'--force'"),
    ] {
        let stderr = run(&kperf, line).assert_exit_code(2).stderr;
        assert!(!stderr.contains(guard_override), "{line}: {stderr}");
    }
}

#[test]
fn k6_script_gets_a_hint() {
    let kperf = kperf!();
    kperf.write(
        "script.js",
        "import http from 'k6/http';\nexport default function () {}\n",
    );
    run(&kperf, "run script.js --sim")
        .assert_exit_code(2)
        .assert_stderr_contains(&["script.js", "k6 scripts", "`kperf-host new load`"]);
}

#[test]
fn request_keys_outside_request_get_one_error() {
    let kperf = kperf!();
    let entry = "{shares: 1, verb: list, manifest: {apiVersion: v1, kind: Pod}}";
    kperf.write("load.yaml", &profile("", "", entry));
    let stderr = run(&kperf, "validate load.yaml").assert_exit_code(2).stderr;
    let expected = "specs[0].requests[0]: nest `verb` and `manifest` under `request`";
    assert!(stderr.contains(expected), "{stderr}");
    assert!(!stderr.contains("unknown key"), "{stderr}");
}

#[test]
#[rustfmt::skip]
fn misplaced_and_malformed_values_are_explained() {
    assert_rejected(&with_files(), 2, &[
        ("run quorum_list --sim", "`kperf-host run --plugin quorum_list`"),
        ("run saved.json --sim", "`kperf-host report`"),
        ("run ./mine.wasm --sim", "`kperf-host run --plugin ./mine.wasm`"),
        ("search quorum_list --sim", "`kperf-host search --plugin quorum_list`"),
        ("run --plugin load.yaml --sim", "`kperf-host run load.yaml`"),
        ("run https://127.0.0.1:1/secret --sim", "https://127.0.0.1:1 is a URL"),
        ("run load.yaml --sim --rate 100/d", "100/s or 600/m"),
        ("run load.yaml --sim --rate 100/0s", "100/s or 600/m"),
        ("run --plugin quorum_list --sim --set labelSelector=a=b", "did you mean `selector`?"),
        ("run --plugin quorum_list --sim --set pageSize=5", "did you mean `limit`?"),
        ("bench list_configmaps --sim --dry-run --duration 500ms", "duration"),
    ]);
}

#[test]
#[rustfmt::skip]
fn unknown_plugins_get_suggestions_of_the_right_kind() {
    assert_rejected(&with_files(), 5, &[
        ("run --plugin list --sim", "`kperf-host plugin list`"),
        ("run --plugin get --sim", "did you mean `stale_get` or `quorum_get`"),
        ("run --plugin jsn --sim", "no such file or built-in plugin"),
        ("run load.yaml --sim -o jsn", "did you mean `json`?"),
        ("run load.yaml --sim -o yaml", "one of: csv, html, json,"),
        ("run load.yaml --sim -o kube", "did you mean `kube_burner_json`?"),
        ("run load.yaml --sim -o results.txt", "--output json=results.txt"),
        ("bench burner --sim", "did you mean `kube_burner`?"),
        ("net run --benchmark iperf3", "did you mean `iperf3_tcp`?"),
    ]);
}

#[test]
fn thresholds_that_cannot_match_are_rejected_before_the_run() {
    let kperf = with_files();
    let rows = [
        ("latency p99 < 100ms", "`response p99 < 100ms`"),
        ("http_req_duration p95 < 1s", "`response p99 < 100ms`"),
        ("p99 < 100ms", "`response p99 < 100ms`"),
        ("error_rate < 1%", "`errors ratio < 1%`"),
        ("rps > 5", "`achieved_rate >= 100`"),
        ("achieved_rte > 5", "did you mean `achieved_rate`?"),
        ("achieved_rate p99 < 1s", "remove the statistic"),
        ("watch_delivery < 1s", "needs a statistic"),
        ("p(95)<500", "`response p95 < 500ms`"),
        ("response avg<200", "`response mean < 200ms`"),
        ("http_req_failed rate<0.01", "`errors ratio < 1%`"),
        ("server_latency p99 < 1s", "quantile=\"0.99\""),
        ("server_latncy < 1s", "did you mean `server_latency`?"),
        ("server_latency{method=\"GET\"} < 1s", "no label `method`"),
        ("nonsense > 5", "docs/reference/metrics.md"),
        ("dropped{phase=\"load\"} == 0", "no label `phase`"),
        ("response{verb=\"GET\"} p99 < 1s", "no label `verb`"),
        ("response{series=\"GET nodes\"} p99 < 1s", GET_SERIES),
        ("\"GET nodes\" errors count == 0", GET_SERIES),
    ]
    .map(|(threshold, expected)| {
        (
            format!("run load.yaml --sim --threshold '{threshold}'"),
            expected,
        )
    });
    let mut rows: Vec<_> = rows
        .iter()
        .map(|(line, text)| (line.as_str(), *text))
        .collect();
    let other_commands = [
        "search load.yaml --sim --threshold 'latency p99 < 1s'",
        "runner run --sim --config bad-load.yaml",
        "rg run --sim --local --runnergroup bad-group.yaml",
    ];
    rows.extend(other_commands.map(|line| (line, "`response p99 < 100ms`")));
    assert_rejected(&kperf, 2, &rows);
}

#[test]
fn thresholds_select_a_series_by_name_or_by_label() {
    let kperf = with_files();
    let short_timeout = GET_SERIES.replace("1m0s", "30s");
    for (flags, series) in [("", GET_SERIES), ("--request-timeout 30s", &short_timeout)] {
        let line = format!(
            "run load.yaml --sim {flags} -o report.json --threshold '\"{series}\" response count == 3' \
             --threshold 'response{{series=\"{series}\"}} count == 3'"
        );
        let output = run(&kperf, &line);
        assert_ne!(output.code, Some(2), "{}", output.stderr);
        let thresholds = &kperf.json("report.json")["thresholds"];
        let measured = [0, 1].map(|index| thresholds[index]["measured"].as_f64());
        assert_eq!(measured, [Some(3.0); 2]);
    }
}

#[test]
fn profile_keys_of_other_tools_get_a_hint() {
    let kperf = kperf!();
    let list = "{shares: 1, staleList: {version: v1, resource: pods, labelSelector: a=b}}";
    let weighted = GET.replace("shares", "weight");
    for (top_level, spec, request, expected) in [
        ("", "qps: 5,", GET, "did you mean `rate`?"),
        ("", "vus: 5,", GET, "did you mean `client`?"),
        ("", "clients: 5,", GET, "did you mean `client`?"),
        ("", "connections: 5,", GET, "did you mean `conns`?"),
        ("", "iterations: 5,", GET, "did you mean `total`?"),
        ("warm_up: 5,", "", GET, "did you mean `warmUp`?"),
        ("", "", list, "did you mean `selector`?"),
        ("", "", &weighted, "did you mean `shares`?"),
        ("", "duration: 2 days,", GET, "such as 500ms or 1m30s"),
        ("", "rate: 5/d,", GET, "100/s or 600/m"),
    ] {
        kperf.write("load.yaml", &profile(top_level, spec, request));
        assert_rejected(&kperf, 2, &[("validate load.yaml", expected)]);
    }
}

#[test]
fn profiles_accept_units() {
    let kperf = kperf!();
    for (top_level, spec, expected) in [
        ("", "duration: 2s,", "duration: 2\n"),
        ("", "duration: 1m30s,", "duration: 90\n"),
        ("", "duration: 500ms,", "duration: 0.5\n"),
        ("", "duration: 0.5,", "duration: 0.5\n"),
        ("warmUp: 1m,", "", "warmUp: 60\n"),
        ("", "rate: 100/s,", "rate: 100.0\n"),
        ("", "rate: 600/m,", "rate: 10.0\n"),
        ("", "rate: 50/100ms,", "rate: 500.0\n"),
    ] {
        kperf.write("load.yaml", &profile(top_level, spec, GET));
        let shown = run(&kperf, "validate --show load.yaml").assert_exit_code(0);
        assert!(shown.stdout.contains(expected), "{spec}: {}", shown.stdout);
    }
}

#[test]
#[rustfmt::skip]
fn flags_accept_aliases_and_units() {
    let kperf = with_files();
    let load = profile("", "", GET);
    kperf.write("group.yaml", &format!("count: 1\nreadyTimeout: 1m30s\nloadProfile: {load}"));
    let log = std::fs::read_to_string(repo_root().join("examples/audit-logs/trace.txt")).unwrap();
    kperf.write("trace.txt", &log);
    // Each row has a command line, and the same command line with the original flags and plain numbers.
    for (typed, plain) in [
        ("run load.yaml --qps 600/m --requests 7 --concurrency 3 --connections 2", "run load.yaml --rate 10 --total 7 --client 3 --conns 2"),
        ("run load.yaml --rps 100/s --iterations 7 --vus 3", "run load.yaml --rate 100 --total 7 --client 3"),
        ("run load.yaml --rate 100rps --clients 3 --sim-faults 5xx=10%", "run load.yaml --rate 100 --client 3"),
        ("run trace.txt --speed 50%", "run trace.txt --speed 0.5"),
        ("run --plugin watch --total 1 --set holdSeconds=1m30s", "run --plugin watch --total 1 --set holdSeconds=90"),
        ("run --plugin post_del --set deleteRatio=25%", "run --plugin post_del --set deleteRatio=0.25"),
        ("search load.yaml --from 600/m --to 100/s --precision 25%", "search load.yaml --from 10 --to 100 --precision 25"),
        ("bench list_configmaps --configmap-amount 1 --rate 600/m --duration 1m", "bench list_configmaps --configmap-amount 1 --rate 10 --duration 60"),
    ] {
        // The lines that describe the load, without run IDs and ports.
        let plan = |line: &str| -> Vec<String> {
            let output = run(&kperf, &format!("{line} --sim --dry-run")).assert_exit_code(0);
            let lines = output.stdout.lines().chain(output.stderr.lines());
            lines.filter(|line| line.contains("/s") && !line.contains("://")).map(str::to_owned).collect()
        };
        assert_eq!(plan(typed), plan(plain), "{typed}");
    }
    let _ = run(&kperf, "validate group.yaml").assert_exit_code(0);
    let _ = run(&kperf, "data configmap add set --sim --total 1 --rate 6000/m").assert_exit_code(0);
}

#[test]
fn output_format_follows_the_extension() {
    let kperf = with_files();
    let line = "run load.yaml --sim -o r.json -o r.html -o r.csv -o out/r.xml -o r.md";
    let _ = run(&kperf, line).assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["overall"]["sent"], 3);
    for (file, expected) in [
        ("r.html", "<html"),
        ("r.csv", ","),
        ("out/r.xml", "<testsuite"),
        ("r.md", "|"),
    ] {
        let text = std::fs::read_to_string(kperf.path(file)).unwrap();
        assert!(text.contains(expected), "{file}: {text}");
    }
}

#[test]
fn rg_run_accepts_local_and_runners_flags() {
    let kperf = with_files();
    for (flags, sent) in [("--local --runners 2", 6), ("--local", 3)] {
        let line = format!("rg run {flags} --sim --runnergroup group.yaml -o group.json");
        let _ = run(&kperf, &line).assert_exit_code(0);
        let report: Value = kperf.json("group.json");
        assert_eq!(report["overall"]["sent"], json!(sent), "{flags}");
    }
}

const OPERATOR: &str = "operator: test\ncount: 1\nready: {field: /metadata/uid}\n\
    manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}}\n";

#[test]
#[rustfmt::skip]
fn errors_for_unknown_keys_know_the_common_keys() {
    let kperf = with_files();
    let load = profile("", "total: 3,", GET);
    kperf.write("unknown.yaml", &format!("{OPERATOR}zzzzzz: 1\n"));
    kperf.write("misspelt.yaml", &format!("{OPERATOR}treshold: []\n"));
    kperf.write("nested.yaml", &OPERATOR.replace("field:", "setup: 1, field:"));
    kperf.write("scenario.yaml", "zzzzzz: 1\n");
    kperf.write("group.yaml", &format!("count: 1\nzzzzzz: 1\nloadProfile: {load}"));
    assert_rejected(&kperf, 2, &[
        ("validate unknown.yaml", "experiment, failed, file, gone, grants, idle, lifetime, manifest, metrics, milestones, observe, observedGeneration, operator,"),
        ("validate misspelt.yaml", "did you mean `thresholds`?"),
        ("validate nested.yaml", "expected one of absent, allOf, anyOf, child, condition, equals, field"),
        // Without `x-common-keys`, a file has only two of them.
        ("run --plugin read_update --config scenario.yaml --sim", "duration, grants, rate,"),
        ("run --plugin read_update --config scenario.yaml --sim", "runners, thresholds, total"),
        ("validate group.yaml", "variables, setup, observe, thresholds, experiment"),
    ]);
}

#[test]
fn load_flag_sets_the_key_of_a_benchmark() {
    let kperf = kperf!();
    kperf.write(
        "o.yaml",
        &format!("{OPERATOR}variables: {{rate: 120}}\nrate: $rate/m\n"),
    );
    for (flags, expected) in [
        ("", "at 2 per second"),
        ("--rate 7", "at 7 per second"),
        ("--rate 7 --vary rate=60,180 --lenient", "at 3 per second"),
        ("--qps 300/m --set rate=60 --lenient", "at 5 per second"),
    ] {
        let output = run(&kperf, &format!("run o.yaml --sim --dry-run {flags}"));
        let output = output.assert_exit_code(0);
        assert!(output.text().contains(expected), "{flags}: {output:?}");
    }
    assert_rejected(
        &kperf,
        2,
        &[
            ("run o.yaml --sim --rate 5 --total 5", "has no key `total`"),
            ("run o.yaml --sim --rate 5 --live", "--live applies only to"),
            ("run o.yaml --sim --rate=-1", "`/rate`: must be at least 0"),
        ],
    );
}
