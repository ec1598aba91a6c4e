//! Full-screen terminal mode. The terminal is restored however the run ends.

use std::{
    io::{self, Stderr, Write as _},
    panic,
    sync::Once,
    time::Duration,
};

use nix::{
    libc,
    sys::termios::{self, LocalFlags, SetArg, SpecialCharacterIndices, Termios},
    unistd,
};
use parking_lot::Mutex;
use ratatui::{
    Frame, Terminal,
    crossterm::{cursor, execute, terminal},
    prelude::CrosstermBackend,
};

/// The original terminal settings, and the messages buffered until full-screen mode ends. `None` outside of that mode.
static HELD: Mutex<Option<Held>> = Mutex::new(None);
/// A panicking thread may hold the lock while the panic hook waits for it.
const LONGEST_WAIT: Duration = Duration::from_millis(200);

struct Held {
    settings: Termios,
    said: String,
}

/// Keeps the terminal in full-screen mode until it is dropped.
#[derive(Debug)]
pub struct FullScreen(Terminal<CrosstermBackend<Stderr>>);

impl FullScreen {
    /// Fails if there is no terminal, or if this process is not in its foreground.
    pub fn open() -> io::Result<Self> {
        static HOOK: Once = Once::new();
        // The terminal would stop a background process that changes its settings.
        if unistd::tcgetpgrp(io::stderr())? != unistd::getpgrp() {
            return Err(io::Error::other("the process runs in the background"));
        }
        let screen = Terminal::new(CrosstermBackend::new(io::stderr()))?;
        let settings = termios::tcgetattr(io::stderr())?;
        let mut own = settings.clone();
        // Typed keys would be echoed onto the screen, and Ctrl-Z would leave the terminal in full-screen mode. Ctrl-C
        // still works.
        own.local_flags.remove(LocalFlags::ECHO);
        own.control_chars[SpecialCharacterIndices::VSUSP as usize] = libc::_POSIX_VDISABLE;
        termios::tcsetattr(io::stderr(), SetArg::TCSANOW, &own)?;
        let said = String::new();
        *HELD.lock() = Some(Held { settings, said });
        HOOK.call_once(|| {
            let tell = panic::take_hook();
            panic::set_hook(Box::new(move |panic| {
                leave();
                tell(panic);
            }));
        });
        let screen = Self(screen);
        execute!(io::stderr(), terminal::EnterAlternateScreen, cursor::Hide)?;
        Ok(screen)
    }

    pub fn draw(&mut self, picture: impl FnOnce(&mut Frame<'_>)) {
        // The run continues even if its terminal is gone.
        self.0.draw(picture).ok();
    }
}

impl Drop for FullScreen {
    fn drop(&mut self) {
        leave();
    }
}

/// Restores the terminal and prints the buffered messages. Does nothing outside of full-screen mode.
pub fn leave() {
    let held = HELD.try_lock_for(LONGEST_WAIT);
    let Some(held) = held.and_then(|mut held| held.take()) else {
        return;
    };
    execute!(io::stderr(), terminal::LeaveAlternateScreen, cursor::Show).ok();
    termios::tcsetattr(io::stderr(), SetArg::TCSANOW, &held.settings).ok();
    io::stderr().write_all(held.said.as_bytes()).ok();
}

/// Buffers lines until full-screen mode ends. Returns false outside of that mode, where the caller must print them.
pub(super) fn keep(lines: &str) -> bool {
    let mut held = HELD.lock();
    if let Some(held) = &mut *held {
        held.said.push_str(lines);
    }
    held.is_some()
}

/// The last `count` buffered lines.
pub fn last_said(count: usize) -> Vec<String> {
    let held = HELD.lock();
    let said = held.as_ref().map_or("", |held| &held.said);
    let mut last: Vec<String> = said.lines().rev().take(count).map(str::to_owned).collect();
    last.reverse();
    last
}
