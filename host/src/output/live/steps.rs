//! Progress of work that is counted in objects: a spinner on a terminal, or else one line every few seconds.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{Bar, Live, say};

/// Minimum time between two lines if there is no progress bar.
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub struct Steps {
    bar: Option<Bar>,
    said: Mutex<LastLine>,
}

#[derive(Debug, Default)]
struct LastLine {
    at: Option<Instant>,
    text: String,
}

impl Live {
    /// Creates a progress indicator for work outside of phases.
    pub fn steps(&self) -> Steps {
        Steps {
            bar: self.on_terminal.then(|| Bar::new("{spinner} {msg}")),
            said: Mutex::default(),
        }
    }
}

impl Steps {
    /// Sets the status text. Without a progress bar, updates within [`MIN_LINE_INTERVAL`] of the last line are skipped.
    pub fn now(&self, text: String) {
        if let Some(bar) = &self.bar {
            bar.set_text(&text);
            bar.tick();
            return;
        }
        let mut said = self.said.lock();
        let is_soon = said.at.is_some_and(|at| at.elapsed() < PAUSE);
        if !is_soon && said.text != text {
            say(&text);
            said.at = Some(Instant::now());
            said.text = text;
        }
    }

    /// Sets the status to `LABEL: 12 of 200`.
    pub fn count(&self, what: &str, done: u64, total: u64) {
        self.now(format!("{what}: {done} of {total}"));
    }

    /// Prints a permanent line.
    pub fn say(&self, text: &str) {
        match &self.bar {
            Some(bar) => bar.say(text),
            None => say(text),
        }
    }
}

impl Drop for Steps {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.end();
        }
    }
}
