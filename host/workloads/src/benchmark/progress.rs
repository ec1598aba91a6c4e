//! Shows the progress of a benchmark on stderr: the plugin's current step and the state of its trackers.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use indicatif::MultiProgress;
use kperf_process::terminal::{self, warnings::WarningPrinter};
use kperf_run::output::live_progress::Bar;
use kperf_text::one_line;
use parking_lot::Mutex;

use super::object_tracking::NamedTracker;

/// Interval between redraws on a terminal.
const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
/// Interval between progress lines if stderr is not a terminal. Unchanged lines are not printed again.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

const MAX_SHOWN_TRACKERS: usize = 8;
const MAX_STEP_BYTES: usize = 200;
const BAR_WIDTH: usize = 10;

pub(crate) struct ProgressDisplay {
    warnings: WarningPrinter,
    on_terminal: bool,
    state: Mutex<ProgressState>,
}

#[derive(Default)]
struct ProgressState {
    step: String,
    done: u64,
    total: u64,
    /// The running bulk operations, each with its name and its number of unfinished actions.
    bulks: Vec<(String, Weak<AtomicU64>)>,
    trackers: Vec<Arc<NamedTracker>>,
    /// The lines that were printed last, to avoid repeating them.
    last_lines: Vec<String>,
    /// Messages to print above the bars.
    messages: Vec<String>,
}

impl ProgressDisplay {
    pub(super) fn new(plain: bool, warnings: WarningPrinter) -> Self {
        Self {
            warnings,
            on_terminal: !plain,
            state: Mutex::default(),
        }
    }

    pub(crate) fn set_step(&self, text: &str, done: u64, total: u64) {
        let mut state = self.state.lock();
        (state.step, state.done, state.total) = (one_line(text, MAX_STEP_BYTES), done, total);
    }

    /// Registers a bulk operation. A step counts the actions that the plugin has submitted to the bulk of the same
    /// name, so the `unfinished` actions are subtracted for display.
    pub(crate) fn add_bulk(&self, name: &str, unfinished: Weak<AtomicU64>) {
        let mut state = self.state.lock();
        state
            .bulks
            .retain(|(_, unfinished)| unfinished.strong_count() > 0);
        state
            .bulks
            .push((one_line(name, MAX_STEP_BYTES), unfinished));
    }

    pub(crate) fn add_tracker(&self, tracker: &Arc<NamedTracker>) {
        self.state.lock().trackers.push(Arc::clone(tracker));
    }

    pub(crate) fn remove_tracker(&self, tracker: &Arc<NamedTracker>) {
        self.state
            .lock()
            .trackers
            .retain(|other| !Arc::ptr_eq(other, tracker));
    }

    /// Returns the running trackers.
    pub(crate) fn trackers(&self) -> Vec<Arc<NamedTracker>> {
        self.state.lock().trackers.clone()
    }

    /// Returns why pods are unschedulable, if any tracker has such pods.
    pub(super) fn unschedulable_reason(&self) -> Option<String> {
        let state = self.state.lock();
        state
            .trackers
            .iter()
            .find_map(|tracker| tracker.unschedulable_reason())
    }

    pub(super) fn warn(&self, text: &str) {
        if self.on_terminal {
            self.warnings
                .warn_with(text, |line| self.print_message(line.to_owned()));
        } else {
            self.warnings.warn(text);
        }
    }

    pub(super) fn print_message(&self, message: String) {
        if self.on_terminal {
            self.state.lock().messages.push(message);
        } else {
            terminal::print_message(message);
        }
    }

    /// Displays the progress until the future is dropped. Never returns.
    pub(super) async fn show(&self) {
        if self.on_terminal {
            self.show_bars().await;
        } else {
            self.show_lines().await;
        }
    }

    async fn show_lines(&self) {
        loop {
            let lines = {
                let mut state = self.state.lock();
                let lines = state.lines();
                if lines == state.last_lines {
                    Vec::new()
                } else {
                    state.last_lines.clone_from(&lines);
                    lines
                }
            };
            for line in lines {
                terminal::print_message(line);
            }
            tokio::time::sleep(LINE_INTERVAL).await;
        }
    }

    async fn show_bars(&self) {
        let bars = Bars::new();
        loop {
            bars.draw(&mut self.state.lock());
            tokio::time::sleep(REDRAW_INTERVAL).await;
        }
    }
}

impl ProgressState {
    fn done(&self) -> u64 {
        let step_bulks = self
            .bulks
            .iter()
            .filter(|(name, _)| name.starts_with(&self.step));
        let unfinished =
            step_bulks.filter_map(|(_, unfinished)| Some(unfinished.upgrade()?.load(Relaxed)));
        self.done.saturating_sub(unfinished.sum())
    }

    fn shown_trackers(&self) -> Vec<&Arc<NamedTracker>> {
        let trackers = self
            .trackers
            .iter()
            .filter(|tracker| tracker.shows_progress());
        trackers.take(MAX_SHOWN_TRACKERS).collect()
    }

    /// Formats the current step. Only a step with a total has a count and a bar.
    fn step_line(&self, with_bar: bool) -> Option<String> {
        let done = self.done();
        match (self.step.as_str(), self.total) {
            ("", _) => None,
            (step, 0) => Some(format!("benchmark: {step}")),
            (step, total) if with_bar => {
                let ratio = done.min(total) as f64 / total as f64;
                let bar = "=".repeat((ratio * BAR_WIDTH as f64) as usize);
                Some(format!(
                    "benchmark [{bar:BAR_WIDTH$}] {step} {done}/{total}"
                ))
            }
            (step, total) => Some(format!("benchmark: {step} {done}/{total}")),
        }
    }

    fn lines(&self) -> Vec<String> {
        let step = self.step_line(false);
        let trackers = self.shown_trackers().into_iter().filter_map(|tracker| {
            let (seen, reached) = tracker.progress();
            (seen > 0).then(|| format!("  {}: {reached}", tracker.name()))
        });
        step.into_iter().chain(trackers).collect()
    }
}

/// The step's progress bar, with one line below it for each tracker. Cleared when dropped.
struct Bars {
    multi_progress: MultiProgress,
    step: Bar,
    trackers: Mutex<Vec<Bar>>,
}

impl Bars {
    fn new() -> Self {
        let multi_progress = MultiProgress::new();
        Self {
            step: Bar::in_group(&multi_progress, "{wide_msg}"),
            multi_progress,
            trackers: Mutex::default(),
        }
    }

    fn draw(&self, state: &mut ProgressState) {
        for message in state.messages.drain(..) {
            self.step.print_message(&message);
        }
        let step = state.step_line(true);
        self.step.set_text(step.as_deref().unwrap_or("benchmark"));
        let mut bars = self.trackers.lock();
        let trackers = state.shown_trackers();
        while bars.len() > trackers.len() {
            if let Some(bar) = bars.pop() {
                bar.finish();
            }
        }
        while bars.len() < trackers.len() {
            bars.push(Bar::in_group(&self.multi_progress, "  {wide_msg}"));
        }
        for (bar, tracker) in bars.iter().zip(trackers) {
            bar.set_text(&format!("{}: {}", tracker.name(), tracker.progress().1));
        }
    }
}

impl Drop for Bars {
    fn drop(&mut self) {
        self.multi_progress.clear().ok();
    }
}

#[cfg(test)]
mod tests;
