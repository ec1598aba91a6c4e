//! Incidents that need a real API server: admission webhooks, conversion webhooks, and APF priority levels with few
//! seats.
//!
//! Tests start in alphabetical order. This is the longest one, so its module name must not sort last.

use std::fs;

use kperf_control_plane::{Component, ControlPlane, Options};
use kperf_tests::{kperf, plugin_build, repo_root, report_assertions::metric};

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
#[ignore = "needs a control plane"]
fn slow_webhook_incidents_slow_down_only_the_affected_loads() {
    let kperf = kperf!();
    let options = Options::api_server()
        .with(Component::ControllerManager)
        .api_server_flag("--max-requests-inflight=10")
        .api_server_flag("--max-mutating-requests-inflight=10");
    let plane = ControlPlane::start(options).unwrap();
    let kubeconfig = super::admin_kubeconfig(&plane);
    let fork = plugin_build::incident_fork();
    kperf
        .run(&["plugin", "install", fork.to_str().unwrap()])
        .assert_exit_code(0);
    // Run the incidents sequentially: on shared cores, the loads of all three saturate the server before any incident
    // starts.
    for (name, delay, impacted, unaffected) in INCIDENTS {
        let file = repo_root().join(format!("examples/incidents/{name}.yaml"));
        let mut text = fs::read_to_string(file).unwrap();
        // A third-party build of the benchmark runs this incident, which shows that such a plugin can serve webhooks.
        if name == "slow-webhook" {
            text = text.replacen("\nincident:", "\ngrants: ['*:*.*']\ndrill:", 1);
        }
        let short_periods = "periods: {before: 8s, during: 10s, after: 8s}\n";
        let file = kperf.write(&format!("{name}.yaml"), &(text + short_periods));
        let (delay, output) = (format!("delay={delay}"), format!("json={name}.json"));
        let run = ["run", file.to_str().unwrap(), "--kubeconfig", &kubeconfig];
        let run_output = kperf.run(&[run, ["--set", &delay, "--output", &output]].concat());
        let report = kperf.json(&format!("{name}.json"));
        let context = format!("{name}: {}{}", run_output.stdout, run_output.stderr);
        let mean = |name: &str| {
            let phase = report["phases"]
                .as_array()
                .unwrap()
                .iter()
                .find(|phase| phase["name"] == name)
                .unwrap_or_else(|| panic!("{context}"));
            phase["overall"]["response_time"]["mean_ns"].as_f64()
        };
        assert!(mean(unaffected) > Some(0.0), "{context}");
        assert!(
            mean(impacted) > mean(unaffected).map(|mean_ns| 2.0 * mean_ns),
            "{context}"
        );
    }
    let report = kperf.json("slow-webhook.json");
    let webhook = [("webhook", "slow-webhook.kperf-host.io")];
    assert!(metric(&report, "server_webhook_time", &webhook) > Some(20.0));
    kperf.assert_no_leftovers(&kubeconfig, None);
}
