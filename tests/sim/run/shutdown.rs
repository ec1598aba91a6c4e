//! Signals and servers that hang: a run ends in time, and its measurements are saved.

use std::{
    io::{Read as _, Write as _},
    net::{TcpListener, TcpStream},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    thread,
};

use kperf_tests::{
    ChildProcess, Kperf, eventually, kperf, report_assertions::finding, send_signal,
};
use serde_json::json;

/// A mock Prometheus that responds to a fixed number of requests and then hangs.
struct HangingServer {
    url: String,
    is_hanging: Arc<AtomicBool>,
}

impl HangingServer {
    fn after(responses: usize) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let is_hanging = Arc::new(AtomicBool::new(false));
        let hangs = Arc::clone(&is_hanging);
        thread::spawn(move || {
            let mut held = Vec::new();
            // A connection without data only checks that the server is reachable.
            let requests = listener
                .incoming()
                .map_while(Result::ok)
                .filter(|stream| stream.peek(&mut [0]).is_ok_and(|n| n > 0));
            for (number, stream) in requests.enumerate() {
                if number < responses {
                    respond(stream);
                } else {
                    held.push(stream);
                    hangs.store(true, SeqCst);
                }
            }
        });
        Self { url, is_hanging }
    }

    fn wait_until_hanging(&self, program: &mut ChildProcess) {
        program.wait_until("a request hangs", || {
            let is_hanging = self.is_hanging.load(SeqCst);
            is_hanging.then_some(()).ok_or("no request yet".to_owned())
        });
    }
}

fn respond(mut stream: TcpStream) {
    let series = json!([{"metric": {}, "value": [1, "1"]}]);
    let body = json!({"status": "success", "data": {"resultType": "vector", "result": series}});
    let body = body.to_string();
    let head = format!("Connection: close\r\nContent-Length: {}", body.len());
    write!(stream, "HTTP/1.1 200 OK\r\n{head}\r\n\r\n{body}").unwrap();
    // Closing with unread data would reset the connection.
    stream.read_to_end(&mut Vec::new()).ok();
}

/// The requests that check Prometheus and its two queries before the load.
const PREFLIGHT_REQUESTS: usize = 3;

fn start_load(kperf: &Kperf, extra_args: &[&str]) -> ChildProcess {
    let queries = "settle: 0s\nqueries:\n- {name: one, expr: up}\n- {name: two, expr: up, thresholds: ['>= 1']}\n";
    kperf.write("queries.yaml", queries);
    let load = ["run", "--plugin", "stale_get", "--sim", "--total", "40"];
    let outputs = ["--output", "json=r.json", "--output", "junit=r.xml"];
    kperf.start(&[&load[..], extra_args, &outputs].concat())
}

fn start_with_prometheus(kperf: &Kperf, responses: usize) -> ChildProcess {
    let server = HangingServer::after(responses);
    let flags = ["--prometheus", &server.url, "--queries", "queries.yaml"];
    let mut run = start_load(kperf, &flags);
    server.wait_until_hanging(&mut run);
    run
}

#[test]
fn sigterm_cancels_prometheus_queries_and_writes_the_report() {
    let kperf = kperf!();
    let mut run = start_with_prometheus(&kperf, PREFLIGHT_REQUESTS);
    send_signal(run.id(), "TERM");
    run.wait().assert_exit_code(130);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["succeeded"], 40);
    assert_eq!(report["answer"]["outcome"], "interrupted");
    assert_eq!(report["thresholds"][0]["passed"], false);
    let skipped = finding(&report, "prometheus/failed").unwrap();
    assert!(skipped.contains("one, two"), "{skipped}");
}

#[test]
fn sigkill_during_prometheus_queries_leaves_an_incomplete_report() {
    let kperf = kperf!();
    let mut run = start_with_prometheus(&kperf, PREFLIGHT_REQUESTS);
    run.wait_until("the provisional report", || {
        let exists = kperf.path("r.xml").exists();
        exists.then_some(()).ok_or("no file yet".to_owned())
    });
    run.kill();
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["succeeded"], 40);
    assert_eq!(report["answer"]["outcome"], "incomplete");
    assert!(report["intervals"].is_array(), "{report:#}");
    let junit = std::fs::read_to_string(kperf.path("r.xml")).unwrap();
    assert!(junit.contains("<failure"), "{junit}");
}

#[test]
fn sigterm_ends_a_hanging_setup() {
    let kperf = kperf!();
    let mut run = start_with_prometheus(&kperf, 0);
    send_signal(run.id(), "TERM");
    run.wait()
        .assert_exit_code(130)
        .assert_stderr_contains(&["before the run started"]);
}

#[test]
fn report_files_are_written_even_if_an_http_output_hangs() {
    let kperf = kperf!();
    let server = HangingServer::after(0);
    let output = format!("pushgateway={}", server.url);
    let mut run = start_load(&kperf, &["--output", &output]);
    server.wait_until_hanging(&mut run);
    assert_eq!(kperf.json("r.json")["answer"]["outcome"], "measured");
    send_signal(run.id(), "TERM");
    run.wait()
        .assert_exit_code(6)
        .assert_stderr_contains(&["output pushgateway"]);
}

#[test]
fn sigterm_cancels_periodic_pushes_to_a_hanging_pushgateway() {
    let kperf = kperf!();
    let server = HangingServer::after(0);
    let command_line = format!(
        "run --plugin stale_get --sim --rate 10 --duration 5m --output json=r.json --output pushgateway={} \
         --output-set pushgateway.perInterval=true",
        server.url
    );
    let mut run = kperf.start(&command_line.split_whitespace().collect::<Vec<_>>());
    server.wait_until_hanging(&mut run);
    send_signal(run.id(), "TERM");
    run.wait()
        .assert_exit_code(130)
        .assert_stderr_contains(&["after the run was interrupted"]);
    assert_eq!(kperf.json("r.json")["answer"]["outcome"], "interrupted");
}

#[test]
fn split_load_pushes_intervals_during_the_run() {
    let kperf = kperf!();
    let server = HangingServer::after(0);
    let command_line = format!(
        "run --plugin stale_get --sim --local --runners 2 --rate 10 --duration 1h --output pushgateway={} \
         --output-set pushgateway.perInterval=true",
        server.url
    );
    let mut run = kperf.start(&command_line.split_whitespace().collect::<Vec<_>>());
    server.wait_until_hanging(&mut run);
    send_signal(run.id(), "TERM");
    let _ = run.wait().assert_exit_code(130);
}

#[test]
fn output_to_file_descriptor_gets_only_the_final_report() {
    let kperf = kperf!();
    let server = HangingServer::after(usize::MAX);
    kperf.write(
        "queries.yaml",
        "settle: 0s\nqueries: [{name: one, expr: up}]\n",
    );
    let command_line = format!(
        "run --plugin stale_get --sim --total 5 --prometheus {} --queries queries.yaml --output json=/dev/stdout",
        server.url
    );
    let mut command = kperf.command(&command_line.split(' ').collect::<Vec<_>>());
    command.stdout(std::fs::File::create(kperf.path("r.json")).unwrap());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(kperf.json("r.json")["answer"]["outcome"], "measured");
}

#[test]
fn killing_the_run_terminates_incident_command_and_its_children() {
    let kperf = kperf!();
    let reads = json!({"name": "reads", "rate": 5, "requests": [
        {"shares": 1, "staleGet": {"version": "v1", "resource": "nodes", "name": "node-1"}},
    ]});
    // The child ignores SIGTERM, and is not a direct child of the run.
    let script = "trap '' TERM; sleep 300 & echo $$! $$KUBECONFIG >started.tmp; mv started.tmp started; wait";
    let incident = json!({"incident": "a command", "periods": {"before": "8s", "during": "300s"}, "loads": [reads],
        "disruptions": [{"name": "command", "command": ["sh", "-c", script]}]});
    kperf.write("incident.yaml", &incident.to_string());
    let mut run = kperf.start(&["run", "incident.yaml", "--sim", "--allow", "sh"]);
    let started = run.wait_until("the command runs", || {
        std::fs::read_to_string(kperf.path("started")).map_err(|error| error.to_string())
    });
    let (child, kubeconfig) = started.trim().split_once(' ').unwrap();
    assert!(Path::new(kubeconfig).exists());
    run.kill();
    eventually("the child and the credentials are gone", || {
        let status = std::fs::read_to_string(format!("/proc/{child}/stat")).unwrap_or_default();
        let is_gone = status.is_empty() || status.contains(") Z ");
        let is_clean = is_gone && !Path::new(kubeconfig).exists();
        is_clean.then_some(()).ok_or(status)
    });
}

#[test]
fn measurements_are_saved_before_the_cleanup_of_the_simulator() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        "version: 1
setup: [{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: stuck, finalizers: [example.com/x]}}}]
specs: [{total: 3, requests: [{request: {path: /api/v1/nodes}}]}]",
    );
    let mut run = kperf.start(&["run", "p.yaml", "--sim=pods=0", "--output=json=r.json"]);
    run.wait_until("the provisional report", || {
        kperf
            .path("r.json")
            .exists()
            .then_some(())
            .ok_or_else(String::new)
    });
    run.kill();
    let report = kperf.json("r.json");
    assert_eq!(report["answer"]["outcome"], "incomplete");
    assert_eq!(report["overall"]["succeeded"], 3);
}
