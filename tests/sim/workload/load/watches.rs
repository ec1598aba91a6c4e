//! Watches as load: event delivery latency, slow clients, and kubelet watches.

use kperf_tests::{kperf, report_assertions::distribution};
use serde_json::{Value, json};

/// ConfigMap patches, ten watches of those ConfigMaps, and one slow watch that reads 2000 bytes per second.
const PROFILE: &str = r#"
version: 1
specs:
- rate: 200
  duration: 3
  conns: 2
  client: 40
  requests:
  - shares: 80
    patch: {version: v1, resource: configmaps, namespace: ns-1, name: cm, keySpaceSize: 5, patchType: merge,
            body: '{"data":{"k":"VALUE"}}', placeholder: VALUE}
  - {shares: 10, plugin: watch, config: {version: v1, resource: configmaps, namespace: ns-1, watchers: 10}}
  - {shares: 10, plugin: watch, config: {version: v1, resource: configmaps, watchers: 1, bytesPerSecond: 2000}}
"#;

/// Returns the first series whose name starts with `name`.
#[track_caller]
fn series<'a>(report: &'a Value, name: &str) -> &'a Value {
    report["series"]
        .as_array()
        .unwrap()
        .iter()
        .find(|series| series["name"].as_str().unwrap().starts_with(name))
        .unwrap_or_else(|| panic!("no {name}"))
}

#[test]
fn benchmark_keeps_the_watch_delivery_of_its_runners() {
    let kperf = kperf!();
    kperf.write("p.yaml", PROFILE);
    let search = "search p.yaml --sim --runners 2 --local --from 100 --to 100 --step 2s -o r.json";
    let mut args = Vec::from_iter(search.split(' '));
    args.extend(["--threshold", "watch_delivery p50 < 20s"]);
    let output = kperf.run(&args);
    let report = kperf.json("r.json");
    let events = &distribution(&report, "watch_delivery")["times"]["count"];
    assert!(events.as_u64().unwrap() > 0, "{output:?}");
}

#[test]
fn measures_watch_delivery_latency() {
    let kperf = kperf!();
    kperf.write("p.yaml", PROFILE);
    let run = [
        "run",
        "p.yaml",
        "--sim",
        "--threshold",
        "watch_delivery p99 < 20s",
    ];
    let outputs = ["--output", "json=r.json", "--output", "html=page.html"];
    let output = kperf.run(&[&run[..], &outputs].concat());
    let report = kperf.json("r.json");
    // On a busy machine the load generator can be saturated. The threshold is then measured, but not evaluated.
    let threshold = &report["thresholds"][0];
    let has_passed = threshold["passed"] == true;
    assert!(has_passed || report["verdict"] == "invalid", "{threshold}");
    let output = output.assert_exit_code(if has_passed { 0 } else { 3 });
    let seconds = threshold["measured"].as_f64().unwrap();
    assert!(seconds > 0.0 && seconds < 20.0, "{threshold}");
    assert!(
        output.stdout.contains("\n  watch_delivery "),
        "{}",
        output.stdout
    );
    let delivery = &report["distributions"][0];
    assert_eq!(delivery["name"], "watch_delivery");
    let patches = series(&report, "PATCH")["succeeded"].as_u64().unwrap();
    let events = delivery["times"]["count"].as_u64().unwrap();
    // The first patches are sent before all watches have started, and no watch receives the last ones.
    assert!(
        (patches * 5..=patches * 11).contains(&events),
        "{events} of {patches}"
    );
    let html = std::fs::read_to_string(kperf.path("page.html")).unwrap();
    assert!(html.contains("watch_delivery"));

    let watches = series(&report, "WATCH /api/v1/namespaces/ns-1/configmaps");
    assert_eq!(watches["succeeded"], 10);
    let slow = &series(&report, "WATCH /api/v1/configmaps")["received_bytes"];
    // Three seconds at the limited rate, plus the allowed burst.
    assert!((1..=7000).contains(&slow.as_u64().unwrap()), "{slow}");
}

#[test]
fn simulated_kubelets_register_nodes_and_open_watches() {
    let kperf = kperf!();
    // The start-up of a node takes nine requests.
    let run = "run --plugin kubelets --set nodes=30 --set startSeconds=1 --sim --conns 30 --client 150 --shards 1 --total 270";
    let run: Vec<&str> = run.split(' ').chain(["--output", "json=r.json"]).collect();
    let _ = kperf.run(&run).assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["errors"], json!({}));
    assert_eq!(series(&report, "LIST")["succeeded"], 90);
    assert_eq!(series(&report, "WATCH")["succeeded"], 90);
    assert_eq!(series(&report, "PATCH")["succeeded"], 30);
    // The node and its lease.
    assert_eq!(series(&report, "POST")["succeeded"], 60);
}

#[test]
fn watch_only_load_finishes_or_reports_too_few_clients() {
    let kperf = kperf!();
    let run = |watchers: u32| {
        let watch = format!(
            "plugin: watch, config: {{version: v1, resource: configmaps, watchers: {watchers}}}"
        );
        let spec = format!("- {{conns: 1, client: 1, requests: [{{shares: 1, {watch}}}]}}");
        kperf.write("p.yaml", &format!("version: 1\nspecs:\n{spec}\n"));
        kperf.run(&["run", "p.yaml", "--sim", "--output", "json=r.json"])
    };
    run(1).assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 1);
    let output = run(2).assert_exit_code(5);
    let reason = "holds a watch until the load ends";
    assert!(output.stdout.contains(reason), "{}", output.stdout);
}

#[test]
fn warns_if_a_thread_has_fewer_clients_than_watchers() {
    let kperf = kperf!();
    let watch = "plugin: watch, config: {version: v1, resource: configmaps, watchers: 6}";
    let spec =
        format!("- {{conns: 3, client: 6, duration: 3, requests: [{{shares: 1, {watch}}}]}}");
    kperf.write("p.yaml", &format!("version: 1\nspecs:\n{spec}\n"));
    kperf
        .run(&["run", "p.yaml", "--sim", "--shards", "2"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["watches or requests not sent: 1;"]);
}
