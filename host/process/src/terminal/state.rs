//! The current mode of standard error and standard output.

use std::sync::LazyLock;

use kperf_results::terminal_summary::Style;
use parking_lot::Mutex;

use super::{full_screen::SavedState, line_filter::LineFilter};

/// A static, because a process has only one pair of these streams. The logger and the panic hook use them too.
pub(super) static TERMINAL: LazyLock<Mutex<TerminalState>> = LazyLock::new(Mutex::default);

#[derive(Default)]
pub(super) struct TerminalState {
    /// The style that the flags select, for a stream that is a terminal.
    pub(super) style: Style,
    /// `None` outside of full-screen mode.
    pub(super) full_screen: Option<SavedState>,
    /// Whether a panic ends full-screen mode.
    pub(super) has_panic_hook: bool,
    pub(super) line_filter: Option<LineFilter>,
}
