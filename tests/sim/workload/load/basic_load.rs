//! The basic workflow: run one plugin or profile against a target and report the results.

use std::collections::BTreeSet;

use kperf_tests::{kperf, repo_root, report_assertions::assert_matches_schema};
use serde_json::Value;

#[test]
fn closed_loop_prints_summary() {
    let kperf = kperf!();
    let output = kperf
        .run(&[
            "run",
            "--plugin",
            "quorum_list.wasm",
            "--sim",
            "--total",
            "1000",
        ])
        .assert_exit_code(0);
    for part in [
        "1,000 sent, 1,000 succeeded, 0 failed",
        "response",
        "service",
        "\nRate ",
        "\nLoad generator ",
        "LIST /api/v1/pods?timeout=1m0s",
    ] {
        assert!(
            output.stdout.contains(part),
            "`{part}` not found in\n{}",
            output.stdout
        );
    }
}

#[test]
fn json_report_matches_schema() {
    let kperf = kperf!();
    for (name, extra_args) in [
        ("open.json", &["--rate", "500", "--client", "8"][..]),
        ("closed.json", &["--client", "8", "--conns", "2"][..]),
        (
            "raw.json",
            &["--raw-data", "--output-set", "json.intervals=true"][..],
        ),
    ] {
        let output = format!("json={name}");
        let mut arguments = vec![
            "run",
            "--plugin",
            "stale_get",
            "--sim",
            "--total",
            "300",
            "--output",
            &output,
        ];
        arguments.extend(extra_args);
        kperf.run(&arguments).assert_exit_code(0);
        let report = kperf.json(name);
        assert_matches_schema(&report);
        assert_eq!(report["overall"]["succeeded"], 300);
        assert_eq!(report["overall"]["response_time"]["count"], 300);
        assert_eq!(report["ended"], "completed");
        assert_eq!(report["plugins"][0]["name"], "stale_get");
    }
}

/// Like client-go, a load requests compression of large lists unless compression is disabled.
#[test]
fn large_lists_are_compressed_by_default() {
    let kperf = kperf!();
    let overall = |extra_args: &[&str]| {
        let load = ["run", "--plugin", "quorum_list", "--sim=", "--total", "20"];
        let output = ["--output", "json=r.json"];
        kperf
            .run(&[&load[..], &output, extra_args].concat())
            .assert_exit_code(0);
        let overall = kperf.json("r.json")["overall"].take();
        let bytes = |value: &serde_json::Value| value.as_u64().unwrap();
        (
            bytes(&overall["received_bytes"]),
            bytes(&overall["counters"]["uncompressed_bytes"]),
        )
    };
    let (received, uncompressed) = overall(&[]);
    assert!(received * 2 < uncompressed, "{received} {uncompressed}");
    let plain = overall(&["--disable-compression"]);
    assert_eq!(plain, (uncompressed, uncompressed));
}

/// The result for the nine request types has kperf's envelope and exactly kperf's keys.
#[test]
fn runner_result_has_kperf_format_for_all_request_types() {
    let kperf = kperf!();
    let profile = repo_root().join("examples/profiles/nine-kinds.yaml");
    kperf
        .run(&[
            "runner",
            "run",
            "--config",
            profile.to_str().unwrap(),
            "--sim=",
            "--result",
            "r.json",
        ])
        .assert_exit_code(0);
    let result = kperf.json("r.json");
    let aggregated = &result["aggregated"];
    assert_eq!(result["perSpecResults"].as_array().unwrap().len(), 1);
    assert_eq!(aggregated["total"], 2000);
    assert!(
        aggregated.get("errorStats").is_none(),
        "{}",
        aggregated["errorStats"]
    );
    let percentiles: Vec<f64> = aggregated["percentileLatencies"]
        .as_array()
        .unwrap()
        .iter()
        .map(|pair| pair[0].as_f64().unwrap())
        .collect();
    assert_eq!(percentiles, [0.0, 0.5, 0.9, 0.95, 0.99, 1.0]);
    let keys: BTreeSet<String> = aggregated["percentileLatenciesByURL"]
        .as_object()
        .unwrap()
        .keys()
        .map(|key| {
            let (method, url) = key.split_once(' ').unwrap();
            let (server, path) =
                url.split_at("https://".len() + url["https://".len()..].find('/').unwrap());
            assert!(server.starts_with("https://127.0.0.1:"), "{server}");
            format!("{method} {{server}}{path}")
        })
        .collect();
    let expected: BTreeSet<String> =
        std::fs::read_to_string(repo_root().join("tests/nine-kinds.keys"))
            .unwrap()
            .lines()
            .map(str::to_owned)
            .collect();
    assert_eq!(keys, expected);
}

#[test]
fn raw_data_flag_prints_every_latency_in_kperf_format() {
    let kperf = kperf!();
    let profile = repo_root().join("examples/profiles/nine-kinds.yaml");
    let output = kperf
        .run(&[
            "runner",
            "run",
            "--config",
            profile.to_str().unwrap(),
            "--sim",
            "--raw-data",
            "--total",
            "200",
            "--rate",
            "0",
        ])
        .assert_exit_code(0);
    let result: Value =
        serde_json::from_str(&output.stdout).expect("stdout should contain only JSON");
    let latencies: usize = result["aggregated"]["latenciesByURL"]
        .as_object()
        .unwrap()
        .values()
        .map(|latencies| latencies.as_array().unwrap().len())
        .sum();
    assert_eq!(latencies, 200);
}

#[test]
fn report_records_protocol_content_type_and_concurrency() {
    let kperf = kperf!();
    // Flags, and the settings expected in the report: http, content_type, conns, clients, shards.
    for (flags, expected) in [
        (
            &["--disable-http2"][..],
            ["HTTP/1.1", "json", "1", "1", "1"],
        ),
        (
            &["--content-type", "protobuf"],
            ["HTTP/2", "protobuf", "1", "1", "1"],
        ),
        (
            &[
                "--disable-http2",
                "--conns",
                "3",
                "--client",
                "7",
                "--shards",
                "1",
            ],
            ["HTTP/1.1", "json", "3", "7", "1"],
        ),
        (
            &["--conns", "4", "--client", "16", "--shards", "2"],
            ["HTTP/2", "json", "4", "16", "2"],
        ),
    ] {
        let mut arguments = vec![
            "run",
            "--plugin",
            "quorum-get",
            "--sim",
            "--total",
            "200",
            "--output",
            "json=r.json",
        ];
        arguments.extend(flags);
        kperf.run(&arguments).assert_exit_code(0);
        let report = kperf.json("r.json");
        assert_eq!(report["overall"]["succeeded"], 200, "{flags:?}");
        let actual = ["http", "content_type", "conns", "clients", "shards"]
            .map(|name| report["phases"][0]["settings"][name].as_str().unwrap());
        assert_eq!(actual, expected, "{flags:?}");
    }
}

#[test]
fn same_seed_reproduces_request_mix() {
    let kperf = kperf!();
    let profile = kperf.write(
        "mix.yaml",
        "version: 1\nspecs:\n- total: 400\n  client: 4\n  requests:\n  \
         - {shares: 3, staleList: {version: v1, resource: nodes}}\n  \
         - {shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}\n",
    );
    let counts = |seed: &str| {
        kperf
            .run(&[
                "run",
                "--profile",
                profile.to_str().unwrap(),
                "--sim",
                "--seed",
                seed,
                "--output",
                "json=r.json",
            ])
            .assert_exit_code(0);
        let report = kperf.json("r.json");
        let series = report["series"].as_array().unwrap().clone();
        series
            .iter()
            .map(|series| {
                (
                    series["name"].as_str().unwrap().to_owned(),
                    series["sent"].as_u64().unwrap(),
                )
            })
            .collect::<Vec<_>>()
    };
    let first = counts("7");
    assert_eq!(first, counts("7"));
    assert_eq!(first.iter().map(|(_, sent)| sent).sum::<u64>(), 400);
    let lists = first
        .iter()
        .find(|(name, _)| name.starts_with("LIST"))
        .unwrap()
        .1;
    assert!(
        (250..=350).contains(&lists),
        "expected about 300 lists in 400 requests, got {lists}"
    );
}

/// The summary prints a random seed too, so that the run can be reproduced.
#[test]
fn summary_prints_seed() {
    let kperf = kperf!();
    let run = |extra_args: &[&str]| {
        let output = kperf
            .run(
                &[
                    &[
                        "run",
                        "--plugin",
                        "stale_get",
                        "-v",
                        "--sim",
                        "--total",
                        "10",
                        "--output",
                        "json=r.json",
                    ][..],
                    extra_args,
                ]
                .concat(),
            )
            .assert_exit_code(0);
        let seed = kperf.json("r.json")["phases"][0]["settings"]["seed"]
            .as_str()
            .unwrap()
            .to_owned();
        assert!(
            output.text().contains(&format!(", seed {seed} ")),
            "seed {seed}:\n{}",
            output.stdout
        );
        seed
    };
    assert_eq!(run(&["--seed", "7"]), "7");
    assert_ne!(run(&[]), run(&[]));
}

#[test]
fn specs_run_sequentially_as_separate_phases() {
    let kperf = kperf!();
    let profile = kperf.write(
        "two.yaml",
        "version: 1\nspecs:\n\
         - {total: 50, conns: 1, client: 1, requests: [{shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}]}\n\
         - {total: 70, rate: 500, conns: 1, client: 2, contentType: json, requests: [{shares: 1, staleGet: {version: v1, resource: nodes, name: node-2}}]}\n",
    );
    kperf
        .run(&[
            "run",
            "--profile",
            profile.to_str().unwrap(),
            "--sim",
            "--output",
            "json=r.json",
        ])
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    assert_eq!(report["phases"][0]["overall"]["sent"], 50);
    assert_eq!(report["phases"][1]["overall"]["sent"], 70);
    assert_eq!(report["overall"]["sent"], 120);
}

/// Ctrl-C stops the run early, and the partial results are still written.
#[test]
fn interrupt_keeps_partial_results() {
    let kperf = kperf!();
    let mut program = kperf.start_load(&[
        "run",
        "--plugin",
        "stale_get",
        "--sim",
        "--rate",
        "200",
        "--duration",
        "60",
        "--output",
        "json=r.json",
    ]);
    program.interrupt();
    let _ = program.wait().assert_exit_code(130);
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    assert_eq!(report["ended"], "interrupted");
    assert!(report["overall"]["succeeded"].as_u64().unwrap() > 0);
}

/// Ctrl-C aborts the wait for a server that accepts connections but never responds.
#[test]
fn interrupt_aborts_connecting_to_unresponsive_server() {
    let kperf = kperf!();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("https://{}", listener.local_addr().unwrap());
    let flags = ["--server-metrics=off", "--insecure-skip-tls-verify"];
    let args = ["run", "--plugin", "quorum_list", "--server", &server];
    let mut program = kperf.start(&[&args[..], &flags].concat());
    let _connection = listener.accept().unwrap();
    program.interrupt();
    let _ = program.wait().assert_exit_code(130);
}

#[test]
fn large_request_bodies_respect_http2_flow_control() {
    let kperf = kperf!();
    kperf
        .run(&[
            "run",
            "--plugin",
            "put",
            "--set",
            "version=v1",
            "--set",
            "resource=configmaps",
            "--set",
            "namespace=ns-0",
            "--set",
            "name=cm",
            "--set",
            "keySpaceSize=100",
            "--set",
            "payloadSize=300000",
            "--sim",
            "--total",
            "100",
            "--conns",
            "2",
            "--client",
            "16",
            "--output",
            "json=r.json",
        ])
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["succeeded"], 100, "{report:#}");
}
