//! Tests complete runs, with scripts as tools.

use std::{
    collections::HashSet,
    fs,
    future::pending,
    path::Path,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use crate::harness::{
    self, HELPER_BINARY, LongSleep, error_class, is_process_running, run, states,
};
use crate::support::{Scripts, options};
use kperf_network::{
    JOURNAL_FILE, NetworkError, RESULTS_FILE, ResultsFile, RunEnd, TaskState, local_run,
    orchestrator::{Orchestrator, Progress, Variant},
};
use serde_json::Value;

/// Returns the maximum number of workers that were busy at the same time, according to the journal.
fn max_busy_workers(journal: &str) -> usize {
    let mut busy = HashSet::new();
    let mut max_busy = 0;
    for line in journal.lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        let workers = |key: &Value| {
            [&key["client"], &key["server"]].map(|name| name.as_str().unwrap().to_owned())
        };
        if let Some(state) = line.get("state") {
            busy.extend(workers(&state["key"]));
        } else if let Some(ended) = line.get("ended") {
            for worker in workers(&ended["key"]) {
                busy.remove(&worker);
            }
        }
        max_busy = max_busy.max(busy.len());
    }
    assert!(busy.is_empty());
    max_busy
}

#[tokio::test(flavor = "multi_thread")]
async fn measures_every_pair_one_at_a_time() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options(directory.path(), 3);
    options.samples = 2;
    let ended = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&ended);
    options.progress = Arc::new(move |progress| {
        if let Progress::TaskEnded { done, total, .. } = progress {
            assert_eq!(total, 12);
            count.store(done, Ordering::SeqCst);
        }
    });
    let scripts = Scripts::client("echo value=7; echo words >&2; echo host $1");
    let (result, worker_results) = run(options, scripts, |_| (), pending()).await;
    let result = result.unwrap();
    assert!(
        worker_results.iter().all(Result::is_ok),
        "{worker_results:?}"
    );
    assert_eq!(ended.load(Ordering::SeqCst), 12);
    assert_eq!((result.tasks.len(), result.end), (12, RunEnd::Complete));
    assert!(result.lost.is_empty());
    for task in &result.tasks {
        assert_eq!((task.state, &task.error), (TaskState::Done, &None));
        assert_eq!(task.exit_code, Some(0));
        assert_eq!(task.stderr, "words\n");
        assert!(task.stdout.contains(&format!("host {}", task.server_host)));
        assert_eq!(task.key.path, local_run::LOOPBACK);
        assert!(task.ended_unix_ms >= task.started_unix_ms);
        assert!(task.elapsed_ns.is_some());
    }
    let journal = fs::read_to_string(directory.path().join(JOURNAL_FILE)).unwrap();
    assert_eq!(max_busy_workers(&journal), 2);
    let file = ResultsFile::read(&directory.path().join(RESULTS_FILE)).unwrap();
    assert_eq!(file, ResultsFile::from_run(&result));
    assert_eq!(file.summaries.len(), 6);
    for summary in &file.summaries {
        let estimate = summary.estimate;
        assert_eq!((estimate.samples, estimate.mean), (2, 7.0));
        assert_eq!(estimate.ci95, Some(0.0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_a_refused_connection_only_through_a_new_service() {
    for (path, done) in [("service", 2), ("pod", 1)] {
        let directory = tempfile::tempdir().unwrap();
        let marker = directory.path().join("endpoint");
        let scripts = Scripts::client(&format!(
            "if mkdir {} 2>/dev/null; then echo refused >&2; exit 1; fi; echo value=1",
            marker.display()
        ));
        let set_path = |options: &mut kperf_network::worker::WorkerOptions| {
            options.info.addresses.push(kperf_network::Address {
                path: path.to_owned(),
                host: "localhost".to_owned(),
            });
        };
        let mut options = options(directory.path(), 2);
        options.selection.paths = vec![path.to_owned()];
        let result = run(options, scripts, set_path, pending()).await.0.unwrap();
        assert_eq!(result.tasks.len(), 2, "{path}");
        assert_eq!(result.count_tasks(TaskState::Done), done, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reuses_server_when_workers_have_separate_network_namespaces() {
    let directory = tempfile::tempdir().unwrap();
    let starts = directory.path().join("starts");
    let mut scripts = Scripts::client("echo value=1");
    scripts.server = format!(
        "echo started >>{}; echo ready; exec sleep 1000",
        starts.display()
    );
    // The server's command contains its host, so it is the same for all clients.
    let separate_namespaces = |options: &mut kperf_network::worker::WorkerOptions| {
        options.info.network_namespace = options.info.name.clone();
    };
    let (result, _) = run(
        options(directory.path(), 3),
        scripts,
        separate_namespaces,
        pending(),
    )
    .await;
    assert_eq!(result.unwrap().count_tasks(TaskState::Done), 6);
    assert_eq!(fs::read_to_string(starts).unwrap().lines().count(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn summarises_each_network_path_and_parameter_combination_separately() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options(directory.path(), 2);
    let certificates = harness::certificates(directory.path());
    options.certificates = Some(certificates.clone());
    let orchestrator = kperf_network::orchestrator::Orchestrator::bind(options)
        .await
        .unwrap();
    for number in [1, 2] {
        let mut options =
            harness::worker_options(&certificates, orchestrator.address().port(), number);
        options.info.addresses.push(kperf_network::Address {
            path: "name".to_owned(),
            host: "localhost".to_owned(),
        });
        tokio::spawn(kperf_network::worker::run(options, pending()));
    }
    let axes = [("streams".to_owned(), vec![1.into(), 4.into()])];
    let variants = kperf_network::matrix(&axes)
        .iter()
        .map(|combination| Variant {
            name: kperf_network::variant_name(combination),
            tool: Arc::new(Scripts::client(&format!("echo value={}", combination[0].1))),
        })
        .collect();
    let run = orchestrator.run(variants, pending()).await.unwrap();
    assert_eq!(run.count_tasks(TaskState::Done), 2 * 2 * 2);
    let mut actual: Vec<_> = run
        .summaries()
        .into_iter()
        .filter(|summary| summary.client == "worker-1")
        .map(|summary| (summary.path, summary.variant, summary.estimate.mean))
        .collect();
    actual.sort_by(|a, b| a.partial_cmp(b).unwrap());
    let expected = [
        ("loopback", "streams=1", 1.0),
        ("loopback", "streams=4", 4.0),
        ("name", "streams=1", 1.0),
        ("name", "streams=4", 4.0),
    ]
    .map(|(path, variant, mean)| (path.to_owned(), variant.to_owned(), mean));
    assert_eq!(actual, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn truncates_client_output_only_above_16_mib() {
    let directory = tempfile::tempdir().unwrap();
    let client = "case $1 in 127.0.0.2) n=16777216;; *) n=16777217;; esac; x() { head -c $n /dev/zero | tr '\\0' x; }; x; \
                  x >&2; exit 1";
    let (result, _) = run(
        options(directory.path(), 2),
        Scripts::client(client),
        |_| (),
        pending(),
    )
    .await;
    for task in result.unwrap().tasks {
        assert_eq!(task.state, TaskState::Failed);
        assert_eq!((task.stdout.len(), task.stderr.len()), (16 << 20, 16 << 20));
        assert_eq!(task.clipped, task.server_host != "127.0.0.2");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_run_cancels_pending_tasks_and_can_resume() {
    let directory = tempfile::tempdir().unwrap();
    let scripts = Scripts::client("sleep 0.05; echo value=1");
    let mut first = options(directory.path(), 3);
    let stop = Arc::new(tokio::sync::Notify::new());
    let stopping = Arc::clone(&stop);
    first.progress = Arc::new(move |progress| {
        if let Progress::TaskStarted { done: 2, .. } = progress {
            stopping.notify_one();
        }
    });
    let (result, worker_results) = run(first, scripts.clone(), |_| (), async move {
        stop.notified().await;
    })
    .await;
    let stopped = result.unwrap();
    assert!(
        worker_results.iter().all(Result::is_ok),
        "{worker_results:?}"
    );
    assert_eq!(stopped.end, RunEnd::Stopped);
    assert_eq!(stopped.count_tasks(TaskState::Done), 2);
    assert_eq!(stopped.count_tasks(TaskState::Cancelled), 4);
    assert!(
        stopped.tasks[2..]
            .iter()
            .all(|task| error_class(task) == "cancelled")
    );

    let (result, _) = run(options(directory.path(), 3), scripts, |_| (), pending()).await;
    let resumed = result.unwrap();
    assert_eq!(states(&resumed), ["done"; 6]);
    assert_eq!(resumed.tasks[..2], stopped.tasks[..2]);
    // All tasks are done, so the orchestrator does not wait for workers.
    let done = options(directory.path(), 3);
    let variants = Scripts::client("sleep 0.05; echo value=1").variants();
    let resumed_again = kperf_network::orchestrator::run(done, variants, pending())
        .await
        .unwrap();
    assert_eq!(resumed_again.tasks, resumed.tasks);
}

/// Runs three workers, and stops the run after two tasks.
async fn stopped_after_two(directory: &std::path::Path) -> kperf_network::NetworkRun {
    let mut options = options(directory, 3);
    let stop = Arc::new(tokio::sync::Notify::new());
    let stopping = Arc::clone(&stop);
    options.progress = Arc::new(move |progress| {
        if let Progress::TaskStarted { done: 2, .. } = progress {
            stopping.notify_one();
        }
    });
    let scripts = Scripts::client("sleep 0.05; echo value=1");
    let stop = async move { stop.notified().await };
    run(options, scripts, |_| (), stop).await.0.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn resumed_run_with_missing_workers_keeps_results() {
    for is_stopped in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let stopped = stopped_after_two(directory.path()).await;
        let mut options = options(directory.path(), 3);
        let certificates =
            kperf_network::RunCertificates::in_directory(&directory.path().join("tls"));
        options.certificates = Some(certificates.clone());
        let registered = Arc::new(tokio::sync::Notify::new());
        let registering = Arc::clone(&registered);
        options.progress = Arc::new(move |progress| {
            if let Progress::Registered { workers: 1, .. } = progress {
                registering.notify_one();
            }
        });
        if !is_stopped {
            options.registration_timeout = Duration::from_millis(1_500);
        }
        let orchestrator = kperf_network::orchestrator::Orchestrator::bind(options)
            .await
            .unwrap();
        // Only one of the three workers reconnects.
        let worker = harness::worker_options(&certificates, orchestrator.address().port(), 1);
        tokio::spawn(kperf_network::worker::run(worker, pending()));
        let variants = Scripts::client("sleep 0.05; echo value=1").variants();
        let resumed = orchestrator
            .run(variants, async move {
                if is_stopped {
                    registered.notified().await;
                } else {
                    pending::<()>().await;
                }
            })
            .await
            .unwrap();
        assert_eq!(resumed.tasks[..2], stopped.tasks[..2]);
        let (end, expected_class) = if is_stopped {
            (RunEnd::Stopped, "cancelled")
        } else {
            (RunEnd::Complete, "worker_lost")
        };
        assert_eq!(resumed.end, end);
        assert_eq!(resumed.count_tasks(TaskState::Cancelled), 4);
        assert!(
            resumed.tasks[2..]
                .iter()
                .all(|task| error_class(task) == expected_class)
        );
        let file = ResultsFile::read(&directory.path().join(RESULTS_FILE)).unwrap();
        assert_eq!(file, ResultsFile::from_run(&resumed));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_resume_with_different_parameters_or_worker_count() {
    let directory = tempfile::tempdir().unwrap();
    stopped_after_two(directory.path()).await;
    for (workers, script) in [(3, "echo value=2"), (2, "sleep 0.05; echo value=1")] {
        let error = kperf_network::orchestrator::run(
            options(directory.path(), workers),
            Scripts::client(script).variants(),
            pending(),
        )
        .await
        .unwrap_err();
        assert!(error.to_string().contains("another run"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn resuming_completed_local_run_starts_no_workers() {
    let directory = tempfile::tempdir().unwrap();
    let scripts = Scripts::client("echo value=1");
    let (first_run, _) = run(
        options(directory.path(), 2),
        scripts.clone(),
        |_| (),
        pending(),
    )
    .await;
    let resumed = local_run::run(
        options(directory.path(), 2),
        scripts.variants(),
        |launch| panic!("{} must not be started", launch.info.name),
        pending(),
    )
    .await
    .unwrap();
    assert_eq!(resumed.tasks, first_run.unwrap().tasks);
}

/// The client ignores SIGTERM, so terminating it takes two seconds. An abort (a second stop signal) does not wait for
/// that.
#[tokio::test(flavor = "multi_thread")]
async fn abort_does_not_wait_for_running_client() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options(directory.path(), 2);
    let started_file = directory.path().join("began");
    let path = started_file.clone();
    options.abort = Arc::new(move || {
        let path = path.clone();
        Box::pin(async move { harness::wait_until(|| path.exists()).await })
    });
    let scripts = Scripts::client(&format!(
        "trap '' TERM; touch {}; while :; do sleep 0.05; done",
        started_file.display()
    ));
    let no_rejoin = |options: &mut kperf_network::worker::WorkerOptions| options.rejoin = false;
    let (result, _) = run(options, scripts, no_rejoin, pending()).await;
    let result = result.unwrap();
    assert_eq!(result.end, RunEnd::Stopped);
    assert_eq!(states(&result), ["cancelled"; 2]);
    // There is no result, because the run did not wait for the client.
    assert_eq!(result.tasks[0].elapsed_ns, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn deadline_cancels_tasks_and_kills_tools() {
    // Retry with longer deadlines: on a busy machine, the startup time of the workers is unpredictable.
    for seconds in [2, 10, 60] {
        let directory = tempfile::tempdir().unwrap();
        let mut options = options(directory.path(), 2);
        options.deadline = Duration::from_secs(seconds);
        let sleep = LongSleep::new();
        let scripts = Scripts::client(&format!("echo seen; {}", sleep.command()));
        let (result, worker_results) = run(options, scripts, |_| (), pending()).await;
        assert!(!sleep.is_running());
        let result = match result {
            Err(NetworkError::TooFewWorkers { .. }) => continue,
            result => result.unwrap(),
        };
        assert!(
            worker_results.iter().all(Result::is_ok),
            "{worker_results:?}"
        );
        assert_eq!(result.end, RunEnd::Deadline);
        assert_eq!(states(&result), ["cancelled"; 2]);
        return;
    }
    panic!("two workers did not register within a minute");
}

#[tokio::test(flavor = "multi_thread")]
async fn run_fails_with_only_one_worker() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options(directory.path(), 3);
    options.registration_timeout = Duration::from_millis(1_500);
    let certificates = harness::certificates(directory.path());
    options.certificates = Some(certificates.clone());
    let orchestrator = kperf_network::orchestrator::Orchestrator::bind(options)
        .await
        .unwrap();
    let port = orchestrator.address().port();
    let worker = harness::worker_options(&certificates, port, 1);
    tokio::spawn(kperf_network::worker::run(worker, pending()));
    let error = orchestrator
        .run(Scripts::client("true").variants(), pending())
        .await
        .unwrap_err();
    assert!(error.to_string().contains("of 3 workers"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn local_mode_spawns_workers_and_cleans_up() {
    let directory = tempfile::tempdir().unwrap();
    let certificates = OnceLock::new();
    let command = |launch: &local_run::WorkerLaunch| {
        certificates.get_or_init(|| launch.certificates.directory().to_owned());
        let number = launch.info.name.strip_prefix("worker-").unwrap();
        let mut command = std::process::Command::new(HELPER_BINARY);
        command
            .args(["worker", "127.0.0.1"])
            .arg(launch.orchestrator.port().to_string())
            .arg(number)
            .arg(launch.certificates.directory())
            .args(["leave", "sh"]);
        command
    };
    let scripts = Scripts::client("echo value=1");
    let run = local_run::run(
        options(directory.path(), 3),
        scripts.variants(),
        command,
        pending(),
    )
    .await
    .unwrap();
    assert_eq!(states(&run), ["done"; 6]);
    let file = ResultsFile::read(&directory.path().join(RESULTS_FILE)).unwrap();
    assert!(
        file.results
            .iter()
            .all(|result| result.same_node == Some(true))
    );
    assert!(
        file.results
            .iter()
            .all(|result| result.task.client.ip.starts_with("127.0.0."))
    );
    let certificates = certificates.get().unwrap();
    assert!(!is_process_running(certificates.to_str().unwrap()));
    assert!(!certificates.exists());
    assert_eq!(file_names(directory.path()), [JOURNAL_FILE, RESULTS_FILE]);
}

fn file_names(directory: &Path) -> Vec<String> {
    let mut names: Vec<_> = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

/// Only one orchestrator at a time can use a directory, because it resumes the run stored there.
#[tokio::test(flavor = "multi_thread")]
async fn run_in_locked_directory_fails_without_writing_files() {
    let directory = tempfile::tempdir().unwrap();
    let first = Orchestrator::bind(options(directory.path(), 2))
        .await
        .unwrap();
    let variants = || Scripts::client("true").variants();
    let first = first.open(variants()).await.unwrap();
    let error = local_run::run(
        options(directory.path(), 2),
        variants(),
        |launch| panic!("{} must not be started", launch.info.name),
        pending(),
    )
    .await
    .unwrap_err();
    assert!(
        error.to_string().contains("another orchestrator"),
        "{error}"
    );
    assert_eq!(file_names(directory.path()), [JOURNAL_FILE]);
    drop(first);
}

#[tokio::test(flavor = "multi_thread")]
async fn local_mode_fails_fast_when_worker_exits() {
    let directory = tempfile::tempdir().unwrap();
    let error = local_run::run(
        options(directory.path(), 2),
        Scripts::client("true").variants(),
        |_| std::process::Command::new("false"),
        pending(),
    )
    .await
    .unwrap_err();
    assert!(
        matches!(error, NetworkError::WorkerExited { .. }),
        "{error}"
    );
}

/// When a run is stopped or has too few workers, all workers exit normally. The error must not blame the first worker
/// that exited.
#[tokio::test(flavor = "multi_thread")]
async fn run_error_does_not_blame_worker_that_exited_normally() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options(directory.path(), 2);
    options.registration_timeout = Duration::from_secs(1);
    let error = local_run::run(
        options,
        Scripts::client("true").variants(),
        |_| std::process::Command::new("true"),
        pending(),
    )
    .await
    .unwrap_err();
    assert!(
        matches!(error, NetworkError::TooFewWorkers { .. }),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn too_few_workers_error_names_deadline_or_timeout() {
    for (deadline, timeout, expected) in [
        (1, 600, "within the deadline of 1 s"),
        (600, 1, "within the timeout of 1 s"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let mut options = options(directory.path(), 2);
        options.deadline = Duration::from_secs(deadline);
        options.registration_timeout = Duration::from_secs(timeout);
        let orchestrator = Orchestrator::bind(options).await.unwrap();
        let variants = Scripts::client("true").variants();
        let error = orchestrator.run(variants, pending()).await.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}
