//! Runs one task: starts the server and the client, and records the result.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;
use tracing::warn;

use super::{ActiveRun, Progress, Wakeup, unix_ms};
use crate::{
    benchmark_tool::{Output, Plan, Tool, ToolError},
    error::NetworkError,
    finished_run::RunEnd,
    proto::{ClientEnded, RunClient, StartServer, StopClient, StopServer, order, report::Report},
    proto_convert::reported_error,
    task::{TaskKey, TaskRecord, TaskState},
    tool_process::GRACE_PERIOD,
};

/// Time allowed for a worker to stop a command and send its output, on top of the command's own timeout.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The network path through a Kubernetes Service.
const SERVICE_PATH: &str = "service";
/// A worker registers as soon as its process starts. Its Service refuses connections until the kubelet has reported
/// the pod as ready, and kube-proxy has programmed the endpoint on the client's node.
const SERVICE_STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
const SERVICE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Why a task ended before its client finished.
enum TaskInterruption {
    Failed(ToolError),
    /// A worker was lost, so the task is cancelled.
    WorkerLost(ToolError),
    /// The run is ending, so the task is cancelled.
    Cancelled,
    /// The named worker did not respond in time.
    Unresponsive(String),
}

struct ActiveTask {
    number: u64,
    client_connection: u64,
    server_connection: u64,
    record: TaskRecord,
}

impl ActiveTask {
    /// Records the server's exit status if it exited on its own during this task.
    fn record_server_exit(&mut self, report: &Report) {
        if let Report::ServerEnded(ended) = report
            && !ended.ordered
            && ended.task == self.number
        {
            self.record.server_ended.clone_from(&ended.how);
        }
    }
}

impl ActiveRun {
    /// Runs a task; both of its workers must be connected. Returns the task's key if it should be retried, because it
    /// lost a worker for the first time and that worker may reconnect, or because the server's Service is starting.
    pub(super) async fn run_task(&mut self, key: TaskKey) -> Result<Option<TaskKey>, NetworkError> {
        self.task_number += 1;
        (self.options.progress)(Progress::TaskStarted {
            task: &key,
            done: self.records.len(),
            total: self.total_tasks,
        });
        let connections = self
            .registry
            .connection(&key.client)
            .zip(self.registry.connection(&key.server));
        let reserved = self.registry.reserve_pair(&key.client, &key.server);
        let (Some((client, server)), true) = (connections, reserved) else {
            // Unreachable: tasks run one at a time, and only with connected workers.
            return Err(NetworkError::Options(format!(
                "cannot start task {key}: a worker is unavailable, which is a bug in kperf-host"
            )));
        };
        let mut task = ActiveTask {
            number: self.task_number,
            client_connection: client,
            server_connection: server,
            record: TaskRecord::pending(key),
        };
        task.record.started_unix_ms = Some(unix_ms());
        self.advance(&mut task, TaskState::Assigned)?;
        let result = self.run_server_and_client(&mut task).await;
        let is_final = !matches!(result, Ok(Err(TaskInterruption::Cancelled)));
        match result? {
            Ok(ended) => {
                self.evaluate(&mut task.record, ended).await;
                if let Some(error) = self.service_startup_error(&task.record) {
                    let key = &task.record.key;
                    warn!(
                        "{key} will be repeated, because its Service may have no endpoints yet: {}",
                        kperf_text::one_line(&error.message, 200)
                    );
                    self.stop_server(&mut task).await;
                    self.registry.release();
                    // Pause before the retry, but still react to a stop or to a lost worker.
                    self.next_wakeup(Instant::now() + SERVICE_RETRY_DELAY).await;
                    return Ok(Some(task.record.key));
                }
            }
            Err(TaskInterruption::Failed(error)) => {
                task.record.finish(TaskState::Failed, Some(error))
            }
            Err(TaskInterruption::WorkerLost(error)) => {
                if self.retried_tasks.insert(task.record.key.clone()) {
                    self.stop_server(&mut task).await;
                    self.registry.release();
                    return Ok(Some(task.record.key));
                }
                task.record.finish(TaskState::Cancelled, Some(error));
            }
            Err(TaskInterruption::Unresponsive(worker)) => {
                let message = format!("timed out waiting for worker {worker} to respond");
                task.record.finish(
                    TaskState::TimedOut,
                    Some(ToolError::new("timed_out", message)),
                );
                // A worker stops all its processes when its stream is closed.
                self.registry.disconnect(&worker);
            }
            Err(TaskInterruption::Cancelled) => {
                let message = match self.end {
                    RunEnd::Deadline => "the run exceeded its deadline (--deadline)",
                    RunEnd::Complete | RunEnd::Stopped => "the run was stopped",
                };
                task.record.finish(
                    TaskState::Cancelled,
                    Some(ToolError::new(ToolError::CANCELLED, message)),
                );
            }
        }
        // The server is reused for the next client, unless workers share their ports. After an error it is stopped,
        // because it may still be busy with a client that vanished. At the end of the run, it exits with its worker.
        let may_be_busy = is_final && task.record.error.is_some();
        if self.registry.workers_share_ports() || may_be_busy {
            self.stop_server(&mut task).await;
        }
        task.record.ended_unix_ms = Some(unix_ms());
        // An interrupted task is not journaled as ended, so that it is repeated if the run is resumed.
        if is_final {
            self.journal.record_end(&task.record)?;
        }
        self.registry.release();
        self.record(task.record);
        Ok(None)
    }

    /// Returns the task's error if a Service without endpoints can explain it.
    fn service_startup_error<'a>(&self, record: &'a TaskRecord) -> Option<&'a ToolError> {
        record.error.as_ref().filter(|error| {
            record.key.path == SERVICE_PATH
                && matches!(&*error.class, "connection_refused" | "host_unresolved")
                && self.last_join.elapsed() < SERVICE_STARTUP_TIMEOUT
        })
    }

    fn advance(&mut self, task: &mut ActiveTask, state: TaskState) -> Result<(), NetworkError> {
        task.record.state = task.record.state.advanced_to(state);
        self.journal
            .record_state(&task.record.key, task.record.state, unix_ms())
    }

    /// The outer error, a failure of the journal, ends the run. The inner error ends only this task.
    async fn run_server_and_client(
        &mut self,
        task: &mut ActiveTask,
    ) -> Result<Result<ClientEnded, TaskInterruption>, NetworkError> {
        let plan = match self.plan(&mut task.record).await {
            Ok(plan) => plan,
            Err(error) => return Ok(Err(TaskInterruption::Failed(error))),
        };
        if let Err(interruption) = self.start_server(task, &plan).await {
            return Ok(Err(interruption));
        }
        self.run_client(task, plan).await
    }

    async fn plan(&mut self, record: &mut TaskRecord) -> Result<Plan, ToolError> {
        let key = &record.key;
        let plan_error = |message: &str| ToolError::new("plan", message);
        let host = self
            .registry
            .info(&key.server)
            .and_then(|info| info.host(&key.path))
            .ok_or_else(|| {
                plan_error(&format!("cannot start the test: worker {} no longer has an address for the network path {}", key.server, key.path))
            })?
            .to_owned();
        let tool = self
            .variants
            .get(&key.variant)
            .ok_or_else(|| plan_error("unknown variant"))?;
        record.server_host.clone_from(&host);
        let plan = call_blocking(tool, move |tool| tool.plan(&host)).await?;
        let limit = self
            .options
            .task_timeout
            .max(Duration::from_millis(plan.min_time_limit_ms));
        record.limit_ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
        record.program.clone_from(&plan.client.program);
        record.arguments.clone_from(&plan.client.arguments);
        Ok(plan)
    }

    async fn start_server(
        &mut self,
        task: &mut ActiveTask,
        plan: &Plan,
    ) -> Result<(), TaskInterruption> {
        let limit = self.options.server_ready_timeout;
        let name = task.record.key.server.clone();
        let order = order::Order::StartServer(StartServer {
            task: task.number,
            command: Some(plan.server.clone().into()),
            ready: plan.ready.clone(),
            limit_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
        });
        self.registry.order(&name, order);
        // Allow time to first stop a server that runs with different parameters.
        let until = Instant::now() + limit + 2 * GRACE_PERIOD + RESPONSE_TIMEOUT;
        loop {
            if let Report::ServerReady(ready) = self.next_report(task, until, &name).await?
                && ready.task == task.number
            {
                return match reported_error(&ready.error_class, &ready.error) {
                    None => Ok(()),
                    Some(mut error) => {
                        error.message = format!("on {name}: {}", error.message);
                        Err(TaskInterruption::Failed(error))
                    }
                };
            }
        }
    }

    async fn run_client(
        &mut self,
        task: &mut ActiveTask,
        plan: Plan,
    ) -> Result<Result<ClientEnded, TaskInterruption>, NetworkError> {
        let name = task.record.key.client.clone();
        let order = order::Order::RunClient(RunClient {
            task: task.number,
            command: Some(plan.client.into()),
            server_host: task.record.server_host.clone(),
            limit_ms: task.record.limit_ms,
        });
        self.registry.order(&name, order);
        let limit = Duration::from_millis(task.record.limit_ms);
        let mut until = Instant::now() + limit + GRACE_PERIOD + RESPONSE_TIMEOUT;
        loop {
            match self.next_report(task, until, &name).await {
                Ok(Report::ClientStarted(started)) if started.task == task.number => {
                    until = Instant::now() + limit + GRACE_PERIOD + RESPONSE_TIMEOUT;
                    self.advance(task, TaskState::Running)?;
                }
                Ok(Report::ClientEnded(ended)) if ended.task == task.number => {
                    return Ok(Ok(ended));
                }
                Ok(_) => {}
                Err(interruption) => {
                    self.stop_client(task).await;
                    return Ok(Err(interruption));
                }
            }
        }
    }

    /// Stops a client that is still running after its task has ended, so that it does not interfere with the next task.
    async fn stop_client(&mut self, task: &mut ActiveTask) {
        let name = task.record.key.client.clone();
        let order = order::Order::StopClient(StopClient { task: task.number });
        self.registry.order(&name, order);
        let until = Instant::now() + 2 * GRACE_PERIOD;
        while self.registry.connection(&name) == Some(task.client_connection) {
            match self.next_wakeup(until).await {
                Wakeup::Report {
                    connection,
                    report: Report::ClientEnded(ended),
                } if connection == task.client_connection && ended.task == task.number => {
                    store_client_output(&mut task.record, ended);
                    return;
                }
                Wakeup::Timeout => return self.registry.disconnect(&name),
                Wakeup::Report { .. } | Wakeup::WorkersChanged | Wakeup::Cancelled => {}
            }
        }
    }

    /// Stops the server, because the next server needs its ports or because it may be too busy for the next client.
    async fn stop_server(&mut self, task: &mut ActiveTask) {
        let name = task.record.key.server.clone();
        let order = order::Order::StopServer(StopServer { task: task.number });
        self.registry.order(&name, order);
        let until = Instant::now() + 3 * GRACE_PERIOD;
        while self.registry.connection(&name) == Some(task.server_connection) {
            match self.next_wakeup(until).await {
                Wakeup::Report { connection, report } if connection == task.server_connection => {
                    task.record_server_exit(&report);
                    if matches!(report, Report::ServerEnded(ended) if ended.ordered && ended.task == task.number)
                    {
                        return;
                    }
                }
                Wakeup::Timeout => return self.registry.disconnect(&name),
                Wakeup::Report { .. } | Wakeup::WorkersChanged | Wakeup::Cancelled => {}
            }
        }
    }

    /// Waits for the next report from either worker of the task. A timeout is attributed to `expected_worker`.
    async fn next_report(
        &mut self,
        task: &mut ActiveTask,
        until: Instant,
        expected_worker: &str,
    ) -> Result<Report, TaskInterruption> {
        loop {
            match self.next_wakeup(until).await {
                Wakeup::Report { connection, report } => {
                    if connection == task.server_connection {
                        task.record_server_exit(&report);
                    }
                    if connection == task.client_connection || connection == task.server_connection
                    {
                        return Ok(report);
                    }
                }
                Wakeup::WorkersChanged => {
                    let key = &task.record.key;
                    for (name, connection) in [
                        (&key.client, task.client_connection),
                        (&key.server, task.server_connection),
                    ] {
                        if self.registry.connection(name) != Some(connection) {
                            let message = format!("worker {name} disconnected during the task");
                            return Err(TaskInterruption::WorkerLost(ToolError::new(
                                "worker_lost",
                                message,
                            )));
                        }
                    }
                }
                Wakeup::Timeout => {
                    return Err(TaskInterruption::Unresponsive(expected_worker.to_owned()));
                }
                Wakeup::Cancelled => return Err(TaskInterruption::Cancelled),
            }
        }
    }

    /// Determines the final state of a task from its client's exit status, and parses the client's output.
    async fn evaluate(&mut self, record: &mut TaskRecord, ended: ClientEnded) {
        if let Some(mut error) = reported_error(&ended.error_class, &ended.error) {
            error.message = format!("on {}: {}", record.key.client, error.message);
            return record.finish(TaskState::Failed, Some(error));
        }
        let timed_out = ended.timed_out;
        store_client_output(record, ended);
        // Check for a timeout before the exit code, because newer versions of iperf3 exit with 0 when terminated.
        let state = match (timed_out, record.exit_code) {
            (true, _) => TaskState::TimedOut,
            (false, Some(0)) => TaskState::Done,
            (false, _) => TaskState::Failed,
        };
        let output = Output {
            arguments: record.arguments.clone(),
            stdout: record.stdout.clone(),
            stderr: record.stderr.clone(),
            exit_code: record.exit_code,
            signal: record.signal.clone(),
            timed_out,
            clipped: record.clipped,
        };
        let parsed = match self.variants.get(&record.key.variant) {
            Some(tool) => call_blocking(tool, move |tool| tool.parse(output)).await,
            None => Err(ToolError::new("plan", "unknown variant")),
        };
        match parsed {
            // A client that timed out has no valid result, even if the tool finds measurements in its output.
            Ok(_) if timed_out => {
                let message = format!("timed out after {} ms", record.limit_ms);
                record.finish(state, Some(ToolError::new("timed_out", message)));
            }
            Ok(readings) => {
                record.readings = readings;
                record.finish(state, None);
            }
            Err(error) => record.finish(state, Some(error)),
        }
    }
}

/// Copies a client's output and exit status into its record.
fn store_client_output(record: &mut TaskRecord, ended: ClientEnded) {
    record.exit_code = ended.exit_code;
    record.signal = ended.signal;
    record.clipped = ended.clipped;
    record.elapsed_ns = Some(ended.elapsed_ns);
    record.stdout = into_string_lossy(ended.stdout);
    record.stderr = into_string_lossy(ended.stderr);
}

fn into_string_lossy(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes)
        .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())
}

/// Calls a tool on a blocking thread. A tool is a plugin and may compute for a long time, which would block the threads
/// that serve the workers.
pub(super) async fn call_blocking<T: Send + 'static>(
    tool: &Arc<dyn Tool>,
    call: impl FnOnce(&dyn Tool) -> Result<T, ToolError> + Send + 'static,
) -> Result<T, ToolError> {
    let tool = Arc::clone(tool);
    tokio::task::spawn_blocking(move || call(&*tool))
        .await
        .unwrap_or_else(|error| {
            let message = format!("the network benchmark plugin failed: {error}");
            Err(ToolError::new("malformed", message))
        })
}
