//! The basic workflow: run one plugin or profile against a target and report the results.

use std::collections::BTreeSet;

use kperf_tests::{kperf, report::validate, repository};
use serde_json::Value;

#[test]
fn the_first_command_of_the_readme() {
    let kperf = kperf!();
    let ran = kperf
        .run(&[
            "run",
            "--plugin",
            "quorum_list.wasm",
            "--sim",
            "--total",
            "1000",
        ])
        .expect(0);
    for part in [
        "1000 sent, 1000 succeeded, 0 failed",
        "response",
        "service",
        "achieved",
        "\nload generator ",
        "LIST /api/v1/pods?timeout=1m0s",
    ] {
        assert!(
            ran.stdout.contains(part),
            "`{part}` not found in\n{}",
            ran.stdout
        );
    }
}

#[test]
fn the_report_is_what_its_schema_says() {
    let kperf = kperf!();
    for (name, more) in [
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
        arguments.extend(more);
        kperf.run(&arguments).expect(0);
        let report = kperf.json(name);
        validate(&report);
        assert_eq!(report["overall"]["succeeded"], 300);
        assert_eq!(report["overall"]["response_time"]["count"], 300);
        assert_eq!(report["ended"], "completed");
        assert_eq!(report["plugins"][0]["name"], "stale_get");
    }
}

/// Like client-go, a load requests compression of large lists unless compression is disabled.
#[test]
fn large_lists_come_compressed() {
    let kperf = kperf!();
    let overall = |more: &[&str]| {
        let load = ["run", "--plugin", "quorum_list", "--sim", "--total", "20"];
        let output = ["--output", "json=r.json"];
        kperf.run(&[&load[..], &output, more].concat()).expect(0);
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
fn nine_kinds_in_kperfs_words() {
    let kperf = kperf!();
    let profile = repository().join("examples/profiles/nine-kinds.yaml");
    kperf
        .run(&[
            "runner",
            "run",
            "--config",
            profile.to_str().unwrap(),
            "--sim",
            "--result",
            "r.json",
        ])
        .expect(0);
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
        std::fs::read_to_string(repository().join("tests/nine-kinds.keys"))
            .unwrap()
            .lines()
            .map(str::to_owned)
            .collect();
    assert_eq!(keys, expected);
}

#[test]
fn raw_data_in_kperfs_words() {
    let kperf = kperf!();
    let profile = repository().join("examples/profiles/nine-kinds.yaml");
    let ran = kperf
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
        .expect(0);
    let result: Value = serde_json::from_str(&ran.stdout).expect("stdout should contain only JSON");
    let latencies: usize = result["aggregated"]["latenciesByURL"]
        .as_object()
        .unwrap()
        .values()
        .map(|latencies| latencies.as_array().unwrap().len())
        .sum();
    assert_eq!(latencies, 200);
}

#[test]
fn every_protocol_and_content_type() {
    let kperf = kperf!();
    // Flags, and the settings expected in the report: http, content_type, conns, clients, shards.
    for (more, settings) in [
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
        arguments.extend(more);
        kperf.run(&arguments).expect(0);
        let report = kperf.json("r.json");
        assert_eq!(report["overall"]["succeeded"], 200, "{more:?}");
        let said = ["http", "content_type", "conns", "clients", "shards"]
            .map(|name| report["phases"][0]["settings"][name].as_str().unwrap());
        assert_eq!(said, settings, "{more:?}");
    }
}

#[test]
fn a_seed_repeats_the_mix() {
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
            .expect(0);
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
    let share = first
        .iter()
        .find(|(name, _)| name.starts_with("LIST"))
        .unwrap()
        .1;
    assert!(
        (250..=350).contains(&share),
        "expected about 300 lists in 400 requests, got {share}"
    );
}

/// The summary prints a random seed too, so that the run can be reproduced.
#[test]
fn the_summary_says_the_seed() {
    let kperf = kperf!();
    let run = |more: &[&str]| {
        let ran = kperf
            .run(
                &[
                    &[
                        "run",
                        "--plugin",
                        "stale_get",
                        "--sim",
                        "--total",
                        "10",
                        "--output",
                        "json=r.json",
                    ][..],
                    more,
                ]
                .concat(),
            )
            .expect(0);
        let seed = kperf.json("r.json")["phases"][0]["settings"]["seed"]
            .as_str()
            .unwrap()
            .to_owned();
        assert!(
            ran.stdout.contains(&format!(", seed {seed}\n")),
            "seed {seed}:\n{}",
            ran.stdout
        );
        seed
    };
    assert_eq!(run(&["--seed", "7"]), "7");
    assert_ne!(run(&[]), run(&[]));
}

#[test]
fn specs_in_sequence() {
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
        .expect(0);
    let report = kperf.json("r.json");
    validate(&report);
    assert_eq!(report["phases"][0]["overall"]["sent"], 50);
    assert_eq!(report["phases"][1]["overall"]["sent"], 70);
    assert_eq!(report["overall"]["sent"], 120);
}

/// Ctrl-C stops the run early, and the partial results are still written.
#[test]
fn an_interrupt_keeps_the_results() {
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
    let _ = program.end().expect(130);
    let report = kperf.json("r.json");
    validate(&report);
    assert_eq!(report["ended"], "interrupted");
    assert!(report["overall"]["succeeded"].as_u64().unwrap() > 0);
}

/// Ctrl-C aborts the wait for a server that accepts connections but never responds.
#[test]
fn an_interrupt_is_heard_while_connecting() {
    let kperf = kperf!();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("https://{}", silent.local_addr().unwrap());
    let flags = ["--server-metrics=off", "--insecure-skip-tls-verify"];
    let run = ["run", "--plugin", "quorum_list", "--server", &server];
    let mut program = kperf.start(&[&run[..], &flags].concat());
    let _connection = silent.accept().unwrap();
    program.interrupt();
    let _ = program.end().expect(130);
}

#[test]
fn large_bodies_wait_for_windows_and_arrive_whole() {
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
        .expect(0);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["succeeded"], 100, "{report:#}");
}
