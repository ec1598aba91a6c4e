//! Converts wasmtime errors to messages that name the plugin and the limit that it exceeded.

use std::{sync::Arc, time::Duration};

use kperf_text::one_line;
use wasmtime::{Error, Trap};
use wasmtime_wasi::I32Exit;

use crate::{
    error::{INVALID_CONFIG, Phase, PluginError, PluginErrorDetails, REBUILD_HINT, with_key},
    host_call_failure::Failure,
    inspect::{Inspection, World},
    instance_state::Guest,
};

/// Maximum length of plugin-supplied text in an error.
const MAX_TEXT_BYTES: usize = 1000;

/// Identifies a plugin in its errors.
#[derive(Clone, Debug)]
pub(crate) struct PluginIdentity {
    /// The plugin's name, or its origin until `describe` has returned the name.
    pub(crate) name: String,
    pub(crate) version: Option<String>,
    pub(crate) world: World,
    pub(crate) inspection: Arc<Inspection>,
}

impl PluginIdentity {
    fn details(&self, phase: Phase) -> PluginErrorDetails {
        PluginErrorDetails {
            plugin: self.name.clone(),
            version: self.version.clone(),
            sha256_prefix: self.inspection.sha256.get(..12).map(str::to_owned),
            world: Some(self.world.as_str()),
            phase: Some(phase),
            ..PluginErrorDetails::default()
        }
    }

    /// An error for invalid data from the plugin.
    pub(crate) fn error(
        &self,
        phase: Phase,
        code: &'static str,
        message: impl Into<String>,
    ) -> PluginError {
        PluginError::new(PluginErrorDetails {
            code,
            message: message.into(),
            ..self.details(phase)
        })
    }

    /// `expected` includes the article, for example `a tool`.
    pub(crate) fn wrong_world(&self, phase: Phase, expected: &str) -> PluginError {
        let message = format!(
            "the plugin is {}, not {expected}",
            self.world.with_article()
        );
        self.error(phase, "wrong-world", message)
    }

    /// An error that wasmtime raised before the plugin was called.
    pub(crate) fn engine_error(
        &self,
        phase: Phase,
        code: &'static str,
        message: impl Into<String>,
        error: &Error,
    ) -> PluginError {
        PluginError::new(PluginErrorDetails {
            code,
            message: message.into(),
            causes: causes(error),
            ..self.details(phase)
        })
    }

    /// An error for imports or exports whose types differ from those of the interface.
    pub(crate) fn interface_mismatch(&self, phase: Phase, error: &Error) -> PluginError {
        let message = "the plugin's imports or exports do not match the plugin interface";
        self.engine_error(phase, "interface-mismatch", message, error)
            .with_hint(REBUILD_HINT)
    }

    /// Converts a trap or a returned failure to a [`PluginError`]. `deadline` is the time limit of the call.
    pub(crate) fn map_call_result<T>(
        &self,
        phase: Phase,
        result: Result<Result<T, Failure>, Error>,
        guest: &Guest,
        deadline: Duration,
    ) -> Result<T, PluginError> {
        result
            .map_err(|error| self.trap(phase, &error, guest, deadline))?
            .map_err(|failure| self.failure(phase, &failure, guest))
    }

    /// An error for a failure that the plugin returned.
    pub(crate) fn failure(&self, phase: Phase, failure: &Failure, guest: &Guest) -> PluginError {
        let hints = failure
            .hints
            .iter()
            .filter(|hint| hint.key != "key")
            .take(4)
            .map(|hint| one_line(&hint.value, MAX_TEXT_BYTES))
            .collect::<Vec<_>>()
            .join("; ");
        let config_key = failure
            .hints
            .iter()
            .find(|hint| hint.key == "key")
            .map(|hint| one_line(&hint.value, 128));
        let plugin_message = one_line(&failure.message, MAX_TEXT_BYTES);
        let invalid_key = config_key
            .as_deref()
            .filter(|_| failure.code == INVALID_CONFIG);
        let message = with_key(invalid_key, &plugin_message);
        PluginError::new(PluginErrorDetails {
            code: "failure",
            plugin_code: Some(one_line(&failure.code, 64)),
            message: format!("{message} [{}]", one_line(&failure.code, 64)),
            plugin_message: Some(plugin_message),
            config_key,
            stderr: guest.stderr.text(),
            hint: (!hints.is_empty()).then_some(hints),
            ..self.details(phase)
        })
    }

    /// An error for a call that did not return. `deadline` was its time limit.
    pub(crate) fn trap(
        &self,
        phase: Phase,
        error: &Error,
        guest: &Guest,
        deadline: Duration,
    ) -> PluginError {
        let (code, message) = self.classify(error, guest, deadline);
        let hint = match code {
            "stack" => Some("probably infinite recursion"),
            "memory" => {
                Some("if the plugin needs this much memory, raise the limit with --plugin-memory")
            }
            _ => None,
        };
        // The causes of a trap only add the stack trace, which is meant for the plugin's author, so they are logged
        // instead.
        let mut causes = causes(error);
        if error.is::<Trap>() {
            for cause in causes.drain(..) {
                tracing::debug!(target: "plugin", plugin = self.name, "{cause}");
            }
        }
        PluginError::new(PluginErrorDetails {
            code,
            message,
            hint: hint.map(str::to_owned),
            stderr: guest.stderr.text(),
            causes,
            ..self.details(phase)
        })
    }

    /// Returns the code and message for an error.
    fn classify(&self, error: &Error, guest: &Guest, deadline: Duration) -> (&'static str, String) {
        if let Some(Trap::Interrupt) = error.downcast_ref() {
            let limit = deadline.as_millis();
            let message = format!("the call timed out after {limit} ms");
            return ("deadline", message);
        }
        if let Some(Trap::StackOverflow) = error.downcast_ref() {
            return ("stack", "stack overflow".to_owned());
        }
        if let Some(requested_bytes) = guest.limiter.denied_bytes {
            let message = format!(
                "out of memory: requested {} MiB, but the limit is {} MiB",
                requested_bytes.div_ceil(1 << 20),
                guest.limits.memory_bytes >> 20
            );
            return ("memory", message);
        }
        if let Some(trap) = error.downcast_ref::<Trap>() {
            return match trap {
                Trap::MemoryOutOfBounds | Trap::HeapMisaligned | Trap::TableOutOfBounds => {
                    ("out-of-bounds", "out-of-bounds memory access".to_owned())
                }
                Trap::UnreachableCodeReached => {
                    ("trap", "the plugin panicked or aborted".to_owned())
                }
                Trap::CannotEnterComponent => (
                    "spent",
                    "the plugin instance cannot be reused after an earlier call crashed or was interrupted"
                        .to_owned(),
                ),
                other => ("trap", format!("the plugin trapped: {other}")),
            };
        }
        if let Some(exit) = error.downcast_ref::<I32Exit>() {
            return ("exit", format!("the plugin exited with status {}", exit.0));
        }
        let causes = causes(error);
        let mentions = |text| causes.iter().any(|cause| cause.contains(text));
        // Match on the text, because wasmtime does not export the error types of these limits.
        if mentions("mmap failed to reserve") {
            let message = "out of address space: each plugin instance reserves 4 GiB, but uses little memory; \
                           start kperf-host from a shell without `ulimit -v`, and limit its memory with a cgroup instead";
            return ("trap", message.to_owned());
        }
        if mentions("fuel allocated for hostcalls") {
            let bytes = if self.world.is_generator() {
                guest.limits.generator_call_bytes
            } else {
                guest.limits.exporter_call_bytes
            };
            let message = format!(
                "the plugin transferred more than {} MiB in one call",
                bytes >> 20
            );
            return ("too-much-data", message);
        }
        if mentions("component handles") {
            return (
                "handles",
                "the plugin holds too many resource handles".to_owned(),
            );
        }
        let root_cause = causes.last().map_or("unknown reason", String::as_str);
        ("trap", format!("the plugin trapped: {root_cause}"))
    }
}

/// The error and its causes, outermost first, each on one line.
fn causes(error: &Error) -> Vec<String> {
    error
        .chain()
        .map(|cause| one_line(&cause.to_string(), MAX_TEXT_BYTES))
        .collect()
}
