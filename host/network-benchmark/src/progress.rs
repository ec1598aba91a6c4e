//! Formats the events of a network benchmark as human-readable progress lines.

use kperf_network::orchestrator::Progress;

/// Returns `None` for events that are not shown.
pub fn progress_line(progress: Progress<'_>) -> Option<String> {
    Some(match progress {
        Progress::Registered { workers, expected } => {
            format!("{workers} of {expected} workers registered")
        }
        Progress::TaskStarted { task, done, total } => format!("[{}/{total}] {task}", done + 1),
        // The final report mentions these once, instead of once per task.
        Progress::TaskEnded { task, .. }
            if task.is_cancelled() || task.missing_program().is_some() =>
        {
            return None;
        }
        Progress::TaskEnded { task, .. } => {
            let error = task.error.as_ref()?;
            format!(
                "{}: {}: {}: {}",
                task.key, task.state, error.class, error.message
            )
        }
        Progress::WorkerLost { worker } => format!("worker {worker} disconnected"),
    })
}
