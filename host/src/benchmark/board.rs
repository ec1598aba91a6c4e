//! Progress of a benchmark on stderr: the step that the plugin names, and how far its tracked objects are.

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

/// Between two drawings on a terminal.
const REDRAW: Duration = Duration::from_millis(200);
/// Between two lines elsewhere. Lines come only with news.
const LINE: Duration = Duration::from_secs(5);

/// Most trackers that are shown.
const MOST_TRACKERS: usize = 8;
/// Longest text of a step.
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
    /// Bulks under way: their names, and the numbers of their unfinished actions.
    changing: Vec<(String, Weak<AtomicU64>)>,
    followed: Vec<Arc<NamedTracker>>,
    /// Lines printed last, which are not repeated.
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

    /// A step counts what the plugin has handed to the bulk of that name; `unfinished` actions are taken off again.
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

    /// Why pods find no node, if a tracker follows such pods.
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

    /// Never returns; the display ends when the future is dropped.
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

/// The bar of the step, and a line below it for each tracker. Cleared when dropped.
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
            // Writing to a closed terminal changes nothing.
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
