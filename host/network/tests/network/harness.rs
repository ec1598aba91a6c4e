//! Runs the orchestrator and workers in one process, or workers as separate processes.

use std::{
    future::{Future, pending},
    path::Path,
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use kperf_network::{
    AllowList, NetworkError, NetworkRun, RunCertificates, TaskRecord, local_run,
    orchestrator::{Orchestrator, OrchestratorOptions},
    worker::{self, WorkerOptions},
};
use tokio::{task::JoinHandle, time::timeout};

use super::support::Scripts;

/// Generous, because it only detects hangs.
pub(crate) const HANG_TIMEOUT: Duration = Duration::from_secs(240);

pub(crate) const HELPER_BINARY: &str = env!("CARGO_BIN_EXE_kperf-network-node");

pub(crate) fn certificates(directory: &Path) -> RunCertificates {
    RunCertificates::create(&directory.join("tls")).unwrap()
}

pub(crate) fn worker_options(
    certificates: &RunCertificates,
    port: u16,
    number: usize,
) -> WorkerOptions {
    WorkerOptions {
        host: "127.0.0.1".to_owned(),
        port,
        certificates: Some(certificates.clone()),
        info: local_run::worker_info(number),
        allow_list: AllowList {
            extra_programs: vec!["sh".to_owned()],
        },
        timeout: Duration::from_secs(120),
        deadline: Duration::from_secs(600),
        rejoin: true,
    }
}

/// Runs all tasks with `options.workers` in-process workers. Returns the results of the run and of each worker.
pub(crate) async fn run(
    mut options: OrchestratorOptions,
    scripts: Scripts,
    configure_worker: impl Fn(&mut WorkerOptions),
    stop: impl Future<Output = ()> + Send + 'static,
) -> (
    Result<NetworkRun, NetworkError>,
    Vec<Result<(), NetworkError>>,
) {
    let certificates = certificates(&options.directory);
    options.certificates = Some(certificates.clone());
    let count = options.workers;
    let orchestrator = Orchestrator::bind(options).await.unwrap();
    let workers: Vec<JoinHandle<_>> = (1..=count)
        .map(|number| {
            let mut options = worker_options(&certificates, orchestrator.address().port(), number);
            configure_worker(&mut options);
            tokio::spawn(worker::run(options, pending()))
        })
        .collect();
    let result = timeout(HANG_TIMEOUT, orchestrator.run(scripts.variants(), stop))
        .await
        .expect("the run timed out");
    let mut worker_results = Vec::new();
    if result.is_ok() {
        for worker in workers {
            worker_results.push(timeout(HANG_TIMEOUT, worker).await.unwrap().unwrap());
        }
    } else {
        workers.iter().for_each(JoinHandle::abort);
    }
    (result, worker_results)
}

/// A process that is killed at the end of the test.
pub(crate) struct Process(pub Child);

impl Process {
    pub(crate) fn start(arguments: &[&str]) -> Self {
        Self(
            Command::new(HELPER_BINARY)
                .args(arguments)
                .stdin(Stdio::null())
                .spawn()
                .unwrap(),
        )
    }

    pub(crate) fn worker(
        certificates: &RunCertificates,
        port: u16,
        number: usize,
        rejoin: &str,
    ) -> Self {
        let directory = certificates.directory().to_str().unwrap();
        Self::start(&[
            "worker",
            "127.0.0.1",
            &port.to_string(),
            &number.to_string(),
            directory,
            rejoin,
            "sh",
        ])
    }

    pub(crate) fn kill(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) fn states(run: &NetworkRun) -> Vec<String> {
    let mut states: Vec<_> = run
        .tasks
        .iter()
        .map(|task| task.state.to_string())
        .collect();
    states.sort();
    states
}

pub(crate) fn error_class(task: &TaskRecord) -> &str {
    task.error.as_ref().map_or("", |error| &error.class)
}

/// A `sleep` command that outlasts its test. Its argument is unique on the machine, so that the processes of other
/// tests and of other test runs do not count as its own.
pub(crate) struct LongSleep {
    seconds: String,
}

impl LongSleep {
    pub(crate) fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        Self {
            seconds: format!("1000.{:07}{number:02}", std::process::id()),
        }
    }

    /// Returns the shell command.
    pub(crate) fn command(&self) -> String {
        format!("exec sleep {}", self.seconds)
    }

    pub(crate) fn is_running(&self) -> bool {
        is_process_running(&format!("sleep\0{}\0", self.seconds))
    }
}

/// Returns whether any process has this text in its command line.
pub(crate) fn is_process_running(text: &str) -> bool {
    std::fs::read_dir("/proc")
        .unwrap()
        .filter_map(|entry| std::fs::read(entry.ok()?.path().join("cmdline")).ok())
        .any(|line| String::from_utf8_lossy(&line).contains(text))
}

/// Waits until a condition is true.
pub(crate) async fn wait_until(condition: impl Fn() -> bool) {
    timeout(HANG_TIMEOUT, async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await
    .expect("timed out waiting for the condition");
}
