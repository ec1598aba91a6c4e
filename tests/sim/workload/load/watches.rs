//! Watches as load: event delivery latency, slow clients, and kubelet watches.

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::TcpStream,
    path::Path,
    time::Duration,
};

use kperf_control_plane::Client;
use kperf_tests::{
    fault_injection::tcp_server::TcpServer,
    kperf,
    report_assertions::{distribution, finding},
};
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

/// Starts an HTTP/1.1 proxy that discards the events of each watch after its first `limit` bytes.
fn stalling_proxy(kubeconfig: &Path, limit: u64) -> TcpServer {
    let client = Client::from_kubeconfig(kubeconfig).unwrap();
    let serve = move |mut stream: TcpStream, _| {
        let mut reader = BufReader::new(stream.try_clone()?);
        let lines = (&mut reader).lines().map_while(Result::ok);
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
        let request_line = head.first().map_or("", String::as_str);
        let [method, path, _] = Vec::from_iter(request_line.split(' '))[..] else {
            return Ok(());
        };
        let header = |name| head.iter().find_map(|line| line.strip_prefix(name));
        let mut body = vec![0; header("content-length: ").map_or(0, |text| text.parse().unwrap())];
        reader.read_exact(&mut body)?;
        let headers = [("content-type", header("content-type: ").unwrap_or_default())];
        let body = (!body.is_empty()).then_some(body.as_slice());
        let mut response = client
            .open(method, path, &headers, body, Duration::from_secs(60))
            .map_err(io::Error::other)?;
        let status = response.status;
        write!(
            stream,
            "HTTP/1.1 {status} \r\ncontent-type: application/json\r\nconnection: close\r\n\r\n"
        )?;
        let is_watch = path.contains("watch=true");
        let mut forwarded = (&mut response.body).take(if is_watch { limit } else { u64::MAX });
        io::copy(&mut forwarded, &mut stream)?;
        io::copy(&mut response.body, &mut io::sink()).map(drop)
    };
    TcpServer::start(serve).unwrap()
}

#[test]
fn stalled_watch_fails_a_threshold_on_its_delivery() {
    for (selector, limit) in [
        ("", 0),
        ("", 20_000),
        ("app=sim", 20_000),
        ("app=sim", u64::MAX),
    ] {
        let kperf = kperf!();
        let sim = kperf.start_sim(&["--objects=configmaps=5"]);
        let proxy = stalling_proxy(&sim.kubeconfig, limit);
        let patch = json!({
            "version": "v1", "resource": "configmaps", "namespace": "ns-1", "name": "cm", "keySpaceSize": 5,
            "patchType": "merge", "body": r#"{"data":{"k":"VALUE"}}"#, "placeholder": "VALUE",
        });
        let watch = json!({"version": "v1", "resource": "configmaps", "namespace": "ns-1", "selector": selector, "watchers": 1});
        let requests = json!([{"shares": 9, "patch": patch}, {"shares": 1, "plugin": "watch", "config": watch}]);
        let spec = json!({"rate": 50, "duration": 6, "client": 20, "disableHTTP2": true, "requests": requests});
        kperf.write(
            "p.yaml",
            &json!({"version": 1, "specs": [spec]}).to_string(),
        );
        let server = format!("--server=http://127.0.0.1:{}", proxy.port());
        let threshold = "--threshold=watch_delivery p90 < 1m";
        let output = kperf.run(&["run", "p.yaml", &server, threshold, "-o", "r.json"]);

        let report = kperf.json("r.json");
        let is_stalled = limit != u64::MAX;
        let warning = finding(&report, "target/watches-stalled");
        assert_eq!(
            warning.is_some(),
            is_stalled,
            "{selector}, {limit}: {output:?}"
        );
        if is_stalled || report["verdict"] != "invalid" {
            assert_eq!(report["thresholds"][0]["passed"], !is_stalled, "{output:?}");
        }
    }
}

#[test]
fn warns_if_held_watches_start_late() {
    for (shares, warns) in [(1, true), (1000, false)] {
        let kperf = kperf!();
        let watch = json!({"version": "v1", "resource": "nodes", "watchers": 5});
        let get = json!({"version": "v1", "resource": "nodes", "name": "node-0"});
        let requests = json!([{"shares": 99, "staleGet": get}, {"shares": shares, "plugin": "watch", "config": watch}]);
        let spec = json!({"rate": 50, "duration": 1, "client": 20, "requests": requests});
        kperf.write(
            "p.yaml",
            &json!({"version": 1, "specs": [spec]}).to_string(),
        );
        let output = kperf.run(&["run", "p.yaml", "--sim"]);
        assert_eq!(
            output.stderr.contains("5 held watches start"),
            warns,
            "{output:?}"
        );
    }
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
