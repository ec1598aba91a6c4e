//! Progress messages and exit codes for node pool operations.

use kperf_cluster::virtual_nodes::nodepool::{PoolError, PoolEvent};

use crate::process::exit::{self, Exit, Failed};

/// Formats an event as a progress line.
pub fn describe(pool: &str, event: &PoolEvent) -> String {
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
        PoolEvent::Trouble { why } => {
            format!("nodepool {pool}: nodes are not becoming ready; {why}")
        }
        PoolEvent::Deleting { left } => format!("nodepool {pool}: deleting {left}"),
    }
}

/// Attaches the exit code to a node pool error.
pub fn failed(error: PoolError) -> Failed {
    let exit = match &error {
        error if error.is_usage() => Exit::Usage,
        error if error.is_interrupted() => Exit::Interrupted,
        PoolError::Api { source, .. } => exit::of_api(source),
        _ => Exit::Failure,
    };
    exit.because(error)
}
