//! Diagnostic logging, for example `kperf_sdk::info!("opened {n} templates")`.
//!
//! The host adds the messages to its log, subject to limits on their size and number. They are never part of a report.
//! A message is formatted only if its level is enabled.

pub use crate::bindings::kperf::core::logging::Level;

/// Returns `true` if the host logs messages of this level.
#[cfg(target_arch = "wasm32")]
pub fn enabled(level: Level) -> bool {
    crate::bindings::kperf::core::logging::enabled(level)
}

/// Logs a message. Prefer the macros, which format the message only if its level is enabled.
#[cfg(target_arch = "wasm32")]
pub fn emit(level: Level, message: &str) {
    crate::bindings::kperf::core::logging::emit(level, message, &[]);
}

/// Returns `true` if the host logs messages of this level. In native tests, all levels are enabled.
#[cfg(not(target_arch = "wasm32"))]
pub fn enabled(_level: Level) -> bool {
    true
}

/// Logs a message. In native tests, [`testing::logs`](crate::testing::logs) returns the logged messages.
#[cfg(not(target_arch = "wasm32"))]
pub fn emit(level: Level, message: &str) {
    crate::testing::record_log(level, message);
}

/// Logs a message at the given level: `log!(Level::Info, "…")`. The message is formatted only if the level is enabled.
#[macro_export]
macro_rules! log {
    ($level:expr, $($message:tt)+) => {{
        let level = $level;
        if $crate::log::enabled(level) {
            $crate::log::emit(level, &::std::format!($($message)+));
        }
    }};
}

/// Logs a message at the trace level, for verbose details that interest the plugin's author.
#[macro_export]
macro_rules! trace {
    ($($message:tt)+) => { $crate::log!($crate::log::Level::Trace, $($message)+) };
}

/// Logs a message at the debug level, for information that helps to diagnose a problem.
#[macro_export]
macro_rules! debug {
    ($($message:tt)+) => { $crate::log!($crate::log::Level::Debug, $($message)+) };
}

/// Logs a message at the info level, for information that may interest the user.
#[macro_export]
macro_rules! info {
    ($($message:tt)+) => { $crate::log!($crate::log::Level::Info, $($message)+) };
}

/// Logs a message at the warn level, for a potential problem that needs the user's attention.
#[macro_export]
macro_rules! warn {
    ($($message:tt)+) => { $crate::log!($crate::log::Level::Warn, $($message)+) };
}

/// Logs a message at the error level.
#[macro_export]
macro_rules! error {
    ($($message:tt)+) => { $crate::log!($crate::log::Level::Error, $($message)+) };
}
