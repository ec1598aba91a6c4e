//! Shows the progress of a benchmark on stderr: the plugin's current step and the state of its trackers.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use indicatif::MultiProgress;
use kperf_text::one_line;
use parking_lot::Mutex;

use super::tracking::NamedTracker;
use crate::{output::live::Bar, terminal};

/// Interval between redraws on a terminal.
const REDRAW: Duration = Duration::from_millis(200);
/// Interval between progress lines if stderr is not a terminal. Unchanged lines are not printed again.
const LINE: Duration = Duration::from_secs(5);

const MOST_TRACKERS: usize = 8;
const STEP_BYTES: usize = 200;

pub(crate) struct Board {
    on_terminal: bool,
    now: Mutex<Now>,
}

#[derive(Default)]
struct Now {
    step: String,
    done: u64,
    total: u64,
    /// The running bulk operations, each with its name and its number of unfinished actions.
    changing: Vec<(String, Weak<AtomicU64>)>,
    followed: Vec<Arc<NamedTracker>>,
    /// The lines that were printed last, to avoid repeating them.
    shown: Vec<String>,
    /// Messages to print above the bars.
    messages: Vec<String>,
}

impl Board {
    pub(crate) fn new(plain: bool) -> Self {
        Self {
            on_terminal: !plain,
            now: Mutex::default(),
        }
    }

    pub(crate) fn step(&self, text: &str, done: u64, total: u64) {
        let mut now = self.now.lock();
        (now.step, now.done, now.total) = (one_line(text, STEP_BYTES), done, total);
    }

    /// Registers a bulk operation. A step counts the actions that the plugin has submitted to the bulk of the same
    /// name, so the `unfinished` actions are subtracted for display.
    pub(crate) fn changes(&self, name: &str, unfinished: Weak<AtomicU64>) {
        let mut now = self.now.lock();
        now.changing
            .retain(|(_, unfinished)| unfinished.strong_count() > 0);
        now.changing.push((one_line(name, STEP_BYTES), unfinished));
    }

    pub(crate) fn follow(&self, tracker: &Arc<NamedTracker>) {
        self.now.lock().followed.push(Arc::clone(tracker));
    }

    pub(crate) fn unfollow(&self, tracker: &Arc<NamedTracker>) {
        self.now
            .lock()
            .followed
            .retain(|known| !Arc::ptr_eq(known, tracker));
    }

    /// Returns why pods are unschedulable, if any tracker has such pods.
    pub(super) fn without_node(&self) -> Option<String> {
        let now = self.now.lock();
        now.followed.iter().find_map(|one| one.without_node())
    }

    pub(crate) fn warn(&self, text: &str) {
        self.say(terminal::format_warning(text));
    }

    pub(crate) fn say(&self, message: String) {
        if self.on_terminal {
            self.now.lock().messages.push(message);
        } else {
            terminal::say(message);
        }
    }

    /// Displays the progress until the future is dropped. Never returns.
    pub(crate) async fn show(&self) {
        if self.on_terminal {
            self.show_bars().await;
        } else {
            self.show_lines().await;
        }
    }

    async fn show_lines(&self) {
        loop {
            let lines = {
                let mut now = self.now.lock();
                let lines = now.lines();
                if lines == now.shown {
                    Vec::new()
                } else {
                    now.shown.clone_from(&lines);
                    lines
                }
            };
            for line in lines {
                terminal::say(line);
            }
            tokio::time::sleep(LINE).await;
        }
    }

    async fn show_bars(&self) {
        let bars = Bars::new();
        loop {
            bars.draw(&mut self.now.lock());
            tokio::time::sleep(REDRAW).await;
        }
    }
}

impl Now {
    fn done(&self) -> u64 {
        let of_step = self
            .changing
            .iter()
            .filter(|(name, _)| name.starts_with(&self.step));
        let unfinished =
            of_step.filter_map(|(_, unfinished)| Some(unfinished.upgrade()?.load(Relaxed)));
        self.done.saturating_sub(unfinished.sum())
    }

    fn shown_trackers(&self) -> &[Arc<NamedTracker>] {
        self.followed.get(..MOST_TRACKERS).unwrap_or(&self.followed)
    }

    fn lines(&self) -> Vec<String> {
        let step = match (self.step.as_str(), self.total) {
            ("", _) => None,
            (step, 0) => Some(format!("benchmark: {step}")),
            (step, total) => Some(format!("benchmark: {step} {}/{total}", self.done())),
        };
        let trackers = self.shown_trackers().iter().filter_map(|tracker| {
            let (seen, reached) = tracker.progress();
            (seen > 0).then(|| format!("  {}: {reached}", tracker.name()))
        });
        step.into_iter().chain(trackers).collect()
    }
}

/// The step's progress bar, with one line below it for each tracker. Cleared when dropped.
struct Bars {
    all: MultiProgress,
    step: Bar,
    trackers: Mutex<Vec<Bar>>,
}

impl Bars {
    fn new() -> Self {
        let all = MultiProgress::new();
        Self {
            step: Bar::among(&all, "benchmark: {msg} [{bar:30}] {pos}/{len}"),
            all,
            trackers: Mutex::default(),
        }
    }

    fn draw(&self, now: &mut Now) {
        for message in now.messages.drain(..) {
            // Ignore errors: the terminal may be closed.
            self.all.println(terminal::message(&message)).ok();
        }
        self.step.set_total(now.total);
        self.step.set_done(now.done());
        self.step.set_text(&now.step);
        let mut bars = self.trackers.lock();
        let followed = now.shown_trackers();
        while bars.len() > followed.len() {
            if let Some(bar) = bars.pop() {
                bar.end();
            }
        }
        while bars.len() < followed.len() {
            bars.push(Bar::among(&self.all, "  {prefix}: {msg}"));
        }
        for (bar, tracker) in bars.iter().zip(followed) {
            bar.set_name(tracker.name());
            bar.set_text(&tracker.progress().1);
        }
    }
}

impl Drop for Bars {
    fn drop(&mut self) {
        self.all.clear().ok();
    }
}

#[cfg(test)]
mod tests;
