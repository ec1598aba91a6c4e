//! Run options and progress events.

use std::{future::Future, net::SocketAddr, path::PathBuf, pin::Pin, sync::Arc, time::Duration};

use super::task_execution::call_blocking;
use crate::{
    benchmark_tool::{Command, Tool},
    error::NetworkError,
    finished_run::StoredCriteria,
    task::{TaskKey, TaskRecord},
    tls_certificates::RunCertificates,
    worker_pairs::Selection,
};

/// Placeholder for the server in commands that are only compared. This address is reserved for documentation (RFC 5737)
/// and is never contacted.
const PLACEHOLDER_HOST: &str = "192.0.2.1";
#[derive(Clone)]
pub struct OrchestratorOptions {
    /// Address to listen on; port 0 selects a free port.
    pub listen: SocketAddr,
    /// Certificates of the run; `None` disables TLS.
    pub certificates: Option<RunCertificates>,
    pub benchmark: String,
    /// Name of the reading to show in tables; stored in the results.
    pub main_metric: String,
    /// Pairs of workers and paths to measure.
    pub selection: Selection,
    pub criteria: StoredCriteria,
    pub workers: usize,
    /// Number of measurements per pair.
    pub samples: u32,
    /// Timeout for worker registration. When it expires, the run starts if at least two workers have registered.
    pub registration_timeout: Duration,
    /// How long to wait for a lost worker to reconnect, once all tasks that do not need it have run.
    pub reconnect_timeout: Duration,
    /// Timeout for a client; the tool may require a longer one.
    pub task_timeout: Duration,
    /// Timeout for a server to become ready.
    pub server_ready_timeout: Duration,
    /// Maximum duration of the run, counted from the start of the wait for workers. It includes the time spent before a
    /// crash of the orchestrator.
    pub deadline: Duration,
    /// Directory for the journal and the results.
    pub directory: PathBuf,
    pub progress: Arc<dyn Fn(Progress<'_>) + Send + Sync>,
    /// Creates a future that completes when the user no longer wants to wait for running commands.
    pub abort: Abort,
}

pub type Abort = Arc<dyn Fn() -> AbortFuture + Send + Sync>;
pub(super) type AbortFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Returns an [`Abort`] that never fires.
pub fn never_abort() -> Abort {
    Arc::new(|| Box::pin(std::future::pending()))
}

#[derive(Clone, Copy, Debug)]
pub enum Progress<'a> {
    Registered {
        workers: usize,
        /// Number of workers to wait for.
        expected: usize,
    },
    TaskStarted {
        task: &'a TaskKey,
        /// Number of tasks that ended before this one.
        done: usize,
        total: usize,
    },
    TaskEnded {
        task: &'a TaskRecord,
        /// Number of tasks that have ended, including this one.
        done: usize,
        total: usize,
    },
    WorkerLost {
        worker: &'a str,
    },
}

/// A tool with one set of parameters.
#[derive(Clone)]
pub struct Variant {
    /// Unique in the run, see [`crate::variant_name`]; may be empty if there is only one variant.
    pub name: String,
    pub tool: Arc<dyn Tool>,
}

pub(super) fn validate(
    options: &OrchestratorOptions,
    variants: &[Variant],
) -> Result<(), NetworkError> {
    let invalid = |message: String| Err(NetworkError::Options(message));
    if options.workers < 2 {
        return invalid(format!(
            "a network benchmark needs at least 2 workers, got {}",
            options.workers
        ));
    }
    if options.samples == 0 {
        return invalid("nothing to measure: at least 1 sample is required".to_owned());
    }
    if variants.is_empty() {
        return invalid("nothing to measure: the benchmark has no variants".to_owned());
    }
    let mut names: Vec<_> = variants.iter().map(|variant| &variant.name).collect();
    names.sort();
    match names.windows(2).find(|pair| pair.first() == pair.last()) {
        Some(pair) => invalid(format!("duplicate variant names: {pair:?}")),
        None => Ok(()),
    }
}

/// Renders the commands of all variants for a placeholder host. They are part of the run's identity: different
/// parameters or a different tool version make a different run.
pub(super) async fn render_plans(variants: &[Variant]) -> Vec<String> {
    let mut plans = Vec::with_capacity(variants.len());
    for variant in variants {
        let plan = call_blocking(&variant.tool, |tool| tool.plan(PLACEHOLDER_HOST)).await;
        plans.push(match plan {
            Ok(plan) => format!(
                "{}; {}",
                command_line(&plan.server),
                command_line(&plan.client)
            ),
            // The tool cannot plan this variant, so each of its tasks will fail with this error.
            Err(error) => error.message,
        });
    }
    plans
}

fn command_line(command: &Command) -> String {
    let variables = command
        .environment
        .iter()
        .map(|(name, value)| format!("{name}={value}"));
    let words: Vec<_> = variables
        .chain([command.program.clone()])
        .chain(command.arguments.iter().cloned())
        .collect();
    words.join(" ")
}
