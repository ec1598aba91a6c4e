//! Incidents that need a real API server: admission webhooks, conversion webhooks, and APF priority levels with few
//! seats.

use std::fs;

use kperf_control_plane::{Component, ControlPlane, Options};
use kperf_tests::{kperf, report::metric, repository};

/// For each incident: its file, its webhook delay, an impacted load and an unaffected load. The delays are long, so
/// that other tests on the same cores matter less.
const INCIDENTS: [(&str, &str, &str, &str); 3] = [
    ("slow-webhook", "2s", "writes during", "reads during"),
    (
        "conversion",
        "2s",
        "reads of the other version during",
        "reads of the stored version during",
    ),
    (
        "own-level",
        "5s",
        "reads in the shared level during",
        "reads in a level of their own during",
    ),
];

#[test]
fn only_who_needs_the_slow_webhook_or_its_seats_suffers() {
    let kperf = kperf!();
    let options = Options::api_server()
        .with(Component::ControllerManager)
        .api_server_flag("--max-requests-inflight=10")
        .api_server_flag("--max-mutating-requests-inflight=10");
    let Some(plane) = ControlPlane::start_or_skip(options).unwrap() else {
        return;
    };
    let kubeconfig = super::admin(&plane);
    // Run the incidents sequentially: on shared cores, the loads of all three saturate the server before any incident
    // starts.
    for (name, delay, hurt, calm) in INCIDENTS {
        let file = repository().join(format!("examples/incidents/{name}.yaml"));
        let text = fs::read_to_string(file).unwrap();
        let short = "times: {before: 8s, during: 10s, after: 8s}\n";
        let file = kperf.write(&format!("{name}.yaml"), &(text + short));
        let (delay, output) = (format!("delay={delay}"), format!("json={name}.json"));
        let run = ["run", file.to_str().unwrap(), "--kubeconfig", &kubeconfig];
        let ran = kperf.run(&[run, ["--set", &delay, "--output", &output]].concat());
        let report = kperf.json(&format!("{name}.json"));
        let said = format!("{name}: {}{}", ran.stdout, ran.stderr);
        let mean = |name: &str| {
            let mut phases = report["phases"].as_array().unwrap().iter();
            let phase = phases.find(|phase| phase["name"] == name);
            let phase = phase.unwrap_or_else(|| panic!("{said}"));
            phase["overall"]["response_time"]["mean_ns"].as_f64()
        };
        assert!(mean(calm) > Some(0.0), "{said}");
        assert!(mean(hurt) > mean(calm).map(|calm| 2.0 * calm), "{said}");
    }
    let report = kperf.json("slow-webhook.json");
    let webhook = [("webhook", "slow-webhook.kperf-host.io")];
    assert!(metric(&report, "server_webhook_time", &webhook) > Some(20.0));
    kperf.assert_clean(&kubeconfig, None);
}
