//! Shows the progress of a network run on stderr: a progress bar on a terminal, otherwise one line per task.

use std::sync::Arc;

use kperf_network::{TaskRecord, orchestrator::Progress};
use kperf_network_benchmark::progress_line;
use kperf_process::terminal::print_message;
use kperf_run::output::live_progress::{Bar, LiveView};
use kperf_text::Amount;

/// Called by the orchestrator for each progress event.
pub type ProgressCallback = Arc<dyn Fn(Progress<'_>) + Send + Sync>;

/// Shows the progress of one run.
#[derive(Clone, Debug)]
pub struct TaskProgress {
    /// Present only on a terminal.
    bar: Option<Bar>,
    main_metric: String,
}

impl TaskProgress {
    /// `main_metric` is the metric to print for each task.
    pub fn new(live: &LiveView, main_metric: &str) -> Self {
        let bar = || Bar::new("[{bar:10}] {pos}/{len} {elapsed} (ETA {eta}) {wide_msg}");
        Self {
            bar: (!live.is_plain()).then(bar),
            main_metric: main_metric.to_owned(),
        }
    }

    pub fn callback(&self) -> ProgressCallback {
        let display = self.clone();
        Arc::new(move |progress| display.show(progress))
    }

    pub fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish();
        }
    }

    fn show(&self, progress: Progress<'_>) {
        match (progress, &self.bar) {
            (Progress::TaskEnded { task, .. }, _) if task.is_cancelled() => {}
            (Progress::TaskEnded { task, .. }, None) => {
                print_message(format_args!("  {}", self.format_outcome(task)))
            }
            (_, None) => progress_line(progress).into_iter().for_each(print_message),
            (Progress::Registered { workers, expected }, Some(bar)) => {
                bar.set_text(&format!("{workers} of {expected} workers"));
            }
            (Progress::TaskStarted { task, done, total }, Some(bar)) => {
                bar.set_total(total as u64);
                bar.set_done(done as u64);
                bar.set_text(&task.to_string());
            }
            (Progress::TaskEnded { task, done, .. }, Some(bar)) => {
                bar.set_done(done as u64);
                if task.error.is_some() {
                    bar.print_message(&format!("task {}: {}", task.key, self.format_outcome(task)));
                }
            }
            (Progress::WorkerLost { worker }, Some(bar)) => {
                bar.print_message(&format!("worker {worker} disconnected"));
            }
        }
    }

    fn format_outcome(&self, task: &TaskRecord) -> String {
        if let Some(error) = &task.error {
            return format!("{}: {}", error.class, error.message);
        }
        let main = task
            .readings
            .iter()
            .find(|reading| reading.name == self.main_metric);
        main.map_or_else(
            || task.state.to_string(),
            |reading| Amount::new(reading.value, &reading.unit).to_string(),
        )
    }
}
