//! Terminal progress bars. Their text may come from untrusted sources, so it is sanitised like all terminal output.

use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use kperf_process::terminal;
use kperf_text::line;

/// The columns before the text, for a spinner or an indentation.
const TEXT_MARGIN: usize = 2;

/// A progress bar on standard error, shown until [`Bar::finish`].
#[derive(Clone, Debug)]
pub struct Bar(ProgressBar);

impl Bar {
    /// `template` is an indicatif template.
    pub fn new(template: &str) -> Self {
        Self::styled(ProgressBar::no_length(), template)
    }

    /// Adds a bar below the other bars of `group`.
    pub fn in_group(group: &MultiProgress, template: &str) -> Self {
        Self::styled(group.add(ProgressBar::no_length()), template)
    }

    fn styled(bar: ProgressBar, template: &str) -> Self {
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style.progress_chars("=> "));
        }
        Self(bar)
    }

    /// Sets `{prefix}` of the template.
    pub fn set_name(&self, text: &str) {
        self.0.set_prefix(line(text));
    }

    /// Sets `{wide_msg}` of the template, which is truncated to the width of the terminal. After a margin that is wider than
    /// [`TEXT_MARGIN`], indicatif truncates the text further, without an ellipsis.
    pub fn set_text(&self, text: &str) {
        let text = terminal::truncate_for_stderr(&line(text), TEXT_MARGIN);
        self.0.set_message(text);
    }

    pub fn set_done(&self, done: u64) {
        self.0.set_position(done);
    }

    pub fn set_total(&self, total: u64) {
        self.0.set_length(total);
    }

    /// Advances the `{spinner}` of the template.
    pub fn tick(&self) {
        self.0.tick();
    }

    /// Prints a message above the bar, in the format of [`terminal::print_message`].
    pub fn print_message(&self, text: &str) {
        let message = terminal::format_message(text);
        self.0.println(terminal::wrap_for_stderr(&message));
    }

    pub fn finish(&self) {
        self.0.finish_and_clear();
    }
}
