//! Forwards a plugin's messages to the host's log: messages sent through `kperf:core/logging`, and everything that the
//! plugin prints. Their number and length are limited, and control characters are replaced.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kperf_text::one_line;

use crate::{
    bindings_v0_1::kperf::core::{
        logging::{Host, Level},
        vocabulary::{self, Label},
    },
    instance_state::Guest,
    limits::Limits,
};

/// The log of one instance, shared by its standard streams.
#[derive(Clone)]
pub(crate) struct Log(Arc<Mutex<LogState>>);

struct LogState {
    /// The plugin's name, or its origin until `describe` has returned the name.
    plugin: String,
    messages_left: u32,
    message_bytes: usize,
    /// Text printed since the last newline.
    partial_line: Vec<u8>,
    /// The warnings since [`Log::hold_warnings`], which are not logged.
    held_warnings: Option<Vec<String>>,
}

impl Log {
    pub(crate) fn new(plugin: &str, limits: &Limits) -> Self {
        Self(Arc::new(Mutex::new(LogState {
            plugin: plugin.to_owned(),
            messages_left: limits.log_messages,
            message_bytes: limits.log_message_bytes,
            partial_line: Vec::new(),
            held_warnings: None,
        })))
    }

    /// Collects the plugin's warnings for [`Log::release_warnings`], instead of logging them.
    pub(crate) fn hold_warnings(&self) {
        self.state().held_warnings = Some(Vec::new());
    }

    pub(crate) fn release_warnings(&self) -> Vec<String> {
        self.state().held_warnings.take().unwrap_or_default()
    }

    fn state(&self) -> MutexGuard<'_, LogState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs each line that a plugin prints with `println!`, `eprintln!` or `dbg!`, to help its author.
    pub(crate) fn log_output(&self, bytes: &[u8]) {
        let mut state = self.state();
        if !state.allows(Level::Debug) {
            return;
        }
        for part in bytes.split_inclusive(|&byte| byte == b'\n') {
            let remaining = state.message_bytes.saturating_sub(state.partial_line.len());
            state
                .partial_line
                .extend_from_slice(part.get(..remaining).unwrap_or(part));
            if part.ends_with(b"\n") {
                let line = std::mem::take(&mut state.partial_line);
                let line = one_line(
                    String::from_utf8_lossy(&line).trim_end(),
                    state.message_bytes,
                );
                state.write(Level::Debug, &line);
            }
        }
    }
}

impl LogState {
    fn allows(&self, level: Level) -> bool {
        self.messages_left > 0
            && match level {
                Level::Trace => tracing::enabled!(target: "plugin", tracing::Level::TRACE),
                Level::Debug => tracing::enabled!(target: "plugin", tracing::Level::DEBUG),
                Level::Info => tracing::enabled!(target: "plugin", tracing::Level::INFO),
                Level::Warn if self.held_warnings.is_some() => true,
                Level::Warn => tracing::enabled!(target: "plugin", tracing::Level::WARN),
                Level::Error => tracing::enabled!(target: "plugin", tracing::Level::ERROR),
            }
    }

    fn write(&mut self, level: Level, line: &str) {
        if self.messages_left == 0 {
            return;
        }
        self.messages_left -= 1;
        let plugin = self.plugin.as_str();
        match level {
            Level::Trace => tracing::trace!(target: "plugin", plugin, "{line}"),
            Level::Debug => tracing::debug!(target: "plugin", plugin, "{line}"),
            Level::Info => tracing::info!(target: "plugin", plugin, "{line}"),
            Level::Warn => match &mut self.held_warnings {
                Some(warnings) => warnings.push(line.to_owned()),
                None => tracing::warn!(target: "plugin", plugin, "{line}"),
            },
            Level::Error => tracing::error!(target: "plugin", plugin, "{line}"),
        }
        if self.messages_left == 0 {
            tracing::warn!(target: "plugin", plugin, "the plugin reached its log message limit; its further messages are dropped");
        }
    }
}

impl vocabulary::Host for Guest {}

impl Host for Guest {
    fn enabled(&mut self, level: Level) -> wasmtime::Result<bool> {
        Ok(self.log.state().allows(level))
    }

    fn emit(&mut self, level: Level, message: String, fields: Vec<Label>) -> wasmtime::Result<()> {
        let mut state = self.log.state();
        if !state.allows(level) {
            return Ok(());
        }
        let mut line = one_line(&message, state.message_bytes);
        for field in fields {
            let remaining = state.message_bytes.saturating_sub(line.len());
            if remaining == 0 {
                break;
            }
            line.push(' ');
            line.push_str(&one_line(
                &format!("{}={}", field.key, field.value),
                remaining,
            ));
        }
        state.write(level, &line);
        Ok(())
    }
}
