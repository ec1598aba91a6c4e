//! Disruptions during a load: server outages, a closed terminal, timeouts and expired credentials.

use std::{os::unix::fs::PermissionsExt as _, process::Command};

use kperf_tests::{
    ChildProcess, Kperf, Port, eventually, kperf,
    report_assertions::{assert_matches_schema, finding},
    send_signal,
};

const GET: [&str; 4] = ["run", "--plugin", "stale_get", "--output=json=r.json"];

/// Starts a load, then stops its server permanently.
fn start_load_and_stop_server(kperf: &Kperf, flags: &[&str]) -> ChildProcess {
    let sim = kperf.start_sim(&[]);
    let server = ["--kubeconfig", sim.kubeconfig(), "--server-metrics=off"];
    let load = kperf.start_load(&[&GET[..], &server, flags].concat());
    drop(sim);
    load
}

/// Otherwise the clients would report dial errors for days.
#[test]
fn load_with_request_total_stops_when_outage_exceeds_max_outage_flag() {
    let kperf = kperf!();
    let flags = ["--rate=500", "--total=1000000", "--max-outage=1s"];
    let mut load = start_load_and_stop_server(&kperf, &flags);
    let stdout = load.wait().assert_exit_code(4).stdout;
    assert!(
        stdout.ends_with("\nRESULT: ERROR (cannot use the target, exit code 4)\n"),
        "{stdout}"
    );
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    assert_eq!(report["ended"], "interrupted");
    assert!(report["overall"]["succeeded"].as_u64().unwrap() > 0);
    let message = finding(&report, "target/away").unwrap();
    assert!(
        message.contains("no connection to the server for 1 s"),
        "{message}"
    );
}

/// The load runs for its full duration, and requests that were never sent must not count as fast.
#[test]
fn dropped_requests_fail_thresholds() {
    let kperf = kperf!();
    let flags = [
        "--rate=500",
        "--duration=4s",
        "--client=1",
        "--max-outage=1s",
    ];
    let thresholds = [
        "--threshold=errors ratio <= 5%",
        "--threshold=response p99 <= 10s",
    ];
    let mut load = start_load_and_stop_server(&kperf, &[&flags[..], &thresholds].concat());
    let _ = load.wait().assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_eq!(report["ended"], "completed");
    let message = finding(&report, "self-check/dropped").unwrap();
    assert!(
        message.contains("the server was temporarily unreachable"),
        "{message}"
    );
    for threshold in report["thresholds"].as_array().unwrap() {
        assert_eq!(threshold["passed"], false, "{threshold}");
    }
}

#[test]
fn timeout_makes_a_load_inconclusive() {
    let kperf = kperf!();
    let endless = ["--sim", "--rate=100", "--total=1000000", "--timeout=1s"];
    let output = kperf
        .run(&[&GET[..], &endless].concat())
        .assert_exit_code(3);
    assert!(output.stdout.contains("s (--timeout)"), "{}", output.stdout);
    let report = kperf.json("r.json");
    assert_eq!(report["ended"], "interrupted");
    assert!(report["overall"]["succeeded"].as_u64().unwrap() > 0);
    let profile = "version: 1\nspec: {rate: 100, total: 1000000, conns: 1, client: 1, contentType: json,\n\
                   requests: [{shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}]}\n";
    kperf.write("p.yaml", profile);
    let runner = ["runner", "run", "--config=p.yaml", "--sim", "--timeout=1s"];
    let output = kperf.run(&runner).assert_exit_code(3);
    assert!(output.stdout.contains("\"total\""), "{}", output.stdout);
}

/// With an unresponsive server, both `--drain` and a signal end the wait for responses.
#[test]
fn drain_timeout_or_signal_abandons_in_flight_requests() {
    let kperf = kperf!();
    let stalled_server = [
        "--sim",
        "--sim-faults=stall=600s@0s",
        "--server-metrics=off",
    ];
    let load = [
        &GET[..],
        &stalled_server,
        &["--rate=10", "--client=10", "--deadline=0"],
    ]
    .concat();
    let drained = [&load[..], &["--duration=1s", "--drain=1s"]].concat();
    // No request succeeded, so the result is inconclusive.
    let _ = kperf.run(&drained).assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    let overall = &report["overall"];
    let waited = overall["response_time"]["min_ns"].as_u64().unwrap();
    assert!(waited >= 1_000_000_000, "{overall}");
    let message = finding(&report, "self-check/given-up").unwrap();
    assert!(
        message.contains("still in flight at the end of the load were abandoned"),
        "{message}"
    );

    let thresholds = [
        "--threshold=errors ratio < 50%",
        "--threshold=errors count < 5 over 1s",
    ];
    let long_drain = [&load[..], &["--duration=1s", "--drain=1h"], &thresholds].concat();
    let mut waiting = kperf.start(&long_drain);
    waiting.wait_for_stderr_line("a progress line after the end of the load", |line| {
        line.contains(" 3s ")
    });
    send_signal(waiting.id(), "TERM");
    let summary = waiting.wait().assert_exit_code(130).stdout;
    assert!(finding(&kperf.json("r.json"), "self-check/given-up").is_some());
    assert_eq!(summary.matches("NOT EVALUATED").count(), 2, "{summary}");
}

/// Starts the load with SIGHUP ignored, as `nohup` does.
#[test]
fn load_survives_sighup_under_nohup() {
    let kperf = kperf!();
    let flags = ["--sim", "--rate=100", "--duration=2s"];
    let load = kperf.command(&[&GET[..], &flags].concat());
    let mut shell = Command::new("sh");
    shell
        .args(["-c", "trap '' HUP; exec \"$0\" \"$@\""])
        .arg(load.get_program())
        .args(load.get_args())
        .current_dir(kperf.dir())
        .envs(
            load.get_envs()
                .filter_map(|(key, value)| Some((key, value?))),
        );
    let mut load = ChildProcess::start(shell);
    load.wait_for_stderr_line("the first progress line", |line| line.starts_with("load "));
    send_signal(load.id(), "HUP");
    let _ = load.wait().assert_exit_code(0);
}

/// The token has no expiry time, so only the 401 response shows that it is no longer valid.
#[test]
fn refreshes_exec_plugin_token_after_401() {
    let kperf = kperf!();
    let port = Port::reserve().unwrap();
    let address = format!("127.0.0.1:{}", port.number());
    // Each simulator accepts a different token, which it writes to the kubeconfig.
    let start = |audit_log: &str| {
        let mut sim = kperf.start(&[
            "sim",
            "--listen",
            &address,
            "--kubeconfig=sim",
            "--audit-log",
            audit_log,
        ]);
        sim.wait_for_stderr_line("the simulator's URL", |line| line.contains("http"));
        sim
    };
    let first = start("first.log");
    let script = "#!/bin/sh\ntoken=$(sed -n 's/^ *token: //p' sim)\n\
                  echo '{\"apiVersion\":\"client.authentication.k8s.io/v1\",\"kind\":\"ExecCredential\",\
                  \"status\":{\"token\":\"'$token'\"}}'\n";
    let plugin = kperf.write("plugin", script);
    std::fs::set_permissions(&plugin, std::fs::Permissions::from_mode(0o755)).unwrap();
    let config = format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: c\n\
         contexts: [{{name: c, context: {{cluster: c, user: u}}}}]\n\
         clusters: [{{name: c, cluster: {{server: 'https://{address}', insecure-skip-tls-verify: true}}}}]\n\
         users: [{{name: u, user: {{exec: {{apiVersion: client.authentication.k8s.io/v1, interactiveMode: Never, \
         command: {}}}}}}}]\n",
        plugin.display()
    );
    kperf.write("exec", &config);
    let flags = ["--kubeconfig=exec", "--rate=100", "--duration=1h"];
    let mut load = kperf.start_load(&[&GET[..], &flags].concat());
    drop(first);
    let _second = start("second.log");
    eventually("responses after the renewal", || {
        let audit_log = std::fs::read_to_string(kperf.path("second.log")).unwrap_or_default();
        let requests = audit_log.lines().filter(|line| line.contains("/nodes/"));
        let successes = requests.filter(|line| line.contains(r#""code":200"#));
        (successes.count() > 10).then_some(()).ok_or(load.stderr())
    });
    load.interrupt();
    let _ = load.wait().assert_exit_code(130);
    let overall = &kperf.json("r.json")["overall"];
    assert!(overall["errors"]["http/401"].is_null(), "{overall}");
    assert!(
        overall["counters"]["credential_waits"].as_u64() > Some(0),
        "{overall}"
    );
}

#[test]
fn rejects_unwritable_output_before_load() {
    let kperf = kperf!();
    let flags = ["--sim", "--output=json=/dev/null/r.json"];
    let output = kperf.run(&[&GET[..3], &flags].concat()).assert_exit_code(2);
    output.assert_stderr_contains(&["--output json: cannot write /dev/null/r.json"]);
}
