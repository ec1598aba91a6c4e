//! The key `restartAt` of a started program, and the times of its starts.

use std::{fs, os::unix::fs::symlink};

use kperf_tests::{
    Kperf, kperf,
    local_processes::TemporaryDirectory,
    report_assertions::{experiment_table, metric, metrics},
};
use serde_json::{Value, json};

const EXISTING_OBJECTS: usize = 10;
/// Logs the text of `ready`, and runs until it is terminated.
const SERVE: &str = "echo up; sleep 600 & wait";

fn config_map(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}})
}

/// Runs a flow of 3 objects/s, whose controller is killed after 1 s. `millis` has the times of `planted-controller`.
fn run_flow(
    kperf: &Kperf,
    millis: [u64; 3],
    seconds: u64,
    thresholds: &[&str],
) -> (Option<i32>, String, Value) {
    symlink(
        env!("CARGO_BIN_EXE_planted-controller"),
        kperf.path("manager"),
    )
    .unwrap();
    let [delay, first, restarted] = millis.map(|time| time.to_string());
    let file = json!({
        "operator": "restart", "manifest": config_map("new-$index"), "ready": {"field": "/data/ready"},
        "rate": 3, "duration": seconds, "lifetime": "100ms", "thresholds": thresholds,
        "setup": [
            {"manifest": config_map("old-$index"), "count": EXISTING_OBJECTS},
            {
                "start": ["./manager", "$namespace", "$port(m)", delay, first, restarted],
                "metrics": "http://127.0.0.1:$port(m)/metrics", "restartAt": "1s",
            },
        ],
    });
    kperf.write("test.yaml", &file.to_string());
    let output = kperf.run(&[
        "run",
        "test.yaml",
        "--sim",
        "--allow=./manager",
        "--output=json=r.json",
    ]);
    (output.code, output.text(), kperf.json("r.json"))
}

/// One process of the controller, as it has recorded itself.
struct Process {
    /// Unix time.
    start: f64,
    /// The end of each reconcile, in seconds since the start.
    reconciles: Vec<f64>,
    scrapes: Vec<f64>,
}

impl Process {
    /// Unix time.
    fn last_reconcile(&self) -> f64 {
        self.start + self.reconciles.last().unwrap()
    }
}

fn processes(kperf: &Kperf) -> Vec<Process> {
    let mut processes = Vec::new();
    for line in fs::read_to_string(kperf.path("events")).unwrap().lines() {
        let (time, event) = line.split_once(' ').unwrap();
        let time: f64 = time.parse().unwrap();
        if event == "start" {
            processes.push(Process {
                start: time,
                reconciles: Vec::new(),
                scrapes: Vec::new(),
            });
        } else {
            let process = processes.last_mut().unwrap();
            let times = match event {
                "scrape" => &mut process.scrapes,
                _ => &mut process.reconciles,
            };
            times.push(time - process.start);
        }
    }
    processes
}

/// Returns a value that lacks nothing. On a busy machine, a late last scrape may make a total an upper bound.
#[track_caller]
fn complete(report: &Value, name: &str) -> f64 {
    let rows = metrics(report, name);
    assert!(
        !rows.is_empty()
            && rows
                .iter()
                .all(|row| matches!(row["labels"]["bound"].as_str(), None | Some("at-most"))),
        "{name}: {rows:?}"
    );
    rows[0]["value"].as_f64().unwrap()
}

#[test]
fn start_up_delay_shows_in_every_time() {
    let kperf = kperf!();
    // The outage is longer than a late scrape may be.
    let (code, text, report) = run_flow(&kperf, [3000, 50, 50], 10, &["restart_to_served < 3s"]);
    assert_eq!(code, Some(3), "{text}");
    assert!(text.contains("FAIL restart_to_served < 3s"), "{text}");

    let [first, second] = &processes(&kperf)[..] else {
        panic!("expected two starts: {text}");
    };
    // The upper bounds follow from the order of the events. The kill came after the first process's last reconcile.
    let until_restart = second.start - first.start;
    let until_end = second.last_reconcile() - first.last_reconcile();
    let [served, recovered] =
        ["restart_to_served", "restart_to_recovered"].map(|name| complete(&report, name));
    // At least 8 objects arrive during the delay, and a recovered backlog may keep a few.
    for (name, expected) in [
        (
            "start_to_drained",
            first.reconciles[EXISTING_OBJECTS - 1]..=until_restart,
        ),
        ("restart_to_ready", 0.0..=served),
        ("restart_to_served", 3.05..=recovered),
        ("restart_to_recovered", second.reconciles[4]..=until_end),
        ("restart_to_drained", second.reconciles[7]..=until_end),
    ] {
        let value = complete(&report, name);
        assert!(
            expected.contains(&value),
            "{name}: {value} is not in {expected:?}\n{text}"
        );
        assert!(text.contains(&name.replace('_', " ")), "{text}");
    }

    // Most scrapes before the queue is drained only time the restart. They are no work of the controller either.
    let received = second
        .scrapes
        .partition_point(|at| *at < second.reconciles[7]);
    let counted = complete(&report, "component_scrapes");
    assert!(counted >= received as f64, "{counted} < {received}");
}

#[test]
fn healthy_restart_passes_with_complete_counters() {
    let kperf = kperf!();
    let thresholds = [
        "start_to_drained < 1m",
        "restart_to_ready < 1m",
        "restart_to_drained < 1m",
        "restart_to_recovered < 1m",
    ];
    let (code, text, report) = run_flow(&kperf, [0, 0, 0], 5, &thresholds);
    assert_eq!(code, Some(0), "{text}");

    let processes = processes(&kperf);
    let total: usize = processes
        .iter()
        .map(|process| process.reconciles.len())
        .sum();
    let missed = (total - EXISTING_OBJECTS) as f64 - complete(&report, "controller_reconciles");
    // Reconciles may end between the last scrape and the kill. The controller counts one only after it has recorded it.
    let last_scrape = processes[0].scrapes.last().unwrap();
    let unscraped = processes[0]
        .reconciles
        .iter()
        .filter(|at| *at > last_scrape);
    let max_missed = unscraped.count() as f64 + 2.0;
    assert!((0.0..=max_missed).contains(&missed), "{missed}\n{text}");
    assert!(complete(&report, "component_cpu_time") > 0.0);
    assert_eq!(complete(&report, "component_restarts"), 0.0);
    let findings = report["findings"].to_string();
    assert!(
        !findings.contains("gaps") && !findings.contains("restart"),
        "{findings}"
    );
    assert_html_shows_the_restart(&kperf, report);
}

fn assert_html_shows_the_restart(kperf: &Kperf, mut report: Value) {
    for row in report["metrics"].as_array_mut().unwrap() {
        if row["name"] == "component_memory" && row["labels"]["component"] == "manager" {
            row["value"] = json!(777 << 20);
        }
    }
    kperf.write("r.json", &report.to_string());
    let output = kperf.run(&["report", "r.json", "--output=html=r.html"]);
    assert!(output.stdout.contains("777 MiB"), "{}", output.text());
    let page = fs::read_to_string(kperf.path("r.html")).unwrap();
    for tile in [
        "<dt>Controller memory</dt><dd><strong>777\u{a0}MiB",
        "<dt>Restart to served</dt>",
        "<dt>Restart to recovered</dt>",
    ] {
        assert!(page.contains(tile), "{tile}");
    }
    for title in [
        "Backlog",
        "Latency by arrival",
        "Objects per second",
        "manager: CPU usage",
    ] {
        let mut charts = page.split("<figure");
        let chart = charts.find(|chart| chart.contains(&format!("<strong>{title}")));
        let has_marker = chart.is_some_and(|chart| chart.contains(r#"data-name="restart of "#));
        assert!(has_marker, "{title}");
    }
}

#[test]
fn backlog_that_shrinks_only_after_the_arrivals_does_not_pass() {
    let kperf = kperf!();
    let (code, text, report) = run_flow(&kperf, [1000, 0, 700], 5, &["restart_to_recovered < 1h"]);
    assert_eq!(code, Some(3), "{text}");
    assert!(
        metric(&report, "restart_to_recovered", &[("bound", "at-least")]) > Some(2.0),
        "{text}"
    );
    assert!(text.contains("RESULT: INCONCLUSIVE"), "{text}");
    assert!(text.contains("before a recovery was observed"), "{text}");
}

#[test]
fn program_behind_the_files_metrics_url_is_one_component() {
    let kperf = kperf!();
    let program = env!("CARGO_BIN_EXE_planted-controller");
    symlink(program, kperf.path("manager")).unwrap();
    let port = kperf_tests::Port::reserve().unwrap();
    let number = port.number().to_string();
    let file = json!({
        "operator": "url", "manifest": config_map("new-$index"), "ready": {"field": "/data/ready"}, "count": 2,
        "setup": [{"start": ["./manager", "$namespace", number, "0", "0", "0"]}],
        "metrics": {"url": format!("http://127.0.0.1:{number}/metrics")},
    });
    kperf.write("test.yaml", &file.to_string());
    let output = kperf.run(&["run", "test.yaml", "--sim", "--allow=./manager"]);
    let summary = output.assert_exit_code(0).stdout;
    let table = summary.split_once("\nComponents").unwrap().1;
    let rows = table.lines().skip(1).take_while(|row| !row.is_empty());
    let names = Vec::from_iter(rows.filter_map(|row| row.split_whitespace().next()));
    assert_eq!(names, ["manager"], "{summary}");
}

/// A shell that runs `restarted` instead of `first` once it is restarted. It appends its inputs to the file `starts`.
fn shell(first: &str, restarted: &str) -> Value {
    let script = format!(
        r#"[ -e starts ] && again=1; echo "$0 $(cksum <"$KUBECONFIG")" >>starts
if [ "$again" ]; then {restarted}; else {first}; fi"#
    );
    json!({"start": ["sh", "-c", script, "$port(a)"], "ready": {"log": "up"}, "restartAt": "1s"})
}

fn profile(program: &Value, duration: &str) -> Value {
    json!({"version": 1, "setup": [program], "specs": [{"rate": 5, "duration": duration, "requests": [{"request": {"path": "/version"}}]}]})
}

fn incident(program: &Value) -> Value {
    let [load, more] = ["load", "more"].map(
        |name| json!({"name": name, "rate": 5, "requests": [{"request": {"path": "/version"}}]}),
    );
    json!({"incident": "test", "setup": [program], "loads": [load], "disruptions": [more]})
}

fn starts(kperf: &Kperf) -> Vec<String> {
    let text = fs::read_to_string(kperf.path("starts")).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

#[test]
fn loads_time_the_restart_in_reports_and_tables() {
    // The program is ready only after the end of the load.
    let mut load = profile(&shell(SERVE, &format!("sleep 3.5; {SERVE}")), "4s");
    load["thresholds"] = json!(["restart_to_ready >= 3.5s"]);
    for (command, file) in [
        ("run --repeat=1", &load),
        ("run --local --runners=2", &load),
        (
            "rg run --local --runnergroup",
            &json!({"count": 1, "loadProfile": load}),
        ),
    ] {
        let kperf = kperf!();
        kperf.write("test.yaml", &file.to_string());
        let mut arguments = Vec::from_iter(command.split(' '));
        arguments.extend(["test.yaml", "--sim", "--allow=sh", "--output=json=r.json"]);
        let text = kperf.run(&arguments).text();

        let (starts, report) = (starts(&kperf), kperf.json("r.json"));
        assert!(
            starts.len() == 2 && starts[0] == starts[1],
            "{command}: {starts:?}\n{text}"
        );
        if command.contains("--repeat") {
            assert!(
                experiment_table(&report)
                    .to_string()
                    .contains("restart_to_ready"),
                "{text}"
            );
        } else {
            assert!(
                text.contains("PASS restart_to_ready >= 3.5s"),
                "{command}: {text}"
            );
        }
    }
}

#[test]
fn kubeconfig_variable_has_the_programs_path_unless_the_file_defines_it() {
    let script =
        format!(r#"[ -s "$KUBECONFIG" ] && echo "$KUBECONFIG $CONFIG $*" >>starts; {SERVE}"#);
    let program = json!({
        "start": ["sh", "-c", script, "sh", "-kubeconfig=$kubeconfig", "$$kubeconfig"],
        "env": {"CONFIG": "$kubeconfig"}, "ready": {"log": "up"}, "restartAt": "1s",
    });
    for declared in [None, Some("own.yaml")] {
        let kperf = kperf!();
        let mut file = profile(&program, "3s");
        if let Some(path) = declared {
            file["variables"] = json!({"kubeconfig": path});
        }
        kperf.write("test.yaml", &file.to_string());
        for command in [
            "validate test.yaml",
            "run test.yaml --sim --allow=sh --dry-run",
            "run test.yaml --sim --allow=sh",
        ] {
            let arguments = Vec::from_iter(command.split(' '));
            kperf.run(&arguments).assert_exit_code(0);
        }

        let starts = starts(&kperf);
        assert_eq!(starts.len(), 2, "{starts:?}");
        for start in &starts {
            let (environment, inputs) = start.split_once(' ').unwrap();
            let path = declared.unwrap_or(environment);
            assert_eq!(inputs, format!("{path} -kubeconfig={path} $kubeconfig"));
        }
    }
}

#[test]
fn program_that_does_not_come_back_has_exited_early() {
    let crashing = shell(SERVE, "echo planted; exit 9");
    let mut hanging = shell(SERVE, "echo planted; sleep 600");
    // The first start has the same timeout.
    hanging["timeout"] = json!("5s");
    for (file, reason) in [
        (incident(&crashing), "exited early (exit status: 9)"),
        (profile(&hanging, "1h"), "is not ready after the `timeout`"),
    ] {
        let kperf = kperf!();
        kperf.write("test.yaml", &file.to_string());
        let output = kperf.run(&[
            "run",
            "test.yaml",
            "--sim",
            "--allow=sh",
            "--output=json=r.json",
        ]);
        let output = output.assert_exit_code(1);
        output.assert_stderr_contains(&["planted"]);
        assert!(
            output.stdout.contains("a started program exited early"),
            "{output:?}"
        );
        let message = kperf.json("r.json")["answer"]["message"].to_string();
        assert!(
            message.contains(&format!("after its restart, program sh {reason}")),
            "{message}"
        );
    }
}

#[test]
fn signal_during_the_restart_leaves_no_process() {
    for is_killed in [false, true] {
        let (kperf, directory) = (kperf!(), TemporaryDirectory::new());
        let program = shell("echo up; sleep 601 & wait", "sleep 602 & wait");
        kperf.write("test.yaml", &profile(&program, "1h").to_string());
        let mut command = kperf.command(&["run", "test.yaml", "--sim", "--allow=sh"]);
        directory.assign_to(&mut command);
        let mut run = kperf_tests::ChildProcess::start(command);

        let has_child = |argument: &str| {
            let mut processes = directory.processes().into_iter();
            processes.any(|process| process.command_line.trim() == format!("sleep {argument}"))
        };
        run.wait_until("the new child, without the old one", || {
            (has_child("602") && !has_child("601"))
                .then_some(())
                .ok_or_else(String::new)
        });
        if is_killed {
            run.kill();
        } else {
            run.interrupt();
            run.wait().assert_exit_code(130);
        }
        directory.wait_until_unused();
    }
}

#[test]
fn restart_without_an_effect_is_rejected() {
    let kperf = kperf!();
    let program = |restart_at: Value| {
        let mut program = shell(SERVE, SERVE);
        program["restartAt"] = restart_at;
        program
    };
    let operator = |restart_at: Value| json!({"operator": "test", "setup": [program(restart_at)], "manifest": config_map("c-$index"), "ready": {"field": "/data"}});
    let load = profile(&program(json!("5s")), "10s");
    let mut unpaced = load.clone();
    unpaced["specs"][0] = json!({"total": 10, "requests": load["specs"][0]["requests"]});
    let mut twice = load.clone();
    twice["setup"] = json!([load["setup"][0], {"start": ["true"], "restartAt": 1}]);
    for (command, file, message) in [
        (
            "run",
            &profile(&program(json!("10s")), "10s"),
            "the measurement ends after 10.0s",
        ),
        (
            "run --timeout=4s",
            &load,
            "the measurement ends after 4.00s",
        ),
        ("run", &unpaced, "needs a run of a known length"),
        ("run", &twice, "only one program"),
        (
            "run",
            &profile(&program(json!(0)), "10s"),
            "must be at least 1s",
        ),
        (
            "run",
            &incident(&program(json!("1h"))),
            "but the measurement ends after",
        ),
        (
            "run",
            &operator(json!("10s")),
            "the measurement ends after 10.0s",
        ),
        ("search", &operator(json!("1s")), "would disturb one step"),
        (
            "run --threshold=restart_to_drained<1s",
            &load,
            "with `restartAt` and `metrics`",
        ),
        (
            "run --threshold=start_to_drained<1s",
            &load,
            "after an entry with custom resources",
        ),
        (
            "run --threshold=restart_to_served<1s",
            &operator(Value::Null),
            "with `restartAt`",
        ),
    ] {
        kperf.write("test.yaml", &file.to_string());
        let mut arguments = Vec::from_iter(command.split(' '));
        arguments.extend(["test.yaml", "--sim", "--allow=sh"]);
        let text = kperf.run(&arguments).assert_exit_code(2).text();
        assert!(text.contains(message), "{message}: {text}");
    }
    kperf.write("test.yaml", &load.to_string());
    let preview = kperf.run(&["run", "test.yaml", "--sim", "--allow=sh", "--dry-run"]);
    preview
        .assert_exit_code(0)
        .assert_stderr_contains(&["kill it 5.00s into the measurement"]);
    assert_eq!(starts(&kperf).len(), 0);
}
