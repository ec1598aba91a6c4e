//! Full-screen terminal mode. The terminal is restored however the run ends.

use std::{
    io::{self, Stderr, Write as _},
    mem::{self, ManuallyDrop},
    panic,
    time::Duration,
};

use nix::{
    libc,
    sys::termios::{self, LocalFlags, SetArg, SpecialCharacterIndices, Termios},
    unistd,
};
use ratatui::{
    Frame, Terminal,
    crossterm::{cursor, execute, terminal},
    prelude::CrosstermBackend,
};

use super::{state::TERMINAL, wrap_for_stderr};

/// A panicking thread may hold the lock while the panic hook waits for it.
const LOCK_TIMEOUT: Duration = Duration::from_millis(200);

/// The original terminal settings, and the messages buffered until full-screen mode ends.
pub(super) struct SavedState {
    settings: Termios,
    messages: String,
}

/// Keeps the terminal in full-screen mode until it is dropped.
#[derive(Debug)]
pub struct FullScreen(
    /// Its destructor panics if the terminal was closed, which would lose the results. [`leave`] restores the cursor.
    ManuallyDrop<Terminal<CrosstermBackend<Stderr>>>,
);

impl FullScreen {
    /// Fails if there is no terminal, or if this process is not in its foreground.
    pub fn open() -> io::Result<Self> {
        // The terminal would stop a background process that changes its settings.
        if unistd::tcgetpgrp(io::stderr())? != unistd::getpgrp() {
            return Err(io::Error::other("kperf-host is running in the background"));
        }
        let screen = Terminal::new(CrosstermBackend::new(io::stderr()))?;
        let settings = termios::tcgetattr(io::stderr())?;
        let mut modified = settings.clone();
        // Typed keys would be echoed onto the screen, and Ctrl-Z would leave the terminal in full-screen mode. Ctrl-C
        // still works.
        modified.local_flags.remove(LocalFlags::ECHO);
        modified.control_chars[SpecialCharacterIndices::VSUSP as usize] = libc::_POSIX_VDISABLE;
        termios::tcsetattr(io::stderr(), SetArg::TCSANOW, &modified)?;
        let messages = String::new();
        TERMINAL.lock().full_screen = Some(SavedState { settings, messages });
        leave_on_panic();
        let screen = Self(ManuallyDrop::new(screen));
        execute!(io::stderr(), terminal::EnterAlternateScreen, cursor::Hide)?;
        Ok(screen)
    }

    pub fn draw(&mut self, render: impl FnOnce(&mut Frame<'_>)) {
        // The run continues even if its terminal is gone.
        self.0.draw(render).ok();
    }
}

impl Drop for FullScreen {
    fn drop(&mut self) {
        leave();
    }
}

fn leave_on_panic() {
    let has_hook = mem::replace(&mut TERMINAL.lock().has_panic_hook, true);
    if has_hook {
        return;
    }
    let previous_hook = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        leave();
        previous_hook(panic);
    }));
}

/// Restores the terminal and prints the buffered messages. Does nothing outside of full-screen mode.
pub fn leave() {
    let state = TERMINAL.try_lock_for(LOCK_TIMEOUT);
    let Some(state) = state.and_then(|mut state| state.full_screen.take()) else {
        return;
    };
    execute!(io::stderr(), terminal::LeaveAlternateScreen, cursor::Show).ok();
    termios::tcsetattr(io::stderr(), SetArg::TCSANOW, &state.settings).ok();
    let messages = wrap_for_stderr(&state.messages);
    io::stderr().write_all(messages.as_bytes()).ok();
}

/// Buffers lines until full-screen mode ends. Returns false outside of that mode, where the caller must print them.
pub(super) fn try_buffer(lines: &str) -> bool {
    let state = &mut TERMINAL.lock().full_screen;
    if let Some(state) = state {
        state.messages.push_str(lines);
    }
    state.is_some()
}

/// The last `count` buffered lines.
pub fn recent_lines(count: usize) -> Vec<String> {
    let state = &TERMINAL.lock().full_screen;
    let messages = state.as_ref().map_or("", |state| &state.messages);
    let mut last: Vec<String> = messages
        .lines()
        .rev()
        .take(count)
        .map(str::to_owned)
        .collect();
    last.reverse();
    last
}
