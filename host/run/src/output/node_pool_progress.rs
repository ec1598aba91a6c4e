//! Progress messages and exit codes for node pool operations.

use kperf_cluster::provisioning::nodepool::{PoolError, PoolEvent};
use kperf_process::exit_code::{self, Exit, ExitError};

/// Formats an event as a progress line.
pub fn format_event(pool: &str, event: &PoolEvent) -> String {
    match event {
        PoolEvent::Controllers { count: 1 } => format!("nodepool {pool}: starting 1 controller"),
        PoolEvent::Controllers { count } => {
            format!("nodepool {pool}: starting {count} controllers")
        }
        PoolEvent::Creating { done, total } => {
            format!("nodepool {pool}: {done} of {total} nodes created")
        }
        PoolEvent::Waiting { ready, total } => {
            format!("nodepool {pool}: {ready} of {total} nodes ready")
        }
        PoolEvent::Stalled { reason } => {
            format!("nodepool {pool}: nodes are not becoming ready; {reason}")
        }
        PoolEvent::Deleting { remaining: left } => format!("nodepool {pool}: deleting {left}"),
    }
}

/// Attaches the exit code and the next step to a node pool error.
pub fn with_exit_code(error: PoolError) -> ExitError {
    let exit = match &error {
        error if error.is_usage() => Exit::Usage,
        error if error.is_interrupted() => Exit::Interrupted,
        PoolError::Api { source, .. } => exit_code::for_api_failure(source),
        _ => Exit::Failure,
    };
    match error.next_step() {
        Some(next_step) => exit.with_error(anyhow::anyhow!("{error}; {next_step}")),
        None => exit.with_error(error),
    }
}
