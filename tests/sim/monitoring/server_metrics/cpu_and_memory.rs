//! Peak memory and CPU time per request, against a server with known costs.

use std::{
    sync::{Condvar, Mutex},
    time::Duration,
};

use kperf_sim::{Sim, SimConfig};
use kperf_tests::{Kperf, ProcessOutput, kperf, report_assertions::metric};
use serde_json::json;

use crate::compatibility::external_tool_compatibility::http_mock::{Action, serve};

const THRESHOLD: &str = r#"server_memory{when="max"}<1GiB"#;
const IDLE_BYTES: u32 = 200 << 20;
const SPIKE_BYTES: u32 = 2 << 30;

#[derive(Default)]
struct Usage {
    lists: u32,
    has_spike: bool,
}

/// Each list of pods costs one CPU second, and comes with nine requests of other clients.
struct Server {
    kperf: Kperf,
    _sim: Sim,
}

impl Server {
    /// With `spikes`, each list holds memory, and waits briefly for a scrape to see the spike.
    fn start(spikes: bool) -> Self {
        let config = SimConfig {
            tls: false,
            open: true,
            seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
            ..SimConfig::default()
        };
        let sim = Sim::start(config).unwrap();
        let address = sim.address().to_string();
        let (usage, scraped) = (Mutex::new(Usage::default()), Condvar::new());
        let url = serve(move |request| {
            let mut usage = usage.lock().unwrap();
            if request.line == "GET /api/v1/pods" {
                usage.lists += 1;
                usage.has_spike = spikes;
                drop(
                    scraped
                        .wait_timeout_while(usage, Duration::from_secs(3), |usage| usage.has_spike),
                );
            } else if request.line.starts_with("GET /metrics") {
                let memory = if usage.has_spike {
                    SPIKE_BYTES
                } else {
                    IDLE_BYTES
                };
                usage.has_spike = false;
                scraped.notify_all();
                let (cpu, requests) = (usage.lists, 10 * usage.lists);
                let text = format!(
                    "process_start_time_seconds 1\nprocess_resident_memory_bytes {memory}\nprocess_cpu_seconds_total {cpu}\n\
                     apiserver_request_total{{verb=\"LIST\",resource=\"pods\",code=\"200\"}} {requests}\n"
                );
                return Action::Respond(200, text);
            }
            Action::Forward(address.clone())
        });
        let kperf = kperf!();
        kperf.write("config", &sim.kubeconfig().replace(&sim.url(), &url));
        let list = json!({"shares": 1, "staleList": {"version": "v1", "resource": "pods"}});
        let spec = json!({"total": 2, "disableHTTP2": true, "requests": [list]});
        let mut profile = json!({"version": 1, "spec": spec});
        kperf.write("load.yaml", &profile.to_string());
        profile["thresholds"] = json!([THRESHOLD]);
        kperf.write("peak.yaml", &profile.to_string());
        kperf.write(
            "group.yaml",
            &json!({"count": 1, "loadProfile": profile}).to_string(),
        );
        Self { kperf, _sim: sim }
    }

    fn run(&self, command: &str, report: &str) -> ProcessOutput {
        let command = format!("{command} --kubeconfig=config --output=json={report}");
        self.kperf.run(&command.split(' ').collect::<Vec<_>>())
    }
}

#[test]
fn threshold_on_peak_memory_samples_during_the_run() {
    let server = Server::start(true);
    for command in ["run peak.yaml", "rg run --local=1 --runnergroup=group.yaml"] {
        server.run(command, "r.json").assert_exit_code(3);
        let threshold = &server.kperf.json("r.json")["thresholds"][0];
        assert_eq!(threshold["measured"], f64::from(SPIKE_BYTES), "{command}");
    }
    let search = server.run(
        "search peak.yaml --from=50 --step=1s --timeout=3s",
        "r.json",
    );
    let failure = format!("`{THRESHOLD}` failed (measured 2");
    assert!(search.text().contains(&failure), "{}", search.text());
}

#[test]
fn lower_bound_can_fail_a_threshold_but_not_pass_it() {
    let server = Server::start(false);
    let command = "run peak.yaml --server-metrics-interval=1h";
    server.run(command, "r.json").assert_exit_code(3);
    let report = server.kperf.json("r.json");
    assert_eq!(report["answer"]["outcome"], "no-answer");
    let bound = metric(&report, "server_memory", &[("bound", "at-least")]);
    assert_eq!(bound, Some(IDLE_BYTES.into()));
    server.kperf.run(&["merge", "r.json"]).assert_exit_code(3);

    server
        .run(
            &format!("{command} --threshold=server_memory<1MiB"),
            "r.json",
        )
        .assert_exit_code(3);
    assert_eq!(server.kperf.json("r.json")["answer"]["outcome"], "missed");
}

#[test]
fn compare_divides_cpu_time_by_own_requests_and_marks_lower_bounds() {
    let server = Server::start(false);
    for report in ["a.json", "b.json"] {
        server.run("run load.yaml", report).assert_exit_code(0);
    }
    let args = ["compare", "a.json", "--output=json=c.json", "--", "b.json"];
    let text = server.kperf.run(&args).text();
    assert!(text.contains("(lower bound)"), "{text}");
    let report = server.kperf.json("c.json");
    assert_eq!(metric(&report, "after", &[("measure", "cpu")]), Some(1.0));
    assert!(metric(&report, "after", &[("bound", "at-least")]).is_some());
}
