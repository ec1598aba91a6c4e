//! Rates cover the period of their requests, and a missed rate is attributed to its cause.

use std::fs;

use kperf_tests::{
    kperf,
    report_assertions::{finding, metric},
};

const GET: &str = "requests: [{shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}]";
const LOAD: &str = "run --plugin stale_get --sim=pods=0 --output json=r.json";

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

#[test]
fn too_few_clients_are_named_during_the_load_and_in_the_conclusion() {
    let kperf = kperf!();
    // Only a duration drops requests.
    for (end, exit_code) in [("--duration 2s", 3), ("--total 20", 0)] {
        let command = format!("{LOAD} --sim-faults latency=100ms --rate 50 --client 1 {end}");
        let output = kperf.run(&words(&command)).assert_exit_code(exit_code);
        for text in [&output.stderr, &output.stdout] {
            assert_eq!(text.matches("bottleneck").count(), 1, "{text}");
        }
        assert!(output.stdout.contains("req/s offered"), "{}", output.stdout);
        let conclusion = kperf.json("r.json")["answer"]["message"].to_string();
        assert!(conclusion.contains("number of clients (1)"), "{conclusion}");
    }
}

#[test]
fn throughput_does_not_exceed_the_capacity_of_the_server() {
    let kperf = kperf!();
    let load = format!("{LOAD} --sim-faults capacity=50 --rate 150 --total 150");
    for command in [&load, "merge r.json"] {
        let command = format!(
            "{command} --threshold request_throughput>60 --output json=out.json --output markdown=r.md --output html=r.html"
        );
        kperf.run(&words(&command)).assert_exit_code(3);
        let report = kperf.json("out.json");
        assert!(metric(&report, "request_throughput", &[]).unwrap() < 55.0);
        assert!(finding(&report, "target/backlog").is_some(), "{report}");
        for name in ["r.md", "r.html"] {
            let text = fs::read_to_string(kperf.path(name)).unwrap();
            assert!(text.contains(" offered"), "{text}");
        }
    }
}

#[test]
fn wait_for_the_last_response_does_not_fail_a_throughput_threshold() {
    let kperf = kperf!();
    // The throughput is at most 40 requests in 3.95 s. A limit just above that leaves room for a late schedule.
    let load = format!("{LOAD} --sim-faults latency=2s --rate 20 --total 40 --client 40");
    let command = format!("{load} --threshold request_throughput>11");
    let _ = kperf.run(&words(&command)).assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_eq!(report["answer"]["outcome"], "no-answer", "{report}");
}

#[test]
fn send_rate_covers_the_steps_after_the_last_arrival() {
    let kperf = kperf!();
    let steps = "[{name: a, path: /version}, {think: 2s}, {name: b, path: /version}]";
    kperf.write("p.yaml", &format!("{{version: 1, specs: [{{rate: 20, total: 20, requests: [{{name: w, steps: {steps}}}]}}]}}"));
    kperf
        .run(&words("run p.yaml --sim=pods=0 --output json=r.json"))
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    assert!(metric(&report, "achieved_rate", &[]).unwrap() < 40.0 / 2.9);
    let period = metric(&report["phases"][0], "arrival_period", &[]).unwrap();
    assert!((metric(&report, "iteration_rate", &[]).unwrap() * period - 20.0).abs() < 1e-6);
    assert_eq!(finding(&report, "target/backlog"), None);
}

#[test]
fn closed_loop_ends_no_later_than_its_last_interval() {
    let kperf = kperf!();
    // Half of the requests finish just after the duration, so an extrapolation would double the length.
    let steps = "[{name: a, path: /version}, {think: 1s}, {name: b, path: /version}]";
    kperf.write("p.yaml", &format!("{{version: 1, specs: [{{client: 4, duration: 1, requests: [{{name: w, steps: {steps}}}]}}]}}"));
    kperf
        .run(&words("run p.yaml --sim=pods=0 --output json=r.json"))
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    let intervals = report["intervals"].as_array().unwrap().iter();
    let elapsed: u64 = intervals
        .map(|interval| interval["length_ns"].as_u64().unwrap())
        .sum();
    assert!(report["length_ns"].as_u64().unwrap() <= elapsed, "{report}");
}

#[test]
fn client_auto_works_in_profiles_runner_groups_and_incidents() {
    let kperf = kperf!();
    let spec = format!("{{rate: 20, total: 5, client: auto, {GET}}}");
    let profile = format!("{{version: 1, specs: [{spec}, {spec}]}}");
    kperf.write("p.yaml", &profile);
    kperf.write("g.yaml", &format!("{{count: 2, loadProfile: {profile}}}"));
    let load = format!("rate: 20, client: auto, {GET}");
    kperf.write("i.yaml", &format!("incident: i\nperiods: {{before: 8s, during: 8s, after: 8s}}\nloads: [{{name: q, {load}}}]\ndisruptions: [{{name: s, {load}}}]"));
    kperf
        .run(&words("run i.yaml --sim --dry-run"))
        .assert_exit_code(0);
    for command in ["run p.yaml", "rg run --local 2 --runnergroup g.yaml"] {
        let output = kperf.run(&words(&format!(
            "{command} --sim=pods=0 --output json=r.json"
        )));
        assert!(kperf.path("r.json").exists(), "{}", output.text());
        let report = kperf.json("r.json");
        let phases = report["phases"].as_array().unwrap();
        assert!(phases.len() > 1, "{}", output.text());
        assert!(
            phases
                .iter()
                .all(|phase| phase["settings"]["peak_clients"].is_string()),
            "{command}"
        );
        fs::remove_file(kperf.path("r.json")).unwrap();
    }
}

#[test]
fn rate_adds_clients_except_in_the_commands_of_kperf() {
    let kperf = kperf!();
    let spec = format!("{{rate: 20, total: 8, {GET}}}");
    let profile = format!("{{version: 1, specs: [{spec}]}}");
    kperf.write("p.yaml", &profile);
    kperf.write(
        "two.yaml",
        &format!("{{version: 1, specs: [{spec}, {spec}]}}"),
    );
    kperf.write("g.yaml", &format!("{{count: 1, loadProfile: {profile}}}"));
    let server = "--sim=pods=0 --sim-faults=latency=200ms --server-metrics=off";
    for (command, adds_clients) in [
        ("run --plugin=stale_get --rate=20 --total=8", true),
        ("run two.yaml", true),
        ("run p.yaml --runners=1 --local", true),
        ("run p.yaml --client=1", false),
        ("rg run --local=1 --runnergroup=g.yaml", false),
    ] {
        let command = format!("{command} {server} --output=json=r.json");
        let _ = kperf.run(&words(&command)).assert_exit_code(0);
        let report = kperf.json("r.json");
        for phase in report["phases"].as_array().unwrap() {
            let settings = &phase["settings"];
            let clients = settings.get("peak_clients").unwrap_or(&settings["clients"]);
            assert_eq!(clients != "1", adds_clients, "{command}: {settings}");
        }
    }
    let output = kperf.run(&words(&format!("runner run --config=p.yaml {server}")));
    output
        .assert_exit_code(0)
        .assert_stderr_contains(&["1 client,"]);
    let output = kperf.run(&words(&format!("runner run --config=two.yaml {server}")));
    output
        .assert_exit_code(2)
        .assert_stderr_contains(&["client requires > 0"]);
}

#[test]
fn client_auto_needs_a_schedule() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        &format!("{{version: 1, specs: [{{client: auto, {GET}}}]}}"),
    );
    for (command, code) in [
        ("validate p.yaml", 2),
        ("run --plugin stale_get --sim --client auto", 2),
        ("run p.yaml --sim --client 2 --total 2", 0),
        ("search p.yaml --sim --client auto --dry-run", 0),
        (
            "run --plugin kubelets --set nodes=2 --sim --client auto --duration 1s",
            0,
        ),
    ] {
        kperf.run(&words(command)).assert_exit_code(code);
    }
}

#[test]
fn think_time_does_not_fail_a_throughput_threshold() {
    let kperf = kperf!();
    let steps = "[{name: a, path: /version}, {think: 2s}, {name: b, path: /version}]";
    kperf.write("a.yaml", &format!("version: 1\nspecs: [{{rate: 20, duration: 2s, client: 50, requests: [{{name: flow, steps: {steps}}}]}}]"));
    let output = kperf.run(&[
        "run",
        "a.yaml",
        "--sim=pods=0",
        "--threshold=request_throughput > 25",
    ]);
    assert!(output.text().contains("NOT EVALUATED"), "{}", output.text());
}
