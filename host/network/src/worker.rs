//! A worker connects to the orchestrator of its run, and runs the commands that it receives if its allow list permits
//! them.
//!
//! If the connection is lost, the worker stops all commands, so that they do not interfere with the next task. It then
//! tries to reconnect, because the orchestrator may be restarted.

use std::{
    future::Future,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use kperf_text::with_causes;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
    time::{sleep, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming, transport::Endpoint};
use tracing::{info, warn};

use crate::{
    allow::AllowList,
    command::{CLIENT_BYTES, Process},
    error::NetworkError,
    proto::{
        ClientStarted, Order, Report, RunClient, ServerEnded, ServerReady, StartServer,
        orchestrator_client::OrchestratorClient, order, report,
    },
    schedule::WorkerInfo,
    server::{self, Ready},
    tls::RunCertificates,
    tool::{Command, ToolError},
    wire::{MESSAGE_BYTES, client_ended, client_refused},
};

/// Interval between connection attempts.
const RETRY: Duration = Duration::from_millis(250);
/// Timeout of one connection attempt.
const CONNECT: Duration = Duration::from_secs(10);
/// Idle time after which a keepalive ping is sent.
pub(crate) const KEEPALIVE: Duration = Duration::from_secs(5);
/// Timeout for the response to a ping. It is long, because benchmarks saturate the network.
pub(crate) const KEEPALIVE_ANSWER: Duration = Duration::from_secs(20);

#[derive(Clone, Debug)]
pub struct WorkerOptions {
    /// Name or address of the orchestrator.
    pub host: String,
    pub port: u16,
    /// Certificates of the run. `None` disables TLS, which only works if the orchestrator does not use TLS either.
    pub certificates: Option<RunCertificates>,
    pub info: WorkerInfo,
    pub allow: AllowList,
    /// How long to keep trying to reach the orchestrator, at startup and after each lost connection.
    pub timeout: Duration,
    /// Maximum run time of the worker.
    pub deadline: Duration,
    /// Whether to reconnect after losing the orchestrator.
    pub rejoin: bool,
}

/// Runs the worker until the orchestrator reports the end of the run, or until `stop` completes.
pub async fn run(
    options: WorkerOptions,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), NetworkError> {
    tokio::select! {
        result = work(&options) => result,
        () = stop => Ok(()),
        () = sleep(options.deadline) => Err(NetworkError::Deadline {
            seconds: options.deadline.as_secs(),
        }),
    }
}

/// How the connection to an orchestrator ended.
enum Stay {
    /// The orchestrator ended the run.
    Over,
    /// The connection to the orchestrator was lost.
    Lost(String),
}

/// Why the worker could not join.
enum NotJoined {
    /// A transient error; joining is retried.
    Yet(String),
    /// A permanent error.
    Ever(String),
}

async fn work(options: &WorkerOptions) -> Result<(), NetworkError> {
    let address = format!("{}:{}", options.host, options.port);
    let endpoint = endpoint(options)?;
    let mut looking_since = Instant::now();
    loop {
        let reason = match timeout(CONNECT, join(&endpoint, options)).await {
            Ok(Ok((orders, reports))) => match stay(options, orders, reports).await {
                Stay::Over => return Ok(()),
                Stay::Lost(reason) if !options.rejoin => {
                    return Err(NetworkError::LostOrchestrator { address, reason });
                }
                Stay::Lost(reason) => {
                    warn!("lost the connection to the orchestrator: {reason}");
                    looking_since = Instant::now();
                    reason
                }
            },
            Ok(Err(NotJoined::Ever(reason))) => {
                return Err(NetworkError::Refused { address, reason });
            }
            Ok(Err(NotJoined::Yet(reason))) => reason,
            Err(_) => "connection timed out".to_owned(),
        };
        if looking_since.elapsed() >= options.timeout {
            return Err(NetworkError::NoOrchestrator {
                address,
                seconds: options.timeout.as_secs(),
                reason,
            });
        }
        sleep(RETRY).await;
    }
}

fn endpoint(options: &WorkerOptions) -> Result<Endpoint, NetworkError> {
    let WorkerOptions { host, port, .. } = options;
    let bad = |error: tonic::transport::Error| {
        NetworkError::Options(format!(
            "orchestrator {host}:{port}: {}",
            with_causes(&error)
        ))
    };
    let scheme = match options.certificates {
        Some(_) => "https",
        None => "http",
    };
    let authority = if host.contains(':') {
        format!("[{host}]")
    } else {
        host.clone()
    };
    let endpoint = Endpoint::from_shared(format!("{scheme}://{authority}:{port}"))
        .map_err(bad)?
        .connect_timeout(CONNECT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE_ANSWER)
        .keep_alive_while_idle(true);
    match &options.certificates {
        Some(certificates) => endpoint.tls_config(certificates.client()?).map_err(bad),
        None => Ok(endpoint),
    }
}

async fn join(
    endpoint: &Endpoint,
    options: &WorkerOptions,
) -> Result<(Streaming<Order>, mpsc::Sender<Report>), NotJoined> {
    let channel = endpoint.connect().await.map_err(|error| {
        let reason = with_causes(&error);
        if is_about_certificates(&reason) {
            NotJoined::Ever(reason)
        } else {
            NotJoined::Yet(reason)
        }
    })?;
    let mut client = OrchestratorClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES)
        .max_encoding_message_size(MESSAGE_BYTES);
    let (reports, reports_out) = mpsc::channel(16);
    let registration = report::Report::Registration(options.info.clone().into());
    // This cannot fail: the channel is new, so it has capacity.
    let _ = reports.try_send(Report {
        report: Some(registration),
    });
    match client.work(ReceiverStream::new(reports_out)).await {
        Ok(orders) => Ok((orders.into_inner(), reports)),
        Err(status) => {
            let reason = reason(&status);
            let is_final = matches!(
                status.code(),
                Code::FailedPrecondition | Code::InvalidArgument | Code::Unimplemented
            );
            if is_final || is_about_certificates(&reason) {
                Err(NotJoined::Ever(reason))
            } else {
                Err(NotJoined::Yet(reason))
            }
        }
    }
}

fn reason(status: &Status) -> String {
    match std::error::Error::source(status) {
        Some(source) => format!("{}: {}", status.message(), with_causes(source)),
        None => status.message().to_owned(),
    }
}

/// Returns whether one side rejected the other's certificate. The transport does not preserve the type of such errors,
/// so the message is matched instead.
fn is_about_certificates(reason: &str) -> bool {
    ["received fatal alert", "invalid peer certificate"]
        .iter()
        .any(|words| reason.contains(words))
}

/// A running server or client, which is killed immediately when this is dropped.
struct Job {
    stop: Option<oneshot::Sender<()>>,
    handle: JoinHandle<()>,
}

impl Job {
    fn new<F: Future<Output = ()> + Send + 'static>(
        job: impl FnOnce(oneshot::Receiver<()>) -> F,
    ) -> Self {
        let (stop, stopped) = oneshot::channel();
        Self {
            stop: Some(stop),
            handle: tokio::spawn(job(stopped)),
        }
    }

    /// Signals the job to stop, without waiting.
    fn stop(&mut self) {
        if let Some(stop) = self.stop.take() {
            // This fails if the job has already ended.
            let _ = stop.send(());
        }
    }

    /// Signals the job to stop, and waits until it has finished.
    async fn end(mut self) {
        self.stop();
        let _ = (&mut self.handle).await;
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

/// A server that is running or has exited.
struct Server {
    job: Job,
    command: Command,
    is_ready: Arc<AtomicBool>,
    /// Sends liveness probes to the job, which replies only while the server's process is running.
    asking: mpsc::Sender<oneshot::Sender<()>>,
    /// Number of the last task that used the server.
    task: Arc<AtomicU64>,
}

impl Server {
    /// Returns whether the server can be used. The job queries the OS, which knows of an exit earlier than the task
    /// that awaits it.
    async fn is_there(&self) -> bool {
        let (answer, answered) = oneshot::channel();
        self.is_ready.load(Ordering::Acquire)
            && self.asking.send(answer).await.is_ok()
            && answered.await.is_ok()
    }
}

async fn stay(
    options: &WorkerOptions,
    mut orders: Streaming<Order>,
    reports: mpsc::Sender<Report>,
) -> Stay {
    let mut server: Option<Server> = None;
    let mut client: Option<(u64, Job)> = None;
    loop {
        let order = match orders.message().await {
            Ok(Some(order)) => order.order,
            Ok(None) => return Stay::Lost("connection closed by the orchestrator".to_owned()),
            Err(status) => return Stay::Lost(reason(&status)),
        };
        match order {
            // Sent by a newer version of the orchestrator.
            None => warn!("ignoring an order that this version does not support"),
            Some(order::Order::Welcome(welcome)) => {
                info!(benchmark = welcome.benchmark, "joined");
            }
            Some(order::Order::StartServer(order)) => {
                let command = order.command.clone().map(Command::from);
                let same = server
                    .as_ref()
                    .filter(|server| command.as_ref() == Some(&server.command));
                if let Some(server) = same
                    && server.is_there().await
                {
                    server.task.store(order.task, Ordering::Release);
                    send(&reports, server_ready(order.task, None)).await;
                } else {
                    if let Some(server) = server.take() {
                        server.job.end().await;
                    }
                    server = start_server(options, order, &reports).await;
                }
            }
            Some(order::Order::StopServer(order)) => {
                let how = match server.take() {
                    Some(server) => {
                        let was_ready = server.is_ready.load(Ordering::Acquire);
                        server.job.end().await;
                        if was_ready {
                            "stopped on request"
                        } else {
                            "had already exited"
                        }
                    }
                    None => "no server was running",
                };
                send(&reports, server_ended(order.task, how, true)).await;
            }
            Some(order::Order::RunClient(order)) => {
                if let Some((_, job)) = client.take() {
                    job.end().await;
                }
                let task = order.task;
                let reports = reports.clone();
                let allow = options.allow.clone();
                let job = Job::new(|stop| run_client(order, allow, reports, stop));
                client = Some((task, job));
            }
            Some(order::Order::StopClient(order)) => {
                if let Some((task, job)) = &mut client
                    && *task == order.task
                {
                    job.stop();
                }
            }
            Some(order::Order::Shutdown(_)) => {
                if let Some((_, job)) = client.take() {
                    job.end().await;
                }
                if let Some(server) = server.take() {
                    server.job.end().await;
                }
                return Stay::Over;
            }
        }
    }
}

async fn send(reports: &mpsc::Sender<Report>, report: report::Report) {
    // Sending fails if the stream is closed, which `handle_orders` also detects.
    let _ = reports
        .send(Report {
            report: Some(report),
        })
        .await;
}

fn server_ready(task: u64, error: Option<ToolError>) -> report::Report {
    let (error_class, error) = error.map(|e| (e.class, e.message)).unwrap_or_default();
    report::Report::ServerReady(ServerReady {
        task,
        error_class,
        error,
    })
}

fn server_ended(task: u64, how: &str, ordered: bool) -> report::Report {
    report::Report::ServerEnded(ServerEnded {
        task,
        how: how.to_owned(),
        ordered,
    })
}

/// Starts a server in the background, and reports when it is ready, or why it failed.
async fn start_server(
    options: &WorkerOptions,
    order: StartServer,
    reports: &mpsc::Sender<Report>,
) -> Option<Server> {
    let task = order.task;
    let command = Command::from(order.command.unwrap_or_default());
    let checked = options
        .allow
        .check_server(&command)
        .and_then(|()| Ready::parse(&order.ready));
    let ready = match checked {
        Ok(ready) => ready,
        Err(error) => {
            send(reports, server_ready(task, Some(error))).await;
            return None;
        }
    };
    let start = server::Start {
        command: command.clone(),
        ready,
        host: options
            .info
            .addresses
            .first()
            .map(|address| address.host.clone())
            .unwrap_or_default(),
        limit: Duration::from_millis(order.limit_ms),
    };
    let is_ready = Arc::new(AtomicBool::new(false));
    let ready_flag = Arc::clone(&is_ready);
    let (asking, mut asked) = mpsc::channel::<oneshot::Sender<()>>(1);
    let last_task = Arc::new(AtomicU64::new(task));
    let for_task = Arc::clone(&last_task);
    let reports = reports.clone();
    let job = Job::new(|mut stop| async move {
        let mut process = match server::start(&start, &mut stop).await {
            Ok(process) => process,
            Err(error) => return send(&reports, server_ready(task, Some(error))).await,
        };
        ready_flag.store(true, Ordering::Release);
        send(&reports, server_ready(task, None)).await;
        let is_told = loop {
            tokio::select! {
                biased;
                () = process.exited() => break false,
                _ = &mut stop => break true,
                Some(answer) = asked.recv() => {
                    if process.has_exited() {
                        break false;
                    }
                    let _ = answer.send(());
                }
            }
        };
        // From now on, `is_alive` gets no reply and returns false.
        drop(asked);
        // Draining the output takes some time, during which the server must not count as ready.
        if !is_told {
            ready_flag.store(false, Ordering::Release);
        }
        let ended = process.finish(None, std::future::ready(())).await;
        if ended.by_itself {
            let task = for_task.load(Ordering::Acquire);
            send(&reports, server_ended(task, &ended.sentence(), false)).await;
        }
    });
    Some(Server {
        job,
        command,
        is_ready,
        asking,
        task: last_task,
    })
}

async fn run_client(
    order: RunClient,
    allow: AllowList,
    reports: mpsc::Sender<Report>,
    stop: oneshot::Receiver<()>,
) {
    let task = order.task;
    let command = Command::from(order.command.unwrap_or_default());
    let process = allow
        .check_client(&command, &order.server_host)
        .and_then(|()| Process::start(&command, CLIENT_BYTES));
    let ended = match process {
        Err(error) => client_refused(task, error),
        Ok(process) => {
            let started = report::Report::ClientStarted(ClientStarted { task });
            send(&reports, started).await;
            let limit = Duration::from_millis(order.limit_ms);
            let stop = pin!(async {
                let _ = stop.await;
            });
            client_ended(task, process.finish(Some(limit), stop).await)
        }
    };
    send(&reports, report::Report::ClientEnded(ended)).await;
}
