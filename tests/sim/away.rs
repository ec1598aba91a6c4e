//! Disruptions during a load: server outages, a closed terminal, timeouts and expired credentials.

use std::{os::unix::fs::PermissionsExt as _, process::Command};

use kperf_tests::{
    Kperf, Port, Program, eventually, kperf,
    report::{finding, validate},
    signal,
};

const GET: [&str; 4] = ["run", "--plugin", "stale_get", "--output=json=r.json"];

/// Starts a load, then stops its server permanently.
fn without_server(kperf: &Kperf, flags: &[&str]) -> Program {
    let sim = kperf.sim(&[]);
    let server = ["--kubeconfig", sim.kubeconfig(), "--server-metrics=off"];
    let load = kperf.start_load(&[&GET[..], &server, flags].concat());
    drop(sim);
    load
}

/// Otherwise the clients would report dial errors for days.
#[test]
fn a_total_is_given_up_when_the_server_stays_away() {
    let kperf = kperf!();
    let flags = ["--rate=500", "--total=1000000", "--max-outage=1s"];
    let mut load = without_server(&kperf, &flags);
    let _ = load.end().expect(4);
    let report = kperf.json("r.json");
    validate(&report);
    assert_eq!(report["ended"], "interrupted");
    assert!(report["overall"]["succeeded"].as_u64().unwrap() > 0);
    let why = finding(&report, "target/away").unwrap();
    assert!(why.contains("no connection to the server for 1 s"), "{why}");
}

/// The load runs for its full duration, and requests that were never sent must not count as fast.
#[test]
fn no_limit_is_kept_by_arrivals_that_were_never_sent() {
    let kperf = kperf!();
    let flags = ["--rate=500", "--duration=4s", "--max-outage=1s"];
    let limits = [
        "--threshold=errors ratio <= 5%",
        "--threshold=response p99 <= 10s",
    ];
    let mut load = without_server(&kperf, &[&flags[..], &limits].concat());
    let _ = load.end().expect(3);
    let report = kperf.json("r.json");
    assert_eq!(report["ended"], "completed");
    let why = finding(&report, "self-check/dropped").unwrap();
    assert!(
        why.contains("the server was temporarily unreachable"),
        "{why}"
    );
    for limit in report["thresholds"].as_array().unwrap() {
        assert_eq!(limit["passed"], false, "{limit}");
    }
}

#[test]
fn a_load_ends_with_its_time() {
    let kperf = kperf!();
    let endless = ["--sim", "--rate=100", "--total=1000000", "--timeout=1s"];
    let ran = kperf.run(&[&GET[..], &endless].concat()).expect(130);
    assert!(ran.stdout.contains("s (--timeout)"), "{}", ran.stdout);
    let report = kperf.json("r.json");
    assert_eq!(report["ended"], "interrupted");
    assert!(report["overall"]["succeeded"].as_u64().unwrap() > 0);
    let profile = "version: 1\nspec: {rate: 100, total: 1000000, conns: 1, client: 1, contentType: json,\n\
                   requests: [{shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}]}\n";
    kperf.write("p.yaml", profile);
    let runner = ["runner", "run", "--config=p.yaml", "--sim", "--timeout=1s"];
    let ran = kperf.run(&runner).expect(130);
    assert!(ran.stdout.contains("\"total\""), "{}", ran.stdout);
}

/// With an unresponsive server, both `--drain` and a signal end the wait for responses.
#[test]
fn answers_are_not_waited_for_much_longer_than_the_load() {
    let kperf = kperf!();
    let silent = [
        "--sim",
        "--sim-faults=stall=600s@0s",
        "--server-metrics=off",
    ];
    let load = [
        &GET[..],
        &silent,
        &["--rate=10", "--client=10", "--deadline=0"],
    ]
    .concat();
    let drained = [&load[..], &["--duration=1s", "--drain=1s"]].concat();
    // No request succeeded, so the result is inconclusive.
    let _ = kperf.run(&drained).expect(3);
    let report = kperf.json("r.json");
    validate(&report);
    let overall = &report["overall"];
    let waited = overall["response_time"]["min_ns"].as_u64().unwrap();
    assert!(waited >= 1_000_000_000, "{overall}");
    let why = finding(&report, "self-check/given-up").unwrap();
    assert!(
        why.contains("still in flight at the end of the load were abandoned"),
        "{why}"
    );

    let patient = [&load[..], &["--duration=1s", "--drain=1h"]].concat();
    let mut waiting = kperf.start(&patient);
    waiting.until_line("a progress line after the end of the load", |line| {
        line.contains(" 3s ")
    });
    signal(waiting.id(), "TERM");
    let _ = waiting.end().expect(3);
    assert!(finding(&kperf.json("r.json"), "self-check/given-up").is_some());
}

/// Starts the load with SIGHUP ignored, as `nohup` does.
#[test]
fn a_load_outlives_its_terminal_if_told_to() {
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
    let mut load = Program::start(shell);
    load.until_line("the first progress line", |line| line.starts_with("load "));
    signal(load.id(), "HUP");
    let _ = load.end().expect(0);
}

/// The token has no expiry time, so only the 401 response shows that it is no longer valid.
#[test]
fn a_refused_token_is_renewed() {
    let kperf = kperf!();
    let port = Port::take().unwrap();
    let address = format!("127.0.0.1:{}", port.number());
    // Each simulator accepts a different token, which it writes to the kubeconfig.
    let start = || {
        let mut sim = kperf.start(&["sim", "--listen", &address, "--kubeconfig=sim"]);
        sim.until_line("the simulator's URL", |line| line.contains("http"));
        sim
    };
    let first = start();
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
    let _second = start();
    eventually(
        "an interval without failures after an interval with failures",
        || {
            let said = load.said();
            let (whole, _) = said.rsplit_once('\n').unwrap_or_default();
            let has_failed = |line: &&str| line.contains(" failed");
            let intervals = whole.lines().filter(|line| line.starts_with("load "));
            let mut since = intervals.skip_while(|line| !has_failed(line));
            let is_renewed = since.any(|line| line.contains(" p50 ") && !has_failed(&line));
            is_renewed.then_some(()).ok_or(said)
        },
    );
    load.interrupt();
    let _ = load.end().expect(130);
    let overall = &kperf.json("r.json")["overall"];
    assert!(
        overall["errors"]["http/401"].as_u64() > Some(0),
        "{overall}"
    );
}

#[test]
fn an_output_that_can_never_be_written_is_known_before_the_load() {
    let kperf = kperf!();
    let flags = ["--sim", "--output=json=/dev/null/r.json"];
    let ran = kperf.run(&[&GET[..3], &flags].concat()).expect(2);
    ran.says(&["--output json: cannot write /dev/null/r.json"]);
}
