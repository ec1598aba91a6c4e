//! Watches on Kubernetes 1.37, which compresses them as one gzip member per flush.

use kperf_tests::{kperf, report_assertions::distribution};

#[test]
fn watch_lists_count_the_same_events_with_and_without_compression() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[
        "--kubernetes-version=1.37",
        "--objects=namespaces=1,configmaps=200",
    ]);
    let run = [
        "run",
        "--plugin=watch_list",
        "--total=5",
        "--output=json=r.json",
        "--kubeconfig",
        sim.kubeconfig(),
    ];
    for flags in [&[][..], &["--disable-http2"], &["--content-type=protobuf"]] {
        let [compressed, plain] = [&[][..], &["--disable-compression"]].map(|compression| {
            let _ = kperf
                .run(&[&run[..], flags, compression].concat())
                .assert_exit_code(0);
            let overall = &kperf.json("r.json")["overall"];
            assert_eq!(overall["succeeded"], 5, "{flags:?}: {overall}");
            let events = overall["counters"]["watch_events"].as_u64().unwrap();
            (events, overall["received_bytes"].as_u64().unwrap())
        });
        assert!(plain.0 >= 5 * 200, "{plain:?}");
        assert_eq!(compressed.0, plain.0, "{flags:?}");
        assert!(compressed.1 < plain.1, "{compressed:?} {plain:?}");
    }
}

#[test]
fn long_running_watches_receive_events_after_first_gzip_member() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--kubernetes-version=1.37"]);
    kperf.write(
        "p.yaml",
        r#"
version: 1
specs:
- rate: 100
  total: 200
  client: 10
  requests:
  - shares: 1
    patch: {version: v1, resource: configmaps, namespace: ns-1, name: cm, keySpaceSize: 5, patchType: merge,
            body: '{"data":{"k":"VALUE"}}', placeholder: VALUE}
  - {shares: 10, plugin: watch, config: {version: v1, resource: configmaps, namespace: ns-1, watchers: 3}}
"#,
    );
    let _ = kperf
        .run(&[
            "run",
            "p.yaml",
            "--yes",
            "--output=json=r.json",
            "--kubeconfig",
            sim.kubeconfig(),
        ])
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["failed"], 0);
    // Three watchers receive 197 writes each. The earliest and latest writes may be missed.
    let deliveries = &distribution(&report, "watch_delivery")["times"]["count"];
    assert!(
        (300..=591).contains(&deliveries.as_u64().unwrap()),
        "{deliveries}"
    );
}
