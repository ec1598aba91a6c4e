//! Tests with the real iperf3 and qperf, over loopback.

use std::{future::pending, sync::Arc, time::Instant};

use crate::harness::{HELPER_BINARY, error_class, states, wait_until};
use crate::support::options;
use kperf_network::{
    Command, NetworkRun, Output, Plan, Reading, TaskState, Tool, ToolError, local_run,
    orchestrator::{OrchestratorOptions, Progress, Variant},
};
use kperf_test_support::{Port, require_programs, send_signal};
use net_tool::{Exit, Host, Ready};

/// Runs the code of a tool plugin natively, without WebAssembly.
struct Native<T: net_tool::Tool>(T::Params);

fn command(command: net_tool::Command) -> Command {
    Command {
        program: command.program,
        arguments: command.args,
        environment: command.env,
    }
}

impl<T: net_tool::Tool> Tool for Native<T>
where
    T::Params: Send + Sync,
{
    fn plan(&self, host: &str) -> Result<Plan, ToolError> {
        let plan = Host::new(host)
            .and_then(|host| T::plan(&self.0, &host))
            .map_err(|error| ToolError::new("plan", error.message))?;
        Ok(Plan {
            server: command(plan.server),
            client: command(plan.client),
            ready: match plan.ready {
                Ready::Connect { port } => format!("connect:{port}"),
                Ready::Line { text } => format!("line:{text}"),
            },
            min_time_limit_ms: u64::from(plan.time_limit_seconds) * 1_000,
            main_metric: T::MAIN_METRIC.to_owned(),
            ..Plan::default()
        })
    }

    fn parse(&self, output: Output) -> Result<Vec<Reading>, ToolError> {
        let exit = match (output.timed_out, &*output.signal, output.exit_code) {
            (true, _, _) => Exit::TimedOut,
            (_, "", Some(code)) => Exit::Code(code),
            (_, "", None) => Exit::Unknown,
            (_, signal, _) => Exit::Signal(signal.to_owned()),
        };
        let output = net_tool::Output {
            stdout: output.stdout,
            stderr: output.stderr,
            exit,
            args: output.arguments,
            clipped: output.clipped,
        };
        match T::parse(&output) {
            Ok(metrics) => Ok(metrics
                .into_iter()
                .map(|metric| Reading {
                    name: metric.name,
                    value: metric.value,
                    unit: metric.unit.to_owned(),
                    labels: metric.labels.into_iter().collect(),
                })
                .collect()),
            Err(error) => Err(ToolError::new(error.class.as_str(), error.message)),
        }
    }
}

async fn run_local(options: OrchestratorOptions, tool: impl Tool + 'static) -> NetworkRun {
    let command = |launch: &local_run::WorkerLaunch| {
        let number = launch.info.name.strip_prefix("worker-").unwrap();
        let mut command = std::process::Command::new(HELPER_BINARY);
        command
            .args(["worker", "127.0.0.1"])
            .arg(launch.orchestrator.port().to_string())
            .arg(number)
            .arg(launch.certificates.directory())
            .arg("leave");
        command
    };
    let variants = vec![Variant {
        name: String::new(),
        tool: Arc::new(tool),
    }];
    local_run::run(options, variants, command, pending())
        .await
        .unwrap()
}

fn iperf3(duration_seconds: u32, port: &Port) -> Native<iperf3_tcp::Iperf3Tcp> {
    Native(iperf3_tcp::Params {
        duration_seconds,
        omit_seconds: 0,
        port: port.number(),
        ..iperf3_tcp::Params::default()
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs iperf3"]
async fn iperf3_measures_all_pairs_of_three_workers() {
    require_programs(&["iperf3"]);
    let directory = tempfile::tempdir().unwrap();
    let start = Instant::now();
    let port = Port::reserve().unwrap();
    let run = run_local(options(directory.path(), 3), iperf3(1, &port)).await;
    println!("3 workers, 6 pairs, 1 s each: {:.1?}", start.elapsed());
    for task in &run.tasks {
        assert_eq!(task.state, TaskState::Done, "{task:?}");
        let bandwidth = |reading: &&Reading| reading.name == "bandwidth_bits_per_second";
        let reading = task.readings.iter().find(bandwidth).unwrap();
        assert!(reading.value > 0.0);
    }
    assert_eq!(run.tasks.len(), 6);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs iperf3"]
async fn killing_iperf3_server_is_reported_as_lost_connection() {
    require_programs(&["iperf3"]);
    let directory = tempfile::tempdir().unwrap();
    let mut options = options(directory.path(), 2);
    let (sender, mut first_task_started) = tokio::sync::mpsc::unbounded_channel();
    options.progress = Arc::new(move |progress| {
        if let Progress::TaskStarted { done: 0, .. } = progress {
            let _ = sender.send(());
        }
    });
    let reserved_port = Port::reserve().unwrap();
    let tool = iperf3(3, &reserved_port);
    let port = reserved_port.number().to_string();
    let killer = tokio::spawn(async move {
        first_task_started.recv().await;
        // iperf3 opens one connection for control and one for data.
        wait_until(|| established_connections(reserved_port.number()) >= 2).await;
        let server = find_iperf3_pid("-s", &port).unwrap();
        send_signal(server, "KILL");
    });
    let run = run_local(options, tool).await;
    killer.await.unwrap();
    let [killed, after] = run.tasks.as_slice() else {
        panic!("{run:?}")
    };
    // The exit code depends on iperf3's version, and so does the task's state. The error in the output does not.
    assert!(killed.state.is_final());
    assert_eq!(error_class(killed), "connection_lost", "{killed:?}");
    assert!(killed.readings.is_empty());
    assert!(killed.server_ended.contains("SIGKILL"), "{killed:?}");
    assert_eq!(after.state, TaskState::Done, "{after:?}");
}

/// Number of established connections to a server on this port.
fn established_connections(port: u16) -> usize {
    let port_suffix = format!(":{port:04X}");
    let is_established = |line: &&str| {
        let mut columns = line.split_whitespace().skip(1);
        let is_server_port = columns
            .next()
            .is_some_and(|local| local.ends_with(&port_suffix));
        // 01 means ESTABLISHED.
        is_server_port && columns.nth(1) == Some("01")
    };
    ["/proc/net/tcp", "/proc/net/tcp6"]
        .iter()
        .map(|file| std::fs::read_to_string(file).unwrap_or_default())
        .map(|table| table.lines().filter(is_established).count())
        .sum()
}

/// Returns the PID of the iperf3 process with this argument and this port.
fn find_iperf3_pid(argument: &str, port: &str) -> Option<u32> {
    std::fs::read_dir("/proc").unwrap().find_map(|entry| {
        let path = entry.ok()?.path();
        let line = std::fs::read(path.join("cmdline")).ok()?;
        let line = String::from_utf8(line).ok()?;
        let args: Vec<_> = line.split('\0').collect();
        let is_match = args.first() == Some(&"iperf3")
            && [argument, port]
                .iter()
                .all(|expected| args.contains(expected));
        is_match.then(|| path.file_name().unwrap().to_str().unwrap().parse().unwrap())
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs qperf"]
async fn qperf_reports_bandwidth_and_latency() {
    require_programs(&["qperf"]);
    let directory = tempfile::tempdir().unwrap();
    let (port, data_port) = (Port::reserve().unwrap(), Port::reserve().unwrap());
    let params = serde_json::json!({
        "durationSeconds": 1,
        "port": port.number(),
        "dataPort": data_port.number(),
    });
    let params = serde_json::from_value(params).unwrap();
    let mut options = options(directory.path(), 2);
    options.samples = 2;
    let run = run_local(options, Native::<qperf_tcp::QperfTcp>(params)).await;
    assert_eq!(states(&run), ["done"; 4], "{run:?}");
    for name in ["bandwidth_bits_per_second", "latency_mean_seconds"] {
        let mut summaries = run.summaries();
        summaries.retain(|summary| summary.metric == name);
        assert_eq!(summaries.len(), 2);
        assert!(
            summaries
                .iter()
                .all(|summary| summary.estimate.samples == 2)
        );
    }
}
