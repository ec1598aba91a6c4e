//! Progress for a blocking step that is usually fast, such as compiling a plugin. Nothing is shown for the first second.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use indicatif::{ProgressBar, ProgressStyle};

use super::{print_message, summary};

const DELAY: Duration = Duration::from_secs(1);
const SPINNER_INTERVAL: Duration = Duration::from_millis(100);
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// Shows that a step is in progress, until it is dropped: a spinner on a terminal, or else a line when its text changes.
#[derive(Debug)]
pub struct SlowStep(
    /// The thread that shows the progress, and its channel. Nothing is sent: dropping the sender ends the thread.
    Option<(Sender<()>, JoinHandle<()>)>,
);

impl SlowStep {
    /// Shows nothing if warnings are muted, for example by `RUST_LOG=error`.
    #[must_use]
    pub fn start(text: String) -> Self {
        Self::with_text(move || text.clone())
    }

    /// Like [`Self::start`], with the number of finished items, which the caller updates.
    #[must_use]
    pub fn counted(text: String) -> (Self, Arc<AtomicUsize>) {
        let finished = Arc::new(AtomicUsize::new(0));
        let shown = Arc::clone(&finished);
        let step =
            Self::with_text(move || format!("{text}: {} done", shown.load(Ordering::Relaxed)));
        (step, finished)
    }

    fn with_text(text: impl Fn() -> String + Send + 'static) -> Self {
        if !tracing::enabled!(tracing::Level::WARN) {
            return Self(None);
        }
        Self::after(DELAY, move |ended| {
            let on_stderr = true;
            if summary::style(on_stderr).colour {
                spin(text, ended);
            } else {
                print_changes(text, ended);
            }
        })
    }

    /// Calls `show` on another thread if the step lasts longer than `delay`.
    fn after(delay: Duration, show: impl FnOnce(&Receiver<()>) + Send + 'static) -> Self {
        let (end, ended) = mpsc::channel();
        let thread = thread::Builder::new()
            .name("progress".to_owned())
            .spawn(move || {
                if is_running_after(&ended, delay) {
                    show(&ended);
                }
            });
        Self(thread.ok().map(|thread| (end, thread)))
    }
}

impl Drop for SlowStep {
    fn drop(&mut self) {
        if let Some((end, thread)) = self.0.take() {
            drop(end);
            // The spinner must be gone before the caller prints anything.
            thread.join().ok();
        }
    }
}

fn is_running_after(ended: &Receiver<()>, duration: Duration) -> bool {
    ended.recv_timeout(duration) == Err(RecvTimeoutError::Timeout)
}

fn print_changes(text: impl Fn() -> String, ended: &Receiver<()>) {
    let mut printed = text();
    print_message(&printed);
    while is_running_after(ended, LINE_INTERVAL) {
        let current = text();
        if current != printed {
            print_message(&current);
            printed = current;
        }
    }
}

fn spin(text: impl Fn() -> String, ended: &Receiver<()>) {
    let spinner = ProgressBar::new_spinner()
        .with_elapsed(DELAY)
        .with_message(kperf_text::line(&text()));
    if let Ok(style) = ProgressStyle::with_template("{spinner} ({elapsed}) {wide_msg}") {
        spinner.set_style(style);
    }
    spinner.tick();
    while is_running_after(ended, SPINNER_INTERVAL) {
        spinner.set_message(kperf_text::line(&text()));
        spinner.tick();
    }
    spinner.finish_and_clear();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_nothing_for_step_that_ends_before_delay() {
        let (shown, events) = mpsc::channel();
        let delay = Duration::from_secs(3600);
        drop(SlowStep::after(delay, move |_| shown.send(()).unwrap()));
        assert!(events.recv().is_err());
    }

    #[test]
    fn shows_progress_after_delay_and_clears_it_before_drop_returns() {
        let (log, events) = mpsc::channel();
        let step = SlowStep::after(Duration::ZERO, move |ended| {
            log.send("shown").unwrap();
            ended.recv().unwrap_err();
            log.send("cleared").unwrap();
        });
        assert_eq!(events.recv(), Ok("shown"));
        drop(step);
        assert_eq!(events.try_recv(), Ok("cleared"));
    }
}
