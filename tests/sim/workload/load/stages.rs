//! The profile keys `stages` and `arrivals`, and clients that are added on demand.

use std::ops::RangeInclusive;

use kperf_tests::{
    Kperf, ProcessOutput, kperf,
    report_assertions::{assert_matches_schema, finding},
};
use serde_json::Value;

const REQUESTS: &str =
    "requests: [{shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}]";
/// 20 requests, a pause, and 30 requests. The final pause lets a delayed load generator send its backlog.
const STAGES: &str = "stages: [{duration: 400ms, rate: 100}, {duration: 0, rate: 0}, {duration: 200ms, rate: 0}, \
                      {duration: 0, rate: 100}, {duration: 300ms, rate: 100}, {duration: 0, rate: 0}, {duration: 2s, rate: 0}]";

fn write_profile(kperf: &Kperf, keys: &str) {
    kperf.write(
        "p.yaml",
        &format!("version: 1\nspecs:\n- {{{keys}, {REQUESTS}}}\n"),
    );
}

fn run(kperf: &Kperf, command: &str) -> ProcessOutput {
    kperf.run(&command.split_whitespace().collect::<Vec<_>>())
}

/// Runs `p.yaml`, and returns the report.
#[track_caller]
fn run_profile(kperf: &Kperf, flags: &str) -> Value {
    run(
        kperf,
        &format!("run p.yaml --raw-data --output json=r.json {flags}"),
    )
    .assert_exit_code(0);
    kperf.json("r.json")
}

/// The scheduled times of a phase's requests in microseconds since its start, in ascending order.
fn schedule_us(phase: &Value) -> Vec<u64> {
    let start = phase["start_unix_us"].as_u64().unwrap();
    let times = phase["raw"]["intended_unix_us"].as_array().unwrap().iter();
    let mut times: Vec<u64> = times.map(|time| time.as_u64().unwrap() - start).collect();
    times.sort_unstable();
    times
}

/// Timestamps are rounded to microseconds.
fn is_same_schedule(first: &[u64], second: &[u64]) -> bool {
    first.len() == second.len() && first.iter().zip(second).all(|(a, b)| a.abs_diff(*b) <= 2)
}

fn setting(phase: &Value, name: &str) -> u64 {
    phase["settings"][name].as_str().unwrap().parse().unwrap()
}

#[test]
fn stages_follow_the_plan_on_several_threads() {
    let kperf = kperf!();
    write_profile(&kperf, STAGES);
    let report = run_profile(&kperf, "--sim --shards 3");
    assert_matches_schema(&report);
    let phase = &report["phases"][0];
    // The rate rises by 250 req/s per second, so 125 t² requests are planned by the time t.
    let ramp = (0..20).map(|index| ((f64::from(index) + 0.5) / 125.0).sqrt() * 1e6);
    let hold = (0..30).map(|index| 605_000.0 + f64::from(index) * 10_000.0);
    let planned: Vec<u64> = ramp.chain(hold).map(|time| time as u64).collect();
    let scheduled = schedule_us(phase);
    assert!(is_same_schedule(&scheduled, &planned), "{scheduled:?}");
    assert_eq!(phase["overall"]["succeeded"], 50);
    assert_eq!(phase["length_ns"], 2_900_000_000_u64);
    assert_eq!((setting(phase, "shards"), setting(phase, "rate")), (3, 100));
    assert_eq!(
        phase["settings"]["stages"],
        "0.4s:100,0s:0,0.2s:0,0s:100,0.3s:100,0s:0,2s:0"
    );
    assert_eq!(finding(&report, "self-check/rate-missed"), None);
    let summary = run(&kperf, "report r.json").assert_exit_code(0);
    assert!(
        summary.text().contains("stages up to 100 req/s"),
        "{}",
        summary.stdout
    );
}

#[test]
fn poisson_arrivals_depend_on_the_seed_and_not_on_the_threads() {
    let kperf = kperf!();
    write_profile(&kperf, "rate: 200, total: 40, arrivals: poisson");
    let schedule = |flags| schedule_us(&run_profile(&kperf, flags)["phases"][0]);
    let first = schedule("--sim --seed 7");
    assert_eq!(first.len(), 40);
    assert!(is_same_schedule(
        &first,
        &schedule("--sim --seed 7 --shards 2")
    ));
    assert!(!is_same_schedule(&first, &schedule("--sim --seed 8")));
}

#[test]
fn each_runner_sends_all_stages() {
    let kperf = kperf!();
    let profile = format!("{{version: 1, specs: [{{{STAGES}, {REQUESTS}}}]}}");
    kperf.write("group.yaml", &format!("count: 2\nloadProfile: {profile}\n"));
    run(
        &kperf,
        "rg run --local 2 --sim --runnergroup group.yaml --output json=r.json",
    )
    .assert_exit_code(0);
    let phase = &kperf.json("r.json")["phases"][0];
    assert_eq!(phase["overall"]["sent"], 100);
    assert_eq!(
        (setting(phase, "rate"), setting(phase, "clients")),
        (200, 20_000)
    );
    assert!(
        (2..=100).contains(&setting(phase, "peak_clients")),
        "{phase:#}"
    );
}

/// Sends 30 requests that are all in flight together, to a server with four streams per connection.
#[track_caller]
fn assert_growth(flags: &str, connections: RangeInclusive<u64>) {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--max-concurrent-streams=4", "--faults=latency=1500ms"]);
    write_profile(&kperf, "rate: 1000, total: 30, arrivals: uniform");
    let flags = format!(
        "--kubeconfig {} --server-metrics off {flags}",
        sim.kubeconfig()
    );
    let report = run_profile(&kperf, &flags);
    let phase = &report["phases"][0];
    assert_eq!(phase["overall"]["succeeded"], 30);
    assert_eq!(setting(phase, "peak_clients"), 30);
    assert!(
        connections.contains(&setting(phase, "peak_conns")),
        "{:#}",
        phase["settings"]
    );
    for counter in ["stream_waits", "redials", "dropped"] {
        assert_eq!(phase["counters"][counter], 0, "{counter}");
    }
    assert_eq!(finding(&report, "self-check/clients-busy"), None);
}

#[test]
fn clients_and_connections_grow_with_a_slow_server() {
    assert_growth("", 8..=9);
}

#[test]
fn added_http1_clients_open_their_own_sockets() {
    assert_growth("--disable-http2", 30..=31);
}

#[test]
fn added_clients_share_an_explicit_number_of_connections() {
    assert_growth("--conns 10", 10..=10);
}

#[test]
fn explicit_client_count_stays_fixed_and_drops_arrivals() {
    let kperf = kperf!();
    write_profile(
        &kperf,
        "client: 2, rate: 50, stages: [{duration: 1s, rate: 50}]",
    );
    let phase = &run_profile(
        &kperf,
        "--sim --sim-faults latency=1500ms --server-metrics off --threshold dropped==48",
    )["phases"][0];
    let counters =
        ["intended", "sent", "dropped"].map(|name| phase["counters"][name].as_u64().unwrap());
    assert_eq!(counters, [50, 2, 48]);
    assert_eq!(phase["settings"].get("peak_clients"), None);
}

#[test]
fn later_specs_get_defaults_and_survive_normalisation() {
    let kperf = kperf!();
    let specs = format!(
        "- {{rate: 5, total: 5, client: 1, {REQUESTS}}}\n- {{rate: 10, stages: [{{duration: 1m, rate: 30}}], arrivals: poisson, {REQUESTS}}}"
    );
    kperf.write("p.yaml", &format!("version: 1\nspecs:\n{specs}\n"));
    let normalised = run(&kperf, "validate p.yaml --show").assert_exit_code(0);
    kperf.write("normal.yaml", &normalised.stdout);
    for file in ["p.yaml", "normal.yaml"] {
        let output = run(&kperf, &format!("run {file} --sim --dry-run")).assert_exit_code(0);
        for expected in [
            "about 1200",
            "stages up to 30 req/s",
            "Poisson",
            "clients 1 ",
            "on demand, at most 10000",
        ] {
            assert!(
                output.text().contains(expected),
                "{expected}: {}",
                output.stdout
            );
        }
        assert!(
            !output.stderr.contains("kperf would send"),
            "{}",
            output.stderr
        );
    }
}

#[test]
fn invalid_stages_are_rejected_with_file_line_and_key() {
    let kperf = kperf!();
    let valid = "stages: [{duration: 1s, rate: 10}]";
    for (keys, command, expected) in [
        (
            "stages: []",
            "run",
            "specs[0].stages: must be a list of 1 to 1000 stages",
        ),
        (
            "stages: [5]",
            "run",
            "specs[0].stages[0]: must be a mapping",
        ),
        (
            "stages: [{duration: 1s}]",
            "run",
            "specs[0].stages[0]: missing `rate`",
        ),
        (
            "stages: [{duration: 1s, target: 5}]",
            "run",
            "specs[0].stages[0].target: unknown key",
        ),
        (
            "stages: [{duration: -1, rate: 5}]",
            "run",
            "specs[0].stages[0].duration: must be",
        ),
        (
            "stages: [{duration: 1s, rate: -5}]",
            "run",
            "specs[0].stages[0].rate: must be 0, or",
        ),
        (
            "stages: [{duration: 1s, rate: 0}, {duration: 0, rate: 5}]",
            "run",
            "specs[0].stages: no request would be sent",
        ),
        (
            &format!("{valid}, total: 5"),
            "run",
            "specs[0].total: cannot be combined with `stages`",
        ),
        (
            &format!("{valid}, duration: 5"),
            "run",
            "specs[0].duration: cannot be combined with `stages`",
        ),
        (
            valid,
            "run --rate 5",
            "specs[0].stages: cannot be combined with --rate",
        ),
        (valid, "search", "specs[0].stages: a search sets the rate"),
        (
            "rate: 5, arrivals: random",
            "run",
            "specs[0].arrivals: must be `uniform` or `poisson`",
        ),
        (
            "arrivals: poisson",
            "run",
            "specs[0].arrivals: requires an open loop",
        ),
    ] {
        write_profile(&kperf, keys);
        run(&kperf, &format!("{command} p.yaml --sim"))
            .assert_exit_code(2)
            .assert_stderr_contains(&["p.yaml:3:", expected]);
    }
}
