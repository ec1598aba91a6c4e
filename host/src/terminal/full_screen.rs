//! A picture that fills the terminal. However the run ends, the terminal is as before afterwards.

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

/// The terminal's settings, and the messages that wait for the end of the picture. None without a picture.
static HELD: Mutex<Option<Held>> = Mutex::new(None);
/// A thread that panics may hold the lock while the panic hook waits for it.
const LONGEST_WAIT: Duration = Duration::from_millis(200);

struct Held {
    settings: Termios,
    said: String,
}

/// The picture is there until this is dropped.
#[derive(Debug)]
pub struct FullScreen(Terminal<CrosstermBackend<Stderr>>);

impl FullScreen {
    /// Fails without a terminal, or if another program has it at the moment.
    pub fn open() -> io::Result<Self> {
        static HOOK: Once = Once::new();
        // The terminal would stop a background process that changes its settings.
        if unistd::tcgetpgrp(io::stderr())? != unistd::getpgrp() {
            return Err(io::Error::other("it runs in the background"));
        }
        let screen = Terminal::new(CrosstermBackend::new(io::stderr()))?;
        let settings = termios::tcgetattr(io::stderr())?;
        let mut own = settings.clone();
        // Typed keys would be written into the picture, and Ctrl-Z would leave the picture on the terminal. Ctrl-C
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
        // A run goes on without its terminal.
        self.0.draw(picture).ok();
    }
}

impl Drop for FullScreen {
    fn drop(&mut self) {
        leave();
    }
}

/// Restores the terminal, and prints the messages that have waited. Does nothing without a picture.
pub fn leave() {
    let held = HELD.try_lock_for(LONGEST_WAIT);
    let Some(held) = held.and_then(|mut held| held.take()) else {
        return;
    };
    execute!(io::stderr(), terminal::LeaveAlternateScreen, cursor::Show).ok();
    termios::tcsetattr(io::stderr(), SetArg::TCSANOW, &held.settings).ok();
    io::stderr().write_all(held.said.as_bytes()).ok();
}

/// Keeps lines until the picture ends. False without a picture: the caller has to print them.
pub(super) fn keep(lines: &str) -> bool {
    let mut held = HELD.lock();
    if let Some(held) = &mut *held {
        held.said.push_str(lines);
    }
    held.is_some()
}

/// The last lines that wait for the end of the picture.
pub fn last_said(count: usize) -> Vec<String> {
    let held = HELD.lock();
    let said = held.as_ref().map_or("", |held| &held.said);
    let mut last: Vec<String> = said.lines().rev().take(count).map(str::to_owned).collect();
    last.reverse();
    last
}
