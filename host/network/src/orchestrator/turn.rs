//! Runs one task: starts the server and the client, and records the result.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use super::{Progress, Run, Wake, unix_ms};
use crate::{
    command::GRACE,
    error::NetworkError,
    proto::{ClientEnded, RunClient, StartServer, StopClient, StopServer, order, report::Report},
    run::RunEnd,
    task::{TaskKey, TaskRecord, TaskState},
    tool::{Output, Plan, Tool, ToolError},
    wire::error_of,
};

/// Time allowed for a worker to stop a command and send its output, on top of the command's own timeout.
const ANSWER: Duration = Duration::from_secs(10);

/// Why a task ended before its client finished.
enum Broken {
    Failed(ToolError),
    /// A worker was lost, so the task is cancelled.
    Lost(ToolError),
    /// The run is ending, so the task is cancelled.
    CutShort,
    /// The named worker did not respond in time.
    Silent(String),
}

struct Turn {
    number: u64,
    client: u64,
    server: u64,
    record: TaskRecord,
}

impl Turn {
    /// Records the server's exit status if it exited on its own during this task.
    fn note(&mut self, report: &Report) {
        if let Report::ServerEnded(ended) = report
            && !ended.ordered
            && ended.task == self.number
        {
            self.record.server_ended.clone_from(&ended.how);
        }
    }
}

impl Run {
    /// Runs a task; both of its workers must be connected. Returns the task's key if it should be retried, because it
    /// lost a worker for the first time and that worker may reconnect.
    pub(super) async fn turn(&mut self, key: TaskKey) -> Result<Option<TaskKey>, NetworkError> {
        self.number += 1;
        (self.options.progress)(Progress::Begins {
            task: &key,
            done: self.records.len(),
            total: self.total,
        });
        let connections = self
            .roster
            .connection(&key.client)
            .zip(self.roster.connection(&key.server));
        let occupied = self.roster.occupy(&key.client, &key.server);
        let (Some((client, server)), true) = (connections, occupied) else {
            // Unreachable: tasks run one at a time, and only with connected workers.
            return Err(NetworkError::Options(format!("{key}: a worker is busy")));
        };
        let mut turn = Turn {
            number: self.number,
            client,
            server,
            record: TaskRecord::pending(key),
        };
        turn.record.started_unix_ms = Some(unix_ms());
        self.advance(&mut turn, TaskState::Assigned)?;
        let result = self.pair(&mut turn).await;
        let is_final = !matches!(result, Ok(Err(Broken::CutShort)));
        match result? {
            Ok(ended) => self.evaluate(&mut turn.record, ended).await,
            Err(Broken::Failed(error)) => turn.record.end(TaskState::Failed, Some(error)),
            Err(Broken::Lost(error)) => {
                if self.interrupted.insert(turn.record.key.clone()) {
                    self.stop_server(&mut turn).await;
                    self.roster.release();
                    return Ok(Some(turn.record.key));
                }
                turn.record.end(TaskState::Cancelled, Some(error));
            }
            Err(Broken::Silent(worker)) => {
                let message = format!("{worker} did not respond in time");
                turn.record.end(
                    TaskState::TimedOut,
                    Some(ToolError::new("timed_out", message)),
                );
                // A worker stops all its processes when its stream is closed.
                self.roster.expel(&worker);
            }
            Err(Broken::CutShort) => {
                let message = match self.end {
                    RunEnd::Deadline => "the run exceeded its deadline",
                    RunEnd::Complete | RunEnd::Stopped => "the run was stopped",
                };
                turn.record.end(
                    TaskState::Cancelled,
                    Some(ToolError::new("cancelled", message)),
                );
            }
        }
        // The server is reused for the next client, unless workers share their ports. After an error it is stopped,
        // because it may still be busy with a client that vanished. At the end of the run, it exits with its worker.
        let may_be_busy = is_final && turn.record.error.is_some();
        if self.roster.share_ports() || may_be_busy {
            self.stop_server(&mut turn).await;
        }
        turn.record.ended_unix_ms = Some(unix_ms());
        // An interrupted task is not journaled as ended, so that it is repeated if the run is resumed.
        if is_final {
            self.journal.end(&turn.record)?;
        }
        self.roster.release();
        self.record(turn.record);
        Ok(None)
    }

    fn advance(&mut self, turn: &mut Turn, state: TaskState) -> Result<(), NetworkError> {
        turn.record.state = turn.record.state.advanced_to(state);
        self.journal
            .state(&turn.record.key, turn.record.state, unix_ms())
    }

    async fn pair(&mut self, turn: &mut Turn) -> Result<Result<ClientEnded, Broken>, NetworkError> {
        let plan = match self.plan(&mut turn.record).await {
            Ok(plan) => plan,
            Err(error) => return Ok(Err(Broken::Failed(error))),
        };
        if let Err(broken) = self.start_server(turn, &plan).await {
            return Ok(Err(broken));
        }
        self.run_client(turn, plan).await
    }

    async fn plan(&mut self, record: &mut TaskRecord) -> Result<Plan, ToolError> {
        let key = &record.key;
        let failed = |message: &str| ToolError::new("plan", message);
        let host = self
            .roster
            .info(&key.server)
            .and_then(|info| info.host(&key.path))
            .ok_or_else(|| failed("the server no longer has an address on this path"))?
            .to_owned();
        let tool = self
            .variants
            .get(&key.variant)
            .ok_or_else(|| failed("unknown variant"))?;
        record.server_host.clone_from(&host);
        let plan = on_its_own(tool, move |tool| tool.plan(&host)).await?;
        let limit = self
            .options
            .task_limit
            .max(Duration::from_millis(plan.min_time_limit_ms));
        record.limit_ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
        record.program.clone_from(&plan.client.program);
        record.arguments.clone_from(&plan.client.arguments);
        Ok(plan)
    }

    async fn start_server(&mut self, turn: &mut Turn, plan: &Plan) -> Result<(), Broken> {
        let limit = self.options.server_limit;
        let name = turn.record.key.server.clone();
        let order = order::Order::StartServer(StartServer {
            task: turn.number,
            command: Some(plan.server.clone().into()),
            ready: plan.ready.clone(),
            limit_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
        });
        self.roster.order(&name, order);
        // Allow time to first stop a server that runs with different parameters.
        let until = Instant::now() + limit + 2 * GRACE + ANSWER;
        loop {
            if let Report::ServerReady(ready) = self.next(turn, until, &name).await?
                && ready.task == turn.number
            {
                return match error_of(&ready.error_class, &ready.error) {
                    None => Ok(()),
                    Some(mut error) => {
                        error.message = format!("on {name}: {}", error.message);
                        Err(Broken::Failed(error))
                    }
                };
            }
        }
    }

    async fn run_client(
        &mut self,
        turn: &mut Turn,
        plan: Plan,
    ) -> Result<Result<ClientEnded, Broken>, NetworkError> {
        let name = turn.record.key.client.clone();
        let order = order::Order::RunClient(RunClient {
            task: turn.number,
            command: Some(plan.client.into()),
            server_host: turn.record.server_host.clone(),
            limit_ms: turn.record.limit_ms,
        });
        self.roster.order(&name, order);
        let limit = Duration::from_millis(turn.record.limit_ms);
        let mut until = Instant::now() + limit + GRACE + ANSWER;
        loop {
            match self.next(turn, until, &name).await {
                Ok(Report::ClientStarted(started)) if started.task == turn.number => {
                    until = Instant::now() + limit + GRACE + ANSWER;
                    self.advance(turn, TaskState::Running)?;
                }
                Ok(Report::ClientEnded(ended)) if ended.task == turn.number => {
                    return Ok(Ok(ended));
                }
                Ok(_) => {}
                Err(broken) => {
                    self.stop_client(turn).await;
                    return Ok(Err(broken));
                }
            }
        }
    }

    /// Stops a client that is still running after its task has ended, so that it does not interfere with the next task.
    async fn stop_client(&mut self, turn: &mut Turn) {
        let name = turn.record.key.client.clone();
        let order = order::Order::StopClient(StopClient { task: turn.number });
        self.roster.order(&name, order);
        let until = Instant::now() + 2 * GRACE;
        while self.roster.connection(&name) == Some(turn.client) {
            match self.wake(until).await {
                Wake::Report {
                    connection,
                    report: Report::ClientEnded(ended),
                } if connection == turn.client && ended.task == turn.number => {
                    keep(&mut turn.record, ended);
                    return;
                }
                Wake::Limit => return self.roster.expel(&name),
                Wake::Report { .. } | Wake::Roster | Wake::CutShort => {}
            }
        }
    }

    /// Stops the server, because the next server needs its ports or because it may be too busy for the next client.
    async fn stop_server(&mut self, turn: &mut Turn) {
        let name = turn.record.key.server.clone();
        let order = order::Order::StopServer(StopServer { task: turn.number });
        self.roster.order(&name, order);
        let until = Instant::now() + 3 * GRACE;
        while self.roster.connection(&name) == Some(turn.server) {
            match self.wake(until).await {
                Wake::Report { connection, report } if connection == turn.server => {
                    turn.note(&report);
                    if matches!(report, Report::ServerEnded(ended) if ended.ordered && ended.task == turn.number)
                    {
                        return;
                    }
                }
                Wake::Limit => return self.roster.expel(&name),
                Wake::Report { .. } | Wake::Roster | Wake::CutShort => {}
            }
        }
    }

    /// Waits for the next report from either worker of the task. A timeout is attributed to `expected_worker`.
    async fn next(
        &mut self,
        turn: &mut Turn,
        until: Instant,
        awaited: &str,
    ) -> Result<Report, Broken> {
        loop {
            match self.wake(until).await {
                Wake::Report { connection, report } => {
                    if connection == turn.server {
                        turn.note(&report);
                    }
                    if connection == turn.client || connection == turn.server {
                        return Ok(report);
                    }
                }
                Wake::Roster => {
                    let key = &turn.record.key;
                    for (name, connection) in
                        [(&key.client, turn.client), (&key.server, turn.server)]
                    {
                        if self.roster.connection(name) != Some(connection) {
                            let message = format!("{name} disconnected during the task");
                            return Err(Broken::Lost(ToolError::new("worker_lost", message)));
                        }
                    }
                }
                Wake::Limit => return Err(Broken::Silent(awaited.to_owned())),
                Wake::CutShort => return Err(Broken::CutShort),
            }
        }
    }

    /// Determines the final state of a task from its client's exit status, and parses the client's output.
    async fn evaluate(&mut self, record: &mut TaskRecord, ended: ClientEnded) {
        if let Some(mut error) = error_of(&ended.error_class, &ended.error) {
            error.message = format!("on {}: {}", record.key.client, error.message);
            return record.end(TaskState::Failed, Some(error));
        }
        let timed_out = ended.timed_out;
        keep(record, ended);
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
            Some(tool) => on_its_own(tool, move |tool| tool.parse(output)).await,
            None => Err(ToolError::new("plan", "unknown variant")),
        };
        match parsed {
            // A client that timed out has no valid result, even if the tool finds measurements in its output.
            Ok(_) if timed_out => {
                let message = format!("timed out after {} ms", record.limit_ms);
                record.end(state, Some(ToolError::new("timed_out", message)));
            }
            Ok(readings) => {
                record.readings = readings;
                record.end(state, None);
            }
            Err(error) => record.end(state, Some(error)),
        }
    }
}

/// Copies a client's output and exit status into its record.
fn keep(record: &mut TaskRecord, ended: ClientEnded) {
    record.exit_code = ended.exit_code;
    record.signal = ended.signal;
    record.clipped = ended.clipped;
    record.elapsed_ns = Some(ended.elapsed_ns);
    record.stdout = text(ended.stdout);
    record.stderr = text(ended.stderr);
}

fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes)
        .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())
}

/// Calls a tool on a blocking thread. A tool is a plugin and may compute for a long time, which would block the threads
/// that serve the workers.
pub(super) async fn on_its_own<T: Send + 'static>(
    tool: &Arc<dyn Tool>,
    ask: impl FnOnce(&dyn Tool) -> Result<T, ToolError> + Send + 'static,
) -> Result<T, ToolError> {
    let tool = Arc::clone(tool);
    tokio::task::spawn_blocking(move || ask(&*tool))
        .await
        .unwrap_or_else(|error| {
            let message = format!("the tool failed: {error}");
            Err(ToolError::new("malformed", message))
        })
}
