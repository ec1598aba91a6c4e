//! Fault injection: each fault gives the task the right state, the run continues, and no process is leaked.

use std::{
    fs,
    future::pending,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use crate::harness::{
    self, LongSleep, Process, certificates, error_class, run, states, wait_until, worker_options,
};
use crate::support::{Scripts, options};
use kperf_network::{
    JOURNAL_FILE, NetworkError, NetworkRun, RESULTS_FILE, ResultsFile, RunCertificates, TaskState,
    orchestrator::{Orchestrator, OrchestratorOptions, Progress},
    worker,
};
use kperf_test_support::{Port, send_signal};
use serde_json::Value;
use tokio::time::timeout;

async fn run_two(directory: &Path, scripts: Scripts) -> NetworkRun {
    let (result, worker_results) = run(options(directory, 2), scripts, |_| (), pending()).await;
    assert!(
        worker_results.iter().all(Result::is_ok),
        "{worker_results:?}"
    );
    result.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_tool_fails_task_as_not_installed() {
    let directory = tempfile::tempdir().unwrap();
    let mut scripts = Scripts::client("");
    scripts.program = "no-such-tool".to_owned();
    let allow = |options: &mut worker::WorkerOptions| {
        options.allow_list.extra_programs = vec!["no-such-tool".to_owned()];
    };
    let (result, _) = run(options(directory.path(), 2), scripts, allow, pending()).await;
    let result = result.unwrap();
    assert_eq!(states(&result), ["failed"; 2]);
    for task in &result.tasks {
        assert_eq!(error_class(task), "not_installed");
        let message = &task.error.as_ref().unwrap().message;
        assert!(message.contains(&task.key.server), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_denies_program_not_on_allow_list() {
    let directory = tempfile::tempdir().unwrap();
    let scripts = Scripts::client("touch /tmp/kperf-network-must-not-be");
    let allow_nothing =
        |options: &mut worker::WorkerOptions| options.allow_list.extra_programs.clear();
    let (result, _) = run(
        options(directory.path(), 2),
        scripts,
        allow_nothing,
        pending(),
    )
    .await;
    let result = result.unwrap();
    assert_eq!(states(&result), ["failed"; 2]);
    assert!(
        result
            .tasks
            .iter()
            .all(|task| error_class(task) == "refused")
    );
    assert!(!Path::new("/tmp/kperf-network-must-not-be").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_denies_option_not_on_allow_list() {
    struct FileReadingTool;
    impl kperf_network::Tool for FileReadingTool {
        fn plan(&self, host: &str) -> Result<kperf_network::Plan, kperf_network::ToolError> {
            let mut plan = Scripts::client("").plan(host)?;
            plan.client.program = "iperf3".to_owned();
            plan.client.arguments = ["-c", host, "-F", "/etc/passwd"].map(str::to_owned).into();
            Ok(plan)
        }
        fn parse(
            &self,
            _: kperf_network::Output,
        ) -> Result<Vec<kperf_network::Reading>, kperf_network::ToolError> {
            panic!("there is nothing to parse")
        }
    }
    let directory = tempfile::tempdir().unwrap();
    let mut options = options(directory.path(), 2);
    let certificates = certificates(directory.path());
    options.certificates = Some(certificates.clone());
    let orchestrator = Orchestrator::bind(options).await.unwrap();
    for number in [1, 2] {
        let options = worker_options(&certificates, orchestrator.address().port(), number);
        tokio::spawn(worker::run(options, pending()));
    }
    let variants = vec![kperf_network::orchestrator::Variant {
        name: String::new(),
        tool: Arc::new(FileReadingTool),
    }];
    let result = orchestrator.run(variants, pending()).await.unwrap();
    assert_eq!(states(&result), ["failed"; 2]);
    for task in &result.tasks {
        let error = task.error.as_ref().unwrap();
        assert_eq!(error.class, "refused");
        assert!(error.message.contains("`-F`"), "{error:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn server_exit_or_readiness_timeout_fails_task() {
    let directory = tempfile::tempdir().unwrap();
    let mut scripts = Scripts::client("echo value=1");
    scripts.server =
        "case $1 in 127.0.0.2) echo no port >&2; exit 9;; esac; exec sleep 1000".to_owned();
    let mut options = options(directory.path(), 2);
    // Long enough to start a shell on a slow machine, but no longer: the test waits for this timeout once.
    options.server_ready_timeout = Duration::from_secs(5);
    let (result, _) = run(options, scripts, |_| (), pending()).await;
    let result = result.unwrap();
    assert_eq!(states(&result), ["failed"; 2]);
    for task in &result.tasks {
        let error = task.error.as_ref().unwrap();
        assert_eq!(error.class, "server_failed");
        let expected = match &*task.key.server {
            "worker-1" => "exited with code 9: no port",
            _ => "not ready before the readiness timeout",
        };
        assert!(error.message.contains(expected), "{error:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn server_killed_mid_task_is_recorded() {
    let directory = tempfile::tempdir().unwrap();
    let pid = directory.path().join("pid");
    let pid = pid.display();
    let mut scripts = Scripts::client(&format!(
        "kill -9 $(cat {pid}); sleep 0.5; echo gone >&2; exit 1"
    ));
    scripts.server = format!("echo $$ >{pid}; echo ready; exec sleep 1000");
    let result = run_two(directory.path(), scripts).await;
    assert_eq!(states(&result), ["failed"; 2]);
    for task in &result.tasks {
        assert_eq!((error_class(task), task.exit_code), ("malformed", Some(1)));
        assert!(task.server_ended.contains("SIGKILL"), "{task:?}");
    }
}

/// A process outside the server's process group holds its output open, so the worker takes half a second to notice that
/// the server has exited.
#[tokio::test(flavor = "multi_thread")]
async fn just_exited_server_is_not_reused() {
    let directory = tempfile::tempdir().unwrap();
    let pid = directory.path().join("pid");
    let pid = pid.display();
    let mut scripts = Scripts::client(&format!(
        "kill -0 $(cat {pid}) && kill -9 $(cat {pid}) && sleep 0.1 && echo value=1"
    ));
    scripts.server = format!("setsid sleep 3 & echo $$ >{pid}; echo ready; exec sleep 1000");
    let separate_namespaces = |options: &mut worker::WorkerOptions| {
        options.info.network_namespace = options.info.name.clone();
    };
    let (result, _) = run(
        options(directory.path(), 3),
        scripts,
        separate_namespaces,
        pending(),
    )
    .await;
    let result = result.unwrap();
    assert_eq!(states(&result), ["done"; 6], "{result:?}");
}

/// iperf3's server stays busy if the client's node vanishes, because the connection is never closed.
#[tokio::test(flavor = "multi_thread")]
async fn server_is_restarted_after_client_failure() {
    let directory = tempfile::tempdir().unwrap();
    let state_dir = directory.path().display();
    let mut scripts = Scripts::client(&format!(
        "if [ -e {state_dir}/busy-$1 ]; then echo busy >&2; exit 1; fi
         if [ ! -e {state_dir}/failed ]; then touch {state_dir}/failed {state_dir}/busy-$1; exit 1; fi
         echo value=1"
    ));
    scripts.server = format!("rm -f {state_dir}/busy-$1; echo ready; exec sleep 1000");
    let separate_namespaces = |options: &mut worker::WorkerOptions| {
        options.info.network_namespace = options.info.name.clone();
    };
    let (result, _) = run(
        options(directory.path(), 3),
        scripts,
        separate_namespaces,
        pending(),
    )
    .await;
    let result = result.unwrap();
    assert_eq!(result.tasks[0].state, TaskState::Failed, "{result:?}");
    assert_eq!(result.count_tasks(TaskState::Done), 5, "{result:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn timed_out_task_has_no_measurements() {
    let directory = tempfile::tempdir().unwrap();
    // Like some tools, this client prints a result and exits with 0 when it is terminated.
    let mut scripts =
        Scripts::client("trap 'echo value=1; exit 0' TERM; while :; do sleep 0.05; done");
    scripts.limit_ms = 300;
    let result = run_two(directory.path(), scripts).await;
    assert_eq!(states(&result), ["timed out"; 2]);
    for task in &result.tasks {
        assert_eq!(error_class(task), "timed_out");
        assert!(task.readings.is_empty());
    }
}

/// Runs with the workers as separate processes. `on_task_start` is called at the start of each task.
async fn run_with_worker_processes(
    mut options: OrchestratorOptions,
    scripts: Scripts,
    on_task_start: impl Fn(usize, &mut Vec<Process>, &RunCertificates, u16) + Send + Sync + 'static,
) -> NetworkRun {
    let certificates = certificates(&options.directory);
    options.certificates = Some(certificates.clone());
    let count = options.workers;
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    options.progress = Arc::new(move |progress| {
        if let Progress::TaskStarted { done, .. } = progress {
            let _ = sender.send(done);
        }
    });
    let orchestrator = Orchestrator::bind(options).await.unwrap();
    let port = orchestrator.address().port();
    let mut processes: Vec<_> = (1..=count)
        .map(|number| Process::worker(&certificates, port, number, "leave"))
        .collect();
    let faults = tokio::spawn(async move {
        while let Some(done) = receiver.recv().await {
            on_task_start(done, &mut processes, &certificates, port);
        }
    });
    let result = timeout(
        harness::HANG_TIMEOUT,
        orchestrator.run(scripts.variants(), pending()),
    )
    .await
    .expect("the run timed out")
    .unwrap();
    faults.await.unwrap();
    result
}

#[tokio::test(flavor = "multi_thread")]
async fn killing_a_worker_cancels_only_its_tasks() {
    let directory = tempfile::tempdir().unwrap();
    let started_file = directory.path().join("began");
    let sleep = LongSleep::new();
    // The first task runs between worker-2 (client) and worker-1 (server). Its client never exits on its own.
    let mut scripts = Scripts::client(&format!(
        "if [ -e {0} ]; then echo value=1; else touch {0}; {1}; fi",
        started_file.display(),
        sleep.command()
    ));
    scripts.server = format!("echo ready; {}", sleep.command());
    let result = run_with_worker_processes(
        options(directory.path(), 3),
        scripts,
        move |done, processes, _, _| {
            if done == 0 {
                while !started_file.exists() {
                    std::thread::sleep(Duration::from_millis(10));
                }
                processes[1].kill();
            }
        },
    )
    .await;
    assert_eq!(result.lost, ["worker-2"]);
    assert_eq!(result.count_tasks(TaskState::Done), 2);
    assert_eq!(result.count_tasks(TaskState::Cancelled), 4);
    for task in &result.tasks {
        let uses_lost_worker =
            [&task.key.client, &task.key.server].contains(&&"worker-2".to_owned());
        assert_eq!(
            error_class(task),
            if uses_lost_worker { "worker_lost" } else { "" }
        );
    }
    // All tools have exited, including those of the killed worker.
    wait_until(|| !sleep.is_running()).await;
    let file = ResultsFile::read(&directory.path().join(RESULTS_FILE)).unwrap();
    for result in file.results {
        for endpoint in [result.task.client, result.task.server] {
            assert_eq!(endpoint.idle, endpoint.worker != "worker-2");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_task_after_killed_worker_reconnects() {
    let directory = tempfile::tempdir().unwrap();
    let started_file = directory.path().join("began");
    let scripts = Scripts::client(&format!(
        "if [ -e {0} ]; then echo value=1; else touch {0}; exec sleep 1000; fi",
        started_file.display()
    ));
    let mut options = options(directory.path(), 3);
    options.reconnect_timeout = Duration::from_secs(120);
    let result = run_with_worker_processes(
        options,
        scripts,
        move |done, processes, certificates, port| {
            if done == 0 {
                while !started_file.exists() {
                    std::thread::sleep(Duration::from_millis(10));
                }
                processes[1].kill();
                processes[1] = Process::worker(certificates, port, 2, "leave");
            }
        },
    )
    .await;
    assert!(result.lost.is_empty());
    // The interrupted task was retried.
    assert_eq!(result.count_tasks(TaskState::Done), 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn reconnect_timeout_restarts_after_each_postponed_task() {
    const RECONNECT_TIMEOUT: Duration = Duration::from_secs(10);
    const DOWNTIME: Duration = Duration::from_millis(500);
    let directory = tempfile::tempdir().unwrap();
    let starts_file = directory.path().join("starts");
    // The first two clients run until their worker is killed.
    let scripts = Scripts::client(&format!(
        "printf x >>{0}; if grep -q xxx {0}; then echo value=1; else exec sleep 1000; fi",
        starts_file.display()
    ));
    let mut options = options(directory.path(), 2);
    options.reconnect_timeout = RECONNECT_TIMEOUT;
    let run_times = Mutex::new([Duration::ZERO, RECONNECT_TIMEOUT].into_iter().zip(1..));
    let result =
        run_with_worker_processes(options, scripts, move |_, processes, certificates, port| {
            let Some((run_time, starts)) = run_times.lock().unwrap().next() else {
                return;
            };
            tokio::task::block_in_place(|| {
                while fs::read(&starts_file).unwrap_or_default().len() < starts {
                    std::thread::sleep(Duration::from_millis(10));
                }
                std::thread::sleep(run_time);
                processes[1].kill();
                std::thread::sleep(DOWNTIME);
                processes[1] = Process::worker(certificates, port, 2, "leave");
            });
        })
        .await;
    assert!(result.lost.is_empty());
    assert_eq!(result.tasks.last().unwrap().state, TaskState::Done);
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_worker_times_out_and_run_continues() {
    let directory = tempfile::tempdir().unwrap();
    let started_file = directory.path().join("began");
    let mut scripts = Scripts::client(&format!(
        "if [ -e {0} ]; then echo value=1; else touch {0}; exec sleep 1000; fi",
        started_file.display()
    ));
    // Long enough to start a shell on a slow machine, but no longer: the test waits for this timeout once.
    scripts.limit_ms = 3_000;
    let result = run_with_worker_processes(
        options(directory.path(), 3),
        scripts,
        move |done, processes, _, _| {
            if done == 0 {
                while !started_file.exists() {
                    std::thread::sleep(Duration::from_millis(10));
                }
                send_signal(processes[1].0.id(), "STOP");
            }
        },
    )
    .await;
    assert_eq!(result.tasks[0].state, TaskState::TimedOut);
    assert_eq!(result.count_tasks(TaskState::Done), 2);
    assert_eq!(result.count_tasks(TaskState::Cancelled), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_orchestrator_resumes_from_journal() {
    let directory = tempfile::tempdir().unwrap();
    let certificates = certificates(directory.path());
    // The restarted orchestrator must use the same port.
    let reserved_port = Port::reserve().unwrap();
    let port = reserved_port.number();
    let state = directory.path().join("state");
    // The third task waits for this file, so that the orchestrator is killed in the middle of it.
    let gate = directory.path().join("gate");
    let count = directory.path().join("count");
    let script = format!(
        "sleep 0.3; echo x >>{0}
         while [ $(grep -c x {0}) -gt 2 ] && ! [ -e {1} ]; do sleep 0.05; done; echo value=1",
        count.display(),
        gate.display()
    );
    let arguments = [
        "orchestrator",
        &port.to_string(),
        certificates.directory().to_str().unwrap(),
        state.to_str().unwrap(),
        &script,
    ];
    let mut orchestrator = Process::start(&arguments);
    let workers: Vec<_> = (1..=3)
        .map(|number| {
            tokio::spawn(worker::run(
                worker_options(&certificates, port, number),
                pending(),
            ))
        })
        .collect();
    let journal = || fs::read_to_string(state.join(JOURNAL_FILE)).unwrap_or_default();
    wait_until(|| journal().matches(r#"{"ended""#).count() >= 2).await;
    orchestrator.kill();
    let before = journal();
    fs::write(&gate, "").unwrap();
    let mut orchestrator = Process::start(&arguments);
    for worker in workers {
        timeout(harness::HANG_TIMEOUT, worker)
            .await
            .expect("the run timed out")
            .unwrap()
            .unwrap();
    }
    assert!(orchestrator.0.wait().unwrap().success());
    let file = ResultsFile::read(&state.join(RESULTS_FILE)).unwrap();
    assert_eq!(file.results.len(), 6);
    assert!(file.results.iter().all(|result| result.task.status == 4));
    // Tasks that had ended were not repeated.
    let journal = journal();
    let keys = |text: &str, kind: &str| -> Vec<String> {
        text.lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok())
            .filter_map(|line| Some(line.get(kind)?["key"].to_string()))
            .collect()
    };
    let complete_len = before.rfind('\n').unwrap() + 1;
    let ended_before = keys(&before[..complete_len], "ended");
    assert_eq!(ended_before.len(), 2);
    let started_after = keys(&journal[complete_len..], "state");
    assert!(!started_after.is_empty());
    assert!(started_after.iter().all(|key| !ended_before.contains(key)));
    assert_eq!(keys(&journal, "ended").len(), 6);
    // The deadline clock continued instead of restarting.
    let spent_ms: Vec<_> = journal
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .filter_map(|line| line["begun"]["spent_ms"].as_u64())
        .collect();
    assert!(matches!(spent_ms[..], [0, 1..=u64::MAX]), "{journal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_workers_without_valid_certificate() {
    let directory = tempfile::tempdir().unwrap();
    let other_directory = tempfile::tempdir().unwrap();
    let ours = certificates(directory.path());
    let theirs = certificates(other_directory.path());
    // This worker trusts our CA, and so accepts the orchestrator, but its own certificate is from another run.
    let mixed = other_directory.path().join("mixed");
    fs::create_dir(&mixed).unwrap();
    fs::copy(ours.directory().join("ca.pem"), mixed.join("ca.pem")).unwrap();
    for name in ["worker.pem", "worker.key"] {
        fs::copy(theirs.directory().join(name), mixed.join(name)).unwrap();
    }
    // This worker uses the orchestrator's certificate, which is not valid for workers.
    let wrong_kind = other_directory.path().join("kind");
    fs::create_dir(&wrong_kind).unwrap();
    for (from, to) in [
        ("ca.pem", "ca.pem"),
        ("orchestrator.pem", "worker.pem"),
        ("orchestrator.key", "worker.key"),
    ] {
        fs::copy(ours.directory().join(from), wrong_kind.join(to)).unwrap();
    }
    let mut options = options(directory.path(), 2);
    options.certificates = Some(ours.clone());
    let orchestrator = Orchestrator::bind(options).await.unwrap();
    let port = orchestrator.address().port();
    let run = tokio::spawn(orchestrator.run(Scripts::client("echo value=1").variants(), pending()));
    for invalid in [
        theirs,
        RunCertificates::in_directory(&mixed),
        RunCertificates::in_directory(&wrong_kind),
    ] {
        let options = worker_options(&invalid, port, 1);
        let error = timeout(harness::HANG_TIMEOUT, worker::run(options, pending()))
            .await
            .expect("the worker timed out")
            .unwrap_err();
        assert!(matches!(error, NetworkError::Rejected { .. }), "{error}");
    }
    // This worker has no certificate.
    let mut plaintext = worker_options(&ours, port, 1);
    plaintext.certificates = None;
    plaintext.timeout = Duration::from_millis(500);
    let error = worker::run(plaintext, pending()).await.unwrap_err();
    assert!(
        matches!(error, NetworkError::OrchestratorUnreachable { .. }),
        "{error}"
    );
    // The rejected workers did not use up a slot, so two valid workers can still join.
    for number in [1, 2] {
        tokio::spawn(worker::run(worker_options(&ours, port, number), pending()));
    }
    let result = timeout(harness::HANG_TIMEOUT, run)
        .await
        .expect("the run timed out")
        .unwrap()
        .unwrap();
    assert_eq!(states(&result), ["done"; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_surplus_worker_during_run() {
    let directory = tempfile::tempdir().unwrap();
    let certificates = certificates(directory.path());
    let mut options = options(directory.path(), 2);
    options.certificates = Some(certificates.clone());
    let registered = Arc::new(Mutex::new(0));
    let count = Arc::clone(&registered);
    options.progress = Arc::new(move |progress| {
        if let Progress::Registered { workers, .. } = progress {
            *count.lock().unwrap() = workers;
        }
    });
    let orchestrator = Orchestrator::bind(options).await.unwrap();
    let port = orchestrator.address().port();
    let run = tokio::spawn(orchestrator.run(
        Scripts::client("sleep 2; echo value=1").variants(),
        pending(),
    ));
    for number in [1, 2] {
        tokio::spawn(worker::run(
            worker_options(&certificates, port, number),
            pending(),
        ));
    }
    wait_until(|| *registered.lock().unwrap() == 2).await;
    let error = worker::run(worker_options(&certificates, port, 3), pending())
        .await
        .unwrap_err();
    assert!(matches!(error, NetworkError::Rejected { .. }), "{error}");
    let result = run.await.unwrap().unwrap();
    assert_eq!(states(&result), ["done"; 2]);
}
