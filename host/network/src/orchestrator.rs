//! The orchestrator waits for workers, runs the tasks sequentially, and stores the results.
//!
//! Only one task runs at a time, because concurrent measurements would interfere with each other. The code is therefore
//! sequential, and every wait has a timeout.

use std::{
    collections::{HashMap, HashSet},
    future::Future,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use tokio::{
    net::TcpListener,
    sync::mpsc,
    time::{Instant, sleep_until, timeout},
};
use tracing::{info, warn};

use crate::{
    benchmark_tool::{Tool, ToolError},
    error::NetworkError,
    finished_run::{NetworkRun, RunEnd},
    grpc_service::{Event, Service},
    proto::{Shutdown, order, report::Report},
    results_file::{RESULTS_FILE, ResultsFile},
    task::{TaskKey, TaskRecord, TaskState},
    task_journal::{Journal, RunIdentity},
    task_order::{WorkerInfo, schedule_tasks},
    worker_registry::WorkerRegistry,
};

mod grpc_server;
mod options;
mod task_execution;

use grpc_server::{listen, serve};
pub use options::{Abort, OrchestratorOptions, Progress, Variant, never_abort};
use options::{AbortFuture, render_plans, validate};

/// How long to wait for the workers to disconnect after the run.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// An orchestrator that listens for workers.
pub struct Orchestrator {
    options: OrchestratorOptions,
    listener: TcpListener,
    address: SocketAddr,
}

/// Starts listening and runs all tasks; see [`Orchestrator::run`].
pub async fn run(
    options: OrchestratorOptions,
    variants: Vec<Variant>,
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result<NetworkRun, NetworkError> {
    Orchestrator::bind(options).await?.run(variants, stop).await
}

impl Orchestrator {
    /// Starts listening, so that the port is known before workers are started.
    pub async fn bind(options: OrchestratorOptions) -> Result<Self, NetworkError> {
        let listen_error = |source| NetworkError::Listen {
            address: options.listen.to_string(),
            source,
        };
        let listener = listen(options.listen).await.map_err(listen_error)?;
        let address = listener.local_addr().map_err(listen_error)?;
        Ok(Self {
            options,
            listener,
            address,
        })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Opens the journal; the next step is [`PreparedRun::run`].
    pub async fn open(self, variants: Vec<Variant>) -> Result<PreparedRun, NetworkError> {
        let Self {
            options, listener, ..
        } = self;
        validate(&options, &variants)?;
        let identity = RunIdentity {
            benchmark: options.benchmark.clone(),
            variants: variants
                .iter()
                .map(|variant| variant.name.clone())
                .collect(),
            samples: options.samples,
            selection: options.selection.clone(),
            workers: options.workers,
            plans: render_plans(&variants).await,
        };
        let journal = Journal::open(&options.directory, &identity, unix_ms())?;
        Ok(PreparedRun {
            options,
            listener,
            identity,
            journal,
            variants,
        })
    }

    /// Waits for workers, runs all tasks sequentially, and writes [`RESULTS_FILE`].
    ///
    /// Tasks that the journal records as ended are not repeated. A task's error is stored in its record. Workers
    /// missing from a resumed run are also only recorded in their tasks, so that the existing results are preserved.
    pub async fn run(
        self,
        variants: Vec<Variant>,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<NetworkRun, NetworkError> {
        self.open(variants).await?.run(stop).await
    }
}

/// A run whose journal is open.
pub struct PreparedRun {
    options: OrchestratorOptions,
    listener: TcpListener,
    identity: RunIdentity,
    journal: Journal,
    variants: Vec<Variant>,
}

impl PreparedRun {
    /// Returns whether this resumes an interrupted run.
    pub fn is_resumed(&self) -> bool {
        self.journal.workers.is_some()
    }

    /// Returns whether all tasks ended in an earlier run, so that no worker is needed.
    pub fn is_complete(&self) -> bool {
        is_complete(&self.identity, &self.journal)
    }

    pub async fn run(
        self,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<NetworkRun, NetworkError> {
        let Self {
            options,
            listener,
            identity,
            journal,
            variants,
        } = self;
        let (event_sender, event_receiver) = mpsc::unbounded_channel();
        let server = serve(&options, listener, Service::new(event_sender))?;
        let spent = Duration::from_millis(unix_ms().saturating_sub(journal.started_unix_ms));
        let mut run = ActiveRun {
            deadline: Instant::now() + options.deadline.saturating_sub(spent),
            registry: WorkerRegistry::new(&options.benchmark, options.workers),
            abort: (options.abort)(),
            is_aborted: false,
            options,
            identity,
            variants: variants
                .into_iter()
                .map(|variant| (variant.name, variant.tool))
                .collect(),
            journal,
            events: event_receiver,
            stop: Box::pin(stop),
            end: RunEnd::Complete,
            records: Vec::new(),
            total_tasks: 0,
            task_number: 0,
            retried_tasks: HashSet::new(),
            last_join: Instant::now(),
        };
        let result = run.execute().await;
        // Not fatal: without this journal entry, a resumed run merely has less time until its deadline.
        if let Err(error) = run.journal.record_pause() {
            warn!("{error}");
        }
        run.shut_down_workers().await;
        drop(server);
        result
    }
}

fn is_complete(identity: &RunIdentity, journal: &Journal) -> bool {
    let all_tasks_ended =
        |workers: &Vec<WorkerInfo>| journal.ended_tasks.len() >= all_tasks(identity, workers).len();
    journal.workers.as_ref().is_some_and(all_tasks_ended)
}

fn all_tasks(identity: &RunIdentity, workers: &[WorkerInfo]) -> Vec<TaskKey> {
    schedule_tasks(
        workers,
        &identity.selection,
        &identity.variants,
        identity.samples,
    )
}

struct ActiveRun {
    options: OrchestratorOptions,
    identity: RunIdentity,
    variants: HashMap<String, Arc<dyn Tool>>,
    journal: Journal,
    registry: WorkerRegistry,
    events: mpsc::UnboundedReceiver<Event>,
    /// Ends the run, but waits for the running commands to stop.
    stop: Pin<Box<dyn Future<Output = ()> + Send>>,
    /// Ends the run without waiting.
    abort: AbortFuture,
    /// Once set, all waits return immediately.
    is_aborted: bool,
    deadline: Instant,
    /// Why the run ended. It is `Complete` while the run continues, and changes once if the run ends early.
    end: RunEnd,
    records: Vec<TaskRecord>,
    /// Tasks that were interrupted by the loss of a worker. Each is retried once.
    retried_tasks: HashSet<TaskKey>,
    /// When a worker last registered or reconnected.
    last_join: Instant,
    total_tasks: usize,
    /// Sequence number of the current task, used to recognise late reports of earlier tasks.
    task_number: u64,
}

/// Why a wait ended.
enum Wakeup {
    Report {
        connection: u64,
        report: Report,
    },
    WorkersChanged,
    Timeout,
    /// The run is ending early; [`ActiveRun::end`] has the reason.
    Cancelled,
}

impl ActiveRun {
    async fn execute(&mut self) -> Result<NetworkRun, NetworkError> {
        let workers = self.wait_for_workers().await?;
        let mut pending = all_tasks(&self.identity, &workers);
        self.total_tasks = pending.len();
        self.records = std::mem::take(&mut self.journal.ended_tasks);
        pending.retain(|key| !self.records.iter().any(|record| record.key == *key));
        let (restored_tasks, needs_workers) = (self.records.len(), !pending.is_empty());
        self.run_tasks(pending).await?;
        let run = NetworkRun {
            benchmark: self.options.benchmark.clone(),
            main_metric: self.options.main_metric.clone(),
            workers: self.registry.workers(),
            lost: if needs_workers {
                self.registry.disconnected_names()
            } else {
                Vec::new()
            },
            tasks: std::mem::take(&mut self.records),
            end: self.end,
            restored_tasks,
            criteria: self.options.criteria.clone(),
        };
        ResultsFile::from_run(&run).write(&self.options.directory.join(RESULTS_FILE))?;
        Ok(run)
    }

    /// Waits for enough workers, then freezes the list of workers. A resumed run keeps its list; the tasks of missing
    /// workers are cancelled later.
    async fn wait_for_workers(&mut self) -> Result<Vec<WorkerInfo>, NetworkError> {
        let resumed = self.journal.workers.clone();
        if let Some(workers) = &resumed {
            info!(
                done = self.journal.ended_tasks.len(),
                "resuming an interrupted run"
            );
            self.registry.resume(workers.clone());
            if is_complete(&self.identity, &self.journal) {
                return Ok(workers.clone());
            }
        }
        let expected = resumed.as_ref().map_or(self.options.workers, Vec::len);
        let until = Instant::now() + self.options.registration_timeout;
        let connected = loop {
            let connected = self.registry.connected_count();
            (self.options.progress)(Progress::Registered {
                workers: connected,
                expected,
            });
            if connected >= expected {
                break connected;
            }
            match self.next_wakeup(until).await {
                Wakeup::Report { .. } | Wakeup::WorkersChanged => {}
                Wakeup::Timeout => break connected,
                Wakeup::Cancelled if self.end == RunEnd::Stopped && resumed.is_none() => {
                    return Err(NetworkError::Stopped);
                }
                Wakeup::Cancelled => break connected,
            }
        };
        if connected < 2 && resumed.is_none() {
            let (limit, duration) = match self.end {
                RunEnd::Deadline => ("the deadline", self.options.deadline),
                RunEnd::Complete | RunEnd::Stopped => {
                    ("the timeout", self.options.registration_timeout)
                }
            };
            return Err(NetworkError::TooFewWorkers {
                registered: connected,
                expected,
                limit,
                seconds: duration.as_secs(),
            });
        }
        self.registry.close_registration();
        match resumed {
            Some(workers) => Ok(workers),
            None => {
                self.registry.remove_disconnected();
                let workers = self.registry.workers();
                if let Some(problem) = self.identity.selection.validation_error(&workers) {
                    return Err(NetworkError::NothingToMeasure(problem));
                }
                self.journal.record_workers(&workers)?;
                Ok(workers)
            }
        }
    }

    /// Runs the tasks in order. Tasks of a disconnected worker are postponed, because it may reconnect.
    async fn run_tasks(&mut self, pending: Vec<TaskKey>) -> Result<(), NetworkError> {
        let mut postponed = Vec::new();
        for key in pending {
            if self.end == RunEnd::Complete && self.is_runnable(&key) {
                postponed.extend(self.run_task(key).await?);
            } else {
                postponed.push(key);
            }
        }
        let mut until = Instant::now() + self.options.reconnect_timeout;
        while self.end == RunEnd::Complete && !postponed.is_empty() {
            if let Some(next) = postponed.iter().position(|key| self.is_runnable(key)) {
                let key = postponed.remove(next);
                postponed.extend(self.run_task(key).await?);
                until = Instant::now() + self.options.reconnect_timeout;
            } else if matches!(
                self.next_wakeup(until).await,
                Wakeup::Timeout | Wakeup::Cancelled
            ) {
                break;
            }
        }
        for key in postponed {
            let error = match self.end {
                RunEnd::Complete => ToolError::new(
                    "worker_lost",
                    format!(
                        "cannot complete the task: {} disconnected and did not reconnect",
                        self.disconnected_worker_names(&key)
                    ),
                ),
                RunEnd::Deadline => ToolError::new(
                    ToolError::CANCELLED,
                    "the run exceeded its deadline (--deadline)",
                ),
                RunEnd::Stopped => ToolError::new(ToolError::CANCELLED, "the run was stopped"),
            };
            let mut record = TaskRecord::pending(key);
            record.finish(TaskState::Cancelled, Some(error));
            // Not written to the journal, so that the task still runs if the run is resumed.
            self.record(record);
        }
        Ok(())
    }

    fn is_runnable(&self, key: &TaskKey) -> bool {
        [&key.client, &key.server]
            .into_iter()
            .all(|name| self.registry.connection(name).is_some())
    }

    fn disconnected_worker_names(&self, key: &TaskKey) -> String {
        let names: Vec<_> = [&key.client, &key.server]
            .into_iter()
            .filter(|name| self.registry.connection(name).is_none())
            .map(String::as_str)
            .collect();
        names.join(" and ")
    }

    fn record(&mut self, record: TaskRecord) {
        self.records.push(record);
        if let Some(task) = self.records.last() {
            (self.options.progress)(Progress::TaskEnded {
                task,
                done: self.records.len(),
                total: self.total_tasks,
            });
        }
    }

    /// Waits for the next event, at most until `until`. Handles workers that join or disconnect.
    async fn next_wakeup(&mut self, until: Instant) -> Wakeup {
        if self.is_aborted {
            return Wakeup::Timeout;
        }
        let event = tokio::select! {
            biased;
            () = &mut self.abort => {
                self.is_aborted = true;
                if self.end == RunEnd::Complete {
                    self.end = RunEnd::Stopped;
                }
                return Wakeup::Cancelled;
            }
            () = &mut self.stop, if self.end == RunEnd::Complete => {
                self.end = RunEnd::Stopped;
                return Wakeup::Cancelled;
            }
            () = sleep_until(self.deadline), if self.end == RunEnd::Complete => {
                self.end = RunEnd::Deadline;
                return Wakeup::Cancelled;
            }
            event = self.events.recv() => event,
            () = sleep_until(until) => return Wakeup::Timeout,
        };
        match event {
            Some(Event::Report { connection, report }) => Wakeup::Report { connection, report },
            Some(Event::JoinRequested(request)) => {
                if self.registry.join(request) {
                    self.last_join = Instant::now();
                }
                Wakeup::WorkersChanged
            }
            Some(Event::Disconnected { connection }) => {
                if let Some(worker) = self.registry.on_disconnect(connection) {
                    warn!(worker, "worker disconnected");
                    (self.options.progress)(Progress::WorkerLost { worker: &worker });
                }
                Wakeup::WorkersChanged
            }
            // The gRPC service has stopped and all workers are gone, so only the timeout can end this wait.
            None => {
                sleep_until(until.min(self.deadline)).await;
                Wakeup::Timeout
            }
        }
    }

    /// Sends a shutdown order to all workers, and waits for them to disconnect.
    async fn shut_down_workers(&mut self) {
        for worker in self.registry.workers() {
            self.registry
                .order(&worker.name, order::Order::Shutdown(Shutdown {}));
        }
        let all_disconnected = async {
            while self.registry.connected_count() > 0 {
                match self.events.recv().await {
                    Some(Event::Disconnected { connection }) => {
                        self.registry.on_disconnect(connection);
                    }
                    // A late worker gets no reply: its stream is closed, which signals that the run has ended.
                    Some(Event::JoinRequested(_) | Event::Report { .. }) => {}
                    None => return,
                }
            }
        };
        if self.is_aborted {
            return;
        }
        tokio::select! {
            _ = timeout(SHUTDOWN_TIMEOUT, all_disconnected) => {}
            () = &mut self.abort => {}
        }
    }
}

fn unix_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .ok()
        .and_then(|elapsed| u64::try_from(elapsed.as_millis()).ok())
        .unwrap_or_default()
}
