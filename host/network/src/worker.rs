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
    benchmark_tool::{Command, ToolError},
    command_allow_list::AllowList,
    error::NetworkError,
    proto::{
        ClientStarted, Order, Report, RunClient, ServerEnded, ServerReady, StartServer,
        orchestrator_client::OrchestratorClient, order, report,
    },
    proto_convert::{MAX_MESSAGE_BYTES, client_ended, client_not_started},
    task_order::WorkerInfo,
    tls_certificates::RunCertificates,
    tool_process::{MAX_CLIENT_OUTPUT_BYTES, Process},
    tool_server::{self, ReadinessCheck},
};

/// Interval between connection attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout of one connection attempt.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Idle time after which a keepalive ping is sent.
pub(crate) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// Timeout for the response to a ping. It is long, because benchmarks saturate the network.
pub(crate) const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Debug)]
pub struct WorkerOptions {
    /// Name or address of the orchestrator.
    pub host: String,
    pub port: u16,
    /// Certificates of the run. `None` disables TLS, which only works if the orchestrator does not use TLS either.
    pub certificates: Option<RunCertificates>,
    pub info: WorkerInfo,
    pub allow_list: AllowList,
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
        result = run_with_reconnect(&options) => result,
        () = stop => Ok(()),
        () = sleep(options.deadline) => Err(NetworkError::Deadline {
            seconds: options.deadline.as_secs(),
        }),
    }
}

/// How the connection to an orchestrator ended.
enum SessionEnd {
    /// The orchestrator ended the run.
    Shutdown,
    /// The connection to the orchestrator was lost.
    Disconnected(String),
}

/// Why the worker could not join.
enum JoinError {
    /// A transient error; joining is retried.
    Transient(String),
    /// A permanent error.
    Permanent(String),
}

async fn run_with_reconnect(options: &WorkerOptions) -> Result<(), NetworkError> {
    let address = format!("{}:{}", options.host, options.port);
    let endpoint = build_endpoint(options)?;
    let mut retrying_since = Instant::now();
    loop {
        let reason = match timeout(CONNECT_TIMEOUT, join(&endpoint, options)).await {
            Ok(Ok((orders, reports))) => match handle_orders(options, orders, reports).await {
                SessionEnd::Shutdown => return Ok(()),
                SessionEnd::Disconnected(reason) if !options.rejoin => {
                    return Err(NetworkError::LostOrchestrator { address, reason });
                }
                SessionEnd::Disconnected(reason) => {
                    warn!("lost the connection to the orchestrator: {reason}");
                    retrying_since = Instant::now();
                    reason
                }
            },
            Ok(Err(JoinError::Permanent(reason))) => {
                return Err(NetworkError::Rejected { address, reason });
            }
            Ok(Err(JoinError::Transient(reason))) => reason,
            Err(_) => "connection timed out".to_owned(),
        };
        if retrying_since.elapsed() >= options.timeout {
            return Err(NetworkError::OrchestratorUnreachable {
                address,
                seconds: options.timeout.as_secs(),
                reason,
            });
        }
        sleep(RETRY_INTERVAL).await;
    }
}

fn build_endpoint(options: &WorkerOptions) -> Result<Endpoint, NetworkError> {
    let WorkerOptions { host, port, .. } = options;
    let endpoint_error = |error: tonic::transport::Error| {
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
        .map_err(endpoint_error)?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true);
    match &options.certificates {
        Some(certificates) => endpoint
            .tls_config(certificates.client_config()?)
            .map_err(endpoint_error),
        None => Ok(endpoint),
    }
}

async fn join(
    endpoint: &Endpoint,
    options: &WorkerOptions,
) -> Result<(Streaming<Order>, mpsc::Sender<Report>), JoinError> {
    let channel = endpoint.connect().await.map_err(|error| {
        let reason = with_causes(&error);
        if is_certificate_error(&reason) {
            JoinError::Permanent(reason)
        } else {
            JoinError::Transient(reason)
        }
    })?;
    let mut client = OrchestratorClient::new(channel)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let (reports, report_receiver) = mpsc::channel(16);
    let registration = report::Report::Registration(options.info.clone().into());
    // This cannot fail: the channel is new, so it has capacity.
    let _ = reports.try_send(Report {
        report: Some(registration),
    });
    match client.work(ReceiverStream::new(report_receiver)).await {
        Ok(orders) => Ok((orders.into_inner(), reports)),
        Err(status) => {
            let reason = status_message(&status);
            let is_permanent = matches!(
                status.code(),
                Code::FailedPrecondition | Code::InvalidArgument | Code::Unimplemented
            );
            if is_permanent || is_certificate_error(&reason) {
                Err(JoinError::Permanent(reason))
            } else {
                Err(JoinError::Transient(reason))
            }
        }
    }
}

fn status_message(status: &Status) -> String {
    match std::error::Error::source(status) {
        Some(source) => format!("{}: {}", status.message(), with_causes(source)),
        None => status.message().to_owned(),
    }
}

/// Returns whether one side rejected the other's certificate. The transport does not preserve the type of such errors,
/// so the message is matched instead.
fn is_certificate_error(reason: &str) -> bool {
    ["received fatal alert", "invalid peer certificate"]
        .iter()
        .any(|pattern| reason.contains(pattern))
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
        let (stop, stop_receiver) = oneshot::channel();
        Self {
            stop: Some(stop),
            handle: tokio::spawn(job(stop_receiver)),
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
    async fn stop_and_wait(mut self) {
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
    liveness_probes: mpsc::Sender<oneshot::Sender<()>>,
    /// Number of the last task that used the server.
    task: Arc<AtomicU64>,
}

impl Server {
    /// Returns whether the server can be used. The job queries the OS, which knows of an exit earlier than the task
    /// that awaits it.
    async fn is_alive(&self) -> bool {
        let (reply, reply_receiver) = oneshot::channel();
        self.is_ready.load(Ordering::Acquire)
            && self.liveness_probes.send(reply).await.is_ok()
            && reply_receiver.await.is_ok()
    }
}

async fn handle_orders(
    options: &WorkerOptions,
    mut orders: Streaming<Order>,
    reports: mpsc::Sender<Report>,
) -> SessionEnd {
    let mut server: Option<Server> = None;
    // The latest client, with the number of its task.
    let mut client: Option<(u64, Job)> = None;
    loop {
        let order = match orders.message().await {
            Ok(Some(order)) => order.order,
            Ok(None) => {
                return SessionEnd::Disconnected(
                    "connection closed by the orchestrator".to_owned(),
                );
            }
            Err(status) => return SessionEnd::Disconnected(status_message(&status)),
        };
        match order {
            // Sent by a newer version of the orchestrator.
            None => warn!("ignoring an orchestrator command that this version does not support"),
            Some(order::Order::Welcome(welcome)) => {
                info!(
                    benchmark = welcome.benchmark,
                    "registered with the orchestrator"
                );
            }
            Some(order::Order::StartServer(order)) => {
                let command = order.command.clone().map(Command::from);
                let reusable = server
                    .as_ref()
                    .filter(|server| command.as_ref() == Some(&server.command));
                if let Some(server) = reusable
                    && server.is_alive().await
                {
                    server.task.store(order.task, Ordering::Release);
                    send(&reports, server_ready(order.task, None)).await;
                } else {
                    if let Some(server) = server.take() {
                        server.job.stop_and_wait().await;
                    }
                    server = start_server(options, order, &reports).await;
                }
            }
            Some(order::Order::StopServer(order)) => {
                let status = match server.take() {
                    Some(server) => {
                        let was_ready = server.is_ready.load(Ordering::Acquire);
                        server.job.stop_and_wait().await;
                        if was_ready {
                            "stopped on request"
                        } else {
                            "had already exited"
                        }
                    }
                    None => "no server was running",
                };
                send(&reports, server_ended(order.task, status, true)).await;
            }
            Some(order::Order::RunClient(order)) => {
                if let Some((_, job)) = client.take() {
                    job.stop_and_wait().await;
                }
                let task = order.task;
                let reports = reports.clone();
                let allow_list = options.allow_list.clone();
                let job = Job::new(|stop| run_client(order, allow_list, reports, stop));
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
                    job.stop_and_wait().await;
                }
                if let Some(server) = server.take() {
                    server.job.stop_and_wait().await;
                }
                return SessionEnd::Shutdown;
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
    let (error_class, error) = error
        .map(|error| (error.class, error.message))
        .unwrap_or_default();
    report::Report::ServerReady(ServerReady {
        task,
        error_class,
        error,
    })
}

/// `ordered` is true for the response to a `StopServer` order, and false if the server exited on its own.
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
        .allow_list
        .check_server(&command)
        .and_then(|()| ReadinessCheck::parse(&order.ready));
    let ready = match checked {
        Ok(ready) => ready,
        Err(error) => {
            send(reports, server_ready(task, Some(error))).await;
            return None;
        }
    };
    let config = tool_server::ServerConfig {
        command: command.clone(),
        ready,
        host: options
            .info
            .addresses
            .first()
            .map(|address| address.host.clone())
            .unwrap_or_default(),
        ready_timeout: Duration::from_millis(order.limit_ms),
    };
    let is_ready = Arc::new(AtomicBool::new(false));
    let ready_flag = Arc::clone(&is_ready);
    let (liveness_probes, mut probe_receiver) = mpsc::channel::<oneshot::Sender<()>>(1);
    let last_task = Arc::new(AtomicU64::new(task));
    let job_last_task = Arc::clone(&last_task);
    let reports = reports.clone();
    let job = Job::new(|mut stop| async move {
        let mut process = match tool_server::start(&config, &mut stop).await {
            Ok(process) => process,
            Err(error) => return send(&reports, server_ready(task, Some(error))).await,
        };
        ready_flag.store(true, Ordering::Release);
        send(&reports, server_ready(task, None)).await;
        let stop_requested = loop {
            tokio::select! {
                biased;
                () = process.exited() => break false,
                _ = &mut stop => break true,
                Some(reply) = probe_receiver.recv() => {
                    if process.has_exited() {
                        break false;
                    }
                    let _ = reply.send(());
                }
            }
        };
        // From now on, `is_alive` gets no reply and returns false.
        drop(probe_receiver);
        // Draining the output takes some time, during which the server must not count as ready.
        if !stop_requested {
            ready_flag.store(false, Ordering::Release);
        }
        let result = process.finish(None, std::future::ready(())).await;
        if result.exited_on_its_own {
            let task = job_last_task.load(Ordering::Acquire);
            send(&reports, server_ended(task, &result.describe(), false)).await;
        }
    });
    Some(Server {
        job,
        command,
        is_ready,
        liveness_probes,
        task: last_task,
    })
}

async fn run_client(
    order: RunClient,
    allow_list: AllowList,
    reports: mpsc::Sender<Report>,
    stop: oneshot::Receiver<()>,
) {
    let task = order.task;
    let command = Command::from(order.command.unwrap_or_default());
    let process = allow_list
        .check_client(&command, &order.server_host)
        .and_then(|()| Process::spawn(&command, MAX_CLIENT_OUTPUT_BYTES));
    let ended = match process {
        Err(error) => client_not_started(task, error),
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
