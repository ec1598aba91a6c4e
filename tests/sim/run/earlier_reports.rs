//! A command that ends without a report must not leave the report of an earlier command in its outputs.

use std::{fs::File, io::Write as _, net::TcpListener, process::Command, thread};

use kperf_tests::{
    ChildProcess, Kperf, kperf,
    metrics_endpoint::{MetricsEndpoint, Response},
    send_signal,
};

const LOAD: &str =
    "version: 1\nspecs: [{total: 1, requests: [{request: {path: /api/v1/nodes}}]}]\n";

fn runner_group() -> String {
    format!("count: 1\nloadProfile:\n  {}", LOAD.replace('\n', "\n  "))
}

#[track_caller]
fn assert_is_provisional(kperf: &Kperf, file: &str) {
    let report = kperf.json(file);
    assert_eq!(report["answer"]["outcome"], "incomplete");
    assert_eq!(report["overall"]["sent"], 0);
}

#[track_caller]
fn assert_is_interrupted(kperf: &Kperf) {
    let report = kperf.json("r.json");
    assert_eq!(report["answer"]["outcome"], "interrupted");
    assert_eq!(report["ended"], "interrupted");
    assert_eq!(report["overall"]["sent"], 0);
}

#[test]
fn failed_setup_replaces_the_reports_of_its_run_and_of_skipped_runs() {
    let kperf = kperf!();
    kperf.write("a.yaml", LOAD);
    kperf.write("b.yaml", LOAD);
    let command = ["run", "a.yaml", "b.yaml", "--sim=pods=0", "-o", "r.json"];
    let _ = kperf.run(&command).assert_exit_code(0);
    assert_eq!(kperf.json("r-2-b.json")["overall"]["succeeded"], 1);

    let existing = "{apiVersion: v1, kind: Node, metadata: {name: node-0}}";
    kperf.write(
        "a.yaml",
        &format!("{LOAD}setup: [{{manifest: {existing}}}]"),
    );
    kperf
        .run(&command)
        .assert_exit_code(2)
        .assert_stderr_contains(&["skipping the remaining runs: b.yaml"]);
    assert_is_provisional(&kperf, "r-1-a.json");
    assert_is_provisional(&kperf, "r-2-b.json");
}

#[test]
fn unresolved_target_replaces_the_report_but_invalid_input_does_not() {
    let kperf = kperf!();
    kperf.write("a.yaml", LOAD);
    kperf.write("invalid.yaml", "version: 1\nspecs: 1\n");
    let run = |file, target| kperf.run(&["run", file, target, "-o", "r.json"]);
    let _ = run("a.yaml", "--sim=pods=0").assert_exit_code(0);
    let _ = run("invalid.yaml", "--sim=pods=0").assert_exit_code(2);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 1);

    let _ = run("a.yaml", "--kubeconfig=missing").assert_exit_code(4);
    let _ = kperf.run(&["report", "r.json"]).assert_exit_code(4);
}

#[test]
fn new_files_state_why_the_run_did_not_start() {
    let kperf = kperf!();
    kperf.write("a.yaml", LOAD);
    let command = [
        "run",
        "a.yaml",
        "--kubeconfig=nowhere",
        "-o",
        "r.xml",
        "-o",
        "r.md",
        "-o",
        "r.html",
        "--output=pushgateway=r.prom",
        "--output=kube-burner-json=metrics/",
    ];
    let output = kperf
        .command(&command)
        .env("GITHUB_STEP_SUMMARY", kperf.write("r.md", ""))
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(4));
    for file in ["r.xml", "r.md", "r.html", "metrics/jobSummary.json"] {
        let text = std::fs::read_to_string(kperf.path(file)).unwrap();
        assert!(text.contains("nowhere"), "{text}");
    }
    let metrics = std::fs::read_to_string(kperf.path("r.prom")).unwrap();
    assert!(
        metrics.contains("kperf_run_result_info{outcome=\"unreachable\"} 1"),
        "{metrics}"
    );
}

#[test]
fn output_does_not_replace_the_input_file() {
    let kperf = kperf!();
    let group = runner_group();
    for (command, input) in [
        ("run a.yaml --sim -o json=a.yaml", LOAD),
        ("run a.yaml --sim -o json=a.yaml --repeat=2", LOAD),
        (
            "net orchestrator --config=a.yaml --results=a.yaml --workers=2 --tls=tls --state=state --listen=127.0.0.1:0",
            "benchmark: iperf3-tcp",
        ),
        (
            "net launch --benchmark=iperf3-tcp --worker-image=example.test/worker --kubeconfig=a.yaml -o json=a.yaml",
            "{}",
        ),
        ("runner run --config=a.yaml --sim --result=a.yaml", LOAD),
        (
            "rg run --runnergroup=a.yaml --sim --local -o json=a.yaml",
            &group,
        ),
        (
            "bench node10_job1_pod100 --config=a.yaml --sim --result=a.yaml",
            "{}",
        ),
        (
            "audit --queries=a.yaml --last=1h --prometheus=http://127.0.0.1:1 -o json=a.yaml",
            QUERIES,
        ),
    ] {
        let path = kperf.write("a.yaml", input);
        kperf
            .run(&Vec::from_iter(command.split(' ')))
            .assert_exit_code(2)
            .assert_stderr_contains(&["would overwrite the input file a.yaml"]);
        assert_eq!(std::fs::read_to_string(path).unwrap(), input);
    }
}

const QUERIES: &str = "queries: [{name: up, expr: up, thresholds: ['> 0']}]\n";

/// Writes the input files and an earlier report, and returns the arguments of the command.
fn prepare<'a>(kperf: &Kperf, command: &'a str) -> Vec<&'a str> {
    kperf.write("a.yaml", LOAD);
    let group = runner_group();
    kperf.write("g.yaml", &group);
    kperf.write("q.yaml", QUERIES);
    kperf.write("r.json", "{}");
    command.split(' ').chain(["-o", "r.json"]).collect()
}

#[test]
fn every_command_replaces_the_report_if_its_target_is_missing() {
    let kperf = kperf!();
    for command in [
        "run a.yaml --runners=1 --local",
        "run a.yaml --vary=rate=5,10",
        "search a.yaml",
        "check",
        "bench node10_job1_pod100",
        "rg run --runnergroup=g.yaml --local",
        "rg run --runnergroup=g.yaml --wait --runner-image=example.test/runner",
        "net launch --benchmark=iperf3-tcp --worker-image=example.test/worker",
    ] {
        let command = format!("{command} --kubeconfig=missing");
        let _ = kperf.run(&prepare(&kperf, &command)).assert_exit_code(4);
        let _ = kperf.run(&["report", "r.json"]).assert_exit_code(4);
    }
}

#[test]
fn run_that_does_not_start_replaces_its_pushgateway_groups_and_its_directory() {
    for (command, groups) in [
        ("run a.yaml", &[""][..]),
        ("run a.yaml a.yaml", &["/input_name/1-a", "/input_name/2-a"]),
        (
            "run a.yaml --repeat=2",
            &["/experiment_repetition/1", "/experiment_repetition/2"],
        ),
        (
            "net launch --benchmark=iperf3-tcp --worker-image=example.test/worker",
            &["/benchmark/iperf3-tcp"],
        ),
    ] {
        let kperf = kperf!();
        let gateway = MetricsEndpoint::start(|_| Response::new(200, ""));
        let port = gateway.port();
        let command = format!(
            "{command} --kubeconfig=missing -o junit=junit/ -o pushgateway=http://127.0.0.1:{port}"
        );
        let _ = kperf.run(&prepare(&kperf, &command)).assert_exit_code(4);
        let requests = gateway.requests();
        let pushed = requests
            .iter()
            .map(|request| request.path.trim_start_matches("/metrics/job/kperf"));
        assert_eq!(Vec::from_iter(pushed), groups, "{command}");
        assert!(
            kperf.path("junit").read_dir().unwrap().count() > 0,
            "{command}"
        );
    }
}

#[test]
fn failed_command_deletes_its_result_file_but_invalid_input_does_not() {
    let kperf = kperf!();
    for (command, code) in [
        ("bench node10_job1_pod100 --kubeconfig=missing --result", 4),
        (
            "net run --benchmark=iperf3-tcp --state=/dev/null/state --results",
            1,
        ),
    ] {
        kperf.write("r.json", "{}");
        let run = |flag| {
            let command = format!("{command}=r.json {flag}");
            kperf.run(&Vec::from_iter(command.split_whitespace()))
        };
        let _ = run("--set=unknown=1").assert_exit_code(2);
        assert!(kperf.path("r.json").exists(), "{command}");
        let _ = run("").assert_exit_code(code);
        assert!(!kperf.path("r.json").exists(), "{command}");
    }
}

/// The file may be the only copy of the results that these commands read.
#[test]
fn command_that_cannot_read_its_results_keeps_the_report() {
    let kperf = kperf!();
    for (command, code) in [("merge a.yaml", 1), ("rg result --kubeconfig=missing", 4)] {
        let _ = kperf.run(&prepare(&kperf, command)).assert_exit_code(code);
        assert_eq!(kperf.json("r.json").to_string(), "{}", "{command}");
    }
}

#[test]
fn signal_during_the_first_request_replaces_the_report() {
    let kperf = kperf!();
    for command in [
        "run a.yaml --runners=1 --local --server",
        "run a.yaml --vary=rate=5,10 --server",
        "rg run --runnergroup=g.yaml --local --server",
        "audit --queries=q.yaml --last=1h --prometheus",
    ] {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        server.set_nonblocking(true).unwrap();
        let command = format!("{command}=http://{}", server.local_addr().unwrap());
        let mut run = kperf.start(&prepare(&kperf, &command));
        let _connection = run.wait_until("the first connection", || {
            server.accept().map_err(|error| error.to_string())
        });
        send_signal(run.id(), "TERM");
        let _ = run.wait().assert_exit_code(130);
        assert_is_interrupted(&kperf);
    }
}

/// Runners agree on their start only after their warm-up.
#[test]
fn signal_before_the_load_starts_is_recorded_in_new_and_in_existing_files() {
    for flags in ["", "--runners=2 --local"] {
        let kperf = kperf!();
        let sim = kperf.start_sim(&["--audit-log=audit.log"]);
        let load = LOAD.replace("total: 1", "rate: 10, total: 10");
        kperf.write("a.yaml", &format!("{load}warmUp: 600\n"));
        kperf.write("r.xml", "an earlier result");
        let command = format!("run a.yaml -o r.json -o r.xml {flags} --kubeconfig");
        let mut run = kperf.start(&Vec::from_iter(
            command.split_whitespace().chain([sim.kubeconfig()]),
        ));
        let read = |file| std::fs::read_to_string(kperf.path(file)).unwrap();
        run.wait_until("the warm-up", || {
            let has_started = read("audit.log").matches("/api/v1/nodes").count() > 5;
            has_started.then_some(()).ok_or_else(String::new)
        });
        send_signal(run.id(), "TERM");
        run.wait()
            .assert_exit_code(130)
            .assert_stderr_contains(&["nothing was measured"]);
        assert_is_interrupted(&kperf);
        assert!(read("r.xml").contains("interrupted before it had any results"));
        let _ = kperf.run(&["report", "r.json"]).assert_exit_code(130);
    }
}

/// Starts a command, and sends it a signal while it waits for data from the new named pipe `pipe`.
fn interrupt_while_reading(kperf: &Kperf, command: &[&str]) -> (ChildProcess, File) {
    let path = kperf.path("pipe");
    let status = Command::new("mkfifo").arg(&path).status().unwrap();
    assert!(status.success());
    let mut run = kperf.start(command);
    let opening = thread::spawn(|| File::create(path).unwrap());
    run.wait_until("a reader of the pipe", || {
        opening.is_finished().then_some(()).ok_or_else(String::new)
    });
    let pipe = opening.join().unwrap();
    send_signal(run.id(), "TERM");
    run.wait_for_stderr("interrupted");
    (run, pipe)
}

#[test]
fn signal_replaces_the_earlier_result_even_if_the_input_never_arrives() {
    let check = |command: &str, result: &str| {
        let kperf = kperf!();
        kperf.write("a.yaml", LOAD);
        let path = kperf.write(result, "earlier");
        let arguments = Vec::from_iter(command.split(' '));
        let (mut run, _pipe) = interrupt_while_reading(&kperf, &arguments);
        let _ = run.wait().assert_exit_code(130);
        let text = std::fs::read_to_string(path).unwrap_or_default();
        assert_ne!(text, "earlier", "{command}");
    };
    // Most commands wait for their input until a timeout, so they run concurrently.
    thread::scope(|scope| {
        for (command, result) in [
            ("run --profile=pipe --sim -o r.json", "r.json"),
            ("runner run --config=pipe --sim --result=r.json", "r.json"),
            (
                "bench node10_job1_pod100 --config=pipe --sim --result=r.json",
                "r.json",
            ),
            (
                "rg run --runnergroup=pipe --sim --local -o r.json -o {group}.xml",
                "r.json",
            ),
            (
                "audit --queries=pipe --last=1h --prometheus=http://127.0.0.1:1 -o r.json",
                "r.json",
            ),
        ] {
            scope.spawn(move || check(command, result));
        }
    });
}

#[test]
fn signal_while_the_input_is_read_is_recorded_in_the_outputs_of_every_run() {
    let group = runner_group();
    let files = ["/input_name/1-a", "/input_name/2-a"];
    let repetitions = ["/experiment_repetition/1", "/experiment_repetition/2"];
    for (command, input, report, groups) in [
        ("run a.yaml --sim --variables", "{}", "r.json", &[""][..]),
        (
            "run a.yaml a.yaml --sim --variables",
            "{}",
            "r-2-a.json",
            &files,
        ),
        (
            "run a.yaml --sim --repeat=2 --variables",
            "{}",
            "r.json",
            &repetitions,
        ),
        ("search a.yaml --sim --variables", "{}", "r.json", &[""]),
        (
            "bench node10_job1_pod100 --sim --config",
            "{}",
            "r.json",
            &[""],
        ),
        (
            "rg run --sim --local --runnergroup",
            &group,
            "r.json",
            &[""],
        ),
        (
            "audit --last=1h --prometheus=URL --queries",
            QUERIES,
            "r.json",
            &[""],
        ),
    ] {
        let kperf = kperf!();
        let gateway = MetricsEndpoint::start(|_| Response::new(200, ""));
        let url = format!("http://127.0.0.1:{}", gateway.port());
        let command = format!("{command}=pipe -o pushgateway=URL").replace("URL", &url);
        let (mut run, mut pipe) = interrupt_while_reading(&kperf, &prepare(&kperf, &command));
        // A command that already knows its outputs has exited.
        pipe.write_all(input.as_bytes()).ok();
        drop(pipe);
        let _ = run.wait().assert_exit_code(130);
        let outcome = &kperf.json(report)["answer"]["outcome"];
        assert_eq!(outcome, "interrupted", "{command}");
        let requests = gateway.requests();
        let pushed = requests
            .iter()
            .map(|request| request.path.trim_start_matches("/metrics/job/kperf"));
        assert_eq!(Vec::from_iter(pushed), groups, "{command}");
    }
}

#[test]
fn signal_is_recorded_while_the_download_of_a_plugin_hangs() {
    let check = |command: &str, file: &str| {
        let kperf = kperf!();
        let registry = TcpListener::bind("127.0.0.1:0").unwrap();
        registry.set_nonblocking(true).unwrap();
        let address = registry.local_addr().unwrap();
        let command = command.replace("PLUGIN", &format!("oci://{address}/plugin:1"));
        kperf.write("results.json", "{}");
        let mut run = kperf.start(&prepare(&kperf, &command));
        let _connection = run.wait_until("the first connection", || {
            registry.accept().map_err(|error| error.to_string())
        });
        send_signal(run.id(), "TERM");
        let _ = run.wait().assert_exit_code(130);
        let report = kperf.json(file);
        assert_eq!(report["answer"]["outcome"], "interrupted", "{command}");
        assert_eq!(report["labels"]["a"] == "b", command.contains("--label"));
        assert_eq!(
            kperf.path("results.json").exists(),
            !command.contains("--results")
        );
    };
    thread::scope(|scope| {
        for (command, file) in [
            ("run a.yaml --sim --label=a=b -o PLUGIN", "r.json"),
            ("run a.yaml a.yaml --sim -o PLUGIN", "r-2-a.json"),
            (
                "rg run --runnergroup=g.yaml --sim --local --label=a=b -o PLUGIN",
                "r.json",
            ),
            (
                "audit --queries=q.yaml --last=1h --prometheus=http://127.0.0.1:1 --label=a=b -o PLUGIN",
                "r.json",
            ),
            (
                "net run --benchmark=PLUGIN --results=results.json",
                "r.json",
            ),
            (
                "net launch --benchmark=PLUGIN --worker-image=example.test/worker",
                "r.json",
            ),
        ] {
            scope.spawn(move || check(command, file));
        }
    });
}
