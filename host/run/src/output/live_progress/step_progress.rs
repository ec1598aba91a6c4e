//! Progress of work that is counted in objects: a spinner on a terminal, or else one line every few seconds.

use std::time::{Duration, Instant};

use kperf_process::terminal::has_colours;
use parking_lot::Mutex;

use super::{Bar, LiveView, print_message};

/// Minimum time between two lines if there is no progress bar.
const MIN_LINE_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub struct StepProgress {
    bar: Option<Bar>,
    last_line: Mutex<LastLine>,
}

#[derive(Debug, Default)]
struct LastLine {
    printed_at: Option<Instant>,
    text: String,
}

impl LiveView {
    /// Creates a progress indicator for work outside of phases.
    pub fn step_progress(&self) -> StepProgress {
        StepProgress::new(self.is_plain())
    }
}

impl StepProgress {
    /// `plain` disables the spinner.
    pub fn new(plain: bool) -> Self {
        Self {
            bar: has_colours(plain).then(|| Bar::new("{spinner} {wide_msg}")),
            last_line: Mutex::default(),
        }
    }

    /// Sets the status text. Without a progress bar, updates within [`MIN_LINE_INTERVAL`] of the last line are skipped.
    pub fn set_status(&self, text: String) {
        if let Some(bar) = &self.bar {
            bar.set_text(&text);
            bar.tick();
            return;
        }
        let mut last_line = self.last_line.lock();
        let is_too_soon = last_line
            .printed_at
            .is_some_and(|printed_at| printed_at.elapsed() < MIN_LINE_INTERVAL);
        if !is_too_soon && last_line.text != text {
            print_message(&text);
            last_line.printed_at = Some(Instant::now());
            last_line.text = text;
        }
    }

    /// Sets the status to `LABEL: 12 of 200`.
    pub fn set_count(&self, label: &str, done: u64, total: u64) {
        self.set_status(format!("{label}: {done} of {total}"));
    }

    /// Prints a permanent line.
    pub fn print_message(&self, text: &str) {
        match &self.bar {
            Some(bar) => bar.print_message(text),
            None => print_message(text),
        }
    }
}

impl Drop for StepProgress {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish();
        }
    }
}
