//! Watches as load: event delivery latency, slow clients, and kubelet watches.

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::TcpStream,
    path::Path,
    sync::atomic::{AtomicUsize, Ordering},
    thread,
    time::Duration,
};

use kperf_control_plane::Client;
use kperf_tests::{
    fault_injection::tcp_server::TcpServer,
    kperf,
    report_assertions::{distribution, finding, metric},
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
        output.stdout.contains("\n  watch delivery "),
        "{}",
        output.stdout
    );
    let delivery = &report["distributions"][0];
    assert_eq!(delivery["name"], "watch_delivery");
    let patches = series(&report, "PATCH")["succeeded"].as_u64().unwrap();
    let events = delivery["times"]["count"].as_u64().unwrap();
    // The first patches are sent before all watches have started.
    assert!(
        (patches * 5..=patches * 11).contains(&events),
        "{events} of {patches}"
    );
    let html = std::fs::read_to_string(kperf.path("page.html")).unwrap();
    assert!(html.contains("<td>watch delivery"));

    let watches = series(&report, "WATCH /api/v1/namespaces/ns-1/configmaps");
    assert_eq!(watches["succeeded"], 10);
    let slow = &series(&report, "WATCH /api/v1/configmaps")["received_bytes"];
    // Three seconds at the limited rate, plus the allowed burst.
    assert!((1..=7000).contains(&slow.as_u64().unwrap()), "{slow}");
}

/// What a proxy does with the requests of watches.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fault {
    /// Discards the events of each watch after this many bytes.
    Stall(u64),
    /// Drops the connection of the first watch after this many bytes. Later watches get this status; 410 applies only to
    /// those that resume, and 429 only to the second.
    Cut(u64, u16),
    /// Ends each watch that asks for the existing objects with an error event, as a server with an old etcd does.
    NoWatchProgress,
}

const NO_WATCH_PROGRESS: &str = "RequestWatchProgress";

/// Starts an HTTP/1.1 proxy.
pub(super) fn faulty_proxy(kubeconfig: &Path, fault: Fault) -> TcpServer {
    let watches = AtomicUsize::new(0);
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
        let is_watch = path.contains("watch=true");
        let watch_index = is_watch.then(|| watches.fetch_add(1, Ordering::SeqCst));
        let is_first = watch_index == Some(0);
        let headers_of = |status: u16| {
            format!(
                "HTTP/1.1 {status} \r\ncontent-type: application/json\r\nconnection: close\r\n\r\n"
            )
        };
        let limit = match fault {
            Fault::Stall(limit) if is_watch => limit,
            Fault::Cut(limit, _) if is_first => limit,
            Fault::Cut(_, 410) if is_watch && path.contains("resourceVersion=") => {
                let event = json!({"type": "ERROR", "object": {"kind": "Status", "code": 410}});
                return writeln!(stream, "{}{event}", headers_of(200));
            }
            Fault::NoWatchProgress if is_watch && !path.contains("resourceVersion=") => {
                let status = json!({"kind": "Status", "code": 500, "message": NO_WATCH_PROGRESS});
                let event = json!({"type": "ERROR", "object": status});
                return writeln!(stream, "{}{event}", headers_of(200));
            }
            Fault::Cut(_, 429) if watch_index == Some(1) => {
                return write!(
                    stream,
                    "HTTP/1.1 429 \r\nretry-after: 1\r\nconnection: close\r\n\r\n"
                );
            }
            Fault::Cut(_, 503) if is_watch => return write!(stream, "{}", headers_of(503)),
            _ => u64::MAX,
        };
        if is_watch && !is_first {
            // Writes continue while the watch is closed.
            thread::sleep(Duration::from_millis(300));
        }
        let mut response = client
            .open(method, path, &headers, body, Duration::from_secs(60))
            .map_err(io::Error::other)?;
        write!(stream, "{}", headers_of(response.status))?;
        io::copy(&mut (&mut response.body).take(limit), &mut stream)?;
        if matches!(fault, Fault::Stall(_)) {
            io::copy(&mut response.body, &mut io::sink())?;
        }
        Ok(())
    };
    TcpServer::start(serve).unwrap()
}

/// Patches five ConfigMaps 50 times per second while one watch is open. Returns the report.
fn run_through_proxy(selector: &str, fault: Fault) -> Value {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=pods=10,configmaps=5"]);
    let proxy = faulty_proxy(&sim.kubeconfig, fault);
    let patch = json!({
        "version": "v1", "resource": "configmaps", "namespace": "ns-1", "name": "cm", "keySpaceSize": 5,
        "patchType": "merge", "body": r#"{"data":{"k":"VALUE"}}"#, "placeholder": "VALUE",
    });
    let watch = json!({"version": "v1", "resource": "configmaps", "namespace": "ns-1", "selector": selector, "watchers": 1});
    let requests =
        json!([{"shares": 1, "patch": patch}, {"shares": 999, "plugin": "watch", "config": watch}]);
    let spec = json!({"rate": 50, "duration": 4, "client": 20, "disableHTTP2": true, "requests": requests});
    kperf.write(
        "p.yaml",
        &json!({"version": 1, "specs": [spec]}).to_string(),
    );
    let server = format!("--server=http://127.0.0.1:{}", proxy.port());
    let threshold = "--threshold=watch_delivery p90 < 1m";
    let _ = kperf.run(&["run", "p.yaml", "--yes", &server, threshold, "-o", "r.json"]);
    kperf.json("r.json")
}

#[test]
fn stalled_watch_fails_a_threshold_on_its_delivery() {
    for (selector, limit) in [("", 0), ("app=sim", 20_000), ("app=sim", u64::MAX)] {
        let report = run_through_proxy(selector, Fault::Stall(limit));
        let (is_stalled, threshold) = (limit != u64::MAX, &report["thresholds"][0]);
        let implicit = report["thresholds"][1]["expression"].as_str();
        let has_failed = implicit.is_some_and(|text| text.starts_with("watch_delivery missing"));
        assert_eq!(has_failed, is_stalled, "{selector}, {limit}");
        if is_stalled || report["verdict"] != "invalid" {
            assert_eq!(threshold["passed"], !is_stalled, "{threshold}");
        }
    }
}

#[test]
fn check_fails_if_its_watches_receive_nothing() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=pods=5"]);
    let proxy = faulty_proxy(&sim.kubeconfig, Fault::Stall(0));
    let server = format!("--server=http://127.0.0.1:{}", proxy.port());
    let check = "check --duration=4s --scale=0.5 --server-metrics=off -o r.json";
    let output = kperf.run(&Vec::from_iter(check.split(' ').chain([&*server])));
    let output = output.assert_exit_code(3);
    assert!(
        output.stdout.contains("watch_delivery missing"),
        "{output:?}"
    );
}

#[test]
fn closed_watch_is_reopened_like_a_reflector() {
    for (status, sent) in [(429, 2), (410, 3)] {
        let report = run_through_proxy("", Fault::Cut(20_000, status));
        let watches = series(&report, "WATCH");
        assert_eq!(
            (&watches["sent"], &watches["failed"]),
            (&json!(sent), &json!(0))
        );
        assert_eq!(watches["counters"]["watches_ended"], 1);
        let delivery = distribution(&report, "watch_delivery");
        let missing = delivery["missing"].as_u64().unwrap_or_default();
        assert_eq!(missing > 0, status == 410, "{delivery}");
        // The events of the gap arrive late, or not at all.
        let max_ns = delivery["times"]["max_ns"].as_u64().unwrap();
        assert!(max_ns > 200_000_000 || status == 410, "{delivery}");
        let events = delivery["times"]["count"].as_u64().unwrap() + missing;
        let patches = series(&report, "PATCH")["succeeded"].as_u64().unwrap();
        assert!(
            (patches * 3 / 4..=patches).contains(&events),
            "{events} of {patches}"
        );
    }
}

#[test]
fn watch_that_cannot_be_reopened_backs_off_and_does_not_pass() {
    let report = run_through_proxy("", Fault::Cut(0, 503));
    let failed = series(&report, "WATCH")["failed"].as_u64().unwrap();
    assert!((1..=3).contains(&failed), "{failed}");
    let message = finding(&report, "load/watches-not-held").unwrap();
    assert!(message.contains("the watches were closed for"), "{message}");
    assert_eq!(report["thresholds"][0]["passed"], false);
}

#[test]
fn shows_the_message_of_an_error_event_and_check_avoids_the_error() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=pods=5"]);
    let proxy = faulty_proxy(&sim.kubeconfig, Fault::NoWatchProgress);
    let server = format!("--server=http://127.0.0.1:{}", proxy.port());
    let run = |command: &str| kperf.run(&Vec::from_iter(command.split(' ').chain([&*server])));
    let output = run("run --plugin=watch --set=watchers=1 --rate=50 --duration=1s");
    assert!(output.stdout.contains(NO_WATCH_PROGRESS), "{output:?}");

    let output = run("check --duration=2s --server-metrics=off -o r.json");
    let report = kperf.json("r.json");
    assert_eq!(series(&report, "watch")["failed"], 0, "{output:?}");
    let delivered = &distribution(&report, "watch_delivery")["times"]["count"];
    assert!(delivered.as_u64() > Some(0), "{output:?}");
}

#[test]
fn rejected_watches_do_not_blame_the_load_generator() {
    let kperf = kperf!();
    let run = "run --plugin=watch --set=watchers=2 --rate=50 --duration=1s -o r.json \
               --sim --sim-faults=respond=500:watch:pods";
    let output = kperf.run(&Vec::from_iter(run.split(' ')));
    let _ = output.assert_exit_code(3);
    let report = kperf.json("r.json");
    let message = finding(&report, "load/watches-not-held").unwrap();
    assert!(message.contains("only 0 of 2 watches"), "{message}");
    assert_eq!(finding(&report, "self-check/rate-missed"), None);
}

#[test]
fn reopened_watch_does_not_extend_the_periods_of_its_load() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=pods=5"]);
    // The proxy ends the first watch at once, and rejects the next attempt, so the watch reopens after up to 3 s.
    // The load passes only if that is less than half of its duration.
    let proxy = faulty_proxy(&sim.kubeconfig, Fault::Cut(0, 429));
    let server = format!("--server=http://127.0.0.1:{}", proxy.port());
    let run = "run --plugin=watch --set=watchers=1 --rate=50 --duration=10s -o r.json";
    let output = kperf.run(&Vec::from_iter(run.split(' ').chain([&*server])));
    let output = output.assert_exit_code(0);
    let report = kperf.json("r.json");
    assert!(report["overall"]["sent"].as_u64() > Some(1), "{report}");
    assert!(output.stdout.contains("watches held for"), "{output:?}");
    assert_eq!(finding(&report, "self-check/rate-missed"), None);
    assert_eq!(finding(&report, "target/backlog"), None);
}

#[test]
fn watches_that_start_during_an_outage_do_not_shorten_its_gap() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=pods=5"]);
    // The proxy ends the first watch at once, and rejects all later requests.
    let proxy = faulty_proxy(&sim.kubeconfig, Fault::Cut(0, 503));
    let server = format!("--server=http://127.0.0.1:{}", proxy.port());
    let run = "run --plugin=watch --set=watchers=20 --rate=4 --duration=5s -o r.json";
    let output = kperf.run(&Vec::from_iter(run.split(' ').chain([&*server])));
    let gap = metric(&kperf.json("r.json")["phases"][0], "longest_gap", &[]);
    // The mean time for which the 20 watches were missing is about 2.6 s.
    assert!(gap > Some(3.0), "{gap:?}: {output:?}");
}

#[test]
fn recognises_held_watches_with_a_custom_name() {
    let kperf = kperf!();
    let config = json!({"version": "v1", "resource": "configmaps", "watchers": 1});
    let watch = json!({"shares": 1, "name": "informers", "plugin": "watch", "config": config});
    let spec = json!({"rate": 50, "duration": 2, "requests": [watch]});
    let profile = json!({"version": 1, "specs": [spec]});
    kperf.write("p.yaml", &profile.to_string());
    let output = kperf.run(&["run", "p.yaml", "--sim"]).assert_exit_code(0);
    assert!(output.stdout.contains("watches held for"), "{output:?}");

    let faults = "--sim-faults=respond=403:watch:configmaps:1000";
    let output = kperf.run(&["run", "p.yaml", "--sim", faults, "-o", "r.json"]);
    assert!(!output.stdout.contains("watches held for"), "{output:?}");
    let report = kperf.json("r.json");
    let message = finding(&report, "load/watches-not-held").unwrap();
    assert!(message.contains("check the errors of the"), "{message}");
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
fn opens_all_watchers_or_is_inconclusive() {
    let kperf = kperf!();
    let watch = json!({"shares": 99, "plugin": "watch", "config": {"version": "v1", "resource": "configmaps", "watchers": 6}});
    let get =
        json!({"shares": 1, "staleGet": {"version": "v1", "resource": "nodes", "name": "node-0"}});
    for (spec, clients, opened) in [
        (json!({"requests": [watch]}), "6", 6),
        (
            json!({"total": 20, "client": 2, "requests": [watch, get]}),
            "8",
            6,
        ),
        // The second thread has only one of the three connections.
        (
            json!({"conns": 3, "client": 6, "requests": [watch]}),
            "8",
            6,
        ),
        (
            json!({"total": 4, "client": 6, "requests": [watch]}),
            "6",
            4,
        ),
    ] {
        kperf.write(
            "p.yaml",
            &json!({"version": 1, "specs": [spec]}).to_string(),
        );
        let output = kperf.run(&["run", "p.yaml", "--sim", "--shards=2", "-o", "r.json"]);
        let output = output.assert_exit_code(if opened == 6 { 0 } else { 3 });
        let report = kperf.json("r.json");
        assert_eq!(series(&report, "WATCH")["succeeded"], opened, "{spec}");
        assert_eq!(
            report["phases"][0]["settings"]["clients"], clients,
            "{spec}"
        );
        let is_reported = output.text().contains("only 4 of 6 watches were opened");
        assert_eq!(is_reported, opened == 4, "{output:?}");
    }
}

#[test]
fn auto_connections_have_a_stream_for_each_watcher() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=pods=0", "--max-concurrent-streams=10"]);
    let run = "run --plugin=watch --set=watchers=30 --conns=auto -o r.json --kubeconfig";
    let arguments = Vec::from_iter(run.split(' ').chain([sim.kubeconfig()]));
    let _ = kperf.run(&arguments).assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 30);
}

#[test]
fn incident_does_not_pass_without_the_watches_of_its_disruption() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=pods=0", "--max-concurrent-streams=10"]);
    let get = json!({"version": "v1", "resource": "namespaces", "name": "default"});
    let watch = json!({"version": "v1", "resource": "pods", "watchers": 30});
    let incident = json!({
        "incident": "watches", "periods": {"before": "8s", "during": "8s", "after": "8s"},
        "loads": [{"name": "reads", "rate": 10, "requests": [{"shares": 1, "staleGet": get}]}],
        "disruptions": [{"name": "watches", "requests": [{"shares": 1, "plugin": "watch", "config": watch}]}],
    });
    kperf.write("incident.yaml", &incident.to_string());
    let run = ["run", "incident.yaml", "-o", "r.json", "--kubeconfig"];
    let output = kperf.run(&[&run[..], &[sim.kubeconfig()]].concat());
    let output = output.assert_exit_code(3);
    let report = kperf.json("r.json");
    let message = finding(&report, "load/watches-not-held").unwrap_or_default();
    assert!(message.contains("only 10 of 30 watches"), "{output:?}");
}

#[test]
fn fails_if_unlimited_watches_take_all_clients() {
    let kperf = kperf!();
    let run = "run --sim --plugin=watch --set=holdSeconds=86400 --total=2";
    let output = kperf
        .run(&Vec::from_iter(run.split(' ')))
        .assert_exit_code(5);
    let reason = "holds a watch until the load ends";
    assert!(output.stdout.contains(reason), "{}", output.stdout);
}
